"""The admission plugin ResourceQuota: adds each new object to the used amounts of its namespace's quotas.

The amounts are in the status of the quota. They are updated before the object is written. Each update is a
compare-and-swap, so that concurrent requests and several apiservers never exceed a quota. If many requests create
objects in one namespace at the same time, their updates would conflict. They therefore wait in a queue, and the first
request of the queue updates the quotas for all of them:

    request ─► queue of the namespace ─► the first one updates each quota with all charges that fit
                                              └► a charge that does not fit: its request fails, and
                                                 the other quotas are reduced again

If an object is not written after its charge, for example because its name already exists, the used amount is too high.
The resourcequota controller counts the objects again and corrects it.
"""

import asyncio
from collections.abc import Awaitable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from k8sfromscratch.api import errors
from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.pods.resources import add_amounts
from k8sfromscratch.api.registry import RESOURCE_QUOTAS
from k8sfromscratch.common.records import mutable_record
from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.component_base.long_work import run_sized
from k8sfromscratch.components.apiserver.admission.decisions.plugins import quota
from k8sfromscratch.components.apiserver.store.catalog import Catalog
from k8sfromscratch.components.apiserver.store.feed import Feed
from k8sfromscratch.components.apiserver.store.objects import Delete, Store, Write
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.quota.amounts import ZERO, Amounts, parse, subtract
from k8sfromscratch.core.view import View


@dataclass(slots=True, eq=False)
class _Charge:
    """The amounts of one request, by the name of the quota. The quotas in `charged` already include them."""

    request: AdmissionRequest
    more: Mapping[str, Amounts]
    error: errors.ApiError | None = None
    done: bool = False
    charged: set[str] = field(default_factory=set)


@mutable_record
class _Queue:
    """The waiting charges of a namespace. `users` is the number of requests that hold the lock or wait for it."""

    lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    waiting: list[_Charge] = field(default_factory=list)
    users: int = 0


class ResourceQuota:
    name = "ResourceQuota"

    def __init__(self, catalog: Catalog, store: Store, feed: Feed, clock: Clock) -> None:
        self._quotas = catalog.get(RESOURCE_QUOTAS)
        self._store = store
        self._feed = feed
        self._clock = clock
        self._queues: dict[str, _Queue] = {}

    async def validate(self, request: AdmissionRequest, view: View) -> None:
        """Charges the quotas that apply to a request. Raises Forbidden if the request exceeds one."""
        if (
            not len(self._quotas.cache)
            or not quota.has_usage(request)
            or not view.list(RESOURCE_QUOTAS, request.namespace)
        ):
            return
        concerning = await self._find_quotas(request, view)
        if not concerning:
            return
        more = await run_sized(request.size_bytes, quota.find_increases, request, concerning, self._clock.now())
        if not more:
            return
        if request.dry_run:
            await self._feed.caught_up()
            for one in quota.find_quotas(request, view.list(RESOURCE_QUOTAS, request.namespace)):
                quota.charge(request, one, more.get(one["metadata"]["name"], {}))
            return
        await self._enqueue(_Charge(request, more))

    async def _find_quotas(self, request: AdmissionRequest, view: View) -> Sequence[Object]:
        def find() -> Awaitable[Sequence[Object]]:
            return run_sized(
                request.size_bytes, quota.find_quotas, request, view.list(RESOURCE_QUOTAS, request.namespace)
            )

        try:
            return await find()
        except errors.Forbidden:
            # The cache may be older than the last change of the quota.
            await self._feed.caught_up()
            return await find()

    async def _enqueue(self, charge: _Charge) -> None:
        namespace = charge.request.namespace
        queue = self._queues.setdefault(namespace, _Queue())
        queue.users += 1
        queue.waiting.append(charge)
        try:
            async with queue.lock:
                if not charge.done:
                    await self._charge_quotas(namespace, queue)
        finally:
            queue.users -= 1
            if charge in queue.waiting:
                queue.waiting.remove(charge)
            if not queue.users:
                del self._queues[namespace]
        if charge.error is not None:
            raise charge.error

    async def _charge_quotas(self, namespace: str, queue: _Queue) -> None:
        batch, queue.waiting = queue.waiting, []
        try:
            for name in sorted(set().union(*(charge.more for charge in batch))):
                await self._charge_quota(
                    namespace,
                    name,
                    [
                        charge
                        for charge in batch
                        if charge.error is None and name in charge.more.keys() - charge.charged
                    ],
                )
            await self._refund(namespace, [charge for charge in batch if charge.error is not None])
            for charge in batch:
                charge.done = True
        finally:
            # If the store has failed or this request was canceled, the next request in the queue continues.
            queue.waiting = [charge for charge in batch if not charge.done] + queue.waiting

    async def _charge_quota(self, namespace: str, name: str, charges: Sequence[_Charge]) -> None:
        refused: dict[_Charge, errors.ApiError] = {}

        async def step(present: Object | None) -> Write | Delete:
            refused.clear()
            if present is None:
                raise errors.not_found(RESOURCE_QUOTAS.plural, name)
            for charge in charges:
                try:
                    present = quota.charge(charge.request, present, charge.more[name])
                except errors.Forbidden as error:
                    refused[charge] = error
            return Write(present)

        try:
            await self._store.update(self._quotas, self._quotas.key(name, namespace), step)
        except errors.NotFound:
            return  # the quota was deleted in the meantime
        for charge in charges:
            if charge in refused:
                charge.error = refused[charge]
            else:
                charge.charged.add(name)

    async def _refund(self, namespace: str, charges: Sequence[_Charge]) -> None:
        for name in sorted({name for charge in charges for name in charge.charged}):
            refund = add_amounts(*(charge.more[name] for charge in charges if name in charge.charged))

            async def step(present: Object | None, name: str = name, refund: Amounts = refund) -> Write | Delete:
                if present is None:
                    raise errors.not_found(RESOURCE_QUOTAS.plural, name)
                return Write(_subtract(present, refund))

            try:
                await self._store.update(self._quotas, self._quotas.key(name, namespace), step)
            except errors.NotFound:
                pass
            for charge in charges:
                charge.charged.discard(name)


def _subtract(present: Object, refund: Amounts) -> Object:
    status = status_of(present)
    used = parse(status.get("used"))
    less = subtract(used, _select(refund, used))
    return {
        **present,
        "status": {
            **status,
            "used": {name: str(amount if amount.value > 0 else ZERO) for name, amount in less.items()},
        },
    }


def _select(amounts: Amounts, names: Iterable[str]) -> Amounts:
    return {name: amounts[name] for name in names if name in amounts}
