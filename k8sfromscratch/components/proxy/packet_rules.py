"""Writes the nftables table of one IP family, and removes connections to endpoints that no longer serve.

An update computes and writes only the rules of the Services that have changed. If nft rejects this transaction, for
example because another program has removed the table, the update writes the whole table again. If nft rejects that
too, the update omits the Services that cause it, so that one Service cannot stop the updates of all others.

Rules are computed in a thread, because a Service can have thousands of ports and endpoints.
"""

import logging
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from k8sfromscratch.api.objects import Object, key_of
from k8sfromscratch.client import Informer
from k8sfromscratch.component_base.long_work import offload
from k8sfromscratch.components.proxy.config import ProxyFlags
from k8sfromscratch.components.proxy.decisions.nft_parts import TableParts
from k8sfromscratch.components.proxy.decisions.rules import (
    TABLE,
    ProxySettings,
    build_node_part,
    build_part,
    build_rules,
)
from k8sfromscratch.core.network.families import get_version
from k8sfromscratch.core.network.nft_table import create_transaction
from k8sfromscratch.core.network.service_endpoints import find_service_keys, is_suspected, list_endpoints
from k8sfromscratch.core.network.service_ports import ServicePort, build_service_ports
from k8sfromscratch.linux.command import CommandError, run_command
from k8sfromscratch.linux.conntrack import remove_stale_flows

log = logging.getLogger(__name__)

BY_SERVICE = "service"
_NODE = ""
"""Owner of the part with the node's addresses and the ServiceCIDRs. All other owners are keys of Services."""


class PacketRules:
    """The packet rules of one machine for IPv4 or IPv6."""

    def __init__(self, cluster_cidr: str, flags: ProxyFlags, services: Informer, slices: Informer) -> None:
        self._cluster_cidr, self._flags = cluster_cidr, flags
        self._services, self._slices = services.store, slices.store
        self.version = get_version(cluster_cidr)
        """4 or 6."""
        self.ports: dict[str, ServicePort] = {}
        """The Service ports of the last update, by name."""
        self._by_service: dict[str, list[ServicePort]] = {}
        self._removed: list[ServicePort] = []
        """Removed ports, and former states of changed ones, whose connections have not been checked yet."""
        self._unchecked: set[str] = set()
        """Keys of the Services that have changed since connections were last removed."""
        self._has_failed_check = False
        self._changed: set[str] = set()
        self.rejected: set[str] = set()
        """Keys of the Services that have no rules, because nft rejects them. Each update checks them again."""
        self._zone = ""
        self._suspects: frozenset[str] = frozenset()
        self._written: TableParts | None = None
        self._settings: ProxySettings | None = None
        slices.store.add_indexers({BY_SERVICE: find_service_keys})
        services.add_handler(lambda old, new: self._changed.add(key_of(new or old or {})))
        slices.add_handler(self._note_slice)

    def find_ports(self, keys: Iterable[str]) -> dict[str, ServicePort]:
        """Returns the part of `ports` that belongs to these Services."""
        return {port.name: port for key in keys for port in self._by_service.get(key, ())}

    def set_suspects(self, suspects: frozenset[str]) -> None:
        """Sets the names and addresses of the silent nodes for the next update."""
        changed, self._suspects = suspects ^ self._suspects, suspects
        for endpoint_slice in self._slices.list():
            if any(is_suspected(endpoint, changed) for endpoint in list_endpoints(endpoint_slice)):
                self._note_slice(None, endpoint_slice)

    def _note_slice(self, old: Object | None, new: Object | None) -> None:
        for endpoint_slice in filter(None, (old, new)):
            self._changed.update(find_service_keys(endpoint_slice))

    async def update(
        self, node_ips: Sequence[str], zone: str, service_cidrs: Sequence[str] = (), *, is_complete: bool = False
    ) -> bool:
        """Writes the changes. Returns whether it wrote the whole table. Raises CommandError.

        `node_ips` are this family's addresses for node ports. `zone` is the node's zone, or empty. `service_cidrs` are
        this family's ranges of cluster IPs. With `is_complete` or without changes, it also finds an emptied table.
        """
        if zone != self._zone:
            self._zone = zone
            self._changed.update(self._by_service)
        changed, self._changed = self._changed | self.rejected, set()
        await self._read_services(changed)
        settings = ProxySettings(
            self._cluster_cidr,
            tuple(node_ips),
            self._flags.masquerade_all,
            self._flags.iptables_masquerade_bit,
            tuple(service_cidrs),
        )
        written, before, self._written, self._settings = self._written, self._settings, None, settings
        if self.rejected:
            await self._omit_rejected(self.rejected, settings)
        if written is not None:
            try:
                if transaction := await self._replace(written, changed, settings, has_node_part=settings != before):
                    await _write(transaction)
                if is_complete or not transaction:
                    # Checks that the table has rules, and changes nothing; `nft list` would read all its elements.
                    await _write(f"add rule {settings.family.keyword} {TABLE} services index 0 return\n", "--check")
                self._written = written
                return False
            except CommandError as error:
                log.warning("cannot change the table %s: %s; writing the whole table", TABLE, error)
        try:
            await self._write_table(settings)
        except CommandError:
            if not await self._omit_rejected(self._by_service, settings):
                raise
            await self._write_table(settings)
        return True

    async def _write_table(self, settings: ProxySettings) -> None:
        parts, transaction = await self._build_table(self._by_service, settings)
        await _write(transaction)
        self._written = parts

    async def _build_table(self, keys: Iterable[str], settings: ProxySettings) -> tuple[TableParts, str]:
        """Returns a table with only these Services, and the transaction that creates it."""
        parts = TableParts(TABLE, settings.family.keyword)
        empty = create_transaction(build_rules({}, replace(settings, node_ips=(), service_cidrs=())))
        return parts, empty + await self._replace(parts, keys, settings)

    async def _omit_rejected(self, keys: Iterable[str], settings: ProxySettings) -> bool:
        """Omits those of the Services that nft rejects, and returns whether there are any.

        Raises CommandError if nft rejects even a table without Services.
        """
        await self._check((), settings)
        suspects = {*keys}
        found = await self._find_rejected(sorted(suspects), settings)
        for key, error in found.items():
            if key not in self.rejected:
                log.error("Service %s is not served, because nft rejects its rules: %s", key, error)
            self._set_ports(key, {})
        self.rejected = self.rejected - suspects | found.keys()
        return bool(found)

    async def _find_rejected(self, keys: list[str], settings: ProxySettings) -> dict[str, CommandError]:
        """Searches by bisection. Does not change the kernel's table."""
        try:
            await self._check(keys, settings)
        except CommandError as error:
            if len(keys) <= 1:
                return dict.fromkeys(keys, error)
            middle = len(keys) // 2
            return await self._find_rejected(keys[:middle], settings) | await self._find_rejected(
                keys[middle:], settings
            )
        return {}

    async def _check(self, keys: Iterable[str], settings: ProxySettings) -> None:
        """Raises CommandError if nft rejects a table with these Services."""
        _, transaction = await self._build_table(keys, settings)
        await _write(transaction, "--check")

    async def _read_services(self, keys: Iterable[str]) -> None:
        node, version, zone = self._flags.hostname_override, self.version, self._zone
        suspects = self._suspects
        found = {key: (self._services.get(key), self._slices.by_index(BY_SERVICE, key)) for key in keys}

        def build() -> dict[str, dict[str, ServicePort]]:
            return {
                key: {} if service is None else build_service_ports([service], slices, node, version, zone, suspects)
                for key, (service, slices) in found.items()
            }

        for key, ports in (await offload(build)).items():
            self._set_ports(key, ports)

    def _set_ports(self, key: str, ports: dict[str, ServicePort]) -> None:
        self._unchecked.add(key)
        for old in self._by_service.pop(key, ()):
            del self.ports[old.name]
            if ports.get(old.name) != old:  # it may have lost an address or a node port
                self._removed.append(old)
        if ports:
            self._by_service[key] = [*ports.values()]
            self.ports |= ports

    async def _replace(
        self, parts: TableParts, keys: Iterable[str], settings: ProxySettings, *, has_node_part: bool = True
    ) -> str:
        ports = {key: self._by_service.get(key, []) for key in keys}
        return await offload(_replace_parts, parts, ports, settings, has_node_part)

    async def remove_stale_flows(self, node_ips: Sequence[str], *, is_complete: bool) -> None:
        """Removes connections to Services that reach no endpoint that serves. If this fails, the next update repeats it.

        Unless `is_complete`, checks only the Services that have changed. The rules must be written first, so that the
        next packet gets an endpoint that serves.
        """
        removed, keys, self._removed, self._unchecked = self._removed, self._unchecked, [], set()
        ports = self.ports if is_complete or self._has_failed_check else self.find_ports(keys)
        try:
            for flow in await remove_stale_flows(ports, removed, self.version, node_ips):
                log.info(
                    "removed connections to %s:%d because %s is no endpoint that serves",
                    flow.address,
                    flow.port,
                    flow.endpoint,
                )
        except CommandError as error:
            log.warning("cannot remove connections to endpoints that no longer serve: %s", error)
            # They are kept only once, so that a machine on which each check fails does not collect them.
            self._removed, self._has_failed_check = [] if self._has_failed_check else removed, True
        else:
            self._has_failed_check = False


def _replace_parts(
    parts: TableParts, ports: Mapping[str, Sequence[ServicePort]], settings: ProxySettings, has_node_part: bool
) -> str:
    services = {key: build_part(each, settings) for key, each in ports.items()}
    return parts.replace({_NODE: build_node_part(settings), **services} if has_node_part else services)


async def _write(transaction: str, *options: str) -> None:
    await run_command("nft", *options, "-f", "-", stdin=transaction.encode())
