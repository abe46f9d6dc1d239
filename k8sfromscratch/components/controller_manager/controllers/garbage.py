"""Garbage collector: watches all resources that the apiserver serves, and reads owners that the graph does not contain.

Resources that another controller of this process watches share its informer. For all others, only the metadata is
watched.

CustomResourceDefinitions can be added and removed at any time, so discovery runs after each change of one, and
periodically. If a resource is no longer served, or only in another version, its watch ends and its objects are removed
from the graph. They count as unknown, not as deleted.
"""

import asyncio
import logging
from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import Any

from k8sfromscratch.api.errors import ApiError, NotFound
from k8sfromscratch.api.objects import Object, key_of
from k8sfromscratch.api.registry import CUSTOM_RESOURCE_DEFINITIONS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.shapes import OWNERSHIP, find_mismatch
from k8sfromscratch.client import Informer, TransportError
from k8sfromscratch.component_base.supervision import Supervisor
from k8sfromscratch.components.controller_manager.controller import Context, Controller
from k8sfromscratch.components.controller_manager.decisions import garbage_collector
from k8sfromscratch.components.controller_manager.decisions.garbage_collector import OwnerState
from k8sfromscratch.components.controller_manager.decisions.garbage_graph import (
    Graph,
    Node,
    group_kind_of,
    identity_of,
    node_of,
)
from k8sfromscratch.components.controller_manager.discovery import discover
from k8sfromscratch.core.plan import Plan

log = logging.getLogger(__name__)

IGNORED = frozenset({"events", "events.events.k8s.io"})
"""Events are numerous and short-lived, and have no owner."""
NEEDED_VERBS = frozenset({"delete", "list", "watch"})
FAILED_DISCOVERY_RETRY_S = 5.0
SYNC_S = 30.0


class Watches:
    """The ownership graph, and the informers that update it.

    The controller decides after `ready` is set: all resources are in the graph, or `SYNC_S` have passed. A resource that
    cannot be listed, for example because its conversion webhook is down, must not stop the collection of all others.
    The controller reads an owner that is not in the graph from the server before it treats it as missing.
    """

    def __init__(self, context: Context) -> None:
        self.graph = Graph()
        self.ready = asyncio.Event()
        self._context = context
        self._informers: dict[Resource, tuple[Informer, asyncio.Task[None] | None]] = {}
        """Resource -> informer, and its task if the informer is not shared."""
        self._kinds: dict[tuple[str, str], Resource] = {}
        self._changed = asyncio.Event()

    def resource_of(self, reference: Mapping[str, Any]) -> Resource | None:
        """Returns the resource of an owner reference. The reference may contain any version of the group."""
        return self._kinds.get(group_kind_of(reference))

    async def run(self, enqueue: Callable[[str], None]) -> None:
        self._context.informer(CUSTOM_RESOURCE_DEFINITIONS).add_handler(lambda old, new: self._changed.set())
        async with Supervisor(self._context.env, "garbage-collector-controller") as tasks:
            tasks.start("discovery", partial(self._repeat_discovery, tasks, enqueue))
            await tasks.wait()

    async def _repeat_discovery(self, tasks: Supervisor, enqueue: Callable[[str], None]) -> None:
        problems: tuple[str, ...] = ()
        while True:
            earlier = problems
            self._changed.clear()
            try:
                problems = await self._follow_discovery(tasks, enqueue)
            except (ApiError, TransportError) as error:
                problems = (str(error),)
            if problems:
                # The server of an aggregated API often starts a few seconds later than this controller.
                level = logging.WARNING if problems == earlier else logging.INFO
                log.log(level, "cannot read all resources: %s", "; ".join(problems))
            try:
                async with asyncio.timeout(
                    FAILED_DISCOVERY_RETRY_S if problems else self._context.options.gc_discovery_period_s
                ):
                    await self._changed.wait()
            except TimeoutError:
                continue

    async def _follow_discovery(self, tasks: Supervisor, enqueue: Callable[[str], None]) -> tuple[str, ...]:
        """Starts and ends watches. Returns the errors of group versions that could not be read.

        The controller can work without them, since an owner of an unknown kind never counts as deleted.
        """
        served = await discover(self._context.client)
        for resource in () if served.failed else self._informers.keys() - set(served.resources):
            informer, task = self._informers.pop(resource)
            self._kinds.pop((resource.group, resource.kind.lower()), None)
            if task is not None:
                task.cancel()
            for obj in informer.store.list():
                self._enqueue_all(self.graph.forget(obj["metadata"].get("uid")), enqueue)
        for resource in served.resources:
            self._kinds[resource.group, resource.kind.lower()] = resource
            if (
                resource not in self._informers
                and resource.verbs
                and set(resource.verbs) >= NEEDED_VERBS
                and resource.group_resource not in IGNORED
            ):
                self._informers[resource] = self._watch(resource, tasks, enqueue)
        try:
            async with asyncio.timeout(SYNC_S):
                for informer, _ in self._informers.values():
                    await informer.wait_synced()
        except TimeoutError:
            self.ready.set()
            # One of them may no longer be served. The next discovery removes it.
            empty = [
                resource.group_resource for resource, (informer, _) in self._informers.items() if not informer.synced
            ]
            return (*served.failed, f"cannot be listed: {', '.join(empty)}")
        self.ready.set()
        return served.failed

    def _watch(
        self, resource: Resource, tasks: Supervisor, enqueue: Callable[[str], None]
    ) -> tuple[Informer, asyncio.Task[None] | None]:
        shared = self._context.shared.get(resource.group_resource)
        informer = shared or Informer(self._context.metadata_client, resource, self._context.env)

        def on_change(old: Object | None, new: Object | None) -> None:
            if new is not None and shared is None and (mismatch := find_mismatch(new["metadata"], OWNERSHIP)):
                log.info("ignoring %s %s: metadata%s", resource.group_resource, key_of(new), mismatch)
            elif new is not None:
                self._enqueue_all(self.graph.upsert(node_of(resource, new)), enqueue)
            elif old is not None and old["metadata"].get("uid"):
                self._enqueue_all(self.graph.remove(old["metadata"]["uid"]), enqueue)

        informer.add_handler(on_change)
        return informer, (None if shared is not None else tasks.start(resource.group_resource, informer.run))

    @staticmethod
    def _enqueue_all(uids: list[str], enqueue: Callable[[str], None]) -> None:
        for uid in uids:
            enqueue(uid)


def garbage_collector_controller(context: Context) -> Controller:
    watches = Watches(context)
    graph = watches.graph

    async def plan(key: str, now: datetime) -> Plan:
        await watches.ready.wait()
        node = graph.get(key)
        if node is None:
            return Plan()
        states: dict[str, OwnerState] = {}
        events = []
        for reference in () if node.deleting else node.owners:
            uid, state = reference["uid"], await owner_state(node, reference)
            states[uid] = garbage_collector.select_state((state, states.get(uid, state)))
            if state is OwnerState.INVALID or ((meant := graph.get(uid)) is not None and not meant.can_own(node)):
                events.append(garbage_collector.report_invalid_namespace(node, reference))
        result = garbage_collector.plan(node, states, graph.dependents(key))
        # An unknown kind may be served later. No event would trigger another check of this object.
        recheck_s = context.options.gc_discovery_period_s if OwnerState.UNKNOWN in states.values() else None
        return replace(result, steps=(*events, *result.steps), requeue_after_s=recheck_s)

    async def owner_state(node: Node, reference: Mapping[str, Any]) -> OwnerState:
        resource = watches.resource_of(reference)
        if resource is not None and resource.namespaced and node.namespace is None:
            return OwnerState.INVALID
        known = graph.find_owner(node, reference)
        if known is not None:
            return OwnerState.WAITING if known.awaits_dependents else OwnerState.SOLID
        if graph.is_absent(node, reference):
            return OwnerState.ABSENT
        if resource is None:
            log.warning(
                "%s %s/%s: cannot read its owner %s %s",
                node.resource.group_resource,
                node.namespace,
                node.name,
                reference["kind"],
                reference["name"],
            )
            return OwnerState.UNKNOWN
        namespace = node.namespace if resource.namespaced else None
        try:
            live = await context.metadata_client.get(resource, reference["name"], namespace)
        except NotFound:
            live = None
        if live is None or live["metadata"]["uid"] != reference["uid"]:
            graph.mark_absent(identity_of(reference, namespace))
            return OwnerState.ABSENT
        return OwnerState.WAITING if node_of(resource, live).awaits_dependents else OwnerState.SOLID

    def find_namespace(uid: str) -> str:
        node = graph.get(uid)
        return node.namespace or "" if node is not None else ""

    return Controller(
        "garbage-collector-controller",
        plan,
        count_inputs=graph.count_dependents,
        namespace_of=find_namespace,
        background=watches.run,
    )
