"""Orders the copies of all local and shared volumes, and records each one in an annotation of its PersistentVolume.

A volume that fails stops no other, and keeps its earlier copies.
"""

import asyncio
import time
from collections.abc import Sequence

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.objects import Object, annotations_of, key_of
from k8sfromscratch.api.registry import PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES, PODS
from k8sfromscratch.api.volume_fields import is_shared
from k8sfromscratch.client import Client
from k8sfromscratch.components.backup.agent.copy_job import Command, Order, Source
from k8sfromscratch.components.backup.agents import Agent
from k8sfromscratch.components.backup.decisions import groups
from k8sfromscratch.components.backup.decisions.groups import Group
from k8sfromscratch.components.backup.destinations import Destinations
from k8sfromscratch.components.backup.errors import BackupError
from k8sfromscratch.core.lifecycle.volume_copies import COPY_ERROR, LAST_COPY, Copy, read_copy
from k8sfromscratch.core.volumes.shared import is_exclusive

COPIES_S = 45 * 60
"""A node that hangs must not delay the next hour's backup. A larger first copy continues in the next run."""
STEP_S = 120
NODES_AT_ONCE = 4
"""The master runs restic for each of them, and can be the only destination."""


class VolumeCopies:
    def __init__(self, client: Client, destinations: Destinations, began_s: float) -> None:
        self._client = client
        self._destinations = destinations
        self._began_s = began_s
        self._deadline_s = time.monotonic() + COPIES_S
        self._slots = asyncio.Semaphore(NODES_AT_ONCE)
        self.problems: list[str] = []
        self.changed: dict[str, Agent] = {}
        """The holder of each repository that this run has tried to add to."""
        self.failed: set[str] = set()
        """The volumes with a problem in this run or in the previous one."""

    async def copy_all(self) -> None:
        """Raises ApiError and TransportError."""
        pods = await self._list_pods()
        master = self._destinations.flags.node_name
        by_node: dict[str, list[Group]] = {}
        for group in groups.group_volumes(await list_volumes(self._client), pods, master):
            if not groups.is_done(group, master, self._began_s):
                by_node.setdefault(group.node, []).append(group)
        await asyncio.gather(*map(self._copy_node, by_node.values()))

    async def _list_pods(self) -> list[Object]:
        pods = (await self._client.list(PODS, transform=_reduce_pod))["items"]
        return [pod for pod in pods if pod["spec"]]

    async def _has_moved(self, group: Group) -> bool:
        """Returns whether a shared volume now has its pods on a node that the copy has not paused."""
        paused = [volume for volume in group.volumes if is_exclusive(volume)]
        pods = await self._list_pods() if paused else []
        return any(groups.list_user_nodes(volume, pods)[:1] not in ([], [group.node]) for volume in paused)

    async def _copy_node(self, own: Sequence[Group]) -> None:
        async with self._slots:
            # Neither a large first copy nor a server that hangs may use up the time of the others.
            for group in sorted(own, key=lambda group: (any(map(is_shared, group.volumes)), _estimate_bytes(group))):
                try:
                    copies, problem = await asyncio.to_thread(self._copy, group)
                except (BackupError, OSError) as error:
                    copies, problem = {}, str(error)
                if copies and await self._has_moved(group):
                    copies, problem = {}, "its pod has started on another node during the copy"
                for volume in group.volumes:
                    await self.record(volume, copies.get(key_of(volume)), problem)

    def _copy(self, group: Group) -> tuple[dict[str, Copy], str]:
        destinations = self._destinations
        if group.node not in destinations.agents:
            raise BackupError(f"{group.node} is not in the cluster file")
        if group.node in destinations.errors:
            raise BackupError(destinations.errors[group.node])
        if (left_s := self._deadline_s - time.monotonic()) <= 0:
            raise BackupError(f"the other volumes have needed all {COPIES_S // 60} minutes of the backup")
        earlier = {key_of(volume): read_copy(volume) for volume in group.volumes}
        holders = {name: destinations.select(group.node, copy.holder if copy else "") for name, copy in earlier.items()}
        commands = {key_of(pod): command for pod in group.pods if (command := groups.find_command(pod))}
        order = Order(
            sources=[self._prepare(holder, name) for name, holder in holders.items()],
            commands=[Command(pod=pod, container_id=found[0], text=found[1]) for pod, found in commands.items()],
            time_s=int(time.time()),
            within_s=left_s,
            is_live=all(map(groups.is_copied_live, group.volumes)),
        )
        self.changed |= holders
        result = destinations.agents[group.node].copy(order)
        if result.stored.keys() != holders.keys():
            return {}, result.problem or f"{group.node} has copied other volumes"
        copies = {}
        for name, stored in result.stored.items():
            holder = "" if destinations.is_bucket else holders[name].name
            repository = f"{destinations.folder}/{name}"
            master = destinations.flags.node_name
            copies[name] = Copy(repository, stored.snapshot, order.time_s, holder, stored.used_bytes, master)
            print(f"copied {name} to {holders[name].name}: {stored.sent_bytes} bytes, pause {result.pause_s:.2f} s")
        return copies, result.problem

    def _prepare(self, holder: Agent, name: str) -> Source:
        destinations = self._destinations
        repository = f"{destinations.folder}/{name}"
        restic = destinations.open_repository(holder, name)
        parent = ""
        if not holder.has_repository(repository):
            if not holder.has_files(repository, "data"):  # restic would refuse the key of an interrupted attempt
                holder.delete_repository(repository)
            restic.initialize(STEP_S)
        else:
            if holder.has_files(repository, "locks"):
                restic.unlock(STEP_S)
            parent = next((each.id for each in reversed(restic.list_snapshots(STEP_S)) if not each.is_draft), "")
        return Source(name=name, login=destinations.build_login(holder, name, is_for_node=True), parent=parent)

    async def record(self, volume: Object, copy: Copy | None, problem: str) -> None:
        if problem or COPY_ERROR in annotations_of(volume):
            self.failed.add(key_of(volume))
        annotations = {COPY_ERROR: problem[:500] or None} | ({LAST_COPY: copy.format()} if copy else {})
        try:
            await self._client.patch(PERSISTENT_VOLUMES, key_of(volume), {"metadata": {"annotations": annotations}})
        except NotFound:
            return  # its claim was deleted meanwhile
        if problem:
            self.problems.append(f"the volume of {groups.name_claim(volume)}: {problem}")


async def list_volumes(client: Client) -> list[Object]:
    """Returns the PersistentVolumes that backups contain."""
    claims = (await client.list(PERSISTENT_VOLUME_CLAIMS))["items"]
    return groups.select_volumes((await client.list(PERSISTENT_VOLUMES))["items"], claims)


def _estimate_bytes(group: Group) -> float:
    return sum(copy.used_bytes if (copy := read_copy(volume)) else float("inf") for volume in group.volumes)


def _reduce_pod(pod: Object) -> Object:
    """A large cluster has many pods without claims."""
    kinds = {kind for volume in pod["spec"].get("volumes") or () for kind in volume}
    return pod if "persistentVolumeClaim" in kinds else {"metadata": {"namespace": "", "name": ""}, "spec": {}}
