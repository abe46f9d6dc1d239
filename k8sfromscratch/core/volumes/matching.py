"""Chooses an existing volume for a claim.

A volume fits if it has the claim's class and volume mode, all of its access modes, at least its size, and the labels
that it selects. Of several volumes, the claim gets the one with the fewest additional access modes, and of these the
smallest. A volume whose `claimRef` names the claim has priority, and its class and labels do not matter.
"""

from collections.abc import Iterable

from k8sfromscratch.api.objects import Object, is_deleting, labels_of
from k8sfromscratch.api.selectors.labels import matches
from k8sfromscratch.api.volume_fields import (
    access_modes,
    capacity_of,
    claim_ref,
    is_reserved_for,
    requested_size,
    storage_class_of,
)
from k8sfromscratch.core.volumes.provisioning import is_unrequested


def find_reserved_volume(claim: Object, volumes: Iterable[Object]) -> Object | None:
    """Returns the volume that is reserved for the claim and large enough, or None."""
    reserved = [
        volume
        for volume in volumes
        if is_reserved_for(volume, claim) and _has_form_for(volume, claim) and not is_unrequested(volume, claim)
    ]
    return min(reserved, key=_preference, default=None)


def fitting_volumes(claim: Object, volumes: Iterable[Object]) -> list[Object]:
    """Returns the volumes that fit the claim and have no `claimRef`.

    Those with the fewest access modes come first, and of these the smallest.
    """
    selector = claim["spec"].get("selector")
    fitting = [
        volume
        for volume in volumes
        if claim_ref(volume) is None
        and _has_form_for(volume, claim)
        and storage_class_of(volume) == storage_class_of(claim)
        and _attributes_class(volume) == _attributes_class(claim)
        and (selector is None or matches(selector, labels_of(volume)))
    ]
    return sorted(fitting, key=_preference)


def explain_mismatch(volume: Object, claim: Object) -> str:
    """Returns why a claim cannot have the volume that it names, or an empty string if it can. Labels do not matter."""
    if is_deleting(volume):
        return f'the volume is marked for deletion "{volume["metadata"]["name"]}"'
    if capacity_of(volume) < requested_size(claim):
        return "requested PV is too small"
    if storage_class_of(volume) != storage_class_of(claim):
        return "storageClassName does not match"
    if _attributes_class(volume) != _attributes_class(claim):
        return "volumeAttributesClassName does not match"
    if not has_same_mode(volume, claim):
        return "incompatible volumeMode"
    if not set(access_modes(claim)) <= set(access_modes(volume)):
        return "incompatible accessMode"
    return ""


def has_same_mode(volume: Object, claim: Object) -> bool:
    """Returns whether both are file systems, or both are block devices."""
    return bool(volume["spec"].get("volumeMode", "Filesystem") == claim["spec"].get("volumeMode", "Filesystem"))


def _has_form_for(volume: Object, claim: Object) -> bool:
    return (
        not is_deleting(volume)
        and has_same_mode(volume, claim)
        and set(access_modes(claim)) <= set(access_modes(volume))
        and capacity_of(volume) >= requested_size(claim)
    )


def _attributes_class(obj: Object) -> str:
    return obj["spec"].get("volumeAttributesClassName") or ""


def _preference(volume: Object) -> tuple[object, ...]:
    return len(access_modes(volume)), capacity_of(volume), volume["metadata"]["name"]
