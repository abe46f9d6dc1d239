"""Tests server-side apply: the ownership of fields, conflicts, and fields that no manager applies any more."""

import asyncio

import pytest

from tests.support.cluster.apiserver.fixtures import Api, RunWithApi

DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
APPLY = {"content-type": "application/apply-patch+yaml"}
MERGE = {"content-type": "application/merge-patch+json"}


def config_map(**data):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": data}


def deployment(*containers, **spec):
    template = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": list(containers)}}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "d"},
        "spec": {"selector": {"matchLabels": {"app": "web"}}, "template": template, **spec},
    }


async def apply(api: Api, path, body, manager="one", status=None, **query):
    return await api.json("PATCH", path, body, headers=APPLY, status=status, fieldManager=manager, **query)


def owners(obj):
    return {
        (entry["manager"], entry["operation"]): entry["fieldsV1"] for entry in obj["metadata"].get("managedFields", [])
    }


def test_apply_creates_an_object_and_owns_its_fields(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        created = await apply(api, f"{CONFIG_MAPS}/a", config_map(k="1"), status=201)
        assert owners(created) == {("one", "Apply"): {"f:data": {"f:k": {}}}}
        again = await apply(api, f"{CONFIG_MAPS}/a", config_map(k="1"), status=200)
        assert again == created, "without a change, nothing is written"

    with_api(main)


def test_apply_creates_an_object_that_is_deleted_at_the_same_time(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await apply(api, f"{CONFIG_MAPS}/a", config_map(k="1"), status=201)
        for number in range(30):
            deletion = api.json("DELETE", f"{CONFIG_MAPS}/a")
            _, applied = await asyncio.gather(deletion, apply(api, f"{CONFIG_MAPS}/a", config_map(k=str(number))))
            assert applied.get("data") == {"k": str(number)}, applied
            await apply(api, f"{CONFIG_MAPS}/a", config_map(k="1"))

    with_api(main)


def test_two_managers_own_different_fields_and_each_removes_only_its_own(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await apply(api, f"{CONFIG_MAPS}/a", config_map(k="1", l="1"))
        both = await apply(api, f"{CONFIG_MAPS}/a", config_map(m="2"), "two", status=200)
        assert both["data"] == {"k": "1", "l": "1", "m": "2"}
        less = await apply(api, f"{CONFIG_MAPS}/a", config_map(k="1"), status=200)
        assert less["data"] == {"k": "1", "m": "2"}
        assert owners(less) == {("one", "Apply"): {"f:data": {"f:k": {}}}, ("two", "Apply"): {"f:data": {"f:m": {}}}}

    with_api(main)


def test_a_field_of_another_manager_is_a_conflict_unless_forced_or_equal(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await apply(api, f"{CONFIG_MAPS}/a", config_map(k="1"))
        shared = await apply(api, f"{CONFIG_MAPS}/a", config_map(k="1"), "two", status=200)
        assert set(owners(shared)) == {("one", "Apply"), ("two", "Apply")}
        rejected = await apply(api, f"{CONFIG_MAPS}/a", config_map(k="2"), "two", status=409)
        assert rejected["message"] == 'Apply failed with 1 conflict: conflict with "one": .data.k'
        assert rejected["details"]["causes"] == [
            {"reason": "FieldManagerConflict", "message": 'conflict with "one"', "field": ".data.k"}
        ]
        forced = await apply(api, f"{CONFIG_MAPS}/a", config_map(k="2"), "two", status=200, force="true")
        assert forced["data"] == {"k": "2"}
        assert owners(forced) == {("two", "Apply"): {"f:data": {"f:k": {}}}}

    with_api(main)


def test_an_update_takes_ownership_and_then_conflicts(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await apply(api, f"{DEPLOYMENTS}/d", deployment({"name": "c", "image": "i"}, replicas=2), status=201)
        scaled = await api.json(
            "PATCH",
            f"{DEPLOYMENTS}/d/scale",
            {"spec": {"replicas": 5}},
            headers=MERGE,
            fieldManager="scaler",
            status=200,
        )
        assert scaled["spec"]["replicas"] == 5
        live = await api.json("GET", f"{DEPLOYMENTS}/d")
        assert owners(live)["scaler", "Update"] == {"f:spec": {"f:replicas": {}}}
        assert "f:replicas" not in owners(live)["one", "Apply"]["f:spec"]
        rejected = await apply(api, f"{DEPLOYMENTS}/d", deployment({"name": "c", "image": "i"}, replicas=2), status=409)
        assert 'conflict with "scaler" with subresource "scale" using apps/v1' in rejected["message"]
        left = await apply(api, f"{DEPLOYMENTS}/d", deployment({"name": "c", "image": "j"}), status=200)
        assert left["spec"]["replicas"] == 5
        assert left["spec"]["template"]["spec"]["containers"][0]["image"] == "j"

    with_api(main)


def test_items_are_merged_and_removed_by_their_keys(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        two = deployment({"name": "c", "image": "i", "ports": [{"containerPort": 80}]}, {"name": "side", "image": "s"})
        created = await apply(api, f"{DEPLOYMENTS}/d", two, status=201)
        containers = owners(created)["one", "Apply"]["f:spec"]["f:template"]["f:spec"]["f:containers"]
        assert set(containers) == {'k:{"name":"c"}', 'k:{"name":"side"}'}
        assert 'k:{"containerPort":80,"protocol":"TCP"}' in containers['k:{"name":"c"}']["f:ports"]
        one = await apply(api, f"{DEPLOYMENTS}/d", deployment({"name": "c", "image": "j"}), status=200)
        (container,) = one["spec"]["template"]["spec"]["containers"]
        assert (container["name"], container["image"], container.get("ports")) == ("c", "j", None)

    with_api(main)


def test_default_values_have_no_owner(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        created = await apply(api, f"{DEPLOYMENTS}/d", deployment({"name": "c", "image": "i"}), status=201)
        assert created["spec"]["replicas"] == 1
        assert "f:replicas" not in owners(created)["one", "Apply"]["f:spec"]

    with_api(main)


def test_status_is_owned_through_its_subresource(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await apply(api, f"{DEPLOYMENTS}/d", deployment({"name": "c", "image": "i"}), status=201)
        await api.json(
            "PATCH",
            f"{DEPLOYMENTS}/d/status",
            {"status": {"replicas": 1}},
            headers=MERGE,
            fieldManager="controller",
            status=200,
        )
        entry = next(
            e
            for e in (await api.json("GET", f"{DEPLOYMENTS}/d"))["metadata"]["managedFields"]
            if e["manager"] == "controller"
        )
        assert entry["subresource"] == "status"
        assert entry["fieldsV1"] == {"f:status": {"f:replicas": {}}}
        with_status = {**deployment({"name": "c", "image": "i"}), "status": {"replicas": 9}}
        applied = await apply(api, f"{DEPLOYMENTS}/d", with_status, status=200)
        assert applied["status"]["replicas"] == 1 and "f:status" not in owners(applied)["one", "Apply"]
        created = await api.json(
            "POST", DEPLOYMENTS, {**with_status, "metadata": {"name": "e"}}, fieldManager="maker", status=201
        )
        assert "f:status" not in owners(created)["maker", "Update"]

    with_api(main)


def test_an_object_that_was_created_can_be_applied(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await api.json("POST", CONFIG_MAPS, config_map(k="1", l="1"), fieldManager="maker", status=201)
        rejected = await apply(api, f"{CONFIG_MAPS}/a", config_map(k="2"), status=409)
        assert 'conflict with "maker" using v1' in rejected["message"]
        merged = await apply(api, f"{CONFIG_MAPS}/a", config_map(k="2"), status=200, force="true")
        assert merged["data"] == {"k": "2", "l": "1"}
        assert "f:k" not in owners(merged)["maker", "Update"]["f:data"]

    with_api(main)


def test_managed_fields_can_be_reset(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await apply(api, f"{CONFIG_MAPS}/a", config_map(k="1"))
        reset = await api.json(
            "PATCH", f"{CONFIG_MAPS}/a", {"metadata": {"managedFields": [{}]}}, headers=MERGE, status=200
        )
        assert "managedFields" not in reset["metadata"]
        await apply(api, f"{CONFIG_MAPS}/a", config_map(k="2"), "two", status=409)

    with_api(main)


@pytest.mark.parametrize(
    ("body", "query", "code"),
    [
        (config_map(k="1"), {"fieldManager": ""}, 422),
        (config_map(k="1"), {"fieldManager": "x" * 129}, 422),
        ({**config_map(k="1"), "metadata": {"name": "other"}}, {}, 400),
        (
            {**config_map(k="1"), "metadata": {"name": "a", "managedFields": [{"manager": "x", "operation": "Apply"}]}},
            {},
            400,
        ),
        ({**config_map(), "data": {"k": 5}}, {}, 400),
        (b"a: [", {}, 400),
    ],
)
def test_invalid_apply_requests_are_rejected(with_api: RunWithApi, body, query, code):
    async def main(api: Api) -> None:
        rejected = await api.json("PATCH", f"{CONFIG_MAPS}/a", body, headers=APPLY, **{"fieldManager": "one", **query})
        assert rejected["code"] == code, rejected

    with_api(main)


def test_errors_name_undeclared_fields_by_the_keys_of_their_items(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        rejected = await apply(api, f"{CONFIG_MAPS}/a", {**config_map(), "nope": 1}, status=400)
        prefix = "failed to create typed patch object"
        assert rejected["message"] == f"{prefix} (/a; /v1, Kind=ConfigMap): .nope: field not declared in schema"
        port = {"containerPort": 80, "z": 1}
        body = deployment({"name": "web", "image": "i", "ports": [port], "imag": "i"})
        rejected = await apply(api, f"{DEPLOYMENTS}/d", body, status=400)
        container = '.spec.template.spec.containers[name="web"]'
        assert rejected["message"].splitlines() == [
            f"{prefix} (/d; apps/v1, Kind=Deployment): errors:",
            f'  {container}.ports[containerPort=80,protocol="TCP"].z: field not declared in schema',
            f"  {container}.imag: field not declared in schema",
        ]

    with_api(main)


def test_only_apply_accepts_force(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await api.json("POST", CONFIG_MAPS, config_map())
        await api.json("PATCH", f"{CONFIG_MAPS}/a", {"data": {"k": "v"}}, headers=MERGE, force="true", status=422)

    with_api(main)


def test_apply_removes_a_top_level_field_that_it_no_longer_sends(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await apply(api, f"{CONFIG_MAPS}/a", {**config_map(k="1"), "immutable": False}, status=201)
        assert "immutable" not in await apply(api, f"{CONFIG_MAPS}/a", config_map(k="1"), status=200)

    with_api(main)


def test_the_creator_of_a_job_owns_its_default_labels_but_not_the_generated_ones(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        template = deployment({"name": "c", "image": "i"})["spec"]["template"]
        template["spec"]["restartPolicy"] = "Never"
        job = {"metadata": {"name": "j"}, "spec": {"template": template}}
        (fields,) = owners(await api.json("POST", "/apis/batch/v1/namespaces/default/jobs", job, status=201)).values()
        assert fields["f:metadata"] == {"f:labels": {".": {}, "f:app": {}}}
        assert "f:selector" not in fields["f:spec"]

    with_api(main)
