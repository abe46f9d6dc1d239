"""`watch` repairs the machines of a simulated cluster with the real controllers, and leaves alone what it must."""

import asyncio
from collections.abc import Iterator
from pathlib import Path

import pytest

from k8sfromscratch.api.registry import NODES
from k8sfromscratch.provisioning.watch.decisions import repairs
from tests.support.provisioner.watch.faults import run_faults
from tests.support.provisioner.watch.simulation import Killed, Simulation, simulate
from tests.support.provisioner.watch.world import WATCH


@pytest.fixture
def simulation(tmp_path: Path) -> Iterator[Simulation]:
    with simulate(tmp_path) as created:
        yield created


def isolate(simulation: Simulation, name: str) -> None:
    others = [other for other in simulation.listed if other != name]
    simulation.world.blocked += [link for other in others for link in ((name, other), (other, name))]


def test_a_pod_moves_only_after_the_fence_and_the_machine_returns(simulation: Simulation) -> None:
    world = simulation.world
    simulation.create_stateful_set("db", 1)
    simulation.watch(5)
    (first,) = world.list_running()["db-0"]
    world.hosts[first].is_paused = True
    simulation.watch(20, until=lambda: world.list_running().get("db-0", [first]) != [first])
    assert world.list_running()["db-0"] != [first]
    simulation.watch(40, until=simulation.is_healthy)
    assert simulation.is_healthy()
    assert simulation.list_actions() == [f"fence {first}", f"release {first}", f"start {first}"]
    assert simulation.effects == [f"off {first}", f"on {first}"]


def test_a_repair_continues_if_watch_is_killed_after_each_effect(simulation: Simulation) -> None:
    simulation.watch(30)
    simulation.world.hosts["worker-1"].cut_power()
    simulation.world.hosts["worker-1"].is_broken = True
    seen = set()

    def kill_in_each_new_state() -> None:
        node = simulation.world.nodes.store.get("worker-1")
        repair = simulation.journal.repair
        state = (repair and (repair.phase, repair.failed_boots), str(node["spec"]), simulation.effects[-1:] == [])
        if (state := (*state, *simulation.effects[-1:])) not in seen:
            seen.add(state)
            raise Killed

    simulation.interrupt = kill_in_each_new_state
    simulation.watch(400, until=lambda: "deploy worker-1" in simulation.effects and simulation.is_healthy())
    assert simulation.is_healthy() and len(seen) > 15
    rounds = ["fence", "release", "start"] * 2 + ["fence", "release", "replace"]
    assert simulation.list_actions() == [f"{action} worker-1" for action in rounds]


def test_a_machine_with_data_is_not_replaced(simulation: Simulation) -> None:
    host = simulation.world.hosts["worker-1"]
    host.has_data = True
    simulation.watch(30)
    host.cut_power()
    host.is_broken = True
    simulation.watch(200)
    assert simulation.effects == ["off worker-1", "on worker-1"] * 2
    assert simulation.list_actions()[-1] == "give-up worker-1"


def test_a_failed_search_for_data_is_repeated_soon(simulation: Simulation) -> None:
    async def connect_later() -> None:
        await asyncio.sleep(40)
        assert "worker-1" not in simulation.journal.empty_s
        simulation.world.blocked.clear()

    simulation.world.blocked.append((WATCH, "worker-1"))
    simulation.later(connect_later())
    simulation.watch(100)
    assert "worker-1" in simulation.journal.empty_s and not simulation.world.blocked


def test_machines_that_the_user_has_stopped_suspended_or_cordoned_stay(tmp_path: Path) -> None:
    with simulate(tmp_path, workers=4) as simulation:
        world = simulation.world
        simulation.run(world.shut_down("worker-1"))
        world.hosts["worker-2"].is_suspended = True
        simulation.run(world.client.patch(NODES, "worker-3", {"spec": {"unschedulable": True}}))
        world.hosts["worker-3"].cut_power()
        simulation.watch(60)
        assert simulation.effects == []
        simulation.run(world.client.patch(NODES, "worker-3", {"spec": {"unschedulable": False}}))
        simulation.watch(10)
        assert simulation.effects == ["off worker-3", "on worker-3"]


def test_nothing_happens_while_watch_is_cut_off_or_another_command_runs(simulation: Simulation) -> None:
    simulation.world.hosts["worker-1"].cut_power()
    isolate(simulation, WATCH)
    simulation.watch(30)
    simulation.world.blocked.clear()
    simulation.is_busy = True
    simulation.watch(15)
    assert simulation.effects == []
    simulation.is_busy = False
    simulation.watch(10)
    assert simulation.effects == ["off worker-1", "on worker-1"]


def test_a_machine_that_dies_long_after_the_reports_is_fenced_if_ssh_fails_too(simulation: Simulation) -> None:
    world = simulation.world
    world.blocked += [(other, "worker-1") for other in simulation.listed if other != "worker-1"]
    simulation.watch(30)
    world.hosts["worker-1"].is_installed = False  # only its kubelet ends
    simulation.watch(70)
    assert simulation.effects == []
    world.hosts["worker-1"].cut_power()
    simulation.watch(40)
    assert simulation.effects == ["off worker-1", "on worker-1"]


def test_a_master_that_etcd_needs_keeps_its_power(simulation: Simulation, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(simulation, "count_healthy_members", lambda masters: 1)
    for name in ("master-3", "worker-2"):
        simulation.world.hosts[name].is_paused = True
    simulation.watch(60)
    assert simulation.effects == ["off worker-2", "on worker-2"]


def test_no_pod_moves_without_a_confirmed_cut(simulation: Simulation) -> None:
    simulation.create_stateful_set("db", 5)
    simulation.watch(5)
    before = simulation.world.list_running()
    simulation.has_power_control = False
    isolate(simulation, "worker-1")
    simulation.watch(170)
    assert simulation.world.list_running() == before
    assert simulation.effects == ["off worker-1"] * repairs.FAILURES_MAX + ["on worker-1"]
    assert simulation.list_actions() == ["give-up worker-1"]


def test_a_machine_that_fails_again_and_again_is_given_up(simulation: Simulation) -> None:
    for _ in range(repairs.REPAIRS_MAX + 1):
        simulation.world.hosts["worker-1"].cut_power()
        simulation.watch(40, until=simulation.is_healthy)
    assert simulation.effects == ["off worker-1", "on worker-1"] * repairs.REPAIRS_MAX
    assert simulation.list_actions()[-1] == "give-up worker-1"


def test_generated_faults(tmp_path: Path) -> None:
    assert run_faults(tmp_path, 1)
