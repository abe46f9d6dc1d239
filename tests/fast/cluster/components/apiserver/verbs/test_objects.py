"""Tests creating, reading, updating and deleting simple objects."""

import asyncio
import re

from tests.support.cluster.apiserver.fixtures import Api, RunWithApi

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"


def test_an_object_is_created_read_changed_and_deleted(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        created = await api.json("POST", CONFIG_MAPS, api.config_map("a", k="v"), status=201)
        assert created["data"] == {"k": "v"}
        assert re.fullmatch(
            r"[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}", created["metadata"]["uid"]
        )
        assert re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ", created["metadata"]["creationTimestamp"])
        assert await api.json("GET", f"{CONFIG_MAPS}/a", status=200) == created
        changed = await api.json("PUT", f"{CONFIG_MAPS}/a", {**created, "data": {"k": "w"}}, status=200)
        assert changed["data"] == {"k": "w"}
        assert int(changed["metadata"]["resourceVersion"]) > int(created["metadata"]["resourceVersion"])
        assert changed["metadata"]["uid"] == created["metadata"]["uid"]
        status = await api.json("DELETE", f"{CONFIG_MAPS}/a", status=200)
        assert status["status"] == "Success"
        assert status["details"] == {"name": "a", "kind": "configmaps", "uid": created["metadata"]["uid"]}
        missing = await api.json("GET", f"{CONFIG_MAPS}/a", status=404)
        assert missing["reason"] == "NotFound"
        assert missing["message"] == 'configmaps "a" not found'

    with_api(main)


def test_clients_cannot_set_server_side_metadata(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        body = api.config_map("a")
        body["metadata"] |= {
            "uid": "mine",
            "creationTimestamp": "2001-01-01T00:00:00Z",
            "deletionTimestamp": "2001-01-01T00:00:00Z",
        }
        metadata = (await api.json("POST", CONFIG_MAPS, body, status=201))["metadata"]
        assert metadata["uid"] != "mine"
        assert metadata["creationTimestamp"] != "2001-01-01T00:00:00Z"
        assert "deletionTimestamp" not in metadata
        body["metadata"] |= {"name": "b", "resourceVersion": "7"}
        rejected = await api.json("POST", CONFIG_MAPS, body, status=400)
        assert rejected["message"] == "resourceVersion should not be set on objects to be created"
        await api.json("POST", CONFIG_MAPS, body, status=201, dryRun="All")
        invalid = await api.json("POST", CONFIG_MAPS, {**body, "data": {"/": "v"}}, status=422)
        assert invalid["reason"] == "Invalid", "the object is validated first"

    with_api(main)


def test_some_kinds_are_created_by_an_update_and_need_a_version_for_the_next(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        path = "/apis/coordination.k8s.io/v1/namespaces/default/leases/a"
        lease = {"metadata": {"name": "a"}, "spec": {"holderIdentity": "x"}}
        wrong = await api.json("PUT", path, {**lease, "metadata": {"name": "b"}}, status=400)
        assert wrong["message"] == "the name of the object (b) does not match the name on the URL (a)"
        created = await api.json("PUT", path, lease, status=201)
        rejected = await api.json("PUT", path, lease, status=422)
        assert rejected["message"] == (
            'leases.coordination.k8s.io "a" is invalid: metadata.resourceVersion: Invalid value: 0: must be specified'
            " for an update"
        )
        await api.json("PUT", path, {**created, "spec": {"holderIdentity": "y"}}, status=200)
        await api.json("PUT", f"{CONFIG_MAPS}/a", api.config_map("a"), status=404)

    with_api(main)


def test_an_update_does_not_restore_a_deleted_object(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        path = "/apis/coordination.k8s.io/v1/namespaces/default/leases/a"
        created = await api.json("PUT", path, {"metadata": {"name": "a"}}, status=201)
        await api.json("DELETE", path, status=200)
        conflict = await api.json("PUT", path, created, status=409)
        uid = created["metadata"]["uid"]
        assert conflict["message"].endswith(f"Precondition failed: UID in precondition: {uid}, UID in object meta: ")
        await api.json("GET", path, status=404)

    with_api(main)


def test_updates_conflict_if_they_have_an_old_resource_version(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        first = await api.json("POST", CONFIG_MAPS, api.config_map("a", k="1"))
        await api.json("PUT", f"{CONFIG_MAPS}/a", {**first, "data": {"k": "2"}}, status=200)
        conflict = await api.json("PUT", f"{CONFIG_MAPS}/a", {**first, "data": {"k": "3"}}, status=409)
        assert conflict["reason"] == "Conflict"
        assert conflict["message"].startswith(
            'Operation cannot be fulfilled on configmaps "a": the object has been modified'
        )
        assert (await api.json("PUT", f"{CONFIG_MAPS}/a", api.config_map("a", k="4"), status=200))["data"] == {"k": "4"}

    with_api(main)


def test_updates_with_another_uid_conflict(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await api.json("POST", CONFIG_MAPS, api.config_map("a"))
        body = api.config_map("a", k="v")
        body["metadata"]["uid"] = "00000000-0000-4000-8000-000000000000"
        rejected = await api.json("PUT", f"{CONFIG_MAPS}/a", body, status=409)
        assert "Precondition failed: UID in precondition" in rejected["message"]

    with_api(main)


def test_updates_without_changes_are_not_written(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        first = await api.json("POST", CONFIG_MAPS, api.config_map("a", k="1"))
        assert await api.json("PUT", f"{CONFIG_MAPS}/a", first, status=200) == first

    with_api(main)


def test_two_objects_cannot_have_the_same_name(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await api.json("POST", CONFIG_MAPS, api.config_map("a"))
        rejected = await api.json("POST", CONFIG_MAPS, api.config_map("a"), status=409)
        assert rejected["reason"] == "AlreadyExists"
        assert rejected["message"] == 'configmaps "a" already exists'

    with_api(main)


def test_generated_names_are_unique_and_have_the_prefix(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        body = {"metadata": {"generateName": "web-"}}
        found = {(await api.json("POST", CONFIG_MAPS, body, status=201))["metadata"]["name"] for _ in range(20)}
        assert len(found) == 20
        assert all(re.fullmatch(r"web-[b-z2-9]{5}", name) for name in found)
        long = await api.json("POST", CONFIG_MAPS, {"metadata": {"generateName": "x" * 100}}, status=201)
        assert len(long["metadata"]["name"]) == 63

    with_api(main)


def test_a_dry_run_returns_the_result_and_stores_nothing(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        dry = await api.json("POST", CONFIG_MAPS, api.config_map("a", k="v"), status=201, dryRun="All")
        assert dry["metadata"]["uid"]
        await api.json("GET", f"{CONFIG_MAPS}/a", status=404)
        real = await api.json("POST", CONFIG_MAPS, api.config_map("a", k="v"), status=201)
        assert (await api.json("PUT", f"{CONFIG_MAPS}/a", {**real, "data": {}}, status=200, dryRun="All")).get(
            "data", {}
        ) == {}
        await api.json("DELETE", f"{CONFIG_MAPS}/a", status=200, dryRun="All")
        assert await api.json("GET", f"{CONFIG_MAPS}/a", status=200) == real
        assert (await api.json("POST", CONFIG_MAPS, api.config_map("b"), dryRun="Some"))["code"] == 422
        assert (await api.json("POST", CONFIG_MAPS, api.config_map("a"), dryRun="All"))["reason"] == "AlreadyExists"

    with_api(main)


def test_the_path_determines_the_namespace(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        body = api.config_map("a")
        body["metadata"]["namespace"] = "kube-system"
        rejected = await api.json("POST", CONFIG_MAPS, body, status=400)
        assert "does not match the namespace sent on the request" in rejected["message"]
        gone = await api.json("POST", "/api/v1/namespaces/nowhere/configmaps", {"metadata": {"name": "a"}}, status=404)
        assert gone["message"] == 'namespaces "nowhere" not found'

    with_api(main)


def test_new_namespaces_accept_objects_immediately(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        for index in range(20):
            await api.json("POST", "/api/v1/namespaces", {"metadata": {"name": f"n{index}"}}, status=201)
            await api.json("POST", f"/api/v1/namespaces/n{index}/configmaps", {"metadata": {"name": "a"}}, status=201)

    with_api(main)


def test_bodies_of_another_kind_are_rejected(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        rejected = await api.json(
            "POST", CONFIG_MAPS, {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a"}}, status=400
        )
        assert "cannot be handled as a ConfigMap" in rejected["message"]
        rejected = await api.json(
            "POST", CONFIG_MAPS, {"apiVersion": "apps/v1", "kind": "ConfigMap", "metadata": {"name": "a"}}, status=400
        )
        assert (
            rejected["message"] == "the API version in the data (apps/v1) does not match the expected API version (v1)"
        )

    with_api(main)


def test_unknown_fields_cause_warnings_or_errors(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        body = {**api.config_map("a"), "dta": {}}
        warned = await api.request("POST", CONFIG_MAPS, body)
        assert warned.status == 201
        assert warned.headers["Warning"] == '299 - "unknown field \\"dta\\""'
        rejected = await api.json(
            "POST", CONFIG_MAPS, {**body, "metadata": {"name": "b"}}, status=400, fieldValidation="Strict"
        )
        assert 'strict decoding error: unknown field "dta"' in rejected["message"]
        ignored = await api.request("POST", CONFIG_MAPS, {**body, "metadata": {"name": "c"}}, fieldValidation="Ignore")
        assert ignored.status == 201
        assert "Warning" not in ignored.headers

    with_api(main)


def test_only_the_subresource_changes_the_status(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        path = "/apis/apps/v1/namespaces/default/deployments"
        template = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "c", "image": "i"}]}}
        body = {
            "metadata": {"name": "d"},
            "spec": {"selector": {"matchLabels": {"a": "b"}}, "template": template},
            "status": {"replicas": 9},
        }
        created = await api.json("POST", path, body, status=201)
        assert created.get("status", {}).get("replicas") is None
        assert created["metadata"]["generation"] == 1
        reported = await api.json(
            "PUT",
            f"{path}/d/status",
            {**created, "spec": {**created["spec"], "replicas": 7}, "status": {"replicas": 3}},
            status=200,
        )
        assert reported["status"]["replicas"] == 3
        assert reported["spec"]["replicas"] == 1
        assert reported["metadata"]["generation"] == 1
        changed = await api.json(
            "PUT", f"{path}/d", {**reported, "spec": {**reported["spec"], "replicas": 7}, "status": {}}, status=200
        )
        assert changed["status"]["replicas"] == 3
        assert changed["spec"]["replicas"] == 7
        assert changed["metadata"]["generation"] == 2
        changed["metadata"]["annotations"] = {"a": "b"}  # the controller copies them to the ReplicaSet
        assert (await api.json("PUT", f"{path}/d", changed, status=200))["metadata"]["generation"] == 3

    with_api(main)


def test_reads_of_a_future_resource_version_time_out(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await api.json("POST", CONFIG_MAPS, api.config_map("a"))
        rejected = await api.json("GET", f"{CONFIG_MAPS}/a", resourceVersion="999999")
        assert rejected["code"] == 504
        assert rejected["message"].startswith("Too large resource version: 999999")

    with_api(main)


def test_new_pods_wait_for_the_default_service_account(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        pods = "/api/v1/namespaces/new/pods"
        pod = {"metadata": {"name": "p"}, "spec": {"containers": [{"name": "c", "image": "i"}]}}
        await api.json("POST", "/api/v1/namespaces", {"metadata": {"name": "new"}}, status=201)
        creating = asyncio.ensure_future(api.json("POST", pods, pod, status=201))
        await asyncio.sleep(1)
        await api.json("POST", "/api/v1/namespaces/new/serviceaccounts", {"metadata": {"name": "default"}}, status=201)
        assert (await creating)["spec"]["serviceAccountName"] == "default"
        await api.json("POST", "/api/v1/namespaces", {"metadata": {"name": "never"}}, status=201)
        rejected = await api.json("POST", "/api/v1/namespaces/never/pods", pod, status=403)
        assert 'serviceaccount "default" not found' in rejected["message"]

    with_api(main)
