"""Receives the notifications of Alertmanager on this host."""

import json
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

Arrivals = dict[tuple[str, str, str], float]
"""The time of the first notification, by the name of the alert, its node, and `firing` or `resolved`."""


@contextmanager
def receiving(address: str) -> Iterator[tuple[str, Arrivals]]:
    """Yields the URL."""
    arrivals: Arrivals = {}

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            for alert in json.loads(self.rfile.read(int(self.headers["Content-Length"])))["alerts"]:
                labels = alert["labels"]
                arrivals.setdefault((labels["alertname"], labels.get("node", ""), alert["status"]), time.time())
            self.send_response(200)
            self.end_headers()

        def log_message(self, format: str, *arguments: object) -> None:
            """Prints nothing."""

    with ThreadingHTTPServer((address, 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"http://{address}:{server.server_port}/", arrivals
        finally:
            server.shutdown()
