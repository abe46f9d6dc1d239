"""The HTTP API that controls time, faults and nodes, as a test in another language uses it."""

import json
import ssl
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from k8sfromscratch import Cluster
from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.embedded.python_api import BlockingCluster

TOKEN = "administrator"
Send = Callable[..., Any]


@pytest.fixture(scope="module")
def cluster() -> Iterator[BlockingCluster]:
    with Cluster(token=TOKEN) as running:
        running.wait_for("node/node-1", "Ready")
        yield running


@pytest.fixture
def send(cluster: BlockingCluster) -> Send:
    context = ssl.create_default_context(cafile=str(cluster.kubeconfig.parent / "pki" / "ca.crt"))

    def call(method: str, path: str, body: Any = None, token: str = TOKEN) -> Any:
        """Returns the answer, or the status and the message of an error."""
        data = json.dumps(body or {}).encode()
        request = urllib.request.Request(
            f"{cluster.server}{path}", data, {"Authorization": f"Bearer {token}"}, method=method
        )
        try:
            with urllib.request.urlopen(request, context=context, timeout=120) as reply:
                return json.load(reply)
        except urllib.error.HTTPError as error:
            with error:
                return error.code, json.load(error)["message"]

    return call


def test_the_clock_advances(send: Send) -> None:
    time = datetime.fromisoformat(send("POST", "/k8sfromscratch/advance?hours=25&minutes=30")["time"])
    assert time > datetime.now(UTC) + timedelta(hours=25, minutes=29)


def test_faults_affect_clients_until_they_end(send: Send) -> None:
    assert send("POST", "/k8sfromscratch/faults", {"rejected_requests": 1, "delay_max_s": 0}) == {}
    assert send("GET", "/api/v1/namespaces/default")[0] in (429, 500, 503)
    (fault,) = send("DELETE", "/k8sfromscratch/faults")["injected"]
    assert fault.startswith("get namespaces/default: rejected")
    assert send("GET", "/api/v1/namespaces/default")["kind"] == "Namespace"


def test_a_disconnected_node_is_lost_and_returns(cluster: BlockingCluster, send: Send) -> None:
    send("POST", "/k8sfromscratch/nodes/node-1/disconnect")
    send("POST", "/k8sfromscratch/advance?minutes=2")
    ready = condition_of(cluster.get("node/node-1"), "Ready")
    assert ready is not None and ready["status"] == "Unknown"
    send("POST", "/k8sfromscratch/nodes/node-1/reconnect")
    cluster.wait_for("node/node-1", "Ready")


@pytest.mark.parametrize(
    ("method", "path", "body", "code", "text"),
    [
        ("POST", "advance?weeks=1", None, 400, "weeks"),
        ("POST", "advance?hours=soon", None, 400, "soon"),
        ("POST", "advance?hours=-1", None, 400, "go back"),
        ("POST", "faults", {"chaos": 1}, 400, "chaos"),
        ("POST", "faults", {"conflicts": 2}, 400, "conflicts"),
        ("GET", "advance", None, 405, "method"),
        ("POST", "nodes/none/disconnect", None, 404, "none"),
        ("POST", "other", None, 404, "not find"),
    ],
)
def test_invalid_requests_are_rejected(send: Send, method: str, path: str, body: Any, code: int, text: str) -> None:
    status, message = send(method, f"/k8sfromscratch/{path}", body)
    assert status == code and text in message


def test_only_the_administrator_has_access(send: Send) -> None:
    assert send("POST", "/k8sfromscratch/advance?hours=1", token="other")[0] == 401
