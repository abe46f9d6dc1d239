"""Writes objects to etcd with optimistic concurrency. All verbs that change objects use this module.

    create    writes the object if its key does not exist
    update    1. computes the new object from the cached one
              2. writes it if the stored object still has the revision of the cached one
              3. otherwise reads the stored object in the same transaction, and computes the new object again

The cached object can be out of date. If the change raises an error for it, the change is therefore repeated with the
stored object before the client receives the error.

An object that is too large for etcd is written without its `managedFields`, unless it comes from a server-side apply.
`space` rejects a write with 429 if its writer uses too much of etcd's quota.

Source: storage/etcd3/store.go, GuaranteedUpdate.
"""

from collections.abc import Awaitable, Callable
from dataclasses import field

import orjson

from k8sfromscratch.api import errors
from k8sfromscratch.api.objects import Object, is_deleting
from k8sfromscratch.api.registry import EVENTS
from k8sfromscratch.common.records import mutable_record, record
from k8sfromscratch.component_base.long_work import run_sized
from k8sfromscratch.component_base.telemetry.tracing import measure
from k8sfromscratch.components.apiserver.decisions.write_shares import APISERVER, Charge, Writer
from k8sfromscratch.components.apiserver.store.catalog import Served
from k8sfromscratch.components.apiserver.store.entries import Entry, encode, encode_new, insert_revision
from k8sfromscratch.components.apiserver.store.event_leases import EventLeases
from k8sfromscratch.components.apiserver.store.feed import Feed
from k8sfromscratch.components.apiserver.store.space import Space, StoreFull
from k8sfromscratch.core.protocols.etcd.types import (
    Compare,
    DeleteOp,
    Op,
    PutOp,
    RangeOp,
    RangeResult,
    TxnOp,
    TxnResult,
)
from k8sfromscratch.storage.interface import KeyUnavailable, LeaseNotFound, NoSpace, Storage, TooLarge, Unavailable

_ATTEMPTS_MAX = 50
"""The number of attempts of one write. After so many conflicts, the client must decide whether to try again."""


@mutable_record
class AllocationChanges:
    """Changes to the allocations of a Service, which belong to the transaction that writes the Service.

    The transaction fails if one of the conditions in `compare` is false.
    """

    compare: list[Compare] = field(default_factory=list)
    writes: list[Op] = field(default_factory=list)


@mutable_record
class Write:
    obj: Object
    allocations: AllocationChanges = field(default_factory=AllocationChanges)
    is_applied: bool = False
    size_bytes: int = 0
    """An estimate. A large object is encoded in a thread."""
    is_deletion: bool = False
    """Whether it is a step of a deletion, which the store must not reject. Each object can have only a few of them."""


@mutable_record
class Delete:
    """Deletes the object. `obj` is the last state that the client receives, or None for the present state."""

    obj: Object | None = None
    allocations: AllocationChanges = field(default_factory=AllocationChanges)


Change = Callable[[Object | None], Awaitable[Write | Delete]]
"""Computes the next write from the present object, or from None if it does not exist.

The function may change its argument, which is a copy with resourceVersion. It can be called several times. It raises
ApiError to reject the request.
"""


IsStale = Callable[[bytes], Awaitable[bool]]
"""Returns whether the value of an etcd key must be written again, although its object has not changed.

This is the case if the value is encrypted with an old key, or is not encrypted but should be.
"""


@record
class Outcome:
    """The result of a write. `entry` is the new object, or the last state of a deleted one."""

    entry: Entry
    created: bool = False
    deleted: bool = False


class Store:
    def __init__(
        self, storage: Storage, feed: Feed, space: Space, event_leases: EventLeases, is_stale: IsStale | None = None
    ) -> None:
        self._storage = storage
        self._feed = feed
        self.space = space
        self._event_leases = event_leases
        self._is_stale = is_stale

    async def read(self, served: Served, key: str) -> Entry | None:
        """Returns the current object, or None if it does not exist. The read is linearizable."""
        try:
            with measure("etcd"):
                stored = _parse_entry(await self._storage.range(RangeOp(key=served.storage_key(key))), key)
        except Unavailable as error:
            raise errors.ServiceUnavailable(f"the store cannot be read: {error}", retry_after_s=1) from error
        cached = served.cache.get(key)
        # The cached object is better at the same revision: another apiserver may have stored it in another form.
        return cached if stored is not None and cached is not None and cached.revision == stored.revision else stored

    async def create(
        self, served: Served, key: str, build: Callable[[], Write], *, dry_run: bool = False, writer: Writer = APISERVER
    ) -> Entry:
        """Creates an object. Raises AlreadyExists.

        Calls `build` again if another client has used one of the allocations in the meantime.
        """
        storage_key = served.storage_key(key)
        name = key.rpartition("/")[2]
        if dry_run:
            present = await self.read(served, key)
            if present is not None:
                raise _build_exists_error(served, present)
            return await _build_unwritten(served, key, build())
        lease = await self._lease(served)
        for _ in range(_ATTEMPTS_MAX):
            write = build()
            put = PutOp(storage_key, await _encode_stored(served, write), lease)
            charge = Charge(writer, served.stored.group_resource, key, len(put.value), 0)
            is_absent = Compare(storage_key, "VERSION", "EQUAL", 0)
            result, stored = await self._commit(served, is_absent, put, write, charge)
            if result.succeeded:
                return await _convert_entry(served, served.cache.build_entry(key, stored, result.revision))
            response = result.responses[0]
            assert isinstance(response, RangeResult)
            present = _parse_entry(response, key)
            if present is not None:
                raise _build_exists_error(served, present)
            # Another client has used an allocation. Wait until the cache contains it, so that `build` selects another one.
            await self._feed.caught_up()
        raise errors.conflict(served.resource.plural, name, served.resource.group)

    async def update(
        self, served: Served, key: str, change: Change, *, dry_run: bool = False, writer: Writer = APISERVER
    ) -> Outcome:
        """Applies `change` to an object, and writes the result if it differs.

        Creates the object if it does not exist and `change` accepts None. Raises NotFound, Conflict, and the errors of
        `change`.
        """
        storage_key = served.storage_key(key)
        current = served.cache.get(key)
        is_fresh = current is None
        if current is None:
            current = await self.read(served, key)
        for _ in range(_ATTEMPTS_MAX):
            try:
                shown = None if current is None else await _convert_entry(served, current)
                wanted = await change(None if shown is None else await run_sized(len(shown.raw), shown.decode))
            except errors.ApiError:
                if is_fresh:
                    raise
                current, is_fresh = await self.read(served, key), True
                continue
            revision = 0 if current is None else current.revision
            last, stored = current, b""
            write: PutOp | DeleteOp = DeleteOp(storage_key)
            if isinstance(wanted, Delete):
                if current is None:
                    raise errors.not_found(served.resource.plural, key.rpartition("/")[2], served.resource.group)
                if wanted.obj is not None:
                    last = Entry.from_stored(key, await run_sized(len(current.raw), encode, wanted.obj), revision)
            else:
                stored = await _encode_stored(served, wanted)
                if current is not None and insert_revision(stored, revision) == current.raw:
                    if not is_fresh:
                        # The stored object may differ from the cached one, so that it does need the change.
                        current, is_fresh = await self.read(served, key), True
                        continue
                    if not await self._has_old_form(served, storage_key, stored):
                        return Outcome(await _convert_entry(served, current))
                write = PutOp(storage_key, stored, await self._lease(served))
            if dry_run:
                return await _build_outcome(served, key, last, stored, revision, current)
            replaced_bytes = 0 if current is None else len(current.raw)
            charge = Charge(writer, served.stored.group_resource, key, len(stored), replaced_bytes)
            is_unchanged = Compare(storage_key, "MOD", "EQUAL", revision)
            result, stored = await self._commit(served, is_unchanged, write, wanted, charge)
            if result.succeeded:
                return await _build_outcome(served, key, last, stored, result.revision, current)
            present = result.responses[0]
            assert isinstance(present, RangeResult)
            current, is_fresh = _parse_entry(present, key), True
            if current is not None and current.revision == revision:
                # The object is unchanged, so an allocation has failed. Wait until the cache contains the present ones.
                await self._feed.caught_up()
        raise errors.conflict(served.resource.plural, key.rpartition("/")[2], served.resource.group)

    async def _has_old_form(self, served: Served, storage_key: bytes, stored: bytes) -> bool:
        """Returns whether an unchanged object must be written again.

        This is the case if it is encrypted with an old key, or is a custom resource in an earlier storage version.
        """
        if self._is_stale is not None and await self._is_stale(storage_key):
            return True
        if served.custom is None:
            return False
        found = (await self._storage.range(RangeOp(key=storage_key))).kvs
        # The value begins with the version: {"apiVersion":"example.com/v1",…
        return bool(found) and not found[0].value.startswith(stored[: stored.index(b",")])

    async def _lease(self, served: Served) -> int:
        """Returns the lease for an Event. Returns 0 for other objects, which do not expire."""
        if served.stored != EVENTS:
            return 0
        try:
            return await self._event_leases.get()
        except NoSpace as error:
            self.space.needs_upkeep.set()
            raise StoreFull from error
        except Unavailable as error:
            raise errors.ServiceUnavailable(f"the store does not answer: {error}", retry_after_s=1) from error

    async def _commit(
        self, served: Served, compare: Compare, op: PutOp | DeleteOp, wanted: Write | Delete, charge: Charge
    ) -> tuple[TxnResult, bytes]:
        """Returns the result, which has the present object after a failed comparison, and the value that was sent."""
        allocations, stored = wanted.allocations, op.value if isinstance(op, PutOp) else b""
        txn = TxnOp([compare, *allocations.compare], [op, *allocations.writes], [RangeOp(key=op.key)])
        is_deletion = isinstance(wanted, Delete) or (wanted.is_deletion and charge.adds_only_marks)
        try:
            try:
                return await self._send(txn, charge, is_deletion), stored
            except NoSpace:
                if not is_deletion:
                    raise
            await self.space.wait_for_upkeep()  # it clears the alarm if history has caused it
            return await self._send(txn, charge, is_deletion), stored
        except TooLarge:
            if (
                isinstance(op, PutOp)
                and isinstance(wanted, Write)
                and not wanted.is_applied
                and wanted.obj["metadata"].pop("managedFields", None)
            ):
                shorter = PutOp(op.key, await _encode_stored(served, wanted), op.lease)
                charge = charge._replace(written_bytes=len(shorter.value))
                return await self._commit(served, compare, shorter, wanted, charge)
            raise errors.RequestEntityTooLarge(
                f"etcdserver: request is too large: the object has {len(stored)} bytes as JSON."
                " Make it smaller, or raise --max-request-bytes of etcd."
            ) from None
        except NoSpace as error:
            self.space.needs_upkeep.set()
            raise StoreFull from error
        except LeaseNotFound as error:
            self._event_leases.forget()
            raise errors.ServiceUnavailable(
                f"the lease of Events no longer exists: {error}", retry_after_s=1
            ) from error
        except KeyUnavailable as error:
            raise errors.ServiceUnavailable(f"the object cannot be encrypted: {error}", retry_after_s=1) from error
        except Unavailable as error:
            raise errors.ServiceUnavailable(
                f"the store does not answer, and may have written the object: {error}"
            ) from error

    async def _send(self, txn: TxnOp, charge: Charge, is_deletion: bool) -> TxnResult:
        """Executes a transaction if the store has room for it. Raises ApiError, StorageError."""
        account = await self.space.admit(charge, is_deletion=is_deletion)
        revision = None
        try:
            with measure("etcd"):
                result = await self._storage.txn(*txn)
        except (NoSpace, TooLarge):
            revision = 0
            raise
        else:
            revision = result.revision if result.succeeded else 0
            return result
        finally:
            self.space.settle(account, charge, revision)


def _build_exists_error(served: Served, present: Entry) -> errors.AlreadyExists:
    error = errors.already_exists(served.resource.plural, present.key.rpartition("/")[2], served.resource.group)
    if not is_deleting(present.decode()):
        return error
    return errors.AlreadyExists(f"object is being deleted: {error.message}", details=error.details)


def _parse_entry(result: RangeResult, key: str) -> Entry | None:
    if not result.kvs:
        return None
    kv = result.kvs[0]
    return Entry.from_stored(key, kv.value, kv.mod_revision)


async def _build_unwritten(served: Served, key: str, write: Write) -> Entry:
    """Returns the object that a client would read after its creation. It has no resourceVersion. Raises ApiError."""
    stored = served.cache.complete(await _encode_stored(served, write))
    if served.conversion is not None:
        stored = encode(await served.conversion.convert(orjson.loads(stored), served.resource.api_version))
    return Entry(key, stored, 0)


async def _build_outcome(
    served: Served, key: str, last: Entry | None, stored: bytes, revision: int, before: Entry | None
) -> Outcome:
    """Returns the outcome of a write of `stored`. If `stored` is empty, the object with the state `last` was deleted."""
    if stored:
        written = served.cache.build_entry(key, stored, revision)
        return Outcome(await _convert_entry(served, written), created=before is None)
    assert last is not None
    return Outcome(await _convert_entry(served, last), deleted=True)


async def _convert_entry(served: Served, entry: Entry) -> Entry:
    """Converts a stored object to the version that the verbs use. Raises ApiError."""
    return entry if served.conversion is None else (await served.convert_entries([entry]))[0]


async def _encode_stored(served: Served, write: Write) -> bytes:
    """Converts an object to the stored version and encodes it. Raises ApiError."""
    obj = write.obj
    if served.conversion is not None:
        obj = await served.conversion.convert(obj, served.conversion.stored_version)
    return await run_sized(write.size_bytes, encode_new, obj)
