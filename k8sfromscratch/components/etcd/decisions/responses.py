"""Encodes Put, Range and Txn responses and watch events directly as protobuf bytes, and decodes simple Put requests.

The protobuf library creates an object for every nested message, copies it into the outer one and then encodes it. For
a Range with a hundred keys this took more time than reading the keys.

Fields with default values are omitted (proto3). `header` is an encoded ResponseHeader. The functions return messages
without tag and length, except those whose name ends in `field`.
"""

from collections.abc import Callable, Iterable, Sequence

from k8sfromscratch.components.etcd.mvcc.store import MvccStore
from k8sfromscratch.core.protocols.etcd.types import (
    DeleteResult,
    Event,
    KeyValue,
    PutOp,
    PutResult,
    RangeOp,
    RangeResult,
    TxnResult,
)
from k8sfromscratch.core.protocols.rpc.wire import SHORT, varint

# A field's tag is (field number << 3) + wire type: 0 for integers, 2 for bytes and messages.

_SHORT_END = len(SHORT)

Header = Callable[[int], bytes]
"""Returns the encoded ResponseHeader for a revision."""


def make_header_writer(cluster_id: int, member_id: int, term: int) -> Header:
    """Returns a function that encodes the response headers of one member in one term."""
    front, back = b"\x08%b\x10%b\x18" % (varint(cluster_id), varint(member_id)), b"\x20" + varint(term) if term else b""
    return lambda revision: b"%b%b%b" % (front, varint(revision), back)


def key_value(kv: KeyValue) -> bytes:
    key, value, created, modified, version, lease = kv
    if not version:  # a deletion has only the key and the revision
        return b"\x0a%b%b\x18%b" % (varint(len(key)), key, varint(modified))
    end = b"\x30" + varint(lease) if lease else b""
    if not value:
        return b"\x0a%b%b\x10%b\x18%b\x20%b%b" % (
            varint(len(key)),
            key,
            varint(created),
            varint(modified),
            varint(version),
            end,
        )
    return b"\x0a%b%b\x10%b\x18%b\x20%b\x2a%b%b%b" % (
        varint(len(key)), key, varint(created), varint(modified), varint(version), varint(len(value)), value, end,
    )  # fmt: skip


def put_response(result: PutResult, header: bytes) -> bytes:
    if result.prev_kv is None:
        return b"\x0a%b%b" % (varint(len(header)), header)
    prev = key_value(result.prev_kv)
    return b"\x0a%b%b\x12%b%b" % (varint(len(header)), header, varint(len(prev)), prev)


def answer_range(store: MvccStore, op: RangeOp, header: bytes) -> bytes:
    """Reads a range and returns the RangeResponse. Raises Compacted or FutureRevision."""
    if op.range_end or op.keys_only or op.count_only or not op.is_plain:
        return range_response(store.range(op), header)
    kv = store.read_key(op.key, op.revision)  # the apiserver's most frequent read
    return join_range_response(header, [range_field(kv)] if kv else [], 1 if kv else 0, has_more=False)


def range_response(result: RangeResult, header: bytes) -> bytes:
    return join_range_response(header, map(range_field, result.kvs), result.count, has_more=result.more)


def range_field(kv: KeyValue) -> bytes:
    """Encodes a key with its value as a field of RangeResponse."""
    key, value, created, modified, version, lease = kv
    size = len(value)
    if not size or lease or len(key) >= _SHORT_END:
        encoded = key_value(kv)
        return b"\x12%b%b" % (varint(len(encoded)), encoded)
    # Fast path for most values: half the time of `key_value`, and it copies the value once less.
    front = b"\x0a%b%b\x10%b\x18%b\x20%b\x2a%b" % (
        SHORT[len(key)],
        key,
        first := varint(created),
        first if modified == created else varint(modified),
        SHORT[version] if version < _SHORT_END else varint(version),
        SHORT[size] if size < _SHORT_END else varint(size),
    )
    size += len(front)
    return b"".join((b"\x12", SHORT[size] if size < _SHORT_END else varint(size), front, value))


def join_range_response(header: bytes, fields: Iterable[bytes], count: int, *, has_more: bool) -> bytes:
    """Encodes a RangeResponse. `fields` are results of `range_field`."""
    parts = [b"\x0a", varint(len(header)), header, *fields]
    if has_more:
        parts.append(b"\x18\x01")
    if count:
        parts += (b"\x20", varint(count))
    return b"".join(parts)


def delete_response(result: DeleteResult, header: bytes) -> bytes:
    parts = [b"\x0a", varint(len(header)), header]
    if result.deleted:
        parts += (b"\x10", varint(result.deleted))
    for kv in result.prev_kvs:
        encoded = key_value(kv)
        parts += (b"\x1a", varint(len(encoded)), encoded)
    return b"".join(parts)


def txn_response(result: TxnResult, header: Header) -> bytes:
    """Encodes a transaction's result. As in upstream's responses, the header of a nested transaction is empty."""
    return _txn_response(result, header(result.revision), header)


def _txn_response(result: TxnResult, own: bytes, header: Header) -> bytes:
    parts = [b"\x0a", varint(len(own)), own]
    if result.succeeded:
        parts.append(b"\x10\x01")
    for each in result.responses:
        encoded = _response_op(each, header)
        parts += (b"\x1a", varint(len(encoded)), encoded)
    return b"".join(parts)


def _response_op(result: "RangeResult | PutResult | DeleteResult | TxnResult", header: Header) -> bytes:
    match result:
        case RangeResult():
            tag, encoded = b"\x0a", range_response(result, header(result.revision))
        case PutResult():
            tag, encoded = b"\x12", put_response(result, header(result.revision))
        case DeleteResult():
            tag, encoded = b"\x1a", delete_response(result, header(result.revision))
        case TxnResult():
            tag, encoded = b"\x22", _txn_response(result, b"", header)
    return b"%b%b%b" % (tag, varint(len(encoded)), encoded)


def event_field(event: Event, *, prev_kv: bool) -> bytes:
    """Encodes an event as a field of WatchResponse. All watchers of the event share the result."""
    kv = key_value(event.kv)
    encoded = b"%b\x12%b%b" % (b"" if event.type == "PUT" else b"\x08\x01", varint(len(kv)), kv)
    if prev_kv and event.prev_kv is not None:
        prev = key_value(event.prev_kv)
        encoded = b"%b\x1a%b%b" % (encoded, varint(len(prev)), prev)
    return b"\x5a%b%b" % (varint(len(encoded)), encoded)


def watch_response(header: bytes, watch_id: int, events: Sequence[bytes], *, fragment: bool = False) -> bytes:
    """Encodes a WatchResponse. `events` are results of `event_field`."""
    start = b"\x0a%b%b%b%b" % (
        varint(len(header)),
        header,
        b"\x10" + varint(watch_id) if watch_id else b"",
        b"\x38\x01" if fragment else b"",
    )
    return start + (events[0] if len(events) == 1 else b"".join(events))


def decode_simple_put(data: bytes) -> PutOp | None:
    """Decodes a PutRequest that contains only a short key followed by a value, the most frequent request.

    Returns None for any other request, which the protobuf library then decodes.
    """
    size = len(data)
    if size < 6 or data[0] != 0x0A or not 0 < data[1] < 0x80:
        return None
    at = data[1] + 2
    if at + 1 >= size or data[at] != 0x12:
        return None
    length, shift, begin = 0, 0, at + 1
    while begin < size:
        byte = data[begin]
        begin += 1
        length |= (byte & 0x7F) << shift
        if byte < 0x80:
            return PutOp(data[2:at], data[begin:]) if begin + length == size else None
        shift += 7
    return None
