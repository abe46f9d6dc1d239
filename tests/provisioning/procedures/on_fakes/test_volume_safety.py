"""No backup, restore or move omits the files of a volume without a report, or copies files that may still change."""

from functools import partial

import pytest

from k8sfromscratch import tasks
from k8sfromscratch.core.lifecycle.rollout import KUBELET
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.errors import StepFailed
from tests.provisioning.procedures.on_fakes.conftest import RECIPIENT, build_restore, install, refuse
from tests.provisioning.procedures.on_fakes.test_volumes import ROWS, back_up
from tests.support.fake_machines.site import Site
from tests.support.fake_machines.store import Store, build_volume_object


@pytest.fixture
def site(empty: Site) -> Site:
    site = install(empty, ("master-1", "worker-1", "worker-2"))
    site.store.volumes["db"], site["worker-1"].volumes["db"] = "worker-1", ROWS
    return site


# Backups and restores


def test_a_backup_names_each_volume_that_it_lacks(site: Site) -> None:
    site.store.volumes |= {"old": "worker-9", "unused": "worker-1"}
    back_up(site, volumes=True)
    for note in ("worker-9 has left", "does not contain the files of old", "unused, which has no files on worker-1"):
        assert note in site.notes


def test_a_backup_stops_no_pod_without_a_controller(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    (pod,) = site.store.list_volume_pods()
    del pod["metadata"]["ownerReferences"]
    monkeypatch.setattr(Store, "list_volume_pods", lambda _: [pod])
    refuse(site, "no controller would start the pods default/db", partial(back_up, site, volumes=True, stop_pods=True))
    assert back_up(site, volumes=True).exists()


def test_a_backup_fails_if_a_pod_does_not_stop(site: Site) -> None:
    site["worker-1"].pinned_volumes = ("db",)
    with pytest.raises(StepFailed, match="still uses the volume db"):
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


def test_no_pod_can_start_during_a_move_and_the_source_keeps_a_hidden_copy(site: Site) -> None:
    source = site["worker-1"]
    states: list[tuple[bool, tuple[bytes, ...]]] = []

    def record() -> None:
        states.append((KUBELET in source.running, source.volumes_aside))

    site.list_machines("master-1", "worker-2")
    site.apply(prune=True, after=dict.fromkeys(("worker-1 download_volume", "master-1 end_volume_move"), record))
    assert states == [(False, ()), (False, (ROWS,))] and "has moved from worker-1 to worker-2" in site.notes


def test_no_pod_stops_if_the_deployment_has_failed_on_the_target(site: Site) -> None:
    site.list_machines("master-1", "worker-3")
    with pytest.raises(StepFailed, match=r"no volume moves, .* failed on worker-3"):
        site.apply(prune=True, failing=("worker-3 role renewal",))
    assert site.list_calls("drain") == []


@pytest.mark.parametrize("case", ["target fails", "no confirmation", "source is excluded"])
def test_a_move_to_a_machine_that_is_down_is_kept(site: Site, case: str) -> None:
    site.store.moves["db"], site["worker-2"].timers = build_volume_object("db", "worker-2"), ()
    without = ["worker-1"] * (case == "source is excluded")
    if case != "target fails":
        site["worker-2"].is_on = False
        site.list_machines("master-1", "worker-1")
    with pytest.raises(StepFailed, match="db is on its way to worker-2"):
        site.apply(prune=case != "no confirmation", without=without, failing=("worker-2 role renewal",))
    assert "db" in site.store.moves and site.store.volumes == {"db": "worker-1"} and "worker-2" in site.store.nodes


def test_a_move_to_a_lost_machine_restores_the_object_and_names_the_last_copy(site: Site) -> None:
    site.store.moves["db"], site["worker-2"].is_on = build_volume_object("db", "worker-2"), False
    del site.store.volumes["db"], site["worker-1"].volumes["db"]
    site.list_machines("master-1", "worker-1")
    with pytest.raises(StepFailed, match=f"worker-2 was lost .* has a copy in {layout.VOLUMES}"):
        site.apply(prune=True)
    assert (site.store.volumes, site.store.moves) == ({"db": "worker-2"}, {})
