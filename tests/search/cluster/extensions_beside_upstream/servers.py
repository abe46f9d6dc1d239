"""The two apiservers, and HTTPS servers that play their extensions."""

import http.server
import json
import ssl
import sys
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from tests.search.cluster.extensions_beside_upstream.certificates import Credentials
from tests.support.oracle.upstream import find_programs
from tests.support.recorded.corpus import HttpRequest
from tests.support.recorded.upstream import run_upstream, send

JSON = {"Content-Type": "application/json"}


@dataclass(frozen=True)
class Reply:
    body: bytes
    status: int = 200
    headers: Mapping[str, str] = field(default_factory=lambda: JSON)


Respond = Callable[[str, Any], Reply]
"""Gets the path and the decoded body of a request."""


@dataclass(frozen=True)
class Api:
    port: int

    def send(self, method: str, path: str, body: Any = None, token: str = "admin-token") -> tuple[int, Any]:
        headers = {**JSON, "Authorization": f"Bearer {token}"}
        content = json.dumps(body).encode() if body else b""
        status, _, answer = send(self.port, HttpRequest(method, path, headers, content))
        return status, json.loads(answer) if answer.startswith(b"{") else {}

    def create(self, path: str, body: Any) -> None:
        status, answer = self.send("POST", path, body)
        assert status == 201, answer


@contextmanager
def run_both(folder: Path, *flags: str) -> Iterator[tuple[Api, Api]]:
    """Yields upstream's apiserver and ours. Both have the Service `hook`, which leads to this host."""
    ours = folder / "kube-apiserver"
    ours.write_text(f'#!/bin/sh\nexec {sys.executable} -m k8sfromscratch.components.apiserver "$@" --feature-gates=\n')
    ours.chmod(0o755)
    for name in ("theirs", "ours"):
        (folder / name).mkdir()
    gates = "--feature-gates=WatchList=false,SizeBasedListCostEstimate=false"  # they need a newer etcd than Debian's
    with (
        run_upstream(folder / "theirs", gates, *flags, program=str(find_programs() / "kube-apiserver")) as first,
        run_upstream(folder / "ours", *flags, program=str(ours)) as second,
    ):
        service = {"metadata": {"name": "hook"}, "spec": {"type": "ExternalName", "externalName": "localhost"}}
        for port in (first, second):
            Api(port).create("/api/v1/namespaces/default/services", service)
        yield Api(first), Api(second)


class _Extension(http.server.ThreadingHTTPServer):
    def __init__(self, credentials: Credentials, respond: Respond, file: Path) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.respond = respond
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.set_ciphers(f"{credentials.tls.get('ciphers', 'DEFAULT')}:@SECLEVEL=0")
        for name in credentials.tls.keys() - {"ciphers"}:
            setattr(self.context, name, credentials.tls[name])
        file.write_bytes(credentials.chain)
        self.context.load_cert_chain(file)

    def finish_request(self, request: Any, client_address: Any) -> None:
        with suppress(OSError), self.context.wrap_socket(request, server_side=True) as connection:
            super().finish_request(connection, client_address)


class _Handler(http.server.BaseHTTPRequestHandler):
    server: _Extension

    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        reply = self.server.respond(self.path.partition("?")[0], json.loads(body or "null"))
        self.send_response(reply.status)
        for name, value in {**reply.headers, "Content-Length": str(len(reply.body))}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(reply.body)

    do_POST = do_GET

    def log_message(self, *_: object) -> None:
        pass


@contextmanager
def serve_each(folder: Path, extensions: Sequence[tuple[Credentials, Respond]]) -> Iterator[list[int]]:
    """Yields the port of each extension."""
    servers = [_Extension(credentials, respond, folder / "chain.pem") for credentials, respond in extensions]
    for server in servers:
        threading.Thread(target=server.serve_forever, daemon=True).start()
    try:
        yield [server.server_port for server in servers]
    finally:
        ending = [threading.Thread(target=server.shutdown) for server in servers]
        for thread in ending:
            thread.start()
        for thread, server in zip(ending, servers, strict=True):
            thread.join()
            server.server_close()
