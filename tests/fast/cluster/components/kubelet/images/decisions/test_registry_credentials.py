"""Selection of credentials in image pull secrets for an image."""

import json
from base64 import b64encode

import pytest

from k8sfromscratch.core.images.registry_credentials import InvalidPullSecret, RegistryCredentials, find_credentials


def encoded(text: str) -> str:
    return b64encode(text.encode()).decode()


def secret(auths: dict[str, dict[str, str]], *, legacy: bool = False) -> dict:
    kind, content = ("dockercfg", auths) if legacy else ("dockerconfigjson", {"auths": auths})
    return {
        "metadata": {"name": "s"},
        "type": f"kubernetes.io/{kind}",
        "data": {f".{kind}": encoded(json.dumps(content))},
    }


def entry(name: str) -> dict[str, str]:
    return {"auth": encoded(f"{name}:p:w")}


@pytest.mark.parametrize("legacy", [False, True])
@pytest.mark.parametrize(
    ("location", "image", "fits"),
    [
        ("https://index.docker.io/v1/", "busybox", True),
        ("https://index.docker.io/v1/", "docker.io/team/app:1", True),
        ("docker.io", "busybox", True),
        ("https://index.docker.io/v1/", "example.com/busybox", False),
        ("example.com", "example.com/app@sha256:" + "0" * 64, True),
        ("https://example.com/v2/", "example.com/app", True),
        ("example.com:5000", "example.com/app", False),
        ("example.com:5000", "example.com:5000/app", True),
        ("example.com/team", "example.com/team/app", True),
        ("example.com/team", "example.com/other/app", False),
        ("*.example.com", "eu.example.com/app", True),
        ("*.example.com", "example.com/app", False),
        ("*.example.com", "a.eu.example.com/app", False),
        ("[", "example.com/app", False),
    ],
)
def test_locations_match_images(location, image, fits, legacy):
    found = find_credentials(image, [secret({location: entry("me")}, legacy=legacy)])
    assert found == ([RegistryCredentials("me", "p:w")] if fits else [])


def test_all_secrets_are_used_and_the_longest_location_comes_first():
    secrets = [
        secret({"example.com": entry("a"), "example.com/team": entry("b")}),
        secret({"example.com/team": {"username": "c", "password": "d"}}),
    ]
    assert [found.username for found in find_credentials("example.com/team/app", secrets)] == ["b", "c", "a"]


def test_other_secrets_are_ignored_and_invalid_ones_are_reported():
    assert (
        find_credentials("app", [{"metadata": {"name": "s"}, "type": "Opaque", "data": {".dockercfg": "e30="}}]) == []
    )
    for damaged in ("{", "[]", '{"auths": {"docker.io": {"auth": "eA=="}}}', '{"auths": {"docker.io": 1}}'):
        broken = {
            "metadata": {"name": "s"},
            "type": "kubernetes.io/dockerconfigjson",
            "data": {".dockerconfigjson": encoded(damaged)},
        }
        with pytest.raises(InvalidPullSecret, match=r"^secret s has no valid \.dockerconfigjson$"):
            find_credentials("app", [broken])


def test_the_text_form_contains_no_password():
    assert "secret" not in repr(RegistryCredentials("me", "secret"))
