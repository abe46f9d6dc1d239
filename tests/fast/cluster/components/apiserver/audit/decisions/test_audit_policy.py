"""The audit policy: which rule applies to a request, and which files are rejected."""

from typing import Any

import pytest

from k8sfromscratch.components.apiserver.audit.decisions.policy import CachedPolicy, Outcome, Policy
from k8sfromscratch.core.configuration import ConfigurationError
from k8sfromscratch.core.identity.access import Attributes, UserInfo

ANN = UserInfo("ann", ("devs", "system:authenticated"))


def policy(*rules: dict[str, Any], **more: Any) -> dict[str, Any]:
    return {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": list(rules), **more}


def get(
    resource: str, *, group: str = "", sub: str = "", name: str = "x", namespace: str = "default", verb: str = "get"
) -> Attributes:
    return Attributes(ANN, verb, namespace, group, "v1", resource, sub, name)


PATH = Attributes(ANN, "get", path="/healthz/etcd")
MATCHES: list[tuple[dict[str, Any], Attributes, bool]] = [
    ({}, get("pods"), True),
    ({}, PATH, True),
    ({"users": ["ann"]}, get("pods"), True),
    ({"users": ["bob"]}, get("pods"), False),
    ({"userGroups": ["ops", "devs"]}, get("pods"), True),
    ({"userGroups": ["ops"]}, get("pods"), False),
    ({"verbs": ["list", "get"]}, get("pods"), True),
    ({"verbs": ["watch"]}, get("pods"), False),
    ({"namespaces": ["default"]}, get("pods"), True),
    ({"namespaces": [""]}, get("pods"), False),
    ({"namespaces": [""]}, get("nodes", namespace=""), True),
    ({"namespaces": [""]}, PATH, False),
    ({"resources": [{"group": ""}]}, get("pods"), True),
    ({"resources": [{"group": "apps"}]}, get("pods"), False),
    ({"resources": [{"resources": ["pods"]}]}, get("pods"), True),
    ({"resources": [{"resources": ["pods"]}]}, get("pods", sub="log"), False),
    ({"resources": [{"resources": ["pods/log"]}]}, get("pods", sub="log"), True),
    ({"resources": [{"resources": ["pods/*"]}]}, get("pods", sub="log"), True),
    ({"resources": [{"resources": ["*/scale"]}]}, get("deployments", sub="scale"), True),
    ({"resources": [{"resources": ["*/scale"]}]}, get("deployments"), False),
    ({"resources": [{"resources": ["*"]}]}, get("pods", sub="exec"), True),
    (
        {"resources": [{"resources": ["configmaps"], "resourceNames": ["leader"]}]},
        get("configmaps", name="leader"),
        True,
    ),
    ({"resources": [{"resources": ["configmaps"], "resourceNames": ["leader"]}]}, get("configmaps"), False),
    ({"resources": [{"resources": ["pods"]}]}, PATH, False),
    ({"nonResourceURLs": ["/healthz*"]}, PATH, True),
    ({"nonResourceURLs": ["/healthz"]}, PATH, False),
    ({"nonResourceURLs": ["*"]}, PATH, True),
    ({"nonResourceURLs": ["*"]}, get("pods"), False),
]


@pytest.mark.parametrize(("rule", "request_", "matches"), MATCHES)
def test_a_rule_matches_by_all_its_fields(rule: dict[str, Any], request_: Attributes, matches: bool) -> None:
    level = Policy.parse(policy({"level": "Metadata", **rule})).evaluate(request_).level
    assert level == ("Metadata" if matches else "None")


@pytest.mark.parametrize("rule", [rule for rule, _, _ in MATCHES])
def test_the_cache_changes_no_outcome(rule: dict[str, Any]) -> None:
    parsed = Policy.parse(policy({"level": "Metadata", **rule}))
    changes: dict[str, Any] = {
        "user": [ANN, UserInfo("bob", ANN.groups), UserInfo("ann", ("ops",))],
        "verb": ["get", "watch"],
        "namespace": ["", "default"],
        "group": ["", "apps"],
        "subresource": ["", "log", "scale"],
        "name": ["", "leader"],
        "path": ["/healthz", "/version"],
    }
    cached = CachedPolicy(parsed)
    for _, request, _ in MATCHES:
        for field, values in changes.items():
            for value in values:
                changed = request._replace(**{field: value})
                assert cached.evaluate(changed) == parsed.evaluate(changed), changed


def test_objects_that_no_rule_names_share_one_evaluation(monkeypatch: pytest.MonkeyPatch) -> None:
    cached = CachedPolicy(Policy.parse(policy({"level": "Metadata"})))
    evaluated: list[Attributes] = []

    def evaluate(_: Policy, request: Attributes) -> Outcome:
        evaluated.append(request)
        return Outcome("Metadata")

    monkeypatch.setattr(Policy, "evaluate", evaluate)
    for name in "abc":
        cached.evaluate(get("pods", name=name)._replace(path=f"/api/v1/namespaces/default/pods/{name}"))
    assert len(evaluated) == 1


def test_the_first_matching_rule_applies_and_omitted_stages_are_combined() -> None:
    parsed = Policy.parse(
        policy(
            {"level": "Request", "verbs": ["get"], "omitStages": ["RequestReceived"], "omitManagedFields": False},
            {"level": "Metadata"},
            omitStages=["Panic"],
            omitManagedFields=True,
        )
    )
    assert parsed.evaluate(get("pods")) == ("Request", {"RequestReceived", "Panic"}, False)
    assert parsed.evaluate(get("pods", verb="list")) == ("Metadata", {"Panic"}, True)


REJECTED = {
    "List should have at least 1 item": policy(),
    "rules[0].level: Input should be 'None', 'Metadata', 'Request' or 'RequestResponse'": policy({"level": "All"}),
    "rules[0].omitStages[0]: Input should be": policy({"level": "None", "omitStages": ["Late"]}),
    "must begin with a '/'": policy({"level": "None", "nonResourceURLs": ["healthz"]}),
    "must be the final character": policy({"level": "None", "nonResourceURLs": ["/*/x"]}),
    "cannot apply to both regular resources and non-resource URLs": policy(
        {"level": "None", "nonResourceURLs": ["/"], "namespaces": ["a"]}
    ),
    "requires at least one resource": policy({"level": "None", "resources": [{"resourceNames": ["a"]}]}),
    "is not a group": policy({"level": "None", "resources": [{"group": "apps/v1"}]}),
    'unknown field "rules[0].user"': policy({"level": "None", "user": "ann"}),
}


@pytest.mark.parametrize("problem", REJECTED)
def test_a_faulty_policy_is_rejected(problem: str) -> None:
    with pytest.raises(ConfigurationError) as error:
        Policy.parse(REJECTED[problem])
    assert problem in str(error.value)
