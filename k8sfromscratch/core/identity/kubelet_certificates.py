"""The kubelet's side of a certificate renewal: when it is due, the CertificateSigningRequest, and its outcome.

`certificates` contains the side of the controllers, which approve and sign.
"""

import base64
from collections.abc import Mapping
from datetime import datetime

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.registry import CERTIFICATE_SIGNING_REQUESTS
from k8sfromscratch.core import objects
from k8sfromscratch.core.identity.certificates import KUBELET_CLIENT, KUBELET_SERVING

_PURPOSES: Mapping[str, str] = {KUBELET_CLIENT: "client auth", KUBELET_SERVING: "server auth"}
_SHARE_MIN, _SHARE_SPREAD = 0.7, 0.2


class RequestRefused(Exception):
    """The certificate signing request was denied, or its signer failed."""


def renewal_time(issued_at: datetime, expires_at: datetime, jitter: float) -> datetime:
    """Returns a time at 70 % to 90 % of the certificate's life.

    `jitter`, from 0 to 1, spreads the renewals of the nodes.
    """
    return issued_at + (expires_at - issued_at) * (_SHARE_MIN + _SHARE_SPREAD * jitter)


def build_signing_request(pem: bytes, signer: str) -> Object:
    """Builds a request for an elliptic curve key. Such a key cannot encrypt other keys, so this usage is absent."""
    spec = {
        "request": base64.b64encode(pem).decode(),
        "signerName": signer,
        "usages": ["digital signature", _PURPOSES[signer]],
    }
    kind = CERTIFICATE_SIGNING_REQUESTS
    return {"apiVersion": kind.api_version, "kind": kind.kind, "metadata": {"generateName": "csr-"}, "spec": spec}


def signed_certificate(request: Object) -> bytes | None:
    """Returns the certificate as PEM, or None while the request waits for approval or for its signer.

    Raises RequestRefused.
    """
    for kind in ("Denied", "Failed"):
        condition = condition_of(request, kind)
        if condition is not None:
            raise RequestRefused(
                f"certificate signing request {objects.name(request)} has the condition {kind}:"
                f" {condition.get('message', '')}"
            )
    certificate = status_of(request).get("certificate")
    return base64.b64decode(certificate) if certificate else None
