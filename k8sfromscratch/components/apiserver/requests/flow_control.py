"""API priority and fairness: limits the number of concurrent requests. Others wait in queues, or fail with 429.

    request ─FlowSchema─► priority level ─► a seat ─► served
                                        ├─► a queue ─► a seat within WAIT_S, or 429
                                        └─► 429

A seat is the right to run a request. Each priority level has a number of seats. Watches and streams are classified, but
take no seats, because they run for a long time.

`decisions` makes the decisions. This module reads the configuration objects, lets requests wait and updates the
metrics. Source: KEP-1040.
"""

import asyncio
import math
from collections.abc import Iterable, Mapping

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.quantity import read_int64
from k8sfromscratch.api.registry import FLOW_SCHEMAS, PRIORITY_LEVEL_CONFIGURATIONS
from k8sfromscratch.common.bounded_cache import BoundedCache
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.components.apiserver.requests.decisions.classification import FlowSchema, Subject, flow_schemas
from k8sfromscratch.components.apiserver.requests.decisions.defaults import MANDATORY_LEVELS, MANDATORY_SCHEMAS
from k8sfromscratch.components.apiserver.requests.decisions.levels import Level, Levels
from k8sfromscratch.components.apiserver.requests.decisions.queues import Ticket
from k8sfromscratch.components.apiserver.requests.flow_metrics import FlowMetrics, FlowStats
from k8sfromscratch.components.apiserver.requests.info import RequestInfo
from k8sfromscratch.components.apiserver.requests.request_metrics import record_wait
from k8sfromscratch.components.apiserver.requests.terminations import Overloaded
from k8sfromscratch.components.apiserver.store.catalog import Catalog
from k8sfromscratch.components.apiserver.store.entries import Entry
from k8sfromscratch.core.identity.access import UserInfo

WAIT_S = 15.0
"""How long a request can wait in a queue: a quarter of the time limit for requests."""
_CLASSIFIED_BYTES_MAX = 3 * 1024**2
"""The size of the cache of classifications. It needs a limit, because clients can send any number of different paths."""
_OBJECTS_PER_SEAT = 100
_SEATS_MAX = 10


@record
class Flow:
    """The classification of a request. All requests of the same kind and user share it."""

    schema: FlowSchema
    level: Level
    distinguisher: str
    headers: Mapping[str, str]
    """Response headers with the UIDs of the schema and the level."""
    stats: FlowStats
    user: str


class FlowControl:
    def __init__(self, limit: int, catalog: Catalog, metrics: FlowMetrics, clock: Clock) -> None:
        """`limit` is the number of seats of the server. 0 means no limit."""
        self.levels = Levels(limit)
        self._catalog, self.metrics, self.clock = catalog, metrics, clock
        self._caches = catalog.get(FLOW_SCHEMAS).cache, catalog.get(PRIORITY_LEVEL_CONFIGURATIONS).cache
        self._seen = (-1, -1)
        self._schemas: list[FlowSchema] = []
        self._flows = BoundedCache[tuple[object, ...], Flow](_CLASSIFIED_BYTES_MAX)
        self._turns: dict[Ticket, asyncio.Future[None]] = {}
        self.requests: dict[Ticket, tuple[Flow, RequestInfo, float, float]] = {}
        """Each waiting or running request, with the monotonic time of its arrival and the seconds of its wait."""

    def classify(self, info: RequestInfo, user: UserInfo) -> Flow:
        schemas, levels = self._caches
        if self._seen != (schemas.changes, levels.changes):
            self._load_configuration()
        place = info.namespace if info.is_resource else info.path
        key = (user.name, user.groups, info.verb, info.group, info.resource, info.subresource, place)
        flow = self._flows.get(key)
        if flow is None:
            flow = self._find_flow(info, user)
            self._flows.put(key, flow)
        return flow

    def enter(self, flow: Flow, request: Request, info: RequestInfo) -> Ticket:
        """Assigns seats to a request, or puts it into a queue. In a queue, it must call `wait_for_seats`.

        Raises Overloaded.
        """
        seats = 1 if info.verb != "list" else self._count_seats(request, info, flow.level)
        ticket = self.levels.admit(flow.level, flow.schema.name, flow.distinguisher, seats)
        if ticket is None:
            flow.stats.reject("queue-full" if flow.level.queues.waiting else "concurrency-limit")
            raise Overloaded()
        if ticket.is_running:
            flow.stats.start(seats)
        self.requests[ticket] = flow, info, self.clock.monotonic(), 0.0
        return ticket

    async def wait_for_seats(self, flow: Flow, ticket: Ticket) -> None:
        """Waits in the queue until the request gets its seats. Raises Overloaded after WAIT_S."""
        turn = self._turns[ticket] = asyncio.get_running_loop().create_future()
        flow.stats.waiting += 1
        started_s = self.clock.monotonic()
        try:
            async with asyncio.timeout(WAIT_S):
                await turn
        except BaseException as error:
            del self.requests[ticket]
            # The request can get its seats in the same turn of the event loop in which its wait ends.
            self._start(self.levels.finish(ticket) if ticket.is_running else self.levels.give_up(ticket))
            flow.stats.reject("time-out" if isinstance(error, TimeoutError) else "cancelled")
            if isinstance(error, TimeoutError):
                raise Overloaded() from error
            raise
        finally:
            del self._turns[ticket]
            flow.stats.waiting -= 1
            duration_s = self.clock.monotonic() - started_s
            flow.stats.record_wait(duration_s)
            record_wait(duration_s)
        self.requests[ticket] = *self.requests[ticket][:3], duration_s
        flow.stats.start(ticket.seats)

    def leave(self, flow: Flow, ticket: Ticket, duration_s: float) -> None:
        """Returns the seats of a finished request, and starts waiting requests."""
        del self.requests[ticket]
        flow.stats.end(ticket.seats)
        started = self.levels.finish(ticket, duration_s)
        if started:
            self._start(started)

    def _start(self, tickets: list[Ticket]) -> None:
        for ticket in tickets:
            turn = self._turns[ticket]
            if not turn.done():
                turn.set_result(None)

    def _load_configuration(self) -> None:
        schemas, levels = self._caches
        self._seen = schemas.changes, levels.changes
        self._start(self.levels.configure(_add_mandatory(levels.entries(), MANDATORY_LEVELS)))
        known = self.levels.by_name
        self._schemas = [
            schema
            for schema in flow_schemas(_add_mandatory(schemas.entries(), MANDATORY_SCHEMAS))
            if schema.level in known
        ]
        self._flows.clear()
        self.metrics.levels = self.levels
        self.metrics.keep_only({(schema.level, schema.name) for schema in self._schemas})

    def _find_flow(self, info: RequestInfo, user: UserInfo) -> Flow:
        resource = f"{info.resource}/{info.subresource}" if info.subresource else info.resource
        subject = Subject(info.verb, info.group, resource, info.namespace, info.path)
        # The last schema, catch-all, matches every authenticated and anonymous user.
        schema = next((schema for schema in self._schemas if schema.matches(user, subject)), self._schemas[-1])
        level = self.levels.by_name[schema.level]
        uids = {"X-Kubernetes-PF-FlowSchema-UID": schema.uid, "X-Kubernetes-PF-PriorityLevel-UID": level.uid}
        headers = {name: uid for name, uid in uids.items() if uid}
        return Flow(
            schema, level, schema.flow(user, subject), headers, self.metrics.get(level.name, schema.name), user.name
        )

    def _count_seats(self, request: Request, info: RequestInfo, level: Level) -> int:
        """Returns the number of seats for a list: one for each 100 objects, up to a limit that depends on the level."""
        if info.name:
            return 1
        try:
            count = len(self._catalog.find(info.group, info.version, info.resource).cache)
        except NotFound:
            return 1
        if (limit := read_int64(request.arg("limit")) or 0) > 0:
            count = min(count, limit)
        seats_max = min(_SEATS_MAX, math.ceil(level.nominal * 0.15))
        return max(1, min(seats_max, math.ceil(count / _OBJECTS_PER_SEAT)))


def _add_mandatory(entries: Iterable[Entry], mandatory: Mapping[str, Object]) -> list[Object]:
    """Returns the stored objects, and the default of each missing mandatory one.

    Ignores malformed objects, so that the server continues to work.
    """
    objects = {}
    for entry in entries:
        obj = entry.shared()
        if isinstance(obj.get("spec"), dict):
            objects[obj["metadata"]["name"]] = obj
    missing = {
        name: {"metadata": {"name": name}, "spec": spec} for name, spec in mandatory.items() if name not in objects
    }
    return [*objects.values(), *missing.values()]
