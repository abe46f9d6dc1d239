"""Formats the state of priority and fairness in this process, for /debug/api_priority_and_fairness/dump_*.

The tables have upstream's columns. Only requests that had to wait belong to a queue.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import timedelta

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.times import format_micro_time
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.components.apiserver.requests.decisions.queues import ESTIMATED_S
from k8sfromscratch.components.apiserver.requests.flow_control import FlowControl

_Rows = Iterator[Sequence[object]]
_NEVER = "0001-01-01T00:00:00Z"


def respond(flows: FlowControl, name: str, request: Request) -> Response:
    """Returns the table with a name. Raises NotFound."""
    if name not in _TABLES:
        raise NotFound("the server could not find the requested resource")
    text = "".join(", ".join(map(str, row)) + "\n" for row in _TABLES[name](flows, request))
    return Response(200, text.encode(errors="replace"), "text/plain; charset=utf-8")


def _list_levels(flows: FlowControl, request: Request) -> _Rows:
    counts = ("Waiting", "Executing", "Dispatched", "Rejected", "Timedout", "Cancelled")
    yield "PriorityLevelName", "ActiveQueues", "IsIdle", "IsQuiescing", *(f"{name}Requests" for name in counts)
    for name, level in sorted(flows.levels.by_name.items()):
        stats = flows.metrics.list_stats(name)
        waiting, executing = level.queues.waiting, sum(each.executing for each in stats)
        yield (
            *(name, sum(queue.work > 0 for queue in level.queues), "false" if waiting or executing else "true"),
            *("false", waiting, executing, sum(each.dispatched for each in stats)),
            sum(sum(each.rejected.values()) for each in stats),
            *(sum(each.rejected.get(reason, 0) for each in stats) for reason in ("time-out", "cancelled")),
        )


def _list_queues(flows: FlowControl, request: Request) -> _Rows:
    yield (
        *("PriorityLevelName", "Index", "PendingRequests", "ExecutingRequests", "SeatsInUse", "NextDispatchR"),
        *("InitialSeatsSum", "MaxSeatsSum", "TotalWorkSum"),
    )
    executing = Counter(ticket.queue for ticket in flows.requests if ticket.is_running)
    for name, level in flows.levels.by_name.items():
        for index, queue in enumerate(level.queues):
            seats = sum(ticket.seats for ticket in queue.tickets)
            yield (
                *(name, index, len(queue.tickets), executing[queue], queue.work - seats, f"{queue.service:.8f}ss"),
                *(seats, seats, f"{seats * ESTIMATED_S:.8f}ss"),
            )


def _list_requests(flows: FlowControl, request: Request) -> _Rows:
    def format_moment(monotonic_s: float) -> str:
        return format_micro_time(flows.clock.now() - timedelta(seconds=flows.clock.monotonic() - monotonic_s))

    columns = None if request.arg("includeRequestDetails") else 10
    yield (
        *("PriorityLevelName", "FlowSchemaName", "QueueIndex", "RequestIndexInQueue", "FlowDistingsher", "ArriveTime"),
        *("InitialSeats", "FinalSeats", "AdditionalLatency", "StartTime"),
        *("UserName", "Verb", "APIPath", "Namespace", "Name", "APIVersion", "Resource", "SubResource"),
    )[:columns]
    indexes = {queue: index for level in flows.levels.by_name.values() for index, queue in enumerate(level.queues)}
    places = {ticket: place for queue in indexes for place, ticket in enumerate(queue.tickets)}
    for ticket, (flow, info, arrived_s, waited_s) in flows.requests.items():
        yield (
            *(ticket.level, flow.schema.name, indexes.get(ticket.queue, -1) if ticket.queue else -1),
            *(places.get(ticket, -1), flow.distinguisher, format_moment(arrived_s), ticket.seats, 0, "0s"),
            format_moment(arrived_s + waited_s) if ticket.is_running else _NEVER,
            *(
                flow.user,
                info.verb,
                info.path,
                info.namespace,
                info.name,
                info.version,
                info.resource,
                info.subresource,
            ),
        )[:columns]


_TABLES: Mapping[str, Callable[[FlowControl, Request], _Rows]] = {
    "priority_levels": _list_levels,
    "queues": _list_queues,
    "requests": _list_requests,
}
