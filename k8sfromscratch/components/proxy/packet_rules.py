"""Writes the nftables table of one IP family, and removes connections to endpoints that no longer serve.

An update computes and writes only the rules of the Services that have changed. If nft rejects this transaction, for
example because another program has removed the table, the update writes the whole table again.
"""

import logging
from collections.abc import Iterable, Sequence
from dataclasses import replace

from k8sfromscratch.api.objects import Object
from k8sfromscratch.client import Informer
from k8sfromscratch.client.store import object_key
from k8sfromscratch.components.proxy.config import ProxyFlags
from k8sfromscratch.core.network.families import get_version
from k8sfromscratch.core.network.nft_parts import TableParts
from k8sfromscratch.core.network.nft_table import create_transaction
from k8sfromscratch.core.network.proxy_rules import TABLE, ProxySettings, build_node_part, build_part, build_rules
from k8sfromscratch.core.network.services import ServicePort, build_service_ports, find_service_keys
from k8sfromscratch.linux.command import CommandError, run_command
from k8sfromscratch.linux.conntrack import remove_stale_flows

log = logging.getLogger(__name__)

BY_SERVICE = "service"
_NODE = ""
"""Owner of the part with the node's addresses. All other owners are keys of Services."""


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
        """Ports whose connections have not been removed yet."""
        self._changed: set[str] = set()
        self._zone = ""
        self._written: TableParts | None = None
        slices.store.add_indexers({BY_SERVICE: find_service_keys})
        services.add_handler(lambda old, new: self._changed.add(object_key(new or old or {})))
        slices.add_handler(self._note_slice)

    def _note_slice(self, old: Object | None, new: Object | None) -> None:
        for endpoint_slice in filter(None, (old, new)):
            self._changed.update(find_service_keys(endpoint_slice))

    async def update(self, node_ips: Sequence[str], zone: str) -> bool:
        """Writes the changes. Returns whether it wrote the whole table. Raises CommandError.

        `node_ips` are this family's addresses for node ports. `zone` is the node's zone, or empty.
        """
        if zone != self._zone:
            self._zone = zone
            self._changed.update(self._by_service)
        changed, self._changed = self._changed, set()
        for key in changed:
            self._read_service(key)
        settings = ProxySettings(
            self._cluster_cidr, tuple(node_ips), self._flags.masquerade_all, self._flags.iptables_masquerade_bit
        )
        written, self._written = self._written, None
        if written is not None:
            # Without changes, adding a chain that exists checks the table. `nft list` would read all its elements.
            check = f"add chain {settings.family.keyword} {TABLE} services\n"
            try:
                await _write(self._replace(written, changed, settings) or check)
                self._written = written
                return False
            except CommandError as error:
                log.warning("cannot change the table %s: %s; writing the whole table", TABLE, error)
        parts = TableParts(TABLE, settings.family.keyword)
        empty = create_transaction(build_rules({}, replace(settings, node_ips=())))
        await _write(empty + self._replace(parts, self._by_service, settings))
        self._written = parts
        return True

    def _read_service(self, key: str) -> None:
        service, ports = self._services.get(key), {}
        if service is not None:
            slices = self._slices.by_index(BY_SERVICE, key)
            ports = build_service_ports([service], slices, self._flags.hostname_override, self.version, self._zone)
        for old in self._by_service.pop(key, ()):
            del self.ports[old.name]
            if old.name not in ports:
                self._removed.append(old)
        if ports:
            self._by_service[key] = [*ports.values()]
            self.ports |= ports

    def _replace(self, parts: TableParts, keys: Iterable[str], settings: ProxySettings) -> str:
        services = {key: build_part(self._by_service.get(key, ()), settings) for key in keys}
        return parts.replace({_NODE: build_node_part(settings), **services})

    async def remove_stale_flows(self) -> None:
        """Removes connections to endpoints that no longer serve. If this fails, the next update repeats it.

        The rules must be written first, so that the next packet gets an endpoint that serves.
        """
        removed, self._removed = self._removed, []
        try:
            for flow in await remove_stale_flows(self.ports, removed, self.version):
                log.info(
                    "removed connections to %s:%d because their endpoint %s no longer serves",
                    flow.address,
                    flow.port,
                    flow.endpoint,
                )
        except CommandError as error:
            log.warning("cannot remove connections to endpoints that no longer serve: %s", error)


async def _write(transaction: str) -> None:
    await run_command("nft", "-f", "-", stdin=transaction.encode())
