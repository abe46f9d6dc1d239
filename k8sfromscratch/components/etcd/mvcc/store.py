"""The multi-version key-value store (MVCC). Every write creates a revision. Old revisions can be read and watched
until they are compacted.

    key ──► KeyHistory (key_index) ──► revision ──► Backend: revision -> KeyValue, or a tombstone

The store only changes its own state, and the caller passes the time. `storage` makes it durable: it logs the
transactions and stores the revisions in LMDB. Here the backend is a dict.
"""

from bisect import bisect_left, insort
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import Any, Protocol

from k8sfromscratch.common.bounded_cache import BoundedCache
from k8sfromscratch.common.records import mutable_record
from k8sfromscratch.components.etcd.mvcc.errors import Compacted, DuplicateKey, FutureRevision, KeyNotFound
from k8sfromscratch.components.etcd.mvcc.key_index import KeyHistory, Revision
from k8sfromscratch.components.etcd.mvcc.lease import Leases
from k8sfromscratch.core.protocols.etcd.types import (
    Compare,
    DeleteOp,
    DeleteResult,
    Event,
    KeyValue,
    Op,
    PutOp,
    PutResult,
    RangeOp,
    RangeResult,
    TxnOp,
    TxnResult,
)

INDEXED_KEYS_MAX = 1000
"""The limit for reading a history through the key index. With more keys, a search in the index would block the event
loop for too long, so the history is read revision by revision.
"""
QUIET_REVISIONS = 1000
"""The number of revisions without a match after which a reader of history yields, so that other tasks can run.

This takes some milliseconds.
"""


class Backend(Protocol):
    """Stores the value of each revision. A tombstone is a KeyValue with version 0."""

    def put(self, revision: Revision, kv: KeyValue) -> None: ...

    def get(self, revision: Revision) -> KeyValue | None: ...

    def get_all(self, revisions: Sequence[Revision]) -> Sequence[KeyValue]:
        """Returns the values in the order of `revisions`. Raises KeyError if one is missing."""
        ...

    def drop(self, revisions: Iterable[Revision]) -> None: ...


class MemoryBackend:
    def __init__(self) -> None:
        self._values: dict[Revision, KeyValue] = {}
        self.size_bytes = 0
        """The size of all keys and values."""

    def put(self, revision: Revision, kv: KeyValue) -> None:
        self._values[revision] = kv
        self.size_bytes += len(kv.key) + len(kv.value)

    def get(self, revision: Revision) -> KeyValue | None:
        return self._values.get(revision)

    def get_all(self, revisions: Sequence[Revision]) -> Sequence[KeyValue]:
        return [self._values[revision] for revision in revisions]

    def drop(self, revisions: Iterable[Revision]) -> None:
        for revision in revisions:
            if (kv := self._values.pop(revision, None)) is not None:
                self.size_bytes -= len(kv.key) + len(kv.value)


class MvccStore:
    def __init__(self, backend: Backend | None = None) -> None:
        self._backend: Backend = backend if backend is not None else MemoryBackend()
        self._histories: dict[bytes, KeyHistory] = {}
        self._keys: list[bytes] = []
        """Every key with a history, sorted."""
        self.revision = 1
        self.compact_revision = 0
        self.leases = Leases()
        self._restored_leases: dict[bytes, int] = {}
        """The latest lease of each restored key that ever had one, or 0 if it no longer has one. Empty after
        `attach_leases`.
        """
        self._pages = BoundedCache[tuple[bytes, int], tuple[bytes, int]]()
        """By the end and the revision of a range: the start of its last page, and the number of keys from there on."""

    # Reading

    def range(self, op: RangeOp) -> RangeResult:
        """Reads the keys of a range at a revision. Raises Compacted or FutureRevision."""
        self._check_revision(op.revision)
        at = op.revision if op.revision > 0 else self.revision
        if op.is_plain:
            return self._plain_range(op, at)
        found = [kv for kv in self._read(op.key, op.range_end, at) if _in_bounds(op, kv)]
        count = sum(1 for _ in self._found(op.key, op.range_end, at))
        if op.sort_order != "NONE":
            found.sort(key=_sort_key(op.sort_target), reverse=op.sort_order == "DESCEND")
        more = 0 < op.limit < len(found) and not op.count_only
        kvs = [] if op.count_only else found[: op.limit] if op.limit > 0 else found
        return RangeResult([_without_value(kv) for kv in kvs] if op.keys_only else kvs, count, more, self.revision)

    def _plain_range(self, op: RangeOp, at: int) -> RangeResult:
        """Reads a range in key order without filters, the common case. Fetches only the values that it returns."""
        if not op.range_end and not op.count_only:
            kv = self.at(op.key, at)
            if kv is None:
                return RangeResult((), 0, False, self.revision)
            return RangeResult((_without_value(kv) if op.keys_only else kv,), 1, False, self.revision)
        wanted, count = self._find_page(op, at)
        kvs = self._backend.get_all(wanted) if wanted else ()
        more = len(wanted) < count and not op.count_only
        return RangeResult([_without_value(kv) for kv in kvs] if op.keys_only else kvs, count, more, self.revision)

    def _find_page(self, op: RangeOp, at: int) -> tuple[list[Revision], int]:
        """Returns the revisions of the keys that a plain range returns, and the number of its keys without the limit."""
        found = self._found(op.key, op.range_end, at)
        if op.count_only:
            return [], sum(1 for _ in found)
        wanted = list(islice(found, op.limit) if op.limit > 0 else found)
        count = self._count_from_page(op) if len(wanted) == op.limit and op.revision > 0 else None
        if count is None:
            count = len(wanted) + sum(1 for _ in found)
        if count > len(wanted) and op.revision > 0:
            self._pages.put((op.range_end, at), (op.key, count), len(op.key))
        return wanted, count

    def read_key(self, key: bytes, revision: int) -> KeyValue | None:
        """Returns one key at a revision, of which 0 is the latest one. Raises Compacted or FutureRevision."""
        self._check_revision(revision)
        return self.at(key, revision if revision > 0 else self.revision)

    def _count_from_page(self, op: RangeOp) -> int | None:
        """Returns the number of keys in a range, if it follows from an earlier page of the same revision.

        Each page has the number of all remaining keys. To count them each time, a list would need quadratic time.
        """
        key, count = self._pages.get((op.range_end, op.revision), (None, 0))
        if key is None or key > op.key or op.key == b"\0":  # as the end of a range, this key means all
            return None
        return count - sum(1 for _ in self._found(key, op.key, op.revision)) if key < op.key else count

    def events(
        self, key: bytes, range_end: bytes, since: int, until: int, *, prev_kv: bool
    ) -> Iterator[tuple[int, list[Event]]]:
        """Yields the events from revision `since` to `until` (both included), one whole revision at a time. Raises
        Compacted.

        The generator reads lazily. After many revisions without a match it yields a revision without events, so that
        the caller can do other work. The key index provides the history of a few keys; for many keys, the generator
        reads every revision.
        """
        if since < self.compact_revision:
            raise Compacted(self.compact_revision)
        keys = self._between(key, range_end)
        if not range_end or len(keys) <= INDEXED_KEYS_MAX:
            yield from self._events_of(keys, since, until, prev_kv=prev_kv)
            return
        if since == self.compact_revision:
            # Compaction may have dropped some writes of this revision; only later revisions are complete.
            yield from self._events_of(keys, since, min(since, until), prev_kv=prev_kv)
            since += 1
        for main in range(since, until + 1):
            found: list[Event] = []
            sub = 0
            while (kv := self._backend.get((main, sub))) is not None:
                sub += 1
                if key <= kv.key and (range_end == b"\0" or kv.key < range_end):
                    found.append(self._event(kv, main, prev_kv=prev_kv))
            if found or main % QUIET_REVISIONS == 0:
                yield main, found

    def _events_of(
        self, keys: Sequence[bytes], since: int, until: int, *, prev_kv: bool
    ) -> Iterator[tuple[int, list[Event]]]:
        found: dict[int, list[Revision]] = {}
        for each in keys:
            for generation in self._histories[each].generations:
                for revision in generation.revisions[bisect_left(generation.revisions, (since, 0)) :]:
                    if revision[0] > until:
                        break
                    found.setdefault(revision[0], []).append(revision)
        for main in sorted(found):
            yield main, [self.event(revision, prev_kv=prev_kv) for revision in sorted(found[main])]

    def event(self, revision: Revision, *, prev_kv: bool) -> Event:
        return self._event(self._value(revision), revision[0], prev_kv=prev_kv)

    def _event(self, kv: KeyValue, main: int, *, prev_kv: bool) -> Event:
        before = self.at(kv.key, main - 1) if prev_kv else None
        if kv.version:
            return Event("PUT", kv, before)
        return Event("DELETE", KeyValue(kv.key, b"", 0, kv.mod_revision, 0), before)

    def at(self, key: bytes, main: int) -> KeyValue | None:
        """Returns the key's value at a revision, or None if it did not exist or is compacted."""
        history = self._histories.get(key)
        revision = history.at(main) if history is not None else None
        return self._backend.get(revision) if revision is not None else None

    # Writing

    def txn(self, op: TxnOp) -> tuple[TxnResult, list[Event]]:
        """Executes a transaction atomically: an error is raised before anything changes.

        Returns the result and the events of its one new revision, with prev_kv.
        """
        if len(op.success) == 1 and not op.compare and not op.failure and isinstance(op.success[0], PutOp):
            return self._single_put(op.success[0])
        for branch in (op.success, op.failure):
            if len(branch) > 1 or (branch and isinstance(branch[0], TxnOp)):
                _collect_writes(branch)
        chosen = self._choose(op)
        self._check(chosen)
        written = _Writes(self.revision + 1)
        result = self._run(chosen, written)
        if written.sub:
            self.revision = written.main
        return result, written.events

    def _single_put(self, op: PutOp) -> tuple[TxnResult, list[Event]]:
        """Executes a transaction with a single put and no comparison. Nearly all writes are of this kind."""
        self._check_put(op)
        written = _Writes(self.revision + 1)
        result = self._put(op, written)
        self.revision = written.main
        return TxnResult(True, (result,), written.main), written.events

    def revoke(self, lease: int) -> list[Event]:
        """Revokes a lease and deletes its keys in one revision. Raises LeaseNotFound."""
        keys = self.leases.revoke(lease)
        return self.txn(TxnOp(success=[DeleteOp(key) for key in keys]))[1]

    def compact(self, revision: int) -> None:
        """Removes values that no read at or after `revision` needs. Raises Compacted, FutureRevision."""
        if revision <= self.compact_revision:
            raise Compacted(self.compact_revision)
        if revision > self.revision:
            raise FutureRevision
        self.compact_revision = revision
        empty: list[bytes] = []
        for key, history in self._histories.items():
            dropped = history.compact(revision)
            if dropped:
                self._backend.drop(dropped)
                if history.empty:
                    empty.append(key)
        if empty:
            for key in empty:
                del self._histories[key]
            self._keys = sorted(self._histories)

    def restore(self, values: Iterable[tuple[Revision, KeyValue]], revision: int, compact_revision: int) -> None:
        """Fills an empty store from the content of its backend, in the order of revisions."""
        leased = self._restored_leases
        for at, kv in values:
            if kv.lease or (leased and kv.key in leased):
                leased[kv.key] = kv.lease
            history = self._histories.get(kv.key)
            if history is None:
                history = self._histories[kv.key] = KeyHistory()
            if kv.version == 0:
                history.tombstone(at)
            else:
                generation = history.put(at)
                generation.created, generation.version = (kv.create_revision, 0), kv.version
        self._keys = sorted(self._histories)
        self.revision, self.compact_revision = max(revision, 1), compact_revision

    def replace_with(self, other: "MvccStore") -> None:
        """Replaces the state by that of `other`, which must not be used afterwards. This store's backend must already
        contain the values.
        """
        self._histories, self._keys, self._pages = other._histories, other._keys, other._pages
        self.revision, self.compact_revision, self.leases = other.revision, other.compact_revision, other.leases

    def attach_leases(self) -> None:
        """Attaches the restored keys to the restored leases."""
        for key, lease in self._restored_leases.items():
            if lease in self.leases:
                self.leases.attach(key, lease)
        self._restored_leases = {}

    # Helpers

    def _choose(self, op: TxnOp) -> "_Chosen":
        """Evaluates all comparisons, including nested ones, on the state before the transaction."""
        succeeded = all(self._compare(each) for each in op.compare)
        return _Chosen(
            succeeded,
            [
                self._choose(each) if isinstance(each, TxnOp) else each
                for each in (op.success if succeeded else op.failure)
            ],
        )

    def _check(self, chosen: "_Chosen") -> None:
        """Raises every possible error of the selected operations before anything is written.

        Puts are checked first, in upstream's order, so that clients get the same error if several apply.
        """
        self._check_puts(chosen)
        self._check_ranges(chosen)

    def _check_puts(self, chosen: "_Chosen") -> None:
        for each in chosen.ops:
            if isinstance(each, PutOp):
                self._check_put(each)
            elif isinstance(each, _Chosen):
                self._check_puts(each)

    def _check_put(self, op: PutOp) -> None:
        if (op.ignore_value or op.ignore_lease) and self.at(op.key, self.revision) is None:
            raise KeyNotFound
        if op.lease and not op.ignore_lease:
            self.leases.get(op.lease)

    def _check_ranges(self, chosen: "_Chosen") -> None:
        for each in chosen.ops:
            if isinstance(each, RangeOp):
                self._check_revision(each.revision)
            elif isinstance(each, _Chosen):
                self._check_ranges(each)

    def _check_revision(self, revision: int) -> None:
        """Checks whether a revision can be read. 0 and negative numbers mean the latest one.

        Raises FutureRevision or Compacted.
        """
        if revision > self.revision:
            raise FutureRevision
        if 0 < revision < self.compact_revision:
            raise Compacted(self.compact_revision)

    def _run(self, chosen: "_Chosen", written: "_Writes") -> TxnResult:
        responses: list[Any] = []
        for each in chosen.ops:
            match each:
                case PutOp():
                    responses.append(self._put(each, written))
                case RangeOp():
                    responses.append(self._range_within(each, written))
                case DeleteOp():
                    responses.append(self._delete(each, written))
                case _Chosen():
                    responses.append(self._run(each, written))
        return TxnResult(chosen.succeeded, responses, written.main if written.sub else self.revision)

    def _range_within(self, op: RangeOp, written: "_Writes") -> RangeResult:
        """Reads a range inside a transaction, including the transaction's earlier writes."""
        before, self.revision = self.revision, written.main if written.sub else self.revision
        try:
            return self.range(op)
        finally:
            self.revision = before

    def _put(self, op: PutOp, written: "_Writes") -> PutResult:
        key, value, lease, prev_kv, ignore_value, ignore_lease = op
        history = self._histories.get(key)
        if history is None:
            history = self._histories[key] = KeyHistory()
            insort(self._keys, key)
            before = None
        else:
            before = history.at(written.main)
        old = self._backend.get(before) if before is not None else None
        if old is not None:
            value, lease = old.value if ignore_value else value, old.lease if ignore_lease else lease
        revision = written.next()
        generation = history.put(revision)
        kv = KeyValue(key, value, generation.created[0], written.main, generation.version, lease)
        self._backend.put(revision, kv)
        self.leases.attach(key, lease)
        written.events.append(Event("PUT", kv, old))
        return PutResult(written.main, old if prev_kv else None)

    def _delete(self, op: DeleteOp, written: "_Writes") -> DeleteResult:
        gone = list(self._read(op.key, op.range_end, written.main))
        for old in gone:
            revision = written.next()
            self._histories[old.key].tombstone(revision)
            self._backend.put(revision, KeyValue(old.key, b"", 0, written.main, 0))
            self.leases.detach(old.key)
            written.events.append(Event("DELETE", KeyValue(old.key, b"", 0, written.main, 0), old))
        return DeleteResult(written.main if written.sub else self.revision, len(gone), gone if op.prev_kv else ())

    def _compare(self, compare: Compare) -> bool:
        """Returns whether all keys of the range satisfy the comparison.

        For a missing key or an empty range, version, revisions and lease are 0, and a comparison of the value fails.
        """
        if not compare.range_end:
            return _satisfies(compare, self.at(compare.key, self.revision))
        found = list(self._read(compare.key, compare.range_end, self.revision))
        return all(_satisfies(compare, kv) for kv in found) if found else _satisfies(compare, None)

    def _read(self, key: bytes, range_end: bytes, at: int) -> Iterator[KeyValue]:
        for revision in self._found(key, range_end, at):
            yield self._value(revision)

    def _found(self, key: bytes, range_end: bytes, at: int) -> Iterator[Revision]:
        histories = self._histories
        keys, places = (self._keys, self._locate(key, range_end)) if range_end else ([key], (0, int(key in histories)))
        for place in range(*places):
            revision = histories[keys[place]].at(at)
            if revision is not None:
                yield revision

    def _between(self, key: bytes, range_end: bytes) -> Sequence[bytes]:
        if not range_end:
            return [key] if key in self._histories else []
        return self._keys[slice(*self._locate(key, range_end))]

    def _locate(self, key: bytes, range_end: bytes) -> tuple[int, int]:
        keys = self._keys
        return bisect_left(keys, key), len(keys) if range_end == b"\0" else bisect_left(keys, range_end)

    def _value(self, revision: Revision) -> KeyValue:
        kv = self._backend.get(revision)
        if kv is None:
            raise AssertionError(f"the backend lacks revision {revision}, which is in the key index")
        return kv


class _Writes:
    """Collects the writes of one transaction: they have the same `main` and ascending `sub` numbers."""

    def __init__(self, main: int) -> None:
        self.main, self.sub = main, 0
        self.events: list[Event] = []

    def next(self) -> Revision:
        revision = (self.main, self.sub)
        self.sub += 1
        return revision


@mutable_record
class _Chosen:
    """A transaction after its comparisons: the operations of the selected branches."""

    succeeded: bool
    ops: "list[RangeOp | PutOp | DeleteOp | _Chosen]"


def _collect_writes(ops: Sequence[Op]) -> tuple[set[bytes], list[DeleteOp]]:
    """Returns the keys that a branch may put and the ranges that it may delete.

    Raises DuplicateKey if the branch could write a key twice. Only one branch of a nested transaction runs, so its two
    branches may put the same key.
    """
    puts: set[bytes] = set()
    deletes = [each for each in ops if isinstance(each, DeleteOp)]
    for each in ops:
        if isinstance(each, TxnOp):
            then, otherwise = _collect_writes(each.success), _collect_writes(each.failure)
            _add_puts(then[0] | otherwise[0], puts, deletes)
            deletes += then[1] + otherwise[1]
    for each in ops:
        if isinstance(each, PutOp):
            _add_puts((each.key,), puts, deletes)
    return puts, deletes


def _add_puts(keys: Iterable[bytes], puts: set[bytes], deletes: Sequence[DeleteOp]) -> None:
    for key in keys:
        if key in puts or any(_covers(delete.key, delete.range_end, key) for delete in deletes):
            raise DuplicateKey
        puts.add(key)


def _covers(key: bytes, range_end: bytes, other: bytes) -> bool:
    if not range_end:
        return key == other
    return key <= other and (range_end == b"\0" or other < range_end)


def _satisfies(compare: Compare, kv: KeyValue | None) -> bool:
    have: Any
    match compare.target:
        case "VALUE":
            if kv is None:
                return False
            have = kv.value
        case "VERSION":
            have = kv.version if kv else 0
        case "CREATE":
            have = kv.create_revision if kv else 0
        case "MOD":
            have = kv.mod_revision if kv else 0
        case "LEASE":
            have = kv.lease if kv else 0
    match compare.op:
        case "EQUAL":
            return bool(have == compare.value)
        case "NOT_EQUAL":
            return bool(have != compare.value)
        case "GREATER":
            return bool(have > compare.value)
        case "LESS":
            return bool(have < compare.value)


def _in_bounds(op: RangeOp, kv: KeyValue) -> bool:
    return (
        (not op.min_mod_revision or kv.mod_revision >= op.min_mod_revision)
        and (not op.max_mod_revision or kv.mod_revision <= op.max_mod_revision)
        and (not op.min_create_revision or kv.create_revision >= op.min_create_revision)
        and (not op.max_create_revision or kv.create_revision <= op.max_create_revision)
    )


def _sort_key(target: str) -> Any:
    names = {"KEY": "key", "VERSION": "version", "CREATE": "create_revision", "MOD": "mod_revision", "VALUE": "value"}
    return lambda kv: getattr(kv, names[target])


def _without_value(kv: KeyValue) -> KeyValue:
    return KeyValue(kv.key, b"", kv.create_revision, kv.mod_revision, kv.version, kv.lease)
