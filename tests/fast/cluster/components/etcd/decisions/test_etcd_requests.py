"""The protobuf library decodes our hand-written encoding of any request to the same request."""

from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.core.protocols.etcd import convert as etcd_convert
from k8sfromscratch.core.protocols.etcd import requests as etcd_requests
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.core.protocols.etcd.types import Compare, DeleteOp, PutOp, RangeOp, TxnOp

OPS_MAX = 100
keys, ends = st.binary(min_size=1, max_size=200), st.binary(max_size=20)
numbers = st.integers(min_value=0, max_value=2**63 - 1)
flags = st.booleans()
ranges = st.builds(
    RangeOp,
    keys,
    ends,
    numbers,
    numbers,
    st.sampled_from(("NONE", "DESCEND")),
    st.just("KEY"),
    flags,
    flags,
    flags,
    numbers,
    numbers,
    numbers,
    numbers,
)
leases = st.integers(min_value=-(2**63), max_value=2**63 - 1)
puts = st.builds(PutOp, keys, st.binary(max_size=300), leases, flags, st.just(False), st.just(False))
deletes = st.builds(DeleteOp, keys, ends, flags)
results = st.sampled_from(("EQUAL", "GREATER", "LESS", "NOT_EQUAL"))
compares = st.one_of(
    st.builds(Compare, keys, st.sampled_from(("VERSION", "CREATE", "MOD", "LEASE")), results, numbers, ends),
    st.builds(Compare, keys, st.just("VALUE"), results, st.binary(max_size=20), ends),
)
txns = st.recursive(
    st.builds(
        TxnOp,
        st.lists(compares, max_size=3),
        st.lists(st.one_of(ranges, puts, deletes), max_size=3),
        st.lists(ranges, max_size=2),
    ),
    lambda inner: st.builds(
        TxnOp, st.lists(compares, max_size=2), st.lists(inner, max_size=2), st.lists(st.one_of(inner, puts), max_size=2)
    ),
    max_leaves=3,
)


@given(ranges)
def test_encoded_range_decodes_to_the_same_range(op: RangeOp) -> None:
    assert etcd_convert.range_op(m.RangeRequest.FromString(etcd_requests.range_request(op))) == op


@given(txns)
def test_encoded_transaction_decodes_to_the_same_transaction(op: TxnOp) -> None:
    assert etcd_convert.txn_op(m.TxnRequest.FromString(etcd_requests.txn_request(op)), OPS_MAX) == op


@given(txns)
def test_comparison_with_zero_is_encoded(op: TxnOp) -> None:
    """A comparison's value is a member of a oneof: without it, the message would lack its target."""
    for compare in m.TxnRequest.FromString(etcd_requests.txn_request(op)).compare:
        assert compare.WhichOneof("target_union") is not None
