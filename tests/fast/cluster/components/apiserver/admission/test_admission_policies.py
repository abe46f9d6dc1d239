"""Tests ValidatingAdmissionPolicies: rejected requests, warnings, parameters, and invalid policies."""

import json

import pytest

from k8sfromscratch.components.apiserver.admission.decisions.chain import build_chain
from tests.support.cluster.apiserver.fixtures import Api, RunWithApi

POLICIES = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies"
BINDINGS = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings"
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
WRITTEN = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"], "resources": ["configmaps"]}
SMALL = {"expression": "object.data.size() < 3"}


def policy(*validations, **spec):
    return {
        "metadata": {"name": "p"},
        "spec": {"matchConstraints": {"resourceRules": [WRITTEN]}, "validations": list(validations), **spec},
    }


def binding(*actions, name="b", **spec):
    return {
        "metadata": {"name": name},
        "spec": {"policyName": "p", "validationActions": list(actions or ("Deny",)), **spec},
    }


def annotations(*expressions, key="k"):
    return {"auditAnnotations": [{"key": key, "valueExpression": expression} for expression in expressions]}


async def configure(api: Api, validating_policy, *bindings):
    await api.json("POST", POLICIES, validating_policy, status=201)
    for policy_binding in bindings or (binding(),):
        await api.json("POST", BINDINGS, policy_binding, status=201)
    await api.server.feed.caught_up()


async def create(api: Api, name="a", status=201, **data):
    return await api.json("POST", CONFIG_MAPS, api.config_map(name, **data), status=status)


def test_invalid_requests_are_denied_with_upstreams_message(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await configure(api, policy(SMALL))
        await create(api, "small", k="1")
        rejected = await create(api, "big", 422, a="1", b="2", c="3")
        said = (
            "ValidatingAdmissionPolicy 'p' with binding 'b' denied request: failed expression: object.data.size() < 3"
        )
        assert (rejected["message"], rejected["reason"]) == (f'configmaps "big" is forbidden: {said}', "Invalid")
        assert rejected["details"] == {"name": "big", "kind": "configmaps", "causes": [{"message": said}]}
        changed = {"data": {"b": "2", "c": "3"}}
        await api.json(
            "PATCH",
            f"{CONFIG_MAPS}/small",
            changed,
            headers={"content-type": "application/merge-patch+json"},
            status=422,
        )
        await api.json("DELETE", f"{BINDINGS}/b", status=200)
        await api.server.feed.caught_up()
        await create(api, "big", a="1", b="2", c="3")

    with_api(main)


@pytest.mark.parametrize(
    ("validation", "code", "said"),
    [
        ({"expression": "false", "message": " too bad "}, 422, "too bad"),
        (
            {"expression": "false", "messageExpression": "'no ' + object.metadata.name", "message": "unused"},
            422,
            "no a",
        ),
        ({"expression": "false", "messageExpression": "string(object.nope)", "message": "instead"}, 422, "instead"),
        ({"expression": "false", "reason": "Forbidden"}, 403, "failed expression: false"),
        ({"expression": "object.nope == 1"}, 422, "expression 'object.nope == 1' resulted in error: no such key: nope"),
    ],
)
def test_a_denial_has_the_reason_and_message_of_the_policy(with_api: RunWithApi, validation, code, said):
    async def main(api: Api) -> None:
        await configure(api, policy(validation))
        rejected = await create(api, status=code)
        assert rejected["message"].endswith(f"denied request: {said}")

    with_api(main)


def test_warnings_and_ignored_failures_allow_the_request(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await configure(
            api,
            policy(
                {"expression": "false", "message": "careful"},
                {"expression": "object.nope == 1"},
                failurePolicy="Ignore",
            ),
            binding("Warn", "Audit"),
        )
        answer = await api.request("POST", CONFIG_MAPS, api.config_map("a"))
        assert answer.status == 201
        assert (
            answer.headers["Warning"]
            == "299 - \"Validation failed for ValidatingAdmissionPolicy 'p' with binding 'b': careful\""
        )

    with_api(main)


def test_expressions_can_use_variables_and_the_request(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        variables = [
            {"name": "keys", "expression": "object.data.map(k, k)"},
            {"name": "broken", "expression": "object.nope"},
            {"name": "allowed", "expression": "variables.keys.all(k, k.startsWith('a'))"},
        ]
        asked = (
            "variables.allowed && request.operation == 'CREATE' && namespaceObject.metadata.name == 'default' &&"
            " oldObject == null"
        )
        await configure(
            api,
            policy(
                {"expression": asked},
                {"expression": "object.metadata.name != 'ask' || variables.broken"},
                variables=variables,
            ),
        )
        await create(api, "fine", a="1", ab="2")
        await create(api, "wrong", 422, b="1")
        rejected = await create(api, "ask", 422, a="1")
        assert rejected["message"].endswith('composited variable "broken" fails to evaluate: no such key: nope')

    with_api(main)


@pytest.mark.parametrize(
    ("constraints", "spec", "where", "rejected"),
    [
        ({}, {}, {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "elsewhere"}}}, False),
        ({}, {}, {"objectSelector": {"matchExpressions": [{"key": "x", "operator": "DoesNotExist"}]}}, True),
        ({"excludeResourceRules": [{**WRITTEN, "resourceNames": ["a"]}]}, {}, {}, False),
        ({"excludeResourceRules": [{**WRITTEN, "resourceNames": ["b"]}]}, {}, {}, True),
        ({}, {"matchConditions": [{"name": "named", "expression": "object.metadata.name == 'b'"}]}, {}, False),
        ({}, {"matchConditions": [{"name": "untold", "expression": "object.nope == 1"}]}, {}, True),
        (
            {},
            {"matchConditions": [{"name": "untold", "expression": "object.nope == 1"}], "failurePolicy": "Ignore"},
            {},
            False,
        ),
    ],
)
def test_a_policy_applies_to_matching_requests(with_api: RunWithApi, constraints, spec, where, rejected):
    async def main(api: Api) -> None:
        rules = {"resourceRules": [WRITTEN], **constraints}
        await configure(
            api,
            policy({"expression": "false"}, matchConstraints=rules, **spec),
            binding(**({"matchResources": where} if where else {})),
        )
        await create(api, status=422 if rejected else 201)

    with_api(main)


def test_a_binding_selects_the_parameters(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        await create(api, "limits", most="2")
        limited = policy(
            {"expression": "object.data.size() <= int(params.data.most)"},
            paramKind={"apiVersion": "v1", "kind": "ConfigMap"},
        )
        limited["spec"]["matchConstraints"]["excludeResourceRules"] = [{**WRITTEN, "resourceNames": ["limits"]}]
        await configure(api, limited, binding(paramRef={"name": "limits", "parameterNotFoundAction": "Deny"}))
        await create(api, "two", a="1", b="2")
        await create(api, "three", 422, a="1", b="2", c="3")
        await api.json("DELETE", f"{CONFIG_MAPS}/limits", status=200)
        await api.server.feed.caught_up()
        rejected = await create(api, "one", 422, a="1")
        assert rejected["message"].endswith(
            "failed to configure binding: no params found for policy binding with `Deny` parameterNotFoundAction"
        )
        allowing = {"spec": {"paramRef": {"parameterNotFoundAction": "Allow"}}}
        await api.json(
            "PATCH", f"{BINDINGS}/b", allowing, headers={"content-type": "application/merge-patch+json"}, status=200
        )
        await api.server.feed.caught_up()
        await create(api, "one", a="1")

    with_api(main)


def test_policies_do_not_apply_to_policies(with_api: RunWithApi) -> None:
    async def main(api: Api) -> None:
        everything = {
            "resourceRules": [{"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["*"], "resources": ["*"]}]
        }
        await configure(api, policy({"expression": "false"}, matchConstraints=everything))
        await create(api, status=422)
        await api.json("DELETE", f"{POLICIES}/p", status=200)
        await api.server.feed.caught_up()
        await create(api)

    with_api(main)


@pytest.mark.parametrize(
    ("changes", "fields"),
    [
        ({"validations": [{"expression": "object.x ="}]}, ["spec.validations[0].expression"]),
        ({"validations": [{"expression": "'text'"}]}, ["spec.validations[0].expression"]),
        ({"validations": [{"expression": "params == null"}]}, ["spec.validations[0].expression"]),
        ({"validations": [{"expression": "object.x"}]}, ["spec.validations[0].expression"]),
        ({"validations": [{"expression": "request.color == 'red'"}]}, ["spec.validations[0].expression"]),
        ({"validations": [{"expression": "variables.missing == 1"}]}, ["spec.validations[0].expression"]),
        ({"validations": [{"expression": "authorizer.check('get').allowed()"}]}, ["spec.validations[0].expression"]),
        (
            {
                "validations": [
                    {"expression": "true", "messageExpression": "authorizer.path('/x').check('get').reason()"}
                ]
            },
            ["spec.validations[0].messageExpression"],
        ),
        (
            {
                "variables": [{"name": "v", "expression": "1"}],
                "validations": [{"expression": "variables.v == 'a'"}],
            },
            ["spec.validations[0].expression"],
        ),
        (
            {"validations": [{"expression": "true", "messageExpression": "1"}]},
            ["spec.validations[0].messageExpression"],
        ),
        ({"variables": [{"name": "v", "expression": "("}]}, ["spec.variables[0].expression"]),
        ({"variables": [{"name": "no-name", "expression": "1"}]}, ["spec.variables[0].name"]),
        ({"validations": []}, ["spec.validations", "spec.auditAnnotations"]),
        (annotations("object.x"), ["spec.auditAnnotations[0].valueExpression"]),
        (annotations("1"), ["spec.auditAnnotations[0].valueExpression"]),
        (annotations(" "), ["spec.auditAnnotations[0].valueExpression"]),
        (annotations("'" + "x" * 5119 + "'"), ["spec.auditAnnotations[0].valueExpression"]),
        (annotations("'x'", "'y'"), ["spec.auditAnnotations[1].key"]),
        (annotations("'x'", key="a/b"), ["spec.auditAnnotations[0].key"]),
        (
            {"auditAnnotations": [{"key": f"k{i}", "valueExpression": "'x'"} for i in range(21)]},
            ["spec.auditAnnotations"],
        ),
        ({"matchConstraints": None}, ["spec.matchConstraints"]),
        ({"matchConstraints": {}}, ["spec.matchConstraints.resourceRules"]),
        ({"paramKind": {"kind": "X"}}, ["spec.paramKind.apiVersion"]),
    ],
)
def test_invalid_policies_are_rejected(with_api: RunWithApi, changes, fields):
    async def main(api: Api) -> None:
        rejected = await api.json("POST", POLICIES, policy(SMALL, **changes), status=422)
        assert [cause["field"] for cause in rejected["details"]["causes"]] == fields, json.dumps(rejected)

    with_api(main)


@pytest.mark.parametrize(
    ("changes", "fields"),
    [
        ({"validationActions": []}, ["spec.validationActions"]),
        ({"validationActions": ["Deny", "Warn"]}, ["spec.validationActions"]),
        ({"validationActions": ["Shout"]}, ["spec.validationActions[0]"]),
        ({"policyName": ""}, ["spec.policyName"]),
        ({"paramRef": {"name": "x"}}, ["spec.paramRef.parameterNotFoundAction"]),
        ({"paramRef": {"parameterNotFoundAction": "Deny"}}, ["spec.paramRef.name", "spec.paramRef.selector"]),
    ],
)
def test_invalid_bindings_are_rejected(with_api: RunWithApi, changes, fields):
    async def main(api: Api) -> None:
        rejected = await api.json("POST", BINDINGS, {**binding(), "spec": {**binding()["spec"], **changes}}, status=422)
        assert [cause["field"] for cause in rejected["details"]["causes"]] == fields

    with_api(main)


def test_the_plugin_has_upstreams_name() -> None:
    assert (
        build_chain(lambda: "x", enable=("ValidatingAdmissionPolicy",)).names
        == build_chain(lambda: "x", disable=("ValidatingAdmissionPolicy",)).names
    )
