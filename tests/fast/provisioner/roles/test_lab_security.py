"""The files that secure the lab's apiservers are valid and effective."""

import itertools
from pathlib import Path

import yaml

from k8sfromscratch.components.apiserver.audit.decisions.policy import Policy
from k8sfromscratch.components.apiserver.encryption.decisions.configuration import EncryptionConfiguration
from k8sfromscratch.core.identity.access import Attributes, UserInfo
from k8sfromscratch.provisioning.files import render

POLICY = Path(__file__).resolve().parents[4] / "templates" / "audit-policy.yaml"


def test_the_audit_policy_never_logs_credentials() -> None:
    policy = Policy.parse(yaml.safe_load(POLICY.read_text()))
    users = [UserInfo("ann"), UserInfo("system:node:a", ("system:nodes",)), UserInfo("system:kube-controller-manager")]
    verbs = ["get", "list", "watch", "create", "update", "patch", "delete", "deletecollection"]
    for user, verb in itertools.product(users, verbs):
        for group, resource, subresource in (
            ("", "secrets", ""),
            ("", "serviceaccounts", "token"),
            ("authentication.k8s.io", "tokenreviews", ""),
        ):
            assert (
                policy.evaluate(Attributes(user, verb, "n", group, "v1", resource, subresource, "x")).level
                == "Metadata"
            )


def test_the_audit_policy_logs_changes_by_users() -> None:
    policy = Policy.parse(yaml.safe_load(POLICY.read_text()))
    assert (
        policy.evaluate(Attributes(UserInfo("ann"), "patch", "n", "apps", "v1", "deployments", "", "x")).level
        == "Request"
    )


def test_secrets_are_encrypted_and_older_ones_remain_readable() -> None:
    text = render("encryption.yaml.j2", keys=[("key1", "MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE=")])
    providers = EncryptionConfiguration.parse(yaml.safe_load(text)).group_providers()["secrets", ""]
    assert providers[0].secretbox is not None
    assert providers[-1].identity is not None
