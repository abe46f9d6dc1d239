"""Tests WATCH: the first event, selectors, bookmarks and the end of the stream."""

import asyncio
import zlib
from collections.abc import AsyncGenerator
from contextlib import aclosing

import orjson
import pytest

from tests.support.cluster.apiserver.fixtures import Api, RunWithApi

GZIP = 16 + zlib.MAX_WBITS
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
PODS = "/api/v1/namespaces/default/pods"


def pod(name, **labels):
    return {"metadata": {"name": name, "labels": labels}, "spec": {"containers": [{"name": "c", "image": "i"}]}}


def test_events_after_a_resource_version_arrive_in_order(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        first = await api.json("POST", CONFIG_MAPS, api.config_map("a"))
        async with api.watch(CONFIG_MAPS, resourceVersion=first["metadata"]["resourceVersion"]) as events:
            second = await api.json("POST", CONFIG_MAPS, api.config_map("b"))
            await api.json("PUT", f"{CONFIG_MAPS}/b", {**second, "data": {"k": "v"}})
            await api.json("DELETE", f"{CONFIG_MAPS}/b")
            received = [await events.next() for _ in range(3)]
        assert [event["type"] for event in received] == ["ADDED", "MODIFIED", "DELETED"]
        assert received[0]["object"] == second
        assert received[2]["object"]["data"] == {"k": "v"}
        versions = [int(event["object"]["metadata"]["resourceVersion"]) for event in received]
        assert versions == sorted(set(versions)), "a deletion has its own resource version"

    with_api(main)


def test_without_a_version_a_watch_starts_with_existing_objects(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        for name in ("b", "a"):
            await api.json("POST", CONFIG_MAPS, api.config_map(name))
        for version in ({}, {"resourceVersion": "0"}):
            async with api.watch(CONFIG_MAPS, **version) as events:
                assert await events.take(2) == [("ADDED", "a"), ("ADDED", "b")]
                await api.json("POST", CONFIG_MAPS, api.config_map("c"))
                assert await events.take(1) == [("ADDED", "c")]
                await api.json("DELETE", f"{CONFIG_MAPS}/c")

    with_api(main)


def test_a_watch_receives_only_events_of_its_namespace_or_name(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        async with (
            api.watch("/api/v1/configmaps", fieldSelector="metadata.name=b") as by_name,
            api.watch(CONFIG_MAPS) as by_namespace,
        ):
            await api.json("POST", "/api/v1/namespaces/kube-system/configmaps", {"metadata": {"name": "a"}})
            await api.json("POST", "/api/v1/namespaces/kube-system/configmaps", {"metadata": {"name": "b"}})
            await api.json("POST", CONFIG_MAPS, api.config_map("b"))
            assert await by_name.take(2) == [("ADDED", "b"), ("ADDED", "b")]
            assert await by_namespace.take(1) == [("ADDED", "b")]

    with_api(main)


def test_objects_that_start_or_stop_matching_a_selector_are_added_or_deleted(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        async with api.watch(PODS, labelSelector="app=web") as events:
            await api.json("POST", PODS, pod("p", app="db"), status=201)
            for labels in ({"app": "web"}, {"app": "web", "x": "y"}, {"app": "db"}):
                await api.json(
                    "PATCH",
                    f"{PODS}/p",
                    {"metadata": {"labels": labels}},
                    headers={"content-type": "application/merge-patch+json"},
                    status=200,
                )
            await api.json("DELETE", f"{PODS}/p")
            received = [await events.next() for _ in range(3)]
            assert [event["type"] for event in received] == ["ADDED", "MODIFIED", "DELETED"]
            assert received[2]["object"]["metadata"]["labels"]["app"] == "web", (
                "the last state that matched the selector"
            )
            assert int(received[2]["object"]["metadata"]["resourceVersion"]) > int(
                received[1]["object"]["metadata"]["resourceVersion"]
            )

    with_api(main)


def test_a_kubelet_receives_its_pods_when_they_are_bound(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        async with api.watch("/api/v1/pods", fieldSelector="spec.nodeName=n1") as events:
            await api.json("POST", PODS, pod("p"))
            await api.json("POST", f"{PODS}/p/binding", {"target": {"kind": "Node", "name": "n1"}}, status=201)
            event = await events.next()
            assert (event["type"], event["object"]["spec"]["nodeName"]) == ("ADDED", "n1")

    with_api(main)


def test_an_expired_resource_version_causes_an_error_event(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        cache = api.server.catalog.find("", "v1", "configmaps").cache
        first = await api.json("POST", CONFIG_MAPS, api.config_map("a"))
        for entry in range(3):
            await api.json("POST", CONFIG_MAPS, api.config_map(f"b{entry}"))
        await api.json("GET", CONFIG_MAPS)
        cache.replace(cache.entries(), api.server.feed.revision)  # the history is missing, as after a lost watch
        async with api.watch(CONFIG_MAPS, resourceVersion=first["metadata"]["resourceVersion"]) as events:
            received = await events.rest()
        assert [event["type"] for event in received] == ["ERROR"]
        assert received[0]["object"]["code"] == 410
        assert received[0]["object"]["reason"] == "Expired"

    with_api(main)


def test_initial_events_end_with_an_annotated_bookmark(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await api.json("POST", CONFIG_MAPS, api.config_map("a"))
        query = {"sendInitialEvents": "true", "resourceVersionMatch": "NotOlderThan", "allowWatchBookmarks": "true"}
        async with api.watch(CONFIG_MAPS, **query) as events:
            assert await events.take(1) == [("ADDED", "a")]
            bookmark = await events.next()
        assert bookmark["type"] == "BOOKMARK"
        assert bookmark["object"]["metadata"]["annotations"] == {"k8s.io/initial-events-end": "true"}
        assert bookmark["object"]["kind"] == "ConfigMap"
        packed = await api.request("GET", CONFIG_MAPS, headers={"accept-encoding": "gzip"}, watch="true", **query)
        assert packed.headers["Content-Encoding"] == "gzip" and isinstance(packed.body, AsyncGenerator)
        async with aclosing(packed.body) as chunks:
            assert await anext(chunks) == b"", "sends the headers"
            reader = zlib.decompressobj(GZIP)
            lines = [orjson.loads(reader.decompress(await anext(chunks))) for _ in range(2)]
            assert not reader.eof, "Go's clients read the end of a gzip member only when another one begins"
        assert [line["type"] for line in lines] == ["ADDED", "BOOKMARK"]
        rejected = await api.json("GET", CONFIG_MAPS, watch="true", sendInitialEvents="true", status=422)
        assert "resourceVersionMatch" in rejected["message"]

    with_api(main)


def test_a_watch_ends_at_its_timeout_with_a_bookmark_to_resume_from(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        async with api.watch(CONFIG_MAPS, timeoutSeconds="1", allowWatchBookmarks="true") as events:
            await api.json("POST", "/api/v1/namespaces/default/secrets", {"metadata": {"name": "other"}})
            received = await events.rest()
        assert [event["type"] for event in received] == ["BOOKMARK"]
        assert int(received[0]["object"]["metadata"]["resourceVersion"]) >= 1

    with_api(main)


def test_a_stopping_server_ends_its_watches(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        async with api.watch(CONFIG_MAPS) as events:
            ended = asyncio.ensure_future(events.rest())
            await asyncio.sleep(0)
            api.server.verbs.watches.stop(cache.listeners for cache in api.server.catalog.caches.values())
            assert await ended == []

    with_api(main)


def test_only_the_watch_of_a_slow_client_is_ended(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        cache = api.server.catalog.find("", "v1", "configmaps").cache
        cache._window = 4
        slow_response = await api.request(
            "GET", CONFIG_MAPS, watch="true", resourceVersion=str(api.server.feed.revision)
        )
        slow = slow_response.body
        assert await anext(slow) == b""
        async with api.watch(CONFIG_MAPS) as quick:
            for index in range(20):
                await api.json("POST", CONFIG_MAPS, api.config_map(f"c{index:02}"))
                assert await quick.take(1) == [("ADDED", f"c{index:02}")]
            assert [chunk async for chunk in slow] == []

    with_api(main)


def test_a_watch_without_events_gets_a_bookmark_each_minute(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        async with api.watch(CONFIG_MAPS, allowWatchBookmarks="true") as events:
            await api.json("POST", "/api/v1/namespaces/default/secrets", {"metadata": {"name": "other"}})
            start = asyncio.get_running_loop().time()
            bookmark = await events.next()
            assert bookmark["type"] == "BOOKMARK"
            assert asyncio.get_running_loop().time() - start == pytest.approx(60, abs=1)
            version = bookmark["object"]["metadata"]["resourceVersion"]
        created = await api.json("POST", CONFIG_MAPS, api.config_map("a"))
        async with api.watch(CONFIG_MAPS, resourceVersion=version) as events:
            assert (await events.next())["object"] == created

    with_api(main)


def test_metrics_contain_the_number_of_open_watches(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        labels = 'component="apiserver",group="",resource="configmaps",scope="namespace",subresource="",verb="WATCH"'
        series = f'apiserver_longrunning_requests{{{labels},version="v1"}}'

        async def open_watches():
            text = (await api.request("GET", "/metrics")).body.decode()
            return [line for line in text.splitlines() if line.startswith("apiserver_longrunning_requests{")]

        async with api.watch("/api/v1/namespaces/default/configmaps") as events:
            await api.json("POST", "/api/v1/namespaces/default/configmaps", api.config_map("a"), status=201)
            await events.next()
            assert await open_watches() == [f"{series} 1.0"]
        assert await open_watches() == [f"{series} 0.0"]

    with_api(main)
