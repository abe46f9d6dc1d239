"""Faults for the machines of a lab, with any provider. Each one lasts until the end of its block.

    faults = Faults(provider)
    with faults.partition("worker-1"):
        ...

The provider cuts the power and pauses a machine. `packet_rules` drops packets, with a table for each fault. So faults can
overlap, and end in any order. The state directory has a file for each fault, by which `remove_leftovers` notices that a
process was killed in a block. The fixture `kfs_machines` also waits for the cluster.
"""

import json
import shlex
import uuid
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.shell import Shell, SshCommand, build_script
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.providers import network
from k8sfromscratch.provisioning.providers.base import Provider
from k8sfromscratch.provisioning.providers.packet_rules import (
    HOST,
    BridgeRules,
    Interface,
    MachineRules,
    Rules,
    build_removal,
    build_table,
)
from k8sfromscratch.provisioning.shell import run

COMMAND_TIMEOUT_S = 60
MACHINE_TABLE = "netdev kfs-fault-"
FILLER = "kfs-fault-filler-"
RESTART_KUBELET = "systemctl try-restart kubelet.service"
"""Otherwise the node would report the pressure on its disk for five more minutes."""
REMOVE_TABLES = f"nft list tables | grep '^table {MACHINE_TABLE}' | sed 's/^/delete /' | nft -f -"


class Faults:
    """A block begins only if all its machines run. Otherwise it raises SpecError. Other errors are ProvisioningError."""

    def __init__(self, provider: Provider) -> None:
        self._provider = provider
        self._notes = provider.state_directory.path / "faults"
        self._halted: dict[str, list[str]] = {}
        """The machines that are cut or paused, each with the scripts that must run when it continues."""

    @contextmanager
    def cut_power(self, machine: str) -> Iterator[None]:
        """Stops the machine at once, and starts it after the block. It loses unsynced data if it has its own disk."""
        self._require_running(machine)
        with self._noting(), self._halting(machine):
            try:
                self._provider.stop(self._provider.find_machine(machine), power_off=True)
                yield
            finally:
                self._provider.start(self._provider.find_machine(machine))

    @contextmanager
    def pause(self, machine: str) -> Iterator[None]:
        """Halts the machine, which keeps its memory and answers nothing. A restart ends the pause."""
        self._require_running(machine)
        # A shared kernel would still answer pings and accept connections.
        rules = self._read_network().silence(machine) if self._provider.shares_kernel else {}
        with self._dropping(rules), self._halting(machine):
            try:
                self._provider.pause(self._provider.find_machine(machine))
                yield
            finally:
                self._provider.resume(self._provider.find_machine(machine))

    def partition(self, machine: str, *others: str) -> AbstractContextManager[None]:
        """Lets these machines reach only each other. This host is on the other side."""
        self._require_running(machine, *others)
        return self._dropping(self._read_network().partition({machine, *others}))

    def break_link(self, sender: str, receiver: str, *, is_one_way: bool = False) -> AbstractContextManager[None]:
        """Drops the packets between two machines, or only those of the sender. Both still reach all others."""
        if sender == receiver:
            raise SpecError(f"a link needs two different machines, but both are {sender}", code=Code.INVALID_ARGUMENTS)
        self._require_running(sender, receiver)
        links = [(sender, receiver)] if is_one_way else [(sender, receiver), (receiver, sender)]
        return self._dropping(self._read_network().break_links(links))

    def lose_packets(self, percent: int, machine: str, *others: str) -> AbstractContextManager[None]:
        """Drops a random share of the packets between these machines and any machine, in each direction."""
        if percent not in range(1, 100):
            raise SpecError(
                f"the share of lost packets must be 1 to 99 percent, not {percent!r}", code=Code.INVALID_ARGUMENTS
            )
        self._require_running(machine, *others)
        return self._dropping(self._read_network().lose_packets(int(percent), {machine, *others}))

    @contextmanager
    def fill_disk(self, machine: str, *, free_bytes: int = 0, folder: str = "/var/tmp") -> Iterator[None]:
        """Fills the file system of a folder until `free_bytes` remain. After the block, the kubelet restarts."""
        if self._provider.shares_disk():
            raise SpecError(
                f"the disk of {machine} cannot be filled, because it is the disk of its host: use virtual machines, or"
                " nspawn machines without `disk_gb: 0`",
                code=Code.WRONG_KIND_OF_CLUSTER,
            )
        if not isinstance(free_bytes, int) or free_bytes < 0:
            raise SpecError(
                f"free_bytes must be 0 or a larger integer, not {free_bytes!r}", code=Code.INVALID_ARGUMENTS
            )
        self._require_running(machine)
        self._require_own_disk(machine, folder)
        file = f"{folder}/{FILLER}{uuid.uuid4().hex[:8]}"
        removal = f"rm -f -- {shlex.quote(file)} && {RESTART_KUBELET}"
        with self._noting({machine: removal}):
            try:
                self._run(machine, build_script("fill_disk", folder=folder, file=file, free_bytes=str(free_bytes)))
                yield
            finally:
                if machine not in self._halted:
                    self._provider.start(self._provider.find_machine(machine))
                self._clean(machine, removal)

    def remove_leftovers(self) -> None:
        """Ends the faults of a process that was killed. If there are any, it also starts all machines."""
        if not (notes := list(self._notes.glob("*"))):
            return
        machines = [self._provider.find_machine(name) for name in self._provider.list_existing()]
        if any(self._provider.name_cable(machine.name) for machine in machines):
            network.remove_fault_tables(network.bridge_name(self._provider.spec))
        for machine in machines:
            self._provider.resume(machine)
            self._provider.start(machine)
        for machine in machines:
            self._run(machine.name, build_script() + REMOVE_TABLES)
            for note in notes:
                if script := json.loads(note.read_text() or "{}").get(machine.name):
                    self._run(machine.name, script)
        for note in notes:
            note.unlink()

    def _list_running(self) -> list[str]:
        return [name for name, is_running in self._provider.names().items() if is_running and name not in self._halted]

    def _require_running(self, *machines: str) -> None:
        running = self._list_running()
        for machine in machines:
            if machine not in running:
                advice = f"choose from {', '.join(running)}" if running else "start its machines"
                raise SpecError(f"the lab has no running machine {machine!r}: {advice}", code=Code.UNKNOWN_MACHINE)
            # Vagrant reports the access only once, and only for running machines.
            self._provider.access(self._provider.find_machine(machine))

    def _require_own_disk(self, machine: str, folder: str) -> None:
        """A machine can also mount folders of its host. Only a virtual machine has further disks."""
        script = f"findmnt --noheadings --first-only --output TARGET,SOURCE --target {shlex.quote(folder)} || true"
        mount = self._run(machine, script).split()
        is_own = mount[:1] == ["/"] or (not self._provider.shares_kernel and "".join(mount[1:]).startswith("/dev/"))
        if not folder.startswith("/") or not is_own:
            raise SpecError(
                f"{folder} is no folder on a disk of {machine}: name an existing one with its absolute path",
                code=Code.INVALID_ARGUMENTS,
            )

    def _read_network(self) -> BridgeRules | MachineRules:
        running = self._list_running()
        if cables := {machine: cable for machine in running if (cable := self._provider.name_cable(machine))}:
            return BridgeRules({machine: _read_cable(cable) for machine, cable in cables.items()})
        return MachineRules({machine: self._read_interface(machine) for machine in running})

    def _read_interface(self, machine: str) -> Interface:
        address = str(self._provider.find_machine(machine).address)
        links = json.loads(self._run(machine, build_script() + "ip -json address show"))
        for link in links:
            if any(assigned.get("local") == address for assigned in link["addr_info"]):
                return Interface(link["ifname"], link["ifindex"], link["address"], address)
        raise SpecError(f"no network interface of {machine} has its address {address}: restart the machine")

    @contextmanager
    def _dropping(self, rules: Rules) -> Iterator[None]:
        suffix = uuid.uuid4().hex[:8]
        with self._noting(), ExitStack() as removals:
            for place, hooks in rules.items():
                if place == HOST:
                    table = f"bridge {network.name_fault_tables(network.bridge_name(self._provider.spec))}{suffix}"
                    removals.callback(run, ["nft", build_removal(table)])
                    run(["nft", "-f", "-"], stdin=build_table(table, hooks))
                else:
                    table = MACHINE_TABLE + suffix
                    removals.callback(self._clean, place, build_script() + shlex.join(["nft", build_removal(table)]))
                    self._run(place, build_script() + "nft -f -", stdin=build_table(table, hooks))
            yield

    @contextmanager
    def _halting(self, machine: str) -> Iterator[None]:
        self._halted[machine] = []
        try:
            yield
        finally:
            for script in self._halted.pop(machine):
                self._clean(machine, script)

    def _clean(self, machine: str, script: str) -> None:
        """Runs the script that ends a fault, now or when the machine continues. One that is off has lost its tables."""
        if machine in self._halted:
            self._halted[machine].append(script)
        elif self._provider.is_running(machine):
            self._run(machine, script)

    @contextmanager
    def _noting(self, removals: dict[str, str] | None = None) -> Iterator[None]:
        """Keeps a file with the scripts for `remove_leftovers`. It stays after an error, which may have left the fault."""
        self._notes.mkdir(mode=0o700, exist_ok=True)
        note = self._notes / uuid.uuid4().hex
        note.write_text(json.dumps(removals or {}))
        yield
        note.unlink(missing_ok=True)

    def _run(self, machine: str, script: str, stdin: str = "") -> str:
        access = self._provider.access(self._provider.find_machine(machine))
        shell = Shell(machine, SshCommand(machine, access.argv), self._provider.timeout_factor)
        return shell.run(script, stdin=stdin, timeout_s=COMMAND_TIMEOUT_S)


def _read_cable(name: str) -> Interface:
    (link,) = json.loads(run(["ip", "-json", "link", "show", name]))
    return Interface(link["ifname"], link["ifindex"], link["address"], "")
