"""Helpers that several tests share. Subject: clusters, settings."""

from http.server import BaseHTTPRequestHandler
from typing import Any

PASSWORD = "pass%24word"


class Proxy(BaseHTTPRequestHandler):
    """Records the requests that have credentials, and rejects all."""

    requests: list[str] = []

    def do_GET(self) -> None:
        if self.headers["Proxy-Authorization"]:
            self.requests.append(f"{self.command} {self.path}")
        self.send_error(403)

    def do_CONNECT(self) -> None:
        self.do_GET()

    def log_message(self, *_arguments: Any, **_keywords: Any) -> None:
        """Prints nothing."""
