"""Tests the flow schemas and priority levels of a new cluster, and changes of users to them."""

import pytest
import yaml

from k8sfromscratch.api.registry import find_kind
from k8sfromscratch.components.apiserver.bootstrap.flowcontrol import AUTOUPDATE, ensure_flow_control, reconcile
from k8sfromscratch.core.identity.access import UserInfo
from k8sfromscratch.provisioning.files import render
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi

pytestmark = pytest.mark.default_objects

GROUP = "/apis/flowcontrol.apiserver.k8s.io/v1"


def test_a_new_cluster_has_upstreams_schemas_and_levels(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        schemas = (await api.json("GET", f"{GROUP}/flowschemas", status=200))["items"]
        levels = (await api.json("GET", f"{GROUP}/prioritylevelconfigurations", status=200))["items"]
        assert {level["metadata"]["name"] for level in levels} == {
            "catch-all", "exempt", "global-default", "leader-election", "node-high", "system", "workload-high", "workload-low",
        }  # fmt: skip
        assert len(schemas) == 13
        assert {schema["spec"]["priorityLevelConfiguration"]["name"] for schema in schemas} == {
            level["metadata"]["name"] for level in levels
        }
        assert all(item["metadata"]["annotations"] == {AUTOUPDATE: "true"} for item in schemas + levels)
        before = api.server.feed.revision
        await ensure_flow_control(api.server)
        await api.server.feed.caught_up()
        assert api.server.feed.revision == before, "correct objects are not written again"

    with_api(test)


def test_the_administrator_of_a_provisioned_cluster_waits_in_no_queue(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        for obj in yaml.safe_load_all(render("manifests/administrators.yaml.j2")):
            await api.client.create(find_kind(obj["apiVersion"], obj["kind"]), obj)
        exempt = await api.json("GET", f"{GROUP}/prioritylevelconfigurations/exempt")
        for path in ("/api/v1/nodes", "/api/v1/namespaces/default/pods", "/version"):
            response = await api.request("GET", path, user=UserInfo("admin", ("kubeadm:cluster-admins",)))
            assert response.headers["X-Kubernetes-PF-PriorityLevel-UID"] == exempt["metadata"]["uid"]

    with_api(test)


def test_only_changes_of_suggested_objects_remain(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        for path, shares in (
            (f"{GROUP}/prioritylevelconfigurations/workload-low", 7),
            (f"{GROUP}/prioritylevelconfigurations/catch-all", 7),
        ):
            level = await api.json("GET", path)
            level["spec"]["limited"]["nominalConcurrencyShares"] = shares
            level["metadata"]["annotations"] = {AUTOUPDATE: "false"}
            await api.json("PUT", path, level, status=200)
        await api.server.feed.caught_up()
        await ensure_flow_control(api.server)
        for name, shares in (("workload-low", 7), ("catch-all", 5)):
            level = await api.json("GET", f"{GROUP}/prioritylevelconfigurations/{name}")
            assert level["spec"]["limited"]["nominalConcurrencyShares"] == shares

    with_api(test)


def existing(spec, annotation=None, generation=1):
    annotations = {} if annotation is None else {AUTOUPDATE: annotation}
    return {"metadata": {"name": "x", "annotations": annotations, "generation": generation}, "spec": spec}


@pytest.mark.parametrize(
    ("present", "mandatory", "spec", "annotation"),
    [
        (existing({"a": 1}, "true", 5), False, {"a": 2}, "true"),
        (existing({"a": 1}, None, 1), False, {"a": 2}, "true"),
        (existing({"a": 1}, None, 2), False, {"a": 1}, "false"),
        (existing({"a": 1}, "false", 2), True, {"a": 2}, "true"),
        (None, False, {"a": 2}, "true"),
    ],
)
def test_the_annotation_decides_whether_a_users_spec_remains(present, mandatory, spec, annotation):
    wanted = reconcile(present, "x", {"a": 2}, mandatory=mandatory)
    assert (wanted["spec"], wanted["metadata"]["annotations"]) == (spec, {AUTOUPDATE: annotation})
    assert reconcile(existing({"a": 1}, "false"), "x", {"a": 2}, mandatory=False) is None


def test_schemas_report_whether_their_level_exists(with_api: RunWithApi) -> None:
    async def test(api: Api) -> None:
        async def condition_becomes(name, status):
            async with api.watch(f"{GROUP}/flowschemas", fieldSelector=f"metadata.name={name}") as events:
                while True:
                    conditions = (await events.next())["object"].get("status", {}).get("conditions", [])
                    if [(each["type"], each["status"]) for each in conditions] == [("Dangling", status)]:
                        return conditions[0]

        await condition_becomes("exempt", "False")
        spec = {"priorityLevelConfiguration": {"name": "later"}}
        await api.json("POST", f"{GROUP}/flowschemas", {"metadata": {"name": "own"}, "spec": spec}, status=201)
        missing = await condition_becomes("own", "True")
        assert missing["reason"] == "NotFound" and missing["message"].endswith("but there is no such object")
        level = {
            "metadata": {"name": "later"},
            "spec": {"type": "Limited", "limited": {"limitResponse": {"type": "Reject"}}},
        }
        await api.json("POST", f"{GROUP}/prioritylevelconfigurations", level, status=201)
        assert (await condition_becomes("own", "False"))["reason"] == "Found"

    with_api(test)
