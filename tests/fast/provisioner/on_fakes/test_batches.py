"""Workers restart in growing batches that their applications allow. `make soak` lets a worker fail at each step."""

from collections.abc import Callable, Sequence
from functools import partial

import pytest

from k8sfromscratch import tasks
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.keys import rotation
from k8sfromscratch.provisioning.model.decisions.rollout import KUBELET
from k8sfromscratch.provisioning.rollout import reboot, restarts
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.site import NEXT_RELEASE, RELEASE, Site
from tests.support.provisioner.on_fakes.applications import Command, prepare_drain, prepare_reboot, prepare_upgrade
from tests.support.provisioner.on_fakes.fixtures import THREE, install, require_data, rotate
from tests.support.provisioner.on_fakes.fleets import COMMANDS, WORKERS, fleet, play, prepare_rollback, start
from tests.support.provisioner.on_fakes.rollout import interrupt_upgrade

__all__ = ["fleet"]


@pytest.fixture
def batches(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The batches that the progress shows, such as `m1` and `234` for worker-2 to worker-4."""
    shown: list[str] = []

    def record(verb: str, names: Sequence[str], done: int, total: int) -> None:
        shown.append("".join(name.replace("master-", "m").removeprefix("worker-") for name in names))

    for module in (restarts, reboot, rotation):
        monkeypatch.setattr(module, "report_progress", record)
    return shown


@pytest.mark.parametrize("prepare", [prepare_upgrade, prepare_drain, prepare_reboot])
def test_the_plan_shows_the_batches_that_separate_replicas(
    fleet: Site, batches: list[str], prepare: Callable[[Site], Command]
) -> None:
    start(fleet, "db", ["worker-2", "worker-3"], has_volume=True)
    command = prepare(fleet)
    command(is_dry=True)
    assert [note for note in fleet.deployment.report.notes if note.startswith("batch")] == [
        "batch 1 of 4: master-1",
        "batch 2 of 4: worker-1",
        "batch 3 of 4: worker-2, worker-4, worker-5",
        "batch 4 of 4: worker-3, worker-6, worker-7, worker-8",
    ]
    command()
    assert batches == ["m1", "1", "245", "3678"]
    require_data(fleet)
    fleet.require_applications()


@pytest.mark.parametrize(("setting", "expected"), [(1, [*"12345678"]), ("25%", ["1", "23", "45", "67", "8"])])
def test_the_setting_limits_the_size(fleet: Site, batches: list[str], setting: int | str, expected: list[str]) -> None:
    fleet.settings["max_batch_size"] = setting
    prepare_upgrade(fleet)()
    assert batches[1:] == expected


def test_masters_restart_alone(empty: Site, batches: list[str]) -> None:
    site = install(empty, THREE)
    site.settings["max_batch_size"] = 100
    prepare_rollback(site)()
    assert batches == ["m1", "m2", "m3", "1", "1", "m3", "m2", "m1"]


def test_a_batch_keeps_a_budget(fleet: Site, batches: list[str]) -> None:
    start(fleet, "web", WORKERS)
    fleet.world.applications.budgets["web"] = 2
    prepare_upgrade(fleet)()
    assert batches[1:] == ["1", "23", "45", "67", "8"]


def test_the_evicted_pods_of_a_batch_have_room(fleet: Site, batches: list[str]) -> None:
    for name in WORKERS[:6]:
        start(fleet, f"on-{name}", [name])
    for node in fleet.store.nodes.values():
        node.pods_max = 1
    prepare_reboot(fleet)()
    assert max(map(len, batches[1:])) == 2


def test_a_broken_batch_goes_back_first_and_the_others_in_batches(fleet: Site, batches: list[str]) -> None:
    fleet["worker-6"].crashes[KUBELET] = NEXT_RELEASE.version
    with pytest.raises(StepFailed, match=naming("worker-6", Code.ROLLED_BACK, "runs as before")):
        prepare_upgrade(fleet)()
    assert batches == ["m1", "1", "234", "5678", "8765", "4", "321", "m1"]
    require_data(fleet, RELEASE)


def test_no_node_of_a_failed_batch_stays_cordoned(fleet: Site) -> None:
    with pytest.raises(StepFailed, match=naming(Code.ROLLED_BACK)):
        prepare_drain(fleet)(failing=("worker-3 switch",))
    require_data(fleet)


def test_the_nodes_of_a_killed_batch_are_next(fleet: Site, batches: list[str]) -> None:
    start(fleet, "db", ["worker-2", "worker-3"], has_volume=True)
    fleet.settings["cgroup_driver"] = "systemd"
    interrupt_upgrade(fleet, "worker-2 switch")
    batches.clear()
    fleet.apply()
    assert batches[:4] == ["m1", "1", "2", "4"]
    fleet.require_applications()


def test_a_resize_uses_batches(fleet: Site, batches: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    def resize() -> None:
        for machine in fleet.deployment.machines[1:5]:
            fields = {"machine_resize": "cpus from 1 to 2", "machine_resize_command": [machine.name]}
            machine.data = machine.data.model_copy(update=fields)

    monkeypatch.setattr(reboot.shell, "run", lambda words, **_: fleet[words[0]].boot())
    fleet.apply(after={"master-1 lock": resize})
    assert batches == ["1", "234"] and fleet["worker-4"].boots == 1


def test_a_rotation_renews_tokens_in_batches(fleet: Site, batches: list[str]) -> None:
    rotate(fleet, "service-account")
    rotate(fleet)
    for name in WORKERS:
        fleet[name].has_stale_tokens = True
    rotate(fleet)
    assert batches[-3:] == ["1", "234", "5678"] and len(fleet.list_calls("restart_service")) == 8


def test_a_pod_without_a_controller_is_named_with_its_node(fleet: Site) -> None:
    fleet.store.nodes["worker-7"].unmanaged_pods = ("default/alone",)
    with pytest.raises(StepFailed, match=naming(Code.UNMANAGED_PODS, "worker-7 must", "default/alone")):
        fleet.run(partial(tasks.reboot, WORKERS))


@pytest.mark.parametrize("prepare", COMMANDS)
def test_a_generated_fleet_with_a_failing_worker(fleet: Site, prepare: Callable[[Site], Command]) -> None:
    play(fleet, prepare, seed=100, steps_max=1)
