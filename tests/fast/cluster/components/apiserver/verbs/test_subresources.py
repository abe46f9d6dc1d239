"""Tests the subresources for scaling, binding, eviction, ephemeral containers and approval."""

import asyncio

import pytest

from k8sfromscratch.components.apiserver.verbs.deletes import Deletes
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi

PODS = "/api/v1/namespaces/default/pods"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
BUDGETS = "/apis/policy/v1/namespaces/default/poddisruptionbudgets"
MERGE = {"content-type": "application/merge-patch+json"}


def pod(name="p", **spec):
    return {
        "metadata": {"name": name, "labels": {"app": "web"}},
        "spec": {"containers": [{"name": "c", "image": "i"}], **spec},
    }


async def make_deployment(api: Api) -> None:
    template = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "c", "image": "i"}]}}
    selector = {
        "matchLabels": {"app": "web"},
        "matchExpressions": [{"key": "tier", "operator": "NotIn", "values": ["b", "a"]}],
    }
    template["metadata"]["labels"]["tier"] = "front"
    await api.json(
        "POST",
        DEPLOYMENTS,
        {"metadata": {"name": "d"}, "spec": {"replicas": 2, "selector": selector, "template": template}},
        status=201,
    )


def test_the_scale_subresource_changes_the_replicas(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await make_deployment(api)
        scale = await api.json("GET", f"{DEPLOYMENTS}/d/scale", status=200)
        assert (scale["kind"], scale["apiVersion"]) == ("Scale", "autoscaling/v1")
        assert scale["spec"] == {"replicas": 2}
        assert scale["status"]["selector"] == "app=web,tier notin (a,b)"
        table = await api.json(
            "GET",
            f"{DEPLOYMENTS}/d/scale",
            headers={"accept": "application/json;as=Table;v=v1;g=meta.k8s.io"},
            status=200,
        )
        assert [column["name"] for column in table["columnDefinitions"]] == ["Name", "Desired", "Available", "Age"]
        assert table["rows"][0]["cells"][:3] == ["d", 2, 0]
        scale["spec"]["replicas"] = 5
        assert (await api.json("PUT", f"{DEPLOYMENTS}/d/scale", scale, status=200))["spec"]["replicas"] == 5
        changed = await api.json("GET", f"{DEPLOYMENTS}/d")
        assert (changed["spec"]["replicas"], changed["metadata"]["generation"]) == (5, 2)
        await api.json("PUT", f"{DEPLOYMENTS}/d/scale", scale, status=409)
        assert (
            await api.json("PATCH", f"{DEPLOYMENTS}/d/scale", {"spec": {"replicas": 0}}, headers=MERGE, status=200)
        )["spec"]["replicas"] == 0
        rejected = await api.json(
            "PATCH", f"{DEPLOYMENTS}/d/scale", {"spec": {"replicas": -1}}, headers=MERGE, status=422
        )
        assert rejected["details"]["causes"][0]["field"] == "spec.replicas"
        await api.json("GET", "/api/v1/namespaces/default/configmaps/a/scale", status=404)

    with_api(main)


def test_a_pod_can_be_bound_once(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await api.json("POST", PODS, pod())
        answer = await api.json(
            "POST",
            f"{PODS}/p/binding",
            {"target": {"kind": "Node", "name": "n1"}, "metadata": {"annotations": {"a": "b"}}},
            status=201,
        )
        assert answer["status"] == "Success"
        bound = await api.json("GET", f"{PODS}/p")
        assert bound["spec"]["nodeName"] == "n1"
        assert bound["metadata"]["annotations"] == {"a": "b"}
        assert [(c["type"], c["status"]) for c in bound["status"]["conditions"]] == [("PodScheduled", "True")]
        rejected = await api.json("POST", f"{PODS}/p/binding", {"target": {"name": "n2"}}, status=409)
        assert 'is already assigned to node "n1"' in rejected["message"]
        await api.json("POST", PODS, pod("q"))
        await api.json(
            "POST",
            "/api/v1/namespaces/default/bindings",
            {"metadata": {"name": "q"}, "target": {"name": "n2"}},
            status=201,
        )
        assert (await api.json("GET", f"{PODS}/q"))["spec"]["nodeName"] == "n2"

    with_api(main)


def test_a_binding_removes_the_nomination(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        created = await api.json("POST", PODS, pod())
        created["status"]["nominatedNodeName"] = "n2"
        await api.json("PUT", f"{PODS}/p/status", created, status=200)
        await api.json("POST", f"{PODS}/p/binding", {"target": {"name": "n1"}}, status=201)
        assert "nominatedNodeName" not in (await api.json("GET", f"{PODS}/p"))["status"]

    with_api(main)


def test_a_gated_pod_cannot_be_bound(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await api.json("POST", PODS, pod(schedulingGates=[{"name": "example.com/wait"}]), status=201)
        rejected = await api.json("POST", f"{PODS}/p/binding", {"target": {"name": "n1"}}, status=409)
        assert "non-empty .spec.schedulingGates" in rejected["message"]

    with_api(main)


@pytest.mark.parametrize("body", [{}, {"target": {}}, {"target": {"kind": "Pod", "name": "x"}}, {"target": "n1"}])
def test_a_binding_needs_a_node(with_api: RunWithApi, body):
    async def main(api: Api) -> None:
        await api.json("POST", PODS, pod())
        assert (await api.json("POST", f"{PODS}/p/binding", body))["code"] in (400, 422)

    with_api(main)


@pytest.mark.parametrize("annotations", [["x"], {"a": {"b": 1}}, "x"])
def test_bindings_with_invalid_annotations_are_rejected(with_api: RunWithApi, annotations):
    async def main(api: Api) -> None:
        await api.json("POST", PODS, pod())
        await api.json(
            "POST",
            f"{PODS}/p/binding",
            {"metadata": {"annotations": annotations}, "target": {"name": "n1"}},
            status=400,
        )
        assert "nodeName" not in (await api.json("GET", f"{PODS}/p"))["spec"]

    with_api(main)


async def running(api: Api, name):
    await api.json("POST", PODS, pod(name))
    await api.json("POST", f"{PODS}/{name}/binding", {"target": {"name": "n1"}})
    status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    await api.json("PATCH", f"{PODS}/{name}/status", {"status": status}, headers=MERGE, status=200)


async def budget(api: Api, allowed):
    await api.json(
        "POST",
        BUDGETS,
        {"metadata": {"name": "b"}, "spec": {"minAvailable": 1, "selector": {"matchLabels": {"app": "web"}}}},
        status=201,
    )
    status = {
        "observedGeneration": 1,
        "disruptionsAllowed": allowed,
        "currentHealthy": 1 + allowed,
        "desiredHealthy": 1,
        "expectedPods": 2,
    }
    await api.json("PATCH", f"{BUDGETS}/b/status", {"status": status}, headers=MERGE, status=200)


def test_evictions_need_and_reduce_the_disruption_budget(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        for name in ("p", "q"):
            await running(api, name)
        await budget(api, allowed=1)
        await api.json(
            "POST",
            f"{PODS}/p/eviction",
            {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "p"}},
            status=201,
        )
        evicted = await api.json("GET", f"{PODS}/p")
        assert evicted["metadata"]["deletionTimestamp"]
        [reason] = [one for one in evicted["status"]["conditions"] if one["type"] == "DisruptionTarget"]
        assert (reason["status"], reason["reason"]) == ("True", "EvictionByEvictionAPI")
        charged = await api.json("GET", f"{BUDGETS}/b")
        assert charged["status"]["disruptionsAllowed"] == 0
        assert list(charged["status"]["disruptedPods"]) == ["p"]
        rejected = await api.request("POST", f"{PODS}/q/eviction", {"apiVersion": "policy/v1", "kind": "Eviction"})
        assert rejected.status == 429
        assert "Retry-After" not in rejected.headers, "client libraries would wait and repeat the request themselves"
        assert b"Cannot evict pod as it would violate the pod's disruption budget." in rejected.body
        assert "deletionTimestamp" not in (await api.json("GET", f"{PODS}/q"))["metadata"]

    with_api(main)


def test_eviction_without_a_budget_deletes_the_pod(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await running(api, "p")
        await api.json("POST", f"{PODS}/p/eviction", {"deleteOptions": {"gracePeriodSeconds": 0}}, status=201)
        await api.json("GET", f"{PODS}/p", status=404)

    with_api(main)


def test_the_eviction_of_a_pod_that_becomes_ready_needs_the_budget(
    with_api: RunWithApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main(api: Api) -> None:
        await running(api, "p")
        unready = {"conditions": [{"type": "Ready", "status": "False"}]}
        await api.json("PATCH", f"{PODS}/p/status", {"status": unready}, headers=MERGE, status=200)
        await budget(api, allowed=0)
        delete_object, ready = Deletes.delete_object, [{"conditions": [{"type": "Ready", "status": "True"}]}]

        async def meanwhile(self, *given):
            if ready:
                await api.json("PATCH", f"{PODS}/p/status", {"status": ready.pop()}, headers=MERGE, status=200)
            return await delete_object(self, *given)

        monkeypatch.setattr(Deletes, "delete_object", meanwhile)
        await api.json("POST", f"{PODS}/p/eviction", {}, status=429)
        assert not ready and "deletionTimestamp" not in (await api.json("GET", f"{PODS}/p"))["metadata"]

    with_api(main)


def test_only_the_subresource_adds_ephemeral_containers(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await running(api, "p")
        debug = [{"name": "debug", "image": "busybox"}]
        changed = await api.json(
            "PATCH",
            f"{PODS}/p/ephemeralcontainers",
            {"spec": {"ephemeralContainers": debug, "nodeName": "n9"}},
            headers=MERGE,
            status=200,
        )
        assert changed["spec"]["ephemeralContainers"][0]["name"] == "debug"
        assert changed["spec"]["nodeName"] == "n1"

    with_api(main)


def test_unsupported_methods_of_subresources_are_rejected(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await api.json("POST", PODS, pod())
        assert (await api.json("DELETE", f"{PODS}/p/status"))["code"] == 405
        assert (await api.json("GET", f"{PODS}/p/nonsense"))["code"] == 404
        assert (await api.json("POST", f"{PODS}/p/status", {}))["code"] == 405

    with_api(main)


@pytest.mark.parametrize(
    ("path", "spec", "kind"),
    [
        (
            "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews",
            {"resourceAttributes": {"verb": "get", "resource": "pods"}},
            "SelfSubjectAccessReview",
        ),
        ("/api/v1/namespaces/default/serviceaccounts/default/token", {}, "TokenRequest"),
    ],
)
def test_some_responses_have_no_table(with_api: RunWithApi, path, spec, kind):
    async def main(api: Api) -> None:
        table = "application/json;as=Table;v=v1;g=meta.k8s.io"
        await api.json("POST", path, {"spec": spec}, headers={"accept": table}, status=406)
        accept = {"accept": f"{table},application/json"}
        assert (await api.json("POST", path, {"spec": spec}, headers=accept, status=201))["kind"] == kind

    with_api(main)


def test_a_pod_waits_for_the_default_account_of_its_new_namespace(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await api.json("POST", "/api/v1/namespaces", {"metadata": {"name": "fresh"}}, status=201)
        pending = asyncio.create_task(api.json("POST", "/api/v1/namespaces/fresh/pods", pod()))
        for name in ("other", "another", "default"):  # changes of other accounts do not count as attempts
            await asyncio.sleep(0.4)
            accounts = "/api/v1/namespaces/fresh/serviceaccounts"
            await api.json("POST", accounts, {"metadata": {"name": name}}, status=201)
        assert (await pending)["spec"]["serviceAccountName"] == "default"
        await api.json("POST", "/api/v1/namespaces", {"metadata": {"name": "forgotten"}}, status=201)
        await api.json("POST", "/api/v1/namespaces/forgotten/pods", pod(), status=403)

    with_api(main)
