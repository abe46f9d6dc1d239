"""No writer can fill etcd: the apiserver compacts early and rejects its writes, while others can write and delete."""

import asyncio
import itertools
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Any

import pytest

from k8sfromscratch.api.registry import EVENTS
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Response
from k8sfromscratch.components.apiserver.store import heavy_writers
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core import heavy_writer
from k8sfromscratch.core.identity.access import UserInfo
from k8sfromscratch.core.protocols.etcd.types import DeleteOp, PutOp, RangeOp
from k8sfromscratch.provisioning.check.decisions.store import judge_writers
from tests.support.cluster.apiserver.fixtures import Api, serving
from tests.support.cluster.apiserver.space import (
    CORE,
    LARGE,
    MAPS,
    MERGE,
    NEIGHBOR,
    TENANT,
    build_map,
    patch_label,
    require_room,
)
from tests.support.faults.virtual import run_virtual

QUOTA_BYTES = 1_500_000
WRITES = 45
"""Enough large writes to fill the quota one and a half times."""
PODS = f"{CORE}/pods"
CONTROLLER = UserInfo("system:serviceaccount:kube-system:replicaset-controller", ("system:masters",))

Load = Callable[[Api, int], Awaitable[Response]]


def build_pod(name: str, **spec: Any) -> dict[str, Any]:
    containers = [{"name": "c", "image": "i"}]
    return {"metadata": {"name": name, "annotations": {"a": LARGE}}, "spec": {"containers": containers, **spec}}


@asynccontextmanager
async def serve(env: Env, count: int = 1) -> AsyncIterator[Sequence[Api]]:
    """Yields apiservers that share a small store. It has a large ConfigMap and a large pod, both named `large`."""
    storage = LocalStorage.memory(env, QUOTA_BYTES)
    async with AsyncExitStack() as stack:
        apis = [await stack.enter_async_context(serving(env, storage, is_bare=True)) for _ in range(count)]
        await apis[0].json("POST", f"{CORE}/serviceaccounts", {"metadata": {"name": "default"}}, status=201)
        await apis[0].json("POST", MAPS, build_map("large"), status=201)
        await apis[0].json("POST", PODS, build_pod("large", nodeName="n"), status=201)
        await asyncio.sleep(1)
        yield apis


def patch_as_another_account(api: Api, number: int) -> Awaitable[Response]:
    return patch_label(api, number, UserInfo(f"system:serviceaccount:default:a{number}", ("system:masters",)))


def patch_status(api: Api, number: int) -> Awaitable[Response]:
    return api.request(
        "PATCH", f"{PODS}/large/status", {"status": {"message": str(number)}}, user=TENANT, headers=MERGE
    )


def put_event(api: Api, number: int) -> Awaitable[Response]:
    event = {"metadata": {"name": "e"}, "involvedObject": {"namespace": "default"}, "message": LARGE, "count": number}
    return api.request("PUT", f"{CORE}/events/e", event, user=TENANT)


def shorten_grace_period(api: Api, number: int) -> Awaitable[Response]:
    return api.request("DELETE", f"{PODS}/large", user=TENANT, gracePeriodSeconds=str(10_000 - number))


def create(api: Api, number: int, user: UserInfo = TENANT, **metadata: Any) -> Awaitable[Response]:
    return api.request("POST", MAPS, build_map(f"m{number}", **metadata), user=user)


async def create_and_delete(api: Api, number: int) -> Response:
    response = await create(api, number)
    if response.status == 201:
        await api.json("DELETE", f"{MAPS}/m{number}", user=TENANT, status=200)
    return response


async def fill(api: Api, load: Load = create) -> int:
    """Writes until the first rejection, which must be a 429. Returns the number of writes before it."""
    for number in range(WRITES):
        response = await load(api, number)
        if response.status >= 300:
            assert (response.status, response.headers.get("Retry-After")) == (429, "1"), response.body
            return number
    raise AssertionError("no write was rejected")


@pytest.mark.parametrize(
    "load", [patch_label, patch_as_another_account, patch_status, put_event, shorten_grace_period, create_and_delete]
)
def test_a_writer_of_history_must_wait_and_others_need_not(load: Load) -> None:
    async def main(env: Env) -> None:
        async with serve(env) as (api,):
            count = await fill(api, load)
            await api.json("POST", MAPS, build_map("other"), user=NEIGHBOR, status=201)
            await asyncio.sleep(5)
            assert (await load(api, count)).status < 300

    run_virtual(main)


def test_a_writer_cannot_store_data_in_the_steps_of_deletions() -> None:
    finalizers = [f"example.com/{number}" for number in range(8)]

    async def main(env: Env) -> None:
        async with serve(env) as (api,):
            names = [f"small-{number}" for number in range(50)]
            for name in names:
                await api.json("POST", MAPS, build_map(name, "", finalizers=finalizers), user=TENANT, status=201)
                await api.json("DELETE", f"{MAPS}/{name}", user=TENANT, status=200)
            await fill(api)
            for name, step in itertools.product(names, range(1, len(finalizers))):
                patch = {"metadata": {"finalizers": finalizers[step:]}, "data": {"a": "x" * 950 * step}}
                response = await api.request("PATCH", f"{MAPS}/{name}", patch, user=TENANT, headers=MERGE)
                if response.status != 200:
                    break
            assert response.status == 429
            await require_room(api)
            patch = {"metadata": {"finalizers": finalizers[1:]}}
            await api.json("PATCH", f"{MAPS}/{names[-1]}", patch, user=TENANT, headers=MERGE, status=200)

    run_virtual(main)


def test_several_apiservers_compact_early_and_their_watches_continue() -> None:
    async def main(env: Env) -> None:
        async with serve(env, 3) as apis:
            revision = (await apis[0].json("GET", f"{MAPS}/large"))["metadata"]["resourceVersion"]
            statuses = Counter[int]()
            async with apis[2].watch(MAPS, resourceVersion=revision, fieldSelector="metadata.name=large") as events:
                while statuses[200] < WRITES and (number := statuses.total()) < 10 * WRITES:
                    response = await patch_label(apis[number % 2], number)
                    statuses[response.status] += 1
                    if response.status == 429:
                        await require_room(apis[2], f"small-{number}")
                        await asyncio.sleep(0.5)
                assert statuses.keys() == {200, 429}
                assert await events.take(WRITES) == [("MODIFIED", "large")] * WRITES

    run_virtual(main)


def test_a_store_with_room_keeps_its_history_and_reports_no_writer() -> None:
    async def main(env: Env) -> None:
        async with serve(env) as (api,):
            await patch_label(api, 0)
            await asyncio.sleep(3 * heavy_writers.PERIOD_S)
            await api.storage.range(RangeOp(b"a", revision=1))
            assert (await api.json("GET", "/api/v1/events"))["items"] == []

    run_virtual(main)


def test_a_writer_of_new_objects_is_stopped_until_it_deletes_some() -> None:
    async def main(env: Env) -> None:
        async with serve(env) as (api,):
            count = await fill(api)
            assert count * len(LARGE) > 0.6 * QUOTA_BYTES
            await asyncio.sleep(60)
            assert (await create(api, count)).status == 429
            await api.json("POST", MAPS, build_map("other"), user=NEIGHBOR, status=201)
            for number in range(3):
                await api.json("DELETE", f"{MAPS}/m{number}", user=TENANT, status=200)
            await create(api, count)
            await asyncio.sleep(2)
            assert (await create(api, count + 1)).status == 201

    run_virtual(main)


def test_a_controller_that_fills_one_namespace_still_writes_to_others() -> None:
    async def main(env: Env) -> None:
        async with serve(env) as (api,):
            await fill(api, lambda api, number: create(api, number, CONTROLLER))
            await api.json(
                "POST", "/api/v1/namespaces/kube-public/configmaps", build_map("a"), user=CONTROLLER, status=201
            )

    run_virtual(main)


def test_a_stopped_writer_can_delete_objects_whose_marks_together_exceed_the_quota() -> None:
    async def main(env: Env) -> None:
        async with serve(env) as (api,):
            count = await fill(api, lambda api, number: create(api, number, finalizers=["a/a", "a/b"]))
            await api.json("DELETE", MAPS, user=TENANT, status=200)
            await require_room(api)
            for finalizers, number in itertools.product((["a/a"], []), range(count)):
                patch = {"metadata": {"finalizers": finalizers}}
                await api.json("PATCH", f"{MAPS}/m{number}", patch, user=TENANT, headers=MERGE, status=200)
            assert len((await api.json("GET", MAPS))["items"]) == 1

    run_virtual(main)


def test_the_removal_of_a_finalizer_cannot_add_data() -> None:
    async def grow(api: Api, number: int) -> Response:
        await api.json("POST", MAPS, build_map(f"m{number}", "", finalizers=["a/a", "a/b"]), status=201)
        await api.json("DELETE", f"{MAPS}/m{number}", status=200)
        patch = build_map(f"m{number}", finalizers=["a/a"])
        return await api.request("PATCH", f"{MAPS}/m{number}", patch, user=TENANT, headers=MERGE)

    async def main(env: Env) -> None:
        async with serve(env) as (api,):
            await fill(api, grow)

    run_virtual(main)


def test_a_deletion_waits_for_the_end_of_an_alarm_that_history_has_caused() -> None:
    async def main(env: Env) -> None:
        async with serve(env) as (api,):
            await api.storage.txn([], [PutOp(b"foreign", b"x" * QUOTA_BYTES)])
            await api.storage.txn([], [DeleteOp(b"foreign")])
            assert (await api.json("DELETE", f"{PODS}/large", status=200))["metadata"]["deletionTimestamp"]
            await require_room(api)

    run_virtual(main)


def test_the_room_that_another_program_frees_becomes_available() -> None:
    async def main(env: Env) -> None:
        async with serve(env) as (api,):
            await api.storage.txn([], [PutOp(b"foreign", b"x" * int(0.86 * QUOTA_BYTES))])
            await api.server.space.wait_for_upkeep()
            await api.storage.txn([], [DeleteOp(b"foreign")])
            await asyncio.sleep(10)
            assert (await create(api, 0)).status == 429
            await asyncio.sleep(2)
            assert (await create(api, 0)).status == 201

    run_virtual(main)


def test_a_store_that_is_full_of_objects_removes_all_that_need_no_mark() -> None:
    async def main(env: Env) -> None:
        async with serve(env) as (api,):
            await api.json("POST", PODS, build_pod("pending"), status=201)
            await api.storage.txn([], [PutOp(b"foreign", b"x" * QUOTA_BYTES)])
            assert "--force" in (await api.json("DELETE", f"{PODS}/large", status=500))["message"]
            await api.json("DELETE", f"{PODS}/large", gracePeriodSeconds="0", status=200)
            await api.json("POST", f"{PODS}/pending/eviction", {"metadata": {"name": "pending"}}, status=201)
            await api.json("DELETE", f"{MAPS}/large", status=200)
            assert (await api.json("GET", PODS))["items"] == []

    run_virtual(main)


def test_the_check_names_the_user_and_the_object_that_write_most() -> None:
    async def main(env: Env) -> None:
        async with serve(env) as (api,):
            await fill(api, patch_label)
            await api.json("POST", MAPS, build_map("other", "x"), user=TENANT)
            await api.json("POST", MAPS, build_map("of-the-neighbor"), user=NEIGHBOR, status=201)
            await asyncio.sleep(heavy_writers.PERIOD_S)
            events = await api.client.list(EVENTS, heavy_writer.NAMESPACE, field_selector=heavy_writer.SELECTOR)
            (finding,) = judge_writers(events["items"], env.clock.now().timestamp())
            assert "user tenant " in finding.cause and "configmaps default/large" in finding.cause

    run_virtual(main)
