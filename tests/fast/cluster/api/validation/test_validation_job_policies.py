"""Tests the validation of the failure and success policies of Jobs."""

import pytest

from k8sfromscratch.api import registry as r
from k8sfromscratch.api.defaults import set_defaults
from k8sfromscratch.api.validation import validate_create


def causes(**spec):
    template = {"spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]}}
    body = {"template": template, "completionMode": "Indexed", "completions": 3, "parallelism": 1, **spec}
    job = {"metadata": {"name": "a", "namespace": "default"}, "spec": {"jobTemplate": {"spec": body}}}
    job["spec"]["schedule"] = "* * * * *"
    set_defaults(r.CRON_JOBS, job)
    return [
        (cause.field.removeprefix("spec.jobTemplate.spec."), cause.message)
        for cause in validate_create(r.CRON_JOBS, job)
    ]


def rule(action="FailJob", **more):
    return {"podFailurePolicy": {"rules": [{"action": action, **more}]}}


def codes(*values, operator="In", **more):
    return {"onExitCodes": {"operator": operator, "values": list(values), **more}}


EVICTED = {"onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]}


@pytest.mark.parametrize(
    "spec",
    [
        rule(**codes(1, 42, containerName="c")),
        rule("Ignore", **EVICTED),
        {**rule("FailIndex", **codes(0, operator="NotIn")), "backoffLimitPerIndex": 1, "maxFailedIndexes": 3},
        {"successPolicy": {"rules": [{"succeededIndexes": "0,2", "succeededCount": 1}, {"succeededCount": 3}]}},
        {"successPolicy": {"rules": [{"succeededIndexes": "0-2"}]}},
    ],
)
def test_valid_policies(spec):
    assert causes(**spec) == []


@pytest.mark.parametrize(
    ("spec", "field", "message"),
    [
        (rule(**codes(0, 1)), "podFailurePolicy.rules[0].onExitCodes.values[0]", "must not be 0"),
        (rule(**codes(2, 1)), "podFailurePolicy.rules[0].onExitCodes.values", "must be ordered"),
        (rule(**codes(1, containerName="x")), "podFailurePolicy.rules[0].onExitCodes.containerName", "must be one of"),
        (rule(**codes()), "podFailurePolicy.rules[0].onExitCodes.values", "at least one value"),
        (rule(**codes(1), **EVICTED), "podFailurePolicy.rules[0]", "specifying both"),
        (rule(), "podFailurePolicy.rules[0]", "specifying one of"),
        (rule("FailIndex", **codes(1)), "podFailurePolicy.rules[0].action", "requires the backoffLimitPerIndex"),
        ({"maxFailedIndexes": 1}, "backoffLimitPerIndex", "when maxFailedIndexes is specified"),
        ({"maxFailedIndexes": 4, "backoffLimitPerIndex": 1}, "maxFailedIndexes", "less than or equal to completions"),
        ({"successPolicy": {"rules": []}}, "successPolicy.rules", "at least one rules"),
        ({"successPolicy": {"rules": [{}]}}, "successPolicy.rules[0]", "at least one of succeededCount"),
        ({"successPolicy": {"rules": [{"succeededCount": 4}]}}, "successPolicy.rules[0].succeededCount", "equal to 3"),
        (
            {"successPolicy": {"rules": [{"succeededIndexes": "0-x"}]}},
            "successPolicy.rules[0].succeededIndexes",
            "'0-x'",
        ),
        (
            {"successPolicy": {"rules": [{"succeededIndexes": "3"}]}},
            "successPolicy.rules[0].succeededIndexes",
            "too large",
        ),
        (
            {"successPolicy": {"rules": [{"succeededIndexes": "2,1"}]}},
            "successPolicy.rules[0].succeededIndexes",
            "order",
        ),
    ],
)
def test_invalid_policies(spec, field, message):
    [(where, text)] = causes(**spec)
    assert where == field and message in text


def test_other_restart_policies_have_no_failure_policy():
    template = {"spec": {"restartPolicy": "OnFailure", "containers": [{"name": "c", "image": "i"}]}}
    [(where, text)] = causes(**rule(**codes(1)), template=template)
    assert where == "template.spec.restartPolicy" and 'only "Never" is supported' in text


def test_only_indexed_jobs_have_a_success_policy():
    [(where, text)] = causes(completionMode="NonIndexed", successPolicy={"rules": [{"succeededCount": 1}]})
    assert where == "successPolicy" and "requires indexed completion mode" in text
