"""Encodes Range and Txn requests directly as protobuf bytes, without the protobuf library.

These are the apiserver's most frequent requests. The library creates an object for every nested message, which took a
third of the time of a write on its way to the store.

Fields with default values are omitted (proto3), except members of a oneof: their presence has a meaning.
"""

from k8sfromscratch.core.protocols.etcd.types import Compare, DeleteOp, Op, PutOp, RangeOp, TxnOp
from k8sfromscratch.core.protocols.rpc.wire import varint

_ORDERS = {"NONE": 0, "ASCEND": 1, "DESCEND": 2}
_SORT_TARGETS = {"KEY": 0, "VERSION": 1, "CREATE": 2, "MOD": 3, "VALUE": 4}
_RESULTS = {"EQUAL": 0, "GREATER": 1, "LESS": 2, "NOT_EQUAL": 3}
_TARGETS = {"VERSION": 0, "CREATE": 1, "MOD": 2, "VALUE": 3, "LEASE": 4}
_COMPARED = {"VERSION": b"\x20", "CREATE": b"\x28", "MOD": b"\x30", "LEASE": b"\x40"}

# A field's tag is (field number << 3) + wire type: 0 for integers, 2 for bytes and messages.


def range_request(op: RangeOp) -> bytes:
    encoded = b"\x0a%b%b" % (varint(len(op.key)), op.key)
    if op.range_end:
        encoded += b"\x12%b%b" % (varint(len(op.range_end)), op.range_end)
    if op.limit:
        encoded += b"\x18" + varint(op.limit)
    if op.revision:
        encoded += b"\x20" + varint(op.revision)
    if op.sort_order != "NONE" or op.sort_target != "KEY":
        encoded += _encode_integers((b"\x28", _ORDERS[op.sort_order]), (b"\x30", _SORT_TARGETS[op.sort_target]))
    if op.serializable or op.keys_only or op.count_only:
        encoded += _encode_integers((b"\x38", op.serializable), (b"\x40", op.keys_only), (b"\x48", op.count_only))
    if op.min_mod_revision or op.max_mod_revision or op.min_create_revision or op.max_create_revision:
        encoded += _encode_integers((b"\x50", op.min_mod_revision), (b"\x58", op.max_mod_revision))
        encoded += _encode_integers((b"\x60", op.min_create_revision), (b"\x68", op.max_create_revision))
    return encoded


def txn_request(op: TxnOp) -> bytes:
    parts: list[bytes] = []
    for compare in op.compare:
        encoded = _compare(compare)
        parts += (b"\x0a", varint(len(encoded)), encoded)
    for tag, ops in ((b"\x12", op.success), (b"\x1a", op.failure)):
        for each in ops:
            encoded = _request_op(each)
            parts += (tag, varint(len(encoded)), encoded)
    return b"".join(parts)


def _request_op(op: Op) -> bytes:
    match op:
        case RangeOp():
            tag, encoded = b"\x0a", range_request(op)
        case PutOp():
            tag, encoded = b"\x12", _put(op)
        case DeleteOp():
            tag, encoded = b"\x1a", b"\x0a%b%b" % (varint(len(op.key)), op.key)
            if op.range_end:
                encoded += b"\x12%b%b" % (varint(len(op.range_end)), op.range_end)
            if op.prev_kv:
                encoded += b"\x18\x01"
        case TxnOp():
            tag, encoded = b"\x22", txn_request(op)
    return b"%b%b%b" % (tag, varint(len(encoded)), encoded)


def _put(op: PutOp) -> bytes:
    encoded = b"\x0a%b%b\x12%b%b" % (varint(len(op.key)), op.key, varint(len(op.value)), op.value)
    if op.lease or op.prev_kv or op.ignore_value or op.ignore_lease:
        encoded += _encode_integers(
            (b"\x18", op.lease), (b"\x20", op.prev_kv), (b"\x28", op.ignore_value), (b"\x30", op.ignore_lease)
        )
    return encoded


def _compare(c: Compare) -> bytes:
    target, value = _TARGETS[c.target], c.value
    if isinstance(value, bytes):
        wanted = b"\x3a%b%b" % (varint(len(value)), value)
    else:
        wanted = _COMPARED[c.target] + varint(value)
    encoded = b"\x1a%b%b%b" % (varint(len(c.key)), c.key, wanted)
    if c.range_end:
        encoded += b"\x82\x04%b%b" % (varint(len(c.range_end)), c.range_end)
    return _encode_integers((b"\x08", _RESULTS[c.op]), (b"\x10", target)) + encoded


def _encode_integers(*fields: tuple[bytes, int]) -> bytes:
    return b"".join([tag + varint(value) for tag, value in fields if value])
