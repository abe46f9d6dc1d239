"""Tests the apiserver's HTTP/2 with kubectl and curl. All other tests with kubectl and Helm use it too."""

import re
import subprocess
from pathlib import Path

import orjson
import pytest

from tests.support.cluster.kubectl.fixtures import _TOKEN, Cluster
from tests.support.programs.kubectl import Kubectl


@pytest.fixture(autouse=True)
def has_curl(needs) -> None:
    needs("curl")


def curl(cluster: Cluster, *words: str, token: str = _TOKEN) -> list[str]:
    """Returns the version, the status and the number of new connections of each request."""
    report = "%{stderr}%{http_version} %{response_code} %{num_connects}\n"
    command = ["curl", "--silent", "--no-progress-meter", "--cacert", f"{cluster.folder}/ca.crt", "--write-out", report]
    words = tuple(word.replace("SERVER", f"https://127.0.0.1:{cluster.port}") for word in words)
    ran = subprocess.run([*command, "--oauth2-bearer", token, *words], capture_output=True, text=True, check=False)
    return sorted(ran.stderr.splitlines())


def test_kubectl_uses_http2_with_both_kinds_of_cluster(kubectl: Kubectl, live: Kubectl, monkeypatch) -> None:
    monkeypatch.setenv("GODEBUG", "http2debug=1")
    for each in (kubectl, live):
        with each.start("get", "serviceaccounts") as running:
            assert len(re.findall("Transport creating client conn", running.rest("err"))) == 1 and running.ends() == 0


def test_parallel_requests_share_a_connection(cluster: Cluster) -> None:
    assert curl(cluster, "--parallel", "SERVER/api/v1/namespaces?n=[1-60]") == ["2 200 0"] * 59 + ["2 200 1"]
    assert curl(cluster, "--http1.1", "SERVER/version") == ["1.1 200 1"]


@pytest.mark.parametrize(("token", "copies", "status"), [(_TOKEN, 1, 201), ("wrong", 1, 401), (_TOKEN, 4, 413)])
def test_large_uploads_get_their_answer(
    cluster: Cluster, kubectl: Kubectl, tmp_path: Path, token: str, copies: int, status: int
) -> None:
    body = tmp_path / "body"
    body.write_bytes(orjson.dumps({"metadata": {"name": "large"}, "data": {"a": "x" * 1_000_000 * copies}}))
    path = f"/api/v1/namespaces/{kubectl.namespace}/configmaps"
    assert curl(cluster, "--json", f"@{body}", f"SERVER{path}", token=token) == [f"2 {status} 1"]
    with kubectl.but(namespace="").start(
        "create", "--raw", f"{path}?dryRun=All", "-f", str(body), f"--token={token}"
    ) as running:
        running.rest()
        assert {201: "AlreadyExists", 401: "logged in", 413: "too large"}[status] in running.rest("err")


def test_a_watch_ends_without_an_error_when_the_apiserver_stops(
    cluster: Cluster, kubectl: Kubectl, monkeypatch
) -> None:
    monkeypatch.setenv("GODEBUG", "http2debug=2")
    with kubectl.start("get", "serviceaccounts", "--watch", "-o", "name") as watching:
        watching.until("watch=true", "err")
        watching.until("received HEADERS", "err")
        cluster.processes["apiserver"].terminate()
        try:
            assert watching.ends() == 0 and "flags=END_STREAM" in watching.rest("err")
        finally:
            cluster.processes["apiserver"].wait()
            cluster.start_apiserver()
            cluster.wait_ready()
