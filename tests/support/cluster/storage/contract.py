"""Helpers that several tests share. Subject: storage, contract."""

import asyncio
import signal
import subprocess
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path

import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.etcd.in_process.durable import DurableStorage
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.protocols.etcd.types import Compare, DeleteOp, PutOp, RangeOp, TxnOp, WatchBatch, prefix_end
from k8sfromscratch.storage.interface import (
    Compacted,
    FutureRevision,
    LeaseNotFound,
    Storage,
    StorageError,
    Unavailable,
)
from k8sfromscratch.storage.remote import RemoteStorage
from tests.support.programs.etcd_task import run_etcd
from tests.support.programs.ports import free_port

Scenario = Callable[[Storage], Awaitable[None]]
Run = Callable[[Scenario], None]


WITHIN_S = 120.0
"""Timeout for a busy machine. Normally a scenario takes some tenths of a second."""
BACKENDS = ("memory", "durable", "our etcd")


@asynccontextmanager
async def served(argv: list[str], port: int) -> AsyncIterator[tuple[RemoteStorage, int]]:
    """Runs etcd. Yields a client and the id of the process."""
    process = await asyncio.create_subprocess_exec(*argv, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    storage = RemoteStorage([f"http://127.0.0.1:{port}"])
    try:
        async with asyncio.timeout(WITHIN_S):
            while True:
                try:
                    await storage.range(RangeOp(b"probe"))
                    break
                except Unavailable:
                    assert process.returncode is None, f"{argv} ended"
        yield storage, process.pid
    finally:
        await storage.close()
        if process.returncode is None:
            process.send_signal(signal.SIGTERM)
        await process.wait()


@asynccontextmanager
async def opened(backend: str, folder: Path) -> AsyncIterator[Storage]:
    port = free_port()
    url = f"http://127.0.0.1:{port}"
    async with AsyncExitStack() as stack:
        if backend == "memory":
            yield LocalStorage.memory(Env())
        elif backend == "durable":
            durable = await DurableStorage.open(folder, Env())
            running = asyncio.ensure_future(durable.run())
            try:
                yield durable
            finally:
                running.cancel()
                await asyncio.wait([running])
                await durable.close()
        elif backend == "our etcd":
            yield await stack.enter_async_context(run_etcd(folder))
        else:
            peer = f"http://127.0.0.1:{free_port()}"
            argv = [
                "etcd",
                "--data-dir",
                str(folder),
                "--listen-client-urls",
                url,
                "--advertise-client-urls",
                url,
                "--listen-peer-urls",
                peer,
            ]
            argv += ["--initial-advertise-peer-urls", peer, "--initial-cluster", f"default={peer}"]
            storage, _ = await stack.enter_async_context(served(argv, port))
            yield storage


@pytest.fixture(params=BACKENDS)
def backend(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture
def run(backend: str, tmp_path: Path) -> Iterator[Run]:
    def go(scenario: Scenario) -> None:
        async def main() -> None:
            async with opened(backend, tmp_path / "data") as storage, asyncio.timeout(WITHIN_S):
                await scenario(storage)

        asyncio.run(main())

    yield go


async def put(storage: Storage, key: bytes, value: bytes = b"v", **more: int) -> int:
    return (await storage.txn([], [PutOp(key, value, **more)])).revision


async def take(storage: Storage, count: int, *args: bytes, **kwargs: object) -> list[WatchBatch]:
    """Returns the first `count` batches with events of a watch."""
    found: list[WatchBatch] = []
    watching = storage.watch(*args, **kwargs)
    try:
        async for batch in watching:
            if batch.events:
                found.append(batch)
                if len(found) == count:
                    return found
    finally:
        await watching.aclose()  # type: ignore[attr-defined]
    raise AssertionError("the watch ended")


def test_range_returns_values_with_their_revisions(run: Run) -> None:
    async def scenario(storage: Storage) -> None:
        first = await put(storage, b"a", b"1")
        second = await put(storage, b"a", b"2")
        (kv,) = (await storage.range(RangeOp(b"a"))).kvs
        assert (kv.value, kv.create_revision, kv.mod_revision, kv.version) == (b"2", first, second, 2)
        assert second == first + 1

    run(scenario)


def test_read_of_an_old_revision_returns_old_values_and_the_latest_revision(run: Run) -> None:
    async def scenario(storage: Storage) -> None:
        old = await put(storage, b"a", b"1")
        latest = await put(storage, b"a", b"2")
        result = await storage.range(RangeOp(b"a", revision=old))
        assert [kv.value for kv in result.kvs] == [b"1"]
        assert result.revision == latest

    run(scenario)


def test_ranges_limits_and_counts(run: Run) -> None:
    async def scenario(storage: Storage) -> None:
        for key in (b"p/1", b"p/2", b"p/3", b"q/1", b"\xff\x00binary"):
            await put(storage, key)
        page = await storage.range(RangeOp(b"p/", prefix_end(b"p/"), limit=2))
        assert [kv.key for kv in page.kvs] == [b"p/1", b"p/2"] and page.more and page.count == 3
        rest = await storage.range(RangeOp(page.kvs[-1].key + b"\0", prefix_end(b"p/"), limit=2))
        assert [kv.key for kv in rest.kvs] == [b"p/3"] and not rest.more
        counted = await storage.range(RangeOp(b"p/", prefix_end(b"p/"), count_only=True))
        assert counted.count == 3 and not counted.kvs
        keys = await storage.range(RangeOp(b"\0", b"\0", keys_only=True))
        assert [kv.key for kv in keys.kvs][-1] == b"\xff\x00binary" and {kv.value for kv in keys.kvs} == {b""}
        newest = await storage.range(
            RangeOp(b"p/", prefix_end(b"p/"), sort_order="DESCEND", sort_target="MOD", limit=1)
        )
        assert [kv.key for kv in newest.kvs] == [b"p/3"]

    run(scenario)


def test_transaction_is_atomic_and_creates_one_revision(run: Run) -> None:
    async def scenario(storage: Storage) -> None:
        guard = Compare(b"a", "MOD", "EQUAL", 0)
        done = await storage.txn([guard], [PutOp(b"a", b"1"), PutOp(b"b", b"2")])
        assert done.succeeded
        both = await storage.range(RangeOp(b"a", b"c"))
        assert {kv.mod_revision for kv in both.kvs} == {done.revision}
        again = await storage.txn([guard], [PutOp(b"a", b"9")], [RangeOp(b"a")])
        assert not again.succeeded
        assert [kv.value for kv in again.responses[0].kvs] == [b"1"]
        assert (await storage.range(RangeOp(b"a"))).revision == done.revision

    run(scenario)


def test_compares(run: Run) -> None:
    async def scenario(storage: Storage) -> None:
        await put(storage, b"a", b"m")
        for compare, expected in (
            (Compare(b"a", "VALUE", "EQUAL", b"m"), True),
            (Compare(b"a", "VALUE", "GREATER", b"l"), True),
            (Compare(b"a", "VALUE", "LESS", b"l"), False),
            (Compare(b"a", "VERSION", "EQUAL", 1), True),
            (Compare(b"a", "CREATE", "NOT_EQUAL", 0), True),
            (Compare(b"none", "CREATE", "EQUAL", 0), True),
            (Compare(b"none", "VALUE", "EQUAL", b""), False),
            (Compare(b"a", "LEASE", "EQUAL", 0), True),
        ):
            assert (await storage.txn([compare], [])).succeeded is expected, compare

    run(scenario)


def test_comparison_of_an_empty_range_is_that_of_a_missing_key(run: Run) -> None:
    async def scenario(storage: Storage) -> None:
        for compare, expected in (
            (Compare(b"q", "VERSION", "EQUAL", 0, b"z"), True),
            (Compare(b"q", "VERSION", "GREATER", 0, b"z"), False),
            (Compare(b"q", "VALUE", "NOT_EQUAL", b"x", b"z"), False),
        ):
            assert (await storage.txn([compare], [])).succeeded is expected, compare

    run(scenario)


def test_only_the_selected_branch_can_fail(run: Run) -> None:
    async def scenario(storage: Storage) -> None:
        exists = Compare(b"a", "VERSION", "GREATER", 0)
        result = await storage.txn([exists], [PutOp(b"a", b"", ignore_value=True)], [PutOp(b"a", b"first")])
        assert not result.succeeded
        later = result.revision + 100
        assert (await storage.txn([exists], [], [RangeOp(b"a", revision=later), PutOp(b"b", b"", lease=99)])).succeeded
        with pytest.raises(FutureRevision):
            await storage.txn([exists], [RangeOp(b"a", revision=later)])

    run(scenario)


def test_transaction_cannot_put_a_key_twice_except_in_exclusive_branches(run: Run) -> None:
    async def scenario(storage: Storage) -> None:
        nested = TxnOp([], [PutOp(b"n", b"then")], [PutOp(b"n", b"else")])
        assert (await storage.txn([], [nested])).succeeded
        assert [kv.value for kv in (await storage.range(RangeOp(b"n"))).kvs] == [b"then"]
        for also in (PutOp(b"n", b"twice"), DeleteOp(b"n"), DeleteOp(b"m", b"o")):
            with pytest.raises(StorageError, match="duplicate key given in txn request"):
                await storage.txn([], [nested, also])

    run(scenario)


def test_negative_limit_and_revision_are_ignored(run: Run) -> None:
    async def scenario(storage: Storage) -> None:
        for key in (b"a", b"b"):
            await put(storage, key)
        result = await storage.range(RangeOp(b"a", b"z", limit=-1, revision=-1))
        assert len(result.kvs) == result.count == 2 and not result.more

    run(scenario)


def test_delete_returns_the_previous_values(run: Run) -> None:
    async def scenario(storage: Storage) -> None:
        await put(storage, b"a", b"1")
        await put(storage, b"b", b"2")
        result = (await storage.txn([], [DeleteOp(b"a", b"c", prev_kv=True)])).responses[0]
        assert result.deleted == 2 and [kv.value for kv in result.prev_kvs] == [b"1", b"2"]
        assert (await storage.range(RangeOp(b"a", b"c"))).count == 0

    run(scenario)


def test_watch_from_an_old_revision_gets_all_events_once_and_in_order(run: Run) -> None:
    async def scenario(storage: Storage) -> None:
        first = await put(storage, b"w/1", b"1")
        await storage.txn([], [PutOp(b"w/1", b"2"), PutOp(b"w/2", b"3"), PutOp(b"other", b"x")])
        await storage.txn([], [DeleteOp(b"w/1")])
        batches = await take(storage, 3, b"w/", b"w0", start_revision=first, prev_kv=True)
        assert [batch.revision for batch in batches] == [first, first + 1, first + 2]
        assert [(e.type, e.kv.key) for e in batches[1].events] == [("PUT", b"w/1"), ("PUT", b"w/2")]
        deletion = batches[2].events[0]
        assert deletion.type == "DELETE" and deletion.prev_kv is not None and deletion.prev_kv.value == b"2"

    run(scenario)


def test_watch_from_now_gets_new_events(run: Run) -> None:
    async def scenario(storage: Storage) -> None:
        start = await put(storage, b"w", b"old")
        watching = asyncio.ensure_future(take(storage, 2, b"w", start_revision=start + 1))
        await put(storage, b"w", b"1")
        await put(storage, b"not", b"x")
        await put(storage, b"w", b"2")
        batches = await watching
        assert [e.kv.value for batch in batches for e in batch.events] == [b"1", b"2"]
        assert all(e.prev_kv is None for batch in batches for e in batch.events)

    run(scenario)


def test_progress_notification_follows_its_events(run: Run, request: pytest.FixtureRequest) -> None:
    if "upstream" in request.node.name:
        return  # correct from 3.4.31 and 3.5.13 on; with older versions, the apiserver reads with a quorum

    async def scenario(storage: Storage) -> None:
        start = await put(storage, b"w", b"0")
        seen: list[WatchBatch] = []
        started = asyncio.Event()

        async def follow() -> None:
            async for batch in storage.watch(b"w", start_revision=start):
                seen.append(batch)
                started.set()
                if not batch.events:
                    return

        following = asyncio.ensure_future(follow())
        await started.wait()
        for number in range(20):
            await put(storage, b"w", b"%d" % number)
        last = await put(storage, b"elsewhere")
        await storage.request_progress()
        await following
        assert seen[-1].revision == last
        assert sum(len(batch.events) for batch in seen) == 21

    run(scenario)


def test_watch_of_an_empty_range_is_rejected(run: Run) -> None:
    async def scenario(storage: Storage) -> None:
        with pytest.raises(StorageError, match="watcher range is empty"):
            await take(storage, 1, b"z", b"a")

    run(scenario)


def test_compaction(run: Run) -> None:
    async def scenario(storage: Storage) -> None:
        first = await put(storage, b"a", b"1")
        second = await put(storage, b"a", b"2")
        third = await put(storage, b"a", b"3")
        await storage.compact(second)
        with pytest.raises(Compacted):
            await storage.range(RangeOp(b"a", revision=first))
        assert [kv.value for kv in (await storage.range(RangeOp(b"a", revision=second))).kvs] == [b"2"]
        with pytest.raises(FutureRevision):
            await storage.range(RangeOp(b"a", revision=third + 5))
        with pytest.raises(Compacted) as caught:
            await take(storage, 1, b"a", start_revision=first)
        assert caught.value.compact_revision == second
        with pytest.raises(Compacted):
            await storage.compact(second)

    run(scenario)


def test_revoking_a_lease_deletes_its_keys(run: Run) -> None:
    async def scenario(storage: Storage) -> None:
        lease = await storage.lease_grant(60)
        await storage.txn([], [PutOp(b"l/1", b"x", lease=lease), PutOp(b"l/2", b"y", lease=lease)])
        assert await storage.lease_keep_alive(lease) == 60
        revision = await put(storage, b"stays")
        await storage.lease_revoke(lease)
        batches = await take(storage, 1, b"l/", b"l0", start_revision=revision)
        assert [(e.type, e.kv.key) for e in batches[0].events] == [("DELETE", b"l/1"), ("DELETE", b"l/2")]
        with pytest.raises(LeaseNotFound):
            await storage.lease_keep_alive(lease)
        with pytest.raises(LeaseNotFound):
            await storage.txn([], [PutOp(b"l/3", b"z", lease=lease)])

    run(scenario)


def test_expired_lease_deletes_its_keys(run: Run) -> None:
    async def scenario(storage: Storage) -> None:
        while True:
            try:
                revision = await put(storage, b"brief", b"x", lease=await storage.lease_grant(1))
                break
            except LeaseNotFound:  # it expired before the key was written
                continue
        batches = await take(storage, 2, b"brief", start_revision=revision)
        assert [e.type for batch in batches for e in batch.events] == ["PUT", "DELETE"]

    run(scenario)
