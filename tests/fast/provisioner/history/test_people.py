"""The setting `users`, the record of people, and the rotation that a leaving user needs."""

import pytest
from pydantic import ValidationError

from k8sfromscratch.core.lifecycle.keys import PEOPLE
from k8sfromscratch.provisioning.model.decisions import people
from k8sfromscratch.provisioning.model.decisions.people import People, change_users
from k8sfromscratch.provisioning.model.load import load_settings
from k8sfromscratch.provisioning.model.settings import ClusterSettings

NOW = "2027-03-01T12:00:00Z"
TEAM = People({"alice": True, "bob": True, "carol": False}, ("alice", "bob@laptop", "root@ci"))


@pytest.mark.parametrize(
    ("entry", "problem"),
    [
        ({"name": "system:node:a"}, "ASCII letters"),
        ({"name": "a\n"}, "ASCII letters"),
        ({"name": "a" * 65}, "at most 64"),
        ({"name": "kubernetes-admin"}, "own users"),
        ({"name": "kube-apiserver-kubelet-client"}, "own users"),
        ({"role": "root"}, "'admin', 'edit', 'view' or 'plan'"),
        ({"namespaces": []}, "is empty"),
        ({"namespaces": None}, "is empty"),
        ({"namespaces": ""}, "is empty"),
        ({"namespaces": ["*"]}, "pattern"),
        ({"namespace": "shop"}, "Extra inputs"),
        ({"role": "plan", "namespaces": ["shop"]}, "has no `namespaces`"),
    ],
)
def test_an_invalid_user_is_refused(entry: dict[str, object], problem: str) -> None:
    with pytest.raises(ValidationError, match=problem):
        ClusterSettings.model_validate({"users": [{"name": "ann", "role": "admin"} | entry]})


def test_the_hosts_get_the_same_users() -> None:
    users = [{"name": "ann@example.org", "role": "admin"}, {"name": "bob", "role": "edit", "namespaces": "a, b"}]
    settings = ClusterSettings.model_validate({"users": users})
    assert load_settings(settings.dump_for_hosts()).users == settings.users


def test_the_first_format_opens() -> None:
    text = '{"format": 1, "holders": ["a"], "revoked": {"b": "t"}, "users": {"a": true}}'
    assert people.read_people({PEOPLE: text}) == People({"a": True}, ("a",), {"b": "t"})
    with pytest.raises(ValueError, match="newer release"):
        people.read_people({PEOPLE: text.replace("1", "2")})


def test_a_user_without_keys_leaves_and_returns_without_the_old_certificates() -> None:
    left = change_users(TEAM, {"alice": True, "bob": True}, (), NOW)
    assert (left.leaving, left.with_keys, left.people.list_revocations()) == (("carol",), (), {"carol": "all"})
    assert "has left" in people.find_name_problem("carol", left.people)
    assert change_users(left.people, TEAM.users, (), "later").people.list_revocations() == {"carol": NOW}


@pytest.mark.parametrize("rest", [{"alice": True}, {"alice": True, "bob": False}], ids=["leaves", "is demoted"])
def test_the_computer_of_a_user_with_keys_is_revoked(rest: dict[str, bool]) -> None:
    found = change_users(TEAM, rest, (), NOW)
    assert found.with_keys == ("bob",) and found.people.list_revocations()["bob@laptop"] == "all"
    assert people.list_unknown_holders(found.people) == ["root@ci"]
    assert change_users(found.people, rest, (), NOW).with_keys == ()


def test_a_declared_login_is_remembered_without_its_field() -> None:
    declared = change_users(TEAM, TEAM.users, ["carol"], NOW).people
    later = change_users(declared, TEAM.users, (), NOW).people
    assert change_users(later, {"alice": True, "bob": True}, (), NOW).with_keys == ("carol",)
