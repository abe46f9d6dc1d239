"""Helpers that several tests share. Subject: log collector, log collector."""

import json
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest

from tests.support.programs.ports import free_port

WITHIN_S = 60
STAMP = "2026-01-02T03:04:05.{:09d}Z"


class Loki:
    """Receives the pushes, and answers with `status`."""

    def __init__(self) -> None:
        self.status, self.values = 204, list[tuple[dict[str, str], str]]()
        self.refusals = 0
        outer = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                status = outer.status  # the test changes it at any time
                if status < 300:
                    outer.values += [
                        (stream["stream"], text) for stream in body["streams"] for _, text in stream["values"]
                    ]
                outer.refusals += status >= 300
                self.send_response(status)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, format: str, *arguments: Any) -> None:
                return None

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=self.server.serve_forever).start()

    def texts(self) -> list[str]:
        """Returns the lines in the order of their first arrival."""
        return list(dict.fromkeys(text for _, text in self.values))


class Node:
    """A directory with container logs, and a collector that reads them."""

    def __init__(self, directory: Path, url: str) -> None:
        self.logs = directory / "pods" / "default_web-0_uid-1" / "nginx"
        self.logs.mkdir(parents=True)
        self._command = [
            *(sys.executable, "-m", "k8sfromscratch.components.log_collector", "--node-name=n1", "--journal=false"),
            f"--endpoint={url}/loki/api/v1/push",
            f"--pod-logs-directory={directory / 'pods'}",
            f"--pods-directory={directory / 'kubelet'}",
            f"--state-file={directory / 'state' / 'positions.json'}",
            f"--metrics-bind-address=127.0.0.1:{free_port()}",
        ]
        self._count = 0
        self.process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        self.process = subprocess.Popen(self._command, stderr=subprocess.DEVNULL)

    def stop(self, number: signal.Signals = signal.SIGTERM) -> None:
        if self.process is not None:
            self.process.send_signal(number)
            self.process.wait(WITHIN_S)
            self.process = None

    def write(self, count: int, name: str = "0.log") -> list[str]:
        """Appends records to the log, and returns their texts."""
        texts = [f"line {number}" for number in range(self._count, self._count + count)]
        with (self.logs / name).open("a") as log:
            for number, text in enumerate(texts, self._count):
                log.write(f"{STAMP.format(number)} stdout F {text}\n")
        self._count += count
        return texts


@pytest.fixture
def loki() -> Iterator[Loki]:
    loki = Loki()
    yield loki
    loki.server.shutdown()
    loki.server.server_close()


@pytest.fixture
def node(loki: Loki, tmp_path: Path) -> Iterator[Node]:
    node = Node(tmp_path, f"http://127.0.0.1:{loki.server.server_port}")
    yield node
    node.stop()
