"""Tests that the apiserver starts with any data in the store, serves all other objects, and reports failed tasks."""

import asyncio
from contextlib import asynccontextmanager
from typing import Any

import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.protocols.etcd.types import DeleteOp, PutOp
from k8sfromscratch.storage.interface import Unavailable
from tests.support.cluster.apiserver.fixtures import Api, ServeApi
from tests.support.faults.virtual import run_virtual

DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
WIDGETS = "/apis/example.com/v1/namespaces/default/widgets"
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
MERGE = {"content-type": "application/merge-patch+json"}


class Store:
    """A store in memory that several apiservers use one after another. Its reads can fail or hang."""

    def __init__(self, env: Env) -> None:
        self._inner = LocalStorage.memory(env)
        self.answers = asyncio.Event()
        self.answers.set()
        self.failing = False

    def __getattr__(self, name: str) -> Any:
        return getattr(self._inner, name)

    async def close(self) -> None:
        """Does nothing, because the next apiserver uses the store."""

    async def range(self, op: Any) -> Any:
        await self.answers.wait()
        if self.failing:
            raise Unavailable("no quorum")
        return await self._inner.range(op)


def widgets(name: str = "widgets") -> dict[str, Any]:
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    names = {"plural": name, "kind": name.capitalize()}
    spec = {
        "group": "example.com",
        "scope": "Namespaced",
        "names": names,
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
    }
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{name}.example.com"},
        "spec": spec,
    }


async def assert_healthy(api: Api) -> None:
    for path in ("/livez", "/readyz"):
        response = await api.request("GET", path, verbose="")
        assert response.status == 200, response.body


async def wait_for_status(api: Api, path: str, status: int) -> None:
    """Waits for this response, up to a minute of virtual time."""
    for _ in range(60):
        if (await api.request("GET", path)).status == status:
            return
        await asyncio.sleep(1)
    raise AssertionError(f"{path} never answered {status}")


async def wait_until_established(api: Api, name: str) -> None:
    await wait_for_status(api, f"/apis/example.com/v1/{name}", 200)


@pytest.mark.parametrize("conditions", [[{"status": "True"}], [{}], [{"type": "Established"}]])
def test_a_definition_with_odd_conditions_works_and_can_be_deleted(
    api_server: ServeApi, conditions: list[dict[str, str]]
) -> None:
    async def main(env: Env) -> None:
        store = Store(env)
        async with api_server(env, store) as api:
            await api.json("POST", DEFINITIONS, widgets(), status=201)
            await wait_until_established(api, "widgets")
            await api.json(
                "PATCH",
                f"{DEFINITIONS}/widgets.example.com/status",
                {"status": {"conditions": conditions}},
                headers=MERGE,
                status=200,
            )
            await wait_until_established(api, "widgets")
        async with api_server(env, store) as api:
            await assert_healthy(api)
            await wait_until_established(api, "widgets")
            await api.json(
                "POST",
                WIDGETS,
                {"apiVersion": "example.com/v1", "kind": "Widgets", "metadata": {"name": "a"}},
                status=201,
            )
            await api.json("DELETE", f"{DEFINITIONS}/widgets.example.com", status=200)
            await wait_for_status(api, f"{DEFINITIONS}/widgets.example.com", 404)
            await assert_healthy(api)

    run_virtual(main)


@pytest.mark.parametrize("value", [b"no JSON", b"[]", b"{}", b'{"apiVersion":"v1","kind":"ConfigMap","metadata":null}'])
@pytest.mark.parametrize("restart", [False, True])
def test_an_invalid_stored_value_affects_only_its_kind(api_server: ServeApi, value: bytes, restart: bool) -> None:
    async def main(env: Env) -> None:
        store, key = Store(env), b"/registry/configmaps/default/broken"

        @asynccontextmanager
        async def written():
            if restart:
                await store.txn([], [PutOp(key, value)])
            async with api_server(env, store) as api:
                if not restart:
                    await store.txn([], [PutOp(key, value)])
                yield api

        async with written() as api:
            await assert_healthy(api)
            await api.json("POST", CONFIG_MAPS, api.config_map("good"), status=201)
            await api.json("GET", f"{CONFIG_MAPS}/good", status=200)
            await api.json("GET", "/api/v1/namespaces/kube-system/configmaps", status=200)
            for path in (f"{CONFIG_MAPS}/broken", CONFIG_MAPS, "/api/v1/configmaps"):
                assert "default/broken" in (await api.json("GET", path, status=500))["message"]
            await store.txn([], [DeleteOp(key)])
            assert [item["metadata"]["name"] for item in (await api.json("GET", CONFIG_MAPS, status=200))["items"]] == [
                "good"
            ]

    run_virtual(main)


def test_an_invalid_definition_does_not_affect_others(api_server: ServeApi) -> None:
    async def main(env: Env) -> None:
        store = Store(env)
        broken = b"""{"apiVersion":"apiextensions.k8s.io/v1","kind":"CustomResourceDefinition","metadata":{"name":"a.example.com"},
            "spec":{"group":"example.com"},"status":{"conditions":[{"type":"Established","status":"True"}]}}"""
        await store.txn([], [PutOp(b"/registry/apiextensions.k8s.io/customresourcedefinitions/a.example.com", broken)])
        async with api_server(env, store) as api:
            await api.json("POST", DEFINITIONS, widgets(), status=201)
            await wait_until_established(api, "widgets")
            await assert_healthy(api)

    run_virtual(main)


def test_a_failed_feed_is_reported_and_restarted(api_server: ServeApi, monkeypatch: pytest.MonkeyPatch) -> None:
    async def main(env: Env) -> None:
        async with api_server(env) as api:
            with monkeypatch.context() as patched:
                patched.setattr(api.server.feed, "_apply", None)  # the next events cause a TypeError
                await api.json("POST", CONFIG_MAPS, api.config_map("a"), status=201)
                await asyncio.sleep(0.1)
            for path in ("/livez", "/readyz"):
                response = await api.request("GET", path)
                assert response.status == 500 and b"kube-apiserver: feed ended: TypeError" in response.body
            await asyncio.sleep(10)
            await assert_healthy(api)
            await api.json("GET", f"{CONFIG_MAPS}/a", status=200)

    run_virtual(main)


@pytest.mark.parametrize("how", ["fails", "hangs"])
def test_the_apiserver_is_not_ready_without_a_quorum(api_server: ServeApi, how: str) -> None:
    async def main(env: Env) -> None:
        store = Store(env)
        async with api_server(env, store) as api:
            await assert_healthy(api)
            store.failing = how == "fails"
            if how == "hangs":
                store.answers.clear()
            for _ in range(10):
                response = await api.request("GET", "/readyz")
                assert response.status == 500 and b"[-]etcd-readiness failed" in response.body
                await asyncio.sleep(1)
            assert (await api.request("GET", "/livez")).status == 200, "a restart would not help"
            store.failing = False
            store.answers.set()
            await assert_healthy(api)

    run_virtual(main)
