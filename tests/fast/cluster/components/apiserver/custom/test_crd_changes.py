"""A changed definition gets a new cache. Requests that began with the old one must not report it as complete."""

import asyncio

import pytest

from tests.support.cluster.apiserver.custom_fixtures import CRONTABS, DEFINITIONS, NAME
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi


async def change_definition(api: Api, short_name: str = "other") -> None:
    patch, merge = {"spec": {"names": {"shortNames": [short_name]}}}, {"content-type": "application/merge-patch+json"}
    await api.json("PATCH", f"{DEFINITIONS}/{NAME}", patch, headers=merge, status=200)
    await asyncio.sleep(1)  # of virtual time


def test_no_bookmark_passes_events_that_the_watcher_has_not_received(with_crontabs, crontab) -> None:
    async def main(api: Api) -> None:
        async with api.watch(CRONTABS, allowWatchBookmarks="true") as events:
            await api.json("POST", CRONTABS, crontab("early"), status=201)
            await change_definition(api)
            await api.json("POST", CRONTABS, crontab("late"), status=201)
            await api.server.feed.caught_up()
            version = (await events.rest())[-1]["object"]["metadata"]["resourceVersion"]
        async with api.watch(CRONTABS, resourceVersion=version) as events:
            assert [event["object"]["code"] for event in await events.rest()] == [410]

    with_crontabs(main)


@pytest.mark.parametrize(
    ("method", "path", "query"),
    [("GET", "", {}), ("GET", "/late", {}), ("GET", "", {"watch": "1", "timeoutSeconds": "1"}), ("DELETE", "", {})],
)
def test_a_request_that_waits_for_the_store_reads_the_new_cache(
    with_crontabs, crontab, monkeypatch, method, path, query
):
    async def main(api: Api) -> None:
        async def change_meanwhile() -> int:
            monkeypatch.undo()
            await change_definition(api)
            await api.json("POST", CRONTABS, crontab("late"), status=201)
            return await api.server.feed.read_revision()

        await asyncio.sleep(1)
        monkeypatch.setattr(api.server.feed, "read_revision", change_meanwhile)
        body = (await api.request(method, CRONTABS + path, **query)).body
        assert b"busybox" in (body if isinstance(body, bytes) else b"".join([chunk async for chunk in body]))

    with_crontabs(main)


def test_a_list_is_complete_if_a_cache_is_replaced_before_it_is_filled(with_crontabs, crontab, monkeypatch) -> None:
    async def main(api: Api) -> None:
        await api.json("POST", CRONTABS, crontab(), status=201)
        read = api.storage.range

        async def read_slowly(operation):
            await asyncio.sleep(5 if operation.key.endswith(b"/crontabs/") else 0)
            return await read(operation)

        monkeypatch.setattr(api.storage, "range", read_slowly)
        await change_definition(api, "one")
        listed, _ = await asyncio.gather(api.json("GET", CRONTABS), change_definition(api, "two"))
        assert len(listed["items"]) == 1

    with_crontabs(main)


def test_a_cluster_scoped_resource_named_namespaces_is_in_no_namespace(with_api: RunWithApi, definition, establish):
    async def main(api: Api) -> None:
        defined, path = definition(), "/apis/stable.example.com/v1/namespaces"
        defined["metadata"]["name"] = "namespaces.stable.example.com"
        defined["spec"] |= {"scope": "Cluster", "names": {"plural": "namespaces", "kind": "Space"}}
        await establish(api, defined)
        space = {"apiVersion": "stable.example.com/v1", "kind": "Space", "metadata": {"name": "a"}}
        await api.json("POST", path, space, status=201)
        for authorized_in_a_namespace in ("a", "b/namespaces", "b/namespaces/a"):
            await api.json("GET", f"{path}/{authorized_in_a_namespace}", status=404)

    with_api(main)
