"""The real `steps.sh` and the commands of `Remote`: keys stay private, and no step loses keys or the data of etcd."""

import gzip
import io
import tarfile
from functools import partial
from pathlib import Path

import pytest

from k8sfromscratch.core.lifecycle.keys import KeySet, format_key_set
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.connections import remote
from k8sfromscratch.provisioning.connections.shell import TOOL_DIRECTORY
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.files import PUBLIC, File, archive
from tests.support.folder_machine.folder import Broken, Killed
from tests.support.folder_machine.machine import FolderMachine

OLD_KEYS = KeySet("shop", files={"ca.key": "the old private key"})
NEW_KEYS = KeySet("shop", revision=1, files={"ca.key": "the new private key"})
DATABASE = f"{layout.ETCD_DATA}/db/data.mdb"
DATA = {DATABASE: "the old database", f"{layout.ETCD_DATA}/wal/1.wal": "the old log"}
CERTIFICATES = {f"{layout.PKI}/sa.key": "the key of tokens", layout.ENCRYPTION: "the key of Secrets"}
MEMBER_FILES = [
    File(f"{layout.PKI}/etcd/peer.key", "the member's private key"),
    File(f"{layout.UNITS}/etcd.service", "the new unit", PUBLIC),
]


@pytest.fixture
def master(machine: FolderMachine) -> FolderMachine:
    machine.write(layout.KEYS, format_key_set(OLD_KEYS), 0o600)
    for path, text in (DATA | CERTIFICATES).items():
        machine.write(path, text, 0o600)
    for name in ("etcd", "kube-apiserver"):
        machine.install_service(name)
    machine.sync_all()
    return machine


def has_all(machine: FolderMachine, files: dict[str, str]) -> bool:
    """Returns whether each of the texts is in a file, wherever that is."""
    return set(files.values()) <= set(machine.read_tree().values())


# Keys


def test_only_root_can_ever_read_the_keys(master: FolderMachine) -> None:
    with master.revealing_nothing():
        master.remote.write_keys(NEW_KEYS)
    assert (master / layout.KEYS).stat().st_mode & 0o777 == 0o600
    assert "private key" not in "".join(master.commands)


def test_a_power_failure_leaves_the_old_keys_or_the_new_ones(master: FolderMachine) -> None:
    with master.always(lambda: master.has_synced_content(layout.KEYS)):
        master.remote.write_keys(NEW_KEYS)
    assert master.remote.read_keys() == NEW_KEYS
    assert master.has_synced_entries(layout.KUBERNETES)


def test_a_failed_write_of_the_keys_is_reported(master: FolderMachine) -> None:
    for interruption in master.interrupt(partial(master.remote.write_keys, NEW_KEYS), Broken):
        assert isinstance(interruption.error, StepFailed), interruption.step
        assert master.remote.read_keys() in (OLD_KEYS, NEW_KEYS)


def test_a_connection_that_breaks_leaves_the_old_keys(master: FolderMachine) -> None:
    master.stdin_bytes_max = 40
    with pytest.raises(StepFailed):
        master.remote.write_keys(NEW_KEYS)
    assert master.remote.read_keys() == OLD_KEYS


def test_keys_that_cannot_be_read_do_not_count_as_missing_and_are_not_shown(master: FolderMachine) -> None:
    master.replace_program("cat", "a half of the private key")
    master.system.exit_codes["cat"] = 1
    with pytest.raises(StepFailed) as failure:
        master.remote.read_keys()
    assert "private key" not in str(failure.value)


@pytest.mark.parametrize("with_certificates", [False, True])
def test_keys_that_are_set_aside_remain_and_are_private(master: FolderMachine, with_certificates: bool) -> None:
    external = master.write(layout.EXTERNAL_ETCD, "the access to another etcd")
    with master.revealing_nothing():
        master.remote.set_keys_aside("before", with_certificates=with_certificates)
        master.write(layout.KEYS, "the keys of a later attempt", 0o600)
        master.remote.set_keys_aside("before", with_certificates=with_certificates)
    aside = set(master.read_tree(f"{layout.KUBERNETES}/before").values())
    assert {format_key_set(OLD_KEYS), "the keys of a later attempt", "the access to another etcd"} <= aside
    assert not external.exists()
    assert aside.issuperset(CERTIFICATES.values()) == with_certificates
    assert has_all(master, CERTIFICATES)


def test_a_former_master_keeps_only_what_a_worker_needs(master: FolderMachine) -> None:
    secrets = (
        *("admin.conf", "super-admin.conf", "scheduler.kubeconfig", "controller-manager.kubeconfig", "external-etcd"),
        *("backup/s3_credentials", "before-1/keys.json", "pki/etcd/peer.key", "pki/apiserver.key", "pki/signer-ca.key"),
        *("pki/apiserver-etcd-client.key", "pki/front-proxy-client.key", "pki/registry.key"),
    )
    for name in secrets:
        master.write(f"{layout.KUBERNETES}/{name}")
    for name in ("removed-1", "before-1"):
        master.write(f"{layout.ETCD_DATA}/{name}/db/data.mdb")
    kept = (
        f"{layout.PKI}/ca.crt",
        layout.KUBELET_KUBECONFIG,
        f"{layout.VOLUMES}/db/rows",
        f"{layout.UNITS}/own.service",
    )
    for path in kept:
        master.write(path)
    master.system.active.add("own.service")
    remove = partial(master.remote.remove_control_plane, ["own", "etcd", "kube-apiserver"])

    def is_safe() -> bool:
        is_complete = master.read(layout.KEYS) is None and not master.read_tree(layout.ETCD_DATA)
        is_visible = is_complete or (master / layout.UNITS / "kube-apiserver.service").exists()
        return is_visible and (master.system.active == {"own.service"} or has_all(master, DATA | CERTIFICATES))

    with master.always(is_safe):
        for interruption in master.interrupt(remove, Broken):
            assert isinstance(interruption.error, StepFailed) and is_safe(), interruption.step
    assert master.read_tree("/etc").keys() | master.read_tree("/var").keys() == set(kept)
    assert (master.system.active, master.system.enabled) == ({"own.service"}, set())


def test_the_tool_is_unpacked_for_root_alone(machine: FolderMachine) -> None:
    machine.install_python(with_tool=False)
    with machine.revealing_nothing():
        assert machine.remote.read_release().current is None
    (tool,) = (machine / TOOL_DIRECTORY).iterdir()
    assert (tool / "k8sfromscratch/machine_tool/main.py").exists()


# Services and members


def test_the_services_of_others_are_neither_stopped_nor_removed(master: FolderMachine) -> None:
    master.write(f"{layout.UNITS}/own.service", "ExecStart=own")
    master.system.active.add("own.service")
    master.remote.stop_services(["own"])
    with master.always(lambda: master.system.active == {"own.service"} or len(master.read_tree(layout.UNITS)) == 3):
        master.remote.remove_services(["own", "kube-apiserver"], stopped=["etcd"])
    assert sorted(path.name for path in (master / layout.UNITS).iterdir()) == ["etcd.service", "own.service"]
    assert (master.system.active, master.system.enabled) == ({"own.service"}, {"etcd.service"})
    assert master.has_synced_entries(layout.UNITS)


def test_a_service_that_does_not_stop_is_an_error(master: FolderMachine) -> None:
    calls = (master.remote.stop_services, master.remote.remove_services)
    for call in calls:
        restore = master.save()
        for interruption in master.interrupt(partial(call, ["etcd", "kube-apiserver"]), Broken):
            assert isinstance(interruption.error, StepFailed), interruption.step
        assert master.system.active == set()
        restore()


def test_a_disabled_service_does_not_start_with_the_machine(master: FolderMachine) -> None:
    master.remote.disable_service("etcd")
    assert master.system.active == master.system.enabled == {"kube-apiserver.service"}


def test_a_discarded_member_stops_first_and_keeps_its_data(master: FolderMachine) -> None:
    def is_safe() -> bool:
        is_in_place = DATA.items() <= master.read_tree().items()
        return is_in_place or ("etcd.service" not in master.system.active and has_all(master, DATA))

    (master / DATABASE).chmod(0o644)
    with master.always(is_safe), master.revealing_nothing():
        for interruption in master.interrupt(master.remote.discard_member, Broken):
            assert isinstance(interruption.error, StepFailed) and is_safe(), interruption.step
    assert not master.read_tree().keys() & DATA.keys()


def test_only_one_start_of_a_member_may_create_a_cluster(master: FolderMachine) -> None:
    start = partial(master.remote.start_member, MEMBER_FILES, {"ETCD_INITIAL_CLUSTER_STATE": "new"})
    variables = []

    def read_variables(step: str) -> None:
        if step == "systemctl restart etcd.service":
            variables.append(master.read(layout.ETCD_FIRST_START))

    with master.watching(read_variables):
        for interruption in master.interrupt(start, Broken, ("systemctl",)):
            assert isinstance(interruption.error, StepFailed)
            assert master.read(layout.ETCD_FIRST_START) is None
    assert master.read(layout.ETCD_FIRST_START) is None
    assert set(variables) == {"ETCD_INITIAL_CLUSTER_STATE=new\n"}


def test_a_member_starts_and_an_update_ends_although_the_connection_breaks(master: FolderMachine) -> None:
    with master.watching(lambda _: master.hang_up()):
        master.remote.start_member(MEMBER_FILES, {})
        master.remote.update_system()


def test_a_written_file_is_private_unless_it_is_declared_public(master: FolderMachine) -> None:
    with master.revealing_nothing("etcd.service.new"):
        master.remote.start_member(MEMBER_FILES, {})
    assert [master.read(file.path) for file in MEMBER_FILES] == [file.content for file in MEMBER_FILES]
    assert "private key" not in "".join(master.commands)


def test_no_service_starts_with_a_half_of_its_files(master: FolderMachine) -> None:
    start = partial(master.remote.start_member, MEMBER_FILES, {})
    for interruption in master.interrupt(start, Broken, ("mv", "tar")):
        assert isinstance(interruption.error, StepFailed), interruption.step
    before = master.read(MEMBER_FILES[0].path)
    master.stdin_bytes_max = 4000
    with pytest.raises(StepFailed):
        master.remote.start_member([File(MEMBER_FILES[0].path, "a long key" * 1000)], {})
    assert master.read(MEMBER_FILES[0].path) == before


def test_a_file_gets_its_owner_or_is_not_written(master: FolderMachine) -> None:
    file = File(f"{layout.PKI}/etcd/peer.key", "a key", owner="etcd")
    with pytest.raises(StepFailed):
        master.remote.start_member([file], {})
    assert master.read(file.path) is None
    with tarfile.open(fileobj=io.BytesIO(archive([file]).encode())) as packed:
        assert [(entry.uname, entry.gname) for entry in packed] == [("etcd", "etcd")]


def test_a_file_that_shrinks_during_its_download_is_an_error(master: FolderMachine) -> None:
    master.replace_program("stat", "1000\n")
    with pytest.raises(StepFailed, match="changed while"):
        master.remote.download(DATABASE, io.BytesIO())


# Restores


@pytest.fixture
def database(tmp_path: Path) -> Path:
    (tmp_path / "database").write_bytes(gzip.compress(b"the restored database"))
    return tmp_path / "database"


def test_restored_data_are_private_and_on_the_disk_before_they_are_used(master: FolderMachine, database: Path) -> None:
    master.write(f"{layout.ETCD_DATA}/restored/data.gz", "of a killed restore", 0o600)
    master.sync_all()
    with (
        master.revealing_nothing(),
        master.always(lambda: has_all(master, DATA) and master.has_synced_content(DATABASE)),
    ):
        master.remote.stage_data(database)
        assert all(master.has_synced_entries(f"{layout.ETCD_DATA}/{name}") for name in ("", "restored", "restored/db"))
        master.remote.set_data_aside("before")
        master.remote.use_staged_data()
    assert master.read(DATABASE) == "the restored database" and master.has_private_files(DATABASE)
    assert not (master / layout.ETCD_DATA / "wal").exists(), "the old log would be applied to the restored data"
    assert master.has_synced_entries(layout.ETCD_DATA)
    assert any(step.startswith("chown") for step in master.steps), "etcd does not run as root"


def test_restored_data_never_replace_data_that_were_not_set_aside(master: FolderMachine, database: Path) -> None:
    master.remote.stage_data(database)
    with pytest.raises(StepFailed):
        master.remote.use_staged_data()
    assert master.read_tree(f"{layout.ETCD_DATA}/db") == {DATABASE: DATA[DATABASE]}


def test_a_damaged_upload_is_removed(master: FolderMachine, database: Path) -> None:
    database.write_bytes(database.read_bytes()[:-4])
    with pytest.raises(StepFailed):
        master.remote.stage_data(database)
    assert master.read_tree(layout.ETCD_DATA) == DATA


def test_a_repeated_restore_overwrites_no_data_that_were_set_aside(master: FolderMachine) -> None:
    set_aside = partial(master.remote.set_data_aside, "before")
    for _ in master.interrupt(set_aside, Killed):
        set_aside()
        assert has_all(master, DATA)
    master.write(DATABASE, "the database of the first attempt")
    set_aside()
    assert has_all(master, DATA | {"": "the database of the first attempt"})


def test_the_mark_of_a_restore_survives_a_power_failure(master: FolderMachine) -> None:
    for step in (master.remote.block_deployments, master.remote.allow_deployments):
        step()
        assert master.has_synced_entries(layout.ETCD_DATA)


def test_the_room_for_a_restore_is_that_of_the_disk_of_etcd(master: FolderMachine) -> None:
    master.replace_program("df", "Avail\n7\n")
    assert master.remote.read_free_bytes() == 7
    assert master.steps[-1].endswith(f" {layout.ETCD_DATA}/")


def test_an_update_keeps_changed_settings_and_removes_no_package(master: FolderMachine) -> None:
    master.remote.update_system()
    assert all("--force-confold" in step for step in master.steps)
    assert master.steps[-1].endswith(" upgrade")


def test_an_update_waits_for_the_lock_of_another_program(master: FolderMachine) -> None:
    master.system.outputs["dpkg"] = "dpkg: error: dpkg frontend lock was locked by another process with pid 7"
    master.system.exit_codes["dpkg"] = 2
    master.replace_program("sleep", "")
    with master.watching(lambda step: step.startswith("sleep") and master.system.exit_codes.clear()):
        master.remote.prepare_update()
    assert [step.split()[0] for step in master.steps] == ["dpkg", "sleep", "dpkg", "apt-get"]


@pytest.mark.parametrize(("manager", "verb", "exit_code"), [("dnf", "upgrade", 0), ("zypper", "update", 102)])
def test_an_update_uses_the_package_manager_of_the_machine(
    master: FolderMachine, manager: str, verb: str, exit_code: int
) -> None:
    (master / "/usr/bin/apt-get").unlink()
    with pytest.raises(StepFailed, match="none of apt-get, dnf and zypper"):
        master.remote.prepare_update()
    master.replace_program(manager, "")
    master.remote.prepare_update()
    master.system.exit_codes[manager] = exit_code
    master.remote.update_system()
    assert master.steps[-1].startswith(manager) and master.steps[-1].endswith(verb)
    master.system.exit_codes[manager] = 1
    with pytest.raises(StepFailed):
        master.remote.update_system()


def test_a_kubelet_forgets_only_the_certificates_that_it_has_requested(master: FolderMachine) -> None:
    before = master.read_tree()
    master.write("/var/lib/kubelet/pki/kubelet-client-current.pem")
    master.remote.forget_kubelet_certificates()
    assert master.read_tree() == before


def test_large_files_travel_in_several_chunks(
    master: FolderMachine, database: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(remote, "CHUNK_MIB", 1)
    content = b"0123456" * 160_000
    database.write_bytes(gzip.compress(content, compresslevel=0))
    master.remote.stage_data(database)
    copy = io.BytesIO()
    master.remote.download(f"{layout.ETCD_DATA}/restored/db/data.mdb", copy)
    assert copy.getvalue() == content
