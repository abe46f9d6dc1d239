"""Tests the checker with a correct history, and with one history for each kind of error that it must find."""

import copy
from collections.abc import Callable
from typing import Any

import pytest

from k8sfromscratch.core.protocols.etcd.messages import messages as m
from tests.support.etcd_checker import checks
from tests.support.etcd_checker.history import (
    Batch,
    Compacted,
    History,
    LeaseLife,
    Operation,
    Outcome,
    Progress,
    Resumed,
    Watch,
)
from tests.support.etcd_checker.replay import Fault

LEASE = 7


class RecordedStore:
    """A correct store with one member. Each operation takes a second, and watches receive events immediately."""

    def __init__(self) -> None:
        self.revision, self.now = 1, 0.0
        self.kvs: dict[bytes, Any] = {}
        self.everything = Watch("all", b"\0", b"\0", whole=True, log=[Resumed(2, 1)])
        self.one_key = Watch("one", b"a", b"", log=[Resumed(2, 2)])
        self.history = History(watches=[self.everything, self.one_key])

    def put(self, key: bytes, value: bytes, lease: int = 0) -> Operation:
        return self._do("Put", m.PutRequest(key=key, value=value, lease=lease, prev_kv=True))

    def delete(self, key: bytes) -> Operation:
        return self._do("DeleteRange", m.DeleteRangeRequest(key=key, prev_kv=True))

    def get(self, key: bytes = b"a") -> Operation:
        return self._do("Range", m.RangeRequest(key=key))

    def swap(self, key: bytes, version: int, value: bytes) -> Operation:
        compare = m.Compare(key=key, target=0, version=version)
        return self._do(
            "Txn",
            m.TxnRequest(compare=[compare], success=[m.RequestOp(request_put=m.PutRequest(key=key, value=value))]),
        )

    def end_lease(self) -> None:
        self.now += 1
        self._tell([self._deleted(key) for key, kv in sorted(self.kvs.items()) if kv.lease == LEASE])

    def _do(self, method: str, request: Any) -> Operation:
        operation = Operation("c", method, request, self.now + 0.1, self.now + 0.9, Outcome.OK)
        self.now += 1
        self.history.operations.append(operation)
        operation.answer = getattr(self, f"_{method.lower()}")(request)
        operation.answer.header.revision = self.revision
        return operation

    def _put(self, request: Any) -> Any:
        before = self.kvs.get(request.key)
        made = self.revision + 1
        self.kvs[request.key] = m.KeyValue(
            key=request.key, value=request.value, lease=request.lease, mod_revision=made,
            create_revision=before.create_revision if before else made, version=before.version + 1 if before else 1,
        )  # fmt: skip
        self._tell([m.Event(type=0, kv=self.kvs[request.key], prev_kv=before)])
        return m.PutResponse(prev_kv=before)

    def _deleterange(self, request: Any) -> Any:
        before = self.kvs.get(request.key)
        if before is None:
            return m.DeleteRangeResponse()
        self._tell([self._deleted(request.key)])
        return m.DeleteRangeResponse(deleted=1, prev_kvs=[before])

    def _deleted(self, key: bytes) -> Any:
        return m.Event(type=1, kv=m.KeyValue(key=key, mod_revision=self.revision + 1), prev_kv=self.kvs.pop(key))

    def _range(self, request: Any) -> Any:
        found = [self.kvs[request.key]] if request.key in self.kvs else []
        return m.RangeResponse(kvs=copy.deepcopy(found), count=len(found))

    def _txn(self, request: Any) -> Any:
        (compare,) = request.compare
        kv = self.kvs.get(compare.key)
        if (kv.version if kv else 0) != compare.version:
            return m.TxnResponse(succeeded=False)
        return m.TxnResponse(
            succeeded=True, responses=[m.ResponseOp(response_put=self._put(request.success[0].request_put))]
        )

    def _tell(self, events: list[Any]) -> None:
        self.revision += 1
        for watch in self.history.watches:
            told = [event for event in events if watch.whole or event.kv.key == watch.key]
            if told:
                watch.log.append(Batch(self.revision, tuple(told), self.now - 0.5))
        self.history.end_revision = self.revision


def record_history() -> RecordedStore:
    s = RecordedStore()
    s.history.leases.append(LeaseLife(LEASE, 2, [b"l1", b"l2"], [0.0]))
    s.put(b"a", b"1")  # operation 0, revision 2
    s.get()
    s.put(b"a", b"2")  # operation 2, revision 3
    s.get()  # operation 3
    s.swap(b"a", 2, b"3")  # operation 4, revision 4
    s.swap(b"a", 2, b"never")  # operation 5
    s.put(b"l1", b"l1", LEASE)  # revision 5
    s.put(b"l2", b"l2", LEASE)  # revision 6
    s.delete(b"a")  # operation 8, revision 7
    s.delete(b"a")
    s.end_lease()  # revision 8
    s.get()
    s.put(b"a", b"4")  # operation 11, revision 9
    return s


def test_a_correct_history_has_no_faults() -> None:
    s = record_history()
    assert s.revision == 9
    checks.check(s.history)


def test_a_write_without_a_response_can_have_any_effect() -> None:
    s = record_history()
    for at in (2, 8):
        s.history.operations[at].outcome, s.history.operations[at].answer = Outcome.UNKNOWN, None
    s.history.operations.append(Operation("d", "Put", m.PutRequest(key=b"a", value=b"lost"), 0.0))
    checks.check(s.history)


def test_concurrent_operations_can_have_any_order() -> None:
    s = record_history()
    s.history.operations[3].called = s.history.operations[2].called
    s.history.operations[3].answer = copy.deepcopy(s.history.operations[1].answer)
    checks.check(s.history)


def test_watches_can_miss_compacted_events() -> None:
    s = record_history()
    s.one_key.log[1:4] = [Compacted(5), Resumed(5, 3)]
    checks.check(s.history, 5)
    with pytest.raises(Fault, match="as compacted"):
        checks.check(s.history, 4)


def _read_an_old_value(s: RecordedStore) -> None:
    s.history.operations[3].answer = copy.deepcopy(s.history.operations[1].answer)


def _read_an_unknown_value(s: RecordedStore) -> None:
    s.history.operations[3].answer.kvs[0].value = b"1"


def _lose_a_write(s: RecordedStore) -> None:
    del s.everything.log[-1], s.one_key.log[-1]


def _apply_a_write_twice(s: RecordedStore) -> None:
    operation = s.history.operations[11]
    s._put(operation.request)
    operation.answer, operation.outcome = None, Outcome.UNKNOWN


def _apply_a_rejected_write(s: RecordedStore) -> None:
    s.history.operations[0].outcome = Outcome.FAILED


def _apply_a_write_before_its_call(s: RecordedStore) -> None:
    s.history.operations[2].outcome, s.history.operations[2].answer, s.history.operations[2].called = (
        Outcome.UNKNOWN,
        None,
        50.0,
    )


def _apply_a_deletion_before_its_call(s: RecordedStore) -> None:
    s.history.operations[8].outcome, s.history.operations[8].answer, s.history.operations[8].called = (
        Outcome.UNKNOWN,
        None,
        50.0,
    )


def _write_without_an_operation(s: RecordedStore) -> None:
    del s.history.operations[4]


def _change_the_value_of_a_write(s: RecordedStore) -> None:
    s.history.operations[2].request.value = b"another"


def _change_a_comparison(s: RecordedStore) -> None:
    s.history.operations[4].request.compare[0].version = 1


def _change_a_previous_value(s: RecordedStore) -> None:
    s.history.operations[2].answer.prev_kv.value = b"0"


def _count_a_deletion_of_no_key(s: RecordedStore) -> None:
    s.history.operations[9].answer.deleted = 1


def _change_the_version(s: RecordedStore) -> None:
    for watch in s.history.watches:
        batch = watch.log[2]
        assert isinstance(batch, Batch)
        batch.events[0].kv.version = 5


def _send_different_events_to_two_watches(s: RecordedStore) -> None:
    other = copy.deepcopy(s.everything)
    batch = other.log[1]
    assert isinstance(batch, Batch)
    batch.events[0].kv.value = b"else"
    s.history.watches.append(other)


def _omit_an_event(s: RecordedStore) -> None:
    del s.one_key.log[2]


def _omit_the_last_event(s: RecordedStore) -> None:
    del s.one_key.log[-1]


def _repeat_an_event(s: RecordedStore) -> None:
    s.one_key.log.insert(3, s.one_key.log[2])


def _swap_two_events(s: RecordedStore) -> None:
    s.one_key.log[2:4] = reversed(s.one_key.log[2:4])


def _split_a_revision(s: RecordedStore) -> None:
    watch = Watch("leases", b"l", b"m", log=[Resumed(7, 1)])
    batch = next(each for each in s.everything.log if isinstance(each, Batch) and len(each.events) == 2)
    watch.log += [Batch(8, (event,), batch.at) for event in batch.events]
    s.history.watches.append(watch)


def _change_a_previous_value_of_an_event(s: RecordedStore) -> None:
    batch = s.one_key.log[2]
    assert isinstance(batch, Batch)
    batch.events[0].prev_kv.value = b"0"


def _send_a_progress_notification_early(s: RecordedStore) -> None:
    s.one_key.log.insert(2, Progress(3))


def _expire_a_lease_early(s: RecordedStore) -> None:
    s.history.leases[0].alive_from.append(9.5)


def _delete_half_of_the_keys_of_a_lease(s: RecordedStore) -> None:
    s.history.leases[0].keys += [b"l3", b"l4"]
    s.put(b"l3", b"l3", LEASE)
    s.put(b"l4", b"l4", LEASE)
    s.now += 1
    s._tell([s._deleted(b"l3")])


@pytest.mark.parametrize(
    ("break_it", "says"),
    [
        (_read_an_old_value, "started after revision 3 had been seen"),
        (_read_an_unknown_value, "read"),
        (_lose_a_write, "unknown revision"),
        (_apply_a_write_twice, "took effect twice"),
        (_apply_a_rejected_write, "rejected one"),
        (_apply_a_write_before_its_call, "started after"),
        (_apply_a_deletion_before_its_call, "no operation deleted"),
        (_write_without_an_operation, "no operation wrote"),
        (_change_the_value_of_a_write, "the events are"),
        (_change_a_comparison, "the comparisons have another result"),
        (_change_a_previous_value, "prev_kv"),
        (_count_a_deletion_of_no_key, "deleted"),
        (_change_the_version, "has the wrong numbers"),
        (_send_different_events_to_two_watches, "for all"),
        (_omit_an_event, "revision 3 is missing"),
        (_omit_the_last_event, "is missing"),
        (_repeat_an_event, "is repeated or late"),
        (_swap_two_events, "revision 3 is missing"),
        (_split_a_revision, "instead of"),
        (_change_a_previous_value_of_an_event, "prev_kv of"),
        (_send_a_progress_notification_early, "revision 3 is missing"),
        (_expire_a_lease_early, "s early"),
        (_delete_half_of_the_keys_of_a_lease, "it had"),
    ],
)
def test_each_kind_of_fault_is_found(break_it: Callable[[RecordedStore], None], says: str) -> None:
    s = record_history()
    break_it(s)
    with pytest.raises(Fault, match=says):
        checks.check(s.history)
