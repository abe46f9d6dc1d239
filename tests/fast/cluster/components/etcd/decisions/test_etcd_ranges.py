"""Range responses that reuse encoded keys equal those that are encoded anew, and need no read of the database."""

from collections.abc import Sequence

import pytest
from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.components.etcd.decisions.ranges import CACHE_BYTES, RangeEncoder
from k8sfromscratch.components.etcd.decisions.responses import range_response
from k8sfromscratch.components.etcd.mvcc.errors import Compacted, FutureRevision
from k8sfromscratch.components.etcd.mvcc.key_index import Revision
from k8sfromscratch.components.etcd.mvcc.store import MemoryBackend, MvccStore
from k8sfromscratch.core.protocols.etcd.types import DeleteOp, KeyValue, PutOp, RangeOp, TxnOp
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
SMALL, LARGE = RangeOp(b"small/", b"small0"), RangeOp(b"large/", b"large0")


class CountingBackend(MemoryBackend):
    read_count = 0

    def get_all(self, revisions: Sequence[Revision]) -> Sequence[KeyValue]:
        self.read_count += len(revisions)
        return super().get_all(revisions)


def fill(store: MvccStore, prefix: bytes, count: int) -> None:
    for number in range(count):
        store.txn(TxnOp(success=[PutOp(b"%b%d" % (prefix, number), b"x" * 1024)]))


@given(st.lists(st.tuples(WRITES, READS), max_size=20))
def test_each_response_equals_one_that_is_encoded_anew(steps: list[tuple[PutOp | DeleteOp, RangeOp]]) -> None:
    store, encoder = MvccStore(), RangeEncoder()
    for write, read in steps:
        store.txn(TxnOp(success=[write]))
        for op in (RangeOp(b"a", b"\0"), read._replace(revision=min(read.revision, store.revision))):
            assert encoder.encode(store, op, HEADER) == range_response(store.range(op), HEADER)


def test_a_range_reads_only_the_keys_that_have_changed_also_after_a_large_list() -> None:
    backend = CountingBackend()
    store, encoder = MvccStore(backend), RangeEncoder()
    fill(store, SMALL.key, 100)
    fill(store, LARGE.key, CACHE_BYTES // 1024)
    encoder.encode(store, SMALL, HEADER)
    encoder.encode(store, LARGE, HEADER)
    fill(store, SMALL.key, 2)
    backend.read_count = 0
    encoder.encode(store, SMALL, HEADER)
    assert backend.read_count == 2


@pytest.mark.parametrize("op", [SMALL, RangeOp(b"small/0")], ids=["range", "one key"])
def test_known_keys_do_not_hide_a_compacted_or_future_revision(op: RangeOp) -> None:
    store, encoder = MvccStore(), RangeEncoder()
    fill(store, SMALL.key, 3)
    earlier = op._replace(revision=store.revision - 1)
    encoder.encode(store, earlier, HEADER)
    store.compact(store.revision)
    with pytest.raises(Compacted):
        encoder.encode(store, earlier, HEADER)
    with pytest.raises(FutureRevision):
        encoder.encode(store, op._replace(revision=store.revision + 1), HEADER)


def test_one_key_needs_less_work_than_the_general_way() -> None:
    store, encoder, op = MvccStore(), RangeEncoder(), RangeOp(b"small/0")
    fill(store, SMALL.key, 1)
    general = count_instructions(lambda: range_response(store.range(op), HEADER))
    assert count_instructions(lambda: encoder.encode(store, op, HEADER)) < general
