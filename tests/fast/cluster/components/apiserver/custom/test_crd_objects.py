"""Tests custom resources with the schema of their definition: validation, pruning, defaults, patches and apply."""

from collections.abc import Callable
from typing import Any

import pytest

from k8sfromscratch.api.encoding.protobuf_messages import MEDIA_TYPE
from tests.support.cluster.apiserver.fixtures import Api

Run = Callable[..., None]
Make = Callable[..., Any]
CRONTABS = "/apis/stable.example.com/v1/namespaces/default/crontabs"
MERGE = {"content-type": "application/merge-patch+json"}
APPLY = {"content-type": "application/apply-patch+yaml"}
SUBRESOURCES = {
    "status": {},
    "scale": {
        "specReplicasPath": ".spec.replicas",
        "statusReplicasPath": ".status.replicas",
        "labelSelectorPath": ".status.labelSelector",
    },
}


def schema(**spec: Any) -> dict[str, Any]:
    return {"openAPIV3Schema": {"type": "object", "properties": {"spec": {"type": "object", **spec}}}}


def test_each_invalid_value_is_reported(with_crontabs: Run, crontab: Make) -> None:
    async def test(api: Api) -> None:
        rejected = await api.json(
            "POST",
            CRONTABS,
            crontab(replicas="many", image=7, ports=[{"port": 1.5}, {"name": "a"}, {"name": "a"}]),
            status=422,
        )
        assert (rejected["reason"], rejected["details"]["kind"], rejected["details"]["group"]) == (
            "Invalid",
            "CronTab",
            "stable.example.com",
        )
        assert [(cause["reason"], cause["field"], cause["message"]) for cause in rejected["details"]["causes"]] == [
            (
                "FieldValueTypeInvalid",
                "spec.replicas",
                'Invalid value: "string": spec.replicas in body must be of type integer: "string"',
            ),
            (
                "FieldValueTypeInvalid",
                "spec.image",
                'Invalid value: "integer": spec.image in body must be of type string: "integer"',
            ),
            (
                "FieldValueTypeInvalid",
                "spec.ports[0].port",
                'Invalid value: "number": spec.ports[0].port in body must be of type integer,string: "number"',
            ),
            ("FieldValueRequired", "spec.ports[0].name", "Required value"),
            ("FieldValueDuplicate", "spec.ports[2]", 'Duplicate value: {"name":"a"}'),
        ]
        one = await api.json("POST", CRONTABS, crontab(replicas=11), status=422)
        assert (
            one["message"]
            == 'CronTab.stable.example.com "a" is invalid: spec.replicas: Invalid value: 11: spec.replicas in body'
            " should be less than or equal to 10"
        )

    with_crontabs(test)


def test_an_update_needs_a_version(with_crontabs: Run, crontab: Make) -> None:
    async def test(api: Api) -> None:
        created = await api.json("POST", CRONTABS, crontab(), status=201)
        rejected = await api.json("PUT", f"{CRONTABS}/a", crontab(), status=422)
        assert [cause["field"] for cause in rejected["details"]["causes"]] == ["metadata.resourceVersion"]
        await api.json("PUT", f"{CRONTABS}/a", created, status=200)

    with_crontabs(test)


def test_unknown_fields_are_removed_reported_or_rejected(with_crontabs: Run, crontab: Make) -> None:
    async def test(api: Api) -> None:
        sent = crontab(cronspec="x", free={"any": {"thing": [1]}})
        rejected = await api.json("POST", CRONTABS, sent, fieldValidation="Strict", status=400)
        assert (
            rejected["message"]
            == 'CronTab in version "v1" cannot be handled as a CronTab: strict decoding error: unknown field'
            ' "spec.cronspec"'
        )
        response = await api.request("POST", CRONTABS, sent)
        assert response.headers["Warning"] == '299 - "unknown field \\"spec.cronspec\\""'
        kept = await api.json("GET", f"{CRONTABS}/a")
        assert kept["spec"] == {"free": {"any": {"thing": [1]}}, "image": "busybox"}

    with_crontabs(test)


def test_bodies_of_other_kinds_are_rejected(with_crontabs: Run, crontab: Make) -> None:
    async def test(api: Api) -> None:
        for body in (
            [],
            {},
            {**crontab(), "kind": "Pod"},
            {**crontab(), "apiVersion": "v1"},
            {**crontab(), "metadata": {"name": "a", "labels": 7}},
        ):
            rejected = await api.json("POST", CRONTABS, body, status=400)
            assert rejected["reason"] == "BadRequest"
        bad_name = await api.json("POST", CRONTABS, crontab("Not_A_Name"), status=422)
        assert bad_name["details"]["causes"][0]["field"] == "metadata.name"

    with_crontabs(test)


def test_merge_and_json_patches_are_validated(with_crontabs: Run, crontab: Make) -> None:
    async def test(api: Api) -> None:
        await api.json("POST", CRONTABS, crontab(replicas=1), status=201)
        merged = await api.json("PATCH", f"{CRONTABS}/a", {"spec": {"replicas": 2}}, headers=MERGE, status=200)
        assert (merged["spec"]["replicas"], merged["metadata"]["generation"]) == (2, 2)
        steps = [{"op": "replace", "path": "/spec/replicas", "value": 3}]
        patched = await api.json(
            "PATCH", f"{CRONTABS}/a", steps, headers={"content-type": "application/json-patch+json"}, status=200
        )
        assert patched["spec"]["replicas"] == 3
        rejected = await api.json(
            "PATCH", f"{CRONTABS}/a", {}, headers={"content-type": "application/strategic-merge-patch+json"}, status=415
        )
        assert "application/merge-patch+json" in rejected["message"] and "strategic" not in rejected["message"]
        wrong = await api.json("PATCH", f"{CRONTABS}/a", {"spec": {"replicas": "x"}}, headers=MERGE, status=422)
        assert wrong["details"]["causes"][0]["field"] == "spec.replicas"

    with_crontabs(test)


def test_apply_merges_lists_by_their_keys(with_crontabs: Run, crontab: Make) -> None:
    async def test(api: Api) -> None:
        for manager, name in (("ann", "http"), ("bob", "metrics")):
            body = crontab(ports=[{"name": name, "port": 80}])
            applied = await api.json("PATCH", f"{CRONTABS}/a", body, headers=APPLY, fieldManager=manager)
        assert [one["name"] for one in applied["spec"]["ports"]] == ["http", "metrics"]
        assert {one["manager"] for one in applied["metadata"]["managedFields"]} == {"ann", "bob"}
        conflict = await api.json(
            "PATCH",
            f"{CRONTABS}/a",
            crontab(ports=[{"name": "http", "port": 81}]),
            headers=APPLY,
            fieldManager="bob",
            status=409,
        )
        assert conflict["details"]["causes"][0]["field"] == '.spec.ports[name="http"].port'
        gone = await api.json("PATCH", f"{CRONTABS}/a", crontab(), headers=APPLY, fieldManager="ann", status=200)
        assert [one["name"] for one in gone["spec"]["ports"]] == ["metrics"]

    with_crontabs(test)


def test_spec_and_status_have_separate_writes(with_crontabs: Run, crontab: Make) -> None:
    async def test(api: Api) -> None:
        made = await api.json("POST", CRONTABS, {**crontab(replicas=1), "status": {"phase": "x"}}, status=201)
        assert "status" not in made
        patch = {"metadata": {"labels": {"a": "b"}}, "spec": {"replicas": 5}, "status": {"phase": "Ready"}}
        of_status = await api.json("PATCH", f"{CRONTABS}/a/status", patch, headers=MERGE, status=200)
        assert (of_status["spec"]["replicas"], of_status["status"], of_status["metadata"]["generation"]) == (
            1,
            {"phase": "Ready"},
            1,
        )
        assert "labels" not in of_status["metadata"]
        of_spec = await api.json(
            "PATCH", f"{CRONTABS}/a", {"spec": {"replicas": 5}, "status": {"phase": "Lost"}}, headers=MERGE, status=200
        )
        assert (of_spec["spec"]["replicas"], of_spec["status"], of_spec["metadata"]["generation"]) == (
            5,
            {"phase": "Ready"},
            2,
        )

    with_crontabs(test, subresources=SUBRESOURCES)


def test_a_status_without_a_subresource_is_a_normal_field(with_crontabs: Run, crontab: Make) -> None:
    async def test(api: Api) -> None:
        made = await api.json("POST", CRONTABS, {**crontab(), "status": {"phase": "x"}}, status=201)
        assert made["status"] == {"phase": "x"}
        changed = await api.json("PATCH", f"{CRONTABS}/a", {"status": {"phase": "y"}}, headers=MERGE, status=200)
        assert changed["metadata"]["generation"] == 2
        await api.json("GET", f"{CRONTABS}/a/status", status=404)

    with_crontabs(test)


def test_the_scale_subresource_uses_the_paths_of_the_definition(with_crontabs: Run, crontab: Make) -> None:
    async def test(api: Api) -> None:
        await api.json("POST", CRONTABS, crontab(replicas=1), status=201)
        await api.json(
            "PATCH",
            f"{CRONTABS}/a/status",
            {"status": {"replicas": 1, "labelSelector": "app=a"}},
            headers=MERGE,
            status=200,
        )
        scale = await api.json("GET", f"{CRONTABS}/a/scale", status=200)
        assert (scale["kind"], scale["spec"], scale["status"]) == (
            "Scale",
            {"replicas": 1},
            {"replicas": 1, "selector": "app=a"},
        )
        scale["spec"]["replicas"] = 4
        assert (await api.json("PUT", f"{CRONTABS}/a/scale", scale, status=200))["spec"] == {"replicas": 4}
        await api.json("PATCH", f"{CRONTABS}/a/scale", {"spec": {"replicas": 6}}, headers=MERGE, status=200)
        assert (await api.json("GET", f"{CRONTABS}/a"))["spec"]["replicas"] == 6
        assert (await api.json("PATCH", f"{CRONTABS}/a/scale", {"spec": {"replicas": 60}}, headers=MERGE, status=422))[
            "reason"
        ] == "Invalid"

    with_crontabs(test, subresources=SUBRESOURCES)


def test_combinations_of_schemas_restrict_values(with_crontabs: Run, crontab: Make) -> None:
    async def test(api: Api) -> None:
        rejected = await api.json("POST", CRONTABS, crontab(), status=422)
        assert rejected["details"]["causes"][0] == {
            "reason": "FieldValueInvalid",
            "message": 'Invalid value: "": "spec" must validate one and only one schema (oneOf). Found none valid',
            "field": "<nil>",
        }
        both = await api.json("POST", CRONTABS, crontab(a=1, b=2), status=422)
        assert both["message"].endswith(
            '"spec" must validate one and only one schema (oneOf). Found 2 valid alternatives'
        )
        await api.json("POST", CRONTABS, crontab(a=1), status=201)

    integers = {"a": {"type": "integer"}, "b": {"type": "integer"}}
    with_crontabs(test, schema=schema(properties=integers, oneOf=[{"required": ["a"]}, {"required": ["b"]}]))


def test_cel_rules_check_values_and_their_changes(with_crontabs: Run, crontab: Make) -> None:
    async def test(api: Api) -> None:
        rejected = await api.json("POST", CRONTABS, crontab(min=3, max=2), status=422)
        assert [(one["field"], one["message"]) for one in rejected["details"]["causes"]] == [
            ("spec", 'Invalid value: "object": 3 is more than 2')
        ]
        await api.json("POST", CRONTABS, crontab(min=1, max=2), status=201)
        moved = await api.json("PATCH", f"{CRONTABS}/a", {"spec": {"min": 2}}, headers=MERGE, status=422)
        assert moved["details"]["causes"] == [
            {"reason": "FieldValueForbidden", "message": "Forbidden: min is immutable", "field": "spec.min"}
        ]
        await api.json("PATCH", f"{CRONTABS}/a", {"spec": {"max": 5}}, headers=MERGE, status=200)

    rules = [{"rule": "self.min <= self.max", "messageExpression": "'%d is more than %d'.format([self.min, self.max])"}]
    fixed = {
        "type": "integer",
        "x-kubernetes-validations": [
            {"rule": "self == oldSelf", "message": "min is immutable", "reason": "FieldValueForbidden"}
        ],
    }
    with_crontabs(
        test,
        schema=schema(properties={"min": fixed, "max": {"type": "integer"}}, **{"x-kubernetes-validations": rules}),
    )


def test_objects_are_selected_by_selectable_fields(with_crontabs: Run, crontab: Make) -> None:
    async def test(api: Api) -> None:
        for name, replicas in (("a", 1), ("b", 2)):
            await api.json("POST", CRONTABS, crontab(name, replicas=replicas), status=201)
        found = await api.json("GET", CRONTABS, fieldSelector="spec.replicas=2", status=200)
        assert [one["metadata"]["name"] for one in found["items"]] == ["b"]
        rejected = await api.json("GET", CRONTABS, fieldSelector="spec.image=x", status=400)
        assert "field label not supported: spec.image" in rejected["message"]

    with_crontabs(test, selectableFields=[{"jsonPath": ".spec.replicas"}])


@pytest.mark.parametrize("dry_run", [True, False])
def test_deletecollection_can_be_a_dry_run(with_crontabs: Run, crontab: Make, dry_run: bool) -> None:
    async def test(api: Api) -> None:
        for name in ("a", "b"):
            await api.json("POST", CRONTABS, crontab(name), status=201)
        gone = await api.json("DELETE", CRONTABS, status=200, **({"dryRun": "All"} if dry_run else {}))
        assert len(gone["items"]) == 2
        assert len((await api.json("GET", CRONTABS))["items"]) == (2 if dry_run else 0)

    with_crontabs(test)


def test_a_deprecated_version_causes_a_warning(with_crontabs: Run) -> None:
    async def test(api: Api) -> None:
        response = await api.request("GET", CRONTABS)
        assert response.headers["Warning"] == '299 - "stable.example.com/v1 CronTab is deprecated"'

    with_crontabs(test, deprecated=True)


def test_a_finalizer_without_a_slash_is_accepted_with_a_warning(with_crontabs: Run, crontab: Make) -> None:
    async def test(api: Api) -> None:
        held = crontab()
        held["metadata"]["finalizers"] = ["keeper"]
        response = await api.request("POST", CRONTABS, held)
        assert response.status == 201, response.body
        warning = response.headers["Warning"]
        assert "prefer a domain-qualified finalizer name to avoid accidental conflicts" in warning
        await api.json("PATCH", f"{CRONTABS}/a", {"spec": {"replicas": 2}}, headers=MERGE, status=200)

    with_crontabs(test)


def test_a_body_with_an_empty_spec_is_accepted(with_crontabs: Run, crontab: Make) -> None:
    async def test(api: Api) -> None:
        made = await api.json("POST", CRONTABS, {**crontab(), "spec": None}, status=201)
        assert "spec" not in made

    with_crontabs(test)


def test_numbers_are_stored_in_gos_format(with_crontabs: Run, crontab: Make) -> None:
    async def test(api: Api) -> None:
        body = b'{"apiVersion":"stable.example.com/v1","kind":"CronTab","metadata":{"name":"a"},"spec":{"free":'
        body += b'{"whole":1.0,"half":0.5,"wide":18446744073709551615}}}'
        await api.json("POST", CRONTABS, body, status=201)
        response = await api.request("GET", f"{CRONTABS}/a")
        assert b'"free":{"half":0.5,"whole":1,"wide":1.8446744073709552e+19}' in response.body

    with_crontabs(test)


@pytest.mark.parametrize(
    ("replicas", "why"),
    [
        (-1, "Invalid value: -1: should be a non-negative integer"),
        (2**31, "Invalid value: 2147483648: should be less than or equal to 2147483647"),
        ("two", "Invalid value: 0: .spec.free.count accessor error: two is of the type string, expected int64"),
    ],
)
def test_replicas_at_the_scale_path_must_be_valid_counts(
    with_crontabs: Run, crontab: Make, replicas: Any, why: str
) -> None:
    async def test(api: Api) -> None:
        rejected = await api.json("POST", CRONTABS, crontab(free={"count": replicas}), status=422)
        assert rejected["details"]["causes"] == [
            {"reason": "FieldValueInvalid", "message": why, "field": ".spec.free.count"}
        ]

    paths = {"specReplicasPath": ".spec.free.count", "statusReplicasPath": ".status.replicas"}
    with_crontabs(test, subresources={"scale": paths})


def test_the_types_of_embedded_metadata_are_checked(with_crontabs: Run, crontab: Make) -> None:
    async def test(api: Api) -> None:
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a", "color": "red", "creationTimestamp": None}}
        made = await api.json("POST", CRONTABS, crontab(pod=pod), status=201)
        assert made["spec"]["pod"]["metadata"] == {"name": "a"}
        rejected = await api.json("POST", CRONTABS, crontab("b", pod=pod), status=400, fieldValidation="Strict")
        assert 'unknown field "spec.pod.metadata.color"' in rejected["message"]
        pod["metadata"] = {"labels": "x"}
        rejected = await api.json("POST", CRONTABS, crontab("b", pod=pod), status=400)
        assert "json: cannot unmarshal string into Go struct field ObjectMeta.labels" in rejected["message"]

    embedded = {"type": "object", "x-kubernetes-embedded-resource": True, "x-kubernetes-preserve-unknown-fields": True}
    with_crontabs(test, schema=schema(properties={"pod": embedded}))


def test_duplicate_keys_in_yaml_bodies_are_reported(with_crontabs: Run) -> None:
    async def test(api: Api) -> None:
        yaml = {"content-type": "application/yaml"}
        body = b"apiVersion: stable.example.com/v1\nkind: CronTab\nmetadata: {name: a}\nspec:\n  replicas: 1\n  replicas: 2\n"
        rejected = await api.json("POST", CRONTABS, body, headers=yaml, status=400, fieldValidation="Strict")
        assert rejected["message"].endswith(
            'strict decoding error: yaml: unmarshal errors:\n  line 6: key "replicas" already set in map'
        )
        made = await api.request("POST", CRONTABS, body, headers=yaml, fieldValidation="Warn")
        assert (made.status, made.headers["Warning"]) == (201, r'299 - "line 6: key \"replicas\" already set in map"')
        rejected = await api.json(
            "PATCH", f"{CRONTABS}/a", body, headers=APPLY, status=400, fieldManager="me", fieldValidation="Strict"
        )
        assert rejected["message"].startswith(
            "error strict decoding YAML: error converting YAML to JSON: yaml: unmarshal"
        )

    with_crontabs(test)


def test_only_the_metadata_of_custom_resources_is_available_in_protobuf(with_crontabs: Run, crontab: Make) -> None:
    async def test(api: Api) -> None:
        await api.json("POST", CRONTABS, crontab("a"), status=201)
        metadata = f"{MEDIA_TYPE};as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"
        for accepted, status, expected in (
            (f"{MEDIA_TYPE},application/json", 200, "application/json"),
            (f"{metadata},application/json", 200, MEDIA_TYPE),
            (MEDIA_TYPE, 406, MEDIA_TYPE),
        ):
            response = await api.request("GET", CRONTABS, headers={"accept": accepted})
            assert (response.status, response.content_type) == (status, expected)

    with_crontabs(test)
