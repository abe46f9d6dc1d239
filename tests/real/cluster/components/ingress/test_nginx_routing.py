"""nginx serves the configuration of Ingresses: with the real program, and requests to it."""

import asyncio
import base64
import http.client
import http.server
import socket
import ssl
import subprocess
import threading
import urllib.parse
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import pytest

from k8sfromscratch.components.ingress.decisions.ingresses.cluster import ObjectLookup
from k8sfromscratch.components.ingress.decisions.ingresses.nginx_config import NginxSettings
from k8sfromscratch.components.ingress.decisions.ingresses.routes import build_routing
from k8sfromscratch.components.ingress.nginx import Nginx
from k8sfromscratch.components.ingress.secrets import decode_secret
from tests.support.cluster.ingress.nginx_routing import ingress
from tests.support.programs.ports import free_port

SERVICES = ("web", "api", "canary", "empty")
DEFAULT = "Kubernetes Ingress Controller Fake Certificate"


class Application(http.server.BaseHTTPRequestHandler):
    """Answers with the name of its Service, the path, and a header."""

    protocol_version = "HTTP/1.1"
    wbufsize = -1  # one packet for headers and body; the kernel would delay a second one by 40 ms

    def do_GET(self) -> None:
        body = f"{self.server.service} {self.path} {self.headers['X-Forwarded-Proto']}".encode()  # type: ignore[attr-defined]
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        if self.path == "/headers":
            self.send_header("X-Long", "x" * 12_000)
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.do_GET()

    def log_message(self, *arguments: object) -> None:
        """Does not log."""


@pytest.fixture(scope="module")
def applications() -> Iterator[dict[str, int]]:
    servers = {}
    for name in SERVICES[:3]:
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Application)
        server.service = name  # type: ignore[attr-defined]
        threading.Thread(target=server.serve_forever, daemon=True).start()
        servers[name] = server
    yield {name: server.server_port for name, server in servers.items()}
    for server in servers.values():
        server.shutdown()
        server.server_close()


class Proxy:
    """A running nginx."""

    def __init__(self, http_port: int, https_port: int, problems: dict[str, list[str]]) -> None:
        self.http_port, self.https_port, self.problems = http_port, https_port, problems

    def get(self, host: str, path: str = "/", body: bytes | None = None, **headers: str) -> tuple[int, str]:
        """Returns the status and the body, or the new location of a redirect."""
        connection = http.client.HTTPConnection("127.0.0.1", self.http_port, timeout=60)
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        connection.request("GET" if body is None else "POST", path, body, {"Host": host, **named})
        answer = connection.getresponse()
        text = answer.read().decode()
        connection.close()
        return answer.status, answer.headers.get("Location") or text

    def certificate_name(self, host: str) -> str:
        """Returns the common name of the certificate for a host, from `openssl`."""
        command = ["openssl", "s_client", "-connect", f"127.0.0.1:{self.https_port}", "-servername", host]
        done = subprocess.run(command, input=b"", capture_output=True, check=False)
        lines = [line for line in done.stdout.decode().splitlines() if line.startswith("subject=")]
        return lines[0].rpartition("CN = ")[2] if lines else ""


@pytest.fixture
def served(applications: dict[str, int], tmp_path: Path, needs) -> Iterator:
    """Returns a function that makes nginx serve Ingresses: `served(ingress, …, secrets={})`."""
    needs("nginx", "openssl")
    settings = NginxSettings(free_port(), free_port(), workers="1")
    nginx = Nginx("nginx", tmp_path, settings)

    def serve(*ingresses: dict, secrets: dict[str, dict[str, bytes]] | None = None) -> Proxy:
        def find_slices(namespace: str, name: str) -> list[dict]:
            if name not in applications:
                return []
            endpoints = [{"addresses": ["127.0.0.1"], "conditions": {"ready": True}}]
            return [{"ports": [{"name": "http", "port": applications[name]}], "endpoints": endpoints}]

        def find_service(namespace: str, name: str) -> dict | None:
            return {"spec": {"ports": [{"name": "http", "port": 80}]}} if name in SERVICES else None

        def find_secret(namespace: str, name: str) -> dict | None:
            return {"data": (secrets or {})[name]} if name in (secrets or {}) else None

        routing = build_routing(ingresses, ObjectLookup(find_service, find_slices, find_secret))
        runner.run(nginx.check(routing))
        runner.run(nginx.load(routing))
        problems = {key: [problem.message for problem in found] for key, found in routing.problems.items() if found}
        return Proxy(settings.http_port, settings.https_port, problems)

    with asyncio.Runner() as runner:
        yield serve
        runner.run(nginx.stop())


def make_certificate(directory: Path, name: str) -> dict[str, bytes]:
    key, certificate = directory / f"{name}.key", directory / f"{name}.crt"
    subject = ["-subj", f"/CN={name}", "-keyout", str(key), "-out", str(certificate)]
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", *subject],
        capture_output=True,
        check=True,
    )
    return {"tls.crt": certificate.read_bytes(), "tls.key": key.read_bytes()}


def test_hosts_and_paths(served):
    proxy = served(
        ingress("a", "a.example", ("/", "Prefix", "web"), ("/api", "Prefix", "api"), ("/api/one", "Exact", "web")),
        ingress("b", "*.b.example", ("/only", "Exact", "api")),
        ingress("down", "down.example", ("/", "Prefix", "empty")),
        ingress("missing", "missing.example", ("/", "Prefix", "nothing"), ("/api", "Prefix", "api")),
        ingress("late", "a.example", ("/api/", "Prefix", "web")),
    )
    assert proxy.get("a.example", "/x?y=1") == (200, "web /x?y=1 http")
    assert [proxy.get("a.example", path)[1].split()[0] for path in ("/api", "/api/", "/api/x")] == ["api"] * 3
    assert [proxy.get("a.example", path)[1].split()[0] for path in ("/apis", "/api/one")] == ["web"] * 2
    assert proxy.get("x.b.example", "/only")[0] == 200
    assert [proxy.get(host, path)[0] for host, path in (("x.b.example", "/only/x"), ("x.y.b.example", "/only"))] == [
        404,
        404,
    ]
    assert proxy.get("other.example")[0] == 404
    assert proxy.get("down.example")[0] == 503
    assert (proxy.get("missing.example")[0], proxy.get("missing.example", "/api")[0]) == (503, 200)
    assert proxy.problems == {
        "default/missing": ['there is no Service "nothing"; its requests are answered with 503'],
        "default/late": ['the Ingress default/a already serves the path "/api" of the host "a.example"'],
    }


def test_default_backends(served):
    default = {"service": {"name": "api", "port": {"name": "http"}}}
    everywhere = {"metadata": {"namespace": "default", "name": "all"}, "spec": {"defaultBackend": default}}
    proxy = served(everywhere, ingress("a", "a.example", ("/web", "Prefix", "web")))
    assert proxy.get("a.example", "/web/x") == (200, "web /web/x http")
    assert proxy.get("a.example", "/x") == proxy.get("other.example", "/x") == (200, "api /x http")


def test_each_host_has_its_certificate(served, tmp_path):
    secrets = {name: make_certificate(tmp_path, f"{name}.example") for name in ("a", "b")}
    proxy = served(
        ingress("a", "a.example", ("/", "Prefix", "web"), tls="a"),
        ingress("b", "b.example", ("/", "Prefix", "api"), tls="b", ssl_redirect="false"),
        ingress("c", "c.example", ("/", "Prefix", "api"), tls="c"),
        secrets=secrets,
    )
    assert [proxy.certificate_name(f"{name}.example") for name in "abc"] == ["a.example", "b.example", DEFAULT]
    assert proxy.get("a.example", "/x?y") == (308, "https://a.example/x?y")
    assert proxy.get("b.example", "/x") == (200, "api /x http")
    assert "c.example has the default certificate" in proxy.problems["default/c"][0]
    context = ssl.create_default_context(cadata=secrets["b"]["tls.crt"].decode())
    context.check_hostname = False
    connection = http.client.HTTPSConnection("127.0.0.1", proxy.https_port, context=context, timeout=60)
    connection.sock = context.wrap_socket(
        socket.create_connection(("127.0.0.1", proxy.https_port)), server_hostname="b.example"
    )
    connection.request("GET", "/x", headers={"Host": "b.example"})
    assert connection.getresponse().read() == b"api /x https"
    connection.close()


def test_secrets_with_the_longest_names(served, tmp_path):
    """The name of a Secret has up to 253 characters, and that of a file has 255."""
    users, certificate = "u" * 253, "c" * 253
    one = ingress("a", "a.example", ("/", "Prefix", "web"), tls=certificate, auth_type="basic", auth_secret=users)
    pair = make_certificate(tmp_path, "a.example")
    proxy = served(one, secrets={users: {"auth": b"me:x\n"}, certificate: pair})
    assert not proxy.problems and proxy.certificate_name("a.example") == "a.example"


def test_canaries_by_weight_header_and_cookie(served):
    path = ("/", "Prefix", "web")
    proxy = served(
        ingress("main", "a.example", path),
        ingress(
            "canary",
            "a.example",
            ("/", "Prefix", "canary"),
            canary="true",
            canary_weight="10",
            canary_by_header="X-Canary",
            canary_by_cookie="beta",
        ),
        ingress("alone", "b.example", path, canary="true"),
    )
    answers = Counter(proxy.get("a.example")[1].split()[0] for _ in range(400))
    assert 15 <= answers["canary"] <= 70 and answers.total() == 400  # expected: 40, standard deviation: 6
    assert {proxy.get("a.example", X_Canary="always")[1].split()[0] for _ in range(20)} == {"canary"}
    assert {proxy.get("a.example", X_Canary="never")[1].split()[0] for _ in range(60)} == {"web"}
    assert {proxy.get("a.example", Cookie="beta=always")[1].split()[0] for _ in range(20)} == {"canary"}
    assert proxy.get("b.example")[0] == 404
    assert "the canary has no other Ingress" in proxy.problems["default/alone"][0]


def test_annotations_of_ingress_nginx(served):
    password = "{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="  # "password"
    proxy = served(
        ingress("rewrite", "a.example", ("/old(/|$)(.*)", "ImplementationSpecific", "web"), rewrite_target="/new/$2"),
        ingress("plain", "a.example", ("/oldest", "Prefix", "api")),
        ingress("small", "b.example", ("/", "Prefix", "web"), proxy_body_size="1k", proxy_read_timeout="90"),
        ingress("users", "c.example", ("/", "Prefix", "web"), auth_type="basic", auth_secret="users"),
        ingress("range", "d.example", ("/", "Prefix", "web"), whitelist_source_range="192.0.2.0/24"),
        ingress("redirect", "e.example", ("/", "Prefix", "web"), force_ssl_redirect="true"),
        ingress("large", "f.example", ("/", "Prefix", "web"), proxy_buffer_size="16k", proxy_buffering="on"),
        ingress("usual", "g.example", ("/", "Prefix", "web"), proxy_request_buffering="off"),
        secrets={"users": {"auth": f"me:{password}\n".encode()}},
    )
    assert proxy.get("a.example", "/old/x?y=1") == (200, "web /new/x?y=1 http")
    assert proxy.get("a.example", "/oldest/x") == (200, "api /oldest/x http")
    assert (proxy.get("b.example", body=b"x" * 1024)[0], proxy.get("b.example", body=b"x" * 1025)[0]) == (200, 413)
    assert proxy.get("c.example")[0] == 401
    assert proxy.get("c.example", Authorization="Basic bWU6cGFzc3dvcmQ=")[0] == 200
    assert proxy.get("d.example")[0] == 403
    assert proxy.get("e.example") == (308, "https://e.example/")
    assert (proxy.get("f.example", "/headers")[0], proxy.get("g.example", "/headers")[0]) == (200, 502)


def test_an_encrypted_key_is_never_decrypted(needs, tmp_path):
    """The password is empty, so trying to decrypt the key would succeed."""
    needs("openssl")
    command = "openssl req -x509 -newkey ed25519 -subj /CN=a -passout pass: -keyout tls.key -out tls.crt"
    subprocess.run(command.split(), cwd=tmp_path, check=True, capture_output=True)
    assert b"ENCRYPTED" in (tmp_path / "tls.key").read_bytes()
    data = {file.name: base64.b64encode(file.read_bytes()) for file in tmp_path.glob("tls.*")}
    assert [*decode_secret({"metadata": {}, "type": "Opaque", "data": data})["data"]] == ["tls.key"]


def test_names_in_rules_are_quoted(served):
    """Each text would end a string, a block or a line of nginx's configuration if it was not quoted."""
    texts = ('"', "'", ";", "{", "}", "#", "\\", "$host", "\n")
    proxy = served(ingress("a", "a.example", *((f"/x{text}", "Prefix", "web") for text in texts)))
    assert not proxy.problems
    for text in map(urllib.parse.quote, texts):
        assert proxy.get("a.example", f"/x{text}/y") == (200, f"web /x{text}/y http")
    assert proxy.get("a.example", "/x")[0] == 404
