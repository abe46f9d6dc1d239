"""The annotations for AppArmor and seccomp. The messages are those of kube-apiserver 1.34.3."""

import pytest

from k8sfromscratch.api.annotations import APP_ARMOR_PREFIX, SECCOMP_CONTAINER_PREFIX, SECCOMP_POD
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.validation.pods import validate_pod, validate_pod_template, validate_pod_update

APP_ARMOR = f"{APP_ARMOR_PREFIX}web"


def build_pod(annotations: dict[str, str]) -> Object:
    return {"metadata": {"annotations": annotations}, "spec": {"containers": [{"name": "web", "image": "nginx"}]}}


@pytest.mark.parametrize(
    ("key", "profile", "message"),
    [
        (APP_ARMOR, "", None),
        (APP_ARMOR, "unconfined", None),
        (APP_ARMOR, "localhost/strict", None),
        (APP_ARMOR, "strict", 'invalid AppArmor profile name: "strict"'),
        (f"{APP_ARMOR_PREFIX}other", "runtime/default", "container not found"),
        (SECCOMP_POD, "docker/default", None),
        (SECCOMP_POD, "localhost/a/b.json", None),
        (SECCOMP_POD, "localhost//a", "must be a relative path"),
        (f"{SECCOMP_CONTAINER_PREFIX}other", "unconfined", None),
        (f"{SECCOMP_CONTAINER_PREFIX}web", "strict", "must be a valid seccomp profile"),
    ],
)
def test_pods_and_templates_need_valid_profiles(key: str, profile: str, message: str | None) -> None:
    pod = build_pod({key: profile})
    for causes in (validate_pod(pod), validate_pod_template(pod, "spec.template")):
        found = [cause.message.rpartition('": ')[2] for cause in causes if key in cause.field]
        assert found == ([message] if message else [])


@pytest.mark.parametrize(
    ("before", "after", "message"),
    [
        ({}, {APP_ARMOR: "unconfined"}, "may not add AppArmor annotations"),
        ({APP_ARMOR: "localhost/a"}, {APP_ARMOR: "unconfined"}, "may not remove or update AppArmor annotations"),
        ({APP_ARMOR: "localhost/a"}, {}, "may not remove or update AppArmor annotations"),
        ({}, {SECCOMP_POD: "strict"}, "must be a valid seccomp profile"),
    ],
)
def test_an_update_cannot_change_app_armor(before: dict[str, str], after: dict[str, str], message: str) -> None:
    (cause,) = validate_pod_update(build_pod(after), build_pod(before), "")
    assert cause.message.endswith(message)


def test_a_stored_pod_with_invalid_profiles_can_still_change() -> None:
    stored = {APP_ARMOR: "strict", SECCOMP_POD: "strict"}
    assert validate_pod_update(build_pod(stored | {"a": "b"}), build_pod(stored), "") == []
