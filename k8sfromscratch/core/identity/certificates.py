"""CertificateSigningRequests: decides which ones to approve automatically, which ones to sign, and which ones to
delete.

signer (kubernetes.io/…)        subject                         alternative names    usages
kube-apiserver-client           any                             any                  client auth, key usages
kube-apiserver-client-kubelet   O=system:nodes, CN=system:node  none                 client auth, key usages
kubelet-serving                 O=system:nodes, CN=system:node  only DNS and IP      server auth, key usages
legacy-unknown                  any                             any                  any

A request that violates these rules gets the condition Failed. `components.controller_manager` has the CA's key and
creates the certificate. Source: pkg/controller/certificates, pkg/apis/certificates/helpers.go.
"""

import base64
from collections.abc import Callable, Mapping
from datetime import datetime, timedelta

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.objects import Object, is_deleting, spec_of, status_of
from k8sfromscratch.api.registry import CERTIFICATE_SIGNING_REQUESTS, POD_CERTIFICATE_REQUESTS
from k8sfromscratch.api.times import format_time, parse_optional_time
from k8sfromscratch.common.records import record
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import NOTHING, Delete, Plan, Update

CLIENT, KUBELET_CLIENT = "kubernetes.io/kube-apiserver-client", "kubernetes.io/kube-apiserver-client-kubelet"
KUBELET_SERVING, LEGACY = "kubernetes.io/kubelet-serving", "kubernetes.io/legacy-unknown"

NODES_GROUP, NODE_PREFIX = "system:nodes", "system:node:"
_KEY_USAGES = frozenset({"digital signature", "key encipherment"})

CLEANUP_PERIOD_S = 3600.0
POD_REQUEST_LIFETIME_S = 900.0
_DECIDED_S = 3600.0
_PENDING_S = 24 * 3600.0


class BadRequest(ValueError):
    """The signer must not sign this request. The message becomes the message of the condition Failed."""


@record
class Permission:
    """A subresource of certificatesigningrequests.

    A request is approved automatically if its user may create this subresource.
    """

    subresource: str
    message: str


SELF_NODE_CLIENT = Permission(
    "selfnodeclient", "Auto approving self kubelet client certificate after SubjectAccessReview."
)
NODE_CLIENT = Permission("nodeclient", "Auto approving kubelet client certificate after SubjectAccessReview.")


# -- state


def is_approved(request: Object) -> bool:
    return has_condition(request, "Approved") and not has_condition(request, "Denied")


def is_decided(request: Object) -> bool:
    return has_condition(request, "Approved") or has_condition(request, "Denied")


def is_ready_to_sign(request: Object) -> bool:
    return (
        is_approved(request)
        and not has_condition(request, "Failed")
        and not status_of(request).get("certificate")
        and not is_deleting(request)
    )


def has_condition(request: Object, kind: str) -> bool:
    return condition_of(request, kind) is not None


# -- approving


def sufficient_permissions(request: Object) -> tuple[Permission, ...]:
    """Returns the permissions of which the user needs at least one for automatic approval.

    The result is empty if only a person can approve the request.
    """
    spec = spec_of(request)
    if is_decided(request) or status_of(request).get("certificate") or spec.get("signerName") != KUBELET_CLIENT:
        return ()
    try:
        parsed = parse_request(request)
        _check_kubelet_client(parsed, frozenset(spec.get("usages") or ()))
    except BadRequest:
        return ()
    return (SELF_NODE_CLIENT, NODE_CLIENT) if _common_name(parsed) == spec.get("username") else (NODE_CLIENT,)


def plan_approval(request: Object, permission: Permission, now: datetime) -> Plan:
    condition = _condition("Approved", "AutoApproved", permission.message, now)
    return Plan(
        (_with_status(request, "approval", conditions=[*(status_of(request).get("conditions") or ()), condition]),)
    )


# -- signing


def check_request(request: Object) -> x509.CertificateSigningRequest:
    """Checks a request against the rules of its signer and returns the parsed request. Raises BadRequest."""
    spec = spec_of(request)
    parsed = parse_request(request)
    check_rules = _SIGNERS.get(spec.get("signerName", ""))
    if check_rules is None:
        raise BadRequest(f"unknown signer:  {spec.get('signerName')}")
    check_rules(parsed, frozenset(spec.get("usages") or ()))
    return parsed


def has_known_signer(request: Object) -> bool:
    return spec_of(request).get("signerName") in _SIGNERS


def plan_issued(request: Object, pem: bytes) -> Plan:
    return Plan((_with_status(request, "status", certificate=base64.b64encode(pem).decode()),))


def plan_failed(request: Object, problem: str, now: datetime) -> Plan:
    condition = _condition("Failed", "SignerValidationFailure", problem, now)
    return Plan(
        (_with_status(request, "status", conditions=[*(status_of(request).get("conditions") or ()), condition]),)
    )


def validity_s(request: Object, duration_s: float) -> float:
    """Returns how long the certificate is valid: `expirationSeconds`, but at least ten minutes and at most
    `duration_s`.
    """
    asked = spec_of(request).get("expirationSeconds")
    return duration_s if asked is None else min(max(float(asked), 600.0), duration_s)


def parse_request(request: Object) -> x509.CertificateSigningRequest:
    """Parses `spec.request` and verifies its signature. Raises BadRequest."""
    try:
        parsed = x509.load_pem_x509_csr(base64.b64decode(spec_of(request).get("request") or ""))
        valid = parsed.is_signature_valid
    except (ValueError, x509.InvalidVersion, UnsupportedAlgorithm) as error:
        raise BadRequest(f"unable to parse csr: {error}") from error
    if not valid:
        raise BadRequest("the request is not signed by its own key")
    return parsed


def _check_client(parsed: x509.CertificateSigningRequest, usages: frozenset[str]) -> None:
    if "client auth" not in usages or not usages <= _KEY_USAGES | {"client auth"}:
        raise BadRequest("usages did not match [client auth digital signature key encipherment]")


def _check_kubelet_client(parsed: x509.CertificateSigningRequest, usages: frozenset[str]) -> None:
    _check_node_subject(parsed)
    if (
        _names(parsed, x509.DNSName)
        or _names(parsed, x509.IPAddress)
        or _names(parsed, x509.RFC822Name)
        or _names(parsed, x509.UniformResourceIdentifier)
    ):
        raise BadRequest("subjectAltNames are not allowed")
    _check_usages(usages, "client auth")


def _check_kubelet_serving(parsed: x509.CertificateSigningRequest, usages: frozenset[str]) -> None:
    if not (_names(parsed, x509.DNSName) or _names(parsed, x509.IPAddress)):
        raise BadRequest("DNS or IP subjectAltName is required")
    if _names(parsed, x509.RFC822Name):
        raise BadRequest("Email subjectAltNames are not allowed")
    if _names(parsed, x509.UniformResourceIdentifier):
        raise BadRequest("URI subjectAltNames are not allowed")
    _check_node_subject(parsed)
    _check_usages(usages, "server auth")


def _check_node_subject(parsed: x509.CertificateSigningRequest) -> None:
    groups = [name.value for name in parsed.subject.get_attributes_for_oid(x509.NameOID.ORGANIZATION_NAME)]
    if groups != [NODES_GROUP]:
        raise BadRequest("subject organization is not system:nodes")
    if not _common_name(parsed).startswith(NODE_PREFIX):
        raise BadRequest("subject common name does not begin with system:node:")


def _check_usages(usages: frozenset[str], purpose: str) -> None:
    if usages not in (_KEY_USAGES | {purpose}, frozenset({"digital signature", purpose})):
        raise BadRequest(f"usages did not match [digital signature key encipherment {purpose}]")


def _check_legacy(parsed: x509.CertificateSigningRequest, usages: frozenset[str]) -> None:
    """Accepts every request: this signer has no rules."""


_SIGNERS: Mapping[str, Callable[[x509.CertificateSigningRequest, frozenset[str]], None]] = {
    CLIENT: _check_client,
    KUBELET_CLIENT: _check_kubelet_client,
    KUBELET_SERVING: _check_kubelet_serving,
    LEGACY: _check_legacy,
}


def _common_name(parsed: x509.CertificateSigningRequest) -> str:
    """Returns the last common name in the subject of a certificate request.

    The apiserver uses the last one as the user's name, so the checks must use it, too.
    """
    names = parsed.subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)
    return str(names[-1].value) if names else ""


def _names(parsed: x509.CertificateSigningRequest, kind: type[x509.GeneralName]) -> list[x509.GeneralName]:
    try:
        names = parsed.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return []
    return [name for name in names if isinstance(name, kind)]


# -- cleaning


def plan_cleaning(request: Object | None, now: datetime) -> Plan:
    """Deletes a request one hour after its decision, or when its certificate expires.

    Deletes a request without a decision one day after its creation.
    """
    if request is None or is_deleting(request):
        return NOTHING
    if not _is_outdated(request, now):
        return Plan(requeue_after_s=CLEANUP_PERIOD_S)
    return Plan((Delete(CERTIFICATE_SIGNING_REQUESTS, None, objects.name(request), objects.uid(request)),))


def plan_pod_request_cleaning(request: Object | None, now: datetime) -> Plan:
    """Deletes a PodCertificateRequest 15 minutes after its creation. The kubelet has read the answer long before."""
    if request is None or is_deleting(request):
        return NOTHING
    age_s = (now - (parse_optional_time(objects.created_at(request)) or now)).total_seconds()
    if age_s < POD_REQUEST_LIFETIME_S:
        return Plan(requeue_after_s=POD_REQUEST_LIFETIME_S - age_s)
    namespace, name = objects.namespace(request), objects.name(request)
    return Plan((Delete(POD_CERTIFICATE_REQUESTS, namespace, name, objects.uid(request)),))


def _is_outdated(request: Object, now: datetime) -> bool:
    for kind in ("Approved", "Denied", "Failed"):
        condition = condition_of(request, kind)
        if condition is None:
            continue
        if kind == "Approved" and not status_of(request).get("certificate"):
            continue
        since = condition.get("lastUpdateTime") or condition.get("lastTransitionTime") or objects.created_at(request)
        if (parse_optional_time(since) or now) + timedelta(seconds=_DECIDED_S) < now:
            return True
    if (
        not is_decided(request)
        and (parse_optional_time(objects.created_at(request)) or now) + timedelta(seconds=_PENDING_S) < now
    ):
        return True
    return _is_expired(status_of(request).get("certificate"), now)


def _is_expired(certificate: str | None, now: datetime) -> bool:
    if not certificate:
        return False
    try:
        return x509.load_pem_x509_certificate(base64.b64decode(certificate)).not_valid_after_utc < now
    except (ValueError, x509.InvalidVersion):
        return False


def _condition(kind: str, reason: str, message: str, now: datetime) -> Object:
    when = format_time(now)
    return {
        "type": kind,
        "status": "True",
        "reason": reason,
        "message": message,
        "lastUpdateTime": when,
        "lastTransitionTime": when,
    }


def _with_status(request: Object, subresource: str, **parts: object) -> Update:
    return Update(
        CERTIFICATE_SIGNING_REQUESTS,
        objects.copy_with(request, status={**status_of(request), **parts}),
        subresource=subresource,
    )
