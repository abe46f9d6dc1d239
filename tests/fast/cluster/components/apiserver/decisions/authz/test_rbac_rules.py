"""RBAC rules: which requests a rule allows, and which rules cover others, also compared with a simple second
implementation.
"""

import itertools

import pytest
from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.components.apiserver.decisions.authz.rules import Rule, covers, find_uncovered
from k8sfromscratch.core.identity.access import Attributes, UserInfo

ANN = UserInfo("ann")


def rule(verbs: str, group: str = "", resources: str = "", names: str = "", urls: str = "") -> Rule:
    obj = {
        "verbs": verbs.split(),
        "resources": resources.split(),
        "resourceNames": names.split(),
        "nonResourceURLs": urls.split(),
    }
    return Rule.of({**obj, "apiGroups": group.split(",") if resources else []})


def build_attributes(verb: str, resource: str, *, group: str = "", name: str = "") -> Attributes:
    plural, _, subresource = resource.partition("/")
    return Attributes(ANN, verb, "default", group, "v1", plural, subresource, name)


@pytest.mark.parametrize(
    ("one", "request_", "allowed"),
    [
        (rule("get", "", "pods"), build_attributes("get", "pods"), True),
        (rule("get", "", "pods"), build_attributes("list", "pods"), False),
        (rule("get", "", "pods"), build_attributes("get", "pods", group="apps"), False),
        (rule("*", "*", "*"), build_attributes("anything", "pods/exec", group="apps"), True),
        (rule("get", "", "pods"), build_attributes("get", "pods/log"), False),
        (rule("get", "", "pods/log"), build_attributes("get", "pods/log"), True),
        (rule("get", "", "pods/log"), build_attributes("get", "pods"), False),
        (rule("update", "*", "*/scale"), build_attributes("update", "deployments/scale", group="apps"), True),
        (rule("update", "*", "*/scale"), build_attributes("update", "deployments", group="apps"), False),
        (rule("get", "", "pods/*"), build_attributes("get", "pods/log"), False),
        (rule("get", "", "secrets", "a b"), build_attributes("get", "secrets", name="b"), True),
        (rule("get", "", "secrets", "a b"), build_attributes("get", "secrets", name="c"), False),
        (rule("list", "", "secrets", "a"), build_attributes("list", "secrets"), False),
    ],
)
def test_rules_for_resources(one: Rule, request_: Attributes, allowed: bool) -> None:
    assert one.allows(request_) is allowed


@pytest.mark.parametrize(
    ("urls", "path", "allowed"),
    [
        ("/healthz", "/healthz", True),
        ("/healthz", "/healthz/etcd", False),
        ("/healthz/*", "/healthz/etcd", True),
        ("/healthz/*", "/healthz", False),
        ("*", "/anything", True),
        ("/api*", "/apis/apps", True),
    ],
)
def test_rules_for_paths(urls: str, path: str, allowed: bool) -> None:
    assert rule("get", urls=urls).allows(Attributes(ANN, "get", path=path)) is allowed
    assert not rule("get", "*", "*").allows(Attributes(ANN, "get", path=path))


@pytest.mark.parametrize(
    ("held", "wanted", "covered"),
    [
        ([rule("get list", "", "pods")], [rule("get", "", "pods")], True),
        ([rule("get", "", "pods"), rule("list", "", "pods")], [rule("get list", "", "pods")], True),
        ([rule("get", "", "pods")], [rule("get", "", "pods", "a")], True),
        ([rule("get", "", "pods", "a")], [rule("get", "", "pods")], False),
        ([rule("get", "", "pods", "a"), rule("get", "", "pods", "b")], [rule("get", "", "pods", "a b")], True),
        ([rule("*", "*", "*")], [rule("get", "apps", "deployments/scale")], True),
        ([rule("get", "", "pods")], [rule("*", "", "pods")], False),
        ([rule("get", "*", "*/scale")], [rule("get", "apps", "deployments/scale")], True),
        ([rule("get", urls="/a/*")], [rule("get", urls="/a/b /a/c")], True),
        ([rule("get", urls="/a/*")], [rule("get", urls="/a")], False),
        ([rule("*", "*", "*")], [rule("get", urls="/a")], False),
        ([], [], True),
    ],
)
def test_rules_cover_others(held: list[Rule], wanted: list[Rule], covered: bool) -> None:
    assert covers(held, wanted) is covered


def test_each_missing_right_is_returned_separately() -> None:
    missing = find_uncovered([rule("get", "", "pods")], [rule("get delete", "", "pods secrets")])
    assert {(next(iter(m.verbs)), next(iter(m.resources))) for m in missing} == {
        ("delete", "pods"),
        ("get", "secrets"),
        ("delete", "secrets"),
    }


VERBS, GROUPS, RESOURCES, NAMES = ["get", "list"], ["", "apps"], ["pods", "pods/log"], ["a", "b"]


def some(values: list[str], *, at_least: int = 1) -> st.SearchStrategy[list[str]]:
    return st.lists(st.sampled_from(values), min_size=at_least, max_size=2)


rules = st.builds(
    lambda v, g, r, n: Rule.of({"verbs": v, "apiGroups": g, "resources": r, "resourceNames": n}),
    some([*VERBS, "*"]),
    some([*GROUPS, "*"]),
    some([*RESOURCES, "*", "*/log"]),
    some(NAMES, at_least=0),
)


@given(st.lists(rules, max_size=3), st.lists(rules, max_size=2))
def test_covered_rules_never_allow_more(held: list[Rule], wanted: list[Rule]) -> None:
    """The check for privilege escalation relies on this: the holder already has every right of a covered rule."""
    if not covers(held, wanted):
        return
    for verb, group, resource, name in itertools.product(
        [*VERBS, "delete"], [*GROUPS, "batch"], [*RESOURCES, "jobs", "jobs/log"], [*NAMES, "c", ""]
    ):
        request = build_attributes(verb, resource, group=group, name=name)
        if any(r.allows(request) for r in wanted):
            assert any(r.allows(request) for r in held)
