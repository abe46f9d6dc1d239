"""Tests that the apiserver works and restarts with unusual but valid values in all fields.

full_objects.yaml ─► one field changed (`tests.support.faults.odd_values`) ─► stored if it is valid ─► checked ─► restart
                  ─► checked, deleted ─► the next change

The test uses the kinds that the apiserver reads itself. Their schemas define the fields. Fields without any valid value
must be in the list below or be set in a full object.

Some definitions contain themselves. By default, their fields are tested at one place. `make soak` sets
`KFS_ODD_VALUES=all`, which tests them at all places in the full objects.
"""

import asyncio
import logging
import os

import orjson
import pytest
import yaml

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import RESOURCES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.schema.decode import field_schema
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from tests.support.cluster.apiserver.fixtures import Api, ServeApi
from tests.support.faults.odd_values import FULL_OBJECTS, MISSING, Change, changes
from tests.support.faults.virtual import run_virtual

pytestmark = pytest.mark.default_objects

FULL: list[Object] = yaml.safe_load(FULL_OBJECTS.read_text())
KINDS = {resource.kind: resource for resource in RESOURCES if resource.kind in {obj["kind"] for obj in FULL}}
EVERY_PLACE = os.environ.get("KFS_ODD_VALUES") == "all"

_NOT_CHANGED = {
    ("apiVersion",),
    ("kind",),
    ("metadata",),
    *(("metadata", name) for name in ("name", "namespace", "uid", "resourceVersion")),
}
_NEW_EACH_TIME = ("uid", "resourceVersion", "creationTimestamp", "managedFields")
_TABLE = {"accept": "application/json;as=Table;g=meta.k8s.io;v=v1"}


class Trial:
    """The changes of a kind. Records which of them were stored."""

    def __init__(self, resource: Resource) -> None:
        self._resource = resource
        self._tested: set[tuple[tuple[str, ...], str]] = set()
        self._restarted_on: set[bytes] = set()
        """The objects that were stored at each restart. Many changes result in the same object."""
        fulls = [obj for obj in FULL if obj["kind"] == resource.kind]
        self.changes = [
            (change, full)
            for full in fulls
            for change in changes(field_schema(resource), full)
            if change.path not in _NOT_CHANGED
        ]
        self.valid = {
            change.field for change, full in self.changes if change.value is MISSING and change.apply(full) != full
        }

    async def store(self, api: Api, change: Change, obj: Object) -> bool:
        """Stores the changed object.

        Returns False if it is invalid, or if the apiserver was already restarted with an equal one.
        """
        tested = (change.field, repr(change.value))
        if tested in self._tested and not EVERY_PLACE:
            return False
        stored = await self._written(api, obj)
        if stored is None:
            return False
        self._tested.add(tested)
        self.valid.add(change.field)
        metadata = {name: value for name, value in stored["metadata"].items() if name not in _NEW_EACH_TIME}
        form = orjson.dumps({**stored, "metadata": metadata}, option=orjson.OPT_SORT_KEYS)
        if form in self._restarted_on:
            await self._delete(api, obj)
            return False
        self._restarted_on.add(form)
        await assert_healthy(api)
        return True

    async def _written(self, api: Api, obj: Object) -> Object | None:
        """Returns the stored object, or None if it or its status is invalid."""
        collection, path = self._paths(obj)
        response = await api.request("POST", collection, obj)
        assert response.status in (201, 400, 422), response.body
        if response.status != 201:
            return None
        if "status" in obj:
            for _ in range(3):  # the apiserver's controllers also write the status of a new object
                version = (await api.json("GET", path, status=200))["metadata"]["resourceVersion"]
                body = {**obj, "metadata": {**obj["metadata"], "resourceVersion": version}}
                response = await api.request("PUT", f"{path}/status", body)
                if response.status != 409:
                    break
            assert response.status in (200, 400, 422), response.body
            if response.status != 200:
                await self._delete(api, obj)
                return None
        return orjson.loads(response.body)

    async def check(self, api: Api, obj: Object) -> None:
        """Checks that the object can be read, listed, watched and deleted, and that the apiserver still works."""
        collection, path = self._paths(obj)
        await assert_healthy(api)
        for target, headers in ((path, {}), (collection, {}), (collection, _TABLE), ("/apis", {})):
            await api.json("GET", target, headers=headers, status=200)
        response = await api.request("POST", "/api/v1/namespaces/default/configmaps", api.config_map("a"), dryRun="All")
        assert response.status == 201 or b"failed calling webhook" in response.body, response.body
        async with api.watch(collection, fieldSelector=f"metadata.name={obj['metadata']['name']}") as events:
            assert (await events.next())["type"] == "ADDED"
            await self._delete(api, obj)
            while (await events.next())["type"] != "DELETED":
                pass

    async def _delete(self, api: Api, obj: Object) -> None:
        path = self._paths(obj)[1]
        await api.json("DELETE", path, status=200)
        for _ in range(60):
            if (await api.request("GET", path)).status == 404:
                return
            await asyncio.sleep(1)  # in virtual time
        raise AssertionError("the object is still there a minute after it was deleted")

    def _paths(self, obj: Object) -> tuple[str, str]:
        namespace = obj["metadata"].get("namespace", "")
        return self._resource.path(namespace), self._resource.path(namespace, obj["metadata"]["name"])


async def assert_healthy(api: Api) -> None:
    await asyncio.sleep(1)  # in virtual time: by then, the controllers have processed the object
    for path in ("/livez", "/readyz"):
        response = await api.request("GET", path, verbose="")
        assert response.status == 200, response.body


@pytest.mark.parametrize("full", FULL, ids=[obj["kind"] for obj in FULL])
def test_full_objects_are_valid(api_server: ServeApi, full: Object) -> None:
    async def main(env: Env) -> None:
        async with api_server(env) as api:
            assert await Trial(KINDS[full["kind"]])._written(api, full)

    run_virtual(main)


@pytest.mark.parametrize("kind", KINDS)
def test_the_apiserver_works_and_restarts_with_odd_values_in_every_field(
    api_server: ServeApi, caplog: pytest.LogCaptureFixture, kind: str
) -> None:
    trial, faults = Trial(KINDS[kind]), list[str]()

    async def main(env: Env) -> None:
        store, remaining, stored = LocalStorage.memory(env), iter(trial.changes), None
        while True:
            async with api_server(env, store) as api:
                try:
                    if stored is not None:
                        await trial.check(api, stored)
                    for change, full in remaining:
                        stored = change.apply(full)
                        if await trial.store(api, change, stored):
                            break
                    else:
                        return
                    assert not _errors(caplog)
                except AssertionError as error:
                    faults.append(f"{change}: {error}")
                    caplog.clear()
                    store, stored = LocalStorage.memory(env), None

    run_virtual(main)
    assert not faults
    assert not _errors(caplog)
    assert {change.field for change, _ in trial.changes} <= trial.valid


def _errors(caplog: pytest.LogCaptureFixture) -> list[str]:
    return [record.getMessage() for record in caplog.records if record.levelno >= logging.ERROR or record.exc_info]
