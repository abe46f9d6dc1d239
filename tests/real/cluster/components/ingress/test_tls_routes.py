"""nginx routes TLS connections by the rules of TLSRoutes: with the real program, and TLS connections to applications.

The scenarios are those of the conformance tests of the Gateway API.
"""

import asyncio
import socket
import socketserver
import ssl
import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.support.cluster.ingress.gateway_routing import make_certificate
from tests.support.cluster.ingress.gateways import Applications, Gateways, gateway, route, rule

Table = dict[str, Any]
NAMES = ("front.test", "web.test", "api.test")


class Greeter(socketserver.ThreadingTCPServer):
    """Sends its name to each client, and then all that the client sends. With a context, it uses TLS."""

    daemon_threads = True

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            found: Greeter = self.server  # type: ignore[assignment]
            wrap = found.context.wrap_socket if found.context else lambda plain, server_side: plain
            with suppress(OSError), wrap(self.request, server_side=True) as connection:
                connection.sendall(f"{found.name}\n".encode())
                while received := connection.recv(100):
                    connection.sendall(received)

    def __init__(self, name: str, context: ssl.SSLContext | None = None) -> None:
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.name, self.context = name, context
        self.server_port, self.released = self.server_address[1], threading.Event()


class Streams:
    """An nginx with the Services `web` and `api`, which use TLS, and `plain`, which does not."""

    def __init__(self, directory: Path, runner: asyncio.Runner) -> None:
        self.pairs = {name: make_certificate(directory, name) for name in NAMES}
        greeters = {"plain": Greeter("plain")}
        for name in ("web", "api"):
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(directory / f"{name}.test.crt", directory / f"{name}.test.key")
            greeters[name] = Greeter(name, context)
        self.applications = Applications()
        self.applications.servers = greeters  # type: ignore[assignment]
        self.gateways = Gateways(directory / "nginx", self.applications, runner)

    def serve(self, *objects: Table, **more: Any) -> Any:
        return self.gateways.serve(*objects, secrets=self.pairs, **more)

    def greet(self, server_name: str, issuer: str, port: int = 443) -> str:
        """Returns the name of the application, or "" if nginx closes the connection. The server's certificate must be
        that of `issuer`.
        """
        context = ssl.create_default_context(cadata=self.pairs[issuer]["tls.crt"].decode())
        context.check_hostname = False
        plain = socket.create_connection(("127.0.0.1", self.gateways.ports[port]), 60)
        try:
            with plain, context.wrap_socket(plain, server_hostname=server_name or None) as connection:
                connection.sendall(b"x" * 10)
                received = b""
                while len(received) < 10 or not received.endswith(b"x" * 10):
                    if not (data := connection.recv(100)):
                        return ""
                    received += data
                return received.partition(b"\n")[0].decode()
        except (ssl.SSLEOFError, ssl.SSLZeroReturnError, ConnectionResetError):
            return ""


@pytest.fixture(scope="module")
def streams(tmp_path_factory: pytest.TempPathFactory, needs: Any) -> Iterator[Streams]:
    needs("nginx", "openssl")
    with asyncio.Runner() as runner:
        found = Streams(tmp_path_factory.mktemp("streams"), runner)
        with found.applications.run():
            yield found
            found.gateways.stop()


def tls(name: str, hostname: str = "", secret: str = "", port: int = 443) -> Table:
    """Returns a listener. With a Secret, it has the mode Terminate."""
    mode = {"mode": "Terminate", "certificateRefs": [{"name": secret}]} if secret else {"mode": "Passthrough"}
    found = {"name": name, "port": port, "protocol": "TLS", "tls": mode}
    return {**found, "hostname": hostname} if hostname else found


def tls_route(name: str, *services: str | Table, hosts: tuple[str, ...], **metadata: Any) -> Table:
    return {**route(name, rule(*services), hosts=hosts, **metadata), "kind": "TLSRoute"}


def test_backends_decrypt_the_connections_of_passthrough_listeners(streams):
    """The most specific hostname wins. Connections to other names, or without one, are closed."""
    streams.serve(
        gateway(tls("tls")),
        tls_route("a", "web", hosts=("web.test", "*.test"), creationTimestamp="2026-01-01T00:00:00Z"),
        tls_route(
            "b",
            "api",
            hosts=("*.deep.test", "web.test", "include", "news.test"),
            creationTimestamp="2026-02-01T00:00:00Z",
        ),
    )
    assert streams.greet("web.test", "web.test") == streams.greet("a.b.test", "web.test") == "web"
    assert streams.greet("a.b.deep.test", "api.test") == "api"
    assert {streams.greet(name, "api.test") for name in ("A.DEEP.test", "include", "news.test")} == {"api"}
    assert streams.greet("web.example", "web.test") == streams.greet("", "web.test") == ""


def test_both_modes_share_a_port(streams):
    """Each connection belongs to the listener with the most specific hostname, also if that has no route."""
    listeners = [tls("all"), tls("front", "*.front.test", "front.test"), tls("none", "none.test")]
    wide = tls_route("wide", "web", hosts=("*.test",))
    wide["spec"]["parentRefs"][0]["sectionName"] = "all"
    routing = streams.serve(gateway(*listeners), wide, tls_route("front", "plain", hosts=("a.front.test",)))
    assert streams.greet("a.front.test", "front.test") == "plain"
    assert streams.greet("b.front.test", "front.test") == ""
    assert streams.greet("other.test", "web.test") == "web"
    assert streams.greet("none.test", "web.test") == ""
    assert [len(found.routes) for found in routing.gateways["default/front"].listeners] == [2, 1, 0]


def test_backends_that_cannot_answer_keep_their_share(streams):
    shared = ({"name": "web", "weight": 60}, {"name": "missing", "weight": 40}, {"name": "api", "weight": 0})
    routes = (
        tls_route("a", *shared, hosts=("shared.test",)),
        tls_route("b", "missing", hosts=("missing.test",)),
        tls_route("c", "down", hosts=("down.test",)),
        tls_route("d", {"name": "web", "weight": 0}, hosts=("zero.test",)),
    )
    streams.serve(gateway(tls("tls")), *routes)
    shares = Counter(streams.greet("shared.test", "web.test") for _ in range(100))
    assert {*shares} == {"web", ""} and 20 <= shares[""] <= 60
    assert [streams.greet(f"{name}.test", "web.test") for name in ("missing", "down", "zero")] == ["", "", ""]


def test_requests_and_connections_have_their_own_ports(streams):
    """A Gateway can serve HTTP and TLS. A new configuration does not interrupt a connection."""
    http = {"name": "http", "port": 80, "protocol": "HTTP"}
    routes = [tls_route("a", "web", hosts=("web.test",))]
    streams.serve(gateway(http, tls("tls")), *routes)
    with open_connection(streams, "web.test") as connection:
        assert connection.recv(4) == b"web\n"
        streams.serve(gateway(http, tls("tls")), *routes, tls_route("b", "api", hosts=("api.test",)))
        assert streams.greet("api.test", "api.test") == "api"
        connection.sendall(b"still open")
        assert connection.recv(10) == b"still open"
    assert streams.gateways.send("web.test/").status == 404


def test_the_example_of_the_documentation(streams):
    text = (
        (Path(__file__).parents[5] / "docs/howto/network/gateway_api.md").read_text().partition("## TLS connections")[2]
    )
    objects = list(yaml.safe_load_all(text.partition("```yaml\n")[2].partition("```")[0]))
    services = {"vault": "web", "mqtt": "plain"}
    for item in objects:
        item["metadata"]["namespace"] = "default"
        for backend in item["spec"].get("rules", [{"backendRefs": []}])[0]["backendRefs"]:
            backend.update(name=services[backend["name"]], port=80)
    objects[0]["spec"]["listeners"][1]["tls"]["certificateRefs"] = [{"name": "front.test"}]
    streams.serve(*objects)
    assert streams.greet("vault.example", "web.test") == streams.greet("a.vault.example", "web.test") == "web"
    assert streams.greet("mqtt.example", "front.test") == "plain"


@contextmanager
def open_connection(streams: Streams, name: str) -> Iterator[ssl.SSLSocket]:
    context = ssl.create_default_context(cadata=streams.pairs[name]["tls.crt"].decode())
    plain = socket.create_connection(("127.0.0.1", streams.gateways.ports[443]), 60)
    with plain, context.wrap_socket(plain, server_hostname=name) as connection:
        yield connection
