"""Tests `kubectl apply --server-side` with objects of client-side `kubectl apply`.

Fields of the same user cause no conflicts.
"""

import json

from tests.support.cluster.apiserver.fixtures import Api, RunWithApi

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
APPLY = {"content-type": "application/apply-patch+yaml"}
MERGE = {"content-type": "application/merge-patch+json"}
ANNOTATION = "kubectl.kubernetes.io/last-applied-configuration"


def config_map(**data):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a", "namespace": "default"}, "data": data}


async def client_side_applied(api: Api, annotation=None, **data):
    """Creates an object like client-side apply.

    The manifest is in an annotation, and an Update owns the fields.
    """
    body = config_map(**data)
    body["metadata"]["annotations"] = {ANNOTATION: annotation or json.dumps(config_map(**data))}
    return await api.json("POST", CONFIG_MAPS, body, status=201, fieldManager="kubectl-client-side-apply")


async def apply(api: Api, body, manager="kubectl", status=200, **query):
    return await api.json(
        "PATCH", f"{CONFIG_MAPS}/a", body, headers=APPLY, status=status, fieldManager=manager, **query
    )


def get_last_applied(obj):
    return json.loads(obj["metadata"]["annotations"][ANNOTATION])


def test_fields_of_client_side_apply_cause_no_conflict(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await client_side_applied(api, k="1", l="1")
        changed = await apply(api, config_map(k="2", l="1"))
        assert changed["data"] == {"k": "2", "l": "1"}
        assert get_last_applied(changed) == {
            **config_map(k="2", l="1"),
            "metadata": {"name": "a", "namespace": "default", "annotations": {}},
        }

    with_api(main)


def test_changes_of_other_managers_still_cause_a_conflict(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await client_side_applied(api, k="1", l="1")
        await api.json(
            "PATCH", f"{CONFIG_MAPS}/a", {"data": {"l": "theirs"}}, headers=MERGE, status=200, fieldManager="editor"
        )
        rejected = await apply(api, config_map(k="2", l="2"), status=409)
        assert [cause["field"] for cause in rejected["details"]["causes"]] == [".data.l"]
        forced = await apply(api, config_map(k="2", l="2"), force="true")
        assert forced["data"] == {"k": "2", "l": "2"}

    with_api(main)


def test_other_managers_have_conflicts_with_client_side_apply(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await client_side_applied(api, k="1")
        rejected = await apply(api, config_map(k="2"), manager="other", status=409)
        assert rejected["details"]["causes"][0]["field"] == ".data.k"
        forced = await apply(api, config_map(k="2"), manager="other", force="true")
        assert get_last_applied(forced) == config_map(k="1"), "only kubectl changes its annotation"

    with_api(main)


def test_an_invalid_annotation_does_not_prevent_conflicts(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        for bad in (
            "no JSON",
            "[1]",
            json.dumps({**config_map(k="1"), "apiVersion": "v0"}),
            '{"a":' * 300 + "1" + "}" * 300,
        ):
            await client_side_applied(api, bad, k="1")
            await apply(api, config_map(k="2"), status=409)
            await api.json("DELETE", f"{CONFIG_MAPS}/a", status=200)

    with_api(main)


def test_large_manifests_are_not_stored_in_the_annotation(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await client_side_applied(api, k="1")
        big = await apply(api, config_map(k="2", l="x" * 300_000))
        assert ANNOTATION not in big["metadata"].get("annotations", {})

    with_api(main)
