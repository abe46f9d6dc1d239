"""Tests how the watch cache notifies watchers about events."""

import asyncio

import pytest

from k8sfromscratch.api.selectors.field_reader import FieldReader
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.store import listeners
from k8sfromscratch.components.apiserver.store.cache import ResourceCache
from k8sfromscratch.components.apiserver.store.listeners import Listener
from tests.support.faults.virtual import run_virtual

STORED = b'{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"%b"}}'


def new_cache() -> ResourceCache:
    return ResourceCache(FieldReader({}))


def put(cache: ResourceCache, key: str, revision: int) -> None:
    cache.put(key, STORED % key.encode(), revision)
    cache.listeners.wake_soon()


def test_frequent_events_are_sent_together() -> None:
    async def main(env: Env) -> None:
        loop, cache, count = asyncio.get_running_loop(), new_cache(), 100
        woken: list[list[float]] = [[] for _ in range(count)]

        async def watch(times: list[float]) -> None:
            listener = Listener(cache.listeners)
            while True:
                await listener.wait(loop.time() + 3600)
                times.append(loop.time())

        watching = [asyncio.create_task(watch(times)) for times in woken]
        await asyncio.sleep(1)
        began_s = loop.time()
        for revision in range(1, 11):
            put(cache, f"default/{revision}", revision)
            await asyncio.sleep(0.0001)
        await asyncio.sleep(1)
        rest_s = count * listeners.PAUSE_PER_WATCHER_S
        assert all(times[0] == began_s and len(times) == 2 for times in woken), (
            "the first event immediately, and the other nine together"
        )
        assert all(began_s + rest_s <= times[1] <= began_s + rest_s + 0.001 for times in woken)
        for task in watching:
            task.cancel()
        await asyncio.gather(*watching, return_exceptions=True)

    run_virtual(main)


@pytest.mark.parametrize(
    ("together", "pause_min_s", "wakes"),
    [(1, 0, range(1000, 1001)), (2, 0, range(100, 200)), (1, 0.2, range(100, 110))],
)
def test_events_of_a_busy_resource_wait_if_several_arrive_together_or_none_is_urgent(
    together: int, pause_min_s: float, wakes: range
) -> None:
    async def main(env: Env) -> None:
        loop, cache, woken = asyncio.get_running_loop(), ResourceCache(FieldReader({}), pause_min_s=pause_min_s), []

        async def watch() -> None:
            listener = Listener(cache.listeners)
            while True:
                await listener.wait(3600 + loop.time())
                woken.append(cache.changes)

        watching = asyncio.create_task(watch())
        for step in range(1000):
            await asyncio.sleep(0.001)
            for revision in range(step * together + 1, (step + 1) * together + 1):
                cache.put(f"default/{revision}", STORED % b"a", revision)
            cache.listeners.wake_soon()
        await asyncio.sleep(listeners.BUSY_PAUSE_S + pause_min_s + 0.001)
        assert len(woken) in wakes and woken[-1] == 1000 * together
        watching.cancel()

    run_virtual(main)


def test_a_listener_wakes_after_its_timeout() -> None:
    async def main(env: Env) -> None:
        loop, cache = asyncio.get_running_loop(), new_cache()
        listener, began_s = Listener(cache.listeners), asyncio.get_running_loop().time()
        await listener.wait(began_s + 5)
        assert loop.time() == pytest.approx(began_s + 5)
        await listener.wait(began_s + 7)
        assert loop.time() == pytest.approx(began_s + 7)
        listener.close()
        assert not cache.listeners

    run_virtual(main)


def test_watchers_at_the_same_position_share_the_encoded_events() -> None:
    async def main(env: Env) -> None:
        cache = new_cache()
        for revision, key in enumerate(("a/x", "b/y", "a/z"), start=1):
            put(cache, key, revision)
        one, other, late = cache.cursor_after(0), cache.cursor_after(0), cache.cursor_after(1)
        lines = [cache.join_lines(cursor, len(cache.read(cursor)), "a") for cursor in (one, other)]
        assert lines[0] is lines[1] and lines[0].count(b"\n") == 2 and b"b/y" not in lines[0]
        assert cache.join_lines(late, len(cache.read(late)), None).count(b"\n") == 2
        put(cache, "a/new", 4)
        assert b"a/new" in cache.join_lines(one, len(cache.read(one)), "a") and b"a/z" not in cache.join_lines(
            one, 1, "a"
        )

    run_virtual(main)


@pytest.mark.parametrize(("events", "expired", "oldest"), [(300, 50, 50), (300, 300, 200), (100, 100, 0), (300, 0, 0)])
def test_old_events_expire_except_the_last_hundred(events: int, expired: int, oldest: int) -> None:
    cache = new_cache()
    for revision in range(1, events + 1):
        cache.put("default/a", STORED % b"a", revision)
    cache.expire_events(expired)
    assert cache.oldest_revision == oldest
    kept = cache.read(cache.cursor_after(oldest))
    assert [event.entry.revision for event in kept] == list(range(oldest + 1, events + 1))
    assert cache.window_bytes == sum(event.kept_bytes for event in kept)
