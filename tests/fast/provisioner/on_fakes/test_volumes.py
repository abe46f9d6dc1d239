"""The data of local volumes: they move from a node that leaves, and a backup restores them."""

from functools import partial

import pytest

from k8sfromscratch import tasks
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.rollout import KUBELET
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.site import Site
from tests.support.provisioner.on_fakes.fixtures import build_restore, refuse
from tests.support.provisioner.on_fakes.volumes import ROWS, back_up, require_rows, site

__all__ = ["site"]


def test_a_volume_moves_to_a_machine_that_joins_in_the_same_run(site: Site) -> None:
    site.list_machines("master-1", "worker-3")
    site.apply(is_dry=True)
    assert "to worker-3" in str(site.deployment.report.changes)
    site.apply(prune=True)
    require_rows(site, "worker-3")


def test_no_volume_moves_without_the_confirmation(site: Site) -> None:
    site.list_machines("master-1", "worker-2")
    site.apply()
    assert site.store.volumes == {"db": "worker-1"} and site.list_calls("drain") == []


def test_the_volume_of_the_last_worker_moves_to_the_master(site: Site) -> None:
    site.list_machines("master-1")
    site.apply(prune=True)
    require_rows(site, "master-1")


def test_a_volume_without_a_place_keeps_its_node(site: Site) -> None:
    site.settings["masters_run_pods"] = False
    site.list_machines("master-1")
    refuse(site, naming(Code.VOLUME_AT_RISK, Code.VOLUME_HAS_NO_NODE, "no other node"), prune=True)
    site.list_machines("master-1", "worker-2")
    site["worker-2"].free_bytes = 400 * 2**20
    refuse(site, naming(Code.VOLUME_HAS_NO_NODE, "512 MiB"), prune=True)


@pytest.mark.parametrize(("cause", "code"), [("differs", Code.VOLUME_COPY_FAILED), ("still uses", Code.VOLUME_IN_USE)])
def test_the_source_serves_again_after_a_failed_copy(site: Site, cause: str, code: Code) -> None:
    site.list_machines("master-1", "worker-2")
    site["worker-1"].pinned_volumes = ("db",) * (cause == "still uses")
    damage = {"worker-1 hash_volume": lambda: site["worker-2"].uploaded.update(db=b"16 rows")}
    with pytest.raises(StepFailed, match=naming(code, "has not moved", "worker-1 accepts pods")):
        site.apply(prune=True, discard_volumes=True, after=damage)
    assert site["worker-1"].volumes == {"db": ROWS} and site.store.volumes == {"db": "worker-1"}
    assert site["worker-2"].uploaded == {}
    assert KUBELET in site["worker-1"].running and not site.store.nodes["worker-1"].cordoned_by


@pytest.mark.parametrize(("flags", "is_moved"), [((), False), (("--eviction-hard=nodefs.available<5%",), True)])
def test_a_volume_leaves_its_target_above_the_eviction_thresholds(
    site: Site, flags: tuple[str], is_moved: bool
) -> None:
    site.flags[KUBELET] = flags
    site.apply()
    site["worker-2"].free_bytes = int(site["worker-2"].disk_bytes * 0.156)
    site.list_machines("master-1", "worker-2")
    if is_moved:
        site.apply(prune=True)
    else:
        refuse(site, naming(Code.VOLUME_HAS_NO_NODE, "worker-2", "eviction thresholds"), prune=True)


def test_the_room_is_measured_again_before_the_copy(site: Site) -> None:
    site.list_machines("master-1", "worker-2")
    fill = {"worker-2 measure_volumes": lambda: setattr(site["worker-2"], "free_bytes", 2**32)}
    with pytest.raises(StepFailed, match=naming(Code.VOLUME_HAS_NO_NODE, "no volume has moved")):
        site.apply(prune=True, after=fill)
    assert site.list_calls("drain", "upload_volume") == []


def test_a_failed_move_names_a_kubelet_that_stays_stopped(site: Site) -> None:
    site.list_machines("master-1", "worker-2")
    with pytest.raises(StepFailed, match=naming(Code.VOLUME_MOVE_INTERRUPTED, "kubelet of worker-1 may be stopped")):
        site.apply(prune=True, failing=("master-1 rebind_volume", "worker-1 restart_service"))


def test_a_user_moves_a_volume_to_another_node_and_back(site: Site) -> None:
    site.run(partial(tasks.move_volume, "db"), is_dry=True)
    assert "to worker-2" in str(site.deployment.report.changes)
    for node in ("", "worker-2", "worker-1"):
        site.run(partial(tasks.move_volume, "default/db", node))
        require_rows(site, node or "worker-2")


@pytest.mark.parametrize(
    ("claim", "node", "problem"),
    [
        ("other", "", naming(Code.INVALID_ARGUMENTS, "default/other", "default/db")),
        ("db", "worker-9", naming(Code.UNKNOWN_MACHINE, "worker-9")),
        ("db", "master-1", naming(Code.VOLUME_HAS_NO_NODE, "untolerated taint")),
        ("db", "worker-2", naming(Code.MACHINES_MISSING, "worker-2 is not ready")),
    ],
)
def test_a_move_that_cannot_succeed_changes_nothing(site: Site, claim: str, node: str, problem: str) -> None:
    site["worker-2"].stop(KUBELET)
    refuse(site, problem, partial(site.run, partial(tasks.move_volume, claim, node)))


def test_a_volume_that_is_created_during_the_run_keeps_its_node(site: Site) -> None:
    site.list_machines("master-1", "worker-2")
    with pytest.raises(StepFailed, match=naming(Code.VOLUME_AT_RISK, "volume late")):
        site.apply(prune=True, after={"master-1 drain": lambda: site.store.volumes.update(late="worker-1")})
    assert "worker-1" in site.store.nodes


def test_a_backup_states_its_consistency(site: Site) -> None:
    back_up(site, "live", volumes=True)
    assert "from different moments" in site.notes and site.list_calls() == []
    back_up(site, volumes=True, stop_pods=True)
    assert "different moments" not in site.notes and site.list_calls() == ["master-1 drain", "master-1 uncordon"]


def test_a_backup_needs_the_nodes_of_its_volumes(site: Site) -> None:
    site["worker-1"].is_on = False
    refuse(site, naming(Code.BACKUP_INCOMPLETE, "start worker-1"), partial(back_up, site, volumes=True))
    refuse(site, naming(Code.INVALID_ARGUMENTS, "--stop-pods", "--volumes"), partial(back_up, site, stop_pods=True))
    assert not site.directory.with_name("backup").exists()


def test_a_restore_keeps_the_present_files_aside(site: Site) -> None:
    file, site["worker-1"].volumes["db"] = back_up(site, volumes=True), b"later"
    build_restore(site, file, keep_volumes=True)()
    assert site["worker-1"].volumes == {"db": b"later"}
    build_restore(site, file)()
    site.apply()
    require_rows(site, "worker-1")
    assert site["worker-1"].volumes_aside == (b"later",)


def test_a_restore_finds_a_new_node_or_refuses(site: Site) -> None:
    file = back_up(site, volumes=True)
    site["worker-1"].is_on = False
    refuse(site, naming(Code.MACHINES_MISSING, "worker-1"), build_restore(site, file))
    site.settings["masters_run_pods"] = False
    site.list_machines("master-1")
    refuse(site, naming(Code.VOLUME_HAS_NO_NODE), build_restore(site, file))
    site.list_machines("master-1", "worker-2")
    build_restore(site, file)()
    site.apply(prune=True)
    require_rows(site, "worker-2")


def test_a_restore_of_only_the_objects_finds_a_volume_that_has_moved(site: Site) -> None:
    file = back_up(site)
    site.list_machines("master-1", "worker-2")
    site.apply(prune=True)
    build_restore(site, file)()
    site.apply()
    require_rows(site, "worker-2")


def test_a_restore_does_not_return_to_the_source_of_a_move(site: Site) -> None:
    file = back_up(site)
    for workers in (["worker-2"], ["worker-1", "worker-2"]):
        site.list_machines("master-1", *workers)
        site.apply(prune=True)
    build_restore(site, file)()
    site.apply()
    require_rows(site, "worker-2")
    site["worker-1"].volumes["db"] = b"outdated"
    refuse(site, naming(Code.VOLUME_CONFLICT, "worker-1 and worker-2", "volume db"), build_restore(site, file))


def test_a_backup_does_not_omit_the_volumes_of_a_node_that_is_only_unlisted(site: Site) -> None:
    site.list_machines("master-1", "worker-2")
    refuse(site, naming(Code.BACKUP_INCOMPLETE, "list worker-1"), partial(back_up, site, volumes=True))
