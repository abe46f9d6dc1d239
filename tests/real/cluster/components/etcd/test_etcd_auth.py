"""Authentication in etcd, with etcdctl and upstream's etcd."""

from collections.abc import Callable, Iterator
from pathlib import Path

import grpc
import pytest

from k8sfromscratch.core.protocols.etcd.messages import messages as m
from tests.support.programs.etcd_process import WITHIN_S, EtcdProcess

ROOT = "--user=root:rpw"


def with_users(etcd: EtcdProcess) -> None:
    etcd.ctl("user", "add", "root:rpw")
    etcd.ctl("user", "add", "ann:apw")
    etcd.ctl("role", "add", "a")
    etcd.ctl("role", "grant-permission", "a", "--prefix=true", "readwrite", "a/")
    etcd.ctl("user", "grant-role", "root", "root")
    etcd.ctl("user", "grant-role", "ann", "a")
    etcd.ctl("auth", "enable")


@pytest.fixture
def etcd(tmp_path: Path, needs: Callable[..., None]) -> Iterator[EtcdProcess]:
    needs("etcdctl")
    with EtcdProcess(tmp_path / "data", "--bcrypt-cost", "4") as running:
        yield running


def test_etcdctl_manages_users_and_roles_which_survive_a_restart(tmp_path: Path, needs: Callable[..., None]) -> None:
    needs("etcdctl")
    with EtcdProcess(tmp_path / "data", "--bcrypt-cost", "4") as etcd:
        with_users(etcd)
    with EtcdProcess(tmp_path / "data", "--bcrypt-cost", "4") as etcd:
        assert "user name is empty" in etcd.ctl("put", "a/1", "x", fails=True)
        assert "invalid user ID or password" in etcd.ctl("put", "a/1", "x", "--user=ann:wrong", fails=True)
        etcd.ctl("put", "a/1", "x", "--user=ann:apw")
        assert etcd.ctl("get", "a/1", "--user=ann:apw") == "a/1\nx\n"
        assert "permission denied" in etcd.ctl("get", "b/1", "--user=ann:apw", fails=True)
        assert "permission denied" in etcd.ctl("user", "list", "--user=ann:apw", fails=True)
        assert etcd.ctl("user", "list", ROOT).split() == ["ann", "root"]
        assert "[a/, a0) (prefix a/)" in etcd.ctl("role", "get", "a", ROOT)
        assert "permission denied" in etcd.ctl(
            "snapshot", "save", str(tmp_path / "no.db"), "--user=ann:apw", fails=True
        )
        etcd.ctl("snapshot", "save", str(tmp_path / "saved.db"), ROOT)
        etcd.ctl("auth", "disable", ROOT)
        etcd.ctl("put", "b/1", "x")


def test_snapshot_contains_users_for_upstream_and_back(
    etcd: EtcdProcess, tmp_path: Path, needs: Callable[..., None]
) -> None:
    needs("etcd")
    with_users(etcd)
    etcd.ctl("put", "a/1", "x", "--user=ann:apw")
    file = tmp_path / "saved.db"
    etcd.ctl("snapshot", "save", str(file), ROOT)
    etcd.ctl("snapshot", "restore", str(file), "--data-dir", str(tmp_path / "theirs"))
    with EtcdProcess(tmp_path / "theirs", "--force-new-cluster", upstream=True) as theirs:
        assert theirs.ctl("get", "a/1", "--user=ann:apw") == "a/1\nx\n"
        assert "permission denied" in theirs.ctl("get", "b", "--user=ann:apw", fails=True)


def test_watch_needs_read_permission(etcd: EtcdProcess) -> None:
    with_users(etcd)
    token = etcd.call(
        "Auth/Authenticate", m.AuthenticateRequest(name="ann", password="apw"), m.AuthenticateResponse
    ).token
    requests = [
        m.WatchRequest(create_request=m.WatchCreateRequest(key=key, range_end=end))
        for key, end in ((b"b", b""), (b"a/", b"b"), (b"a/", b"a0"))
    ]
    rpc = etcd.channel.stream_stream(
        "/etcdserverpb.Watch/Watch", m.WatchRequest.SerializeToString, m.WatchResponse.FromString
    )
    answers = rpc(iter(requests), timeout=WITHIN_S, metadata=[("token", token)])
    first, second, third = (next(answers) for _ in range(3))
    for refused in (first, second):
        assert refused.created and refused.canceled and "permission denied" in refused.cancel_reason
    assert third.created and not third.canceled


def test_permissions_are_checked_in_nested_transactions(etcd: EtcdProcess) -> None:
    with_users(etcd)
    token = etcd.call(
        "Auth/Authenticate", m.AuthenticateRequest(name="ann", password="apw"), m.AuthenticateResponse
    ).token
    hidden = m.TxnRequest(success=[m.RequestOp(request_put=m.PutRequest(key=b"b"))])
    outer = m.TxnRequest(failure=[m.RequestOp(request_txn=hidden)])
    assert etcd.refusal("KV/Txn", outer, m.TxnResponse, token=token)[0] == grpc.StatusCode.PERMISSION_DENIED
