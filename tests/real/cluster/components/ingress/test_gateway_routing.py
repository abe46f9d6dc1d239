"""nginx routes requests by the rules of HTTPRoutes: with the real program, and requests to it.

The scenarios are those of the conformance tests of the Gateway API.
"""

import asyncio
import socket
import ssl
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.support.cluster.ingress.gateway_routing import make_certificate
from tests.support.cluster.ingress.gateways import Applications, Gateways, gateway, path, route, rule


@pytest.fixture(scope="module")
def applications() -> Iterator[Applications]:
    with Applications("web", "api", "next").run() as found:
        yield found


@pytest.fixture(scope="module")
def gateways(applications: Applications, tmp_path_factory: pytest.TempPathFactory, needs: Any) -> Iterator[Gateways]:
    needs("nginx", "openssl")
    with asyncio.Runner() as runner:
        found = Gateways(tmp_path_factory.mktemp("nginx"), applications, runner)
        yield found
        found.stop()


def headers(**values: str) -> list[dict[str, str]]:
    return [{"name": name.replace("_", "-"), "value": value} for name, value in values.items()]


def test_a_port_with_very_many_conditions_serves_all_routes(gateways):
    """The table has about 70,000 inner tables, which is more than one function of Lua can have."""
    conditions = headers(**dict.fromkeys("abcdefghijklmnop", "1"))
    matches = tuple(path(f"/{number}", headers=conditions, queryParams=conditions) for number in range(128))
    large = route("large", rule("api", matches=matches), hosts=tuple(f"{number}.example" for number in range(16)))
    gateways.serve(gateway(), large, route("small", rule("web")))
    query = "&".join(f"{condition['name']}=1" for condition in conditions)
    assert gateways.send("a.test").service == "web"
    assert gateways.send(f"7.example/99?{query}", **dict.fromkeys("abcdefghijklmnop", "1")).service == "api"


def test_the_most_specific_match_wins(gateways):
    """Hosts and paths come first, then the method, the number of headers, that of parameters, and the route's age."""
    young, old = "2026-02-01T00:00:00Z", "2026-01-01T00:00:00Z"
    gateways.serve(
        gateway(),
        route(
            "a",
            rule("web"),
            rule("api", matches=(path("/v2"), path("/exact", "Exact"), path("/one", headers=headers(version="two")))),
            rule("next", matches=(path("/one", method="PUT"), path("/one", queryParams=headers(animal="whale")))),
            rule("next", matches=(path("/one", headers=headers(version="two", color="blue")),)),
            rule("next", matches=(path("/re/[0-9]+/x", "RegularExpression"),)),
            creationTimestamp=young,
        ),
        route("b", rule("next", matches=(path("/v2"), path("/v2/deep"))), creationTimestamp=old, hosts=("b.example",)),
        route("c", rule("web", matches=(path("/v2"),)), creationTimestamp=old, hosts=("*.example",)),
        route("d", rule("api", matches=(path("/v2"),)), creationTimestamp=young, hosts=("b.example",)),
    )
    expected = {
        "a.test": "web",
        "a.test/v2": "api",
        "a.test/v2/": "api",
        "a.test/v2/x": "api",
        "a.test/v22": "web",
        "a.test/exact": "api",
        "a.test/exact/": "web",
        "a.test/re/12/x": "next",
        "a.test/re/12/xy": "web",
        "a.test/one?animal=whale": "next",
        "a.test/one?animal=dolphin": "web",
        "b.example/v2/deep/x": "next",
        "b.example:1234/v2": "next",  # routes b and d have the same host and path, and b is older
        "x.y.example/v2": "web",
        "b.example/one": "web",  # no other route of this host serves the path
    }
    assert {url: gateways.send(url).service for url in expected} == expected
    assert gateways.send("a.test/one", version="two").service == "api"
    assert gateways.send("a.test/one", version="two", color="blue").service == "next"
    assert gateways.send("a.test/one", "PUT", version="two", color="blue").service == "next"


def test_the_example_of_the_documentation(gateways):
    text = (Path(__file__).parents[5] / "docs/howto/network/gateway_api.md").read_text()
    objects = list(yaml.safe_load_all(text.partition("```yaml\n")[2].partition("```")[0]))
    for item in objects:
        item["metadata"]["namespace"] = "default"
    gateways.serve(*objects)
    shares = Counter(gateways.send("web.example").service for _ in range(300))
    assert {*shares} == {"web", "next"} and 10 <= shares["next"] <= 60
    assert {gateways.send("web.example", X_Preview="yes").service for _ in range(20)} == {"next"}
    assert gateways.send("web.example/old/a").headers["location"] == "http://web.example/new/a"


def test_each_listener_serves_only_its_own_routes(gateways):
    names = {"any": "", "wild": "*.example", "deep": "*.deep.example", "one": "one.deep.example"}
    listeners = [
        {"name": name, "port": 80, "protocol": "HTTP", **({"hostname": hostname} if hostname else {})}
        for name, hostname in names.items()
    ]
    routes = [route(name, rule("web", matches=(path(f"/{name}"),))) for name in names]
    for found in routes:
        found["spec"]["parentRefs"][0]["sectionName"] = found["metadata"]["name"]
    gateways.serve(gateway(*listeners), *routes)
    hosts = {"any": "a.test", "wild": "a.example", "deep": "a.deep.example", "one": "one.deep.example"}
    served = {(host, name) for host in names for name in names if gateways.send(f"{hosts[host]}/{name}").status == 200}
    assert served == {(name, name) for name in names}


def test_weights_and_backends_that_cannot_answer(gateways):
    gateways.serve(
        gateway(),
        route(
            "a",
            rule({"name": "web", "weight": 70}, {"name": "api", "weight": 30}, {"name": "next", "weight": 0}),
            rule({"name": "web", "weight": 0}, matches=(path("/none"),)),
            rule(matches=(path("/empty"),)),
            rule("missing", matches=(path("/missing"),)),
            rule("down", matches=(path("/down"),)),
            rule("missing", "web", matches=(path("/half"),)),
        ),
    )
    shares = Counter(gateways.send("a.test").service for _ in range(400))
    assert {*shares} == {"web", "api"} and 80 <= shares["api"] <= 160
    statuses = {name: gateways.send(f"a.test/{name}").status for name in ("none", "empty", "missing", "down")}
    assert statuses == {"none": 500, "empty": 500, "missing": 500, "down": 503}
    assert {gateways.send("a.test/half").status for _ in range(40)} == {200, 500}


def test_headers_are_changed(gateways):
    changes = {"set": headers(X_Set="new", Host="inner"), "add": headers(X_Add="more"), "remove": ["X-Remove"]}
    filters = [
        {"type": "RequestHeaderModifier", "requestHeaderModifier": changes},
        {"type": "ResponseHeaderModifier", "responseHeaderModifier": {**changes, "set": headers(X_Set="$host \"';{")}},
    ]
    backend = {"name": "web", "filters": [{**filters[0], "requestHeaderModifier": {"set": headers(X_Backend="web")}}]}
    gateways.serve(gateway(), route("a", rule(backend, filters=filters)))
    answer = gateways.send("a.test/", X_Set="old", x_add="first", X_Remove="x", X_Forwarded_For="203.0.113.1")
    received = answer.request["headers"]
    assert (received["x-set"], received["host"], received["x-backend"]) == ("new", "inner", "web")
    assert "x-remove" not in received and received["x-add"] == "first,more"
    assert (received["x-forwarded-for"], received["x-forwarded-port"]) == ("127.0.0.1", "80")
    assert received["x-forwarded-host"] == "a.test"
    assert answer.headers["x-set"] == "$host \"';{"
    assert gateways.send("a.test/?header=X-Add:first").headers["x-add"] == "first,more"
    assert "x-remove" not in gateways.send("a.test/?header=X-Remove:x").headers


@pytest.mark.parametrize(
    ("change", "location"),
    [
        ({"hostname": "b.test"}, "http://b.test/old/a%20b?c=d"),
        ({"scheme": "https", "statusCode": 301}, "https://a.test/old/a%20b?c=d"),
        ({"port": 8443, "scheme": "https", "statusCode": 308}, "https://a.test:8443/old/a%20b?c=d"),
        ({"port": 80, "statusCode": 307}, "http://a.test/old/a%20b?c=d"),
        ({"path": {"type": "ReplacePrefixMatch", "replacePrefixMatch": "/new"}}, "http://a.test/new/a%20b?c=d"),
        ({"path": {"type": "ReplacePrefixMatch", "replacePrefixMatch": "/"}}, "http://a.test/a%20b?c=d"),
        ({"path": {"type": "ReplaceFullPath", "replaceFullPath": "/one"}, "statusCode": 303}, "http://a.test/one?c=d"),
    ],
)
def test_redirects(gateways, change, location):
    header = {"type": "ResponseHeaderModifier", "responseHeaderModifier": {"set": headers(X_Set="new")}}
    filters = [header, {"type": "RequestRedirect", "requestRedirect": change}]
    gateways.serve(gateway(), route("a", rule(matches=(path("/old"),), filters=filters)))
    answer = gateways.send("a.test/old/a%20b?c=d")
    assert (answer.status, answer.headers["location"]) == (change.get("statusCode", 302), location)
    assert answer.headers["x-set"] == "new"


@pytest.mark.parametrize(
    ("change", "sent", "received"),
    [
        ({"type": "ReplacePrefixMatch", "replacePrefixMatch": "/new/"}, "/old/a%20b?c=d", "/new/a%20b?c=d"),
        ({"type": "ReplacePrefixMatch", "replacePrefixMatch": "/"}, "/old", "/"),
        ({"type": "ReplaceFullPath", "replaceFullPath": "/one"}, "/old/x?c", "/one?c"),
    ],
)
def test_rewrites(gateways, change, sent, received):
    filters = [{"type": "URLRewrite", "urlRewrite": {"hostname": "inner.test", "path": change}}]
    gateways.serve(gateway(), route("a", rule("web", matches=(path("/old"),), filters=filters)))
    request = gateways.send(f"a.test{sent}").request
    assert (request["path"], request["headers"]["host"]) == (received, "inner.test")
    assert request["headers"]["x-forwarded-host"] == "a.test"


def test_time_limits(gateways):
    limited = {"request": "100ms", "backendRequest": "0s"}
    rules = (rule("web", timeouts=limited), rule("web", matches=(path("/free"),), timeouts={"request": "0s"}))
    gateways.serve(gateway(), route("a", *rules))
    assert gateways.send("a.test/?wait=20").status == 504
    assert gateways.send("a.test/free?wait=0.2").status == 200
    assert gateways.send("a.test/").status == 200


def test_mirrors_receive_copies(gateways, applications):
    def mirror(name: str, **share: int) -> dict[str, Any]:
        return {"type": "RequestMirror", "requestMirror": {"backendRef": {"name": name, "port": 80}, **share}}

    gateways.serve(gateway(), route("a", rule("web", filters=[mirror("api"), mirror("next", percent=0)])))
    for server in applications.servers.values():
        server.received.clear()
        server.arrived.clear()
    assert gateways.send("a.test/copied?x=y", "POST", body="text").service == "web"
    assert applications.servers["api"].arrived.wait(60)
    (copy,) = applications.servers["api"].received
    assert (copy["method"], copy["path"], copy["body"]) == ("POST", "/copied?x=y", "text")
    assert applications.servers["next"].received == []


def test_requests_from_other_origins(gateways):
    cors = {"allowOrigins": ["https://*.a.test"], "allowMethods": ["GET", "PUT"], "allowHeaders": ["X-One"]}
    gateways.serve(gateway(), route("a", rule("web", filters=[{"type": "CORS", "cors": {**cors, "maxAge": 60}}])))
    asked = gateways.send("a.test/", "OPTIONS", Origin="https://b.a.test", Access_Control_Request_Method="PUT")
    found = {name.removeprefix("access-control-"): value for name, value in asked.headers.items()}
    assert (asked.status, found["allow-origin"], found["max-age"]) == (204, "https://b.a.test", "60")
    assert (found["allow-methods"], found["allow-headers"]) == ("GET, PUT", "X-One")
    allowed = gateways.send("a.test/", Origin="https://b.a.test")
    assert (allowed.service, allowed.headers["access-control-allow-origin"]) == ("web", "https://b.a.test")
    assert "access-control-allow-origin" not in gateways.send("a.test/", Origin="https://a.test.example").headers


def test_tls_listeners(gateways, tmp_path: Path):
    """A connection with the name of one listener cannot be used for another one."""
    pairs = {name: make_certificate(tmp_path, name) for name in ("one.test", "wild.test")}
    listeners = [
        {"name": name, "port": 443, "protocol": "HTTPS", "hostname": host, "tls": {"certificateRefs": [{"name": name}]}}
        for name, host in (("one.test", "one.test"), ("wild.test", "*.wild.test"))
    ]
    gateways.serve(gateway(*listeners), route("a", rule("web")), secrets=pairs)

    def send(server_name: str, host: str) -> int:
        context = ssl.create_default_context(cadata="".join(pair["tls.crt"].decode() for pair in pairs.values()))
        plain = socket.create_connection(("127.0.0.1", gateways.ports[443]), 60)
        with plain, context.wrap_socket(plain, server_hostname=server_name) as connection:
            connection.sendall(f"GET / HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n".encode())
            return int(connection.recv(12).split()[1])

    assert send("one.test", "one.test") == send("a.wild.test", "b.wild.test") == 200
    assert send("one.test", "a.wild.test") == send("one.test", "other.test") == 421
    with pytest.raises(ssl.SSLError, match="UNRECOGNIZED_NAME"):
        send("other.test", "other.test")
