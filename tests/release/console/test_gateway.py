"""The console's gateway gives the kubeconfig's credentials only to the page that `kfs console` has opened."""

import gzip
import json
from http.client import HTTPConnection
from urllib.parse import urlsplit

import pytest

from k8sfromscratch.embedded.python_api import BlockingCluster
from k8sfromscratch.tools.console import assets
from tests.support.programs.console_page import Console

ASSETS_MAX_BYTES = 300_000


class Gateway:
    def __init__(self, console: Console) -> None:
        address = urlsplit(console.take_address())
        self.authority, self.key = address.netloc, address.fragment.removeprefix("key=")
        status, body = self.ask("/console/session", method="POST", body=self.key)
        assert status == 200
        self.token = json.loads(body)["token"]

    def ask(self, path: str, *, method: str = "GET", body: str | None = None, **headers: str) -> tuple[int, bytes]:
        connection = HTTPConnection(self.authority, timeout=30)
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            return response.status, response.read()
        finally:
            connection.close()


@pytest.fixture(scope="module")
def gateway(console: Console) -> Gateway:
    return Gateway(console)


def test_the_key_of_an_address_works_once(gateway: Gateway) -> None:
    assert gateway.ask("/console/session", method="POST", body=gateway.key)[0] == 401
    assert gateway.ask("/console/session", method="POST", body="guess")[0] == 401
    assert gateway.ask("/console/session")[0] == 404


def test_only_the_token_gives_access(gateway: Gateway) -> None:
    assert gateway.ask("/api/v1/nodes", Authorization=f"Bearer {gateway.token}")[0] == 200
    assert gateway.ask("/api/v1/nodes")[0] == 401
    assert gateway.ask("/console/why?target=node/node-1")[0] == 401


@pytest.mark.parametrize("path", ["/metrics", "/api/../metrics", "/api/%2e%2e/metrics", "/console/why/more", "*"])
def test_only_the_paths_of_the_table_are_served(gateway: Gateway, path: str) -> None:
    status, body = gateway.ask(path, Authorization=f"Bearer {gateway.token}")
    assert status == 404 and b"no such page" in body


def test_another_token_does_not_get_the_kubeconfigs_credentials(gateway: Gateway) -> None:
    for path in ("/api/v1/nodes", "/console/why?target=node/node-1"):
        assert gateway.ask(path, Authorization="Bearer other")[0] == 401


def test_requests_of_other_websites_are_rejected(gateway: Gateway) -> None:
    authorization = f"Bearer {gateway.token}"
    assert gateway.ask("/api", Authorization=authorization, Origin="http://example.com")[0] == 403
    assert gateway.ask("/api", Authorization=authorization, Origin="null")[0] == 403
    # A website whose name points to 127.0.0.1.
    assert gateway.ask("/", Host="example.com")[0] == 403
    assert gateway.ask("/", Host="[")[0] == 403
    port = gateway.authority.partition(":")[2]
    own = f"http://localhost:{port}"
    assert gateway.ask("/api", Authorization=authorization, Host=f"localhost:{port}", Origin=own)[0] == 200


def test_endless_answers_need_a_websocket(gateway: Gateway) -> None:
    status, body = gateway.ask("/api/v1/nodes?watch=true", Authorization=f"Bearer {gateway.token}")
    assert status == 400 and b"WebSocket" in body


def test_why_is_answered(gateway: Gateway, cluster: BlockingCluster) -> None:
    cluster.wait_for("deployment/coredns", "Available", namespace="kube-system")
    path = "/console/why?target=deployments/coredns&namespace=kube-system"
    status, body = gateway.ask(path, Authorization=f"Bearer {gateway.token}")
    assert status == 200 and "are ready" in json.loads(body)["cause"]


def test_the_files_of_the_page_are_small() -> None:
    sizes = {file.name: len(gzip.compress(file.read_bytes())) for file in assets.FOLDER.rglob("*") if file.is_file()}
    assert 0 < sum(sizes.values()) <= ASSETS_MAX_BYTES, sizes
