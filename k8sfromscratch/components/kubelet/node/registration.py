"""Registers the node, reports its status, and renews its lease.

Two loops run concurrently. The first renews the lease, usually every 10 s. The node lifecycle controller needs nothing
else to know that the node is alive. The second checks the status every 10 s, or every second while the node is not ready. It
writes the status if it has changed, and at least every 5 minutes. Both continue after failures of the API. If the node
object was deleted, it is created again.
"""

import asyncio
import logging
from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import Literal

from k8sfromscratch.api.errors import AlreadyExists, ApiError, NotFound
from k8sfromscratch.api.objects import Object, labels_of, spec_of, status_of
from k8sfromscratch.api.registry import LEASE_NAMESPACE, LEASES, NODES
from k8sfromscratch.api.times import format_micro_time
from k8sfromscratch.client import Client
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.supervision import run_supervised
from k8sfromscratch.components.kubelet.decisions.node_events import list_node_events
from k8sfromscratch.components.kubelet.node import machine
from k8sfromscratch.components.kubelet.node.node_object import (
    NodeFindings,
    NodeSettings,
    build_node,
    build_node_status,
    build_status_patch,
    default_labels,
    has_changed,
)
from k8sfromscratch.core.backoff import pace_s
from k8sfromscratch.core.containers.device_allocations import DeviceCount
from k8sfromscratch.core.node_failures import MACHINE_STATE, RUNNING, STOPPING, choose_lease_s, read_renewal_s
from k8sfromscratch.node_interfaces.cri.interface import Runtime, RuntimeFailure, RuntimeVersion

log = logging.getLogger(__name__)


HEARTBEAT_TIMEOUT_S = 10.0
"""Timeout of one attempt to renew the lease or to report the status. It leaves time for more attempts before the lease
expires.
"""
ANNOUNCEMENT_TIMEOUT_S = 3.0
"""The machine's shutdown waits for this."""
STATUS_CHECK_S = 10.0
STATUS_CHECK_NOT_READY_S = 1.0
STATUS_CHECK_STARTING_S = 0.2
"""Interval until the node is ready for the first time, or until `STARTING_S` has passed. Pods wait for this."""
STARTING_S = 60.0
STATUS_REPORT_S = 300.0
RUNTIME_AWAY_S = 30.0
"""If the runtime does not respond, the node keeps its last status for this time. Containers continue to run while the
runtime restarts, and the node must not lose its pods because of that.
"""
RETRY_S = 1.0


class NodeReporter:
    """Creates the Node object of this kubelet and keeps its status current."""

    def __init__(
        self, client: Client, env: Env, runtime: Runtime, settings: NodeSettings, root: Path, *, register: bool = True
    ) -> None:
        self._client = client.with_own_slots()
        """Has its own slots, so that the requests for pods do not delay the lease."""
        self._env = env
        self._runtime = runtime
        self._settings = settings
        self._root = root
        self._register = register
        self._identity = machine.read_identity()
        self._version: RuntimeVersion | None = None
        self._answered: NodeFindings | None = None
        """The findings of the last successful request to the runtime. `_answered_s` is its time."""
        self._answered_s = 0.0
        self._reported_at: datetime | None = None
        self._written: tuple[Object, Object] | None = None
        """The last status that was sent, and its fields as the apiserver has stored them."""
        self.node: Object | None = None
        """The node as the API last returned it."""
        self.pod_cidr = ""
        self.pressure: tuple[str, ...] = ()
        """The pressure conditions that are true. `set_pressure` changes them."""
        self._devices: Mapping[str, DeviceCount] = {}
        self.is_stopping = False
        """Whether the machine stops, so that the node accepts no pods. `refuse_pods` sets it."""
        self._machine_state = RUNNING
        self._changed = asyncio.Event()
        self.on_event: Callable[[Literal["Normal", "Warning"], str, str], None] = lambda *_: None
        """Called with the type, the reason and the message of each event about the node."""
        self._known: Object | None = None
        """The node after the last report."""

    async def run(self) -> None:
        await run_supervised(self._env, "kubelet", self._keep_status, self._keep_lease)

    def serve_on(self, port: int) -> None:
        """Sets the port of the kubelet's server, if the system has selected it."""
        self._settings = replace(self._settings, port=port)

    def set_pressure(self, conditions: tuple[str, ...]) -> None:
        """Sets the pressure conditions, and reports a change at once, so that the scheduler avoids the node."""
        if conditions != self.pressure:
            self.pressure = conditions
            self._changed.set()

    def set_devices(self, counts: Mapping[str, DeviceCount]) -> None:
        """Sets the number of devices by resource, and reports a change at once."""
        if counts != self._devices:
            self._devices = counts
            self._changed.set()

    def refuse_pods(self) -> None:
        """Reports at once that the node is not ready, because the machine stops."""
        self.is_stopping = True
        self._changed.set()

    async def announce_shutdown(self) -> None:
        """Records in the lease that the silence which follows is no failure."""
        self._machine_state = STOPPING
        patch = {"metadata": {"annotations": {MACHINE_STATE: STOPPING}}}
        try:
            async with asyncio.timeout(ANNOUNCEMENT_TIMEOUT_S):
                await self._client.patch(LEASES, self._settings.name, patch, namespace=LEASE_NAMESPACE)
        except (ApiError, TransportError, TimeoutError) as error:
            log.warning("node %s: cannot announce the shutdown: %s", self._settings.name, str(error) or "no response")

    @property
    def allocatable(self) -> dict[str, str]:
        return dict(status_of(self.node or {}).get("allocatable") or {})

    async def current_node(self) -> Object:
        """Reads the node from the API. Waits until the API answers and the node is registered."""
        while True:
            try:
                self.node = await self._client.get(NODES, self._settings.name)
                return self.node
            except (ApiError, TransportError) as error:
                log.warning("cannot read node %s: %s", self._settings.name, error)
            await asyncio.sleep(RETRY_S)

    async def local_node(self) -> Object:
        """Returns the node as the API last returned it, or as this kubelet will register it."""
        return self.node or build_node(self._settings, await self._find(), self._env.clock.now())

    # Status

    async def _keep_status(self) -> None:
        starting, began_s = True, self._env.clock.monotonic()
        while True:
            pause_s = RETRY_S
            self._changed.clear()
            try:
                asked_s = self._env.clock.monotonic()
                found = await self._find()
                took_s = self._env.clock.monotonic() - asked_s
                async with asyncio.timeout(HEARTBEAT_TIMEOUT_S):
                    await self._report(found)
                ready = found.readiness is not None and found.readiness.runtime and found.readiness.network
                starting = starting and not ready and self._env.clock.monotonic() < began_s + STARTING_S
                pause_s = STATUS_CHECK_S if ready else STATUS_CHECK_STARTING_S if starting else STATUS_CHECK_NOT_READY_S
                pause_s = pace_s(pause_s, took_s)
            except (ApiError, TransportError, TimeoutError) as error:
                log.warning(
                    "node %s: cannot report the status: %s", self._settings.name, str(error) or "request timed out"
                )
            await self._wait_for_change(pause_s)

    async def _wait_for_change(self, pause_s: float) -> None:
        try:
            async with asyncio.timeout(pause_s):
                await self._changed.wait()
        except TimeoutError:
            return

    async def _find(self) -> NodeFindings:
        return replace(
            await self._find_machine(), pressure=self.pressure, is_stopping=self.is_stopping, devices=self._devices
        )

    async def _find_machine(self) -> NodeFindings:
        capacity = machine.read_capacity(self._root)
        try:
            self._version = await self._runtime.version()
            self._answered = NodeFindings(
                self._identity,
                capacity,
                self._version,
                await self._runtime.readiness(),
                images=await self._runtime.images(),
            )
            self._answered_s = self._env.clock.monotonic()
            return self._answered
        except RuntimeFailure as error:
            if self._answered is not None and self._env.clock.monotonic() < self._answered_s + RUNTIME_AWAY_S:
                return replace(self._answered, capacity=capacity)
            return NodeFindings(self._identity, capacity, self._version, None, str(error))

    async def _report(self, found: NodeFindings) -> None:
        now = self._env.clock.now()
        node = stored = await self._get_or_register(found, now)
        old = node.get("status")
        status = build_node_status(self._settings, found, old, now)
        due = self._reported_at is None or now - self._reported_at >= timedelta(seconds=STATUS_REPORT_S)
        if due or (has_changed(status, old) and not self._is_written(status, old)):
            node = await self._client.patch(
                NODES,
                self._settings.name,
                build_status_patch(status, old),
                patch_type="strategic",
                subresource="status",
            )
            self._reported_at, self._written = now, (status, {key: status_of(node).get(key) for key in status})
        for event in list_node_events(self._known, stored, node):
            self.on_event(*event)
        self.node = self._known = node
        await self._note_pod_cidr(node)

    def _is_written(self, status: Object, stored: Object | None) -> bool:
        """Returns whether the last write has sent this status, and nobody has changed its result.

        The two can differ, because the apiserver shortens quantities such as 2097152Ki, and omits empty lists.
        """
        return self._written is not None and not (
            has_changed(status, self._written[0]) or has_changed(self._written[1], stored)
        )

    async def _get_or_register(self, found: NodeFindings, now: datetime) -> Object:
        name = self._settings.name
        try:
            node = await self._client.get(NODES, name)
        except NotFound:
            if not self._register:
                raise
            try:
                node = await self._client.create(NODES, build_node(self._settings, found, now))
                log.info("registered node %s", name)
            except AlreadyExists:
                node = await self._client.get(NODES, name)
        labels = labels_of(node)
        missing = {k: v for k, v in default_labels(self._settings, found.identity).items() if labels.get(k) != v}
        if missing and self._register:
            node = await self._client.patch(NODES, name, {"metadata": {"labels": missing}})
        return node

    async def _note_pod_cidr(self, node: Object) -> None:
        """Sends the node's pod CIDRs to the runtime, separated by commas.

        Some runtimes create their CNI configuration from it, others ignore it.
        """
        spec = spec_of(node)
        pod_cidr = ",".join(spec.get("podCIDRs") or filter(None, [spec.get("podCIDR")]))
        if not pod_cidr or pod_cidr == self.pod_cidr:
            return
        try:
            await self._runtime.set_pod_cidr(pod_cidr)
            self.pod_cidr = pod_cidr
        except RuntimeFailure as error:
            log.warning("node %s: cannot send the pod CIDR to the runtime: %s", self._settings.name, error)

    # Lease

    async def _keep_lease(self) -> None:
        held: Object | None = None
        while True:
            try:
                async with asyncio.timeout(HEARTBEAT_TIMEOUT_S):
                    held = await self._renew(held)
                pause_s = read_renewal_s(held)
            except (ApiError, TransportError, TimeoutError) as error:
                log.warning(
                    "node %s: cannot renew the lease: %s", self._settings.name, str(error) or "request timed out"
                )
                held, pause_s = None, RETRY_S
            await asyncio.sleep(pause_s)

    async def _renew(self, held: Object | None) -> Object:
        name = self._settings.name
        if held is None:
            try:
                held = await self._client.get(LEASES, name, LEASE_NAMESPACE)
            except NotFound:
                return await self._client.create(LEASES, self._lease({"name": name, "namespace": LEASE_NAMESPACE}))
        return await self._client.update(LEASES, self._lease(held["metadata"]))

    def _lease(self, metadata: Object) -> Object:
        """Builds the lease. Its owner is the node, so that it is deleted with the node."""
        if self.node is not None and not metadata.get("ownerReferences"):
            owner = {
                "apiVersion": "v1",
                "kind": "Node",
                "name": self._settings.name,
                "uid": self.node["metadata"]["uid"],
            }
            metadata = {**metadata, "ownerReferences": [owner]}
        metadata = {**metadata, "annotations": {**metadata.get("annotations", {}), MACHINE_STATE: self._machine_state}}
        spec = {
            "holderIdentity": self._settings.name,
            "leaseDurationSeconds": choose_lease_s(self.node or {}),
            "renewTime": format_micro_time(self._env.clock.now()),
        }
        return {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata, "spec": spec}
