"""Tests the watch cache and its connection to the store.

This includes interrupted watches, lost history, writes by other programs, and several apiservers.
"""

import asyncio

import pytest

from k8sfromscratch.api.errors import ServiceUnavailable
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.store import feed as feed_module
from k8sfromscratch.components.apiserver.store.feed import Feed
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.protocols.etcd.types import PutOp, RangeOp, RangeResult
from k8sfromscratch.storage.interface import Compacted, Unavailable
from tests.support.cluster.apiserver.fixtures import ServeApi
from tests.support.faults.virtual import run_virtual

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"


class Breakable:
    """A store that can be unavailable, and whose watches can be interrupted."""

    def __init__(self, inner):
        self._inner = inner
        self.break_with = None
        self.away = False
        self._open = set()
        """The functions that interrupt the open watches."""

    def __getattr__(self, name):
        return getattr(self._inner, name)

    async def range(self, op):
        if self.away:
            raise Unavailable("away")
        return await self._inner.range(op)

    async def txn(self, compare, success, failure=()):
        if self.away:
            raise Unavailable("away")
        return await self._inner.txn(compare, success, failure)

    def break_watches(self, error):
        self.break_with = error
        for broken in self._open:
            broken.set()

    async def watch(self, key, range_end=b"", *, start_revision=0, prev_kv=False):
        batches = self._inner.watch(key, range_end, start_revision=start_revision, prev_kv=prev_kv)
        breaks = asyncio.Event()
        self._open.add(breaks)
        try:
            while True:
                waiting = asyncio.ensure_future(anext(batches))
                broken = asyncio.ensure_future(breaks.wait())
                done, _ = await asyncio.wait({waiting, broken}, return_when=asyncio.FIRST_COMPLETED)
                if broken in done:
                    waiting.cancel()
                    await asyncio.gather(waiting, return_exceptions=True)
                    raise self.break_with
                broken.cancel()
                yield waiting.result()
        finally:
            self._open.discard(breaks)


def names(listed):
    return [item["metadata"]["name"] for item in listed["items"]]


def test_an_interrupted_watch_continues_without_effects_on_clients(api_server: ServeApi) -> None:
    async def main(env: Env) -> None:
        storage = Breakable(LocalStorage.memory(env))
        async with api_server(env, storage) as api, api.watch(CONFIG_MAPS) as events:
            await api.json("POST", CONFIG_MAPS, api.config_map("a"), status=201)
            assert await events.take(1) == [("ADDED", "a")]
            storage.break_watches(Unavailable("the connection was lost"))
            await asyncio.sleep(0.1)
            assert not api.server.feed.is_connected
            assert (await api.request("GET", "/readyz")).status == 500
            await asyncio.sleep(5)
            assert api.server.feed.is_connected, "there were no changes since then"
            created = await api.json("POST", CONFIG_MAPS, api.config_map("b"), status=201)
            await asyncio.sleep(2)
            assert await events.take(1) == [("ADDED", "b")]
            assert await api.json("GET", f"{CONFIG_MAPS}/b", status=200) == created
            assert api.server.feed.is_connected

    run_virtual(main)


def test_lost_history_ends_watches_and_causes_a_new_list(api_server: ServeApi) -> None:
    async def main(env: Env) -> None:
        storage = Breakable(LocalStorage.memory(env))
        async with api_server(env, storage) as api, api.watch(CONFIG_MAPS) as events:
            await api.json("POST", CONFIG_MAPS, api.config_map("a"), status=201)
            assert await events.take(1) == [("ADDED", "a")]
            storage.break_watches(Compacted(99))
            await api.json("DELETE", f"{CONFIG_MAPS}/a")
            await api.json("POST", CONFIG_MAPS, api.config_map("b"))
            assert await events.rest() == []
            assert names(await api.json("GET", CONFIG_MAPS)) == ["b"]

    run_virtual(main)


def test_without_the_store_only_reads_of_any_version_succeed(api_server: ServeApi) -> None:
    async def main(env: Env) -> None:
        storage = Breakable(LocalStorage.memory(env))
        async with api_server(env, storage) as api:
            await api.json("POST", CONFIG_MAPS, api.config_map("a"))
            await api.json("GET", CONFIG_MAPS)
            storage.away = True
            assert (await api.request("GET", CONFIG_MAPS)).status == 503
            assert (await api.request("POST", CONFIG_MAPS, api.config_map("b"))).status == 503
            assert names(await api.json("GET", CONFIG_MAPS, resourceVersion="0", status=200)) == ["a"]
            storage.away = False
            assert (await api.request("GET", CONFIG_MAPS)).status == 200

    run_virtual(main)


def test_writes_to_other_keys_do_not_delay_reads(api_server: ServeApi) -> None:
    """A write outside of /registry/ increases the store's revision, but causes no event for the cache."""

    async def main(env: Env) -> None:
        async with api_server(env) as api:
            await api.storage.txn([], [PutOp(b"/elsewhere", b"x")])
            before = env.clock.monotonic()
            assert (await api.request("GET", CONFIG_MAPS)).status == 200
            assert env.clock.monotonic() - before < 0.5

    run_virtual(main)


def test_objects_written_by_other_programs_are_served(api_server: ServeApi) -> None:
    async def main(env: Env) -> None:
        async with api_server(env) as api:
            value = (
                b'{ "metadata": {"namespace": "default", "name": "a", "uid": "u"}, "data": {"k": "v"}, "kind":'
                b' "ConfigMap", "apiVersion": "v1" }'
            )
            await api.storage.txn([], [PutOp(b"/registry/configmaps/default/a", value)])
            seen = await api.json("GET", f"{CONFIG_MAPS}/a", status=200)
            assert seen["data"] == {"k": "v"}
            assert int(seen["metadata"]["resourceVersion"]) == api.server.feed.revision

    run_virtual(main)


def test_two_apiservers_with_the_same_store_serve_the_same_objects(api_server: ServeApi) -> None:
    async def main(env: Env) -> None:
        storage = LocalStorage.memory(env)
        async with api_server(env, storage) as one, api_server(env, storage) as two:
            for index in range(20):
                created = await one.json("POST", CONFIG_MAPS, one.config_map(f"c{index}"), status=201)
                assert await two.json("GET", f"{CONFIG_MAPS}/c{index}", status=200) == created
                assert (await two.request("DELETE", f"{CONFIG_MAPS}/c{index}")).status == 200
                assert (await one.request("GET", f"{CONFIG_MAPS}/c{index}")).status == 404
            patch = {"content-type": "application/merge-patch+json"}
            await one.json("POST", CONFIG_MAPS, one.config_map("shared"))
            writes = [
                (one, two)[index % 2].request(
                    "PATCH", f"{CONFIG_MAPS}/shared", {"data": {f"k{index}": "v"}}, headers=patch
                )
                for index in range(20)
            ]
            assert {response.status for response in await asyncio.gather(*writes)} == {200}
            assert len((await two.json("GET", f"{CONFIG_MAPS}/shared"))["data"]) == 20
            services = "/api/v1/namespaces/default/services"
            made = [
                (one, two)[index % 2].json(
                    "POST", services, {"metadata": {"name": f"s{index}"}, "spec": {"ports": [{"port": 80}]}}
                )
                for index in range(20)
            ]
            assert len({service["spec"]["clusterIP"] for service in await asyncio.gather(*made)}) == 20

    run_virtual(main)


def test_events_expire_after_an_hour(api_server: ServeApi) -> None:
    async def main(env: Env) -> None:
        async with api_server(env) as api:
            path = "/api/v1/namespaces/default/events"
            about = {"kind": "Pod", "namespace": "default", "name": "p"}
            await api.json("POST", path, {"metadata": {"name": "e"}, "involvedObject": about}, status=201)
            await asyncio.sleep(3500)
            assert names(await api.json("GET", path)) == ["e"]
            await asyncio.sleep(300)
            assert names(await api.json("GET", path)) == []

    run_virtual(main)


def test_a_read_succeeds_if_its_timer_and_the_change_come_together(
    api_server: ServeApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Both are due when the event loop was blocked for longer than the time limit."""
    monkeypatch.setattr(feed_module, "_CATCH_UP_TIMEOUT_S", 0.0)

    async def main(env: Env) -> None:
        async with api_server(env) as api:
            feed = api.server.feed
            revision = feed.revision + 1000  # later than the changes that the start still makes
            read = asyncio.create_task(feed.reach(revision))
            await asyncio.sleep(0)
            asyncio.get_running_loop().call_later(0, feed._advance, revision)
            await read

    run_virtual(main)


def test_a_missing_lease_of_events_is_replaced(api_server: ServeApi) -> None:
    async def main(env: Env) -> None:
        async with api_server(env) as api:
            path = "/api/v1/namespaces/default/events"
            about = {"kind": "Pod", "namespace": "default", "name": "p"}
            await api.json("POST", path, {"metadata": {"name": "a"}, "involvedObject": about}, status=201)
            await api.storage.lease_revoke(api.server.store._event_leases._lease)
            rejected = await api.request("POST", path, {"metadata": {"name": "b"}, "involvedObject": about})
            assert (rejected.status, rejected.headers["Retry-After"]) == (503, "1")
            await api.json("POST", path, {"metadata": {"name": "b"}, "involvedObject": about}, status=201)

    run_virtual(main)


def test_old_revisions_are_compacted_and_current_objects_remain(api_server: ServeApi) -> None:
    async def main(env: Env) -> None:
        async with api_server(env) as api:
            first = await api.json("POST", CONFIG_MAPS, api.config_map("a"))
            old = int(first["metadata"]["resourceVersion"])
            await asyncio.sleep(1000)
            try:
                await api.storage.range(RangeOp(b"/registry/configmaps/default/a", revision=old - 1))
            except Compacted as error:
                assert error.compact_revision >= old
            else:
                raise AssertionError("nothing was compacted")
            assert await api.json("GET", f"{CONFIG_MAPS}/a", status=200) == first

    run_virtual(main)


@pytest.mark.default_objects
def test_a_stopped_apiserver_is_removed_from_the_endpoints(api_server: ServeApi) -> None:
    """The other apiserver has a loopback address, which is never published."""

    async def main(env: Env) -> None:
        storage = LocalStorage.memory(env)
        async with api_server(env, storage) as one:
            lease = await storage.lease_grant(15)
            await storage.txn([], [PutOp(b"/registry/masterleases/192.0.2.9", b"{}", lease=lease)])
            path = "/api/v1/namespaces/default/endpoints/kubernetes"
            await asyncio.sleep(11)
            assert (await one.json("GET", path))["subsets"][0]["addresses"] == [{"ip": "192.0.2.9"}]
            await asyncio.sleep(20)
            assert not (await one.json("GET", path)).get("subsets")

    run_virtual(main)


class Gated:
    """A store that returns a read only when the test allows it.

    The result has the revision at the time of the request.
    """

    def __init__(self):
        self.revision = 0
        self.reads: list[asyncio.Future[None]] = []

    async def range(self, op):
        self.revision += 1
        revision = self.revision
        self.reads.append(asyncio.get_running_loop().create_future())
        await self.reads[-1]
        return RangeResult((), 0, False, revision)


async def turns(count=5):
    for _ in range(count):
        await asyncio.sleep(0)


def test_requests_during_a_read_share_the_next_one() -> None:
    async def main(env: Env) -> None:
        store = Gated()
        feed = Feed(store, {})
        first = asyncio.create_task(feed.read_revision())
        await turns()
        others = [asyncio.create_task(feed.read_revision()) for _ in range(3)]
        await turns()
        assert len(store.reads) == 1
        store.reads[0].set_result(None)
        await turns()
        assert await first == 1 and len(store.reads) == 2
        store.reads[1].set_result(None)
        assert [await other for other in others] == [2, 2, 2], "a read that started after their requests"
        late = asyncio.create_task(feed.read_revision())
        await turns()
        store.reads[2].set_result(None)
        assert await late == 3

    run_virtual(main)


@pytest.mark.parametrize("when", ["woken", "reading"])
def test_a_canceled_reader_does_not_cancel_the_shared_read(when):
    async def main(env: Env) -> None:
        store = Gated()
        feed = Feed(store, {})
        first, second, third = (asyncio.create_task(feed.read_revision()) for _ in range(3))
        await turns()
        store.reads[0].set_result(None)
        if when == "woken":
            await asyncio.wait({first})  # the second reader can continue, but has not run yet
        else:
            await turns()
        second.cancel()
        await turns()
        store.reads[-1].set_result(None)
        assert await third >= 2
        assert second.cancelled()
        last = asyncio.create_task(feed.read_revision())
        await turns()
        store.reads[-1].set_result(None)
        assert await last == store.revision

    run_virtual(main)


def test_readers_get_an_error_if_the_store_is_unavailable() -> None:
    async def main(env: Env) -> None:
        store = Gated()
        feed = Feed(store, {})
        readers = [asyncio.create_task(feed.read_revision()) for _ in range(3)]
        await turns()
        for _ in range(2):
            store.reads[-1].set_exception(Unavailable("away"))
            await turns()
        assert [type(result) for result in await asyncio.gather(*readers, return_exceptions=True)] == [
            ServiceUnavailable
        ] * 3

    run_virtual(main)
