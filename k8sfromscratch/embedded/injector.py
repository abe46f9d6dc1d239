"""Injects faults into requests that arrive at the apiserver's port.

    client ──► HTTPS port ──► FaultInjector ──► apiserver ◄── (without faults) controllers, scheduler, nodes, tests

Discovery, health checks and other paths that are not resources have no faults.
"""

import asyncio
from collections import Counter, deque
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from random import Random
from typing import Any

import orjson

from k8sfromscratch.api.errors import Gone, ServiceUnavailable
from k8sfromscratch.component_base.http.messages import Handler, Request, Response, Upgrade
from k8sfromscratch.components.apiserver.requests import info
from k8sfromscratch.components.apiserver.requests.info import RequestInfo
from k8sfromscratch.components.apiserver.store.catalog import Catalog
from k8sfromscratch.components.kubelet.simulated.decisions.faults import RESTART_S, Faults, choose_request_faults
from k8sfromscratch.core.protocols.etcd.types import Compare, PutOp, RangeOp
from k8sfromscratch.storage.interface import Storage

INJECTED_MAX = 30
"""Latest faults that the report of a failure shows."""


class FaultInjector:
    def __init__(self, storage: Storage, catalog: Catalog) -> None:
        self._storage, self._catalog = storage, catalog
        self._faults: Faults | None = None
        self._requests: Counter[str] = Counter()
        self.injected: deque[str] = deque(maxlen=INJECTED_MAX)
        """Descriptions of the latest faults, such as `update configmaps/a: conflict`."""
        self._ready_at_s = 0.0
        """The event loop's time when the current restart ends."""
        self._restarted = asyncio.Event()
        """Set by the next restart, which then replaces it."""

    @contextmanager
    def inject(self, faults: Faults) -> Iterator[None]:
        """Injects faults while the block runs. If the block raises, a note on the exception shows seed and faults."""
        self.start(faults)
        try:
            yield
        except BaseException as error:
            listed = "".join(f"\n  {fault}" for fault in self.injected) or " none"
            error.add_note(f"{faults} was active. Latest injected faults:{listed}")
            raise
        finally:
            self.stop()

    def start(self, faults: Faults) -> None:
        """Injects faults until `stop`. They replace earlier ones."""
        self._faults = faults
        self._requests.clear()
        self.injected.clear()
        self._ready_at_s = 0.0

    def stop(self) -> list[str]:
        """Returns the descriptions of the latest faults."""
        self._faults = None
        return list(self.injected)

    def disturbing(self, handler: Handler) -> Handler:
        """Returns a handler that passes requests to `handler`, with faults while `inject` is active."""

        async def handle(request: Request) -> Response | Upgrade:
            if self._faults is None:
                return await handler(request)
            parsed = info.parse(request)
            if not parsed.is_resource:
                return await handler(request)
            return await self._disturb(handler, request, parsed, self._faults)

        return handle

    async def _disturb(
        self, handler: Handler, request: Request, parsed: RequestInfo, faults: Faults
    ) -> Response | Upgrade:
        rng = self._random(faults, parsed)
        chosen = choose_request_faults(faults, parsed.verb, rng.random)
        await asyncio.sleep(chosen.delay_s)
        if chosen.webhook_delay_s:
            self._note(parsed, f"a webhook needed {chosen.webhook_delay_s:.1f} s")
            await asyncio.sleep(chosen.webhook_delay_s)
        now_s = asyncio.get_running_loop().time()
        if chosen.is_restart and now_s >= self._ready_at_s:
            self._note(parsed, "the apiserver restarted")
            self._ready_at_s = now_s + RESTART_S
            self._restarted.set()
            self._restarted = asyncio.Event()
        if now_s < self._ready_at_s:
            raise ServiceUnavailable("the server is currently unable to handle the request")
        if chosen.rejection is not None:
            self._note(parsed, f"rejected: {chosen.rejection.message}")
            raise chosen.rejection
        if chosen.is_expired and request.arg("resourceVersion") not in ("", "0"):
            self._note(parsed, "the resourceVersion is too old")
            return Response(200, _expired())
        if chosen.has_conflict and await self._rewrite(parsed):
            self._note(parsed, "another client wrote the object before")
        response = await handler(request)
        await asyncio.sleep(chosen.answer_delay_s)
        if not isinstance(response, Response):
            return response
        if chosen.lost_answer is not None and response.status < 300:
            self._note(parsed, "executed, but the answer was lost")
            raise chosen.lost_answer
        if parsed.verb == "watch" and not isinstance(response.body, bytes):
            response.body = self._events(response.body, parsed, faults, rng)
        return response

    async def _events(
        self, events: AsyncIterator[bytes], parsed: RequestInfo, faults: Faults, rng: Random
    ) -> AsyncIterator[bytes]:
        try:
            async for chunk in self._until_restart(events) if faults.restarts else events:
                if chunk:
                    await asyncio.sleep(rng.random() * faults.delay_max_s)
                yield chunk
                if chunk and rng.random() < faults.broken_watches:
                    self._note(parsed, "the connection broke after an event")
                    raise ConnectionResetError("injected fault")
        finally:
            close = getattr(events, "aclose", None)
            if close is not None:
                await close()

    async def _until_restart(self, events: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
        """Yields the events of a watch. Raises ConnectionResetError when the apiserver restarts."""
        restart = asyncio.ensure_future(self._restarted.wait())
        following: asyncio.Future[bytes] | None = None
        try:
            while True:
                following = asyncio.ensure_future(anext(events))
                either: tuple[asyncio.Future[Any], ...] = (following, restart)
                await asyncio.wait(either, return_when=asyncio.FIRST_COMPLETED)
                if restart.done():
                    raise ConnectionResetError("injected fault")
                try:
                    chunk = following.result()
                except StopAsyncIteration:
                    return
                yield chunk
        finally:
            restart.cancel()
            if following is not None:
                following.cancel()
                await asyncio.wait((following,))

    async def _rewrite(self, parsed: RequestInfo) -> bool:
        """Writes an object's present value again, which gives it a new resourceVersion. Returns whether it exists."""
        served = self._catalog.find(parsed.group, parsed.version, parsed.resource)
        key = served.storage_key(served.key(parsed.name, parsed.namespace))
        found = (await self._storage.range(RangeOp(key))).kvs
        for kv in found:
            await self._storage.txn([Compare(key, "MOD", "EQUAL", kv.mod_revision)], [PutOp(key, kv.value, kv.lease)])
        return bool(found)

    def _random(self, faults: Faults, parsed: RequestInfo) -> Random:
        """Returns the random source of a request. It depends on the seed and on the number of earlier requests of the
        same kind. Names are not used, because they are often random.
        """
        kind = f"{parsed.verb} {parsed.resource}.{parsed.group}/{parsed.subresource}"
        self._requests[kind] += 1
        return Random(f"{faults.seed} {kind} {self._requests[kind]}")

    def _note(self, parsed: RequestInfo, fault: str) -> None:
        path = "/".join(part for part in (parsed.resource, parsed.name, parsed.subresource) if part)
        self.injected.append(f"{parsed.verb} {path}: {fault}")


async def _expired() -> AsyncIterator[bytes]:
    error = Gone("too old resource version")
    yield orjson.dumps({"type": "ERROR", "object": error.status()}) + b"\n"
