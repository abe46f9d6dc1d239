"""Fixtures that define and serve CronTabs, the custom resource in upstream's examples."""

from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from k8sfromscratch.api.objects import Object
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi

DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
NAME = "crontabs.stable.example.com"
CRONTABS = "/apis/stable.example.com/v1/namespaces/default/crontabs"


_SPEC: Object = {
    "type": "object",
    "properties": {
        "cronSpec": {"type": "string"},
        "image": {"type": "string", "default": "busybox"},
        "replicas": {"type": "integer", "minimum": 1, "maximum": 10},
        "ports": {
            "type": "array",
            "x-kubernetes-list-type": "map",
            "x-kubernetes-list-map-keys": ["name"],
            "items": {
                "type": "object",
                "required": ["name"],
                "properties": {"name": {"type": "string"}, "port": {"x-kubernetes-int-or-string": True}},
            },
        },
        "free": {"type": "object", "x-kubernetes-preserve-unknown-fields": True},
    },
}
_STATUS: Object = {
    "type": "object",
    "properties": {"replicas": {"type": "integer"}, "labelSelector": {"type": "string"}, "phase": {"type": "string"}},
}


def _definition(**version: Any) -> Object:
    """Defines CronTabs of stable.example.com/v1. `version` contains additional fields of the version."""
    schema = {"openAPIV3Schema": {"type": "object", "properties": {"spec": _SPEC, "status": _STATUS}}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": NAME},
        "spec": {
            "group": "stable.example.com",
            "scope": "Namespaced",
            "names": {"plural": "crontabs", "kind": "CronTab", "shortNames": ["ct"], "categories": ["all"]},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema, **version}],
        },
    }


async def _establish(api: Api, definition: Object) -> Object:
    """Creates the definition and waits until it is established."""
    await api.json("POST", DEFINITIONS, definition, status=201)
    async with api.watch(DEFINITIONS, fieldSelector=f"metadata.name={definition['metadata']['name']}") as events:
        while True:
            created = (await events.next())["object"]
            if any(
                one["type"] == "Established" and one["status"] == "True"
                for one in created["status"]["conditions"] or ()
            ):
                return created


@pytest.fixture
def definition() -> Callable[..., Object]:
    return _definition


@pytest.fixture
def establish() -> Callable[[Any, Object], Awaitable[Object]]:
    return _establish


@pytest.fixture
def with_crontabs(with_api: RunWithApi) -> Callable[..., None]:
    """Runs an async test with an apiserver that serves CronTabs."""

    def run(test: Callable[[Any], Awaitable[None]], **version: Any) -> None:
        async def main(api: Api) -> None:
            await _establish(api, _definition(**version))
            await test(api)

        with_api(main)

    return run


@pytest.fixture
def crontab() -> Callable[..., Object]:
    def make(name: str = "a", /, **spec: Any) -> Object:
        return {"apiVersion": "stable.example.com/v1", "kind": "CronTab", "metadata": {"name": name}, "spec": spec}

    return make
