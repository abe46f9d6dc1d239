"""An HTTP proxy on loopback that answers each request itself.

The specs of "Networking" first request a public web page from this host, and fail without an answer. They test only the
cluster, so they should run without the internet.
"""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

_DIRECT = "127.0.0.0/8,10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,fc00::/7"
"""Addresses of labs, which the specs must really reach."""


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_: Any) -> None:
        """Keeps the runner's output clean."""


@contextmanager
def serve_web_proxy() -> Iterator[dict[str, str]]:
    """Yields the variables with which a Go program uses the proxy for plain HTTP to public hosts."""
    with ThreadingHTTPServer(("127.0.0.1", 0), _Handler) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        try:
            yield {"HTTP_PROXY": f"http://127.0.0.1:{server.server_port}", "NO_PROXY": _DIRECT}
        finally:
            server.shutdown()
            thread.join()
