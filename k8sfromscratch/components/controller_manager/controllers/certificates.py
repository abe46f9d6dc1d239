"""Controllers for certificate signing requests: automatic approval, signing, and deletion."""

from collections.abc import Iterable
from datetime import datetime

from k8sfromscratch.api.errors import InternalError
from k8sfromscratch.api.objects import Object, spec_of, status_of
from k8sfromscratch.api.registry import CERTIFICATE_SIGNING_REQUESTS, POD_CERTIFICATE_REQUESTS, SUBJECT_ACCESS_REVIEWS
from k8sfromscratch.component_base.tls.pki import PkiError
from k8sfromscratch.components.controller_manager.controller import Context, Controller, Trigger, own_key
from k8sfromscratch.core.identity import certificates
from k8sfromscratch.core.identity.certificates import Permission
from k8sfromscratch.core.plan import NOTHING, Plan

_RECHECK_S = 60.0
"""Interval at which a kubelet's request without permission is checked again, since the role may be bound later."""


def csr_approving_controller(context: Context) -> Controller:
    requests = context.informer(CERTIFICATE_SIGNING_REQUESTS)

    async def plan(key: str, now: datetime) -> Plan:
        request = requests.store.get(key)
        wanted = certificates.sufficient_permissions(request) if request is not None else ()
        for permission in wanted:
            if request is not None and await _is_permitted(context, request, permission):
                return certificates.plan_approval(request, permission, now)
        return Plan(requeue_after_s=_RECHECK_S) if wanted else NOTHING

    return Controller("certificatesigningrequest-approving-controller", plan, (Trigger(requests, own_key),))


async def _is_permitted(context: Context, request: Object, permission: Permission) -> bool:
    spec = spec_of(request)
    attributes = {
        "group": CERTIFICATE_SIGNING_REQUESTS.group,
        "resource": CERTIFICATE_SIGNING_REQUESTS.plural,
        "verb": "create",
        "version": "*",
    }
    requester = {
        "user": spec.get("username"),
        "uid": spec.get("uid"),
        "groups": spec.get("groups"),
        "extra": spec.get("extra"),
    }
    review: Object = {
        "apiVersion": SUBJECT_ACCESS_REVIEWS.api_version,
        "kind": SUBJECT_ACCESS_REVIEWS.kind,
        "metadata": {},
        "spec": {
            **{part: value for part, value in requester.items() if value},
            "resourceAttributes": {**attributes, "subresource": permission.subresource},
        },
    }
    return bool(status_of(await context.client.create(SUBJECT_ACCESS_REVIEWS, review)).get("allowed"))


def csr_signing_controller(context: Context) -> Controller:
    requests, signer = context.informer(CERTIFICATE_SIGNING_REQUESTS), context.options.signer

    async def plan(key: str, now: datetime) -> Plan:
        request = requests.store.get(key)
        if (
            request is None
            or signer is None
            or not certificates.has_known_signer(request)
            or not certificates.is_ready_to_sign(request)
        ):
            return NOTHING
        try:
            parsed = certificates.check_request(request)
        except certificates.BadRequest as error:
            return certificates.plan_failed(request, str(error), now)
        usages = frozenset(spec_of(request).get("usages") or ())
        try:
            return certificates.plan_issued(
                request, signer.sign(parsed, usages, certificates.validity_s(request, signer.duration_s), now)
            )
        except PkiError as error:
            raise InternalError(f"cannot sign: {error}") from error

    return Controller("certificatesigningrequest-signing-controller", plan, (Trigger(requests, own_key),))


def csr_cleaner_controller(context: Context) -> Controller:
    requests = context.informer(CERTIFICATE_SIGNING_REQUESTS)

    def new_keys(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns the key of a new or deleted request. Other checks are scheduled by the plan."""
        return own_key(old, new) if old is None or new is None else ()

    async def plan(key: str, now: datetime) -> Plan:
        return certificates.plan_cleaning(requests.store.get(key), now)

    return Controller("certificatesigningrequest-cleaner-controller", plan, (Trigger(requests, new_keys),))


def pod_certificate_request_cleaner_controller(context: Context) -> Controller:
    requests = context.informer(POD_CERTIFICATE_REQUESTS)

    async def plan(key: str, now: datetime) -> Plan:
        return certificates.plan_pod_request_cleaning(requests.store.get(key), now)

    return Controller("podcertificaterequest-cleaner-controller", plan, (Trigger(requests, own_key),))
