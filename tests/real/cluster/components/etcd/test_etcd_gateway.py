"""The JSON gateway /v3/, of our etcd and of upstream's."""

import json
from base64 import b64encode
from collections.abc import Callable, Iterator
from http.client import HTTPConnection, HTTPResponse
from typing import Any

import pytest
from etcd3gw.client import Etcd3Client

from k8sfromscratch.components.etcd.decisions.json_gateway import ROUTES
from tests.support.programs.etcd_cluster import until
from tests.support.programs.etcd_process import WITHIN_S, EtcdProcess


def encode(text: str) -> str:
    return b64encode(text.encode()).decode()


def send(connection: HTTPConnection, path: str, body: Any = "", **headers: str) -> HTTPResponse:
    connection.request("POST", f"/v3/{path}", body if isinstance(body, str) else json.dumps(body), headers)
    return connection.getresponse()


def post(connection: HTTPConnection, path: str, body: Any = "", **headers: str) -> tuple[int, Any]:
    """Returns the status, and the body without its header."""
    response = send(connection, path, body, **headers)
    return response.status, {key: value for key, value in json.load(response).items() if key != "header"}


def test_each_path_has_a_method(tmp_path) -> None:
    with EtcdProcess(tmp_path / "data") as ours:
        connection = HTTPConnection(ours.endpoint, timeout=WITHIN_S)
        for path in (path for path, route in ROUTES.items() if path.startswith("/v3/") and not route.is_stream):
            body = {"name": encode("own")} if path == "/v3/lock/lock" else {}  # the election would wait for this lock
            assert "not supported" not in post(connection, path.removeprefix("/v3/"), body)[1].get("error", ""), path
        connection.close()


@pytest.fixture(scope="module", params=["ours", "upstream"])
def etcd(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory, needs: Callable[..., None]
) -> Iterator[EtcdProcess]:
    needs(*(["etcd"] if request.param == "upstream" else []))
    with EtcdProcess(tmp_path_factory.mktemp("gateway") / "data", upstream=request.param == "upstream") as running:
        yield running


@pytest.fixture
def connection(etcd: EtcdProcess) -> Iterator[HTTPConnection]:
    opened = HTTPConnection(etcd.endpoint, timeout=WITHIN_S)
    yield opened
    opened.close()


def test_etcd3gw_uses_keys_leases_locks_and_watches(etcd: EtcdProcess) -> None:
    host, _, port = etcd.endpoint.rpartition(":")
    client = Etcd3Client(host, int(port), timeout=WITHIN_S)
    with client.session:
        assert client.status()["leader"] == client.members()[0]["ID"]
        assert client.create("gw/a", "1") and not client.create("gw/a", "2") and client.replace("gw/a", "1", "3")
        lease = client.lease(ttl=600)
        assert client.put("gw/b", "x" * 500_000, lease) and lease.refresh() == 600 and lease.keys() == [b"gw/b"]
        assert [value for value, _ in client.get_prefix("gw/", sort_order="descend")] == [b"x" * 500_000, b"3"]
        revision = int(client.get("gw/a", metadata=True)[0][1]["mod_revision"])
        event = client.watch_once("gw/a", timeout=WITHIN_S, start_revision=revision)
        assert (event["kv"]["key"], event["kv"]["value"]) == (b"gw/a", b"3")
        assert lease.revoke() and client.get("gw/b") == [] and client.delete("gw/a") and not client.delete("gw/a")
        with client.lock("name", ttl=600) as lock:
            assert lock.is_acquired() and not client.lock("name", ttl=600).acquire()


def test_one_connection_gets_many_answers_in_the_form_of_upstream(connection: HTTPConnection) -> None:
    key = encode("form")
    assert post(connection, "kv/put", {"key": key, "value": encode("1"), "unknown": 1, "lease": None}) == (200, {})
    status, found = post(connection, "kv/range", {"key": key, "keysOnly": True, "limit": "1", "sort_order": "DESCEND"})
    revisions = dict.fromkeys(("create_revision", "mod_revision"), found["kvs"][0]["mod_revision"])
    assert (status, found) == (200, {"kvs": [{"key": key, "version": "1", **revisions}], "count": "1"})
    assert post(connection, "maintenance/alarm", {"action": "GET", "alarm": "NOSPACE"}) == (200, {})
    text = "etcdserver: requested lease not found"
    assert post(connection, "kv/lease/revoke", {"ID": 7}) == (404, {"error": text, "message": text, "code": 5})
    for method, path, expected in (("GET", "/v3/kv/range", 405), ("POST", "/v3/x", 404), ("GET", "/health", 200)):
        connection.request(method, path)
        with connection.getresponse() as response:
            assert response.read() and response.status == expected


@pytest.mark.parametrize(
    "body", ["", "{", "[]", '{"key": "not base64!"}', '{"key": 1}', '{"key": "YQ==", "sort_order": "UP"}']
)
def test_invalid_bodies_are_bad_requests(connection: HTTPConnection, body: str) -> None:
    status, error = post(connection, "kv/range", body)
    assert (status, error["code"]) == (400, 3)


def test_a_watch_has_several_requests_and_ends_with_its_connection(
    etcd: EtcdProcess, connection: HTTPConnection
) -> None:
    def count_watches() -> int:
        other.request("GET", "/metrics")
        lines = other.getresponse().read().decode().splitlines()
        return next(round(float(line.split()[1])) for line in lines if line.startswith("etcd_debugging_mvcc_watcher_"))

    other = HTTPConnection(etcd.endpoint, timeout=WITHIN_S)
    requests = "\n".join(json.dumps({"create_request": {"key": encode(key)}}) for key in ("w1", "w2"))
    with send(connection, "watch", requests) as lines:
        assert [json.loads(lines.readline())["result"]["created"] for _ in range(2)] == [True, True]
        post(other, "kv/put", {"key": encode("w2")})
        post(other, "kv/deleterange", {"key": encode("w2")})
        results = [json.loads(lines.readline())["result"] for _ in range(2)]
        assert [(each["watch_id"], each["events"][0].get("type")) for each in results] == [("1", None), ("1", "DELETE")]
        assert count_watches() >= 2
    connection.close()
    until(lambda: count_watches() == 0, "the end of the watches")
    other.close()


def test_a_snapshot_is_a_stream(connection: HTTPConnection) -> None:
    parts = [json.loads(line)["result"] for line in send(connection, "maintenance/snapshot").read().splitlines()]
    assert len(parts) > 1 and all(part["blob"] for part in parts) and "remaining_bytes" not in parts[-1]


def test_only_a_token_identifies_the_user(connection: HTTPConnection) -> None:
    root, key = {"name": "root", "password": "secret"}, {"key": encode("auth")}
    steps = {
        "user/add": root,
        "role/add": {"name": "root"},
        "user/grant": {"user": "root", "role": "root"},
        "enable": "",
    }
    assert [post(connection, f"auth/{path}", body)[0] for path, body in steps.items()] == [200] * 4
    token = post(connection, "auth/authenticate", root)[1]["token"]
    try:
        assert post(connection, "kv/put", key)[1]["error"] == "etcdserver: user name is empty"
        assert post(connection, "kv/put", key, Authorization="wrong")[0] == 401
        assert post(connection, "kv/put", key, Authorization=token)[0] == 200
    finally:
        post(connection, "auth/disable", Authorization=token)
