"""Creates the cgroups that contain the pods, and finds those of existing pods. `core.containers.cgroup_tree` defines them."""

import asyncio
import logging

from k8sfromscratch.api.objects import Object
from k8sfromscratch.client import EventRecorder
from k8sfromscratch.components.kubelet.measurements import Measurements
from k8sfromscratch.components.kubelet.node.node_pods import NodePods
from k8sfromscratch.core.containers.cgroup_tree import (
    ROOT,
    find_class_shares,
    is_slice,
    list_container_groups,
    list_possible_groups,
    locate_slice,
    pod_group,
)
from k8sfromscratch.linux import cgroups
from k8sfromscratch.linux.cgroups import GroupLimits
from k8sfromscratch.linux.systemd_slices import apply_slice, remove_slice

log = logging.getLogger(__name__)

UPDATE_S = 60.0
"""Upstream's interval."""


class PodGroups:
    """The groups of pods, and those above them.

    `limits` are those of all pods together, `node` is the object for events. With `uses_systemd`, systemd creates the
    groups.
    """

    def __init__(
        self,
        pods: NodePods,
        limits: GroupLimits,
        events: EventRecorder,
        node: Object,
        measurements: Measurements,
        *,
        uses_systemd: bool = False,
    ) -> None:
        self._pods, self._limits, self._events, self._node = pods, limits, events, node
        self._measurements, self._uses_systemd = measurements, uses_systemd
        self._applied: dict[str, GroupLimits] = {}

    async def run(self) -> None:
        await self._pods.bound.wait_synced()
        while True:
            await self.update()
            await asyncio.sleep(UPDATE_S)

    async def update(self) -> None:
        """Creates missing groups, and adapts the shares to the present pods.

        Does nothing until all pods are known: running ones would lose their share. A failure is only reported, because
        pods can run without these limits.
        """
        if not self._pods.bound.synced:
            return
        try:
            is_first = ROOT not in self._applied
            await self._update()
            if is_first:
                self._events.event(
                    self._node, "Normal", "NodeAllocatableEnforced", "Updated Node Allocatable limit across pods"
                )
        except OSError as error:
            message = f'Failed to update Node Allocatable Limits ["kubepods"]: {error}'
            log.warning("%s", message)
            self._events.event(self._node, "Warning", "FailedNodeAllocatableEnforcement", message)

    async def _update(self) -> None:
        shares = find_class_shares(self._pods.list())
        wanted = {ROOT: self._limits} | {group: GroupLimits(count) for group, count in shares.items()}
        for group, limits in wanted.items():
            if self._applied.get(group) != limits:
                await self._apply(self._place(group), limits, "update" if group in self._applied else "create")
                self._applied[group] = limits

    def choose_group(self, pod: Object) -> str:
        """Returns the group of a pod: the existing one, which an earlier kubelet may have created, or a new one."""
        return find_pod_group(pod) or self._place(pod_group(pod))

    async def create_pod_group(self, pod: Object, limits: GroupLimits) -> None:
        """Creates the group of a pod. The runtime would create it without limits. Raises OSError."""
        await self._apply(self.choose_group(pod), limits, "create")

    async def update_pod_group(self, pod: Object, limits: GroupLimits) -> None:
        """Sets other limits for an existing group. Raises OSError."""
        await self._apply(self.choose_group(pod), limits, "update")

    async def remove_pod_group(self, uid: str) -> None:
        """Removes the group of a pod. Raises OSError if it still contains a process."""
        with self._measurements.measure_group("destroy"):
            for group in list_possible_groups(uid):
                if cgroups.find_group([group]) and is_slice(group):
                    await remove_slice(group.rpartition("/")[2])
                cgroups.remove_group(group)

    def _place(self, group: str) -> str:
        return locate_slice(group) if self._uses_systemd else group

    async def _apply(self, group: str, limits: GroupLimits, operation: str) -> None:
        with self._measurements.measure_group(operation):
            if is_slice(group):
                await apply_slice(group.rpartition("/")[2], limits)
            # On version 1, systemd creates the groups of some controllers only. The limits are the same.
            cgroups.create_group(group, limits)


def find_pod_group(pod: Object) -> str | None:
    """Returns the present group of a pod, or None if it has none."""
    return cgroups.find_group(list_possible_groups(pod["metadata"]["uid"]))


def locate_pod_group(pod: Object) -> str:
    """Returns the group of a pod that runs."""
    return find_pod_group(pod) or pod_group(pod)


def locate_container_group(group: str, container_id: str) -> str:
    """Returns the group of a container. `group` is that of its pod."""
    possible = list_container_groups(group, container_id)
    return possible[0] if len(possible) == 1 else cgroups.find_group(possible) or possible[0]
