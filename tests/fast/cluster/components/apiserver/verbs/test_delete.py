"""Tests DELETE: immediate and graceful deletion, finalizers, preconditions and collections."""

import asyncio

import pytest

from tests.support.cluster.apiserver.fixtures import Api, RunWithApi

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
PODS = "/api/v1/namespaces/default/pods"
MERGE = {"content-type": "application/merge-patch+json"}


async def bound_pod(api: Api, name="p", **spec):
    body = {"metadata": {"name": name}, "spec": {"containers": [{"name": "c", "image": "i"}], **spec}}
    await api.json("POST", PODS, body, status=201)
    await api.json("POST", f"{PODS}/{name}/binding", {"target": {"name": "n1"}}, status=201)


def test_the_kubelet_completes_the_deletion_of_a_running_pod(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await bound_pod(api, terminationGracePeriodSeconds=20)
        marked = await api.json("DELETE", f"{PODS}/p", status=200)
        assert marked["metadata"]["deletionGracePeriodSeconds"] == 20
        assert marked["metadata"]["deletionTimestamp"]
        assert (await api.json("GET", f"{PODS}/p", status=200))["metadata"]["deletionTimestamp"] == marked["metadata"][
            "deletionTimestamp"
        ]
        gone = await api.json("DELETE", f"{PODS}/p", {"gracePeriodSeconds": 0}, status=200)
        assert gone["kind"] == "Pod"
        await api.json("GET", f"{PODS}/p", status=404)

    with_api(main)


def test_a_second_delete_can_only_shorten_the_grace_period(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await bound_pod(api)
        await api.json("DELETE", f"{PODS}/p", {"gracePeriodSeconds": 20})
        assert (await api.json("DELETE", f"{PODS}/p", {"gracePeriodSeconds": 25}))["metadata"][
            "deletionGracePeriodSeconds"
        ] == 20
        assert (await api.json("DELETE", f"{PODS}/p", {"gracePeriodSeconds": 5}))["metadata"][
            "deletionGracePeriodSeconds"
        ] == 5

    with_api(main)


def test_unscheduled_and_completed_pods_are_deleted_immediately(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await api.json(
            "POST", PODS, {"metadata": {"name": "p"}, "spec": {"containers": [{"name": "c", "image": "i"}]}}, status=201
        )
        await api.json("DELETE", f"{PODS}/p")
        await api.json("GET", f"{PODS}/p", status=404)
        await bound_pod(api, "done")
        await api.json("PATCH", f"{PODS}/done/status", {"status": {"phase": "Succeeded"}}, headers=MERGE, status=200)
        await api.json("DELETE", f"{PODS}/done")
        await api.json("GET", f"{PODS}/done", status=404)

    with_api(main)


def test_an_object_exists_until_its_last_finalizer_is_removed(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        body = api.config_map("a")
        body["metadata"]["finalizers"] = ["example.com/one", "example.com/two"]
        await api.json("POST", CONFIG_MAPS, body, status=201)
        marked = await api.json("DELETE", f"{CONFIG_MAPS}/a", status=200)
        assert marked["metadata"]["deletionTimestamp"]
        assert marked["metadata"]["deletionGracePeriodSeconds"] == 0
        rejected = await api.json(
            "PATCH", f"{CONFIG_MAPS}/a", {"metadata": {"finalizers": ["example.com/new"]}}, headers=MERGE, status=422
        )
        assert "no new finalizers can be added if the object is being deleted" in rejected["message"]
        await api.json(
            "PATCH", f"{CONFIG_MAPS}/a", {"metadata": {"finalizers": ["example.com/two"]}}, headers=MERGE, status=200
        )
        await api.json("GET", f"{CONFIG_MAPS}/a", status=200)
        last = await api.json("PATCH", f"{CONFIG_MAPS}/a", {"metadata": {"finalizers": []}}, headers=MERGE, status=200)
        assert last["metadata"]["name"] == "a"
        await api.json("GET", f"{CONFIG_MAPS}/a", status=404)

    with_api(main)


@pytest.mark.parametrize(
    ("policy", "finalizers"), [("Foreground", ["foregroundDeletion"]), ("Orphan", ["orphan"]), ("Background", None)]
)
def test_the_propagation_policy_adds_a_finalizer_for_the_garbage_collector(with_api: RunWithApi, policy, finalizers):
    async def main(api: Api) -> None:
        await api.json("POST", CONFIG_MAPS, api.config_map("a"))
        await api.json("DELETE", f"{CONFIG_MAPS}/a", {"propagationPolicy": policy}, status=200)
        left = await api.json("GET", f"{CONFIG_MAPS}/a")
        assert left.get("metadata", {}).get("finalizers") == finalizers

    with_api(main)


def test_preconditions_of_a_deletion(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        created = await api.json("POST", CONFIG_MAPS, api.config_map("a"))
        wrong = await api.json("DELETE", f"{CONFIG_MAPS}/a", {"preconditions": {"uid": "x"}}, status=409)
        assert "the UID in the precondition (x) does not match" in wrong["message"]
        await api.json("DELETE", f"{CONFIG_MAPS}/a", {"preconditions": {"resourceVersion": "1"}}, status=409)
        metadata = created["metadata"]
        await api.json(
            "DELETE",
            f"{CONFIG_MAPS}/a",
            {"preconditions": {"uid": metadata["uid"], "resourceVersion": metadata["resourceVersion"]}},
            status=200,
        )

    with_api(main)


def test_a_collection_is_deleted_by_selector(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        for index in range(40):
            body = api.config_map(f"c{index}")
            body["metadata"]["labels"] = {"parity": "even" if index % 2 == 0 else "odd"}
            await api.json("POST", CONFIG_MAPS, body)
        gone = await api.json("DELETE", CONFIG_MAPS, labelSelector="parity=odd", status=200)
        assert gone["kind"] == "ConfigMapList"
        assert len(gone["items"]) == 20
        assert len((await api.json("GET", CONFIG_MAPS))["items"]) == 20

    with_api(main)


def test_a_deleted_namespace_accepts_no_new_objects(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        created = await api.json("POST", "/api/v1/namespaces", {"metadata": {"name": "n"}}, status=201)
        assert created["spec"]["finalizers"] == ["kubernetes"]
        assert created["status"] == {"phase": "Active"}
        assert created["metadata"]["labels"] == {"kubernetes.io/metadata.name": "n"}
        marked = await api.json("DELETE", "/api/v1/namespaces/n", status=200)
        assert marked["status"]["phase"] == "Terminating"
        rejected = await api.json("POST", "/api/v1/namespaces/n/configmaps", {"metadata": {"name": "a"}}, status=403)
        assert rejected["details"]["causes"][0]["reason"] == "NamespaceTerminating"
        await api.json("PUT", "/api/v1/namespaces/n/finalize", {**marked, "spec": {"finalizers": []}}, status=200)
        await api.json("GET", "/api/v1/namespaces/n", status=404)

    with_api(main)


def test_system_namespaces_cannot_be_deleted(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        for name in ("default", "kube-system", "kube-public"):
            rejected = await api.json("DELETE", f"/api/v1/namespaces/{name}", status=403)
            assert rejected["message"] == f'namespaces "{name}" is forbidden: this namespace may not be deleted'

    with_api(main)


@pytest.mark.parametrize(
    "options",
    [
        {"gracePeriodSeconds": "soon"},
        {"gracePeriodSeconds": True},
        {"kind": "Pod"},
        [],
    ],
)
def test_invalid_options_are_bad_requests(with_api: RunWithApi, options):
    async def main(api: Api) -> None:
        await api.json("POST", CONFIG_MAPS, api.config_map("a"))
        assert (await api.json("DELETE", f"{CONFIG_MAPS}/a", options))["code"] == 400

    with_api(main)


@pytest.mark.parametrize(
    "options", [{"propagationPolicy": "Sideways"}, {"propagationPolicy": "Orphan", "orphanDependents": True}]
)
def test_contradictory_options_are_invalid(with_api: RunWithApi, options):
    async def main(api: Api) -> None:
        await api.json("POST", CONFIG_MAPS, api.config_map("a"))
        rejected = await api.json("DELETE", f"{CONFIG_MAPS}/a", options, status=422)
        assert rejected["details"]["kind"] == "DeleteOptions"
        assert rejected["details"]["causes"][0]["field"] == "propagationPolicy"

    with_api(main)


@pytest.mark.parametrize(
    ("path", "body"),
    [
        (
            "/apis/apps/v1/namespaces/default/deployments",
            {"spec": {"selector": {"matchLabels": {"a": "b"}}, "template": {}}},
        ),
        ("/api/v1/namespaces/default/pods", {"spec": {"containers": [{"name": "c", "image": "i"}], "nodeName": "n1"}}),
        (
            "/apis/example.com/v1/namespaces/default/widgets",
            {"apiVersion": "example.com/v1", "kind": "Widget", "spec": {"size": 1}},
        ),
    ],
)
def test_only_the_first_delete_increases_the_generation(with_api: RunWithApi, path, body):
    """Operators that filter events by generation start their cleanup at this change."""

    async def main(api: Api) -> None:
        await define_widgets(api)
        if "template" in body["spec"]:
            template = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "c", "image": "i"}]}}
            body["spec"]["template"] = template
        made = await api.json(
            "POST", path, {**body, "metadata": {"name": "a", "finalizers": ["example.com/a"]}}, status=201
        )
        before = made["metadata"]["generation"]
        for _ in range(2):
            marked = await api.json("DELETE", f"{path}/a", status=200)
            assert marked["metadata"]["deletionTimestamp"] and marked["metadata"]["generation"] == before + 1

    with_api(main)


async def define_widgets(api: Api) -> None:
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    version = {"name": "v1", "served": True, "storage": True, "schema": schema}
    spec = {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"plural": "widgets", "kind": "Widget"},
        "versions": [version],
    }
    definition = {"metadata": {"name": "widgets.example.com"}, "spec": spec}
    await api.json("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition, status=201)
    async with asyncio.timeout(60):
        while (await api.request("GET", "/apis/example.com/v1/widgets")).status != 200:
            await asyncio.sleep(1)


def test_jobs_and_replication_controllers_keep_their_pods_by_default(with_api: RunWithApi) -> None:
    template = {"spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]}}
    always = {"metadata": {"labels": {"a": "b"}}, "spec": {**template["spec"], "restartPolicy": "Always"}}

    async def main(api: Api) -> None:
        for path, spec, warning in (
            ("/apis/batch/v1/namespaces/default/jobs", {"template": template}, "child pods are preserved by default"),
            ("/api/v1/namespaces/default/replicationcontrollers", {"template": always}, ""),
        ):
            for name in ("default", "background"):
                await api.json("POST", path, {"metadata": {"name": name}, "spec": spec}, status=201)
            deleted = await api.request("DELETE", f"{path}/default")
            assert warning in deleted.headers.get("Warning", "")
            assert (await api.json("GET", f"{path}/default"))["metadata"]["finalizers"] == ["orphan"]
            deleted = await api.request("DELETE", f"{path}/background", propagationPolicy="Background")
            assert "Warning" not in deleted.headers
            await api.json("GET", f"{path}/background", status=404)
            # Without a policy, a second request keeps the finalizer that the object has.
            await api.json("DELETE", f"{path}/default", {"propagationPolicy": "Foreground"}, status=200)
            again = await api.json("DELETE", f"{path}/default", status=200)
            assert again["metadata"]["finalizers"] == ["foregroundDeletion"]

    with_api(main)
