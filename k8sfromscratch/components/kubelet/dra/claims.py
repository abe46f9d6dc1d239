"""Prepares the devices of ResourceClaims for the pods of this node.

    before the sandbox of a pod      the claim is allocated and reserved for the pod ─► NodePrepareResources
    start of a container             CDI names of the devices in its `resources.claims`
    after the end of the last pod    NodeUnprepareResources

The drivers must accept repeated calls. The file in `/var/lib/kubelet` lists a claim before the first call, so that no device
stays prepared if the kubelet ends at any time.
"""

import asyncio
import logging
from collections import defaultdict
from collections.abc import Callable, Collection
from pathlib import Path

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object, key_of, status_of
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.registry import RESOURCE_CLAIMS
from k8sfromscratch.client import Client
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.components.kubelet.decisions import prepared_claims
from k8sfromscratch.components.kubelet.decisions.prepared_claims import InvalidCheckpoint, PreparedClaim, PreparedDevice
from k8sfromscratch.components.kubelet.dra.drivers import ClaimFailed, DeviceName, DraDrivers
from k8sfromscratch.core import objects
from k8sfromscratch.core.dra.claims import (
    find_claim_names,
    has_allocation,
    is_reserved_for,
    is_template_used,
    uses_claims,
)
from k8sfromscratch.core.dra.extended import find_extended_claim
from k8sfromscratch.linux.durable_files import replace_file

log = logging.getLogger(__name__)

CHECKPOINT = "dra_manager_state"
RECONCILE_S = 60.0
"""Interval at which the kubelet releases the claims of pods that it did not see end. Upstream uses the same value."""


class DraClaims:
    """The claims of all pods of the node. `directory` is /var/lib/kubelet."""

    def __init__(
        self, client: Client, drivers: DraDrivers, directory: Path, find_pods: Callable[[], Collection[str] | None]
    ) -> None:
        """`find_pods` returns the uids of all pods of the node, or None if they are not known yet."""
        self._client, self._drivers, self._path, self._find_pods = client, drivers, directory / CHECKPOINT, find_pods
        self._claims: dict[str, PreparedClaim] = {}
        """By namespace/name."""
        self.on_health: Callable[[str], None] = lambda uid: None
        """Receives the uid of each pod with a device whose health has changed."""
        drivers.on_health = self._note_health
        self._locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        """Held while drivers are called for a claim. A driver that hangs delays no other claim."""

    def load(self) -> None:
        """Reads the claims of the previous kubelet. Must be called before the first pod starts."""
        try:
            self._claims = {claim.key: claim for claim in prepared_claims.decode_claims(self._path.read_bytes())}
        except FileNotFoundError:
            return
        except (OSError, InvalidCheckpoint) as error:
            log.error("cannot read %s, so the claims of running pods are unknown: %s", self._path, error)

    async def run(self) -> None:
        """Releases the claims of pods that were deleted while the kubelet did not run."""
        while True:
            await asyncio.sleep(RECONCILE_S)
            present = self._find_pods()
            used = {uid for claim in self._claims.values() for uid in claim.pods}
            for uid in used - set(present) if present is not None else ():
                try:
                    await self.unprepare(uid)
                except ClaimFailed as error:
                    log.warning("cannot release the claims of the deleted pod %s yet: %s", uid, error)

    async def prepare(self, pod: Object) -> None:
        """Prepares all claims of a pod. Raises ClaimFailed."""
        if not uses_claims(pod):
            return
        found = [
            await self._read_claim(pod, name, is_template_used(pod, e)) for e, name in find_claim_names(pod).items()
        ]
        if extended := find_extended_claim(pod):
            found.append(await self._read_claim(pod, extended, is_created=True))
        for claim in found:
            for driver in claim.drivers:
                self._drivers.get(driver)
        for claim in found:
            async with self._locks[claim.key]:
                await self._prepare_claim(claim, objects.uid(pod))

    async def _read_claim(self, pod: Object, name: str | None, is_created: bool) -> PreparedClaim:
        """Checks that the pod may use the claim. Returns the claim with its drivers, but without devices.

        `is_created` means that the claim was created for this pod.
        """
        if name is None:
            raise ClaimFailed(f'pod "{key_of(pod)}": ResourceClaim not created yet')
        try:
            claim = await self._client.get(RESOURCE_CLAIMS, name, objects.namespace(pod))
        except (ApiError, TransportError) as error:
            raise ClaimFailed(f"fetch ResourceClaim {name}: {error}") from error
        if is_created and not objects.is_controlled_by(claim, pod):
            raise ClaimFailed(f"ResourceClaim {key_of(claim)} was not created for Pod {key_of(pod)} (Pod is not owner)")
        if not is_reserved_for(claim, objects.uid(pod)):
            raise ClaimFailed(
                f"pod {objects.name(pod)} ({objects.uid(pod)}) is not allowed to use ResourceClaim {name}"
                f" ({objects.uid(claim)})"
            )
        if not has_allocation(claim):
            raise ClaimFailed(f"ResourceClaim {name}: not allocated")
        results = status_of(claim)["allocation"]["devices"].get("results") or ()
        drivers: dict[str, tuple[PreparedDevice, ...]] = {result["driver"]: () for result in results}
        return PreparedClaim(objects.uid(claim), objects.namespace(claim), name, drivers=drivers)

    async def _prepare_claim(self, wanted: PreparedClaim, pod_uid: str) -> None:
        claim = self._claims.setdefault(wanted.key, wanted)
        if claim.uid != wanted.uid:
            raise ClaimFailed(
                f"old ResourceClaim with same name {claim.name} and different UID {claim.uid} still exists (previous pod"
                " force-deleted?!)"
            )
        claim.pods.add(pod_uid)
        self._save()
        if not claim.is_prepared:
            for driver in claim.drivers:
                claim.drivers[driver] = await self._drivers.get(driver).prepare(claim)
            claim.is_prepared = True
            self._save()

    async def unprepare(self, pod_uid: str) -> None:
        """Releases the claims of an ended pod. Raises ClaimFailed. Then the caller must try again."""
        for claim in [claim for claim in self._claims.values() if pod_uid in claim.pods]:
            async with self._locks[claim.key]:
                if claim.pods <= {pod_uid}:
                    claim.is_prepared = False
                    for driver in claim.drivers:
                        await self._drivers.get(driver).unprepare(claim)
                    self._claims.pop(claim.key, None)
                claim.pods.discard(pod_uid)
                self._save()
            if claim.key not in self._claims:
                self._locks.pop(claim.key, None)

    def find_of_container(self, pod: Object, container: Object) -> list[tuple[PreparedClaim, str]]:
        """Returns the container's claims, each with the request whose devices it gets, or an empty string for all."""
        found = prepared_claims.find_container_claims(pod, container, self._claims)
        return [(claim, request) for _, request, claim in found]

    def cdi_devices(self, pod: Object, container: Object) -> tuple[str, ...]:
        """Returns the names of the container's devices for the runtime."""
        return prepared_claims.find_cdi_devices(pod, container, self._claims)

    def _note_health(self, devices: Collection[DeviceName]) -> None:
        for claim in self._claims.values():
            if any((driver, device.pool, device.device) in devices for driver, device in claim.find_devices()):
                for uid in claim.pods:
                    self.on_health(uid)

    def describe_health(self, pod: Object) -> dict[str, list[Object]]:
        """Returns `allocatedResourcesStatus` by container: the health of each of its devices."""
        if not uses_claims(pod):
            return {}
        found = {container["name"]: self._describe_container(pod, container) for container in spec.all_containers(pod)}
        return {name: entries for name, entries in found.items() if entries}

    def _describe_container(self, pod: Object, container: Object) -> list[Object]:
        entries = []
        for name, request, claim in prepared_claims.find_container_claims(pod, container, self._claims):
            devices = [
                {
                    "resourceID": device.cdi_devices[0]
                    if device.cdi_devices
                    else f"{driver}/{device.pool}/{device.device}",
                    **self._drivers.health_of(driver, device.pool, device.device),
                }
                for driver, device in claim.find_devices(request)
            ]
            if devices:
                entries.append({"name": name, "resources": devices})
        return entries

    def _save(self) -> None:
        try:
            replace_file(self._path, prepared_claims.encode_claims(self._claims.values()))
        except OSError as error:
            raise ClaimFailed(f"checkpoint ResourceClaim state: {error}") from error
