"""Tests the type checks of admission policies. The expected warnings are those of kube-controller-manager 1.34.3."""

from typing import Any

import pytest

from k8sfromscratch.api.schema import decode as schema
from k8sfromscratch.core.admission.type_checking import find_warnings, list_matched
from k8sfromscratch.core.cel.openapi import convert_node

DEPLOYMENT, POD, CONFIG_MAP = ("apps/v1", "Deployment"), ("v1", "Pod"), ("v1", "ConfigMap")


def check(*expressions: str, kinds: tuple[tuple[str, str], ...] = (DEPLOYMENT,), **spec: Any) -> list[str]:
    policy = {"spec": {"validations": [{"expression": expression} for expression in expressions], **spec}}
    types = [
        (
            f"{version if '/' in version else '/' + version}, Kind={name}",
            convert_node(schema.field_schema((version, name)), name),
        )
        for version, name in kinds
    ]
    params = convert_node(schema.field_schema(CONFIG_MAP), "ConfigMap")
    return [warning["warning"] for warning in find_warnings(policy, types, params)]


@pytest.mark.parametrize(
    "expression",
    [
        "object.spec.replicas > 1 && object.kind == 'x' && oldObject != object",
        "object.metadata.namespace == 'a' && object.metadata.__namespace__ == 'a'",
        "object.metadata.creationTimestamp > timestamp('2020-01-01T00:00:00Z')",
        "object.metadata.labels.a == 'b' && object.metadata.labels['x'] == 'b'",
        "object.spec.strategy.rollingUpdate.maxSurge == 1 || object.spec.strategy.rollingUpdate.maxSurge == '1%'",
        "has(object.spec) && object.spec.template.spec.securityContext.runAsNonRoot",
        "authorizer.requestResource.check('approve').allowed()",
        "object.spec.template.spec.containers.all(c, quantity(c.resources.limits['cpu']).isLessThan(quantity('1')))",
        "params.data.a == 'b'",
    ],
)
def test_correct_expressions_have_no_warnings(expression: str) -> None:
    assert check(expression, paramKind={"apiVersion": "v1", "kind": "ConfigMap"}) == []


@pytest.mark.parametrize(
    ("expression", "column", "problem"),
    [
        ("object.spec.replica > 1", 12, "undefined field 'replica'"),
        ("oldObject.spec.replica > 1", 15, "undefined field 'replica'"),
        ("object.spec.replicas == 'a'", 22, "found no matching overload for '_==_' applied to '(int, string)'"),
        ("object.spec.replicas == null", 22, "found no matching overload for '_==_' applied to '(int, null)'"),
        ("object.spec.template.spec.containers.all(c, c.env.exists(e, e.nam == 'x'))", 62, "undefined field 'nam'"),
        ("has(object.spec.foo)", 4, "undefined field 'foo'"),
        ("object.?spec.foo.orValue(1) == 1", 13, "undefined field 'foo'"),
        ("params.data.x == 'a' && params.foo == 1", 31, "undefined field 'foo'"),
    ],
)
def test_warnings_show_the_position_of_the_error(expression: str, column: int, problem: str) -> None:
    marker = "." * (column - 1) + "^"
    assert check(expression, paramKind={"apiVersion": "v1", "kind": "ConfigMap"}) == [
        f"apps/v1, Kind=Deployment: ERROR: <input>:1:{column}: {problem}\n | {expression}\n | {marker}\n"
    ]


def test_a_warning_contains_all_kinds_with_errors() -> None:
    (warning,) = check("object.spec.replicas > 1", kinds=(CONFIG_MAP, POD, DEPLOYMENT))
    assert warning == (
        "/v1, Kind=ConfigMap: ERROR: <input>:1:7: undefined field 'spec'\n | object.spec.replicas > 1\n | ......^\n\n"
        "/v1, Kind=Pod: ERROR: <input>:1:12: undefined field 'replicas'\n | object.spec.replicas > 1\n | ...........^\n"
    )


def test_the_types_of_variables_are_checked() -> None:
    variables = [
        {"name": "count", "expression": "object.spec.replicas"},
        {"name": "broken", "expression": "object.spec.replica"},
    ]
    warnings = check("variables.count == 'a'", "variables.broken == 'a'", variables=variables)
    assert len(warnings) == 1 and "'(int, string)'" in warnings[0]


def test_rules_with_wildcards_and_subresources_are_not_checked() -> None:
    def rule(groups: str, versions: str, *resources: str) -> dict[str, Any]:
        return {"apiGroups": [groups], "apiVersions": [versions], "resources": list(resources)}

    rules = [
        rule("apps", "v1", "deployments", "*", "deployments/scale"),
        rule("*", "v1", "pods"),
        rule("", "*", "pods"),
        rule("", "v1", "secrets"),
        rule("many", "v1", *(f"r{index}" for index in range(20))),
    ]
    matched = list_matched({"spec": {"matchConstraints": {"resourceRules": rules}}})
    assert matched[:2] == [("", "v1", "secrets"), ("apps", "v1", "deployments")]
    assert len(matched) == 10
