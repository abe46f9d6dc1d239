"""Tests which CustomResourceDefinitions are rejected, with the paths and messages of upstream."""

import base64
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any

import orjson
import pytest

from k8sfromscratch.component_base.tls import pki
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi

Run = Callable[..., None]
Make = Callable[..., Any]
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
SCHEMA = "spec.versions[0].schema.openAPIV3Schema"
SPEC = f"{SCHEMA}.properties[spec]"
STRING = {"type": "string"}
MERGE = {"content-type": "application/merge-patch+json"}


def find_causes(run: Run, definition: dict[str, Any]) -> list[tuple[str, str]]:
    found: list[tuple[str, str]] = []

    async def test(api: Api) -> None:
        answer = await api.json("POST", DEFINITIONS, definition, status=422)
        assert answer["details"]["kind"] == "CustomResourceDefinition"
        found.extend((one["field"], one["message"]) for one in answer["details"]["causes"])

    run(test)
    return found


SPECS: list[tuple[dict[str, Any], str, str]] = [
    ({"properties": {"a": STRING}}, f"{SPEC}.type", "Required value: must not be empty for specified object fields"),
    (
        {"type": "text"},
        f"{SPEC}.type",
        'Unsupported value: "text": supported values: "array", "boolean", "integer", "number", "object", "string"',
    ),
    ({"type": "array"}, f"{SPEC}.items", "Required value: must be specified"),
    (
        {"type": "array", "items": STRING, "uniqueItems": True},
        f"{SPEC}.uniqueItems",
        "Forbidden: uniqueItems cannot be set to true since the runtime complexity becomes quadratic",
    ),
    (
        {"type": "object", "properties": {"a": STRING}, "additionalProperties": STRING},
        f"{SPEC}.additionalProperties",
        "Forbidden: additionalProperties and properties are mutual exclusive",
    ),
    ({"type": "object", "$ref": "#/definitions/x"}, f"{SPEC}.$ref", "Forbidden: $ref is not supported"),
    (
        {"type": "object", "x-kubernetes-embedded-resource": True},
        f"{SPEC}.properties",
        (
            "Required value: must not be empty if x-kubernetes-embedded-resource is true without"
            " x-kubernetes-preserve-unknown-fields"
        ),
    ),
    (
        {"type": "object", "x-kubernetes-list-type": "set"},
        f"{SPEC}.type",
        'Invalid value: "object": must be array if x-kubernetes-list-type is specified',
    ),
    (
        {"type": "array", "items": {"type": "object"}, "x-kubernetes-list-type": "map"},
        f"{SPEC}.x-kubernetes-list-map-keys",
        "Required value: must not be empty if x-kubernetes-list-type is map",
    ),
    (
        {
            "type": "array",
            "items": {"type": "object", "properties": {"name": STRING}},
            "x-kubernetes-list-type": "map",
            "x-kubernetes-list-map-keys": ["name"],
        },
        f"{SPEC}.items.properties[name].default",
        (
            "Required value: this property is in x-kubernetes-list-map-keys, so it must have a default or be a required"
            " property"
        ),
    ),
    (
        {"type": "integer", "default": "x"},
        f"{SPEC}.default",
        'Invalid value: "string":  in body must be of type integer: "string"',
    ),
    (
        {"type": "object", "default": {"a": 1}},
        f"{SPEC}.default",
        'Invalid value: {"a":1}: must not have unknown fields',
    ),
    (
        {"type": "object", "anyOf": [{"type": "object"}]},
        f"{SPEC}.anyOf[0].type",
        "Forbidden: must be empty to be structural",
    ),
    (
        {"type": "object", "oneOf": [{"properties": {"a": {"minLength": 1}}}]},
        f"{SPEC}.properties[a]",
        f"Required value: because it is defined in {SPEC}.oneOf[0].properties[a]",
    ),
    (
        {"type": "string", "pattern": "["},
        f"{SPEC}.pattern",
        'Invalid value: "[": must be a valid regular expression, but isn\'t: error parsing regexp: missing closing ]: `[`',
    ),
    (
        {"type": "integer", "x-kubernetes-validations": [{"rule": "self > 'a'"}]},
        f"{SPEC}.x-kubernetes-validations[0].rule",
        (
            "Invalid value: \"self > 'a'\": compilation failed: ERROR: <input>:1:6: found no matching overload for"
            " '_>_' applied to '(int, string)'\\n | self > 'a'\\n | .....^"
        ),
    ),
    (
        {"type": "array", "items": {"type": "integer", "x-kubernetes-validations": [{"rule": "self > oldSelf"}]}},
        f"{SPEC}.items.x-kubernetes-validations[0].rule",
        (
            'Invalid value: "self > oldSelf": oldSelf cannot be used on the uncorrelatable portion of the schema'
            f" within {SPEC}.items.x-kubernetes-validations[0]"
        ),
    ),
]


@pytest.mark.parametrize(("spec", "field", "message"), SPECS)
def test_schemas_that_are_not_structural_are_rejected(
    with_api: RunWithApi, definition: Make, spec: dict[str, Any], field: str, message: str
) -> None:
    schema = {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}}
    assert find_causes(with_api, definition(schema=schema)) == [(field, message.replace("\\n", "\n"))]


def change_definition(definition: dict[str, Any], path: str, value: Any) -> dict[str, Any]:
    copy = orjson.loads(orjson.dumps(definition))
    at, *steps = copy, *path.split(".")
    for step in steps[:-1]:
        at = at[int(step)] if step.isdigit() else at[step]
    at[steps[-1]] = value
    return copy


HOOK = {"url": "https://127.0.0.1:1/"}
FIELDS: list[tuple[str, Any, str, str]] = [
    (
        "metadata.name",
        "x.stable.example.com",
        "metadata.name",
        'Invalid value: "x.stable.example.com": must be spec.names.plural+"."+spec.group',
    ),
    ("spec.scope", "Galaxy", "spec.scope", 'Unsupported value: "Galaxy": supported values: "Cluster", "Namespaced"'),
    (
        "spec.versions.0.storage",
        False,
        "spec.versions",
        'Invalid value: ["v1"]: must have exactly one version marked as storage version',
    ),
    ("spec.versions.0.schema", None, "spec.versions[0].schema.openAPIV3Schema", "Required value: schemas are required"),
    (
        "spec.names.listKind",
        "CronTab",
        "spec.names.listKind",
        'Invalid value: "CronTab": kind and listKind may not be the same',
    ),
    (
        "spec.conversion",
        {"strategy": "Magic"},
        "spec.conversion.strategy",
        'Unsupported value: "Magic": supported values: "None", "Webhook"',
    ),
    (
        "spec.conversion",
        {"strategy": "Webhook", "webhook": {"conversionReviewVersions": ["v1"]}},
        "spec.conversion.webhookClientConfig",
        "Required value: required when strategy is set to Webhook",
    ),
    (
        "spec.conversion",
        {"strategy": "Webhook", "webhook": {"clientConfig": HOOK, "conversionReviewVersions": ["v9"]}},
        "spec.conversion.conversionReviewVersions",
        'Invalid value: ["v9"]: must include at least one of v1, v1beta1',
    ),
    (
        "spec.conversion",
        {"strategy": "Webhook", "webhook": {"clientConfig": {"url": "http://a/"}, "conversionReviewVersions": ["v1"]}},
        "spec.conversion.webhookClientConfig.url",
        "Invalid value: \"http\": 'https' is the only allowed URL scheme; desired format: https://host[:port]/path",
    ),
    (
        "spec.conversion",
        {"strategy": "None", "webhook": {"clientConfig": HOOK, "conversionReviewVersions": []}},
        "spec.conversion.webhookClientConfig",
        "Forbidden: should not be set when strategy is not set to Webhook",
    ),
    (
        "spec.preserveUnknownFields",
        True,
        "spec.preserveUnknownFields",
        (
            "Invalid value: true: cannot set to true, set x-kubernetes-preserve-unknown-fields to true in"
            " spec.versions[*].schema instead"
        ),
    ),
    (
        "spec.versions.0.subresources",
        {"scale": {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".spec.replicas"}},
        "spec.versions[0].subresources.scale.statusReplicasPath",
        'Invalid value: ".spec.replicas": should be a json path under .status',
    ),
    (
        "spec.versions.0.additionalPrinterColumns",
        [{"name": "A", "type": "text", "jsonPath": ".spec.a"}],
        "spec.versions[0].additionalPrinterColumns[0].type",
        'Invalid value: "text": must be one of boolean,date,integer,number,string',
    ),
    (
        "spec.versions.0.additionalPrinterColumns",
        [{"name": "A", "type": "string", "jsonPath": "spec.a"}],
        "spec.versions[0].additionalPrinterColumns[0].JSONPath",
        'Invalid value: "spec.a": must be a simple json path starting with .',
    ),
    (
        "spec.versions.0.selectableFields",
        [{"jsonPath": ".spec.nothing"}],
        "spec.versions[0].selectableFields[0].jsonPath",
        'Invalid value: ".spec.nothing": does not exist in the schema',
    ),
]


@pytest.mark.parametrize(("path", "value", "field", "message"), FIELDS)
def test_invalid_fields_are_rejected(
    with_api: RunWithApi, definition: Make, path: str, value: Any, field: str, message: str
) -> None:
    assert find_causes(with_api, change_definition(definition(), path, value)) == [(field, message)]


def test_a_placeholder_for_the_webhooks_ca_can_be_replaced_once(
    with_api: RunWithApi, definition: Make, establish: Make
) -> None:
    async def test(api: Api) -> None:
        created = definition()
        conversion = {"clientConfig": {**HOOK, "caBundle": "Cg=="}, "conversionReviewVersions": ["v1"]}
        created["spec"]["conversion"] = {"strategy": "Webhook", "webhook": conversion}
        await establish(api, created)
        path = f"{DEFINITIONS}/crontabs.stable.example.com"

        async def set_ca(bundle: str, status: int) -> None:
            change = {"spec": {"conversion": {"webhook": {"clientConfig": {"caBundle": bundle}}}}}
            await api.json("PATCH", path, change, headers=MERGE, status=status)

        await set_ca("Cgo=", 200)
        certificate = pki.issue(pki.Spec("ca", usages=(), ca=True), pki.make_key(), None, datetime.now(UTC))
        await set_ca(base64.b64encode(pki.certificate_pem(certificate)).decode(), 200)
        await set_ca("Cg==", 422)

    with_api(test)


def test_updates_cannot_change_immutable_fields(with_crontabs: Run) -> None:
    async def test(api: Api) -> None:
        path = f"{DEFINITIONS}/crontabs.stable.example.com"
        definition = await api.json("GET", path)
        answer = await api.json(
            "PUT",
            path,
            change_definition(change_definition(definition, "spec.scope", "Cluster"), "spec.names.kind", "Other"),
            status=422,
        )
        assert [one["field"] for one in answer["details"]["causes"]] == ["spec.scope", "spec.names.kind"]
        emptied = await api.json(
            "PUT", f"{path}/status", change_definition(definition, "status.storedVersions", []), status=422
        )
        assert emptied["details"]["causes"][0]["field"] == "status.storedVersions"

    with_crontabs(test)


def test_protected_groups_need_approval(with_api: RunWithApi, definition: Make) -> None:
    created = change_definition(
        change_definition(definition(), "spec.group", "batch.k8s.io"), "metadata.name", "crontabs.batch.k8s.io"
    )
    assert find_causes(with_api, created)[0][0] == "metadata.annotations[api-approved.kubernetes.io]"


@pytest.mark.parametrize("word", ["items", "additionalProperties"])
@pytest.mark.parametrize(
    "schema", [{"properties": {"a": 1}}, {"type": "string", "enum": 5}, {"minimum": "a"}, {"items": 3}, 3]
)
def test_nested_schemas_of_wrong_types_are_rejected(
    with_api: RunWithApi, definition: Make, word: str, schema: Any
) -> None:
    async def test(api: Api) -> None:
        obj = definition(
            schema={"openAPIV3Schema": {"type": "object", "properties": {"spec": {"type": "object", word: schema}}}}
        )
        message = (await api.json("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", obj, status=400))[
            "message"
        ]
        assert "json: cannot unmarshal" in message and f"openAPIV3Schema.properties.{word}" in message

    with_api(test)
