"""Objects of the Gateway API, applications, and an nginx that serves them, for tests."""

import asyncio
import http.client
import http.server
import json
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from k8sfromscratch.components.ingress.decisions.gateways.listeners import Sources
from k8sfromscratch.components.ingress.decisions.gateways.nginx_servers import build_extension
from k8sfromscratch.components.ingress.decisions.gateways.routing import GatewayRouting, build_gateway_routing
from k8sfromscratch.components.ingress.decisions.ingresses.cluster import ObjectLookup
from k8sfromscratch.components.ingress.decisions.ingresses.nginx_config import NginxSettings
from k8sfromscratch.components.ingress.decisions.ingresses.routes import build_routing
from k8sfromscratch.components.ingress.nginx import Nginx
from tests.support.programs.ports import free_port

Table = dict[str, Any]


class Application(http.server.BaseHTTPRequestHandler):
    """Answers with the request that it received. `?wait=S` delays the answer, and `?header=NAME:VALUE` adds a header."""

    protocol_version = "HTTP/1.1"
    wbufsize = -1  # one packet for headers and body; the kernel would delay a second one by 40 ms

    def do_GET(self) -> None:
        application: Applications.Server = self.server  # type: ignore[assignment]
        length = int(self.headers.get("Content-Length") or 0)
        received = {
            "service": application.service,
            "method": self.command,
            "path": self.path,
            "headers": {name.lower(): ",".join(self.headers.get_all(name, ())) for name in self.headers},
            "body": self.rfile.read(length).decode(),
        }
        application.received.append(received)
        application.arrived.set()
        body = json.dumps(received).encode()
        option, _, value = self.path.partition("?")[2].partition("=")
        if option == "wait":
            application.released.wait(float(value))
        self.send_response(200)
        if option == "header":
            self.send_header(*value.split(":"))
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    do_POST = do_PUT = do_HEAD = do_OPTIONS = do_GET

    def log_message(self, *arguments: object) -> None:
        """Does not log."""


class Applications:
    """One application for each Service."""

    class Server(http.server.ThreadingHTTPServer):
        daemon_threads = True

        def __init__(self, service: str) -> None:
            super().__init__(("127.0.0.1", 0), Application)
            self.service = service
            self.received: list[Table] = []
            self.arrived, self.released = threading.Event(), threading.Event()

    def __init__(self, *services: str) -> None:
        self.servers = {service: self.Server(service) for service in services}

    @contextmanager
    def run(self) -> Iterator["Applications"]:
        for server in self.servers.values():
            threading.Thread(target=server.serve_forever, daemon=True).start()
        yield self
        for server in self.servers.values():
            server.released.set()
            server.shutdown()
            server.server_close()


@dataclass(frozen=True)
class Answer:
    """`service` is empty if nginx answered itself."""

    status: int
    headers: Mapping[str, str]
    service: str
    request: Table


class Gateways:
    """An nginx for Gateways. All Services exist in the namespaces `default` and `other`, with port 80."""

    def __init__(self, directory: Path, applications: Applications, runner: asyncio.Runner) -> None:
        self._nginx = Nginx("nginx", directory, NginxSettings(free_port(), free_port(), workers="1"))
        self._applications, self._runner = applications, runner
        self.ports: dict[int, int] = {}
        """Port of a Gateway -> port of nginx."""

    def serve(
        self,
        gateway: Table,
        *routes: Table,
        grants: tuple[Table, ...] = (),
        secrets: Mapping[str, Mapping[str, bytes]] | None = None,
        protocols: Mapping[str, str] | None = None,
    ) -> GatewayRouting:
        """`protocols` is the `appProtocol` of Services."""

        def find_service(namespace: str, name: str) -> Table | None:
            port = {"port": 80, "appProtocol": (protocols or {}).get(name)}
            return {"spec": {"ports": [port]}} if name in {*self._applications.servers, "down"} else None

        def find_slices(namespace: str, name: str) -> list[Table]:
            if name not in self._applications.servers:
                return []
            port = self._applications.servers[name].server_port
            return [{"ports": [{"port": port}], "endpoints": [{"addresses": ["127.0.0.1"]}]}]

        cluster = ObjectLookup(find_service, find_slices, lambda _, name: {"data": (secrets or {}).get(name, {})})
        found = build_gateway_routing(
            [gateway], routes, Sources(cluster, grants, lambda namespace: {"name": namespace})
        )
        for state in found.gateways.values():
            for port in state.ports:
                self.ports.setdefault(port, free_port())
        ports = [{"port": port, "targetPort": number} for port, number in self.ports.items()]
        extension, files = build_extension(found.gateways.values(), lambda _: {"spec": {"ports": ports}})
        routing = build_routing([], cluster)
        routing.backends, routing.files, routing.extension = dict(found.backends), files, extension
        self._runner.run(self._nginx.check(routing))
        self._runner.run(self._nginx.load(routing))
        return found

    def send(self, url: str, method: str = "GET", port: int = 80, body: str = "", **headers: str) -> Answer:
        """`url` is `HOST/PATH`."""
        host, slash, path = url.partition("/")
        connection = http.client.HTTPConnection("127.0.0.1", self.ports[port], timeout=60)
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        connection.request(method, slash + path or "/", body or None, {"Host": host, **named})
        answer = connection.getresponse()
        text = answer.read().decode()
        connection.close()
        joined: dict[str, str] = {}
        for name, value in answer.getheaders():
            joined[name.lower()] = f"{joined[name.lower()]},{value}" if name.lower() in joined else value
        request = json.loads(text) if text.startswith("{") else {}
        return Answer(answer.status, joined, request.get("service", ""), request)

    def stop(self) -> None:
        self._runner.run(self._nginx.stop())


def gateway(*listeners: Table, name: str = "front", **spec: Any) -> Table:
    """Without listeners, the Gateway has one for HTTP at port 80."""
    found = listeners or ({"name": "http", "port": 80, "protocol": "HTTP"},)
    return {
        "kind": "Gateway",
        "metadata": {"namespace": "default", "name": name, "generation": 1},
        "spec": {"listeners": list(found), **spec},
    }


def route(name: str, *rules: Table, hosts: tuple[str, ...] = (), **metadata: Any) -> Table:
    """Returns an HTTPRoute for the Gateway `front`."""
    spec: Table = {"parentRefs": [{"name": "front", "namespace": "default"}], "rules": list(rules)}
    if hosts:
        spec["hostnames"] = list(hosts)
    return {
        "kind": "HTTPRoute",
        "metadata": {"namespace": "default", "name": name, "generation": 1, **metadata},
        "spec": spec,
    }


def rule(*services: str | Table, matches: tuple[Table, ...] = (), **fields: Any) -> Table:
    """`services` are names, or backends with further fields."""
    backends = [{"port": 80, **(found if isinstance(found, dict) else {"name": found})} for found in services]
    return {"backendRefs": backends, **({"matches": list(matches)} if matches else {}), **fields}


def path(value: str, kind: str = "PathPrefix", **conditions: Any) -> Table:
    """Returns a match for a path."""
    return {"path": {"type": kind, "value": value}, **conditions}
