"""A web server on all addresses of this host, for clients in a lab."""

import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer

GREETING = "hello from the host"


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(GREETING.encode())


class _Server(HTTPServer):
    address_family = socket.AF_INET6


@contextmanager
def greeting_server() -> Iterator[int]:
    """Yields its port."""
    with _Server(("::", 0), _Handler) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        try:
            yield server.server_port
        finally:
            server.shutdown()
            thread.join()
