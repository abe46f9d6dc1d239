"""The short way for a Range of one key gives the response of the general way."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.components.etcd.decisions.responses import answer_range, range_response
from k8sfromscratch.components.etcd.mvcc.errors import Compacted, FutureRevision
from k8sfromscratch.components.etcd.mvcc.store import MvccStore
from k8sfromscratch.core.protocols.etcd.types import DeleteOp, PutOp, RangeOp, TxnOp
from tests.support.checks.instructions import count_instructions

HEADER = b"\x08\x01"
KEYS = st.sampled_from([b"a", b"b", b"c", b"d"])
WRITES = st.tuples(KEYS, st.binary(max_size=3)).map(lambda pair: PutOp(*pair)) | KEYS.map(DeleteOp)
READS = st.builds(
    lambda key, end, **options: RangeOp(key, end, **options),
    KEYS,
    st.sampled_from([b"", b"c", b"\0", b"\0"]),
    limit=st.integers(0, 3),
    revision=st.integers(0, 6),
    sort_order=st.sampled_from(["NONE", "NONE", "DESCEND"]),
    keys_only=st.booleans(),
    count_only=st.booleans(),
    min_mod_revision=st.sampled_from([0, 0, 3]),
)
SMALL = RangeOp(b"small/", b"small0")


def fill(store: MvccStore, prefix: bytes, count: int) -> None:
    for number in range(count):
        store.txn(TxnOp(success=[PutOp(b"%b%d" % (prefix, number), b"x" * 1024)]))


@given(st.lists(st.tuples(WRITES, READS), max_size=20))
def test_each_response_equals_that_of_the_general_way(steps: list[tuple[PutOp | DeleteOp, RangeOp]]) -> None:
    store = MvccStore()
    for write, read in steps:
        store.txn(TxnOp(success=[write]))
        for op in (RangeOp(b"a", b"\0"), read._replace(revision=min(read.revision, store.revision))):
            assert answer_range(store, op, HEADER) == range_response(store.range(op), HEADER)


@pytest.mark.parametrize("op", [SMALL, RangeOp(b"small/0")], ids=["range", "one key"])
def test_a_compacted_or_future_revision_is_an_error(op: RangeOp) -> None:
    store = MvccStore()
    fill(store, SMALL.key, 3)
    earlier = op._replace(revision=store.revision - 1)
    answer_range(store, earlier, HEADER)
    store.compact(store.revision)
    with pytest.raises(Compacted):
        answer_range(store, earlier, HEADER)
    with pytest.raises(FutureRevision):
        answer_range(store, op._replace(revision=store.revision + 1), HEADER)


def test_one_key_needs_less_work_than_the_general_way() -> None:
    store, op = MvccStore(), RangeOp(b"small/0")
    fill(store, SMALL.key, 1)
    general = count_instructions(lambda: range_response(store.range(op), HEADER))
    assert count_instructions(lambda: answer_range(store, op, HEADER)) < general
