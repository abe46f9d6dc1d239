"""Tests all subresources with each type of patch, also with patches that contain another kind."""

from typing import Any

import pytest

from tests.support.cluster.apiserver.fixtures import Api, RunWithApi

DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
PODS = "/api/v1/namespaces/default/pods"
JSON, MERGE, STRATEGIC = (f"application/{name}+json" for name in ("json-patch", "merge-patch", "strategic-merge-patch"))
APPLY = "application/apply-patch+yaml"


@pytest.fixture
def objects(with_api: RunWithApi):
    """Runs a test with a Deployment `d` and a Pod `p`."""

    def run(test):
        async def main(api: Api) -> None:
            template = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "c", "image": "i"}]}}
            spec = {"selector": {"matchLabels": {"a": "b"}}, "template": template}
            await api.json("POST", DEPLOYMENTS, {"metadata": {"name": "d"}, "spec": spec}, status=201)
            await api.json("POST", PODS, {"metadata": {"name": "p"}, "spec": template["spec"]}, status=201)
            await test(api)

        with_api(main)

    return run


CONDITION = {"type": "Ready", "status": "True"}
CASES: dict[str, Any] = {
    "scale": (f"{DEPLOYMENTS}/d/scale", "autoscaling/v1", "Scale", {"spec": {"replicas": 4}}),
    "status": (f"{DEPLOYMENTS}/d/status", "apps/v1", "Deployment", {"status": {"observedGeneration": 4}}),
    "pod status": (f"{PODS}/p/status", "v1", "Pod", {"status": {"conditions": [CONDITION]}}),
    "ephemeralcontainers": (
        f"{PODS}/p/ephemeralcontainers",
        "v1",
        "Pod",
        {"spec": {"ephemeralContainers": [{"name": "e", "image": "i"}]}},
    ),
}


def contains(actual, sent):
    if isinstance(sent, dict):
        return all(contains(actual[key], value) for key, value in sent.items())
    if isinstance(sent, list):
        return all(contains(actual_item, sent_item) for actual_item, sent_item in zip(actual, sent, strict=True))
    return actual == sent


@pytest.mark.parametrize("media_type", [JSON, MERGE, STRATEGIC, APPLY])
@pytest.mark.parametrize("case", CASES)
def test_subresources_accept_each_type_of_patch(objects, case, media_type):
    path, api_version, kind, change = CASES[case]
    ((part, fields),) = change.items()
    patch = {"apiVersion": api_version, "kind": kind, **change}
    operations = [{"op": "add", "path": f"/{part}/{name}", "value": value} for name, value in fields.items()]

    async def main(api: Api) -> None:
        query = {"fieldManager": "m", "force": "true"} if media_type == APPLY else {}
        body = operations if media_type == JSON else patch
        actual = await api.json("PATCH", path, body, headers={"content-type": media_type}, status=200, **query)
        assert (actual["apiVersion"], actual["kind"]) == (api_version, kind)
        assert contains(actual, change)

    objects(main)


@pytest.mark.parametrize("case", CASES)
def test_only_strategic_patches_can_contain_another_kind(objects, case):
    """Ansible's k8s_scale sends the Deployment's kind to /scale."""
    path, api_version, kind, change = CASES[case]

    async def main(api: Api) -> None:
        for stated in ({"kind": "StatefulSet"}, {"apiVersion": "apps/v1", "kind": "ReplicaSet"}):
            headers = {"content-type": STRATEGIC}
            actual = await api.json("PATCH", path, {**stated, **change}, headers=headers, status=200)
            assert (actual["apiVersion"], actual["kind"]) == (api_version, kind)
            assert contains(actual, change)
            await api.json("PATCH", path, {**stated, **change}, headers={"content-type": MERGE}, status=422)
            operations = [{"op": "replace", "path": f"/{name}", "value": value} for name, value in stated.items()]
            await api.json("PATCH", path, operations, headers={"content-type": JSON}, status=422)
            query = {"fieldManager": "m", "force": "true"}
            headers = {"content-type": APPLY}
            await api.json("PATCH", path, {**stated, **change}, headers=headers, status=400, **query)
            await api.json("PUT", path, {**stated, **change}, status=400)

    objects(main)


def test_applying_a_scale_makes_the_client_the_owner_of_the_replicas(objects):
    async def main(api: Api) -> None:
        scale = {"apiVersion": "autoscaling/v1", "kind": "Scale", "spec": {"replicas": 4}}
        headers = {"content-type": APPLY}
        await api.json("PATCH", f"{DEPLOYMENTS}/d/scale", scale, headers=headers, fieldManager="a", status=409)
        await api.json(
            "PATCH", f"{DEPLOYMENTS}/d/scale", scale, headers=headers, fieldManager="a", force="true", status=200
        )
        entries = (await api.json("GET", f"{DEPLOYMENTS}/d"))["metadata"]["managedFields"]
        (owner,) = [entry for entry in entries if entry["manager"] == "a"]
        assert (owner["operation"], owner["subresource"]) == ("Apply", "scale")
        assert owner["fieldsV1"] == {"f:spec": {"f:replicas": {}}}

    objects(main)


@pytest.mark.parametrize(("version", "status"), [("abc", 201), ("", 201), ("0", 201), ("-1", 201), ("7", 400)])
def test_creation_ignores_a_resource_version_that_is_no_number(with_api: RunWithApi, version, status):
    async def main(api: Api) -> None:
        sent = api.config_map("a")
        sent["metadata"]["resourceVersion"] = version
        created = await api.json("POST", "/api/v1/namespaces/default/configmaps", sent, status=status)
        assert created["metadata"].get("resourceVersion") != version

    with_api(main)


@pytest.mark.parametrize("version", ["v1", "v2"])
def test_each_version_of_a_kind_can_be_applied(with_api: RunWithApi, version):
    async def main(api: Api) -> None:
        path = f"/apis/autoscaling/{version}/namespaces/default/horizontalpodautoscalers/h"
        target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "d"}
        for count, status in ((3, 201), (4, 200)):
            sent = {
                "apiVersion": f"autoscaling/{version}",
                "kind": "HorizontalPodAutoscaler",
                "spec": {"maxReplicas": count, "scaleTargetRef": target},
            }
            headers = {"content-type": APPLY}
            actual = await api.json("PATCH", path, sent, headers=headers, fieldManager="m", status=status)
            assert (actual["apiVersion"], actual["spec"]["maxReplicas"]) == (f"autoscaling/{version}", count)

    with_api(main)
