"""Checks whether the operations of a history are linearizable.

In general it is hard to find an order that explains all results. Here every response contains a revision, so only one
order must be checked, and the time is almost linear:

1. Replay. The events of the watches, one set per revision without gaps, are the writes in their order. They must be
   consistent: versions, create revisions and previous values.
2. Explanation. Each acknowledged write must match the events of its revision when it is applied to the previous state.
   Each read must match the state of its revision, and comparisons of transactions must have the reported result. Every
   revision belongs to exactly one operation, which its unique values identify. An operation without a response took
   effect once or never. A rejected one never took effect.
3. Real time. An operation that started after another one had ended has at least the same revision, and a higher one if
   it writes.

Steps 1 and 2 show that the order by revision explains every result. Step 3 shows that this order agrees with the
clock. Together this is linearizability.
"""

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any

from k8sfromscratch.core.protocols.etcd.messages import messages as m
from tests.support.etcd_checker.history import Operation, Outcome
from tests.support.etcd_checker.replay import DELETE, Fault, Replay, View, in_range, require, run_branch


@dataclass(slots=True)
class _Parts:
    """The comparisons and requests of an operation, in the form of a Txn.

    A Put, Range or DeleteRange becomes a Txn with one request and no comparisons.
    """

    compare: Sequence[Any]
    success: Sequence[Any]
    failure: Sequence[Any]

    @classmethod
    def of(cls, operation: Operation) -> "_Parts":
        if operation.method == "Txn":
            return cls(operation.request.compare, operation.request.success, operation.request.failure)
        field_name = {"Put": "request_put", "DeleteRange": "request_delete_range", "Range": "request_range"}[
            operation.method
        ]
        return cls((), (m.RequestOp(**{field_name: operation.request}),), ())

    def values(self) -> list[bytes]:
        return [
            each.request_put.value
            for each in (*self.success, *self.failure)
            if each.WhichOneof("request") == "request_put"
        ]

    def deletes(self) -> list[Any]:
        return [
            each.request_delete_range
            for each in (*self.success, *self.failure)
            if each.WhichOneof("request") == "request_delete_range"
        ]


@dataclass(slots=True)
class Owners:
    """The operation that created each revision."""

    by_revision: dict[int, Operation] = field(default_factory=dict)
    unclaimed_deletes: dict[int, Sequence[Any]] = field(default_factory=dict)
    """Revisions with only deletions that belong to no acknowledged operation: expired leases, or deletions without a
    response.
    """

    def claim(self, revision: int, operation: Operation) -> None:
        other = self.by_revision.setdefault(revision, operation)
        require(other is operation, f"two operations claim revision {revision}:\n  {other}\n  {operation}")


def explain(operations: Sequence[Operation], replay: Replay) -> Owners:
    """Step 2: assigns an operation to each revision. Raises Fault."""
    owners = Owners()
    of_value: dict[bytes, Operation] = {}
    for operation in operations:
        for value in _Parts.of(operation).values():
            require(value not in of_value, f"two operations write the value {value!r}: this is a bug of the checker")
            of_value[value] = operation
    for operation in operations:
        if operation.outcome == Outcome.OK:
            _explain_answered(operation, replay, owners)
    for revision, events in sorted(replay.events.items()):
        if revision not in owners.by_revision:
            _explain_rest(revision, events, of_value, replay, owners)
    return owners


def _explain_answered(operation: Operation, replay: Replay, owners: Owners) -> None:
    answer, parts = operation.answer, _Parts.of(operation)
    revision = answer.header.revision
    require(0 < revision <= replay.last, f"unknown revision ({replay.last} is the last): {operation}")
    single = {"Put": "response_put", "DeleteRange": "response_delete_range", "Range": "response_range"}
    answers = (
        list(answer.responses) if operation.method == "Txn" else [m.ResponseOp(**{single[operation.method]: answer})]
    )
    succeeded = answer.succeeded if operation.method == "Txn" else True
    requests = parts.success if succeeded else parts.failure
    require(len(answers) == len(requests), f"the numbers of requests and responses differ: {operation}")
    wrote = any(
        each.WhichOneof("response") == "response_put"
        or (each.WhichOneof("response") == "response_delete_range" and each.response_delete_range.deleted)
        for each in answers
    )
    base = revision - 1 if wrote else revision
    if operation.method == "Range" and operation.request.revision:
        require(operation.request.revision <= revision, f"a read of a future revision succeeded: {operation}")
        base = operation.request.revision
    view = View(replay, base, revision)
    try:
        require(all(view.holds(each) for each in parts.compare) == succeeded, "the comparisons have another result")
        run_branch(view, requests, answers)
        if wrote:
            _made_exactly(view, replay.events[revision])
    except Fault as fault:
        raise Fault(f"{fault}\n  {operation}") from None
    if wrote:
        owners.claim(revision, operation)


def _made_exactly(view: View, events: Sequence[Any]) -> None:
    seen = {event.kv.key: None if event.type == DELETE else event.kv for event in events}
    require(view.written == seen, f"the events are {seen}, but the operation writes {view.written}")


def _explain_rest(
    revision: int, events: Sequence[Any], of_value: dict[bytes, Operation], replay: Replay, owners: Owners
) -> None:
    """Assigns a revision that no acknowledged operation claims: to an operation without a response, or to none yet if
    it only deletes.
    """
    puts = [event.kv for event in events if event.type != DELETE]
    if not puts:
        owners.unclaimed_deletes[revision] = events
        return
    operation = of_value.get(puts[0].value)
    require(operation is not None, f"no operation wrote {puts[0].value!r} of revision {revision}")
    assert operation is not None
    require(
        operation.outcome == Outcome.UNKNOWN,
        f"revision {revision} belongs to an operation with another revision, or to a rejected one:\n  {operation}",
    )
    require(
        operation not in owners.by_revision.values(),
        f"the operation took effect twice, the second time in revision {revision}:\n  {operation}",
    )
    parts, view = _Parts.of(operation), View(replay, revision - 1, revision)
    run_branch(view, parts.success if all(view.holds(each) for each in parts.compare) else parts.failure, None)
    try:
        _made_exactly(view, events)
    except Fault as fault:
        raise Fault(f"revision {revision}: {fault}\n  {operation}") from None
    owners.claim(revision, operation)


def real_time(operations: Sequence[Operation], owners: Owners) -> list[tuple[float, int]]:
    """Step 3: compares the order of revisions with the clock. Raises Fault.

    Returns (time, revision) pairs: at that time, the revision existed.
    """
    made = {id(operation): revision for revision, operation in owners.by_revision.items()}
    points: list[tuple[float, int, Operation]] = []
    for operation in operations:
        if operation.outcome == Outcome.OK and operation.linearizable:
            points.append((operation.returned, 1, operation))
            points.append((operation.called, 0, operation))
        elif id(operation) in made:
            points.append((operation.called, 0, operation))
    points.sort(key=lambda each: each[:2])
    latest, by = 0, None
    reached: list[tuple[float, int]] = []
    for time, ends, operation in points:
        revision = made.get(id(operation)) or operation.answer.header.revision
        if ends:
            if revision > latest:
                latest, by = revision, operation
                reached.append((time, revision))
        elif revision < latest or (revision == latest and id(operation) in made):
            raise Fault(
                f"the operation started after revision {latest} had been seen, but took effect at {revision}:\n "
                f" {operation}\n  earlier operation: {by}"
            )
    return reached


class Seen:
    """Returns a time at which a revision certainly existed: when it or a later one was first seen."""

    def __init__(self, points: Iterable[tuple[float, int]]) -> None:
        """`points` are pairs (time, revision)."""
        by_revision = sorted((revision, time) for time, revision in points)
        self._revisions = [revision for revision, _ in by_revision]
        self._times = [time for _, time in by_revision]
        for at in range(len(self._times) - 2, -1, -1):
            self._times[at] = min(self._times[at], self._times[at + 1])

    def by(self, revision: int) -> float:
        at = bisect_left(self._revisions, revision)
        return self._times[at] if at < len(self._times) else float("inf")


def unanswered_deletes(operations: Sequence[Operation], owners: Owners, seen: Seen, ended_by_lease: set[int]) -> None:
    """Checks that each remaining revision with only deletions belongs to a different deletion without a response that
    had started by then.

    A deletion that had started fits any later revision, too. It is therefore sufficient to assign them in order.
    """
    waiting = sorted(
        (each for each in operations if each.outcome == Outcome.UNKNOWN and _Parts.of(each).deletes()),
        key=lambda each: each.called,
    )
    used: set[int] = set()
    for revision, events in sorted(owners.unclaimed_deletes.items()):
        if revision in ended_by_lease:
            continue
        keys = {event.kv.key for event in events}
        found = next(
            (
                each
                for each in waiting
                if id(each) not in used
                and each.called <= seen.by(revision)
                and any(_covers(asked, keys) for asked in _Parts.of(each).deletes())
            ),
            None,
        )
        require(found is not None, f"no operation deleted {sorted(keys)} in revision {revision}")
        used.add(id(found))


def _covers(request: Any, keys: set[bytes]) -> bool:
    return all(in_range(key, request.key, request.range_end) for key in keys)
