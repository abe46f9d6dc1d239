"""No backup, restore or move omits the files of a volume without a report, or copies files that may still change."""

from functools import partial

import pytest

from k8sfromscratch import tasks
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed, Unreachable
from k8sfromscratch.provisioning.model.decisions.rollout import KUBELET
from tests.support.checks.error_codes import naming
from tests.support.fake_machines import repair_calls
from tests.support.fake_machines.site import Site
from tests.support.fake_machines.store import Store, build_volume_object
from tests.support.provisioner.on_fakes.fixtures import RECIPIENT, build_restore, install, refuse, require_data
from tests.support.provisioner.on_fakes.volumes import ROWS, back_up


@pytest.fixture
def site(empty: Site) -> Site:
    site = install(empty, ("master-1", "worker-1", "worker-2"))
    site.store.volumes["db"], site["worker-1"].volumes["db"] = "worker-1", ROWS
    return site


# Backups and restores


def test_a_backup_names_a_volume_whose_node_has_left(site: Site) -> None:
    site.store.volumes["old"] = "worker-9"
    back_up(site, volumes=True)
    assert "worker-9 has left" in site.notes and "does not contain the files of old" in site.notes


def test_a_check_names_the_claim_of_a_volume_without_a_directory(site: Site) -> None:
    site.run(tasks.check)
    del site["worker-1"].volumes["db"]
    refuse(site, naming(Code.CLUSTER_UNHEALTHY, "default/db", "worker-1"), partial(site.run, tasks.check))


def test_a_released_volume_needs_no_directory(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    released = build_volume_object("db", "worker-1") | {"status": {"phase": "Released"}}
    monkeypatch.setattr(repair_calls, "build_volume_object", lambda *_: released)
    del site["worker-1"].volumes["db"]
    site.run(tasks.check)
    assert back_up(site, volumes=True).exists() and "has no files and no claim" in site.notes


@pytest.mark.parametrize("cause", ["has no directory", "cannot be read", "a path in it has more than"])
def test_one_volume_fails_a_backup_and_blocks_no_other(site: Site, cause: str) -> None:
    site.store.volumes["bad"] = "master-1"
    if cause != "has no directory":
        site["master-1"].volumes["bad"] = b"saved"
        site["master-1"].deep_volumes = ("bad",)
    file = site.directory.with_name("backup")
    failing = ("master-1 download_volume",) if cause == "cannot be read" else ()
    with pytest.raises(StepFailed, match=naming(Code.BACKUP_INCOMPLETE, "default/bad", cause)):
        site.run(partial(tasks.backup, str(file), RECIPIENT, volumes=True), failing=failing)
    assert not file.exists()
    site["master-1"].volumes["bad"] = b"present"
    site["worker-1"].volumes["db"] = b"later"
    with pytest.raises(StepFailed, match=naming(Code.RESTORE_INCOMPLETE, "default/bad")):
        build_restore(site, file.with_name("backup.incomplete"))()
    site.apply()
    require_data(site)
    assert site["worker-1"].volumes == {"db": ROWS} and site["master-1"].volumes == {"bad": b"present"}


def test_a_restore_reports_a_missing_volume_in_a_file_unless_it_keeps_all_volumes(site: Site) -> None:
    site.store.volumes["bad"] = "master-1"
    with pytest.raises(StepFailed, match=naming(Code.BACKUP_INCOMPLETE)):
        back_up(site, volumes=True)
    file = site.directory.with_name("backup.incomplete")
    problems = file.with_name("problems")
    build_restore(site, file, keep_volumes=True)()
    build_restore(site, file, problems_file=str(problems))()
    assert "default/bad" in problems.read_text()


def test_a_node_that_fails_during_a_transfer_ends_the_backup_and_the_restore(site: Site) -> None:
    def power_off() -> None:
        site["worker-1"].is_on = False

    file = back_up(site, volumes=True)
    with pytest.raises(Unreachable):
        build_restore(site, file)(after={"worker-1 remember_state": power_off})
    site["worker-1"].is_on = True
    require_data(site)
    task = partial(tasks.backup, str(file.with_name("second")), RECIPIENT, volumes=True)
    with pytest.raises(Unreachable):
        site.run(task, after={"worker-1 is_volume_used": power_off})


def test_a_backup_waits_for_the_end_of_an_interrupted_move(site: Site) -> None:
    site.store.moves["db"] = build_volume_object("db", "worker-2")
    del site.store.volumes["db"]
    refuse(site, naming(Code.VOLUME_MOVE_INTERRUPTED, "db"), partial(back_up, site, volumes=True))


def test_a_pod_that_tolerates_a_cordon_is_not_evicted_in_vain(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    (pod,) = site.store.list_volume_pods()
    pod["spec"]["tolerations"] = [{"operator": "Exists"}]
    monkeypatch.setattr(Store, "list_volume_pods", lambda _: [pod])
    refuse(site, naming(Code.VOLUME_IN_USE, "default/db"), partial(site.run, partial(tasks.move_volume, "db")))


def test_a_backup_stops_no_pod_without_a_controller(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    (pod,) = site.store.list_volume_pods()
    del pod["metadata"]["ownerReferences"]
    monkeypatch.setattr(Store, "list_volume_pods", lambda _: [pod])
    refuse(site, naming(Code.UNMANAGED_PODS, "default/db"), partial(back_up, site, volumes=True, stop_pods=True))
    assert back_up(site, volumes=True).exists()


def test_a_backup_fails_if_a_pod_does_not_stop(site: Site) -> None:
    site["worker-1"].pinned_volumes = ("db",)
    with pytest.raises(StepFailed, match=naming(Code.VOLUME_IN_USE, "volume db")):
        back_up(site, volumes=True, stop_pods=True)
    assert not site.store.nodes["worker-1"].cordoned_by


def test_a_backup_reports_a_pod_that_starts_during_the_copy(site: Site) -> None:
    task = partial(tasks.backup, str(site.directory / "backup"), RECIPIENT, volumes=True, stop_pods=True)
    site.run(task, after={"worker-1 download_volume": lambda: setattr(site["worker-1"], "pinned_volumes", ("db",))})
    assert "from different moments" in site.notes


def test_a_restore_records_a_new_machine_before_it_gets_a_volume(site: Site) -> None:
    file = back_up(site, volumes=True)
    site.list_machines("master-1", "worker-3")
    build_restore(site, file)()
    assert site.list_calls()[:2] == ["worker-3 remember_state", "worker-3 upload_volume"]
    assert "with 1 local volumes" in site.notes and f"{layout.VOLUMES}/.before-" in site.notes


def test_a_restore_names_a_volume_whose_node_is_missing(site: Site) -> None:
    file = back_up(site)
    site.list_machines("master-1")
    build_restore(site, file)()
    assert "was on worker-1, so its pods cannot start" in site.notes


# Moves


def test_no_pod_can_start_when_a_volume_changes_its_node_and_the_source_keeps_a_hidden_copy(site: Site) -> None:
    source = site["worker-1"]
    states: list[tuple[bool, tuple[bytes, ...]]] = []

    def record() -> None:
        states.append((KUBELET in source.running, source.volumes_aside))

    site.list_machines("master-1", "worker-2")
    calls = ("worker-1 download_volume", "master-1 rebind_volume", "master-1 end_volume_move")
    site.apply(prune=True, after=dict.fromkeys(calls, record))
    assert states == [(True, ()), (False, ()), (True, (ROWS,))] and "has moved from worker-1 to worker-2" in site.notes


def test_a_move_without_source_and_copy_ends_with_the_consent_of_the_user(site: Site) -> None:
    site.store.moves["db"] = build_volume_object("db", "worker-2")
    site["worker-1"].is_on = False
    site.list_machines("master-1", "worker-2")
    site.apply(prune=True, discard_volumes=True)
    assert "worker-2 has no copy" in site.notes and site.store.moves == {}


def test_a_write_after_the_comparison_stops_the_move(site: Site) -> None:
    site.list_machines("master-1", "worker-2")
    write = {"master-1 begin_volume_moves": lambda: site["worker-1"].volumes.update(db=b"later")}
    with pytest.raises(StepFailed, match=naming(Code.VOLUME_COPY_FAILED, "after its comparison")):
        site.apply(prune=True, after=write)
    site.apply(prune=True)
    assert site["worker-2"].volumes == {"db": b"later"}


def test_no_machine_leaves_before_a_move_that_the_preflight_could_not_see(site: Site) -> None:
    site.store.moves["db"] = build_volume_object("db", "worker-2")
    del site.store.volumes["db"]
    site.connect("master-1").stop_services(["kube-apiserver"])
    site.list_machines("master-1", "worker-2")
    with pytest.raises(StepFailed, match=naming(Code.VOLUME_MOVE_INTERRUPTED)):
        site.apply(prune=True)
    assert "worker-1" in site.store.nodes


def test_no_pod_stops_if_the_deployment_has_failed_on_the_target(site: Site) -> None:
    site.list_machines("master-1", "worker-3")
    with pytest.raises(StepFailed, match=naming(Code.MACHINES_MISSING, "worker-3")):
        site.apply(prune=True, failing=("worker-3 role renewal",))
    assert site.list_calls("drain") == []


@pytest.mark.parametrize("case", ["target fails", "no confirmation", "source is excluded"])
def test_a_move_to_a_machine_that_is_down_is_kept(site: Site, case: str) -> None:
    site.store.moves["db"] = build_volume_object("db", "worker-2")
    site["worker-2"].timers.clear()
    without = ["worker-1"] * (case == "source is excluded")
    if case != "target fails":
        site["worker-2"].is_on = False
        site.list_machines("master-1", "worker-1")
    with pytest.raises(StepFailed, match=naming(Code.VOLUME_MOVE_INTERRUPTED, "db", "worker-2")):
        site.apply(prune=case != "no confirmation", without=without, failing=("worker-2 role renewal",))
    assert "db" in site.store.moves and site.store.volumes == {"db": "worker-1"} and "worker-2" in site.store.nodes


def test_a_move_to_a_lost_machine_restores_the_object_and_names_the_last_copy(site: Site) -> None:
    site.store.moves["db"], site["worker-2"].is_on = build_volume_object("db", "worker-2"), False
    del site.store.volumes["db"], site["worker-1"].volumes["db"]
    site.list_machines("master-1", "worker-1")
    with pytest.raises(StepFailed, match=naming(Code.VOLUME_MOVE_CANCELED, "worker-2", layout.VOLUMES)):
        site.apply(prune=True)
    assert (site.store.volumes, site.store.moves) == ({"db": "worker-2"}, {})
