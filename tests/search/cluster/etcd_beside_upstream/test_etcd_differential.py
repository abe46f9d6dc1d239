"""Sends random histories of requests to our etcd and to upstream's, and compares all responses and errors.

    history ─► requests with absolute revisions and leases of each server ─► both ─► responses with relative numbers ─► equal

By default, the test sends 300 histories. KFS_HISTORIES sets another number of new random histories (`make soak`: 10000).
Progress notifications are not compared, because they are wrong in upstream before 3.4.31 and 3.5.13. EXPLAINED lists
the other exceptions.
"""

import importlib.util
import itertools
import os
import queue
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import grpc
import pytest
from hypothesis import HealthCheck, given, settings

from k8sfromscratch.core.protocols.etcd.messages import messages as m
from tests.support.programs.etcd_process import EtcdProcess

spec = importlib.util.spec_from_file_location("differential_histories", Path(__file__).with_name("histories.py"))
assert spec is not None and spec.loader is not None
h = importlib.util.module_from_spec(spec)
sys.modules[spec.name] = h  # dataclasses need the module there
spec.loader.exec_module(h)

HISTORIES = int(os.environ.get("KFS_HISTORIES", "0"))
STREAM_S = CALL_S = 120.0
"""The time limit of a history's watches and of each call. It is long, because correct responses take only milliseconds.
"""
SHORTEST_LEASE_S, TRIES_MAX = 1.5, 10
"""If a history took longer and the responses differ, the test sends it again.

Its leases can have expired on only one of the servers.
"""

EXPLAINED = {
    "a transaction deletes a range without an end (range_end is a zero byte) and puts a key in this range": (
        "upstream rejects writing a key twice in a transaction, but not with this range; ours always rejects it."
        " Histories contain no such transaction"
    ),
    "remaining time to live, and the order of a list of leases": (
        "time passes between the two requests: the test only checks that the time is positive, and ignores the order"
    ),
    "the number of events in a message": "it depends on timing in upstream: the test compares the events of each watch",
    "a watch from a past revision that is compacted at once": (
        "upstream sends old events ten times a second, and a compaction in between cancels the watch. Ours sends all of"
        " them immediately. The events of upstream must be the first ones of ours"
    ),
    "header of a cancellation": "it contains the current revision, which depends on upstream's timing",
}
"""The reasons for requests that are not sent, and for responses that are not compared exactly."""

Both = tuple[EtcdProcess, EtcdProcess]
numbers = itertools.count(1)


@pytest.fixture(scope="module")
def both(tmp_path_factory: pytest.TempPathFactory, needs: Callable[..., None]) -> Iterator[Both]:
    needs("etcd")
    folder = tmp_path_factory.mktemp("differential")
    with (
        EtcdProcess(folder / "ours") as ours,
        EtcdProcess(folder / "theirs", "--unsafe-no-fsync", upstream=True) as theirs,
    ):
        yield ours, theirs


class WatchStream:
    """A Watch stream of a server. Collects the events of each watch."""

    def __init__(self, etcd: EtcdProcess) -> None:
        self._requests: queue.SimpleQueue[Any] = queue.SimpleQueue()
        rpc = etcd.channel.stream_stream(
            "/etcdserverpb.Watch/Watch", m.WatchRequest.SerializeToString, m.WatchResponse.FromString
        )
        self._answers = rpc(iter(self._requests.get, None), timeout=STREAM_S)
        self.created: list[Any] = []
        self.starts: dict[int, int] = {}
        """The start revision of each watch. 0 means that the watch reports only new events."""
        self.events: dict[int, list[Any]] = {}
        self.cancelled: dict[int, Any] = {}

    def create(self, request: Any) -> None:
        self._requests.put(m.WatchRequest(create_request=request))
        wanted = len(self.created) + 1
        while len(self.created) < wanted:
            self._take()
        self.starts[self.created[-1].watch_id] = request.start_revision

    def find_canceled_by_compaction(self) -> dict[int, int]:
        """Returns the watches of past revisions that a compaction canceled, with the compacted revision."""
        return {
            w: answer.compact_revision
            for w, answer in self.cancelled.items()
            if 0 < self.starts[w] < answer.compact_revision
        }

    def finish(self, expected: dict[int, int], ended: set[int]) -> None:
        """Reads the expected number of events for each watch and the ends of the watches `ended`.

        Then cancels the other watches and reads the remaining events.

        If events are missing, the stream ends after its time limit, and the comparison shows the difference.
        """
        try:
            self._finish(expected, ended)
        except grpc.RpcError as error:
            assert error.code() == grpc.StatusCode.DEADLINE_EXCEEDED
        self._requests.put(None)
        self._answers.cancel()

    def _finish(self, expected: dict[int, int], ended: set[int]) -> None:
        while any(
            len(self.events.get(w, ())) < n and w not in self.cancelled for w, n in expected.items()
        ) or not ended <= set(self.cancelled):
            self._take()
        open_ids = [w.watch_id for w in self.created if not w.canceled and w.watch_id not in self.cancelled]
        for watch_id in open_ids:
            self._requests.put(m.WatchRequest(cancel_request=m.WatchCancelRequest(watch_id=watch_id)))
        while not set(open_ids) <= set(self.cancelled):
            self._take()

    def _take(self) -> None:
        answer = next(self._answers)
        if answer.created:
            self.created.append(answer)
        elif answer.canceled:
            self.cancelled[answer.watch_id] = answer
        else:
            self.events.setdefault(answer.watch_id, []).extend(answer.events)


def start_history(etcd: EtcdProcess, number: int) -> Any:
    revision = etcd.call("KV/Range", m.RangeRequest(key=b"\0"), m.RangeResponse, timeout_s=CALL_S).header.revision
    return h.Place(b"h%08d/" % number, revision, number * 100)


def send(etcd: EtcdProcess, op: Any, place: Any, watching: WatchStream) -> Any:
    request = op.request(place)
    if op.method == "Watch":
        watching.create(request)
        return convert_to_relative(watching.created[-1], place)
    try:
        if op.method == "Lease/LeaseKeepAlive":
            rpc = etcd.channel.stream_stream(
                f"/etcdserverpb.{op.method}", type(request).SerializeToString, m.LeaseKeepAliveResponse.FromString
            )
            answer = next(iter(rpc(iter([request]), timeout=CALL_S)))
        else:
            answer = etcd.call(op.method, request, h.REQUESTS[op.method][1], timeout_s=CALL_S)
    except grpc.RpcError as error:
        return error.code().name, error.details()
    return convert_to_relative(answer, place)


def convert_to_relative(message: Any, place: Any) -> Any:
    """Converts a response to a value that is equal on both servers:

    removes IDs of the server, and counts revisions and leases from the start of the history.
    """
    found: dict[str, Any] = {}
    for field, value in message.ListFields():
        name = field.name
        if name in ("cluster_id", "member_id", "raft_term"):
            continue
        if name.endswith("revision"):
            found[name] = value - place.revision
        elif name in ("lease", "ID"):
            found[name] = value - place.lease
        elif name == "leases":
            found[name] = sorted(lease.ID - place.lease for lease in value if 0 < lease.ID - place.lease < 100)
        elif name == "TTL" and message.DESCRIPTOR.name == "LeaseTimeToLiveResponse":
            found[name] = value > 0  # the two servers receive the request at different times
        elif field.message_type is None:
            found[name] = list(value) if field.is_repeated else value
        else:
            found[name] = (
                [convert_to_relative(each, place) for each in value]
                if field.is_repeated
                else convert_to_relative(value, place)
            )
    return found


def drop_compacted_values(ours: list[Any], theirs: list[Any], compacted: int) -> None:
    """Removes earlier values from our events that upstream's events lack because of a compaction.

    Our server sends old events when the watch is created. Upstream's can send them after the compaction.
    """
    for mine, other in zip(ours, theirs, strict=False):
        if "prev_kv" not in other and "prev_kv" in mine and mine["prev_kv"]["mod_revision"] < compacted:
            del mine["prev_kv"]


def run_history(both: Both, history: Any) -> None:
    number = next(numbers)
    places = [start_history(etcd, number) for etcd in both]
    watchings = [WatchStream(etcd) for etcd in both]
    compacted: int | None = None
    try:
        for op in history:
            ours, theirs = (
                send(etcd, op, place, watching) for etcd, place, watching in zip(both, places, watchings, strict=True)
            )
            assert ours == theirs, f"ours and theirs differ at {op}"
            if op.method == "KV/Compact" and isinstance(ours, dict):
                compacted = dict(op.fields)["revision"]  # each successful compaction is later than the one before
        mine, other = watchings
        put = m.PutRequest(key=b"\0after")
        for etcd in both:
            etcd.call("KV/Put", put, m.PutResponse, timeout_s=CALL_S)  # ours sends earlier events first
        mine.finish({}, set())
        ended = {w for w, answer in mine.cancelled.items() if answer.compact_revision}
        other.finish({w: len(events) for w, events in mine.events.items()}, ended)
        told = [
            (
                {w: [convert_to_relative(e, place) for e in events] for w, events in watching.events.items()},
                {w: convert_to_relative(answer, place) | {"header": None} for w, answer in watching.cancelled.items()},
            )
            for watching, place in zip(watchings, places, strict=True)
        ]
        for w in other.find_canceled_by_compaction().keys() - mine.find_canceled_by_compaction().keys():
            (all_events, mine_ended), (some_events, other_ended) = told
            some = some_events.pop(w, [])
            assert some == all_events.pop(w, [])[: len(some)], (
                "before the compaction canceled a watch, it received different events"
            )
            del mine_ended[w], other_ended[w]
        if compacted is not None:
            for w, events in told[0][0].items():
                drop_compacted_values(events, told[1][0].get(w, []), compacted)
        assert told[0] == told[1], "the watches received different events"
    finally:
        for etcd, place, watching in zip(both, places, watchings, strict=True):
            watching._requests.put(None)
            watching._answers.cancel()
            for lease in range(1, h.LEASES + 1):
                try:
                    etcd.call("Lease/LeaseRevoke", m.LeaseRevokeRequest(ID=place.lease + lease), m.LeaseRevokeResponse)
                except grpc.RpcError as error:
                    assert error.code() == grpc.StatusCode.NOT_FOUND
            etcd.call("KV/DeleteRange", m.DeleteRangeRequest(key=place.prefix, range_end=b"\0"), m.DeleteRangeResponse)


SLOW = (HealthCheck.too_slow, HealthCheck.data_too_large)


@settings(
    max_examples=HISTORIES or 300, derandomize=not HISTORIES, database=None, deadline=None, suppress_health_check=SLOW
)
@given(h.histories)
def test_equal_histories_have_equal_responses(both: Both, history: Any) -> None:
    for _ in range(TRIES_MAX):
        began = time.monotonic()
        try:
            run_history(both, history)
        except AssertionError:
            if time.monotonic() - began < SHORTEST_LEASE_S:
                raise
        else:
            return
    raise AssertionError(
        f"all attempts took more than {SHORTEST_LEASE_S:g} s and had differences: leases can expire at different times"
    )


def test_a_watch_of_old_events_during_a_compaction(both: Both) -> None:
    """In upstream, it depends on timing how many events the watch receives before the compaction.

    Clients must expect both results.
    """
    put = h.Op("KV/Put", (("key", b"a"), ("value", b"1"), ("lease", 0), ("prev_kv", False), ("ignore_value", False)))
    watch = h.Op(
        "Watch",
        (
            ("key", None),
            ("range_end", "end"),
            ("start_revision", 1),
            ("prev_kv", True),
            ("filters", ()),
            ("fragment", False),
        ),
    )
    compact = h.Op("KV/Compact", (("revision", 2), ("physical", False)))
    for _ in range(5):
        run_history(both, [put, put, put, watch, compact])


def test_earlier_values_can_be_missing_after_a_compaction(both: Both) -> None:
    put = h.Op("KV/Put", (("key", b"a"), ("value", b"1"), ("lease", 0), ("prev_kv", False), ("ignore_value", False)))
    watch = h.Op(
        "Watch",
        (
            ("key", None),
            ("range_end", "end"),
            ("start_revision", 2),
            ("prev_kv", True),
            ("filters", ()),
            ("fragment", False),
        ),
    )
    compact = h.Op("KV/Compact", (("revision", 2), ("physical", False)))
    for _ in range(5):
        run_history(both, [put, put, put, watch, compact])


def test_a_watch_of_compacted_events(both: Both) -> None:
    put = h.Op("KV/Put", (("key", b"a"), ("value", b"1"), ("lease", 0), ("prev_kv", False), ("ignore_value", False)))
    watch = h.Op(
        "Watch",
        (
            ("key", None),
            ("range_end", "end"),
            ("start_revision", 1),
            ("prev_kv", True),
            ("filters", ()),
            ("fragment", False),
        ),
    )
    compact = h.Op("KV/Compact", (("revision", 2), ("physical", False)))
    run_history(both, [put, put, put, compact, watch])
