"""Finds the ResourceClaims of a pod, and the pods for which a claim is reserved.

A pod's `spec.resourceClaims` names a claim, or a template from which the controller manager creates a claim for this
pod. The name of a created claim is in the pod's status:

    spec.resourceClaims                                     status.resourceClaimStatuses          claim
    {name: gpu, resourceClaimName: shared}                                                        shared
    {name: nic, resourceClaimTemplateName: one-nic}         {name: nic, resourceClaimName: …}     web-nic-x7k2p
    {name: nic, resourceClaimTemplateName: one-nic}         {name: nic}                           not needed
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from k8sfromscratch.api.objects import Object, is_deleting, spec_of, status_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.core.dra.extended import find_extended_claim
from k8sfromscratch.core.dra.pools import DeviceId

FINALIZER = "resource.kubernetes.io/delete-protection"
"""Keeps a claim as long as devices are allocated to it."""

POD_CLAIM_ANNOTATION = "resource.kubernetes.io/pod-claim-name"
"""Annotation of a created claim: the entry of `spec.resourceClaims` to which it belongs."""


def find_claim_names(pod: Mapping[str, Any]) -> dict[str, str | None]:
    """Returns the names of the pod's claims by entry of `spec.resourceClaims`. None: the claim is not created yet.

    Omits entries whose claim the controller found unnecessary.
    """
    entries = spec_of(pod).get("resourceClaims")
    if not entries:
        return {}
    created = {
        status["name"]: status.get("resourceClaimName") for status in status_of(pod).get("resourceClaimStatuses") or ()
    }
    names: dict[str, str | None] = {}
    for entry in entries:
        if entry.get("resourceClaimName"):
            names[entry["name"]] = entry["resourceClaimName"]
        elif entry["name"] not in created:
            names[entry["name"]] = None
        elif created[entry["name"]]:
            names[entry["name"]] = created[entry["name"]]
    return names


def list_created_claims(pod: Mapping[str, Any]) -> Iterator[str]:
    """Yields the names of the pod's claims that have a name, including those that a user or the scheduler created."""
    yield from (name for name in find_claim_names(pod).values() if name is not None)
    if extended := find_extended_claim(pod):
        yield extended


def uses_claims(pod: Mapping[str, Any]) -> bool:
    return bool(spec_of(pod).get("resourceClaims") or find_extended_claim(pod))


def is_template_used(pod: Mapping[str, Any], entry_name: str) -> bool:
    """Returns whether the claim of this entry is created from a template, so that the pod must own it."""
    entries = spec_of(pod).get("resourceClaims") or ()
    return any(entry["name"] == entry_name and entry.get("resourceClaimTemplateName") for entry in entries)


def is_reserved_for(claim: Object, pod_uid: str) -> bool:
    return any(consumer.get("uid") == pod_uid for consumer in status_of(claim).get("reservedFor") or ())


def build_consumer(pod_name: str, pod_uid: str) -> Object:
    """Returns the entry of `status.reservedFor` for a pod."""
    return {"resource": "pods", "name": pod_name, "uid": pod_uid}


def has_allocation(claim: Object) -> bool:
    return bool(status_of(claim).get("allocation"))


def has_admin_access(claim: Object) -> bool:
    """Returns whether a request of the claim can use devices that are in use, for example for monitoring."""
    requests = (spec_of(claim).get("devices") or {}).get("requests") or ()
    return any((request.get("exactly") or {}).get("adminAccess") for request in requests)


def label_creation(claim: Object, *, is_successful: bool) -> tuple[str, str, str, str]:
    """Returns the labels of the metric for created claims: status, admin access, and the owner's API group and kind."""
    owner: Object = next(iter(claim["metadata"].get("ownerReferences") or ()), {})
    group, slash, _ = owner.get("apiVersion", "").partition("/")
    status = "success" if is_successful else "failure"
    return status, str(has_admin_access(claim)).lower(), group if slash else "", owner.get("kind", "")


def list_devices(claim: Object) -> list[tuple[DeviceId, Sequence[Object]]]:
    """Returns the allocated devices with the tolerations of their requests."""
    results = (status_of(claim).get("allocation") or {}).get("devices", {}).get("results") or ()
    return [((each["driver"], each["pool"], each["device"]), each.get("tolerations") or ()) for each in results]


def is_pod_done(pod: Mapping[str, Any]) -> bool:
    """Returns whether no container of the pod runs or will ever run."""
    if is_terminal(pod):
        return True
    return is_deleting(pod) and not spec_of(pod).get("nodeName")
