"""Admission plugins for certificate requests: which users can approve, sign and attest them, and forbidden subjects.

The user needs the verb `approve`, `sign` or `attest` on `signers.certificates.k8s.io`. The resource name is the name of
the signer, or its domain with `/*`.

Source: plugin/pkg/admission/certificates. CertificateRequester does what upstream's storage strategy does.
"""

import base64
from collections.abc import Callable
from typing import cast

from cryptography import x509

from k8sfromscratch.api import errors
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, spec_of, status_of
from k8sfromscratch.api.registry import CERTIFICATE_SIGNING_REQUESTS, CLUSTER_TRUST_BUNDLES, POD_CERTIFICATE_REQUESTS
from k8sfromscratch.components.apiserver.decisions.authn.revocation import is_requester_revoked
from k8sfromscratch.components.apiserver.decisions.authz.chain import MASTERS_GROUP
from k8sfromscratch.components.apiserver.decisions.authz.view import CachedView
from k8sfromscratch.core.admission.types import AdmissionRequest, Plugin
from k8sfromscratch.core.identity.access import Attributes, Decision, UserInfo
from k8sfromscratch.core.view import View

Authorize = Callable[[Attributes, CachedView], Decision]

CLIENT_SIGNER = "kubernetes.io/kube-apiserver-client"
_GROUP = CERTIFICATE_SIGNING_REQUESTS.group
_PERMANENT = ("Approved", "Denied", "Failed")
_REQUESTER = ("username", "uid", "groups", "extra")


class CertificateApproval(Plugin):
    name = "CertificateApproval"
    resources = (CERTIFICATE_SIGNING_REQUESTS,)

    def __init__(self, authorize: Authorize) -> None:
        self._authorize = authorize

    def validate(self, request: AdmissionRequest, view: View) -> None:
        if request.resource != CERTIFICATE_SIGNING_REQUESTS or request.subresource != "approval" or request.old is None:
            return
        signer = _read_signer(request.old)
        if not has_signer_right(self._authorize, request.user, "approve", signer, view):
            raise request.forbidden(f'user not permitted to approve requests with signerName "{signer}"')


class CertificateSigning(Plugin):
    name = "CertificateSigning"
    resources = (CERTIFICATE_SIGNING_REQUESTS, POD_CERTIFICATE_REQUESTS)

    def __init__(self, authorize: Authorize) -> None:
        self._authorize = authorize

    def validate(self, request: AdmissionRequest, view: View) -> None:
        if (
            request.resource not in (CERTIFICATE_SIGNING_REQUESTS, POD_CERTIFICATE_REQUESTS)
            or request.subresource != "status"
            or request.old is None
            or request.obj is None
        ):
            return
        before, after = status_of(request.old), status_of(request.obj)
        if all(before.get(part) == after.get(part) for part in ("certificate", "certificateChain", "conditions")):
            return
        signer = _read_signer(request.old)
        if not has_signer_right(self._authorize, request.user, "sign", signer, view):
            raise request.forbidden(f'user not permitted to sign requests with signerName "{signer}"')


class ClusterTrustBundleAttest(Plugin):
    """Allows only users with the verb `attest` on a signer to write its trust bundles."""

    name = "ClusterTrustBundleAttest"
    resources = (CLUSTER_TRUST_BUNDLES,)

    def __init__(self, authorize: Authorize) -> None:
        self._authorize = authorize

    def validate(self, request: AdmissionRequest, view: View) -> None:
        if request.resource != CLUSTER_TRUST_BUNDLES or request.obj is None:
            return
        signer = _read_signer(request.obj)
        if signer and not has_signer_right(self._authorize, request.user, "attest", signer, view):
            raise request.forbidden(f'user not permitted to attest for signerName "{signer}"')


class CertificateSubjectRestriction(Plugin):
    """Rejects requests for client certificates of the group system:masters.

    The membership in this group cannot be revoked.
    """

    name = "CertificateSubjectRestriction"
    resources = (CERTIFICATE_SIGNING_REQUESTS,)

    def validate(self, request: AdmissionRequest, view: View) -> None:
        if not request.creates(CERTIFICATE_SIGNING_REQUESTS):
            return
        assert request.obj is not None
        if _read_signer(request.obj) != CLIENT_SIGNER:
            return
        try:
            parsed = x509.load_pem_x509_csr(base64.b64decode(spec_of(request.obj).get("request") or ""))
        except (ValueError, x509.InvalidVersion) as error:
            raise request.forbidden(f"failed to parse CSR: {error}") from error
        if any(
            name.value == MASTERS_GROUP
            for name in parsed.subject.get_attributes_for_oid(x509.NameOID.ORGANIZATION_NAME)
        ):
            raise request.forbidden(f"use of {CLIENT_SIGNER} signer with {MASTERS_GROUP} group is not allowed")


class CertificateRequester(Plugin):
    """Protects the requester and the approval of CertificateSigningRequests. This plugin is always enabled.

    It sets the fields of `spec` that identify the requester, and ignores later changes to `spec`. It rejects changes to
    the conditions Approved and Denied, except their addition through the subresource `approval`. The right to sign
    therefore does not include the right to approve. No signer can answer the pending request of a revoked node.
    """

    name = "CertificateRequester"
    resources = (CERTIFICATE_SIGNING_REQUESTS,)

    def mutate(self, request: AdmissionRequest, view: View) -> None:
        if request.resource != CERTIFICATE_SIGNING_REQUESTS or request.obj is None:
            return
        if request.operation == "CREATE":
            user = request.user
            extra = {key: list(values) for key, values in user.extra.items()}
            identity = {"username": user.name, "uid": user.uid, "groups": list(user.groups), "extra": extra}
            spec = {key: value for key, value in spec_of(request.obj).items() if key not in _REQUESTER}
            request.obj["spec"] = spec | {key: value for key, value in identity.items() if value}
        elif request.old is not None and "spec" in request.old:
            request.obj["spec"] = request.old["spec"]

    def validate(self, request: AdmissionRequest, view: View) -> None:
        if (
            request.resource != CERTIFICATE_SIGNING_REQUESTS
            or request.operation != "UPDATE"
            or request.obj is None
            or request.old is None
        ):
            return
        causes = _find_decision_faults(
            status_of(request.obj),
            status_of(request.old),
            is_approval=request.subresource == "approval",
        )
        if causes:
            raise errors.invalid(CERTIFICATE_SIGNING_REQUESTS.kind, request.name, _GROUP, causes)
        is_issued = status_of(request.obj).get("certificate") and not status_of(request.old).get("certificate")
        if is_issued and is_requester_revoked(request.old, view):
            raise request.forbidden("the node was revoked after it had sent this request")


def _find_decision_faults(new: Object, old: Object, *, is_approval: bool) -> list[Cause]:
    causes: list[Cause] = []
    for kind in _PERMANENT:
        before, after = (
            [condition for condition in status.get("conditions") or () if condition.get("type") == kind]
            for status in (old, new)
        )
        if len(after) < len(before):
            causes.append(_build_cause(f'updates may not remove a condition of type "{kind}"'))
        elif len(after) > len(before) and kind != "Failed" and not is_approval:
            causes.append(_build_cause(f'updates may not add a condition of type "{kind}"'))
        elif after != before and kind != "Failed" and not is_approval:
            causes.append(_build_cause(f'updates may not change a condition of type "{kind}"'))
        if after != before and any(condition.get("status") != "True" for condition in after):
            reason = f'Invalid value: "{kind}": the status of a condition of this type must be "True"'
            causes.append(Cause("FieldValueInvalid", reason, "status.conditions"))
    kinds = {condition.get("type") for condition in new.get("conditions") or ()}
    if is_approval and {"Approved", "Denied"} <= kinds:
        causes.append(
            Cause(
                "FieldValueInvalid",
                "Invalid value: Approved and Denied conditions are mutually exclusive",
                "status.conditions",
            )
        )
    if old.get("certificate") and new.get("certificate") != old["certificate"]:
        causes.append(
            Cause(
                "FieldValueForbidden",
                "Forbidden: updates may not modify existing certificate content",
                "status.certificate",
            )
        )
    return causes


def _build_cause(reason: str) -> Cause:
    return Cause("FieldValueForbidden", f"Forbidden: {reason}", "status.conditions")


def has_signer_right(authorize: Authorize, user: UserInfo, verb: str, signer: str, view: View) -> bool:
    domain = signer.partition("/")[0]
    names = (signer, f"{domain}/*")
    cached = cast(CachedView, view)
    return any(
        authorize(Attributes(user, verb, group=_GROUP, version="*", resource="signers", name=name), cached).allowed
        for name in names
    )


def _read_signer(obj: Object) -> str:
    return str(spec_of(obj).get("signerName") or "")
