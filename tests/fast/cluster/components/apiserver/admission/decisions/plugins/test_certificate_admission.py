"""Certificate requests: the rights to approve and sign, and forbidden subjects."""

import base64

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from k8sfromscratch.api.errors import Forbidden
from k8sfromscratch.api.registry import CERTIFICATE_SIGNING_REQUESTS
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.admission.decisions.plugins.certificates import (
    CertificateApproval,
    CertificateRequester,
    CertificateSigning,
    CertificateSubjectRestriction,
)
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.identity.access import Decision, UserInfo
from tests.support.fakes.views import MemoryView

SIGNER = "example.com/mine"
USER = UserInfo("jane", ("dev", "system:authenticated"), "u-1", {"scopes": ("a", "b")})


def build_authorizer(*rights):
    """Returns an authorizer that allows only these (verb, signer)."""
    return lambda a, view: Decision(
        (a.verb, a.name) in rights and (a.group, a.resource) == ("certificates.k8s.io", "signers")
    )


def csr(signer=SIGNER, request="", status=None, **spec):
    return {
        "metadata": {"name": "r"},
        "spec": {"signerName": signer, "request": request, **spec},
        "status": status or {},
    }


def build_request(obj, old=None, subresource=""):
    return AdmissionRequest(
        "CREATE" if old is None else "UPDATE", CERTIFICATE_SIGNING_REQUESTS, subresource, "", "r", USER, obj, old
    )


@pytest.mark.parametrize("right", [SIGNER, "example.com/*"])
def test_approval_needs_the_right_for_the_signer_or_its_domain(right):
    CertificateApproval(build_authorizer(("approve", right))).validate(
        build_request(csr(), csr(), "approval"), MemoryView()
    )
    for plugin in (
        CertificateApproval(build_authorizer(("sign", right))),
        CertificateApproval(build_authorizer(("approve", "other.com/*"))),
    ):
        with pytest.raises(
            Forbidden, match=r'user not permitted to approve requests with signerName "example\.com/mine"'
        ):
            plugin.validate(build_request(csr(), csr(), "approval"), MemoryView())
        plugin.validate(build_request(csr(), csr()), MemoryView())


def test_only_users_with_the_right_to_sign_can_write_the_certificate() -> None:
    signed = csr(status={"certificate": "Y2VydA=="})
    CertificateSigning(build_authorizer(("sign", SIGNER))).validate(
        build_request(signed, csr(), "status"), MemoryView()
    )
    plugin = CertificateSigning(build_authorizer())
    plugin.validate(build_request(signed, signed, "status"), MemoryView())
    for status in ({"certificate": "Y2VydA=="}, {"conditions": [{"type": "Failed"}]}):
        with pytest.raises(Forbidden, match=r'user not permitted to sign requests with signerName "example\.com/mine"'):
            plugin.validate(build_request(csr(status=status), csr(), "status"), MemoryView())


def encode_request(organization):
    name = x509.Name(
        [
            x509.NameAttribute(x509.NameOID.ORGANIZATION_NAME, organization),
            x509.NameAttribute(x509.NameOID.COMMON_NAME, "n"),
        ]
    )
    request = x509.CertificateSigningRequestBuilder().subject_name(name).sign(pki.make_key(), hashes.SHA256())
    return base64.b64encode(request.public_bytes(serialization.Encoding.PEM)).decode()


def test_requests_for_system_masters_are_rejected() -> None:
    client = "kubernetes.io/kube-apiserver-client"
    plugin = CertificateSubjectRestriction()
    plugin.validate(build_request(csr(client, encode_request("dev"))), MemoryView())
    plugin.validate(build_request(csr(SIGNER, encode_request("system:masters"))), MemoryView())
    with pytest.raises(
        Forbidden, match=r"use of kubernetes\.io/kube-apiserver-client signer with system:masters group is not allowed"
    ):
        plugin.validate(build_request(csr(client, encode_request("system:masters"))), MemoryView())
    for nonsense in ("", "bm90aGluZw==", "%%%"):
        with pytest.raises(Forbidden, match="failed to parse CSR"):
            plugin.validate(build_request(csr(client, nonsense)), MemoryView())


def test_the_apiserver_sets_the_requester() -> None:
    obj = csr(username="root", groups=["system:masters"])
    CertificateRequester().mutate(build_request(obj), MemoryView())
    told = {
        "username": "jane",
        "uid": "u-1",
        "groups": ["dev", "system:authenticated"],
        "extra": {"scopes": ["a", "b"]},
    }
    assert obj["spec"] == {"signerName": SIGNER, "request": "", **told}
    changed = csr(username="root")
    CertificateRequester().mutate(build_request(changed, obj), MemoryView())
    assert changed["spec"] == obj["spec"]
