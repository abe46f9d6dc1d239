"""Repairs the allocations of Services periodically. Each apiserver does this at its start and every PERIOD_S.

Each repair is a transaction. It fails if the Service or the allocation has changed in the meantime, so that several
apiservers and users can change them at the same time. The next round checks failed repairs again. Without changes, a
round does nothing.
"""

import asyncio
import logging
from collections.abc import Callable, Mapping

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import IP_ADDRESSES, SERVICE_CIDRS, SERVICES
from k8sfromscratch.client import Client, EventRecorder
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.services.allocation import Allocations, build_port_key, build_port_record
from k8sfromscratch.components.apiserver.services.decisions.allocation_repair import (
    Problem,
    Release,
    Take,
    find_address_problems,
    find_port_problems,
)
from k8sfromscratch.components.apiserver.store.cache import ResourceCache
from k8sfromscratch.components.apiserver.store.catalog import Catalog
from k8sfromscratch.core.protocols.etcd.types import Compare, DeleteOp, Op, PutOp
from k8sfromscratch.core.service_cidrs import list_networks
from k8sfromscratch.storage.interface import Storage, StorageError

log = logging.getLogger(__name__)

PERIOD_S = 60.0


class AllocationLoop:
    def __init__(self, storage: Storage, catalog: Catalog, allocations: Allocations, client: Client, env: Env) -> None:
        """`client` writes the events."""
        self._storage = storage
        self._allocations = allocations
        self._services = catalog.get(SERVICES)
        self._addresses = catalog.get(IP_ADDRESSES)
        self._service_cidrs = catalog.get(SERVICE_CIDRS)
        self._address_events = EventRecorder(client, "ipallocator-repair-controller", env)
        self._port_events = EventRecorder(client, "portallocator-repair-controller", env)
        self._clean_at: tuple[int, ...] | None = None
        """The change counters of the caches at the last round without problems."""

    async def run(self) -> None:
        """Repairs the allocations until it is canceled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._address_events.run(), name="address events")
            group.create_task(self._port_events.run(), name="port events")
            group.create_task(self._repair_periodically(), name="allocation rounds")

    async def _repair_periodically(self) -> None:
        while True:
            try:
                await self.repair()
            except StorageError as error:
                log.warning("cannot repair the allocations of Services: %s", error)
            except Exception:
                # An unexpected error must not end the loop, because the next round may succeed.
                log.exception("repairing the allocations of Services failed")
            await asyncio.sleep(PERIOD_S)

    async def repair(self) -> int:
        """Returns the number of problems. Raises StorageError."""
        read = (self._services.cache, self._addresses.cache, self._service_cidrs.cache, self._allocations.ports)
        counts = tuple(cache.changes for cache in read)
        if counts == self._clean_at:
            return 0
        services = [entry.decode() for entry in self._services.cache.entries()]
        addresses, ports = _decode_entries(self._addresses.cache), _decode_entries(self._allocations.ports)
        networks = list_networks(entry.shared() for entry in self._service_cidrs.cache.entries())
        problem_count = 0
        for problem in find_address_problems(services, addresses, networks):
            problem_count += 1
            await self._solve(
                problem, self._address_events, addresses, self._addresses.storage_key, self._allocations.build_address
            )
        for problem in find_port_problems(services, ports, *self._allocations.ranges.ports):
            problem_count += 1
            await self._solve(problem, self._port_events, ports, build_port_key, build_port_record)
        self._clean_at = None if problem_count else counts
        return problem_count

    async def _solve(
        self,
        problem: Problem,
        events: EventRecorder,
        records: Mapping[str, Object],
        key_of: Callable[[str], bytes],
        object_of: Callable[[Object, str], bytes],
    ) -> None:
        log.warning("%s: %s", problem.reason, problem.message)
        if problem.about["kind"] in (SERVICES.kind, IP_ADDRESSES.kind):
            events.event(problem.about, "Warning", problem.reason, problem.message)
        write: Op
        if isinstance(problem, Take):
            metadata = problem.about["metadata"]
            service_key = self._services.storage_key(self._services.key(metadata["name"], metadata["namespace"]))
            unchanged = [_compare_unchanged(service_key, problem.about)]
            write = PutOp(key_of(problem.what), object_of(problem.about, problem.what))
        elif isinstance(problem, Release):
            # No Service can have allocated it in the meantime, because it is still allocated.
            unchanged = []
            write = DeleteOp(key_of(problem.what))
        else:
            return
        await self._storage.txn(
            [_compare_unchanged(key_of(problem.what), records.get(problem.what)), *unchanged], [write]
        )


def _compare_unchanged(key: bytes, seen: Object | None) -> Compare:
    return (
        Compare(key, "VERSION", "EQUAL", 0)
        if seen is None
        else Compare(key, "MOD", "EQUAL", int(seen["metadata"]["resourceVersion"]))
    )


def _decode_entries(cache: ResourceCache) -> dict[str, Object]:
    return {entry.key: entry.decode() for entry in cache.entries()}
