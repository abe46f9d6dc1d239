"""Helpers that several tests share. Subject: apiserver, authenticators."""

import base64
from datetime import UTC, datetime, timedelta
from typing import Any

from k8sfromscratch.component_base.tls import pki

NOW = datetime(2026, 1, 1, tzinfo=UTC)


def make_ca(name: str) -> pki.Authority:
    key = pki.make_key()
    return pki.Authority(
        pki.issue(pki.Spec(name, usages=(), ca=True, validity=timedelta(days=3650)), key, None, NOW), key
    )


CA, PROXY_CA = make_ca("ca"), make_ca("front-proxy-ca")


def bootstrap_secret(**changes: str) -> dict[str, Any]:
    fields = {
        "token-id": "07401b",
        "token-secret": "f395accd246ae52d",
        "usage-bootstrap-authentication": "true",
        "auth-extra-groups": "system:bootstrappers:workers",
        "expiration": "2026-01-02T00:00:00Z",
        **{key.replace("_", "-"): value for key, value in changes.items()},
    }
    data = {key: base64.b64encode(value.encode()).decode() for key, value in fields.items() if value}
    metadata = {"name": "bootstrap-token-07401b", "namespace": "kube-system"}
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": metadata,
        "type": "bootstrap.kubernetes.io/token",
        "data": data,
    }
