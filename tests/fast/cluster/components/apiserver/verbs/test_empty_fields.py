"""Tests that built-in objects are stored and returned with the fields that Go clients send.

A client can therefore write back an object without changing it.
"""

import orjson
import pytest

from k8sfromscratch.api.registry import CONTROLLER_REVISIONS
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.store.entries import encode, upgrade_stored
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.protocols.etcd.types import PutOp, RangeOp
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi, ServeApi
from tests.support.faults.virtual import run_virtual

DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
PODS = "/api/v1/namespaces/default/pods"
MERGE = {"content-type": "application/merge-patch+json"}
APPLY = {"content-type": "application/apply-patch+yaml"}


def pod_spec(**fields):
    return {"containers": [{"name": "c", "image": "i", "args": [], "env": []}], "tolerations": [], **fields}


def deployment(**fields):
    template = {"metadata": {"labels": {"app": "a"}}, "spec": pod_spec(nodeSelector={}, hostNetwork=False)}
    spec = {"replicas": 0, "selector": {"matchLabels": {"app": "a"}}, "template": template, "paused": False, **fields}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "d", "labels": {}}, "spec": spec}


def test_adding_an_empty_field_changes_nothing(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        created = await api.json("POST", DEPLOYMENTS, deployment(), status=201)
        spec = created["spec"]
        assert spec["replicas"] == 0
        assert "paused" not in spec and "labels" not in created["metadata"]
        assert not {"tolerations", "nodeSelector", "hostNetwork"} & spec["template"]["spec"].keys()
        assert not {"args", "env"} & spec["template"]["spec"]["containers"][0].keys()
        assert await api.json("PUT", f"{DEPLOYMENTS}/d", created, status=200) == created
        assert await api.json("PUT", f"{DEPLOYMENTS}/d", deployment(), status=200) == created
        patch = {"spec": {"template": {"spec": {"tolerations": [], "hostPID": False}}}}
        assert await api.json("PATCH", f"{DEPLOYMENTS}/d", patch, headers=MERGE, status=200) == created

    with_api(main)


def test_a_pod_with_empty_fields_can_be_written_back(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        pod = {"metadata": {"name": "p"}, "spec": pod_spec(hostname="", volumes=[{"name": "v", "emptyDir": {}}])}
        created = await api.json("POST", PODS, pod, status=201)
        assert {"name": "v", "emptyDir": {}} in created["spec"]["volumes"]
        assert await api.json("PUT", f"{PODS}/p", created, status=200) == created

    with_api(main)


def test_applied_empty_fields_are_owned_and_not_stored(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        for _ in range(2):
            applied = await api.json(
                "PATCH", f"{DEPLOYMENTS}/d", deployment(), headers=APPLY, fieldManager="m", force="true"
            )
        assert applied["metadata"]["generation"] == 1
        assert "tolerations" not in applied["spec"]["template"]["spec"]
        assert await api.json("PUT", f"{DEPLOYMENTS}/d", applied, fieldManager="m", status=200) == applied

    with_api(main)


@pytest.mark.parametrize("version", ["v1", "v2"])
def test_fields_that_upstream_always_writes_are_added(with_api: RunWithApi, version):
    async def main(api: Api) -> None:
        path = f"/apis/autoscaling/{version}/namespaces/default/horizontalpodautoscalers"
        target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "d"}
        created = await api.json(
            "POST", path, {"metadata": {"name": "h"}, "spec": {"maxReplicas": 3, "scaleTargetRef": target}}, status=201
        )
        expected = {"currentReplicas": 0, "desiredReplicas": 0} if version == "v1" else {"desiredReplicas": 0}
        assert {key: value for key, value in created["status"].items() if value == 0} == expected
        (listed,) = (await api.json("GET", path, status=200))["items"]
        assert listed["status"] == created["status"]

    with_api(main)


def test_objects_of_another_apiserver_are_upgraded_when_they_are_read(api_server: ServeApi) -> None:
    """Another apiserver can store other empty fields.

    The first update after an upgrade must neither change the spec of a pod nor restart pods.
    """

    async def main(env: Env) -> None:
        storage = LocalStorage.memory(env)
        revisions = "/apis/apps/v1/namespaces/default/controllerrevisions"
        template = {"metadata": {"labels": {"app": "a"}}, "spec": pod_spec(), "$patch": "replace"}

        async def rewrite(key, change):
            value = orjson.loads((await storage.range(RangeOp(key=key))).kvs[0].value)
            change(value)
            await storage.txn([], [PutOp(key, encode(value))])

        async with api_server(env, storage) as api:
            accounts = "/api/v1/namespaces/default/serviceaccounts"
            await api.json("POST", accounts, {"metadata": {"name": "default"}}, status=201)
            pod = await api.json("POST", PODS, {"metadata": {"name": "p"}, "spec": pod_spec()}, status=201)
            await api.json("POST", revisions, {"metadata": {"name": "r"}, "revision": 1, "data": {}}, status=201)
        await rewrite(
            b"/registry/pods/default/p", lambda stored: stored["spec"].update(hostNetwork=False, nodeSelector={})
        )
        await rewrite(
            b"/registry/controllerrevisions/default/r",
            lambda stored: stored.update(data={"spec": {"template": template}}),
        )
        async with api_server(env, storage) as api:
            found = await api.json("GET", f"{PODS}/p", status=200)
            assert found["spec"] == pod["spec"]
            assert await api.json("PUT", f"{PODS}/p", found, status=200) == found
            patch = {"metadata": {"labels": {"a": "b"}}}
            assert (await api.json("PATCH", f"{PODS}/p", patch, headers=MERGE, status=200))["spec"] == pod["spec"]
            found = await api.json("GET", f"{revisions}/r", status=200)
            spec = {"containers": [{"name": "c", "image": "i", "resources": {}}]}
            assert found["data"]["spec"]["template"] == {**template, "spec": spec}
        await storage.close()

    run_virtual(main)


@pytest.mark.parametrize("is_old", [False, True])
def test_unset_times_are_null_in_all_reads(api_server: ServeApi, is_old: bool) -> None:
    async def main(env: Env) -> None:
        storage, path = LocalStorage.memory(env), "/api/v1/namespaces/default/events"
        async with api_server(env, storage) as api:
            for name in "abc":
                event = await api.json("POST", path, {"metadata": {"name": name}}, status=201)
                if is_old:
                    del event["metadata"]["resourceVersion"]
                    old = orjson.dumps({key: value for key, value in event.items() if value is not None})
                    await storage.txn([], [PutOp(f"/registry/events/default/{name}".encode(), old)])
        async with api_server(env, storage) as api:
            first = await api.json("GET", path, limit="1")
            await api.json("DELETE", f"{path}/c", status=200)
            rest = await api.json("GET", path, continue_=first["metadata"]["continue"])
            table = {"accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}
            row = (await api.json("GET", path, headers=table, includeObject="Object"))["rows"][0]
            async with api.watch(path) as events:
                watched = (await events.next())["object"]
            found = [await api.json("GET", f"{path}/a"), *first["items"], *rest["items"], row["object"], watched]
            assert [event["lastTimestamp"] for event in found] == [None] * 6
            assert await api.json("PUT", f"{path}/a", found[0], status=200) == found[0]
        await storage.close()

    run_virtual(main)


def test_an_old_revision_gets_the_nulls_of_its_owners_template(with_api: RunWithApi) -> None:
    """Otherwise, an upgrade would replace the pods of StatefulSets and DaemonSets."""

    async def main(api: Api) -> None:
        owner = deployment()
        owner["spec"]["template"]["spec"]["volumes"] = [{"name": "v", "projected": {}}]
        data = {"spec": {"template": (await api.json("POST", DEPLOYMENTS, owner, status=201))["spec"]["template"]}}
        new = encode({"apiVersion": "apps/v1", "kind": "ControllerRevision", "metadata": {"name": "r"}, "data": data})
        old = new.replace(b"null", b"[]")
        assert old != new
        assert [orjson.loads(upgrade_stored(CONTROLLER_REVISIONS, each))["data"] for each in (old, new)] == [data] * 2

    with_api(main)
