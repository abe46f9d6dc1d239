"""Lets the machines of a lab fail during a test. `provisioning.providers.faults` has the faults themselves.

A fault begins with its call. When the last one has ended, this module waits until the affected nodes accept pods, so
that the next test finds a whole cluster.
"""

import asyncio
from collections.abc import Callable, Collection, Iterable
from contextlib import AbstractContextManager, ExitStack
from datetime import UTC, datetime
from http import HTTPStatus
from typing import Self

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.api.registry import LEASE_NAMESPACE, LEASES, NODES
from k8sfromscratch.api.times import parse_optional_time
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.core.node_failures import read_renewal_s
from k8sfromscratch.embedded.python_api import BlockingCluster
from k8sfromscratch.provisioning.connections.shell import Shell, SshCommand, build_script
from k8sfromscratch.provisioning.providers.base import Provider
from k8sfromscratch.provisioning.providers.faults import Faults
from k8sfromscratch.tools.testing.remote import RemoteCluster

RECOVERY_S = 180
"""A master needs this time on a busy host for its boot, etcd's election and the controllers' leases."""
ANSWER_S = 1.0
FAILURE_TAINTS = tuple(
    f"node.kubernetes.io/{name}" for name in ("not-ready", "unreachable", "network-unavailable", "disk-pressure")
)


class Fault:
    """A fault that has begun. It ends after the test, with `undo`, or with a `with` block."""

    def __init__(self, machines: Collection[str], end: Callable[["Fault"], None]) -> None:
        self.machines = machines
        self._end = end

    def undo(self) -> None:
        """Ends the fault, unless it has ended. If no other one remains, waits until the nodes accept pods again."""
        self._end(self)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.undo()


class Machines:
    """The value of `kfs_machines`. `masters` and `workers` are lists of names.

    Each fault begins at once, and needs running machines. The methods raise ProvisioningError with the reason if the
    lab does not support a fault.
    """

    def __init__(
        self,
        provider: Provider,
        cluster: BlockingCluster,
        on_change: Callable[[], None],
        is_on_time: Callable[[str], bool],
    ) -> None:
        self.masters = [machine.name for machine in provider.spec.machines if machine.role == "master"]
        self.workers = [machine.name for machine in provider.spec.machines if machine.role == "worker"]
        self._provider = provider
        self._faults = Faults(provider)
        self._cluster = cluster
        self._on_change = on_change
        self._is_on_time = is_on_time
        self._active: dict[Fault, ExitStack] = {}
        self._recovering: dict[str, datetime] = {}
        """The time at which each machine's last fault began to end."""

    def cut_power(self, machine: str) -> Fault:
        """Stops a machine at once, without closing its connections. It loses unsynced data if it has its own disk."""
        return self._begin(self._faults.cut_power(machine), machine)

    def pause(self, machine: str) -> Fault:
        """Halts a machine. It answers nothing, and later continues with its memory."""
        return self._begin(self._faults.pause(machine), machine)

    def partition(self, machine: str, *others: str) -> Fault:
        """Lets these machines reach only each other. The process of the tests is on the other side."""
        return self._begin(self._faults.partition(machine, *others), machine, *others)

    def break_link(self, sender: str, receiver: str, *, is_one_way: bool = False) -> Fault:
        """Drops the packets between two machines, or only those of the sender. Both still reach all others."""
        return self._begin(self._faults.break_link(sender, receiver, is_one_way=is_one_way), sender, receiver)

    def lose_packets(self, percent: int, machine: str, *others: str) -> Fault:
        """Drops a random share of the packets between these machines and any machine, in each direction."""
        return self._begin(self._faults.lose_packets(percent, machine, *others), machine, *others)

    def fill_disk(self, machine: str, *, free_bytes: int = 0, folder: str = "/var/tmp") -> Fault:
        """Fills the disk that has `folder`, until `free_bytes` remain. The kubelet restarts when the fault ends."""
        return self._begin(self._faults.fill_disk(machine, free_bytes=free_bytes, folder=folder), machine)

    def run(self, machine: str, command: str, *, timeout_s: float = 60) -> str:
        """Runs a shell command as root, and returns its output. Nothing undoes its effects."""
        access = self._provider.access(self._provider.spec.machine(machine))
        shell = Shell(machine, SshCommand(machine, access.argv), self._provider.timeout_factor)
        return shell.run(build_script() + command, timeout_s=timeout_s)

    def undo_all(self) -> None:
        """Ends all faults, the last one first, and waits until the nodes accept pods again."""
        with ExitStack() as endings:
            for fault in self._active:
                endings.callback(fault.undo)

    def list_affected(self) -> set[str]:
        return {machine for fault in self._active for machine in fault.machines}

    def wait_for_nodes(self, machines: Iterable[str], since: datetime) -> None:
        # After a short fault, a node is still Ready, whether its kubelet runs again or not.
        def is_renewed(lease: Object) -> bool:
            return (parse_optional_time(spec_of(lease).get("renewTime")) or since) > since

        for machine in machines:
            if not self._is_on_time(machine):
                self._cluster.wait_for(f"lease/{machine}", is_renewed, namespace=LEASE_NAMESPACE, timeout_s=RECOVERY_S)
            self._cluster.wait_for(f"node/{machine}", _has_recovered, timeout_s=RECOVERY_S)

    def _begin(self, block: AbstractContextManager[None], *machines: str) -> Fault:
        stack = ExitStack()
        stack.enter_context(block)
        fault = Fault(machines, self._end)
        self._active[fault] = stack
        self._on_change()
        return fault

    def _end(self, fault: Fault) -> None:
        if (stack := self._active.pop(fault, None)) is None:
            return
        self._recovering |= dict.fromkeys(fault.machines, datetime.now(UTC))
        stack.close()
        self._on_change()
        if not self._active:  # another fault may keep the API or a node down
            recovering, self._recovering = self._recovering, {}
            for machine, since in recovering.items():
                self.wait_for_nodes([machine], since)


async def is_on_time(machine: str, cluster: RemoteCluster) -> bool:
    """Returns whether the kubelet answers, and has missed no renewal of its lease."""
    try:
        async with asyncio.timeout(ANSWER_S):
            reply = await cluster.client.raw("GET", f"{NODES.path(None, machine, 'proxy')}/healthz")
            lease = await cluster.client.get(LEASES, machine, LEASE_NAMESPACE)
    except (ApiError, TransportError, TimeoutError):
        return False
    renewed = parse_optional_time(spec_of(lease).get("renewTime"))
    is_due = renewed is None or (datetime.now(UTC) - renewed).total_seconds() >= read_renewal_s(lease)
    return reply.status == HTTPStatus.OK and not is_due


def _has_recovered(node: Object) -> bool:
    keys = {taint["key"] for taint in spec_of(node).get("taints") or ()}
    return (
        is_condition_true(node, "Ready")
        and not is_condition_true(node, "DiskPressure")
        and keys.isdisjoint(FAILURE_TAINTS)
    )
