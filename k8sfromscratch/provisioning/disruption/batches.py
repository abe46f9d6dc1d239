"""Divides the machines of a rollout into batches: each master alone, and workers as `decisions.batches` allows.

    for batch in iterate_batches(deployment, machines, is_drained=True):
        ...  # disturb `batch.machines`, and wait for their workloads

Each batch is chosen when the previous one has ended, from the workloads as they are then. The batches of a plan are
therefore a forecast.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import groupby
from typing import TYPE_CHECKING

from k8sfromscratch.machine_tool.nodes import must_leave
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine
from k8sfromscratch.provisioning.disruption.decisions.batches import Limits, choose_batch, limit_size, list_limits
from k8sfromscratch.provisioning.disruption.disruption import find_master
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.workloads import Workloads, list_last_nodes
from k8sfromscratch.provisioning.notices import logger
from k8sfromscratch.provisioning.plan import join_machines

if TYPE_CHECKING:
    from k8sfromscratch.provisioning.disruption.decisions.room import Room


@dataclass(frozen=True)
class Batch:
    machines: Sequence[Machine]
    found: Workloads | None = None
    """The workloads from which it was chosen, if they were needed."""


class _Reading:
    """The cluster at one moment. It reads only what a choice needs, and raises StepFailed."""

    def __init__(self, deployment: Deployment, *, is_drained: bool) -> None:
        if (master := find_master(deployment)) is None:
            raise StepFailed("no master is installed")
        self._api = master.remote
        self._lost = {machine.name for machine in deployment.lost}
        self._is_drained = is_drained
        self.found = self._api.read_workloads([])

    @cached_property
    def _limits(self) -> Limits:
        return list_limits(self.found, is_drained=self._is_drained)

    @cached_property
    def _room(self) -> "Room":
        from k8sfromscratch.provisioning.disruption.decisions.room import Room  # numpy loads slowly

        return Room(self._api.list_placement_objects(), must_leave, self._lost)

    def choose(self, names: Sequence[str], size: int) -> list[str]:
        """A node that cannot be drained now comes last, so that it stops no other one."""
        if not self._is_drained:
            return choose_batch(names, size, self._limits)
        last = list_last_nodes(self.found)
        candidates = [name for name in names if name not in last] or names[:1]
        if min(size, len(candidates)) == 1:
            return [candidates[0]]
        self._room.begin_batch()
        return choose_batch(candidates, size, self._limits, self._room.drain)


def _divide(
    deployment: Deployment, machines: Sequence[Machine], read: Callable[[], _Reading], *, is_drained: bool
) -> Iterator[Batch]:
    workers = len(deployment.machines) - len(deployment.masters)
    begun: set[Machine] = set()
    for is_master, group in groupby(machines, lambda machine: machine.is_master):
        waiting = list(group)
        if is_master:
            yield from (Batch([master]) for master in waiting)
            continue
        while waiting := _exclude(waiting, {*begun, *deployment.lost}):
            size = limit_size(deployment.settings.max_batch_size, workers, len(begun.difference(deployment.lost)))
            has_choice = len(waiting) > 1 and (size > 1 or is_drained)
            batch = _choose(waiting, size, read) if has_choice else Batch(waiting[:1])
            begun.update(batch.machines)
            yield batch


def _exclude(machines: Sequence[Machine], others: set[Machine]) -> list[Machine]:
    return [machine for machine in machines if machine not in others]


def _choose(waiting: Sequence[Machine], size: int, read: Callable[[], _Reading]) -> Batch:
    """Without the API, one machine is always safe, and its restart may repair that."""
    by_name = {machine.name: machine for machine in waiting}
    try:
        reading = read()
        return Batch([by_name[name] for name in reading.choose([*by_name], size)], reading.found)
    except StepFailed as error:
        logger.info(f"The workloads cannot be read, so the batch has one machine: {error}")
        return Batch(waiting[:1])


def iterate_batches(deployment: Deployment, machines: Sequence[Machine], *, is_drained: bool) -> Iterator[Batch]:
    """Keeps the order between masters and workers, and skips lost workers."""
    return _divide(deployment, machines, lambda: _Reading(deployment, is_drained=is_drained), is_drained=is_drained)


def forecast_batches(deployment: Deployment, machines: Sequence[Machine], *, is_drained: bool) -> Iterator[Batch]:
    """Returns the batches for a plan, from one reading."""

    def read() -> _Reading:
        return deployment.remember((_Reading, is_drained), lambda: _Reading(deployment, is_drained=is_drained))

    return _divide(deployment, machines, read, is_drained=is_drained)


def note_batches(deployment: Deployment, batches: Sequence[Batch]) -> None:
    """Adds the batches to the plan of a dry run, if there are several."""
    for number, batch in enumerate(batches if len(batches) > 1 else (), start=1):
        names = join_machines(machine.name for machine in batch.machines)
        deployment.report.notes.append(f"batch {number} of {len(batches)}: {names}")
