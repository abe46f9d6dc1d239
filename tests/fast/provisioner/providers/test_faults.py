"""The order of the steps of faults, and their refusals. Labs test their effects: `clusters/user_tests`."""

import json
from contextlib import ExitStack
from itertools import permutations

import pytest

from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.faults import Faults
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.providers.table import provider_for


class Machines:
    """Replaces libvirt and SSH. A machine keeps its files, and loses its tables with its power."""

    def __init__(self, state_directory: StateDirectory, monkeypatch: pytest.MonkeyPatch) -> None:
        state_directory.create_for_lab()
        self.provider = provider_for(ClusterSpec(provider="libvirt", workers=1), state_directory)
        self.states = {"master-1": "running", "worker-1": "running"}
        self.damage: set[tuple[str, str]] = set()
        methods = {
            "names": lambda: {name: state == "running" for name, state in self.states.items()},
            "list_existing": lambda: list(self.states),
            "is_running": lambda name: self.states[name] == "running",
            "is_suspended": lambda name: self.states[name] == "paused",
            "pause": lambda machine: self.states.update({machine.name: "paused"}),
            "ensure": lambda machine: self.states.update({machine.name: "running"}),
            "stop": self._stop,
        }
        for name, method in methods.items():
            monkeypatch.setattr(self.provider, name, method)
        monkeypatch.setattr(Faults, "_run", self._run)

    def _stop(self, machine, *, power_off: bool) -> None:
        self.states[machine.name] = "off"
        self.damage.discard((machine.name, "table"))

    def _run(self, machine: str, script: str, stdin: str = "") -> str:
        assert self.states[machine] == "running", "SSH would hang"
        if "fallocate" in script or stdin:
            self.damage.add((machine, "table" if stdin else "file"))
        elif "rm -f" in script or "delete" in script:
            self.damage.discard((machine, "table" if "nft" in script else "file"))
        elif "findmnt" in script:
            return "/ /dev/vda"
        address = {"local": str(self.provider.spec.machine(machine).address)}
        return json.dumps([{"ifname": "eth0", "ifindex": 2, "address": "02:00:00:00:00:01", "addr_info": [address]}])

    def is_whole(self) -> bool:
        return set(self.states.values()) == {"running"} and not self.damage


@pytest.fixture
def machines(state_directory: StateDirectory, monkeypatch: pytest.MonkeyPatch) -> Machines:
    return Machines(state_directory, monkeypatch)


def begin_faults(faults: Faults, last: str) -> list[ExitStack]:
    stacks = [ExitStack() for _ in range(3)]
    for stack, name in zip(stacks, ("fill_disk", "partition", last), strict=True):
        stack.enter_context(getattr(faults, name)("worker-1"))
    return stacks


@pytest.mark.parametrize("last", ["pause", "cut_power"])
@pytest.mark.parametrize("order", list(permutations(range(3))), ids=str)
def test_faults_end_in_any_order(machines: Machines, last: str, order: tuple[int, ...]) -> None:
    stacks = begin_faults(Faults(machines.provider), last)
    assert {("worker-1", "file"), ("master-1", "table")} <= machines.damage
    for number in order:
        assert (machines.states["worker-1"] == "running") == (2 in order[: order.index(number)])
        stacks[number].close()
    assert machines.is_whole()


@pytest.mark.parametrize("last", ["pause", "cut_power"])
def test_the_next_process_ends_the_faults_of_a_killed_one(machines: Machines, last: str) -> None:
    stacks = begin_faults(Faults(machines.provider), last)
    Faults(machines.provider).remove_leftovers()
    assert machines.is_whole()
    for stack in stacks:
        stack.close()


def test_a_machine_that_the_user_has_stopped_is_no_leftover(machines: Machines) -> None:
    with Faults(machines.provider).pause("worker-1"):
        pass
    machines.states["worker-1"] = "off"
    Faults(machines.provider).remove_leftovers()
    assert machines.states["worker-1"] == "off"


def test_wrong_arguments_change_nothing(machines: Machines) -> None:
    faults = Faults(machines.provider)
    calls = {
        "1 to 99 percent, not 100": lambda: faults.lose_packets(100, "worker-1"),
        "1 to 99 percent, not 0.5": lambda: faults.lose_packets(0.5, "worker-1"),
        "no running machine 'worker-9': choose from master-1, worker-1": lambda: faults.cut_power("worker-9"),
        "two different machines": lambda: faults.break_link("worker-1", "worker-1"),
        "not '1Gi'": lambda: faults.fill_disk("worker-1", free_bytes="1Gi"),
    }
    for message, call in calls.items():
        with pytest.raises(SpecError, match=message), call():
            pass
    assert machines.is_whole()


@pytest.mark.parametrize("spec", [ClusterSpec(provider="docker"), ClusterSpec(disk_gb=0)], ids=["docker", "nspawn"])
def test_the_disk_of_the_host_is_never_filled(spec: ClusterSpec, state_directory: StateDirectory) -> None:
    faults = Faults(provider_for(spec, state_directory))
    with pytest.raises(SpecError, match="disk of its host"), faults.fill_disk("worker-1"):
        pass
