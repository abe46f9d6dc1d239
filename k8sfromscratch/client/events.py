"""Records Kubernetes events, which `kubectl describe` shows for an object.

Recording never blocks and never raises: events are put into a bounded queue, and a background task sends them to the
apiserver. If an event is repeated, the count of the existing event is increased instead. `core.telemetry.event_limits` combines and
drops events if an object has many.
"""

import asyncio
import hashlib
import logging
import zlib
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Literal

from k8sfromscratch.api.errors import AlreadyExists, ApiError, Forbidden, NotFound
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import EVENTS
from k8sfromscratch.api.times import format_time
from k8sfromscratch.client.rest import Client
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.common.bounded_cache import RecentCache
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.core.telemetry.event_limits import COMBINED, REMEMBERED_BYTES_MAX, REMEMBERED_MAX, EventLimits

log = logging.getLogger(__name__)

WAITING_MAX = 1000
"""Size of a writer's queue, the same as in upstream's broadcaster. Further events are dropped and counted."""
MESSAGE_MAX = 1024
"""Upstream's limit for the length of a message."""
NAME_MAX = 253
TRIES_MAX = 12
RETRY_S = 10.0
"""Upstream's value. Events survive a server outage of two minutes, if the queue is large enough."""
REMEMBERED_S = 3600.0
"""Time after which a repetition becomes a new event. By default, the apiserver has then deleted the earlier one."""
FORGET_EVERY_S = 300.0


@record
class _EventKey:
    """Identity of an event. Events with equal identity are counted as one."""

    uid: str
    key: str
    type: str
    reason: str
    message: str
    """Empty for a combined event, whose message changes."""
    field_path: str


@record
class _QueuedEvent:
    key: _EventKey
    about: Object
    """ObjectReference to the object that the event belongs to."""
    message: str
    at: str


class EventRecorder:
    def __init__(self, client: Client, component: str, env: Env, *, host: str = "", writers: int = 1) -> None:
        """`writers` is the number of concurrent requests. The events of one object keep their order."""
        self._client, self._component, self._env, self._host = client, component, env, host
        self._queues = [asyncio.Queue[_QueuedEvent](WAITING_MAX) for _ in range(writers)]
        self._known = RecentCache[_EventKey, tuple[str, int, float]](REMEMBERED_MAX, REMEMBERED_BYTES_MAX)
        """The name and the count of each recent event, and the time of its last write."""
        self._forgotten_s = 0.0
        self._limits = EventLimits()
        self.dropped = 0

    def event(
        self,
        obj: Mapping[str, Any],
        type: Literal["Normal", "Warning"],
        reason: str,
        message: str,
        field_path: str = "",
    ) -> None:
        """Records an event about an object, or about a part of it: `spec.containers{app}`."""
        meta = obj["metadata"]
        namespace = meta.get("namespace", "")
        reference = {
            "kind": obj.get("kind", ""),
            "namespace": namespace,
            "name": meta["name"],
            "uid": meta.get("uid", ""),
            "apiVersion": obj.get("apiVersion", ""),
            "fieldPath": field_path,
        }
        if meta.get("resourceVersion"):
            reference["resourceVersion"] = meta["resourceVersion"]
        key = _EventKey(
            meta.get("uid", ""),
            f"{reference['kind']}/{namespace}/{meta['name']}",
            type,
            reason,
            message[:MESSAGE_MAX].encode(errors="replace").decode(),  # JSON cannot contain a lone surrogate
            field_path,
        )
        try:
            about = {k: v for k, v in reference.items() if v}
            waiting = self._queues[zlib.crc32(key.key.encode(errors="replace")) % len(self._queues)]
            waiting.put_nowait(_QueuedEvent(key, about, key.message, format_time(self._env.clock.now())))
        except asyncio.QueueFull:
            self.dropped += 1

    async def run(self) -> None:
        """Sends events to the apiserver until canceled."""
        async with asyncio.TaskGroup() as tasks:
            for waiting in self._queues:
                tasks.create_task(self._send_all(waiting))

    async def _send_all(self, waiting: "asyncio.Queue[_QueuedEvent]") -> None:
        while True:
            event = self._limit(await waiting.get())
            if event is None:
                continue
            try:
                await self._persist(event)
            except Forbidden as error:
                # Expected if, for example, the namespace is being deleted.
                log.debug("event %s about %s: %s", event.key.reason, event.key.key, error)
            except (ApiError, TransportError) as error:
                self.dropped += 1
                log.warning("event %s about %s is lost: %s", event.key.reason, event.key.key, error)

    def _limit(self, event: _QueuedEvent) -> _QueuedEvent | None:
        """Returns the event, a combined one, or None if its object has too many."""
        now_s, reason = self._env.clock.monotonic(), replace(event.key, message="")
        if now_s - self._forgotten_s >= FORGET_EVERY_S:
            self._forgotten_s = now_s
            self._limits.forget_expired(now_s)
            self._known.drop_if(lambda known: now_s - known[2] > REMEMBERED_S)
        if self._limits.must_combine(reason, event.message, now_s):
            event = replace(event, key=reason, message=(COMBINED + event.message)[:MESSAGE_MAX])
        if self._limits.accept(reason, now_s):
            return event
        if (known := self._known.get(event.key)) is not None:
            name, count, written_s = known
            self._known.put(event.key, (name, count + 1, written_s))  # the next accepted event writes it
        return None

    async def _persist(self, event: _QueuedEvent) -> None:
        """Sends the event, with retries while the server is not reachable. Raises ApiError, or the last
        TransportError.
        """
        name = self._new_name(event)
        for _ in range(TRIES_MAX - 1):
            try:
                return await self._write(event, name)
            except TransportError as error:
                log.info("event %s about %s is retried: %s", event.key.reason, event.key.key, error)
                await asyncio.sleep(RETRY_S * (0.5 + self._env.rng.random() / 2))
        await self._write(event, name)

    async def _write(self, event: _QueuedEvent, new_name: str) -> None:
        key, namespace = event.key, event.about.get("namespace") or "default"
        known = self._known.get(key)
        if known is not None:
            name, count, _ = known
            try:
                patch = {"count": count + 1, "lastTimestamp": event.at, "message": event.message}
                await self._client.patch(EVENTS, name, patch, namespace)
                self._known.put(key, (name, count + 1, self._env.clock.monotonic()))
                return
            except NotFound:
                self._known.pop(key)  # the event has expired: create a new one
        try:
            await self._client.create(EVENTS, self._object(event, new_name, namespace))
        except AlreadyExists:
            log.debug("event %s was already created by a request whose response was lost", new_name)
        self._known.put(key, (new_name, 1, self._env.clock.monotonic()))

    def _object(self, event: _QueuedEvent, name: str, namespace: str) -> Object:
        source = {"component": self._component, **({"host": self._host} if self._host else {})}
        return {
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {"name": name, "namespace": namespace},
            "involvedObject": event.about,
            "reason": event.key.reason,
            "message": event.message,
            "type": event.key.type,
            "source": source,
            "firstTimestamp": event.at,
            "lastTimestamp": event.at,
            "count": 1,
            "reportingComponent": self._component,
            "reportingInstance": self._host,
        }

    def _new_name(self, event: _QueuedEvent) -> str:
        """Returns a name that no other event has."""
        stamp = f"{event.key}{self._env.clock.now().timestamp()}{self._env.rng.random()}"
        suffix = hashlib.sha256(stamp.encode()).hexdigest()[:16]
        return f"{event.about['name'][: NAME_MAX - len(suffix) - 1].rstrip('.-')}.{suffix}"
