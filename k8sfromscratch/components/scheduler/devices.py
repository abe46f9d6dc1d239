"""Writes the devices of a pod into its ResourceClaims before the pod is bound, and follows all objects of DRA.

new allocation      add the finalizer, then write `status.allocation` and `status.reservedFor`
allocated claim     write `status.reservedFor`
failed binding      remove the pod from `status.reservedFor`
idle claim          remove `status.allocation`, if its devices keep the pod away from other nodes
extended resources  create the claim first, then write its name into the pod's status. A failed binding deletes the claim
"""

import asyncio
import logging
from collections.abc import Callable, Iterable, Sequence
from functools import partial

from k8sfromscratch.api.errors import ApiError, Conflict
from k8sfromscratch.api.objects import Object, is_deleting, key_of, status_of
from k8sfromscratch.api.registry import DEVICE_CLASSES, DEVICE_TAINT_RULES, PODS, RESOURCE_CLAIMS, RESOURCE_SLICES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.times import format_time
from k8sfromscratch.client import Client, Informers, retry_on_conflict
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState
from k8sfromscratch.components.scheduler.decisions.device_filters import DeviceReservation
from k8sfromscratch.components.scheduler.decisions.dra import binding
from k8sfromscratch.core import objects
from k8sfromscratch.core.dra.claims import FINALIZER, build_consumer, has_allocation, is_reserved_for
from k8sfromscratch.core.dra.extended import find_pod
from k8sfromscratch.core.scheduling.pod import PodInfo

log = logging.getLogger(__name__)

CONDITIONS_POLL_S = 1.0
"""Interval at which the scheduler checks whether drivers have attached devices."""


class DevicesNotReserved(Exception):
    """The pod cannot get its devices on the selected node."""


class DeviceBinder:
    """Fills `cluster.devices`, and writes reservations.

    `on_change` is called after each change that may let a pod run. Its argument is the key of a claim if the change
    concerns only pods with this claim, otherwise None. `on_class` is called for new and changed device classes.
    `count_creation` is called for each claim to create, with the result.
    """

    def __init__(
        self,
        client: Client,
        informers: Informers,
        cluster: ClusterState,
        clock: Clock,
        on_change: Callable[[str | None], None],
        on_class: Callable[[], None],
        count_creation: Callable[[Object, bool], None],
    ) -> None:
        self._client, self._cluster, self._devices = client, cluster, cluster.devices
        self._clock, self._on_change, self._on_new_class = clock, on_change, on_class
        self._count_creation = count_creation
        handlers: dict[Resource, Callable[[Object | None, Object | None], None]] = {
            RESOURCE_CLAIMS: self._on_claim,
            RESOURCE_SLICES: partial(self._on_object, self._devices.put_slice),
            DEVICE_CLASSES: self._on_class,
            DEVICE_TAINT_RULES: partial(self._on_object, self._devices.put_taint_rule),
        }
        self.informers = [informers.get(resource) for resource in handlers]
        for informer, handler in zip(self.informers, handlers.values(), strict=True):
            informer.add_handler(handler)

    def _on_object(self, put: Callable[[str, Object | None], None], old: Object | None, new: Object | None) -> None:
        obj = new or old or {}
        put(objects.name(obj), new)
        if new is not None or obj["kind"] == DEVICE_TAINT_RULES.kind:  # fewer devices or classes help no pod
            self._on_change(None)

    def _on_class(self, old: Object | None, new: Object | None) -> None:
        self._devices.put_class(objects.name(new or old or {}), new)
        self._cluster.cache.nodes_changed()  # the class may provide an extended resource
        if new is not None:
            self._on_new_class()

    def _on_claim(self, old: Object | None, new: Object | None) -> None:
        self._store(key_of(new or old or {}), new)

    def _store(self, key: str, claim: Object | None) -> None:
        """Stores a claim, and reports the change if it can help a pod."""
        old = self._devices.claims.get(key)
        if not self._devices.put_claim(key, claim):
            return
        is_freed = old is not None and has_allocation(old) and (claim is None or not has_allocation(claim))
        if is_freed or (old is not None and claim is None and find_pod(old)):
            self._on_change(None)
        elif claim is not None and (old is None or status_of(old) != status_of(claim)):
            self._on_change(key)

    async def bind(self, pod: PodInfo, reservation: DeviceReservation) -> list[Object]:
        """Writes all claims of the reservation, and returns them. Raises DevicesNotReserved."""
        created, written = None, []
        try:
            for claim in reservation.claims:
                allocation = reservation.allocations.get(objects.uid(claim))
                if find_pod(claim):
                    claim = created = await self._create(claim)
                if allocation is not None or not is_reserved_for(claim, pod.uid):
                    claim = await self._reserve(claim, pod, allocation)
                    self._store(key_of(claim), claim)
                written.append(claim)
            if created is not None:
                await self._record(pod, created, reservation.mappings)
            return written
        except (ApiError, TransportError) as error:
            raise DevicesNotReserved(str(error)) from error
        finally:
            self.cancel(reservation)

    async def await_conditions(self, pod: PodInfo, claims: Sequence[Object]) -> None:
        """Waits until all devices are attached to the node. Raises DevicesNotReserved, and then releases them."""
        deadline = self._clock.monotonic() + pod.profile.device_timeout_s
        try:
            for claim in claims:
                key = key_of(claim)
                while key not in self._devices.claims or not binding.is_attached(self._devices.claims[key]):
                    if self._clock.monotonic() >= deadline:
                        raise binding.BindingFailed(f"claim {objects.name(claim)} binding timeout")
                    await asyncio.sleep(CONDITIONS_POLL_S)
        except binding.BindingFailed as error:
            await self.unreserve(pod, claims)
            for claim in filter(binding.has_conditions, claims):
                await self._release_unused(claim)
            raise DevicesNotReserved(str(error)) from error

    async def _release_unused(self, claim: Object) -> None:
        try:
            present = await self._client.get(RESOURCE_CLAIMS, objects.name(claim), objects.namespace(claim))
        except (ApiError, TransportError) as error:
            log.warning("reading %s: %s", key_of(claim), error)
            return
        if not status_of(present).get("reservedFor"):
            await self.release(present)

    def cancel(self, reservation: DeviceReservation) -> None:
        """Ends a reservation: its devices are free, except those that are written."""
        for claim in reservation.claims:
            if objects.uid(claim) in reservation.allocations:
                self._devices.end_allocation(claim)

    async def _create(self, claim: Object) -> Object:
        """Creates the claim for the extended resources of a pod."""
        metadata = {key: value for key, value in claim["metadata"].items() if key not in ("uid", "name")}
        try:
            created = await self._client.create(RESOURCE_CLAIMS, {**claim, "metadata": metadata})
        except (ApiError, TransportError):
            self._count_creation(claim, False)
            raise
        self._count_creation(claim, True)
        self._store(key_of(created), created)
        return created

    async def _record(self, pod: PodInfo, claim: Object, mappings: Sequence[Object]) -> None:
        """Tells the kubelet which devices of the claim belong to which containers."""
        status = {"resourceClaimName": objects.name(claim), "requestMappings": list(mappings)}
        patch = {"metadata": {"uid": pod.uid}, "status": {"extendedResourceClaimStatus": status}}
        await self._client.patch(PODS, pod.name, patch, pod.namespace, subresource="status")

    async def _reserve(self, claim: Object, pod: PodInfo, allocation: Object | None) -> Object:
        """Writes the claim. Returns the stored object."""
        key, namespace, name = key_of(claim), objects.namespace(claim), objects.name(claim)
        present = claim

        async def attempt() -> Object:
            nonlocal present
            if is_deleting(present) or objects.uid(present) != objects.uid(claim):
                raise DevicesNotReserved(f"claim {key} got deleted in the meantime")
            if allocation is not None and has_allocation(present):
                raise DevicesNotReserved(f"claim {key} got allocated elsewhere in the meantime")
            try:
                if allocation is not None and FINALIZER not in objects.finalizers(present):
                    changed = objects.copy_with(present)
                    changed["metadata"]["finalizers"] = [*objects.finalizers(present), FINALIZER]
                    present = await self._client.update(RESOURCE_CLAIMS, changed)
                status = {**status_of(present)}
                if allocation is not None:
                    status["allocation"] = {**allocation, "allocationTimestamp": format_time(self._clock.now())}
                if not is_reserved_for(present, pod.uid):
                    consumer = build_consumer(pod.name, pod.uid)
                    status["reservedFor"] = [*(status.get("reservedFor") or ()), consumer]
                return await self._client.update(RESOURCE_CLAIMS, {**present, "status": status}, subresource="status")
            except Conflict:
                present = await self._client.get(RESOURCE_CLAIMS, name, namespace)
                raise

        return await retry_on_conflict(attempt)

    async def unreserve(self, pod: PodInfo, claims: Iterable[Object]) -> None:
        """Removes the pod from its claims after a failed binding. They keep their devices for the next attempt."""
        for claim in claims:
            if find_pod(claim):
                continue  # the next attempt deletes it, see `release`
            entry = {"$patch": "delete", "uid": pod.uid}
            patch = {"metadata": {"uid": objects.uid(claim)}, "status": {"reservedFor": [entry]}}
            try:
                await self._client.patch(
                    RESOURCE_CLAIMS,
                    objects.name(claim),
                    patch,
                    objects.namespace(claim),
                    patch_type="strategic",
                    subresource="status",
                )
            except (ApiError, TransportError) as error:
                log.warning("removing the reservation of %s for %s: %s", key_of(claim), pod.key, error)

    async def release(self, claim: Object) -> None:
        """Removes the allocation of an idle claim, so that the claim can get devices on another node.

        Deletes a claim for extended resources, because another node may need another one.
        """
        if find_pod(claim):
            await self._delete(claim)
            return
        status = {
            key: value for key, value in status_of(claim).items() if key not in ("allocation", "devices", "reservedFor")
        }
        try:
            changed = await self._client.update(RESOURCE_CLAIMS, {**claim, "status": status}, subresource="status")
        except (ApiError, TransportError) as error:
            log.warning("removing the allocation of %s: %s", key_of(claim), error)
        else:
            self._store(key_of(claim), changed)

    async def _delete(self, claim: Object) -> None:
        changed = objects.copy_with(claim)
        changed["metadata"]["finalizers"] = [name for name in objects.finalizers(claim) if name != FINALIZER]
        try:
            await self._client.update(RESOURCE_CLAIMS, changed)
            await self._client.delete(RESOURCE_CLAIMS, objects.name(claim), objects.namespace(claim))
        except (ApiError, TransportError) as error:
            log.warning("deleting %s: %s", key_of(claim), error)
