"""Draws probes and hooks, and the answers of their servers. Real servers send each of these answers."""

from dataclasses import dataclass
from random import Random

from k8sfromscratch.api.objects import Object

PATHS = (
    *("/", "", "healthz", "/-/ready", "/actuator/health/liveness", "//double", "/a//b/", "/a/../b", "/./a", "/a b"),
    *("/api/aliveness-test/%2F", "/q?vhost=%2F&x=a+b", "/health?exclude=a&exclude=b", "/q?", "?full=1", "/a#part"),
    *("/grüße", "/q?name=ü", "/100%", "/a%2fb%41", "/a;b=c,d", '/q?j={"a":[1]}', "/a|b", "/q?s=SELECT 1", "/$(PLAIN)"),
    *("http://other.example/ping?a=1", "/v1/sys/health?standbyok=true&sealedcode=204", "/~a/*", "/a:b@c"),
)
HEADERS = (
    *(("Host", "app.example"), ("host", "localhost:8080"), ("Accept", "application/json"), ("accept", "")),
    *(("User-Agent", "mine/1"), ("User-Agent", ""), ("Authorization", "Basic YTpi"), ("Cookie", "a=1; b=2")),
    *(("Cookie", "c=3"), ("X-Forwarded-Proto", "https"), ("x-twice", "1"), ("X-TWICE", "2"), ("X-Empty", "")),
    *(("Accept-Encoding", "gzip"), ("Connection", "keep-alive"), ("Connection", "close"), ("X-Text", " grüße ")),
    *(("Content-Type", "application/json"), ("Content-Length", "0"), ("Referer", "http://a.example/")),
)
COMMANDS = ("$(PLAIN)", "$(NESTED)", "$(FIELD)", "$(UNKNOWN)", "$$(PLAIN)", "$$", "$(KUBERNETES_SERVICE_HOST)", "a b")


def _build_answer(status: str, *headers: str, body: str = "") -> str:
    return "\r\n".join((f"HTTP/1.1 {status}", *headers, "", body))


EMPTY, CHUNKED = "Content-Length: 0", "Transfer-Encoding: chunked"
OK = _build_answer("200 OK", EMPTY)
ANSWERS = {
    **{str(code): _build_answer(f"{code} X", EMPTY) for code in (200, 204, 299, 300, 302, 304, 308, 401, 503, 999)},
    **{
        f"redirect to {location}": _build_answer(f"{code} Moved", f"Location: {location}", "Set-Cookie: s=1", EMPTY)
        for code, location in (
            *((301, "/login?next=%2F"), (302, "next/"), (303, "../up"), (307, "?page=2"), (308, "/a b#c")),
            *((302, "ORIGIN/full"), (302, "http://other.example/"), (302, "/a//b/../ü"), (302, "ORIGIN")),
        )
    },
    "no reason": _build_answer("200", EMPTY),
    "HTTP/1.0": "HTTP/1.0 200 OK\r\n\r\nok",
    "line feeds": "HTTP/1.1 200 OK\nContent-Type: text/plain\n\nok\n",
    "only a status line": "HTTP/1.1 200 OK\n",
    "only a body": "ok\n",
    "nothing": "",
    "early hints": _build_answer("103 Early Hints", "Link: </a>") + OK,
    "continue": _build_answer("100 Continue") + OK,
    "upgrade offered": _build_answer("200 OK", "Upgrade: h2,h2c", "Connection: Upgrade, close", body="ok"),
    "chunks": _build_answer("200 OK", CHUNKED, body="2;a=b\r\nok\r\n0\r\nX-Sum: 1\r\n\r\n"),
    "chunks and length": _build_answer("200 OK", CHUNKED, "Content-Length: 2", body="2\r\nok\r\n0\r\n\r\n"),
    "no last chunk": _build_answer("200 OK", CHUNKED, body="2\r\nok\r\n"),
    "identity": _build_answer("200 OK", "Transfer-Encoding: identity", body="ok"),
    "short body": _build_answer("200 OK", "Content-Length: 10", body="ok"),
    "long body": _build_answer("200 OK", "Content-Length: 2", body="ok and more\n"),
    "large body": _build_answer("200 OK", "Content-Length: 50000", body="x" * 20000),
    "204 with a body": _build_answer("204 No Content", "Content-Length: 2", body="ok"),
    "length twice": _build_answer("200 OK", EMPTY, EMPTY),
    "two lengths": _build_answer("200 OK", EMPTY, "Content-Length: 2", body="ok"),
    "type twice": _build_answer("200 OK", "Content-Type: a/b", "Content-Type: c/d", "Server: a", "Server: b", EMPTY),
    "long header": _build_answer("200 OK", f"Content-Security-Policy: {'a' * 20000}", EMPTY),
    "many headers": _build_answer("200 OK", *(f"Set-Cookie: c{number}=1" for number in range(200)), EMPTY),
    "folded header": _build_answer("200 OK", "X-Long: a", "\tb", EMPTY),
    "space in a name": _build_answer("200 OK", "Content Type : text/plain", EMPTY),
    "no colon": _build_answer("200 OK", "healthy", EMPTY),
    "UTF-8 header": _build_answer("200 Schön", "Server: grüße", EMPTY),
    "false gzip": _build_answer("200 OK", "Content-Encoding: gzip", "Content-Length: 2", body="ok"),
}


@dataclass(frozen=True, slots=True)
class Handler:
    """A probe or hook. Its server sends `ANSWERS[answer]` once, and then `OK`."""

    action: Object
    port: int
    answer: str = "200"
    has_tls: bool = False


def draw_handler(random: Random, name: str, port: int) -> Handler:
    """`name` is also that of the container's port. Only `poststart` always succeeds, because it could end the pod."""
    address = {"host": "127.0.0.1", "port": random.choice((port, port, name))}
    chance, is_hook = random.random(), name in ("poststart", "prestop")
    if chance < 0.06:
        script = f'echo "$0" "$1" "$PLAIN" "$PWD" >>/out/{name}'
        return Handler({"exec": {"command": ["sh", "-c", script, *random.sample(COMMANDS, 2)]}}, port)
    if chance < 0.09 and not is_hook:
        return Handler({"tcpSocket": address}, port)
    headers = [{"name": key, "value": value} for key, value in random.sample(HEADERS, random.choice((0, 1, 2, 4)))]
    scheme = "HTTPS" if random.random() < 0.15 else "HTTP"
    action = {"httpGet": {**address, "path": random.choice(PATHS), "httpHeaders": headers, "scheme": scheme}}
    has_tls = scheme == "HTTPS" and (name not in ("prestop", "liveness") or random.random() < 0.7)
    return Handler(action, port, "200" if name == "poststart" else random.choice([*ANSWERS]), has_tls)
