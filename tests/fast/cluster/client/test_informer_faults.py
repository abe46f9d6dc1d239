"""Informers with a server that refuses, hangs or loses its history. When it responds again, the store becomes correct
and handlers get only the differences.
"""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any

import orjson
import pytest

from k8sfromscratch.api.registry import CONFIG_MAPS
from k8sfromscratch.client import Client, DirectTransport, Informer, Informers
from k8sfromscratch.client.informer import BACKOFF_MAX_S
from k8sfromscratch.client.rest import FIRST_CONTACT_TRIES_MAX
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.long_work import INLINE_BYTES_MAX
from tests.support.faults.virtual import run_virtual

HOUR_S = 3600


def config_map(name: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": "default"}}


@asynccontextmanager
async def following(client: Client, env: Env) -> AsyncIterator[tuple[Informer, list[str]]]:
    informers = Informers(client, env)
    informer = informers.get(CONFIG_MAPS, namespace="default")
    told: list[str] = []
    informer.add_handler(
        lambda old, new: told.append(f"{'-' if new is None else '+'}{(new or old or {})['metadata']['name']}")
    )
    running = asyncio.ensure_future(informers.run())
    try:
        yield informer, told
    finally:
        running.cancel()
        await asyncio.wait([running])


@pytest.mark.parametrize("fault", ["refuse", "hang", "lose answers"])
def test_changes_during_a_fault_are_reported_once(virtually: Callable, fault: str) -> None:
    async def story(world: Any) -> None:
        await world.client.create(CONFIG_MAPS, config_map("stays"))
        await world.client.create(CONFIG_MAPS, config_map("goes"))
        async with following(world.distant, world.env) as (informer, told):
            await informer.wait_synced()
            told.clear()
            world.network.fault = fault
            await asyncio.sleep(HOUR_S)
            await world.client.delete(CONFIG_MAPS, "goes", "default")
            await world.client.create(CONFIG_MAPS, config_map("comes"))
            world.network.fault = None
            await asyncio.sleep(2 * BACKOFF_MAX_S + 700)
            assert sorted(told) == ["+comes", "-goes"]
            assert sorted(obj["metadata"]["name"] for obj in informer.store.list()) == ["comes", "stays"]

    virtually(story)


def test_an_unreachable_server_is_asked_less_and_less_often(virtually: Callable) -> None:
    async def story(world: Any) -> None:
        world.network.fault = "refuse"
        async with following(world.distant, world.env) as (informer, _):
            await asyncio.sleep(HOUR_S)
            lists = len(world.network.asked) / FIRST_CONTACT_TRIES_MAX
            assert HOUR_S / (BACKOFF_MAX_S + 3) <= lists <= HOUR_S / (BACKOFF_MAX_S / 2 + 3) + 10
            world.network.fault = None
            async with asyncio.timeout(BACKOFF_MAX_S):
                await informer.wait_synced()

    virtually(story)


class Versions:
    """Server with one collection. Its watches follow a script."""

    def __init__(self, *watches: list[bytes]) -> None:
        self.watches, self.asked = list(watches), []

    async def handle(self, request: Request) -> Response:
        version = request.arg("resourceVersion")
        if "watch" not in request.query:
            self.asked.append("list")
            items = [{"metadata": {"name": "a", "resourceVersion": "10"}}]
            return Response(200, orjson.dumps({"metadata": {"resourceVersion": "10"}, "items": items}))
        self.asked.append(f"watch from {version}")
        return Response(200, self._stream(self.watches.pop(0)))

    async def _stream(self, lines: list[bytes]) -> AsyncIterator[bytes]:
        for line in lines:
            await asyncio.sleep(10)
            yield line
        if not self.watches:
            await asyncio.sleep(1e6)


def line(kind: str, version: str, **fields: object) -> bytes:
    return (
        orjson.dumps({"type": kind, "object": {"metadata": {"name": "a", "resourceVersion": version}, **fields}})
        + b"\n"
    )


def test_a_watch_continues_from_the_last_version_and_lists_again_only_after_gone() -> None:
    gone = (
        orjson.dumps(
            {"type": "ERROR", "object": {"kind": "Status", "reason": "Expired", "message": "too old", "code": 410}}
        )
        + b"\n"
    )
    server = Versions([line("MODIFIED", "11")], [line("BOOKMARK", "15")], [b"{broken\n"], [gone], [])

    async def main(env: Env) -> None:
        async with following(Client(DirectTransport(server.handle, None)), env) as (informer, told):
            await asyncio.sleep(200)
            assert server.asked == [
                "list",
                "watch from 10",
                "watch from 11",
                "watch from 15",
                "watch from 15",
                "list",
                "watch from 10",
            ]
            assert told == ["+a", "+a", "+a"]
            found = informer.store.get("a")
            assert found is not None and (found["kind"], found["metadata"]["resourceVersion"]) == ("ConfigMap", "10")

    run_virtual(main)


def test_an_object_that_was_recreated_is_reported_as_deleted_and_new() -> None:
    server = Versions(
        [
            line("MODIFIED", "11")
            + orjson.dumps(
                {"type": "MODIFIED", "object": {"metadata": {"name": "a", "uid": "2", "resourceVersion": "12"}}}
            )
            + b"\n"
        ],
        [],
    )

    async def main(env: Env) -> None:
        async with following(Client(DirectTransport(server.handle, None)), env) as (_, told):
            await asyncio.sleep(60)
            assert told == ["+a", "+a", "-a", "+a"]

    run_virtual(main)


def test_a_handler_that_fails_misses_only_one_object(virtually: Callable, caplog: pytest.LogCaptureFixture) -> None:
    async def story(world: Any) -> None:
        await world.client.create(CONFIG_MAPS, config_map("early"))
        async with following(world.distant, world.env) as (informer, told):
            await informer.wait_synced()
            seen: list[str] = []

            def fragile(old: Any, new: Any) -> None:
                name = (new or old)["metadata"]["name"]
                if name in ("early", "bad"):
                    raise KeyError("type")
                seen.append(name)

            def index(obj: Any) -> list[str]:
                return [obj["data"]["group"]]

            informer.add_handler(fragile)
            informer.store.add_indexers({"group": index})
            told.clear()
            await world.client.create(CONFIG_MAPS, config_map("bad"))
            await world.client.create(CONFIG_MAPS, {**config_map("good"), "data": {"group": "a"}})
            await asyncio.sleep(10)
            assert told == ["+bad", "+good"] and seen == ["good"]
            assert [obj["metadata"]["name"] for obj in informer.store.by_index("group", "a")] == ["good"]
            assert world.env.failures == {}
            await world.client.delete(CONFIG_MAPS, "bad", "default")
            await asyncio.sleep(10)
            assert told[-1] == "-bad"

    virtually(story)
    assert "configmaps default/bad: a handler failed" in caplog.text


def test_an_informer_that_ends_is_restarted_and_reported(virtually: Callable, monkeypatch: pytest.MonkeyPatch) -> None:
    async def story(world: Any) -> None:
        async with following(world.distant, world.env) as (informer, told):
            await informer.wait_synced()
            with monkeypatch.context() as patched:
                patched.setattr(informer, "_put", None)  # the next event raises a TypeError
                await world.client.create(CONFIG_MAPS, config_map("a"))
                while not world.env.failures:
                    await asyncio.sleep(0.1)
            assert "informers: configmaps ended: TypeError" in str(world.env.failures)
            await asyncio.sleep(60)
            assert world.env.failures == {}
            assert "+a" in told

    virtually(story)


def test_other_tasks_run_while_a_compact_informer_stores_its_first_list() -> None:
    items = [config_map(f"map-{number}") for number in range(300)]

    async def answer(request: Request) -> Response:
        if "watch" in request.query:
            await asyncio.sleep(HOUR_S)
        return Response(200, orjson.dumps({"metadata": {"resourceVersion": "1"}, "items": items}), "application/json")

    async def main(env: Env) -> set[int]:
        informer = Informers(Client(DirectTransport(answer, None)), env, is_compact=True).get(CONFIG_MAPS)
        running, sizes = asyncio.ensure_future(informer.run()), set()
        while not informer.synced:
            sizes.add(len(informer.store))
            await asyncio.sleep(0)
        running.cancel()
        return sizes

    assert run_virtual(main) & set(range(1, 300))


def test_large_objects_are_read_after_the_handler_and_before_the_next_change(virtually: Callable) -> None:
    large = {"data": {"a": "b" * INLINE_BYTES_MAX}}
    steps: list[str] = []

    def read(obj: dict[str, Any]) -> str:
        if obj["metadata"]["name"] == "broken":
            raise ValueError("a bug of the handler")
        return f"read {obj['metadata']['name']}"

    async def story(world: Any) -> None:
        await world.client.create(CONFIG_MAPS, config_map("listed") | large)
        informer = Informer(world.client, CONFIG_MAPS, world.env, namespace="default")

        def handle(old: Any, new: Any) -> None:
            if new is not None:
                informer.read_sized(read, new, steps.append)
            steps.append(f"handled {(new or old)['metadata']['name']}")

        informer.add_handler(handle)
        running = asyncio.create_task(informer.run())
        await informer.wait_synced()
        assert steps == ["handled listed", "read listed"]
        for obj in (config_map("broken") | large, config_map("large") | large, config_map("small")):
            await world.client.create(CONFIG_MAPS, obj)
        await world.client.delete(CONFIG_MAPS, "large", "default")
        await asyncio.sleep(1)
        running.cancel()

    virtually(story)
    assert steps[2:] == [
        "handled broken",
        "handled large",
        "read large",
        "read small",
        "handled small",
        "handled large",
    ]
