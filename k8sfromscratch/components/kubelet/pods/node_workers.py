"""Manages all pods of the node, with one worker for each.

Changes in the API (informer), in the manifests of static pods and in the runtime (PLEG) trigger the workers. PLEG, the pod lifecycle event generator,
lists the runtime's containers (`relist_timer`) and triggers the workers of changed pods. This also works with runtimes that
send no events. The runtime can contain pods that were deleted from the API while the kubelet was down. They get a
worker that ends and removes them. So no other program may use the same runtime.

Static pods start without waiting for the apiserver. If a manifest changes, the new pod starts after the old one with the
same name has ended.
"""

import asyncio
import logging
from collections import Counter
from collections.abc import Iterator, Mapping
from pathlib import Path

from k8sfromscratch.api.objects import Object, key_of
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.pods.static_pods import MIRROR_ANNOTATION, is_mirror_pod, is_static_pod
from k8sfromscratch.component_base.supervision import run_supervised
from k8sfromscratch.components.kubelet.log_files import delete_logs, list_pod_logs
from k8sfromscratch.components.kubelet.log_links import remove_lost_links
from k8sfromscratch.components.kubelet.node.node_pods import NodePods
from k8sfromscratch.components.kubelet.pods.context import Context
from k8sfromscratch.components.kubelet.pods.manifests import Manifests
from k8sfromscratch.components.kubelet.pods.mirror_pods import MirrorPods
from k8sfromscratch.components.kubelet.pods.pod_worker import PodWorker
from k8sfromscratch.components.kubelet.pods.relist_timer import RelistTimer
from k8sfromscratch.core.containers.runtime_state import Container, ContainerState, Ending, PodRuntime
from k8sfromscratch.node_interfaces.cri.interface import PodIdentity, RuntimeFailure

log = logging.getLogger(__name__)


HOUSEKEEPING_S = 60.0
REPLACE_S = 5.0


class Pods:
    """The workers of all pods. `manifests` is None if the node has no static pods."""

    def __init__(self, context: Context, pods: NodePods, manifests: Manifests | None = None) -> None:
        self._context = context
        self._pods = pods
        self._manifests = manifests
        self._knows_static = manifests is None
        """Whether the manifests have been read, so that the runtime's other pods can be removed."""
        self._knows_bound = False
        """Whether each pod of the API has a worker. This is later than `bound.synced`, and the runtime may be listed in
        between.
        """
        self._mirrors = MirrorPods(context.client, context.reporter, pods, self._is_running)
        self._workers: dict[str, PodWorker] = {}
        self._tasks: asyncio.TaskGroup | None = None
        self._seen: dict[str, frozenset[tuple[str, object]]] = {}
        self._relist_timer = RelistTimer(context.runtime.watch_events)
        context.admission.on_resize = self._poke
        context.claims.on_health = self._poke

    async def run(self) -> None:
        """Runs all workers until canceled. Containers keep running. The caller must run the informer."""
        async with asyncio.TaskGroup() as tasks:
            self._tasks = tasks
            tasks.create_task(self._follow_api())
            if self._manifests is not None:
                tasks.create_task(self._manifests.run(self._on_manifests))
            await run_supervised(
                self._context.env,
                "kubelet",
                self._mirrors.run,
                self._relist_timer.run,
                self._watch_runtime,
                self._release_orphans,
            )

    async def _follow_api(self) -> None:
        await self._pods.bound.wait_synced()
        self._pods.bound.add_handler(self._on_pod)
        self._knows_bound = True

    def _knows_all_pods(self) -> bool:
        return self._knows_static and self._knows_bound

    # For the HTTP server

    def objects(self) -> list[Object]:
        """Returns the pods of this node: those of the API as it contains them, and static pods."""
        return [
            self._workers[pod["metadata"]["uid"]].pod
            if is_static_pod(pod) and pod["metadata"]["uid"] in self._workers
            else pod
            for pod in self._pods.list()
        ]

    def find(self, namespace: str, name: str) -> PodWorker | None:
        """Returns the worker of the pod that currently has this name."""
        return next((w for w in self._workers.values() if key_of(w.pod) == f"{namespace}/{name}" and not w.gone), None)

    def count(self) -> int:
        return len(self._workers)

    def runtimes(self) -> list[tuple[Object, PodRuntime]]:
        """Returns each pod with its sandboxes and containers."""
        return [(worker.pod, worker.runtime) for worker in self._workers.values()]

    def probe_results(self) -> Iterator[tuple[Object, str, str, bool, int]]:
        """Yields (pod, name of the container, kind of the probe, success, number of results)."""
        for worker in self._workers.values():
            for result in worker.probes.results():
                yield worker.pod, *result

    def count_containers(self) -> Mapping[str, int]:
        """Returns the number of containers in each state, such as `running`."""
        return Counter(c.state.value for w in self._workers.values() for c in w.runtime.containers)

    def running_containers(self) -> list[Container]:
        return [c for w in self._workers.values() for c in w.runtime.containers if c.state is ContainerState.RUNNING]

    # For the eviction manager

    def active(self) -> dict[str, Object]:
        """Returns the pods that have not ended and must not end, by UID."""
        return {uid: worker.pod for uid, worker in self._workers.items() if worker.is_active}

    def end(self, uid: str, ending: Ending) -> None:
        """Ends a pod, which then has the phase Failed."""
        if uid in self._workers:
            self._workers[uid].end(ending)

    def has_ending_pods(self) -> bool:
        """Returns whether a pod that must end still uses resources."""
        return any(not worker.is_active and not worker.is_released for worker in self._workers.values())

    def uses_resources(self, uid: str) -> bool:
        """Returns whether the pod still has containers, volumes or a cgroup."""
        return uid in self._workers and not self._workers[uid].is_released

    async def remove_dead_containers(self) -> None:
        """Removes all containers that have ended, with their sandboxes if the whole pod has ended.

        Their logs stay. The latest container of a running pod stays, too. Raises RuntimeFailure.
        """
        runtime = self._context.runtime
        for worker in list(self._workers.values()):
            if spec.is_terminal(worker.pod):
                for sandbox in worker.runtime.sandboxes:
                    await runtime.stop_sandbox(sandbox.id)
                    await runtime.remove_sandbox(sandbox.id)
                continue
            for name in {container.name for container in worker.runtime.containers}:
                for container in worker.runtime.history(name)[1:]:
                    if container.state is ContainerState.EXITED:
                        await runtime.remove_container(container.id)

    def _poke(self, uid: str) -> None:
        worker = self._workers.get(uid)
        if worker is not None:
            worker.poke()

    def _is_running(self, key: str) -> bool:
        return any(key_of(worker.pod) == key for worker in self._workers.values())

    # Static pods

    def _on_manifests(self, pods: Mapping[str, Object]) -> None:
        self._pods.static, self._knows_static = pods, True
        for uid, worker in self._workers.items():
            if is_static_pod(worker.pod) and uid not in pods:
                worker.update(None)
        self._start_static()

    def _start_static(self) -> None:
        """Starts the static pods whose names are not in use."""
        for uid, pod in self._pods.static.items():
            if uid not in self._workers and not self._is_running(key_of(pod)):
                self._start(pod, uid)
        self._mirrors.poke()

    def _on_mirror(self, mirror: Object) -> None:
        worker = self._workers.get(mirror["metadata"]["annotations"][MIRROR_ANNOTATION])
        # The author of a pod can write any uid into the annotation.
        if worker is not None and is_static_pod(worker.pod) and key_of(worker.pod) == key_of(mirror):
            worker.update_mirror(mirror)

    # From the API

    def _on_pod(self, old: Object | None, new: Object | None) -> None:
        if new is None or spec.is_terminal(new) or (old is not None and old["spec"] != new["spec"]):
            # The pod may have released resources for which others wait. One worker tries all resizes.
            for uid in self._context.admission.pending_pods()[:1]:
                self._poke(uid)
        if is_mirror_pod(new or {}) or is_mirror_pod(old or {}):
            self._mirrors.poke()
        if old is not None and (new is None or new["metadata"]["uid"] != old["metadata"]["uid"]):
            worker = self._workers.get(old["metadata"]["uid"])
            if worker is not None:
                worker.update(None)
        if new is None:
            return
        if is_mirror_pod(new):
            self._on_mirror(new)
            return
        known = self._workers.get(new["metadata"]["uid"])
        if known is None:
            self._context.admission.expect(new)
            self._start(new, new["metadata"]["uid"])
        else:
            known.update(new)

    def _start(self, pod: Object, uid: str, *, gone: bool = False) -> None:
        assert self._tasks is not None, "pods are only handled while run() runs"
        worker = self._workers[uid] = self._make_worker(pod, gone=gone)
        self._tasks.create_task(self._run(worker, uid))

    def _make_worker(self, pod: Object, *, gone: bool) -> PodWorker:
        worker = PodWorker(self._context, pod, gone=gone)
        mirror = self._pods.find_mirror(pod) if is_static_pod(pod) else None
        if mirror is not None:
            worker.update_mirror(mirror)
        return worker

    async def _run(self, worker: PodWorker, uid: str) -> None:
        """Runs a worker. After an unexpected exception, replaces it, so that the other pods are not affected."""
        while not worker.finished:
            try:
                await worker.run()
            except ExceptionGroup as error:
                log.exception("pod %s: its worker failed and is replaced", key_of(worker.pod))
                self._context.admission.skip(uid)
                self._context.events.event(
                    worker.pod, "Warning", "FailedSync", f"error syncing pod: {error.exceptions[0]}"
                )
                await asyncio.sleep(REPLACE_S)
                worker = self._workers[uid] = self._make_worker(worker.pod, gone=worker.gone)
        self._workers.pop(uid, None)
        self._seen.pop(uid, None)
        self._start_static()

    # From the runtime

    async def _watch_runtime(self) -> None:
        clock, measurements = self._context.env.clock, self._context.measurements
        last_s: float | None = None
        while True:
            began_s = clock.monotonic()
            if last_s is not None:
                measurements.relist_interval_s.observe(began_s - last_s)
            last_s = began_s
            try:
                await self._relist()
            except RuntimeFailure as error:
                log.warning("cannot list the runtime's containers: %s", error)
            measurements.relist_s.observe(took_s := clock.monotonic() - began_s)
            await self._relist_timer.wait(took_s)

    async def _relist(self) -> None:
        found: dict[str, set[tuple[str, object]]] = {}
        owners: dict[str, PodIdentity] = {}
        for owner, sandbox in await self._context.runtime.list_sandboxes():
            owners[owner.uid] = owner
            found.setdefault(owner.uid, set()).add((sandbox.id, sandbox.ready))
        for owner, container in await self._context.runtime.list_containers():
            owners.setdefault(owner.uid, owner)
            found.setdefault(owner.uid, set()).add((container.id, container.state))
        current = {uid: frozenset(parts) for uid, parts in found.items()}
        for uid in current.keys() | self._seen.keys():
            worker = self._workers.get(uid)
            if worker is None:
                if uid in owners and self._knows_all_pods():
                    log.info(
                        "pod %s/%s (%s) does not exist in the API: removing it",
                        owners[uid].namespace,
                        owners[uid].name,
                        uid,
                    )
                    self._start(_pod_from_identity(owners[uid]), uid, gone=True)
            elif current.get(uid) != self._seen.get(uid) and current.get(uid) != _summarize(worker.runtime):
                worker.poke()
        self._seen = current

    async def _release_orphans(self) -> None:
        """Deletes the files and logs of pods that neither the API nor the manifests nor the runtime contain.

        Their processors, memory and devices become available to others.
        """
        while True:
            await asyncio.sleep(HOUSEKEEPING_S)
            if not self._knows_all_pods():
                continue
            for uid in filter(self._is_orphan, self._context.resources.list_pods()):
                self._context.resources.release(uid)
            for uid in filter(self._is_orphan, self._context.volumes.known_pods()):
                try:
                    await self._context.volumes.remove_pod(uid)
                except OSError as error:
                    log.warning("cannot remove the files of deleted pod %s: %s", uid, error)
            try:
                await self._remove_orphaned_logs(Path(self._context.facts.log_root))
            except OSError as error:
                log.warning("cannot find the logs and links of deleted pods: %s", error)

    async def _remove_orphaned_logs(self, log_root: Path) -> None:
        """Removes the logs of orphans, and the links to them. Raises OSError."""
        pod_logs = await asyncio.to_thread(list_pod_logs, log_root)
        for directory, uid in pod_logs.items():
            if self._is_orphan(uid):
                log.info("removing %s, because its pod no longer exists", directory)
                try:
                    await asyncio.to_thread(delete_logs, directory)
                except OSError as error:
                    log.warning("cannot remove the logs of deleted pod %s: %s", uid, error)
        if (links := self._context.log_links) is not None:
            await asyncio.to_thread(remove_lost_links, links, log_root)

    def _is_orphan(self, uid: str) -> bool:
        return uid not in self._workers and uid not in self._seen


def _summarize(runtime: PodRuntime) -> frozenset[tuple[str, object]]:
    """Returns what a worker has observed, in the form of a list's result. A change that it knows needs no further pass."""
    sandboxes = ((sandbox.id, sandbox.ready) for sandbox in runtime.sandboxes)
    return frozenset((*sandboxes, *((container.id, container.state) for container in runtime.containers)))


def _pod_from_identity(owner: PodIdentity) -> Object:
    """Builds a pod from the metadata of its sandbox."""
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"uid": owner.uid, "namespace": owner.namespace, "name": owner.name},
        "spec": {},
    }
