"""The loop of `watch`: it reads the cluster, does one step, and saves the journal. Repairs precede resizes.

An idle loop waits for an event of a node, and otherwise lists the nodes each `cluster_api.IDLE_S`.
"""

from contextlib import suppress
from dataclasses import replace

from k8sfromscratch.api.registry import LEASE_NAMESPACE, LEASES
from k8sfromscratch.core import objects
from k8sfromscratch.machine_tool.waiting import FOREVER
from k8sfromscratch.provisioning.watch.cluster_api import CutOff
from k8sfromscratch.provisioning.watch.context import Context, Pause
from k8sfromscratch.provisioning.watch.decisions.repairs import Machine, count_witnesses
from k8sfromscratch.provisioning.watch.pools import Pools
from k8sfromscratch.provisioning.watch.repairs import Repairs

RECONNECT_S = 1.0
EVENTS_S = 0.1
"""The shortest time between two lists of an idle loop."""


class Watch:
    def __init__(self, context: Context, spare_s: float) -> None:
        self._context = context
        self._repairs = Repairs(context)
        self._pools = Pools(context, spare_s)
        self._is_cut_off = False

    def run(self) -> None:
        """Ends only with an exception."""
        try:
            for attempt in self._context.clock.repeat(FOREVER, 0):
                attempt.pause_s = self.advance()
        finally:
            self._context.unlock()

    def advance(self) -> float:
        """Returns the pause before the next call."""
        context = self._context
        try:
            pause = self._step(self._read_machines())
            context.save()
            self._publish()
            if pause is not None:
                return pause
            context.unlock()
            context.api.wait_for_nodes()
            return EVENTS_S
        except CutOff as error:
            context.unlock()
            if not self._is_cut_off:
                context.note("cluster", f"no action until an apiserver responds: {error}")
            self._is_cut_off = True
            return RECONNECT_S

    def _read_machines(self) -> list[Machine]:
        context = self._context
        listed = context.site.list_machines()
        nodes = {objects.name(node): node for node in context.api.list_nodes()}
        witnesses = count_witnesses(nodes.values())
        machines = [
            replace(machine, node=nodes.get(machine.name), witnesses=witnesses[machine.name]) for machine in listed
        ]
        if context.journal.repair or any(machine.is_fenced or not machine.is_up for machine in machines):
            leases = {objects.name(lease): lease for lease in context.api.list_objects(LEASES, LEASE_NAMESPACE)}
            machines = [replace(machine, lease=leases.get(machine.name)) for machine in machines]
        if self._is_cut_off:
            context.seen_since_s = context.now_s
            self._is_cut_off = False
        context.note("cluster", f"watching {len(machines)} machines")
        return machines

    def _step(self, machines: list[Machine]) -> Pause:
        context = self._context
        pause = self._repairs.advance(machines)
        if pause is not None or not context.site.can_create:
            return pause
        if not context.is_locked:
            self._repairs.search_for_data(machines)
        return self._pools.advance(machines)

    def _publish(self) -> None:
        """A full etcd rejects the record, and must not stop a repair."""
        context = self._context
        with suppress(CutOff):
            if context.journal.unpublished and context.api.publish(context.journal.unpublished):
                context.journal.unpublished = []
                context.save()
