"""Simulated nodes: they register, renew their leases, and report pods as running without containers.

`kfs up` and simulations use them: one process runs thousands of nodes, with one informer for all pods and a few tasks.
On a virtual-time loop, a run is deterministic.

    informer ─► queue ─► simulated.decisions.SimulatedPod.step ─► status patch; the next step is due at its `wake_at`

Annotations of a pod set its behavior (`decisions.behavior`).

The Python API also adopts the Nodes that clients create. Such a node gets the labels and the status that it lacks, and
runs pods until it is deleted.
"""

import asyncio
import hashlib
import heapq
import ipaddress
import logging
import math
from contextlib import suppress
from dataclasses import field, replace
from datetime import datetime

from k8sfromscratch import KUBERNETES_VERSION
from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.errors import AlreadyExists, ApiError, Conflict, NotFound
from k8sfromscratch.api.objects import (
    Object,
    annotations_of,
    controller_of,
    is_deleting,
    key_of,
    labels_of,
    spec_of,
    status_of,
)
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.pods.resources import is_extended
from k8sfromscratch.api.registry import LEASE_NAMESPACE, LEASES, NODES, PODS
from k8sfromscratch.api.times import format_micro_time, format_time
from k8sfromscratch.client import Client, Informer, Informers, KeyWorker
from k8sfromscratch.client.events import EventRecorder
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.common.records import mutable_record
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.long_work import measure_json, run_sized, set_owner
from k8sfromscratch.components.kubelet.decisions.allocations import Allocations
from k8sfromscratch.components.kubelet.decisions.resize import desired_resources
from k8sfromscratch.components.kubelet.pods.decisions.report import Report
from k8sfromscratch.components.kubelet.pods.decisions.status import build_pod_status
from k8sfromscratch.components.kubelet.pods.decisions.status_patch import build_status_patch
from k8sfromscratch.components.kubelet.pods.disconnected import DisconnectedNodes
from k8sfromscratch.components.kubelet.simulated.decisions.addresses import (
    build_node_address,
    list_pod_ranges,
    list_spare_ranges,
)
from k8sfromscratch.components.kubelet.simulated.decisions.behavior import PREFIX
from k8sfromscratch.components.kubelet.simulated.decisions.pod import SimulatedPod

log = logging.getLogger(__name__)

FAILURES = f"{PREFIX}failures"
SIMULATED = "k8sfromscratch.io/simulated"
"""The label of simulated nodes. With the value `false`, a Node is not adopted."""

LEASE_DURATION_S = 40
LEASE_RENEWAL_S = 10.0
RETRY_S = 1.0
LEASES_PER_TASK = 50
"""A task renews one lease at a time. Its leases stay valid as long as a request takes less than 0.8 s."""

WORKERS_MIN, WORKERS_MAX, NODES_PER_WORKER = 4, 32, 16
"""Tasks that handle the pods of one namespace. The nodes of a large cluster report many pods at the same time."""

LABEL_MAX_CHARACTERS = 63

CAPACITY = {"cpu": "32", "memory": "256Gi", "ephemeral-storage": "256Gi", "pods": "110"}


def simulated_node_names(count: int, prefix: str = "node") -> list[str]:
    return [f"{prefix}-{number}" for number in range(1, count + 1)]


async def run_simulated_nodes(
    client: Client,
    env: Env,
    *,
    count: int,
    name_prefix: str = "node",
    pod_cidr: str | None = None,
    disconnected: DisconnectedNodes | None = None,
    names: set[str] | None = None,
) -> None:
    """Runs the nodes PREFIX-1 to PREFIX-count until canceled. Raises ValueError if their addresses do not suffice.

    Each gets a /24 for its pods, from `pod_cidr` or from `decisions.addresses.find_pod_network`.
    With `names`, also adopts the Nodes that clients create, and keeps their names in this set while they exist.
    """
    ranges = list_pod_ranges(count, None if pod_cidr is None else ipaddress.IPv4Network(pod_cidr))
    nodes = [
        _Node(name, build_node_address(i), pod_range)
        for i, (name, pod_range) in enumerate(zip(simulated_node_names(count, name_prefix), ranges, strict=True))
    ]
    await SimulatedNodes(client, env, nodes, disconnected or DisconnectedNodes(env.clock), names).run()


@mutable_record
class _Node:
    name: str
    ip: str
    range: ipaddress.IPv4Network
    taken: dict[str, str] = field(default_factory=dict)
    """Pod address to pod key."""
    allocations: Allocations = field(default_factory=Allocations)

    def take(self, key: str, wanted: str = "") -> str:
        """Returns an address for the pod: `wanted` if it is free, otherwise the lowest free one. The first address of
        the range is the gateway's.
        """
        if wanted and self.taken.setdefault(wanted, key) == key:
            return wanted
        for number in range(2, self.range.num_addresses - 1):
            ip = str(self.range[number])
            if self.taken.get(ip, key) == key:
                self.taken[ip] = key
                return ip
        raise ValueError(f"no address is left in {self.range} of {self.name}")

    def release(self, key: str) -> None:
        for ip in [ip for ip, holder in self.taken.items() if holder == key]:
            del self.taken[ip]


class SimulatedNodes:
    def __init__(
        self, client: Client, env: Env, nodes: list[_Node], disconnected: DisconnectedNodes, names: set[str] | None
    ) -> None:
        self._client = client
        self._lease_client = client.with_own_slots(max(math.ceil(len(nodes) / LEASES_PER_TASK), 1))
        """Each task has a slot. Real nodes also renew their leases on time, however busy the apiserver is."""
        self._env = env
        self._nodes = {node.name: node for node in nodes}
        self._own = tuple(self._nodes)
        """The nodes that this class registers. All others are adopted."""
        self._names = names
        self._spare_ranges: dict[str, int] | None = None
        self._renewals: dict[str, asyncio.Task[None]] = {}
        """The tasks that renew the leases of adopted nodes."""
        self._tasks = asyncio.TaskGroup()
        self._simulated: dict[str, SimulatedPod] = {}
        self._disconnected = disconnected
        self._deleted_while_disconnected: set[str] = set()
        disconnected.on_return = self._on_return
        self._events = EventRecorder(client, "kubelet", env)
        self._informers = Informers(client, env, is_compact=True)
        self._pods: Informer = self._informers.get(PODS, field_selector="spec.nodeName!=")
        self._node_objects: Informer = self._informers.get(NODES)
        workers = min(max(len(nodes) // NODES_PER_WORKER, WORKERS_MIN), WORKERS_MAX)
        self._pod_worker = KeyWorker("simulated pods", env, self._sync_pod, tasks=workers, expected=(ValueError,))
        self._node_worker = KeyWorker("simulated nodes", env, self._sync_node, tasks=1, expected=(ValueError,))

    async def run(self) -> None:
        for node in self._nodes.values():
            self._node_worker.queue.add(node.name)
        self._node_objects.add_handler(self._on_node)
        async with self._tasks as tasks:
            tasks.create_task(self._informers.run())
            tasks.create_task(self._events.run())
            tasks.create_task(self._node_worker.run())
            numbered, task_count = list(enumerate(self._own)), math.ceil(len(self._own) / LEASES_PER_TASK)
            for first in range(task_count):
                tasks.create_task(self._renew_leases(numbered[first::task_count]))
            await self._informers.wait_synced()
            self._keep_addresses()
            self._pods.add_handler(self._on_pod)
            tasks.create_task(self._pod_worker.run())

    def _on_node(self, old: Object | None, new: Object | None) -> None:
        name = (new or old or {})["metadata"]["name"]
        self._reconnect_replacement(name, old, new)
        if name in self._renewals and (new is None or labels_of(new).get(SIMULATED) == "false"):
            self._release(name)
        elif name in self._nodes:
            if new is not None:
                self._node_worker.queue.add(name)
        elif self._names is not None and new is not None and _is_adoptable(new):
            self._adopt(new, self._names)

    def _reconnect_replacement(self, name: str, old: Object | None, new: Object | None) -> None:
        """Reconnects a disconnected node when a client creates its Node again.

        The deletion alone does not reconnect it, because the node would then register itself.
        """
        is_deleted = old is not None and (new is None or new["metadata"]["uid"] != old["metadata"]["uid"])
        if is_deleted and name in self._disconnected:
            self._deleted_while_disconnected.add(name)
        if new is not None and name in self._deleted_while_disconnected:
            self._deleted_while_disconnected.remove(name)
            self._disconnected.remove(name)

    def _adopt(self, present: Object, names: set[str]) -> None:
        """Starts to simulate a Node that a client has created.

        It keeps its range if that is free. Otherwise it gets the last one, which a start with more nodes does not need.
        """
        name = present["metadata"]["name"]
        if self._spare_ranges is None:
            self._spare_ranges = list_spare_ranges(len(self._own))
        taken = {str(self._nodes[other].range) for other in self._renewals}
        choices = (spec_of(present).get("podCIDR"), *reversed(self._spare_ranges))
        pod_range = next((each for each in choices if each in self._spare_ranges and each not in taken), None)
        if pod_range is None:
            log.error("simulated: the node %s does not run, because no address range is left for its pods", name)
            return
        addresses = status_of(present).get("addresses") or ()
        own_address = build_node_address(self._spare_ranges[pod_range])
        address = next((each["address"] for each in addresses if each["type"] == "InternalIP"), own_address)
        self._nodes[name] = _Node(name, address, ipaddress.IPv4Network(pod_range))
        names.add(name)
        self._renewals[name] = self._tasks.create_task(self._renew_leases([(0, name)]))
        self._on_return(name)

    def _release(self, name: str) -> None:
        """Ends the simulation of an adopted node. `_sync_node` deletes its lease."""
        assert self._names is not None
        self._renewals.pop(name).cancel()
        self._names.remove(name)
        del self._nodes[name]
        self._simulated = {key: each for key, each in self._simulated.items() if each.pod["spec"]["nodeName"] != name}
        self._node_worker.queue.add(name)

    def _on_return(self, name: str) -> None:
        """Reports what has happened on a node while it was disconnected."""
        self._node_worker.queue.add(name)
        for pod in self._pods.store.list():
            if pod["spec"].get("nodeName") == name:
                self._pod_worker.queue.add(key_of(pod))

    def _on_pod(self, old: Object | None, new: Object | None) -> None:
        pod = new or old
        if pod is None or pod["spec"].get("nodeName") not in self._nodes:
            return
        if old is not None and (new is None or new["metadata"]["uid"] != old["metadata"]["uid"]):
            self._forget(old, self._nodes[old["spec"]["nodeName"]])
        if new is None:
            return
        self._pod_worker.queue.add(key_of(new))

    def _keep_addresses(self) -> None:
        """Reserves the addresses that pods had before this process started."""
        for pod in self._pods.store.list():
            node = self._nodes.get(pod["spec"].get("nodeName", ""))
            ip = status_of(pod).get("podIP")
            if node is not None and ip and not spec.is_on_host_network(pod) and not spec.is_terminal(pod):
                node.take(key_of(pod), ip)

    # Nodes

    async def _sync_node(self, name: str) -> None:
        """Registers the node. Reports it ready again if the node lifecycle controller has marked it as lost.

        Makes the extended resources allocatable that a user has added to its capacity.
        """
        node = self._nodes.get(name)
        if node is None:
            with suppress(NotFound):
                await self._client.delete(LEASES, name, LEASE_NAMESPACE)
            return
        if name in self._disconnected:
            return
        present = self._node_objects.store.get(name)
        if present is None:
            try:
                await self._client.create(NODES, self._build_node(node))
            except AlreadyExists:
                present = await self._client.get(NODES, name)
            else:
                return
        if name in self._renewals and SIMULATED not in labels_of(present):
            await self._client.patch(NODES, name, _build_registration(present, self._build_node(node)))
        elif not is_condition_true(present, "Ready") or not _has_kubelet(present):
            patch = _build_report(present, self._build_node(node))
            await self._client.patch(NODES, name, patch, patch_type="strategic", subresource="status")
        elif changes := _find_extended_changes(status_of(present)):
            await self._client.patch(NODES, name, {"status": {"allocatable": changes}}, subresource="status")

    def _build_node(self, node: _Node) -> Object:
        return node_object(node.name, node.ip, str(node.range), self._env.clock.now())

    async def _renew_leases(self, numbered: list[tuple[int, str]]) -> None:
        """Renews the leases of some nodes, each a number and a name, every LEASE_RENEWAL_S. All leases are created at once
        and later renewed at evenly spread times.
        """
        held: dict[str, Object] = {}
        clock, spread_s = self._env.clock, LEASE_RENEWAL_S / max(len(self._own), 1)
        due = [(0.0, number, name) for number, name in numbered]
        while True:
            due_s, number, name = due[0]
            if due_s > clock.monotonic():
                await self._env.sleep(due_s - clock.monotonic(), is_routine=True)
                continue
            try:
                if name not in self._disconnected:
                    is_new = name not in held
                    held[name] = await self._renew(name, held.get(name))
                    delay_s = (number + 1) * spread_s if is_new else LEASE_RENEWAL_S
                else:
                    delay_s = LEASE_RENEWAL_S
            except (ApiError, TransportError) as error:
                held.pop(name, None)
                delay_s = RETRY_S
                log.warning("simulated: lease of %s: %s", name, error)
            heapq.heapreplace(due, (clock.monotonic() + delay_s, number, name))

    async def _renew(self, name: str, held: Object | None) -> Object:
        body = {
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": {"name": name, "namespace": LEASE_NAMESPACE},
            "spec": {
                "holderIdentity": name,
                "leaseDurationSeconds": LEASE_DURATION_S,
                "renewTime": format_micro_time(self._env.clock.now()),
            },
        }
        if held is None:
            try:
                return await self._lease_client.create(LEASES, body)
            except AlreadyExists:
                held = await self._lease_client.get(LEASES, name, LEASE_NAMESPACE)
        return await self._lease_client.update(LEASES, {**body, "metadata": held["metadata"]})

    # Pods

    async def _sync_pod(self, key: str) -> None:
        pod = self._pods.find_latest(key)
        if pod is None:
            self._simulated.pop(key, None)
            return
        node = self._nodes.get(pod["spec"]["nodeName"])
        if node is None or node.name in self._disconnected:
            return
        if spec.is_terminal(pod) and not is_deleting(pod):
            self._forget(pod, node)
            return
        simulated = self._simulated.get(key)
        if simulated is None or simulated.pod["metadata"]["uid"] != pod["metadata"]["uid"]:
            simulated = self._simulated[key] = self._new_pod(pod, node)
        node.allocations.accept(pod)
        if not is_deleting(pod) and node.allocations.needs_resize(pod):
            self._resize(node)
        now = self._env.clock.now()
        set_owner(pod["metadata"]["namespace"])
        step = await run_sized(measure_json(pod), simulated.step, node.allocations.pod(pod), now)
        for reason, message in step.problems.items():
            self._events.event(pod, "Warning", reason, message)
        if is_deleting(pod) and step.report.ended:
            await self._remove(pod, step.report)
            self._forget(pod, node)
            return
        allocated = desired_resources(simulated.pod)
        pending = node.allocations.find_pending(pod["metadata"]["uid"])
        await self._report(pod, replace(step.report, allocated=allocated, pending_resize=pending))
        if step.wake_at is not None:
            self._pod_worker.queue.add_after(key, (step.wake_at - now).total_seconds())

    def _new_pod(self, pod: Object, node: _Node) -> SimulatedPod:
        status = status_of(pod)
        ips = () if spec.is_on_host_network(pod) else (node.take(key_of(pod), status.get("podIP", "")),)
        return SimulatedPod(pod, ips, (node.ip,), self._failed_siblings(pod))

    def _failed_siblings(self, pod: Object) -> int:
        """Returns the number of failed pods with the same controller, if the pod's behavior depends on it."""
        owner = _owner_uid(pod)
        if owner is None or not any(key.startswith(FAILURES) for key in annotations_of(pod)):
            return 0
        pods = self._pods.store.list()
        return sum(1 for each in pods if each["status"].get("phase") == "Failed" and _owner_uid(each) == owner)

    def _resize(self, node: _Node) -> None:
        """Allocates the changed resources of the node's pods, as far as there is room."""
        on_node = (p for p in self._pods.store.list() if p["spec"].get("nodeName") == node.name)
        pods = [p for p in on_node if p["metadata"]["uid"] in node.allocations and not spec.is_terminal(p)]
        present = self._node_objects.store.get(node.name) or self._build_node(node)
        for event in node.allocations.resize(present, pods):
            self._events.event(event.pod, event.type, event.reason, event.message)
            self._pod_worker.queue.add(key_of(event.pod))

    def _forget(self, pod: Object, node: _Node) -> None:
        """Releases the resources of a pod that has ended, for which others may wait."""
        self._simulated.pop(key_of(pod), None)
        node.release(key_of(pod))
        node.allocations.forget(pod["metadata"]["uid"])
        if node.allocations.pending_pods():
            self._resize(node)

    async def _remove(self, pod: Object, report: Report) -> None:
        """Deletes a pod that has ended. A pod with finalizers stays in the API, and its controllers need its phase."""
        try:
            if pod["metadata"].get("finalizers"):
                await self._report(pod, report)
            if pod["metadata"].get("deletionGracePeriodSeconds") != 0:
                meta = pod["metadata"]
                await self._client.delete(PODS, meta["name"], meta["namespace"], uid=meta["uid"], grace_period_s=0)
        except (NotFound, Conflict):
            log.debug("simulated: %s no longer exists", key_of(pod))

    async def _report(self, pod: Object, report: Report) -> None:
        now = self._env.clock.now()
        patch = await run_sized(measure_json(pod), lambda: build_status_patch(pod, build_pod_status(pod, report, now)))
        if patch is None:
            return
        meta = pod["metadata"]
        patch["metadata"] = {"uid": meta["uid"]}
        try:
            written = await self._client.patch(
                PODS, meta["name"], patch, meta["namespace"], patch_type="strategic", subresource="status"
            )
            self._pods.note_write(written)
        except NotFound:
            log.debug("simulated: %s/%s no longer exists", meta["namespace"], meta["name"])


def _is_adoptable(node: Object) -> bool:
    """Returns whether a Node should be simulated. Without the label, it must not have been registered by a kubelet."""
    label = labels_of(node).get(SIMULATED)
    return not _has_kubelet(node) if label is None else label != "false"


def _build_registration(present: Object, default: Object) -> Object:
    """Returns the merge patch that adds the missing labels and the range of pods to an adopted Node."""
    labels = default["metadata"]["labels"] | labels_of(present)
    metadata = {"resourceVersion": present["metadata"]["resourceVersion"], "labels": labels}
    return {"metadata": metadata, "spec": {} if spec_of(present).get("podCIDR") else default["spec"]}


def _has_kubelet(node: Object) -> bool:
    return bool(status_of(node).get("daemonEndpoints", {}).get("kubeletEndpoint", {}).get("Port"))


def _build_report(present: Object, default: Object) -> Object:
    """Returns the strategic merge patch with which a node reports that it is ready. Values that a user has set stay."""
    own, status = status_of(present), default["status"]
    capacity = status["capacity"] | (own.get("capacity") or {})
    kept = {
        "capacity": capacity,
        "allocatable": capacity | (own.get("allocatable") or {}),
        "addresses": own.get("addresses") or status["addresses"],
        "nodeInfo": status["nodeInfo"] | {key: value for key, value in (own.get("nodeInfo") or {}).items() if value},
    }
    return {"metadata": {"resourceVersion": present["metadata"]["resourceVersion"]}, "status": status | kept}


def _find_extended_changes(status: Object) -> dict[str, str | None]:
    """Returns the merge patch with which `allocatable` has the same extended resources as the node's capacity."""
    capacity, allocatable = status.get("capacity") or {}, status.get("allocatable") or {}
    names = filter(is_extended, {**capacity, **allocatable})
    return {name: capacity.get(name) for name in names if capacity.get(name) != allocatable.get(name)}


def _owner_uid(pod: Object) -> str | None:
    owner = controller_of(pod)
    return owner["uid"] if owner is not None else None


def _build_hostname_label(name: str) -> str:
    """Returns a node's name as the value of a label. A long name is cut, and ends with a hash that keeps it unique."""
    if len(name) <= LABEL_MAX_CHARACTERS:
        return name
    suffix = f"-{hashlib.sha256(name.encode()).hexdigest()[:8]}"
    return name[: LABEL_MAX_CHARACTERS - len(suffix)] + suffix


def node_object(name: str, ip: str, pod_cidr: str, now: datetime) -> Object:
    """Returns the Node that the kubelet of a large machine would register."""
    moment = format_time(now)
    healthy = (
        ("MemoryPressure", "False", "KubeletHasSufficientMemory", "kubelet has sufficient memory available"),
        ("DiskPressure", "False", "KubeletHasNoDiskPressure", "kubelet has no disk pressure"),
        ("PIDPressure", "False", "KubeletHasSufficientPID", "kubelet has sufficient PID available"),
        ("Ready", "True", "KubeletReady", "kubelet is posting ready status"),
    )
    conditions = [
        {
            "type": kind,
            "status": status,
            "reason": reason,
            "message": message,
            "lastHeartbeatTime": moment,
            "lastTransitionTime": moment,
        }
        for kind, status, reason, message in healthy
    ]
    labels = {
        "kubernetes.io/hostname": _build_hostname_label(name),
        "kubernetes.io/os": "linux",
        "kubernetes.io/arch": "amd64",
        "beta.kubernetes.io/os": "linux",
        "beta.kubernetes.io/arch": "amd64",
        SIMULATED: "true",
    }
    info = {
        "machineID": "", "systemUUID": "", "bootID": "", "kernelVersion": "simulated", "osImage": "simulated", "containerRuntimeVersion": "simulated://1",
        "kubeletVersion": KUBERNETES_VERSION, "kubeProxyVersion": "", "operatingSystem": "linux", "architecture": "amd64",
    }  # fmt: skip
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": labels},
        "spec": {"podCIDR": pod_cidr, "podCIDRs": [pod_cidr]},
        "status": {
            "capacity": dict(CAPACITY),
            "allocatable": dict(CAPACITY),
            "conditions": conditions,
            "addresses": [{"type": "InternalIP", "address": ip}, {"type": "Hostname", "address": name}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": 10250}},
            "nodeInfo": info,
        },
    }
