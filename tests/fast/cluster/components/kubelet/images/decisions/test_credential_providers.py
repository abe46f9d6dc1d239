import json

import pytest

from k8sfromscratch.components.kubelet.images.decisions.credential_providers import (
    InvalidProviderConfig,
    build_request,
    list_cache_keys,
    parse_answer,
    parse_providers,
)
from k8sfromscratch.core.images.registry_credentials import RegistryCredentials, select_credentials

V1 = "credentialprovider.kubelet.k8s.io/v1"


def config(**changes):
    provider = {"name": "ecr", "apiVersion": V1, "matchImages": ["*.example.com"], "defaultCacheDuration": "12h"}
    return json.dumps(
        {
            "apiVersion": "kubelet.config.k8s.io/v1",
            "kind": "CredentialProviderConfig",
            "providers": [provider | changes],
        }
    ).encode()


def answer(**changes):
    body = {
        "apiVersion": V1,
        "kind": "CredentialProviderResponse",
        "cacheKeyType": "Registry",
        "auth": {"eu.example.com": {"username": "a", "password": "b"}},
    }
    return json.dumps(body | changes).encode()


def test_an_answer_has_credentials_by_location():
    (provider,) = parse_providers(config(args=["get"], env=[{"name": "A", "value": "1"}]))
    assert (provider.args, provider.environment, provider.cache_s) == (("get",), {"A": "1"}, 43200)
    image = "eu.example.com/app:1"
    assert json.loads(build_request(provider, image)) == {
        "kind": "CredentialProviderRequest",
        "apiVersion": V1,
        "image": image,
    }
    found = parse_answer(provider, image, answer())
    assert select_credentials(image, found.entries) == [RegistryCredentials("a", "b")]
    assert found.cache_key in list_cache_keys("eu.example.com/other:2")
    assert found.cache_key not in list_cache_keys("us.example.com/app:1")
    assert parse_answer(provider, image, answer(cacheDuration="0s")).cache_s == 0


@pytest.mark.parametrize(
    ("changes", "problem"),
    [
        ({"name": "a/b"}, "name: expected the name of a program"),
        ({"apiVersion": "v1"}, "apiVersion: expected one of"),
        ({"matchImages": []}, "matchImages: at least 1 item"),
        ({"defaultCacheDuration": None}, "not a duration"),
        ({"tokenAttributes": {}}, "tokenAttributes: not supported"),
        ({"env": [{}]}, "name"),
    ],
)
def test_invalid_configurations(changes, problem):
    with pytest.raises(InvalidProviderConfig, match=problem):
        parse_providers(config(**changes))


@pytest.mark.parametrize(
    "changes", [{"kind": "x"}, {"apiVersion": "x"}, {"cacheKeyType": None}, {"cacheDuration": "x"}]
)
def test_invalid_answers(changes):
    (provider,) = parse_providers(config())
    with pytest.raises(ValueError):
        parse_answer(provider, "eu.example.com/app", answer(**changes))
