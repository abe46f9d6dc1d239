"""The surroundings of a control plane: watches that fill caches, and a kubelet that reacts to pods.

Many scenarios share a control plane. Each has a `Space`: its namespace, and the cluster-wide objects whose names begin
with `NAMESPACE.`.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Coroutine, Mapping, Sequence
from typing import Any

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import REPLICA_SETS
from k8sfromscratch.client import Client
from k8sfromscratch.component_base.clock import Clock
from tests.support.oracle.kubelet import Kubelet
from tests.support.oracle.objects import WATCHED, build, container, is_deleted, select

POLL_S = 0.1
ECHOES = 4
"""Number of round trips through the controller manager that must fit into a time without changes."""
ECHO_PAUSE_S = 0.35


class Space:
    """The objects of a scenario, and how the kubelet and the metrics server treat them."""

    def __init__(self) -> None:
        self.objects: defaultdict[str, dict[str, Object]] = defaultdict(dict)
        """Short name of a kind → name → object."""
        self.changed_at_s = 0.0
        self.is_holding = False
        """While it is true, deleted pods do not stop."""
        self.usage: Callable[[Object], Mapping[str, Object] | None] = lambda pod: None
        """Returns the usage of each container of a pod, or None if the pod has no metrics."""
        self.external: Mapping[str, Sequence[str]] = {}
        """The values of each external metric."""

    def observe(self, kind: str, change: str, obj: Object) -> None:
        """Applies an event of a watch."""
        if change == "DELETED" and kind != "event":
            del self.objects[kind][obj["metadata"]["name"]]
        else:
            self.objects[kind][obj["metadata"]["name"]] = obj


class World:
    def __init__(self, client: Client, clock: Clock, spaces: defaultdict[str, Space]) -> None:
        self.client, self.clock, self.spaces, self.kubelet = client, clock, spaces, Kubelet(client, clock)
        self.idle_since_s = float("inf")
        """The controllers have handled all changes before this time. On virtual time, they are never late."""
        self._handled: set[tuple[str, bool]] = set()

    async def watch(self, *, has_events: bool) -> None:
        """Fills the spaces and runs the pods until it is canceled."""
        async with asyncio.TaskGroup() as tasks:
            for kind in WATCHED:
                if kind != "event" or has_events:
                    tasks.create_task(self._watch(kind, tasks.create_task))

    async def _watch(self, kind: str, start: Callable[[Coroutine[Any, Any, None]], object]) -> None:
        await self.client.list(WATCHED[kind], resource_version="0")  # retries until the server's cache is ready
        version = "0"
        while True:
            async for event in self.client.watch(WATCHED[kind], resource_version=version, timeout_s=86400):
                obj, version = event.object, event.object["metadata"]["resourceVersion"]
                if event.type == "BOOKMARK":
                    continue
                space = self.spaces[_find_space(kind, obj)]
                space.observe(kind, event.type, obj)
                if kind != "event" or event.type == "ADDED":
                    space.changed_at_s = self.clock.monotonic()
                if kind == "pod" and event.type != "DELETED" and (work := self._plan_kubelet(space, obj)):
                    start(work)

    def _plan_kubelet(self, space: Space, pod: Object) -> Coroutine[Any, Any, None] | None:
        step = (pod["metadata"]["uid"], is_deleted(pod))
        if step in self._handled or pod["spec"].get("nodeName") not in self.kubelet.nodes:
            return None
        self._handled.add(step)
        if is_deleted(pod):
            return self.kubelet.stop(pod, space.objects["pod"], lambda: space.is_holding)
        return self.kubelet.start(pod)

    async def wait_for_node(self, name: str) -> None:
        """Waits until the controller manager has removed the first taint of a new node."""
        nodes = self.spaces[name.partition(".")[0]].objects["node"]
        while name not in nodes or "node.kubernetes.io/not-ready" in str(nodes[name]["spec"]):
            await asyncio.sleep(POLL_S)

    async def measure_idleness(self) -> None:
        """Maintains `idle_since_s` on real time: changes a ReplicaSet again and again, and waits for its status.

        On a busy machine, the controllers respond late, and the scenarios then wait longer.
        """
        template = {"metadata": {"labels": {"app": "a"}}, "spec": {"containers": [container()]}}
        echo = build("rs", "echo", spec={"replicas": 0, "selector": select(), "template": template})
        self.idle_since_s, sent_at_s = 0.0, [0.0] * ECHOES
        echo = await self.client.create(REPLICA_SETS, echo, namespace="kube-system")
        watched = self.spaces["kube-system"].objects["rs"]
        while True:
            sent_at_s, generation = [*sent_at_s[1:], self.clock.monotonic()], echo["metadata"]["generation"]
            while watched.get("echo", {}).get("status", {}).get("observedGeneration", 0) < generation:
                await asyncio.sleep(POLL_S)
            self.idle_since_s = sent_at_s[0]
            await asyncio.sleep(ECHO_PAUSE_S)
            echo = await self.client.patch(
                REPLICA_SETS, "echo", {"spec": {"minReadySeconds": generation}}, "kube-system"
            )


def _find_space(kind: str, obj: Object) -> str:
    meta = obj["involvedObject"] if kind == "event" else obj["metadata"]
    name = obj["spec"]["nodeName"] if kind == "va" else meta.get("name", "")
    return str(meta.get("namespace") or name.partition(".")[0])
