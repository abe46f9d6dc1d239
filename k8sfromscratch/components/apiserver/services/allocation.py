"""Allocates the cluster IPs and node ports of Services.

The transaction that writes a Service also creates an object for each of its addresses (IPAddress in networking.k8s.io,
since v1.33) and ports (an internal record). The transaction fails if such an object already exists. Two apiservers can
therefore never allocate the same address, and a crash leaves no incomplete allocation. If the cache of allocated
addresses is out of date, the transaction fails, and the next attempt selects another address. `allocation_loop` repairs
objects that users have deleted or changed.

The addresses come from the ranges of all ServiceCIDRs that are ready. `bootstrap.service_cidr` creates the first one from
--service-cluster-ip-range.

`decisions.needs` defines what a Service needs, and what it keeps after a change.
"""

import ipaddress
import itertools
from collections.abc import Collection, Sequence

import orjson

from k8sfromscratch.api import errors
from k8sfromscratch.api.objects import Object, key_of
from k8sfromscratch.api.registry import IP_ADDRESSES, SERVICE_CIDRS, SERVICES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.times import format_time
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.services.decisions import needs as service_needs
from k8sfromscratch.components.apiserver.services.decisions.allocation_repair import address_labels
from k8sfromscratch.components.apiserver.services.decisions.needs import Needs
from k8sfromscratch.components.apiserver.store import field_labels, keys
from k8sfromscratch.components.apiserver.store.cache import ResourceCache
from k8sfromscratch.components.apiserver.store.catalog import Catalog
from k8sfromscratch.components.apiserver.store.entries import encode
from k8sfromscratch.components.apiserver.store.objects import AllocationChanges, Delete, Write
from k8sfromscratch.core.patch.values import copy_object
from k8sfromscratch.core.protocols.etcd.types import Compare, DeleteOp, PutOp
from k8sfromscratch.core.service_cidrs import Address, Network, has_address, list_open_networks

PORTS_DIRECTORY = "ranges/servicenodeports"
_RANDOM_TRIES = 20
"""The number of random attempts before all ports are tried in order."""


@record
class Ranges:
    """The ranges of the flags.

    `networks` are those of the ServiceCIDR `kubernetes`: one range for each family, with the default family first.
    `ports` includes the first and the last port.
    """

    networks: tuple[Network, ...] = (ipaddress.IPv4Network("10.96.0.0/12"),)
    ports: tuple[int, int] = (30000, 32767)

    @property
    def families(self) -> tuple[str, ...]:
        return tuple(get_family(network) for network in self.networks)

    @property
    def kubernetes_ip(self) -> Address:
        """The first address, which is reserved for the Service `kubernetes`."""
        return self.networks[0].network_address + 1


class Allocations:
    def __init__(self, catalog: Catalog, ranges: Ranges, env: Env) -> None:
        self.ranges = ranges
        self._addresses = catalog.get(IP_ADDRESSES)
        self.ports = catalog.caches.setdefault(PORTS_DIRECTORY, ResourceCache(field_labels.build_field_reader("")))
        self._env = env
        self._service_cidrs = catalog.get(SERVICE_CIDRS).cache
        self._open_networks: tuple[Network, ...] = ()
        self._networks_read_at = -1
        """The change counter of the ServiceCIDRs from which `_open_networks` was read."""

    def for_create(self, resource: Resource, obj: Object) -> Write:
        """Returns the transaction that creates the object.

        Raises Invalid if a requested address is allocated or the range is full.
        """
        if resource != SERVICES:
            return Write(obj)
        return self._build_write(copy_object(obj), None)

    def for_update(self, resource: Resource, obj: Object, old: Object) -> Write:
        if resource != SERVICES:
            return Write(obj)
        return self._build_write(copy_object(obj), old)

    def for_delete(self, resource: Resource, obj: Object) -> Delete:
        if resource != SERVICES:
            return Delete(obj)
        allocations = AllocationChanges()
        self._release(allocations, service_needs.read_allocated(obj))
        return Delete(obj, allocations)

    def _build_write(self, service: Object, stored: Object | None) -> Write:
        allocations = AllocationChanges()
        old = service_needs.read_allocated(stored) if stored is not None else Needs()
        family_error = service_needs.find_family_error(service, self.ranges.families, stored)
        error = family_error or service_needs.find_port_error(service, stored)
        if error is not None:
            field, value, reason = error
            text = orjson.dumps(value).decode()
            raise _build_error(service, field, "FieldValueInvalid", f"Invalid value: {text}: {reason}")
        wanted = service_needs.compute_wanted(service, self.ranges.families, stored)
        addresses = [
            self._select_address(service, family, requested, old.addresses) for family, requested in wanted.addresses
        ]
        service_needs.set_addresses(service, addresses, [family for family, _ in wanted.addresses])
        used_ports: set[int] = {port for _, port in wanted.ports if port}
        for setter, requested in wanted.ports:
            port = requested or self._find_free_port(used_ports)
            used_ports.add(port)
            setter(port)
        now = service_needs.read_allocated(service)
        for address in sorted(now.addresses - old.addresses):
            self._allocate(allocations, self._addresses.storage_key(address), self.build_address(service, address))
        for port in sorted(now.ports - old.ports):
            self._check_port(service, port)
            self._allocate(allocations, build_port_key(str(port)), build_port_record(service, str(port)))
        self._release(allocations, Needs(old.addresses - now.addresses, old.ports - now.ports))
        return Write(service, allocations)

    # Addresses

    def _select_address(self, service: Object, family: str, requested: str, old_addresses: Collection[str]) -> str:
        if requested and service_needs.normalize_address(requested) in old_addresses:
            return requested  # also if the ranges have changed
        if family not in self.ranges.families:
            raise _build_error(
                service,
                "spec.ipFamilies[0]",
                "FieldValueInvalid",
                f'Invalid value: "{family}": not configured on this cluster',
            )
        if not requested:
            return self._find_free_address(family)
        address = ipaddress.ip_address(requested)
        if not any(has_address(network, address) for network in self._list_open_networks(family)):
            reason = "the provided network does not match the current range"
        elif self._addresses.cache.get(str(address)) is not None:
            reason = "provided IP is already allocated"
        else:
            return requested
        raise _build_error(
            service,
            "spec.clusterIPs",
            "FieldValueInvalid",
            f'Invalid value: ["{requested}"]: failed to allocate IP {requested}: {reason}',
        )

    def _find_free_address(self, family: str) -> str:
        """Selects an address of any range, or raises InternalError if all are full."""
        from k8sfromscratch.components.apiserver.services.decisions.address_range import propose_addresses

        networks = self._list_open_networks(family)
        self._env.rng.shuffle(networks)
        for network in networks:
            for address in propose_addresses(network, self._env.rng.randrange):
                if address != self.ranges.kubernetes_ip and self._addresses.cache.get(str(address)) is None:
                    return str(address)
        raise errors.InternalError("failed to allocate a serviceIP: range is full")

    def _list_open_networks(self, family: str) -> list[Network]:
        if self._networks_read_at != self._service_cidrs.changes:
            self._open_networks = list_open_networks(entry.shared() for entry in self._service_cidrs.entries())
            self._networks_read_at = self._service_cidrs.changes
        return [network for network in self._open_networks if get_family(network) == family]

    def build_address(self, service: Object, address: str) -> bytes:
        parent = {
            "resource": "services",
            "namespace": service["metadata"]["namespace"],
            "name": service["metadata"]["name"],
        }
        metadata = {
            "name": address,
            "uid": self._env.uid(),
            "creationTimestamp": format_time(self._env.clock.now()),
            "labels": address_labels(address),
        }
        return encode(
            {
                "apiVersion": IP_ADDRESSES.api_version,
                "kind": IP_ADDRESSES.kind,
                "metadata": metadata,
                "spec": {"parentRef": parent},
            }
        )

    # Ports

    def _find_free_port(self, taken: Collection[int]) -> int:
        first, last = self.ranges.ports
        proposals = (self._env.rng.randint(first, last) for _ in range(_RANDOM_TRIES))
        for port in itertools.chain(proposals, range(first, last + 1)):
            if port not in taken and self.ports.get(str(port)) is None:
                return port
        raise errors.InternalError(f"failed to allocate a nodePort: range {first}-{last} is full")

    def _check_port(self, service: Object, port: int) -> None:
        first, last = self.ranges.ports
        if not first <= port <= last:
            reason = (
                f"Invalid value: {port}: provided port is not in the valid range. The range of valid ports is"
                f" {first}-{last}"
            )
        elif self.ports.get(str(port)) is not None:
            reason = f"Invalid value: {port}: provided port is already allocated"
        else:
            return
        index = next((i for i, p in enumerate(service["spec"].get("ports") or []) if p.get("nodePort") == port), 0)
        raise _build_error(service, f"spec.ports[{index}].nodePort", "FieldValueInvalid", reason)

    # Transaction

    def _allocate(self, allocations: AllocationChanges, key: bytes, value: bytes) -> None:
        allocations.compare.append(Compare(key, "VERSION", "EQUAL", 0))
        allocations.writes.append(PutOp(key, value))

    def _release(self, allocations: AllocationChanges, needs: Needs) -> None:
        allocations.writes += [DeleteOp(self._addresses.storage_key(address)) for address in sorted(needs.addresses)]
        allocations.writes += [DeleteOp(build_port_key(str(port))) for port in sorted(needs.ports)]


def get_family(network: Network) -> str:
    return f"IPv{network.version}"


def parse_networks(texts: Sequence[str]) -> tuple[Network, ...]:
    """Parses the values of --service-cluster-ip-range. Raises ValueError with the flag and the reason."""
    flag = "--service-cluster-ip-range"
    try:
        networks = tuple(ipaddress.ip_network(text, strict=False) for text in texts)
    except ValueError as error:
        raise ValueError(f"{flag}: {error}") from error
    if not 1 <= len(networks) <= 2 or len({network.version for network in networks}) != len(networks):
        raise ValueError(f"{flag}: one range, or one of each IP family, is needed")
    if any(network.num_addresses < 4 for network in networks):
        raise ValueError(f"{flag}: a range needs at least 4 addresses")
    return networks


def build_port_key(port: str) -> bytes:
    return keys.ROOT + f"{PORTS_DIRECTORY}/{port}".encode()


def build_port_record(service: Object, port: str) -> bytes:
    """Returns an internal record. It has the format of an object, so that the watch cache can contain it."""
    owner = key_of(service)
    return orjson.dumps(
        {"apiVersion": "v1", "kind": "NodePortAllocation", "metadata": {"name": port}, "service": owner}
    )


def _build_error(service: Object, path: str, reason: str, message: str) -> errors.Invalid:
    return errors.invalid("Service", service["metadata"]["name"], "", [errors.Cause(reason, message, path)])
