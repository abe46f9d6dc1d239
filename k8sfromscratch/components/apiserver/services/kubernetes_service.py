"""Maintains the Service `kubernetes` in the namespace `default`. Pods use it to reach the apiservers.

Each apiserver writes a key /registry/masterleases/ADDRESS with a lease and renews the lease. The endpoints of the Service
are the addresses of all these keys. If an apiserver dies, its lease expires, etcd deletes the key, and the watch of the
other apiservers reports that. No apiserver needs a list of the others.

Source: pkg/controlplane/reconcilers/lease.go.
"""

import asyncio
import logging
from ipaddress import ip_address

import orjson

from k8sfromscratch.api.errors import AlreadyExists, ApiError, Conflict
from k8sfromscratch.api.objects import Object, labels_of
from k8sfromscratch.api.registry import ENDPOINT_SLICES, ENDPOINTS, SERVICES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import Client
from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.components.apiserver.store import keys
from k8sfromscratch.components.apiserver.store.catalog import CacheView
from k8sfromscratch.core.network.families import name_family
from k8sfromscratch.core.network.service_endpoints import SERVICE_NAME_LABEL
from k8sfromscratch.core.protocols.etcd.types import DeleteOp, PutOp, RangeOp, prefix_end
from k8sfromscratch.storage.interface import LeaseNotFound, Storage, StorageError

log = logging.getLogger(__name__)


NAME, NAMESPACE = "kubernetes", "default"
PORT = 443
_LEASES = keys.ROOT + b"masterleases/"
# An apiserver that died remains an endpoint for at most this time. The value is upstream's.
_LEASE_TTL_S = 15
_PERIOD_S = 10.0


class KubernetesService:
    def __init__(
        self, storage: Storage, view: CacheView, client: Client, clock: Clock, cluster_ip: str, address: str, port: int
    ) -> None:
        """`cluster_ip` is the Service's address; `address` and `port` are where clients reach this apiserver."""
        self._storage, self._view, self._client, self._clock = storage, view, client, clock
        self._cluster_ip = cluster_ip
        self._address = address
        self._port = port
        self._key = _LEASES + address.encode()
        self._lease = 0
        self._is_corrected = False
        self._changed = asyncio.Event()
        """Set when the address of another apiserver is added or removed."""

    async def keep(self) -> None:
        """Creates or corrects the Service and its endpoints once. Logs errors, because `run` tries again."""
        try:
            await self._ensure_service(correct=not self._is_corrected)
            self._is_corrected = True
            await self._reconcile()
        except (ApiError, StorageError) as error:
            log.warning("cannot update the endpoints of the Service kubernetes: %s", error)

    async def run(self) -> None:
        """Maintains the Service until it is canceled. Then removes this apiserver from the endpoints."""
        try:
            while True:
                timer = self._clock.call_later(_PERIOD_S, self._changed.set, is_routine=True)
                try:
                    await self._changed.wait()
                finally:
                    timer.cancel()
                self._changed.clear()
                await self.keep()
        finally:
            await self._leave()

    async def follow(self) -> None:
        """Wakes `run` when another apiserver starts or ends. If the watch fails, `run` still checks periodically."""
        while True:
            try:
                async for batch in self._storage.watch(_LEASES, prefix_end(_LEASES)):
                    if batch.events:
                        self._changed.set()
            except StorageError as error:
                log.debug("the watch on the other apiservers failed, trying again: %s", error)
            await asyncio.sleep(_PERIOD_S)

    async def _leave(self) -> None:
        self._lease = 0  # if `run` is started again, it writes the key again
        try:
            await self._storage.txn([], [DeleteOp(self._key)])
            await self._write_endpoints(await self._addresses())
        except (ApiError, StorageError) as error:
            log.info("this apiserver remains an endpoint until its lease expires: %s", error)

    async def _ensure_service(self, *, correct: bool) -> None:
        """Creates the Service if it does not exist. Corrects its type and ports if `correct` is set.

        Each apiserver corrects it only once, at its start. Otherwise, apiservers with different ports would overwrite it
        again and again.
        """
        ports = [{"name": "https", "protocol": "TCP", "port": PORT, "targetPort": self._port}]
        present = self._view.get(SERVICES, NAME, NAMESPACE)
        if present is not None:
            spec = present["spec"]
            if correct and (spec.get("type") != "ClusterIP" or spec.get("ports") != ports):
                await self._correct({**present, "spec": {**spec, "type": "ClusterIP", "ports": ports}})
            return
        service: Object = {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {
                "name": NAME,
                "namespace": NAMESPACE,
                "labels": {"component": "apiserver", "provider": "kubernetes"},
            },
            "spec": {
                "type": "ClusterIP",
                "clusterIP": self._cluster_ip,
                "ports": ports,
            },
        }
        try:
            await self._client.create(SERVICES, service)
        except AlreadyExists:
            return

    async def _correct(self, service: Object) -> None:
        try:
            await self._client.update(SERVICES, service)
        except Conflict:
            return  # the next call of `keep` tries again

    async def _reconcile(self) -> None:
        await self._renew()
        await self._write_endpoints(await self._addresses())

    async def _renew(self) -> None:
        storage = self._storage
        if self._lease:
            try:
                await storage.lease_keep_alive(self._lease)
                return
            except LeaseNotFound:
                log.info("the lease of this apiserver's endpoint expired, creating a new one")
        self._lease = await storage.lease_grant(_LEASE_TTL_S)
        value = orjson.dumps(
            {"kind": "Endpoints", "apiVersion": "v1", "subsets": [{"addresses": [{"ip": self._address}]}]}
        )
        await storage.txn([], [PutOp(self._key, value, lease=self._lease)])

    async def _addresses(self) -> list[str]:
        found = await self._storage.range(RangeOp(key=_LEASES, range_end=prefix_end(_LEASES), keys_only=True))
        addresses = sorted(kv.key[len(_LEASES) :].decode() for kv in found.kvs)
        # Endpoints must not contain loopback addresses: a pod would connect to itself.
        return [address for address in addresses if not ip_address(address).is_loopback]

    async def _write_endpoints(self, addresses: list[str]) -> None:
        ports = [{"name": "https", "port": self._port, "protocol": "TCP"}]
        subsets = [{"addresses": [{"ip": address} for address in addresses], "ports": ports}] if addresses else []
        await self._ensure(ENDPOINTS, {"subsets": subsets}, {"endpointslice.kubernetes.io/skip-mirror": "true"})
        await self._ensure(
            ENDPOINT_SLICES,
            {
                "addressType": name_family(self._address),
                "endpoints": [{"addresses": [address], "conditions": {"ready": True}} for address in addresses],
                "ports": ports,
            },
            {SERVICE_NAME_LABEL: NAME},
        )

    async def _ensure(self, resource: Resource, content: Object, labels: dict[str, str]) -> None:
        """Creates the object `kubernetes` of a resource, or updates it if `content` differs."""
        client = self._client
        present = self._view.get(resource, NAME, NAMESPACE)
        wanted: Object = {
            "apiVersion": resource.api_version,
            "kind": resource.kind,
            "metadata": {"name": NAME, "namespace": NAMESPACE, "labels": labels},
        }
        try:
            if present is None:
                await client.create(resource, wanted | content)
            elif any(present.get(key, []) != value for key, value in content.items()):
                metadata = {**present["metadata"], "labels": {**labels_of(present), **labels}}
                await client.update(resource, {**present, **content, "metadata": metadata})
        except (AlreadyExists, Conflict):
            return  # another apiserver has changed it; the next call of `keep` compares it again
