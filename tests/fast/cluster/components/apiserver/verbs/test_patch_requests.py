"""Tests the three types of PATCH requests, and patches that are rejected."""

import asyncio
from unittest.mock import Mock

import pytest

from k8sfromscratch.api.schema import decode
from k8sfromscratch.api.validation import pods
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
JSON = {"content-type": "application/json-patch+json"}
MERGE = {"content-type": "application/merge-patch+json"}
STRATEGIC = {"content-type": "application/strategic-merge-patch+json"}


def deployment():
    containers = [{"name": "web", "image": "nginx:1"}, {"name": "log", "image": "fluent"}]
    template = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": containers}}
    return {"metadata": {"name": "d"}, "spec": {"selector": {"matchLabels": {"app": "web"}}, "template": template}}


def test_each_type_of_patch_changes_the_object(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await api.json("POST", CONFIG_MAPS, api.config_map("a", k="1", l="2"))
        merged = await api.json("PATCH", f"{CONFIG_MAPS}/a", {"data": {"k": None, "m": "3"}}, headers=MERGE, status=200)
        assert merged["data"] == {"l": "2", "m": "3"}
        operations = [
            {"op": "test", "path": "/data/l", "value": "2"},
            {"op": "move", "from": "/data/l", "path": "/data/n"},
        ]
        assert (await api.json("PATCH", f"{CONFIG_MAPS}/a", operations, headers=JSON, status=200))["data"] == {
            "m": "3",
            "n": "2",
        }
        await api.json("POST", DEPLOYMENTS, deployment(), status=201)
        patch = {"spec": {"template": {"spec": {"containers": [{"name": "web", "image": "nginx:2"}]}}}}
        patched = await api.json("PATCH", f"{DEPLOYMENTS}/d", patch, headers=STRATEGIC, status=200)
        assert [(c["name"], c["image"]) for c in patched["spec"]["template"]["spec"]["containers"]] == [
            ("web", "nginx:2"),
            ("log", "fluent"),
        ]
        assert patched["metadata"]["generation"] == 2

    with_api(main)


def test_inapplicable_patches_change_nothing(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        created = await api.json("POST", CONFIG_MAPS, api.config_map("a", k="1"))
        failed = await api.json(
            "PATCH", f"{CONFIG_MAPS}/a", [{"op": "test", "path": "/data/k", "value": "2"}], headers=JSON, status=422
        )
        assert failed["reason"] == "Invalid"
        await api.json("PATCH", f"{CONFIG_MAPS}/a", [{"op": "remove", "path": "/data/x"}], headers=JSON, status=422)
        assert await api.json("GET", f"{CONFIG_MAPS}/a") == created

    with_api(main)


@pytest.mark.parametrize(
    ("headers", "body"),
    [
        (JSON, {}),
        (JSON, b"["),
        (MERGE, []),
        (MERGE, {"metadata": {"name": "b"}}),
        (MERGE, {"metadata": {"namespace": "other"}}),
        (STRATEGIC, {"data": {"$patch": "sideways"}}),
        (STRATEGIC, "text"),
    ],
)
def test_malformed_patches_are_bad_requests(with_api: RunWithApi, headers, body):
    async def main(api: Api) -> None:
        await api.json("POST", CONFIG_MAPS, api.config_map("a", k="1"))
        rejected = await api.json("PATCH", f"{CONFIG_MAPS}/a", body, headers=headers)
        assert rejected["code"] == 400, rejected

    with_api(main)


@pytest.mark.parametrize(
    ("headers", "body", "fields"),
    [
        (JSON, [{"op": "nonsense", "path": "/data"}], [None]),
        (JSON, [{"op": "add", "path": "data", "value": 1}], [None]),
        (JSON, [{"op": "replace", "path": "/data", "value": 5}], ["patch"]),
        (MERGE, {"data": 5}, ["patch"]),
        (MERGE, {"metadata": "x"}, ["patch"]),
        (MERGE, {"kind": "Secret"}, ["patch"]),
    ],
)
def test_patches_with_an_invalid_result_are_rejected(with_api: RunWithApi, headers, body, fields):
    async def main(api: Api) -> None:
        await api.json("POST", CONFIG_MAPS, api.config_map("a", k="1"))
        rejected = await api.json("PATCH", f"{CONFIG_MAPS}/a", body, headers=headers, status=422)
        assert [cause.get("field") for cause in rejected["details"]["causes"]] == fields

    with_api(main)


def test_patches_need_a_patch_media_type(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await api.json("POST", CONFIG_MAPS, api.config_map("a"))
        rejected = await api.json("PATCH", f"{CONFIG_MAPS}/a", {}, status=415)
        assert "application/strategic-merge-patch+json" in rejected["message"]
        await api.json("PATCH", f"{CONFIG_MAPS}/missing", {}, headers=MERGE, status=404)

    with_api(main)


def test_concurrent_patches_are_all_applied(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await api.json("POST", CONFIG_MAPS, api.config_map("a"))
        patches = [
            api.json("PATCH", f"{CONFIG_MAPS}/a", {"data": {f"k{index}": "v"}}, headers=MERGE, status=200)
            for index in range(30)
        ]
        await asyncio.gather(*patches)
        assert len((await api.json("GET", f"{CONFIG_MAPS}/a"))["data"]) == 30

    with_api(main)


def test_patches_with_an_old_resource_version_conflict(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        created = await api.json("POST", CONFIG_MAPS, api.config_map("a"))
        version = created["metadata"]["resourceVersion"]
        await api.json(
            "PATCH",
            f"{CONFIG_MAPS}/a",
            {"data": {"k": "1"}, "metadata": {"resourceVersion": version}},
            headers=MERGE,
            status=200,
        )
        await api.json(
            "PATCH",
            f"{CONFIG_MAPS}/a",
            {"data": {"k": "2"}, "metadata": {"resourceVersion": version}},
            headers=MERGE,
            status=409,
        )

    with_api(main)


def test_a_patch_checks_the_spec_only_if_it_changes(with_api: RunWithApi, monkeypatch: pytest.MonkeyPatch) -> None:
    async def main(api: Api) -> None:
        path = "/api/v1/namespaces/default/pods"
        spec = {"terminationGracePeriodSeconds": 1, "containers": [{"name": "c", "image": "i"}]}
        created = await api.json("POST", path, {"metadata": {"name": "p"}, "spec": spec}, status=201)
        check, validate = Mock(wraps=decode.check), Mock(wraps=pods.validate_pod_spec)
        monkeypatch.setattr(decode, "check", check)
        monkeypatch.setattr(pods, "validate_pod_spec", validate)
        labeled = await api.json("PATCH", f"{path}/p", {"metadata": {"labels": {"a": "b"}}}, headers=MERGE, status=200)
        assert (labeled["spec"], check.call_args.args[1]["spec"], validate.call_count) == (created["spec"], {}, 0)
        # In Python, True is equal to 1.
        await api.json(
            "PATCH", f"{path}/p", {"spec": {"terminationGracePeriodSeconds": True}}, headers=MERGE, status=422
        )

    with_api(main)
