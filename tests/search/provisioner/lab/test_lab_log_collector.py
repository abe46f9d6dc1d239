"""A store on this host receives the logs of a lab with LAB_LOG_ENDPOINT: containers, files in containers, and journals."""

import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

import pytest

from tests.support.programs.etcd_cluster import until
from tests.support.provisioner.lab.fixtures import Lab, Namespace

COMMAND = "echo of the container; mkdir /logs/app; echo of the file > /logs/app/a.log; exec sleep 3600"


@pytest.fixture(scope="module")
def received(lab: Lab) -> Iterator[list[tuple[dict[str, str], str]]]:
    """The labels and texts of all records, since the start of the test."""
    records: list[tuple[dict[str, str], str]] = []

    class Loki(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            records.extend((stream["stream"], text) for stream in body["streams"] for _, text in stream["values"])
            self.send_response(204)
            self.end_headers()

        def log_message(self, format: str, *arguments: object) -> None:
            return None

    server = ThreadingHTTPServer(("0.0.0.0", urlsplit(lab.spec.log_endpoint).port or 80), Loki)
    threading.Thread(target=server.serve_forever).start()
    yield records
    server.shutdown()
    server.server_close()


def test_all_kinds_of_logs_arrive(lab: Lab, namespace: Namespace, received: list[tuple[dict[str, str], str]]) -> None:
    container = {
        "name": "app",
        "image": "busybox",
        "imagePullPolicy": "IfNotPresent",
        "command": ["sh", "-c", COMMAND],
        "volumeMounts": [{"name": "logs", "mountPath": "/logs"}],
    }
    namespace.apply(
        {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {
                "name": "writer",
                "labels": {"app": "shop"},
                "annotations": {"k8sfromscratch.io/log-files": "/logs/app/*.log"},
            },
            "spec": {
                "containers": [container],
                "volumes": [{"name": "logs", "emptyDir": {}}],
                "terminationGracePeriodSeconds": 0,
            },
        }
    )

    def find(**labels: str) -> list[str]:
        return [text for found, text in received if labels.items() <= found.items()]

    of_pod = {"namespace": namespace.name, "pod": "writer", "container": "app", "app": "shop"}
    until(lambda: find(job="pods", **of_pod) == ["of the container"], "the log of the container")
    until(lambda: find(job="files", filename="/logs/app/a.log", **of_pod) == ["of the file"], "the file")
    for machine in (*lab.masters, *lab.workers):
        lab.ssh(machine, f"logger --tag=lab-test hello from {machine}")
        until(
            lambda machine=machine: f"hello from {machine}" in find(job="journal", node=machine), f"{machine}'s journal"
        )
