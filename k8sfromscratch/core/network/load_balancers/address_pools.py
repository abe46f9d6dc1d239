"""Pools of addresses for Services of type LoadBalancer, and the choice of an address for a Service.

The configuration has the format of MetalLB's ConfigMap:

    address-pools:
    - name: default
      protocol: layer2
      addresses: [192.0.2.200-192.0.2.250, 2001:db8::200-2001:db8::250]

A Service can request an address with `spec.loadBalancerIP` or with MetalLB's annotation `loadBalancerIPs`, and a pool
with the annotation `address-pool`. Without them, it gets the lowest free address of the first pool that has one. A
dual-stack Service gets an address of each family.
`components.controller_manager.decisions.services.service_lb` writes the address into the Service.
"""

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address
from itertools import chain, islice
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, Field

from k8sfromscratch.api.objects import annotations_of
from k8sfromscratch.core.configuration import ConfigurationError
from k8sfromscratch.core.configuration_model import ConfigurationModel
from k8sfromscratch.core.network.address_ranges import AddressRange
from k8sfromscratch.core.network.families import get_version, parse_address, parse_network, select_family

ADDRESS_ANNOTATIONS = ("metallb.io/loadBalancerIPs", "metallb.universe.tf/loadBalancerIPs")
POOL_ANNOTATIONS = ("metallb.io/address-pool", "metallb.universe.tf/address-pool")


class Refused(Exception):
    """No address can be assigned to the Service. The message is for its owner."""


def _read_range(text: str) -> str:
    parse_range(text)
    return text


class AddressPool(ConfigurationModel):
    """One pool. Its ranges are networks or `FIRST-LAST`."""

    name: Annotated[str, Field(min_length=1)]
    protocol: Literal["layer2"] = "layer2"
    addresses: Annotated[list[Annotated[str, AfterValidator(_read_range)]], Field(min_length=1)]
    auto_assign: Annotated[bool, Field(alias="auto-assign")] = True
    """If it is false, only Services that request the pool or one of its addresses get an address of it."""

    def list_addresses(self, version: int) -> Iterator[str]:
        """Yields the addresses of one IP family, 4 or 6. There can be very many."""
        read = IPv4Address if version == 4 else IPv6Address
        for each in map(parse_range, self.addresses):
            if each.version == version:
                yield from map(str, map(read, range(each.first, each.last + 1)))

    def __contains__(self, address: str) -> bool:
        try:
            found = parse_address(address)
        except ValueError:
            return False
        ranges = map(parse_range, self.addresses)
        return any(each.version == found.version and each.first <= int(found) <= each.last for each in ranges)


class AddressPools(ConfigurationModel):
    """The configuration of all pools."""

    pools: Annotated[list[AddressPool], Field(alias="address-pools")] = []

    @classmethod
    def read(cls, document: object) -> Sequence[AddressPool]:
        """Returns the pools of a decoded configuration. Raises ConfigurationError, also for names that occur twice."""
        pools = cls.parse({} if document is None else document).pools
        names = [pool.name for pool in pools]
        if twice := sorted({name for name in names if names.count(name) > 1}):
            raise ConfigurationError(f"address-pools: the name {', '.join(twice)} is used twice")
        return pools


@dataclass(frozen=True, slots=True)
class Assignment:
    """One address for each IP family of the Service, and the name of their pool."""

    addresses: tuple[str, ...]
    pool: str


def parse_range(text: str) -> AddressRange:
    """Reads `192.0.2.0/28`, `192.0.2.10-192.0.2.20` or the same for IPv6. Raises ValueError."""
    first, dash, last = text.partition("-")
    if not dash:
        network = parse_network(text.strip())
        return AddressRange(network.version, int(network[0]), int(network[-1]))
    low, high = parse_address(first.strip()), parse_address(last.strip())
    if low.version != high.version:
        raise ValueError(f"{text}: the addresses belong to different IP families")
    if int(low) > int(high):
        raise ValueError(f"{text}: the first address is higher than the last one")
    return AddressRange(low.version, int(low), int(high))


def assign_addresses(
    service: Mapping[str, Any], current: Sequence[str], used: Container[str], pools: Sequence[AddressPool]
) -> Assignment:
    """Returns the addresses for a Service. It keeps those in `current` if its request and the pools allow that.

    All addresses come from one pool. With the policy PreferDualStack, one family is enough if no pool has both. `used`
    contains the addresses of all other Services. Raises Refused.
    """
    annotations, spec = annotations_of(service), service["spec"]
    versions = [int(family.removeprefix("IPv")) for family in spec.get("ipFamilies") or ("IPv4",)]
    requested = (_find(annotations, ADDRESS_ANNOTATIONS) or spec.get("loadBalancerIP") or "").split(",")
    requested = [_normalize(address) for address in requested if address.strip()]
    wanted_pool = _find(annotations, POOL_ANNOTATIONS)
    allowed = [pool for pool in pools if not wanted_pool or pool.name == wanted_pool]
    if not allowed:
        raise Refused(f'there is no address pool "{wanted_pool}"')
    if requested:
        candidates = [pool for pool in allowed if all(address in pool for address in requested)]
        if not candidates:
            raise Refused(f'"{", ".join(requested)}" is not in {_describe(allowed)}')
        for address in requested:
            if address in used:
                raise Refused(f'"{address}" is used by another Service')
            if get_version(address) not in versions:
                raise Refused(f'"{address}" does not belong to an IP family of the Service ({_list(versions)})')
    else:
        holders = [pool for pool in allowed if any(address in pool and address not in used for address in current)]
        candidates = [*holders, *(pool for pool in allowed if pool.auto_assign or wanted_pool)]
        if not candidates:
            raise Refused("no address pool assigns addresses automatically")
    found = [
        Assignment(tuple(_select_addresses(pool, versions, [*requested, *current], used)), pool.name)
        for pool in candidates
    ]
    # The first pool that has an address of each family, or at least of one.
    best = max(found, key=lambda assignment: len(assignment.addresses))
    if not best.addresses or (len(best.addresses) < len(versions) and spec.get("ipFamilyPolicy") != "PreferDualStack"):
        families = f" for {_list(versions)}" if len(versions) > 1 or versions == [6] else ""
        raise Refused(f"no free address{families} in {_describe([pool for pool in allowed if pool in candidates])}")
    return best


def _select_addresses(
    pool: AddressPool, versions: Iterable[int], preferred: Sequence[str], used: Container[str]
) -> Iterator[str]:
    """Yields a free address of the pool for each family that has one."""
    for version in versions:
        kept = (a for a in select_family(preferred, version) if a in pool and a not in used)
        free = (address for address in pool.list_addresses(version) if address not in used)
        yield from islice(chain(kept, free), 1)


def _normalize(address: str) -> str:
    """Returns the usual notation of an IPv6 address. Other text stays unchanged: no pool contains it."""
    try:
        return str(parse_address(address.strip()))
    except ValueError:
        return address.strip()


def _list(versions: Iterable[int]) -> str:
    return " and ".join(f"IPv{version}" for version in versions)


def _describe(pools: Sequence[AddressPool]) -> str:
    return f"the address pool{'s' if len(pools) > 1 else ''} {', '.join(pool.name for pool in pools)}"


def _find(annotations: Mapping[str, str], names: Sequence[str]) -> str:
    return next((annotations[name].strip() for name in names if annotations.get(name)), "")
