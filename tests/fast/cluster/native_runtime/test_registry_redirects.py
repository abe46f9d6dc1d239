"""A name that redirects to another registry, which asks for its own token."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer

from k8sfromscratch.core.images.names import parse_image_name
from k8sfromscratch.native_runtime.registry import Credentials, _Registry
from k8sfromscratch.native_runtime.registry_servers import RegistryServer

MANIFEST = json.dumps({"schemaVersion": 2, "config": {"digest": "sha256:" + "0" * 64}, "layers": []}).encode()


@contextmanager
def serve(token: str, target: str = "") -> Iterator[tuple[str, list[tuple[str, str | None]]]]:
    """Yields the host, and the path and the authorization of each request. With a `target`, it redirects there."""
    requests = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            requests.append((self.path, self.headers["Authorization"]))
            is_known = self.path.startswith("/token") or self.headers["Authorization"] == f"Bearer {token}"
            self.send_response(401 if not is_known else 307 if target and self.path.startswith("/v2") else 200)
            self.send_header("WWW-Authenticate", f'Bearer realm="http://{host}/token",scope="repository:moved:pull"')
            self.send_header("Location", f"http://{target}/v2/moved/manifests/1")
            self.end_headers()
            self.wfile.write(json.dumps({"token": token}).encode() if self.path.startswith("/token") else MANIFEST)

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        host = f"127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield host, requests
        finally:
            server.shutdown()


def test_each_registry_gets_only_its_own_token_and_only_the_first_the_password() -> None:
    with serve("back") as (target, behind), serve("front", target) as (host, ahead):
        server = RegistryServer(f"http://{host}/v2", None)
        _Registry(parse_image_name(f"{host}/app:1"), server, Credentials("a", "b")).find_manifest()
    assert {header for _, header in ahead} == {None, "Basic YTpi", "Bearer front"}
    assert [header for _, header in behind] == [None, None, "Bearer back"]
    assert behind[1][0].endswith("scope=repository%3Amoved%3Apull")
