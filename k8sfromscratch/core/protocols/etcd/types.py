"""Data types of the etcd v3 API: key-values, events, operations and results. The store, its backends and its callers
share them.

Names and meanings are etcd's (rpc.proto, kv.proto). A key's `version` starts at 1 when it is created.
`create_revision` and `mod_revision` are revisions of the whole store. `range_end` is b"" for a single key, b"\\0" for
all keys from `key` on, and `prefix_end(p)` for all keys with the prefix p.

Types that are created for every write are NamedTuples: creating one takes a quarter of the time of a frozen dataclass.
"""

from collections.abc import Sequence
from dataclasses import field
from typing import Literal, NamedTuple

from k8sfromscratch.common.records import record


class KeyValue(NamedTuple):
    key: bytes
    value: bytes
    create_revision: int
    mod_revision: int
    version: int
    lease: int = 0


class Event(NamedTuple):
    """A change of a key. For a DELETE, `kv` has only key and mod_revision. `prev_kv` is set if the watcher requested
    it and the key existed before.
    """

    type: Literal["PUT", "DELETE"]
    kv: KeyValue
    prev_kv: KeyValue | None = None


class RangeResult(NamedTuple):
    """The keys that a read found.

    `revision` is the store's latest revision, even if an older one was read. `count` ignores the limit.
    """

    kvs: Sequence[KeyValue]
    count: int  # type: ignore[assignment]  # hides tuple.count, which is not used here
    more: bool
    revision: int


class Compare(NamedTuple):
    """Compares `target` of `key` with `value`: an int for VERSION, CREATE, MOD and LEASE, bytes for VALUE."""

    key: bytes
    target: Literal["VERSION", "CREATE", "MOD", "VALUE", "LEASE"]
    op: Literal["EQUAL", "GREATER", "LESS", "NOT_EQUAL"]
    value: int | bytes
    range_end: bytes = b""


class RangeOp(NamedTuple):
    key: bytes
    range_end: bytes = b""
    limit: int = 0
    revision: int = 0
    sort_order: Literal["NONE", "ASCEND", "DESCEND"] = "NONE"
    sort_target: Literal["KEY", "VERSION", "CREATE", "MOD", "VALUE"] = "KEY"
    serializable: bool = False
    keys_only: bool = False
    count_only: bool = False
    min_mod_revision: int = 0
    max_mod_revision: int = 0
    min_create_revision: int = 0
    max_create_revision: int = 0

    @property
    def is_plain(self) -> bool:
        """Whether the range is in key order and has no filter."""
        return not (
            self.min_mod_revision
            or self.max_mod_revision
            or self.min_create_revision
            or self.max_create_revision
            or self.sort_order != "NONE"
        )


class PutOp(NamedTuple):
    key: bytes
    value: bytes
    lease: int = 0
    prev_kv: bool = False
    ignore_value: bool = False
    ignore_lease: bool = False


class DeleteOp(NamedTuple):
    key: bytes
    range_end: bytes = b""
    prev_kv: bool = False


class TxnOp(NamedTuple):
    compare: Sequence[Compare] = ()
    success: Sequence["Op"] = ()
    failure: Sequence["Op"] = ()

    @property
    def puts(self) -> bool:
        """Whether any branch contains a put. A full store rejects such a transaction."""
        return any(
            isinstance(op, PutOp) or (isinstance(op, TxnOp) and op.puts) for op in (*self.success, *self.failure)
        )

    @property
    def writes(self) -> bool:
        """Whether any branch contains a put or a delete."""
        return any(
            isinstance(op, PutOp | DeleteOp) or (isinstance(op, TxnOp) and op.writes)
            for op in (*self.success, *self.failure)
        )


Op = RangeOp | PutOp | DeleteOp | TxnOp


class PutResult(NamedTuple):
    revision: int
    prev_kv: KeyValue | None = None


@record
class DeleteResult:
    revision: int
    deleted: int
    prev_kvs: Sequence[KeyValue] = field(default=())


class TxnResult(NamedTuple):
    """The result of a transaction. `revision` is the store's revision after it."""

    succeeded: bool
    responses: Sequence["RangeResult | PutResult | DeleteResult | TxnResult"]
    revision: int


@record
class WatchBatch:
    """Events of complete revisions: the events of one revision are never split over two batches.

    A batch without events is a progress notification: all events up to `revision` have been delivered.
    """

    revision: int
    events: Sequence[Event]


def prefix_end(prefix: bytes) -> bytes:
    """Returns the `range_end` for all keys with `prefix`: b"a/" -> b"a0".

    For an empty prefix or one of only 0xff bytes, it returns b"\\0": no upper limit.
    """
    trimmed = prefix.rstrip(b"\xff")
    return trimmed[:-1] + bytes([trimmed[-1] + 1]) if trimmed else b"\0"
