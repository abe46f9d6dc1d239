"""EncryptionConfiguration: valid and faulty files, and the rule that applies to a resource."""

import base64
from typing import Any

import pytest

from k8sfromscratch.components.apiserver.encryption.decisions.configuration import EncryptionConfiguration, find
from k8sfromscratch.core.configuration import ConfigurationError

SECRET = base64.b64encode(bytes(32)).decode()
IDENTITY = {"identity": {}}


def configuration(*entries: tuple[list[str], list[Any]]) -> dict[str, Any]:
    return {
        "apiVersion": "apiserver.config.k8s.io/v1",
        "kind": "EncryptionConfiguration",
        "resources": [{"resources": resources, "providers": providers} for resources, providers in entries],
    }


def keys(scheme: str, secret: str = SECRET, name: str = "key1") -> dict[str, Any]:
    return {scheme: {"keys": [{"name": name, "secret": secret}]}}


def kms(**changes: Any) -> dict[str, Any]:
    return {"kms": {"apiVersion": "v2", "name": "vault", "endpoint": "unix:///run/kms.sock", **changes}}


REJECTED = {
    "at least 1 item": configuration(),
    "does not contain any of the expected providers": configuration((["secrets"], [{}])),
    "more than one provider specified": configuration((["secrets"], [{**IDENTITY, **keys("aescbc")}])),
    "secrets must be base64 encoded": configuration((["secrets"], [keys("aescbc", "?")])),
    "got 3, expected one of [16, 24, 32]": configuration((["secrets"], [keys("aesgcm", "AAAA")])),
    "got 16, expected one of [32]": configuration(
        (["secrets"], [keys("secretbox", base64.b64encode(bytes(16)).decode())])
    ),
    "use '*.' to encrypt all the resources from core API group": configuration((["*"], [IDENTITY])),
    "using overlapping resources": configuration((["secrets", "*."], [IDENTITY])),
    'resource "secrets" is masked by earlier rule "*."': configuration((["*."], [IDENTITY]), (["secrets"], [IDENTITY])),
    'resource "pods" is masked by earlier rule "*.*"': configuration((["*.*"], [IDENTITY]), (["pods"], [IDENTITY])),
    "resources which do not have REST API/s": configuration((["serviceipallocations"], [IDENTITY])),
    "'extensions' group has been removed": configuration((["ingresses.extensions"], [IDENTITY])),
    "Input should be 'v2'": configuration((["secrets"], [kms(apiVersion="v1")])),
    "must not contain ':'": configuration((["secrets"], [kms(name="a:b")])),
    "only unix:///PATH is supported": configuration((["secrets"], [kms(endpoint="tcp://192.0.2.1:1")])),
    "timeout should be a positive value": configuration((["secrets"], [kms(timeout="0s")])),
    "is not a duration": configuration((["secrets"], [kms(timeout="soon")])),
    "duplicate KMS provider name vault": configuration((["secrets"], [kms()]), (["pods"], [kms()])),
    'unknown field "resources[0].providers[0].kms.color"': configuration((["secrets"], [kms(color="red")])),
    "Input should be 'EncryptionConfiguration'": {**configuration((["secrets"], [IDENTITY])), "kind": "Policy"},
    "Input should be an object": [],
}


@pytest.mark.parametrize("problem", REJECTED)
def test_a_faulty_configuration_is_rejected(problem: str) -> None:
    with pytest.raises(ConfigurationError) as error:
        EncryptionConfiguration.parse(REJECTED[problem])
    assert problem in str(error.value)


def test_errors_contain_no_key() -> None:
    secret = base64.b64encode(b"a secret of 23 bytes ..").decode()[:-4]
    with pytest.raises(ConfigurationError) as error:
        EncryptionConfiguration.parse(configuration((["secrets"], [keys("aescbc", secret)])))
    assert "resources[0].providers[0]" in str(error.value)
    assert secret not in str(error.value)


def test_the_most_specific_rule_applies() -> None:
    one, two, three, four = (keys("aescbc", name=name) for name in ("one", "two", "three", "four"))
    parsed = EncryptionConfiguration.parse(
        configuration(
            (["secrets"], [one]), (["*."], [two]), (["*.apps", "widgets.example.com"], [three]), (["*.*"], [four])
        )
    )
    rules = {
        resource: providers[0].aescbc.keys[0].name
        for resource, providers in parsed.group_providers().items()
        if providers[0].aescbc
    }
    asked = [
        ("secrets", ""),
        ("configmaps", ""),
        ("deployments", "apps"),
        ("widgets", "example.com"),
        ("gadgets", "example.com"),
    ]
    assert [find(rules, *resource) for resource in asked] == ["one", "two", "three", "three", "four"]
    assert find({("secrets", ""): "one"}, "configmaps", "") is None
