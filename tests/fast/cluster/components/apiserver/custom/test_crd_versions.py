"""Tests several versions of a custom resource, changed definitions, and several apiservers."""

import asyncio
from collections.abc import Callable
from copy import deepcopy
from typing import Any

import orjson

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.protocols.etcd.types import RangeOp
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi, ServeApi
from tests.support.faults.virtual import run_virtual

Run = Callable[..., None]
Make = Callable[..., Any]
DEFINITION = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/crontabs.stable.example.com"
CRONTABS = "/apis/stable.example.com/{}/namespaces/default/crontabs"
V1, V2 = CRONTABS.format("v1"), CRONTABS.format("v2")
MERGE = {"content-type": "application/merge-patch+json"}


def with_v2(definition: dict[str, Any], *, stored: str) -> dict[str, Any]:
    """Adds the version v2, which has another default and no `cronSpec`."""
    first = definition["spec"]["versions"][0]
    second = orjson.loads(orjson.dumps(first))
    spec = second["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]
    del spec["cronSpec"]
    spec["zone"] = {"type": "string", "default": "UTC"}
    second["name"] = "v2"
    definition["spec"]["versions"] = [first, second]
    for version in definition["spec"]["versions"]:
        version["storage"] = version["name"] == stored
    return definition


async def _repeat_until_served(api: Api, path: str, body: Any = None, **more: Any) -> Any:
    """Repeats a request until it succeeds. An apiserver reads a changed definition from its watch with a delay."""
    await api.server.feed.caught_up()
    return await api.json("GET" if body is None else "POST", path, body, **more)


def test_all_versions_return_the_same_objects(
    with_api: RunWithApi, definition: Make, establish: Make, crontab: Make
) -> None:
    async def test(api: Api) -> None:
        await establish(api, with_v2(definition(), stored="v1"))
        group = await api.json("GET", "/apis/stable.example.com", status=200)
        assert [one["version"] for one in group["versions"]] == ["v2", "v1"]
        async with api.watch(V2) as events:
            await api.json("POST", V1, crontab(cronSpec="* * * * *"), status=201)
            seen = (await events.next())["object"]
        assert (seen["apiVersion"], seen["spec"]) == ("stable.example.com/v2", {"image": "busybox", "zone": "UTC"})
        assert (await api.json("GET", V2, status=200))["items"][0] == seen
        changed = await api.json("PATCH", f"{V2}/a", {"spec": {"replicas": 3}}, headers=MERGE, status=200)
        assert changed["apiVersion"] == "stable.example.com/v2"
        assert (await api.json("GET", f"{V1}/a", status=200))["spec"]["replicas"] == 3
        raw = await api.storage.range(_stored("a"))
        assert orjson.loads(raw.kvs[0].value)["apiVersion"] == "stable.example.com/v1"

    with_api(test)


def test_responses_contain_the_defaults_of_the_storage_version(
    with_api: RunWithApi, definition: Make, establish: Make, crontab: Make
) -> None:
    async def test(api: Api) -> None:
        both = with_v2(deepcopy(definition(subresources={"status": {}})), stored="v1")
        first, second = (version["schema"]["openAPIV3Schema"]["properties"] for version in both["spec"]["versions"])
        first["status"]["default"] = {"phase": "New"}
        del second["spec"]["properties"]["image"]["default"]
        await establish(api, both)
        await api.server.feed.caught_up()
        expected = ({"image": "busybox", "zone": "UTC"}, {"phase": "New"})
        new = crontab() | {"apiVersion": "stable.example.com/v2"}
        trial = await api.json("POST", V2, new, status=201, dryRun="All")
        assert (trial["spec"], trial["status"], "resourceVersion" in trial["metadata"]) == (*expected, False)
        created = await api.json("POST", V2, new, status=201)
        assert (created["spec"], created["status"]) == expected
        assert await api.json("GET", f"{V2}/a", status=200) == created

    with_api(test)


def test_a_deprecated_version_names_the_newest_one(with_api: RunWithApi, definition: Make, establish: Make) -> None:
    async def test(api: Api) -> None:
        both = with_v2(definition(), stored="v1")
        both["spec"]["versions"][0]["deprecated"] = True
        await establish(api, both)
        await api.server.feed.caught_up()
        expected = '299 - "stable.example.com/v1 CronTab is deprecated; use stable.example.com/v2 CronTab"'
        assert (await api.request("GET", V1)).headers["Warning"] == expected

    with_api(test)


def _stored(name: str) -> RangeOp:
    return RangeOp(f"/registry/stable.example.com/crontabs/default/{name}".encode())


def test_writes_convert_objects_to_the_new_storage_version(
    with_api: RunWithApi, definition: Make, establish: Make, crontab: Make
) -> None:
    async def test(api: Api) -> None:
        created = await establish(api, with_v2(definition(), stored="v1"))
        await api.json("POST", V1, crontab(), status=201)
        async with api.watch(V1) as events:
            moved = {**created, "spec": with_v2(created, stored="v2")["spec"]}
            moved["spec"]["versions"] = moved["spec"]["versions"][:2]
            after = await api.json("PUT", DEFINITION, moved, status=200)
            assert after["status"]["storedVersions"] == ["v1", "v2"]
            # The schema can have changed, so watches end and clients list the objects again.
            assert len(await events.rest()) == 1
        assert (await _repeat_until_served(api, f"{V2}/a", status=200))["spec"] == {"image": "busybox", "zone": "UTC"}
        # Each write converts the object to the new storage version, even a patch without changes.
        await api.json("PATCH", f"{V1}/a", {"spec": {"replicas": 2}}, headers=MERGE, status=200)
        raw = await api.storage.range(_stored("a"))
        assert orjson.loads(raw.kvs[0].value)["apiVersion"] == "stable.example.com/v2"
        rejected = await api.json(
            "PATCH", DEFINITION, {"spec": {"versions": [after["spec"]["versions"][1]]}}, headers=MERGE, status=422
        )
        assert rejected["details"]["causes"][0]["field"] == "status.storedVersions[0]"

    with_api(test)


def test_new_defaults_apply_to_stored_objects(with_crontabs: Run, crontab: Make) -> None:
    async def test(api: Api) -> None:
        await api.json("POST", V1, crontab(), status=201)
        definition = await api.json("GET", DEFINITION)
        spec = definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]
        spec["suspend"] = {"type": "boolean", "default": False}
        spec["replicas"]["default"] = 7
        await api.json("PUT", DEFINITION, definition, status=200)
        assert (await _repeat_until_served(api, f"{V1}/a"))["spec"] == {
            "image": "busybox",
            "replicas": 7,
            "suspend": False,
        }
        listed = await api.json("GET", V1, limit="1", status=200)
        assert listed["items"][0]["spec"]["suspend"] is False

    with_crontabs(test)


def test_a_stricter_schema_accepts_unchanged_values(with_crontabs: Run, crontab: Make) -> None:
    async def test(api: Api) -> None:
        await api.json("POST", V1, crontab(replicas=9, cronSpec="old"), status=201)
        definition = await api.json("GET", DEFINITION)
        spec = definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]
        spec["replicas"]["maximum"] = 3
        await api.json("PUT", DEFINITION, definition, status=200)
        await api.server.feed.caught_up()
        await api.json("PATCH", f"{V1}/a", {"spec": {"cronSpec": "new"}}, headers=MERGE, status=200)
        await api.json("PATCH", f"{V1}/a", {"spec": {"replicas": 8}}, headers=MERGE, status=422)

    with_crontabs(test)


def test_another_apiserver_serves_new_definitions(
    api_server: ServeApi, definition: Make, establish: Make, crontab: Make
) -> None:
    async def main(env: Env) -> None:
        storage = LocalStorage.memory(env)
        async with api_server(env, storage) as one, api_server(env, storage) as other:
            await establish(one, definition())
            await one.json("POST", V1, crontab(), status=201)
            await other.server.feed.caught_up()
            assert (await other.json("GET", f"{V1}/a", status=200))["spec"] == {"image": "busybox"}
            async with other.watch(V1) as events:
                await one.json("DELETE", DEFINITION, status=200)
                assert [event["type"] for event in await events.rest()] == ["ADDED", "DELETED"]
            await other.json("GET", V1, status=404)

    run_virtual(main)


def test_a_restarted_apiserver_serves_custom_resources(
    api_server: ServeApi, definition: Make, establish: Make, crontab: Make
) -> None:
    async def main(env: Env) -> None:
        storage = LocalStorage.memory(env)
        async with api_server(env, storage) as first:
            await establish(first, definition())
            await first.json("POST", V1, crontab(), status=201)
            async with api_server(env, storage) as later:
                assert [one["metadata"]["name"] for one in (await later.json("GET", V1, status=200))["items"]] == ["a"]
                async with later.watch(V1) as events:
                    await events.take(1)
                    await first.json("POST", V1, crontab("b"), status=201)
                    assert await events.take(1) == [("ADDED", "b")]

    run_virtual(main)


def test_a_definition_waits_for_names_that_another_one_uses(
    with_api: RunWithApi, definition: Make, establish: Make
) -> None:
    async def test(api: Api) -> None:
        await establish(api, definition())
        second = definition()
        second["metadata"]["name"] = "others.stable.example.com"
        second["spec"]["names"] = {"plural": "others", "kind": "CronTab", "shortNames": ["ct"]}
        await api.json("POST", DEFINITION.rpartition("/")[0], second, status=201)
        path = f"{DEFINITION.rpartition('/')[0]}/others.stable.example.com"
        async with api.watch(
            DEFINITION.rpartition("/")[0], fieldSelector="metadata.name=others.stable.example.com"
        ) as events:
            while not (seen := (await events.next())["object"])["status"].get("conditions"):
                pass
        conditions = {
            one["type"]: (one["status"], one["reason"], one["message"]) for one in seen["status"]["conditions"]
        }
        assert conditions["NamesAccepted"] == ("False", "ListKindConflict", '"CronTabList" is already in use')
        assert conditions["Established"] == ("False", "NotAccepted", "not all names are accepted")
        await api.json("GET", "/apis/stable.example.com/v1/others", status=404)
        await api.json("DELETE", DEFINITION, status=200)
        async with api.watch(
            DEFINITION.rpartition("/")[0], fieldSelector="metadata.name=others.stable.example.com"
        ) as events:
            while (await events.next())["object"]["status"]["conditions"][1]["status"] != "True":
                pass
        await _repeat_until_served(api, "/apis/stable.example.com/v1/others", status=200)
        assert (await api.json("GET", path))["status"]["acceptedNames"]["kind"] == "CronTab"

    with_api(test)


def test_only_one_of_several_new_definitions_gets_a_name(with_api: RunWithApi, definition: Make) -> None:
    async def test(api: Api) -> None:
        path = DEFINITION.rpartition("/")[0]
        new = [deepcopy(definition()) for _ in range(4)]
        for index, body in enumerate(new):
            body["metadata"]["name"] = f"others{index}.stable.example.com"
            body["spec"]["names"] = {"plural": f"others{index}", "kind": f"Other{index}", "shortNames": ["ot"]}
        await asyncio.gather(*(api.json("POST", path, body, status=201) for body in new))
        accepted = {}
        async with api.watch(path) as events:
            while len(accepted) < len(new):
                seen = (await events.next())["object"]
                for condition in seen["status"].get("conditions") or ():
                    if condition["type"] == "NamesAccepted":
                        accepted[seen["metadata"]["name"]] = condition["status"]
        assert sorted(accepted.values()) == ["False", "False", "False", "True"]

    with_api(test)
