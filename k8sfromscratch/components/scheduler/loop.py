"""Scheduling loop: decides for one pod at a time, and binds many pods concurrently.

informers ──► ClusterState (arrays) and Queue ──► pop ──► Nominations.decide ──┬─► node found: count the pod on it at once,
                    ▲                                                     │   then bind it in a separate task
                    └──── a failed bind removes the pod from the node ◄───┤   (first its volumes and devices, then POST pods/binding)
                                                                          └─► no node: update the pod, emit an event,
                                                                              evict pods of lower priority

invariant: the cluster counts each pod in `assumed` on its node. When the informer reports the binding, the pod leaves
`assumed` and stays counted. If the bind fails, the pod leaves both and is scheduled again.
"""

import asyncio
import dataclasses
import logging
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from k8sfromscratch.api.conditions import build_pod_condition, condition_of, with_condition
from k8sfromscratch.api.errors import ApiError, NotFound
from k8sfromscratch.api.objects import Object, is_deleting, key_of, labels_of, status_of
from k8sfromscratch.api.pods.resources import build_reserved_spec
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.api.registry import (
    NAMESPACES,
    NODES,
    POD_DISRUPTION_BUDGETS,
    PODS,
)
from k8sfromscratch.client import Client, EventRecorder, Informers
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.long_work import offload, set_owner
from k8sfromscratch.components.scheduler.decisions.algorithm import Placed, refuse_all
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState
from k8sfromscratch.components.scheduler.decisions.device_filters import (
    PLUGIN,
    DeviceReservation,
    find_idle_claim,
    is_waiting_for_controller,
    needs_devices,
    reserve_devices,
)
from k8sfromscratch.components.scheduler.decisions.disruption_budgets import read_budget
from k8sfromscratch.components.scheduler.decisions.dra.allocator import TIMED_OUT
from k8sfromscratch.components.scheduler.decisions.dra.binding import has_conditions
from k8sfromscratch.components.scheduler.decisions.nominations import Nominations, Refused
from k8sfromscratch.components.scheduler.decisions.preemption import NOT_STARTED
from k8sfromscratch.components.scheduler.decisions.queue import INITIAL_BACKOFF_S, MAX_BACKOFF_S, Change, Queue, Waiting
from k8sfromscratch.components.scheduler.decisions.storage import Reservation
from k8sfromscratch.components.scheduler.decisions.volume_filters import reserve_volumes
from k8sfromscratch.components.scheduler.default_spread import DefaultSpread
from k8sfromscratch.components.scheduler.devices import DeviceBinder, DevicesNotReserved
from k8sfromscratch.components.scheduler.metrics import SchedulerMetrics
from k8sfromscratch.components.scheduler.volumes import VolumeBinder, VolumesNotBound
from k8sfromscratch.core.dra.claims import list_created_claims
from k8sfromscratch.core.dra.effort import ATTEMPT_MAX, SLICE, Effort, Paused
from k8sfromscratch.core.dra.selectors import CostlySelector
from k8sfromscratch.core.scheduling.pod import PodInfo, read_pod
from k8sfromscratch.core.scheduling.profile import DEFAULT_NAME, DEFAULT_PROFILE, Profile

log = logging.getLogger(__name__)

BINDS_MAX = 32
"""Maximum number of concurrent binds. It is enough to hide the apiserver's latency. Each bind needs a connection, whose
TLS handshake takes 3 ms.
"""

BY_CLAIM = "resource-claim"
"""Index of pods by the keys of their ResourceClaims."""


@dataclass(frozen=True, slots=True)
class SchedulerOptions:
    profiles: Sequence[Profile] = (DEFAULT_PROFILE,)
    initial_backoff_s: float = INITIAL_BACKOFF_S
    """Time before the second attempt to schedule a pod. It doubles with each attempt."""
    max_backoff_s: float = MAX_BACKOFF_S


class Scheduler:
    """Schedules the pods that select one of the profiles. `recorders` has one for each, by name."""

    def __init__(
        self,
        client: Client,
        informers: Informers,
        env: Env,
        recorders: Mapping[str, EventRecorder],
        metrics: SchedulerMetrics,
        options: SchedulerOptions,
    ) -> None:
        self._client, self._env, self._recorders, self._metrics = client, env, recorders, metrics
        self._profiles = {profile.name: profile for profile in options.profiles}
        self.cluster = ClusterState()
        self.nominations = Nominations(self.cluster, self._started_at)
        self.queue = Queue(options.initial_backoff_s, options.max_backoff_s)
        self.assumed: dict[str, str] = {}
        self._pods_on_unknown_nodes: dict[str, dict[str, PodInfo]] = {}
        """Pods that are bound to nodes that the scheduler has not seen yet: node -> key -> pod."""
        self._unknown_node_of: dict[str, str] = {}
        self._wake = asyncio.Event()
        self._slots = asyncio.Semaphore(BINDS_MAX)
        self._pods = informers.get(PODS, indexers={BY_CLAIM: _list_claim_keys})
        self._volumes = VolumeBinder(client, informers, self.cluster, self._on_storage)
        self._devices = DeviceBinder(
            client,
            informers,
            self.cluster,
            env.clock,
            self._on_devices,
            lambda: self._move("device-class", _may_use_devices),
            metrics.count_claim,
        )
        self._spread = DefaultSpread(informers)
        self._nodes = informers.get(NODES)
        self._namespaces = informers.get(NAMESPACES)
        self._budgets = informers.get(POD_DISRUPTION_BUDGETS)
        self._nodes.add_handler(self._on_node)
        self._namespaces.add_handler(self._on_namespace)
        self._budgets.add_handler(self._on_budget)
        self._pods.add_handler(self._on_pod)

    async def run(self) -> None:
        """Schedules pods until canceled."""
        informers = (self._nodes, self._namespaces, self._budgets, self._pods, *self._spread.informers)
        for informer in (*informers, *self._volumes.informers, *self._devices.informers):
            await informer.wait_synced()
        async with asyncio.TaskGroup() as tasks:
            while True:
                await self._slots.acquire()
                waiting = await self._next()
                tasks.create_task(self._attempt(waiting), name=f"schedule {waiting.pod.key}")
                await asyncio.sleep(0)  # one decision in each turn of the loop, so that the lease is renewed on time

    # Handlers of the informers

    def _on_node(self, old: Object | None, new: Object | None) -> None:
        if new is None:
            if old is not None:
                name = old["metadata"]["name"]
                row = self.cluster.row_of.get(name)
                if row is not None:
                    for key, pod in self.cluster.pods_on[row].items():
                        if key not in self.nominations:
                            self._park(pod, name)
                self.cluster.remove_node(name)
                self._volumes.check_again()
                self._move("pod-assigned")  # a topology domain may be gone
            return
        has_changed = self.cluster.set_node(new)
        name = new["metadata"]["name"]
        for pod in self._pods_on_unknown_nodes.pop(name, {}).values():
            del self._unknown_node_of[pod.key]
            self.cluster.add_pod(pod, name)
        if old is None:
            self.nominations.node_added(name)
        if has_changed:
            self._move("node")

    def _on_namespace(self, old: Object | None, new: Object | None) -> None:
        if new is not None:
            self.cluster.set_namespace(new["metadata"]["name"], labels_of(new))
        elif old is not None:
            self.cluster.set_namespace(old["metadata"]["name"], None)

    def _on_budget(self, old: Object | None, new: Object | None) -> None:
        shown = new if new is not None else old
        assert shown is not None, "a change has an old or a new object"
        metadata = shown["metadata"]
        self.cluster.set_budget(metadata["namespace"], metadata["name"], read_budget(new) if new is not None else None)

    def _started_at(self, pod: PodInfo) -> str:
        shown = self._pods.store.get(pod.key) or {}
        return status_of(shown).get("startTime") or NOT_STARTED

    def _on_storage(self, claim: str | None) -> None:
        """Handles a change that concerns the pods with this claim, or all pods with claims if `claim` is None."""
        namespace, _, name = (claim or "").partition("/")
        self._move("storage", lambda pod: claim is None or (name in pod.claims and pod.namespace == namespace))

    def _on_devices(self, claim: str | None) -> None:
        """Handles a change that concerns the pods with this ResourceClaim, or all pods with claims if it is None."""
        if claim is None:
            self._move("devices")
            return
        users = self._pods.store.by_index(BY_CLAIM, claim)
        self.queue.move_pods([key_of(pod) for pod in users], "devices", self._now())
        self._wake.set()

    def _on_pod(self, old: Object | None, new: Object | None) -> None:
        shown = new if new is not None else old
        assert shown is not None, "a change has an old or a new object"
        key = key_of(shown)
        if new is None or is_terminal(new):
            self._forget(key)
        elif new["spec"].get("nodeName"):
            if self._is_as_assumed(key, old, new):
                self.queue.remove(key)
                del self.assumed[key]
                self._move("pod-assigned")
            elif (
                key not in self.cluster.pod_row
                or key in self.assumed
                or old is None
                or _relevant_fields(old) != _relevant_fields(new)
            ):
                self._pods.read_sized(read_pod, new, lambda pod: self._count_pod(pod, pod.node_name))
        elif (profile := self._profiles.get(new["spec"].get("schedulerName", DEFAULT_NAME))) is None or is_deleting(
            new
        ):
            self.queue.remove(key)
            self.nominations.remove(key)
        elif key not in self.assumed and (old is None or _relevant_fields(old) != _relevant_fields(new)):
            self._pods.read_sized(lambda obj: read_pod(obj, profile), new, self._queue_pod)

    def _queue_pod(self, pod: PodInfo) -> None:
        if pod.key in self.assumed:
            return  # its previous version was placed while this one was read
        if pod.nominated_node and pod.key not in self.nominations:
            self.nominations.add(pod, pod.nominated_node)  # nominated by an earlier leader
        self.queue.add(pod, self._now())
        self._wake.set()

    def _is_as_assumed(self, key: str, old: Object | None, new: Object) -> bool:
        """Returns whether this is the binding that this scheduler created, so that the pod is already counted."""
        node = new["spec"]["nodeName"]
        if old is None or self.assumed.get(key) != node or key not in self.cluster.pod_row:
            return False
        return _relevant_fields({**old, "spec": {**old["spec"], "nodeName": node}}) == _relevant_fields(new)

    def _forget(self, key: str) -> None:
        self.queue.remove(key)
        self._volumes.cancel(key)
        self.assumed.pop(key, None)
        row = self.cluster.pod_row.get(key)
        self.nominations.remove(key)
        self._unpark(key)
        self.cluster.remove_pod(key)
        if row is not None:
            self.cluster.remove_unused_resources()
            self._move("node-freed")
            self.queue.skip_backoff(self.nominations.list_on_node(row), self._now())  # it may have been their victim

    def _park(self, pod: PodInfo, node: str) -> None:
        """Keeps a pod until its node is known."""
        self._unpark(pod.key)
        self._pods_on_unknown_nodes.setdefault(node, {})[pod.key] = pod
        self._unknown_node_of[pod.key] = node

    def _unpark(self, key: str) -> None:
        if node := self._unknown_node_of.pop(key, None):
            del self._pods_on_unknown_nodes[node][key]
            if not self._pods_on_unknown_nodes[node]:
                del self._pods_on_unknown_nodes[node]

    def _count_pod(self, pod: PodInfo, node: str) -> None:
        self.queue.remove(pod.key)
        self.assumed.pop(pod.key, None)
        self.nominations.remove(pod.key)
        known_row = self.cluster.pod_row.get(pod.key)
        known = None if known_row is None else self.cluster.pods_on[known_row][pod.key]
        if known_row is not None and self.cluster.names[known_row] == node and known == pod:
            return
        if not self.cluster.add_pod(pod, node):
            self._park(pod, node)
        self._move("pod-assigned")
        if known is not None and any(pod.requests.get(name, 0) < amount for name, amount in known.requests.items()):
            self._move("node-freed")

    def _move(self, change: Change, concerns: Callable[[PodInfo], bool] = lambda pod: True) -> None:
        self.queue.move(change, self._now(), concerns)
        self._wake.set()

    def _queue_again(self, pod: PodInfo, plugins: frozenset[str]) -> None:
        """Returns a pod to the queue, and wakes `_next`, which must set a timer for the next attempt."""
        self.queue.failed(pod.key, plugins, self._now())
        self._wake.set()

    # Scheduling one pod

    async def _next(self) -> Waiting:
        while True:
            self._wake.clear()
            waiting = self.queue.pop(self._now())
            self._metrics.show_pending(self.queue.pending())
            if waiting is not None:
                return waiting
            wake_at = self.queue.next_wake()
            delay_s = None if wake_at is None else max(wake_at - self._now(), 0.001)
            timer = None if delay_s is None else self._env.clock.call_later(delay_s, self._wake.set)
            try:
                await self._wake.wait()
            finally:
                if timer is not None:
                    timer.cancel()

    async def _attempt(self, waiting: Waiting) -> None:
        """Decides without awaiting anything, so that decisions never overlap.

        Then binds the pod or reports the failure.
        """
        pod, started = waiting.pod, self._now()
        volumes = devices = None
        try:
            if pod.resource_claims and is_waiting_for_controller(pod, self.cluster.devices):
                self._queue_again(pod, frozenset({PLUGIN}))
            elif pod.key in self.queue.in_flight:
                reserved = self.nominations.node_of(pod.key)
                try:
                    result = self._decide(waiting)
                except Paused as paused:
                    await self._pause(waiting, paused)
                    return
                self._metrics.decide(self._now() - started)
                if reserved not in (
                    "",
                    result.node if isinstance(result, Placed) else self.nominations.node_of(pod.key),
                ):
                    self._move("node-freed")
                if isinstance(result, Placed):
                    self.assumed[pod.key] = result.node
                    volumes = reserve_volumes(pod, self.cluster, result.node) if pod.claims else None
                    devices = (
                        reserve_devices(pod, self.cluster, result.node, self._env.uid)
                        if needs_devices(pod, self.cluster)
                        else None
                    )
                    self.cluster.add_pod(pod, result.node)
                    is_bound = await self._bind_all(pod, result.node, volumes, devices, started)
                    if is_bound and waiting.first_active_at is not None:
                        self._metrics.schedule(waiting.attempts, self._now() - waiting.first_active_at)
                else:
                    await self._refuse(pod, result, started)
        except Exception as error:  # one pod, or an object that it uses, must not stop the scheduling of all others
            log.exception("scheduling %s failed", pod.key)
            if volumes is not None:
                self.cluster.storage.release(volumes)
            if devices is not None:
                self._devices.cancel(devices)
            await self._report_error(pod, f"the scheduler failed: {error!r}; see its log", started)
        finally:
            self._slots.release()

    def _decide(self, waiting: Waiting) -> Placed | Refused:
        """Raises Paused if the search for devices needs more than a slice."""
        pod = waiting.pod
        if waiting.effort >= ATTEMPT_MAX:
            return Refused(refuse_all(self.cluster, PLUGIN, TIMED_OUT), None)
        spread = self._spread.find(pod)
        if pod.profile.default_spread is not None and spread:
            # Constraints of a configuration apply like those of a pod, and can be hard.
            pod, spread = dataclasses.replace(pod, spread=spread), ()
        effort = self.cluster.devices.effort = Effort(SLICE)
        try:
            return self.nominations.decide(pod, tie=self._env.rng.randrange, soft_spread=spread)
        finally:
            waiting.effort += effort.spent
            self.cluster.devices.effort = Effort()

    async def _pause(self, waiting: Waiting, paused: Paused) -> None:
        """Lets other pods go first. Evaluates a costly selector in a thread meanwhile."""
        if isinstance(paused, CostlySelector):
            set_owner(waiting.pod.namespace)
            self._slots.release()
            try:
                result, cost = await offload(paused.evaluate)
            finally:
                await self._slots.acquire()
            paused.remember(result)
            waiting.effort += cost
        if self.queue.waiting.get(waiting.pod.key) is waiting:
            self.queue.resume(waiting.pod.key, self._now())
            self._wake.set()

    async def _bind_all(
        self, pod: PodInfo, node: str, volumes: Reservation | None, devices: DeviceReservation | None, started: float
    ) -> bool:
        """Binds the pod's volumes, writes its devices, and binds the pod. Returns False if it must be scheduled again."""
        if volumes is not None and not await self._bind_volumes(pod, volumes, started):
            if devices is not None:
                self._devices.cancel(devices)
            return False
        if devices is not None and not await self._bind_devices(pod, node, devices, started):
            return False
        is_bound = await self._bind(pod, node, started)
        if not is_bound and devices is not None:
            await self._devices.unreserve(pod, devices.claims)
        return is_bound

    async def _report_error(self, pod: PodInfo, message: str, started: float) -> None:
        """Schedules the pod again, and reports why the attempt failed."""
        self._retry(pod, started)
        if pod.key in self.queue.waiting and not self._is_replaced(pod):
            self._recorders[pod.profile.name].event(_reference(pod), "Warning", "FailedScheduling", message)
            await self._report_unscheduled(pod, {"reason": "SchedulerError", "message": message})

    async def _bind_devices(self, pod: PodInfo, node: str, reservation: DeviceReservation, started: float) -> bool:
        """Writes the pod's ResourceClaims, and waits until drivers have attached devices that are not on the node yet.

        Returns False if the pod must be scheduled again.
        """
        try:
            claims = await self._devices.bind(pod, reservation)
            if any(has_conditions(claim) for claim in claims):
                text = f"waiting for binding conditions for device on node {node}"
                self._recorders[pod.profile.name].event(_reference(pod), "Normal", "BindingConditionsPending", text)
                self._slots.release()
                try:
                    await self._devices.await_conditions(pod, claims)
                finally:
                    await self._slots.acquire()
        except DevicesNotReserved as error:
            await self._report_error(pod, f'running PreBind plugin "{PLUGIN}": {error}', started)
            return False
        return True

    async def _bind_volumes(self, pod: PodInfo, reservation: Reservation, started: float) -> bool:
        """Binds the pod's claims, and waits for new volumes. Returns False if the pod must be scheduled again.

        A slow provisioner delays only its own pods: other pods can use the slot for binding meanwhile.
        """
        self._slots.release()
        try:
            await self._volumes.bind(pod, reservation)
        except VolumesNotBound as error:
            message = f'running PreBind plugin "VolumeBinding": binding volumes: {error}'
            await self._report_error(pod, message, started)
            return False
        finally:
            await self._slots.acquire()
        return True

    async def _bind(self, pod: PodInfo, node: str, started: float) -> bool:
        """Binds the pod to the node. Returns False if it must be scheduled again."""
        binding = {
            "apiVersion": "v1",
            "kind": "Binding",
            "metadata": {"name": pod.name, "namespace": pod.namespace, "uid": pod.uid},
            "target": {"apiVersion": "v1", "kind": "Node", "name": node},
        }
        try:
            await self._client.create(PODS, binding, namespace=pod.namespace, name=pod.name, subresource="binding")
        except (ApiError, TransportError) as error:
            log.warning("binding %s to %s failed: %s", pod.key, node, error)
            if isinstance(error, NotFound) and not self._is_replaced(pod):
                self.queue.remove(pod.key)
            self._retry(pod, started)
            return False
        if not self._is_replaced(pod):
            self.queue.in_flight.discard(pod.key)
        self._recorders[pod.profile.name].event(
            _reference(pod), "Normal", "Scheduled", f"Successfully assigned {pod.namespace}/{pod.name} to {node}"
        )
        self._metrics.attempt(pod.profile.name, "scheduled", self._now() - started)
        return True

    def _retry(self, pod: PodInfo, started: float) -> None:
        """Removes the pod from its node after a failed bind, and schedules it again if it still exists."""
        self._metrics.attempt(pod.profile.name, "error", self._now() - started)
        if self._is_replaced(pod):
            return
        if self.assumed.pop(pod.key, None) is not None:
            self.cluster.remove_pod(pod.key)
            self._move("node-freed")
        self._queue_again(pod, frozenset())

    def _is_replaced(self, pod: PodInfo) -> bool:
        """Returns whether a new pod has the name, as in a StatefulSet. The state under the key then belongs to that pod."""
        shown = self._pods.store.get(pod.key)
        return shown is not None and shown["metadata"]["uid"] != pod.uid

    async def _refuse(self, pod: PodInfo, refused: Refused, started: float) -> None:
        message = refused.message()
        self.cluster.remove_unused_resources()  # the decision has added a column for each resource of the pod
        self._queue_again(pod, refused.failure.plugins)
        self._recorders[pod.profile.name].event(_reference(pod), "Warning", "FailedScheduling", message)
        self._metrics.attempt(pod.profile.name, "unschedulable", self._now() - started)
        await self._report_unscheduled(pod, {"reason": "Unschedulable", "message": message})
        if needs_devices(pod, self.cluster):
            refusals = ((refusal.reason, refusal.rows) for refusal in refused.failure.refusals)
            if (claim := find_idle_claim(pod, self.cluster, refusals)) is not None:
                await self._devices.release(claim)
        if refused.eviction is not None:
            node = self.nominations.node_of(pod.key)
            self._metrics.preempt(len(refused.eviction.victims))
            await asyncio.gather(*(self._evict(victim, pod, node) for victim in refused.eviction.victims))

    async def _report_unscheduled(self, pod: PodInfo, problem: Mapping[str, str]) -> None:
        """Updates the pod's condition and its nominated node."""
        shown = self._pods.find_latest(pod.key)
        if shown is None:
            return
        condition = build_pod_condition(shown, "PodScheduled", "False", self._env.clock.now(), **problem)
        status: Object = {"conditions": with_condition([condition_of(shown, "PodScheduled") or condition], condition)}
        node = self.nominations.node_of(pod.key)
        if node or status_of(shown).get("nominatedNodeName"):
            status["nominatedNodeName"] = node or None
        try:
            written = await self._client.patch(
                PODS, pod.name, {"status": status}, pod.namespace, patch_type="strategic", subresource="status"
            )
            self._pods.note_write(written)
        except NotFound:
            log.debug("%s is gone already", pod.key)
        except (ApiError, TransportError) as error:
            log.warning("reporting that %s cannot be scheduled: %s", pod.key, error)

    async def _evict(self, victim: PodInfo, pod: PodInfo, node: str) -> None:
        log.info("preempting %s on %s for %s", victim.key, node, pod.key)
        shown = self._pods.find_latest(victim.key) or {"metadata": {}}
        message = f"{pod.profile.name}: preempting to accommodate a higher priority pod"
        condition = build_pod_condition(
            shown, "DisruptionTarget", "True", self._env.clock.now(), reason="PreemptionByScheduler", message=message
        )
        patch = {"metadata": {"uid": victim.uid}, "status": {"conditions": [condition]}}
        try:
            written = await self._client.patch(
                PODS, victim.name, patch, victim.namespace, patch_type="strategic", subresource="status"
            )
            self._pods.note_write(written)
            await self._client.delete(PODS, victim.name, victim.namespace, uid=victim.uid)
        except NotFound:
            log.debug("%s is gone already", victim.key)
        except (ApiError, TransportError) as error:
            log.warning("preempting %s on %s for %s: %s", victim.key, node, pod.key, error)
            self.cluster.mark_deleting(victim.key, False)
            self.nominations.remove(pod.key)
        else:
            self._recorders[pod.profile.name].event(
                _reference(victim), "Normal", "Preempted", f"Preempted by pod {pod.uid} on node {node}"
            )

    def _now(self) -> float:
        return self._env.clock.monotonic()


def _relevant_fields(pod: Object) -> tuple[Any, ...]:
    metadata = pod["metadata"]
    claims = status_of(pod).get("resourceClaimStatuses")
    return metadata["uid"], metadata.get("labels"), build_reserved_spec(pod), metadata.get("deletionTimestamp"), claims


def _may_use_devices(pod: PodInfo) -> bool:
    return bool(pod.resource_claims or pod.device_resources)


def _list_claim_keys(pod: Object) -> list[str]:
    return [f"{pod['metadata']['namespace']}/{name}" for name in list_created_claims(pod)]


def _reference(pod: PodInfo) -> Object:
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": pod.name, "namespace": pod.namespace, "uid": pod.uid},
    }
