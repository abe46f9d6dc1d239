"""The etcd process with common clients: etcdctl and grpcio."""

import base64
import json
import os
import socket
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import grpc
import pytest

from k8sfromscratch.core.protocols.etcd.messages import messages as m
from tests.support.programs.etcd_process import WITHIN_S
from tests.support.programs.etcd_process import EtcdProcess as Etcd


@pytest.fixture(scope="module")
def etcd(tmp_path_factory: pytest.TempPathFactory, needs: Callable[..., None]) -> Iterator[Etcd]:
    needs("etcdctl")
    with Etcd(tmp_path_factory.mktemp("etcd") / "data") as running:
        yield running


def test_etcdctl_puts_gets_and_deletes(etcd: Etcd) -> None:
    assert etcd.ctl("put", "ctl/a", "1") == "OK\n"
    etcd.ctl("put", "ctl/b", "2")
    assert etcd.ctl("get", "--prefix", "ctl/") == "ctl/a\n1\nctl/b\n2\n"
    assert etcd.ctl("get", "--prefix", "--keys-only", "--order=DESCEND", "ctl/").split() == ["ctl/b", "ctl/a"]
    assert etcd.ctl("del", "--prev-kv", "ctl/a") == "1\nctl/a\n1\n"
    assert json.loads(etcd.ctl("get", "ctl/b", "-w", "json"))["kvs"][0]["value"] == base64.b64encode(b"2").decode()


def test_etcdctl_watches_the_past(etcd: Etcd) -> None:
    revision = json.loads(etcd.ctl("put", "w", "1", "-w", "json"))["header"]["revision"]
    etcd.ctl("put", "w", "2")
    etcd.ctl("del", "w")
    argv = ["etcdctl", "--endpoints", etcd.endpoint, "watch", "--rev", str(revision), "w"]
    with subprocess.Popen(argv, env={**os.environ, "ETCDCTL_API": "3"}, stdout=subprocess.PIPE, text=True) as watching:
        assert watching.stdout is not None
        lines = [watching.stdout.readline().strip() for _ in range(8)]
        # SIGINT is ignored if the tests run in the background of a shell
        watching.terminate()
    assert lines == ["PUT", "w", "1", "PUT", "w", "2", "DELETE", "w"]


def test_etcdctl_transactions_leases_and_status(etcd: Etcd) -> None:
    etcd.ctl("put", "t", "old")
    assert "SUCCESS" in etcd.ctl("txn", stdin='value("t") = "old"\n\nput t new\n\nput t wrong\n\n')
    assert etcd.ctl("get", "t", "--print-value-only") == "new\n"
    lease = etcd.ctl("lease", "grant", "100").split()[1]
    etcd.ctl("put", "leased", "x", f"--lease={lease}")
    assert "leased" in etcd.ctl("lease", "timetolive", lease, "--keys")
    etcd.ctl("lease", "revoke", lease)
    assert etcd.ctl("get", "leased") == ""
    assert json.loads(etcd.ctl("endpoint", "status", "-w", "json"))[0]["Status"]["version"].startswith("3.5.")
    assert "started, default" in etcd.ctl("member", "list")


def test_compaction_and_its_errors(etcd: Etcd) -> None:
    for value in "123":
        revision = json.loads(etcd.ctl("put", "c", value, "-w", "json"))["header"]["revision"]
    etcd.ctl("compact", str(revision))
    assert "required revision has been compacted" in etcd.ctl("get", "c", f"--rev={revision - 1}", fails=True)
    assert "required revision is a future revision" in etcd.ctl("get", "c", f"--rev={revision + 100}", fails=True)


def test_grpcio_gets_responses_and_errors(etcd: Etcd) -> None:
    put = etcd.call("KV/Put", m.PutRequest(key=b"\x00bin\xff", value=b"v", prev_kv=True), m.PutResponse)
    got = etcd.call("KV/Range", m.RangeRequest(key=b"\x00bin\xff"), m.RangeResponse)
    assert got.kvs[0].mod_revision == put.header.revision and got.header.revision == put.header.revision
    for method, request, answer, code in (
        ("KV/Put", m.PutRequest(value=b"v"), m.PutResponse, grpc.StatusCode.INVALID_ARGUMENT),
        ("KV/Put", m.PutRequest(key=b"a", lease=99), m.PutResponse, grpc.StatusCode.NOT_FOUND),
        ("KV/Put", m.PutRequest(key=b"a", value=b"x" * 2_000_000), m.PutResponse, grpc.StatusCode.INVALID_ARGUMENT),
        ("Lease/LeaseRevoke", m.LeaseRevokeRequest(ID=99), m.LeaseRevokeResponse, grpc.StatusCode.NOT_FOUND),
        ("Nothing/Here", m.LeaseRevokeRequest(), m.LeaseRevokeResponse, grpc.StatusCode.UNIMPLEMENTED),
    ):
        with pytest.raises(grpc.RpcError) as caught:
            etcd.call(method, request, answer)
        assert caught.value.code() == code, method


def test_watch_of_a_compacted_revision_is_canceled_and_its_stream_continues(etcd: Etcd) -> None:
    for _ in range(3):
        last = etcd.call("KV/Put", m.PutRequest(key=b"cw"), m.PutResponse).header.revision
    etcd.call("KV/Compact", m.CompactionRequest(revision=last), m.CompactionResponse)
    requests = [
        m.WatchRequest(create_request=m.WatchCreateRequest(key=b"cw", start_revision=1)),
        m.WatchRequest(create_request=m.WatchCreateRequest(key=b"cw", start_revision=last, watch_id=7)),
        m.WatchRequest(progress_request=m.WatchProgressRequest()),
    ]
    answers = etcd.channel.stream_stream(
        "/etcdserverpb.Watch/Watch", m.WatchRequest.SerializeToString, m.WatchResponse.FromString
    )(iter(requests), timeout=WITHIN_S)
    created, cancelled, second, events, progress = (next(answers) for _ in range(5))
    assert (
        created.created
        and cancelled.canceled
        and cancelled.compact_revision == last
        and cancelled.watch_id == created.watch_id
    )
    assert second.created and second.watch_id == 7
    assert events.watch_id == 7 and [e.kv.mod_revision for e in events.events] == [last]
    assert progress.watch_id == -1 and progress.header.revision == last and not progress.events


def test_plain_http_on_the_same_port(etcd: Etcd) -> None:
    def get(path: str) -> bytes:
        with socket.create_connection(("127.0.0.1", etcd.port)) as connection:
            connection.sendall(f"GET {path} HTTP/1.1\r\nHost: x\r\n\r\n".encode())
            return b"".join(iter(lambda: connection.recv(65536), b""))

    assert b'"health": "true"' in get("/health")
    assert b"etcdserver" in get("/version")
    metrics = get("/metrics")
    assert b"etcd_server_has_leader 1.0" in metrics and b"text/plain; version=0.0.4; charset=utf-8" in metrics
    assert get("/nothing").startswith(b"HTTP/1.1 404")


def test_the_log_can_be_in_another_directory_and_unsynced(tmp_path: Path, needs: Callable[..., None]) -> None:
    needs("etcdctl")
    flags = ("-wal-dir", str(tmp_path / "log"), "--unsafe-no-fsync=true")
    with Etcd(tmp_path / "data", *flags) as etcd:
        etcd.ctl("put", "a", "1")
    assert list((tmp_path / "log").glob("*.wal")) and not (tmp_path / "data" / "wal").exists()
    with Etcd(tmp_path / "data", *flags) as etcd:
        assert etcd.ctl("get", "a") == "a\n1\n"
