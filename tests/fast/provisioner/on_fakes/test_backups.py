"""Backups, restores with all their refusals, and what a restore leaves if it is interrupted."""

import re
import shutil
from functools import partial

import pytest

from k8sfromscratch import tasks
from k8sfromscratch.core.lifecycle.keys import REVOCATIONS, has_other_keys
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.backups.decisions.restore import BUMP_MIN
from k8sfromscratch.provisioning.backups.opening import open_backup
from k8sfromscratch.provisioning.cluster.key_directory import read_key_set
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.rollout import APISERVER, ETCD, KUBELET
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.host import Host
from tests.support.fake_machines.site import NEXT_RELEASE, Listed, Site
from tests.support.provisioner.on_fakes.fixtures import (
    ONE,
    RECIPIENT,
    THREE,
    back_up,
    both_shapes,
    build_restore,
    refuse,
    require_data,
    rotate_completely,
    use_external_etcd,
    write_identity,
)

# Backups


def test_a_backup_has_the_keys_and_changes_no_machine(site: Site, names: tuple[str, ...]) -> None:
    file = back_up(site)
    assert site.list_calls() == [] and f"Wrote {file} at revision 11" in site.notes and "quorum" not in site.notes
    with open_backup(file, write_identity(file.parent)) as backup:
        assert backup.keys == read_key_set(site.pki_directory)
        assert [*backup.manifest.masters, *backup.manifest.workers] == [*names]


def test_a_backup_overwrites_no_file_and_needs_its_directory(site: Site) -> None:
    content = back_up(site).read_bytes()
    refuse(site, naming(Code.OUTPUT_PATH_UNUSABLE, "backup"), lambda: back_up(site, final=True))
    assert site.directory.with_name("backup").read_bytes() == content
    missing = str(site.directory / "missing" / "backup")
    refuse(
        site,
        naming(Code.OUTPUT_PATH_UNUSABLE, "/missing"),
        lambda: site.run(lambda: tasks.backup(missing, RECIPIENT, True)),
    )


def test_a_backup_prefers_a_master_with_a_quorum(three: Site) -> None:
    back_up(three, failing=("master-1 select_store_member",))
    assert three.list_calls("download_snapshot") == ["master-2 download_snapshot"]


def test_a_backup_without_a_quorum_warns_and_is_never_final(three: Site) -> None:
    for name in THREE[:2]:
        three[name].stop(ETCD)
    refuse(three, naming(Code.NO_QUORUM, "final"), lambda: back_up(three, final=True))
    back_up(three)
    assert "may lack the last writes" in three.notes
    three["master-3"].stop(ETCD)
    refuse(three, naming(Code.NO_QUORUM, "master-1"), lambda: back_up(three, "second"))


def test_a_final_backup_stops_all_apiservers_before_the_snapshot(three: Site) -> None:
    refuse(three, naming(Code.MACHINES_MISSING, "master-3"), lambda: back_up(three, final=True, without=["master-3"]))
    back_up(three, final=True)
    stops = [f"{name} disable_service" for name in THREE[:3]]
    select = "master-1 select_store_member"
    calls = three.list_calls("select_store_member", "disable_service", "download_snapshot")
    assert calls == [select, *stops, select, "master-1 download_snapshot"]
    assert "apiservers are stopped" in three.notes
    three.apply()
    require_data(three)


def test_a_backup_uses_this_hosts_keys_only_if_they_fit(site: Site) -> None:
    del site["master-1"].files[layout.KEYS]
    back_up(site)
    (site.pki_directory / "encryption.secret").write_text("another key")
    refuse(site, naming(Code.KEYS_MISSING, "master-1"), lambda: back_up(site, "second"))
    shutil.rmtree(site.pki_directory)
    refuse(site, naming(Code.KEYS_MISSING, "master-1"), lambda: back_up(site, "second"))


def test_a_backup_needs_the_masters_version(site: Site) -> None:
    site["master-1"].delete_files([layout.VENV])
    refuse(site, naming(Code.INSTALLATION_INCOMPLETE, "master-1"), lambda: back_up(site))


def test_a_backup_uses_the_recipients_of_the_scheduled_ones(site: Site, tmp_path) -> None:
    site.settings["backups"] = {"recipients": [RECIPIENT]}
    site.run(lambda: tasks.backup(str(tmp_path / "backup")))
    with open_backup(tmp_path / "backup", write_identity(tmp_path)) as backup:
        assert backup.manifest.cluster == "shop"


def test_a_backup_passes_over_a_master_without_a_quorum(three: Site) -> None:
    master = three["master-1"]
    master.install_unit(APISERVER, re.sub(r",https://\S+:2379", "", master.units[APISERVER]))
    master.addresses = ("192.0.2.50",)  # the other members no longer reach it
    three.change("master-1", address="192.0.2.50")
    back_up(three)
    assert three.list_calls("download_snapshot") == ["master-2 download_snapshot"]


def test_scheduled_backups_are_listed_and_fetched(three: Site, tmp_path) -> None:
    three.settings["backups"] = False
    refuse(three, naming(Code.BACKUP_NOT_FOUND, "`backups: true`"), partial(three.run, tasks.stored_backups))
    three.settings["backups"] = {"recipients": [RECIPIENT]}
    names = {each: f"shop_2027010{number}T000000Z_{each}.tar.gz.age" for number, each in enumerate(THREE[:2], 1)}
    for master, name in names.items():
        three[master].files[f"/var/backups/k8sfromscratch/{name}"] = f"from {master}"
    three["master-3"].crashes["kfs-backup.service"] = ""
    three.run(tasks.stored_backups)
    assert [line.split()[0] for line in three.notes.splitlines()] == [*names.values(), "The"]
    assert "last backup of master-3 failed" in three.notes
    three.run(lambda: tasks.stored_backups("latest", str(tmp_path)))
    assert (tmp_path / names["master-2"]).read_text() == "from master-2"


# Restores


@both_shapes
def test_a_restore_brings_the_objects_back_and_keeps_the_later_data(site: Site, names: tuple[str, ...]) -> None:
    file, earlier, keys = back_up(site), site["master-1"].data, read_key_set(site.pki_directory)
    site.store.objects = {"configmaps/orders": "lost"}
    site["worker-1"].files["/var/lib/kubelet/pki/kubelet-client-current.pem"] = "requested later"
    build_restore(site, file)()
    assert not any(
        site[name].running.keys() - {"containerd.service"} or layout.KEYS in site[name].files for name in names
    )
    assert "requested later" not in site["worker-1"].files.values()
    assert site["master-1"].data_aside == (earlier,) and site["master-1"].data.cluster_id != earlier.cluster_id
    assert int(re.findall(r"at revision (\d+)", site.notes)[0]) > BUMP_MIN
    assert site.notes.startswith("Restored the state of") and len(site.notes.splitlines()) == 1
    site.apply()
    assert not has_other_keys(read_key_set(site.pki_directory), keys)
    require_data(site)


def lose_everything(site: Site, *names: str) -> None:
    """Leaves new machines, and a control host without keys."""
    site.world.hosts.clear()
    site.world.stores.clear()
    site.listed.clear()
    shutil.rmtree(site.directory)
    site.directory.mkdir()
    site.list_machines(*names)


def test_new_machines_and_a_new_control_host_continue_the_cluster(site: Site) -> None:
    file = back_up(site)
    lose_everything(site, "master-4", "master-5", "master-6")
    build_restore(site, file)()
    assert "Left out the nodes master-1, worker-1" in site.notes and site["master-4"].is_remembered
    assert "worker-1" in read_key_set(site.pki_directory).files[REVOCATIONS]
    site.apply()
    assert site.store.revoked.keys() == {*ONE}
    require_data(site)


def test_a_node_that_has_left_after_the_backup_stays_revoked(site: Site) -> None:
    file = back_up(site)
    site.list_machines("master-1")
    site.apply(prune=True)
    site.list_machines(*ONE)
    build_restore(site, file)()
    site.apply()
    assert "worker-1" in site.store.revoked
    require_data(site)


def test_a_restore_needs_no_quorum_and_no_dead_worker(three: Site) -> None:
    file = back_up(three)
    for name in THREE[1:]:
        three[name].is_on = False
    three.list_machines(*ONE)
    build_restore(three, file)()
    three["worker-1"].is_on = True
    three.apply(prune=True)
    require_data(three)


def test_no_rollback_returns_to_the_time_before_a_restore(site: Site) -> None:
    file, site.release = back_up(site), NEXT_RELEASE
    site.apply()
    build_restore(site, file)()
    site.apply()
    refuse(site, naming(Code.NO_EARLIER_VERSION), partial(site.run, tasks.rollback))


def leave_out_a_master(site: Site) -> None:
    site.list_machines("master-1", "master-2", "worker-1")


def replace_a_running_worker(site: Site) -> None:
    site.world.hosts["successor"] = Host("successor", ("192.0.2.50",))
    site.listed["worker-1"] = Listed("192.0.2.50", is_master=False)


@pytest.mark.parametrize(
    ("damage", "problem"),
    [
        (lambda site: setattr(site["master-2"], "is_on", False), naming(Code.MACHINES_MISSING, "master-2")),
        (lambda site: setattr(site["master-2"], "free_bytes", 2**28), naming(Code.DISK_LOW, "master-2", "256 MiB")),
        (lambda site: site["worker-1"].facts.update(memory_mb=64), naming(Code.MEMORY_LOW, "worker-1", "64 MB")),
        (leave_out_a_master, naming(Code.EARLIER_MASTER_RUNS, "192.0.2.13")),
        (replace_a_running_worker, naming(Code.NODE_CONFLICT, "worker-1")),
        (use_external_etcd, naming(Code.RESTORE_TO_EXTERNAL_ETCD)),
        (lambda site: (site.pki_directory / REVOCATIONS).write_text("{"), naming(Code.KEYS_DAMAGED, REVOCATIONS)),
    ],
)
def test_an_unsafe_restore_changes_nothing(three: Site, damage, problem: str) -> None:
    file = back_up(three)
    damage(three)
    refuse(three, problem, build_restore(three, file))


def test_a_restore_keeps_the_ranges_of_the_backup(site: Site) -> None:
    file = back_up(site)
    lose_everything(site, *ONE)
    site.settings["pod_cidr"] = "10.200.0.0/16"
    refuse(site, naming(Code.IMMUTABLE_SETTING, "pod_cidr", "10.244.0.0/16"), build_restore(site, file))


def test_a_backup_of_a_later_release_is_refused(site: Site) -> None:
    site["master-1"].install_code(NEXT_RELEASE)
    refuse(
        site,
        naming(Code.VERSION_UNSUPPORTED, NEXT_RELEASE.version),
        build_restore(site, back_up(site)),
        allow_downgrade=True,
    )


@pytest.mark.parametrize("source", ["this host", "balancer"])
def test_a_master_that_joined_after_the_backup_must_not_serve(site: Site, source: str) -> None:
    file = back_up(site)
    site.list_machines(*ONE, "master-2")
    site.apply()
    site.list_machines(*(["master-1"] if source == "this host" else ONE))
    if source == "balancer":
        shutil.rmtree(site.pki_directory)
    refuse(site, naming(Code.EARLIER_MASTER_RUNS, "192.0.2.12"), build_restore(site, file))


def test_an_address_of_another_cluster_can_be_ignored(three: Site) -> None:
    file = back_up(three)
    leave_out_a_master(three)
    three["master-3"].stop(ETCD)
    build_restore(three, file, ignore_addresses="192.0.2.13")()
    assert three.list_calls("use_staged_data") == ["master-1 use_staged_data", "master-2 use_staged_data"]


def test_the_keys_from_before_a_rotation_return_only_on_request(site: Site) -> None:
    file, earlier = back_up(site), read_key_set(site.pki_directory)
    rotate_completely(site)
    later = read_key_set(site.pki_directory)
    problems = refuse(site, naming(Code.KEYS_DIFFER, "--replace-keys"), build_restore(site, file))
    assert all(f"{name} has other keys than the backup" in problems for name in (*ONE, site.pki_directory))
    build_restore(site, file, replace_keys=True)()
    assert "has the backup's keys again" in site.notes
    assert layout.ENCRYPTION not in site["master-1"].files and later.files["sa.key"] in site["master-1"].files.values()
    site.apply()
    restored = read_key_set(site.pki_directory).files
    assert restored["ca.key"] == earlier.files["ca.key"] and later.files["ca.key"] in restored.values()
    require_data(site)


def test_a_failed_upload_leaves_the_cluster_running(three: Site) -> None:
    with pytest.raises(StepFailed, match="stage_data has failed"):
        build_restore(three, back_up(three))(failing=("master-3 stage_data",))
    require_data(three)


@pytest.mark.parametrize("call", ["worker-1 remove_services", "master-3 set_data_aside", "master-3 use_staged_data"])
def test_no_deployment_starts_a_half_restored_cluster(three: Site, call: str) -> None:
    with pytest.raises(StepFailed, match="has failed"):
        build_restore(three, back_up(three))(failing=(call,))
    refuse(three, naming(Code.RESTORE_INTERRUPTED, "master-1", "`kfs cluster restore`"))


def test_all_services_stop_before_any_data_move(three: Site) -> None:
    running = []

    def look() -> None:
        running.append({unit for name in THREE for unit in three[name].running} & {ETCD, APISERVER, KUBELET})

    build_restore(three, back_up(three))(after={"master-1 set_data_aside": look})
    assert running == [set()]
