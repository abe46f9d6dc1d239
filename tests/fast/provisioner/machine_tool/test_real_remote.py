"""The real scripts and the real machine tool fulfill the contract of `Remote`, with our etcd and our apiserver."""

import base64
import io
import json
import re
import socket
from collections.abc import Iterator
from contextlib import ExitStack, nullcontext
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest

from k8sfromscratch import DATA_FORMAT, __version__
from k8sfromscratch.components.backup import archive, etcd_tool
from k8sfromscratch.components.backup.app import back_up
from k8sfromscratch.components.backup.config import BackupFlags
from k8sfromscratch.core.lifecycle.keys import ENCRYPTION_KEY, MACHINES, KeySet, format_key_set
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.embedded.python_api.threaded import BlockingCluster
from k8sfromscratch.machine_tool import cluster_state, layout, members, nodes
from k8sfromscratch.machine_tool.api import Api
from k8sfromscratch.machine_tool.errors import ToolError
from k8sfromscratch.provisioning.connections.remote import Check
from k8sfromscratch.provisioning.errors import StepFailed
from tests.support.fake_machines import contract
from tests.support.fake_machines.contract import Machines, RemoteContract
from tests.support.folder_machine.machine import FolderMachine, create_machine
from tests.support.folder_machine.master import CERTIFICATES, NETWORK, call_member, join_cluster, run_member

MASTER, WORKER = "node-1", "node-2"
SECRET = "dGhlIGtleSBvZiBTZWNyZXRz"


def deploy(machine: FolderMachine, name: str, authority: str) -> None:
    machine.system.outputs["ip -o address show"] = f"2: eth0 inet {machine.address}/24\n"
    machine.write(f"{layout.PKI}/ca.crt", authority)
    machine.write("/etc/cni/net.d/10-flannel.conflist", "{}")
    machine.make_directory(layout.ORIGINAL_STATE)
    for service in ("kubelet", "kube-proxy", "renew-certificates"):
        machine.install_service(service)
    machine.install_service("flanneld", f"--node-name={name}")
    package = f'__version__ = "{__version__}"\nDATA_FORMAT = {DATA_FORMAT}\n'
    machine.write(f"{layout.VENV}/lib/python3/site-packages/k8sfromscratch/__init__.py", package)
    for stamp in ("dependencies", "project"):
        machine.write(f"{layout.VENV}/{stamp}.stamp", "0123")
    machine.local_process = 100
    machine.remote.commit()


@pytest.fixture(scope="module")
def folders(
    tmp_path_factory: pytest.TempPathFactory, shared_cluster: BlockingCluster
) -> Iterator[tuple[FolderMachine, FolderMachine]]:
    """A master and a worker. The apiserver has its own store."""
    with ExitStack() as stack:
        master = stack.enter_context(create_machine(tmp_path_factory.mktemp("master"), f"{NETWORK}.1"))
        worker = stack.enter_context(create_machine(tmp_path_factory.mktemp("worker"), f"{NETWORK}.2"))
        stack.enter_context(socket.create_server((master.address, layout.API_PORT)))
        stack.enter_context(run_member(master, MASTER))
        join_cluster(master, shared_cluster)
        master.write(layout.KUBELET_KUBECONFIG, master.read(layout.SUPER_ADMINISTRATOR), 0o600)
        worker.install_python()
        authority = (master / CERTIFICATES / "ca.crt").read_text()
        deploy(master, MASTER, authority)
        deploy(worker, WORKER, authority)
        master.write(layout.ENCRYPTION, f"- secret: {SECRET}\n", 0o600)
        master.remote.write_keys(KeySet("shop", files={"ca.crt": authority, ENCRYPTION_KEY: SECRET, MACHINES: "{}"}))
        stored = m.PutRequest(key=etcd_tool.AUTHORITY, value=json.dumps(authority).encode())
        call_member(master, "KV/Put", stored, m.PutResponse)
        label = {"metadata": {"labels": {nodes.MASTER: ""}}}
        Api(Path(shared_cluster.kubeconfig)).request("PATCH", f"/api/v1/nodes/{MASTER}", label)
        yield master, worker


@pytest.fixture
def member(folders: tuple[FolderMachine, FolderMachine]) -> FolderMachine:
    return folders[0]


@pytest.fixture
def machines(folders: tuple[FolderMachine, FolderMachine]) -> Machines:
    master, worker = folders
    return Machines(master.remote, MASTER, master.address, worker.remote, WORKER)


class TestFolders(RemoteContract):
    @pytest.fixture(autouse=True)
    def without_kubelet(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr(contract, "WORKING", contract.WORKING._replace(words=f"node {WORKER}"))

    # These need the certificates of a real kubelet, or real pods.
    test_an_examination_shows_the_failed_checks_and_closed_ports = None
    test_pods_reach_each_other = None


def test_an_examination_returns_no_key(member: FolderMachine) -> None:
    found = member.remote.examine({}, [], {})
    assert found and found.keys and found.keys.files.keys() == {MACHINES}
    assert found.etcd and found.has_etcd_data and not found.changed_files


def test_a_new_member_has_no_vote_until_it_has_the_data(member: FolderMachine, monkeypatch: pytest.MonkeyPatch) -> None:
    address = f"{NETWORK}.3"
    others = member.remote.add_member(address)
    assert member.remote.add_member(address) == others and others.endswith(layout.build_peer_url(member.address))
    etcd = member.remote.read_members()
    assert etcd is not None, "one of two voters would be no quorum"
    (new,) = (found for found in etcd.members if found.address == address)
    try:
        assert new.is_learner and not new.is_healthy
        with monkeypatch.context() as impatient, pytest.raises(StepFailed, match="MemberPromote"):
            impatient.setattr(members, "CHANGE_S", 0)
            member.remote.promote_member(new.id)
        member.remote.move_member(new.id, f"{NETWORK}.6")
    finally:
        member.remote.remove_member(new.id)
    etcd = member.remote.read_members()
    assert etcd and [found.name for found in etcd.members] == [MASTER]


def test_another_member_at_the_address_does_not_count_as_healthy(
    member: FolderMachine, monkeypatch: pytest.MonkeyPatch
) -> None:
    (own,) = member.remote.read_members().members
    listed = {"id": own.id ^ 1, "name": "replaced", "address": member.address, "is_learner": False}
    monkeypatch.setattr(members, "_list_members", lambda *_: [listed])
    assert [found.is_healthy for found in member.remote.read_members().members] == [False]


def test_a_member_without_a_leader_does_not_count_as_healthy(
    member: FolderMachine, monkeypatch: pytest.MonkeyPatch
) -> None:
    status = call_member(member, "Maintenance/Status", m.StatusRequest(), m.StatusResponse)
    status.leader = 0
    monkeypatch.setattr(members, "_find_status", lambda *_: status)
    assert [found.is_healthy for found in member.remote.read_members().members] == [False]


def test_a_node_that_has_not_reported_is_not_healthy(member: FolderMachine) -> None:
    assert member.remote.test_health([Check("kubelet.service", "node absent")]) == [False]


def test_the_tool_sends_nothing_to_a_server_of_another_ca(member: FolderMachine, tmp_path: Path) -> None:
    other = base64.b64encode((member / CERTIFICATES / "ca.crt").read_bytes()).decode()
    kubeconfig = member.read(layout.SUPER_ADMINISTRATOR)
    (tmp_path / "kubeconfig").write_text(re.sub(r"(?<=certificate-authority-data: )\S+", other, kubeconfig))
    with pytest.raises(OSError, match="CERTIFICATE_VERIFY_FAILED"):
        Api(tmp_path / "kubeconfig").request("GET", "/version")


def test_a_bug_report_learns_if_the_secrets_are_unknown(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("connect", "call_in_child"):
        monkeypatch.setattr(cluster_state, name, Mock(side_effect=ToolError))
    assert cluster_state.read()["secrets"] is None


@pytest.mark.parametrize(("with_quorum", "best"), [("2", "2"), ("", "3")])
def test_the_best_source_has_a_quorum_or_else_the_newest_data(
    monkeypatch: pytest.MonkeyPatch, with_quorum: str, best: str
) -> None:
    def call(endpoint: str, method: str, *_: object) -> Any:
        if method == "KV/Range" and endpoint != with_quorum:
            raise etcd_tool.EtcdError
        return m.StatusResponse(header={"revision": int(endpoint)})

    monkeypatch.setattr(etcd_tool, "connect", lambda endpoint, _: nullcontext(endpoint))
    monkeypatch.setattr(etcd_tool, "call", call)
    assert etcd_tool.read_status(etcd_tool.Access(["1", "3", "2"]))[0]["endpoint"] == best


def test_an_alarm_about_corrupt_data_remains(member: FolderMachine) -> None:
    def change_alarm(**fields: int) -> list[int]:
        response = call_member(member, "Maintenance/Alarm", m.AlarmRequest(**fields), m.AlarmResponse)
        return [alarm.alarm for alarm in response.alarms]

    (own,) = member.remote.read_members().members
    change_alarm(action=m.AlarmRequest.ACTIVATE, memberID=own.id, alarm=m.AlarmMember.NOSPACE)
    try:
        assert member.remote.read_members().is_full
        change_alarm(action=m.AlarmRequest.ACTIVATE, memberID=own.id, alarm=m.AlarmMember.CORRUPT)
        member.remote.clear_space_alarm()
        assert change_alarm() == [m.AlarmMember.CORRUPT]
    finally:
        for alarm in change_alarm():
            change_alarm(action=m.AlarmRequest.DEACTIVATE, memberID=own.id, alarm=alarm)


def test_a_snapshot_is_private_and_does_not_remain(member: FolderMachine) -> None:
    endpoint = member.remote.select_store_member().endpoint
    with member.revealing_nothing():
        member.remote.download_snapshot(endpoint, io.BytesIO())
    assert not (member / layout.STATE / "snapshot.db").exists()


def test_a_snapshot_with_a_wrong_checksum_is_refused(member: FolderMachine, monkeypatch: pytest.MonkeyPatch) -> None:
    messages = [m.SnapshotResponse(blob=b"damaged" * 10).SerializeToString()]
    channel = SimpleNamespace(unary_stream=lambda _method: lambda *_: messages)
    monkeypatch.setattr(etcd_tool, "connect", lambda *_: nullcontext(channel))
    with pytest.raises(StepFailed, match="checksum"):
        member.remote.download_snapshot("any", io.BytesIO())
    assert not (member / layout.STATE / "snapshot.db").exists()


def test_the_hash_of_a_store_covers_each_object(member: FolderMachine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(etcd_tool, "PAGE_KEYS", 1)
    digests = []
    for key in (b"/registry/secrets/a", b"/registry/secrets/a", b"/registry/events/a"):
        call_member(member, "KV/Put", m.PutRequest(key=key), m.PutResponse)
        digests.append(member.remote.read_store_content()["digest"])
    assert digests[0] != digests[1] == digests[2]


def test_a_member_without_a_quorum_is_no_source(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def call_briefly(channel: Any, method: str, request: Any, response: Any, timeout_s: float = 60) -> Any:
        """Requests that need a quorum get no response."""
        return call(channel, method, request, response, timeout_s if method == "Maintenance/Status" else 0.1)

    call = etcd_tool.call
    for module in (etcd_tool, members):
        monkeypatch.setattr(module, "call", call_briefly)
    with create_machine(tmp_path, f"{NETWORK}.4") as machine, run_member(machine, MASTER):
        machine.install_python()
        voter = m.MemberAddRequest(peerURLs=[layout.build_peer_url(f"{NETWORK}.5")])
        call_member(machine, "Cluster/MemberAdd", voter, m.MembersResponse)
        assert machine.remote.read_members() is None
        assert not machine.remote.select_store_member().has_quorum
        with pytest.raises(StepFailed, match="no quorum"):
            machine.remote.read_store_content()
        description = {"cluster": "shop", "settings": {}, "masters": {}, "workers": {}}
        flags = BackupFlags(
            node_name=MASTER,
            recipients=[archive.create_identity()[1]],
            destination=str(machine / "/var/backups"),
            apiserver_unit=str(machine / layout.UNITS / "kube-apiserver.service"),
            description_file=str(machine.write("/description", json.dumps(description))),
            keys_file=str(machine.write(layout.KEYS, format_key_set(KeySet("shop", 1, 1, None, {})))),
        )
        with pytest.raises(etcd_tool.EtcdError, match="no quorum"):
            back_up(flags, lambda: datetime.now(UTC))
