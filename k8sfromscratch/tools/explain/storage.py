"""Explains why a PersistentVolumeClaim has no volume."""

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.objects import Object, annotations_of, is_deleting, spec_of, status_of
from k8sfromscratch.api.registry import (
    CSI_DRIVERS,
    PERSISTENT_VOLUME_CLAIMS,
    PERSISTENT_VOLUMES,
    PODS,
    STORAGE_CLASSES,
)
from k8sfromscratch.core import objects
from k8sfromscratch.core.volumes.matching import explain_mismatch, fitting_volumes
from k8sfromscratch.tools.explain.deletion import explain_deletion
from k8sfromscratch.tools.explain.types import Explanation, Snapshot, as_sentence


def explain_claim(claim: Object, snapshot: Snapshot) -> Explanation:
    name, volume_name = objects.name(claim), spec_of(claim).get("volumeName")
    if is_deleting(claim):
        return explain_deletion(PERSISTENT_VOLUME_CLAIMS, claim, snapshot)
    if status_of(claim).get("phase") == "Lost":
        cause = f"PersistentVolumeClaim {name} has lost its data, because the volume {volume_name} does not exist."
        return Explanation(cause, "Create the claim again, and restore its data from a backup.")
    if volume_fields.is_fully_bound(claim):
        return Explanation(f"PersistentVolumeClaim {name} has the volume {volume_name}.")
    if volume_name:
        return _explain_named_volume(claim, volume_name, snapshot)
    class_name = volume_fields.storage_class_of(claim)
    if not class_name:
        return _explain_missing_class(claim, snapshot)
    storage_class = snapshot.get(STORAGE_CLASSES, class_name)
    if storage_class is None and snapshot.is_missing(STORAGE_CLASSES, class_name):
        if fitting_volumes(claim, snapshot.list(PERSISTENT_VOLUMES)):
            return Explanation(f"PersistentVolumeClaim {name} is being bound.", "Wait for some seconds.")
        known = ", ".join(objects.name(each) for each in snapshot.list(STORAGE_CLASSES)) or "none"
        cause = f"PersistentVolumeClaim {name} has no volume, because the StorageClass {class_name} does not exist."
        return Explanation(cause, f"Create the claim again with one of the existing classes: {known}.")
    if volume_fields.is_binding_delayed(storage_class) and not annotations_of(claim).get(volume_fields.SELECTED_NODE):
        return _explain_waiting_claim(claim, snapshot)
    return _explain_provisioner(claim, storage_class or {}, snapshot)


def _explain_named_volume(claim: Object, volume_name: str, snapshot: Snapshot) -> Explanation:
    name, volume = objects.name(claim), snapshot.get(PERSISTENT_VOLUMES, volume_name)
    if volume is None:
        cause = f"PersistentVolumeClaim {name} waits for the volume {volume_name}, which does not exist."
        return Explanation(cause, f"Create the PersistentVolume {volume_name}, or create the claim without volumeName.")
    reference = volume_fields.claim_ref(volume)
    if reference is not None and not volume_fields.is_reserved_for(volume, claim):
        owner = f"{reference.get('namespace')}/{reference.get('name')}"
        cause = f"PersistentVolumeClaim {name} cannot have the volume {volume_name}, because it belongs to {owner}."
        return Explanation(cause, "Create the claim again with another volumeName.")
    if problem := explain_mismatch(volume, claim):
        cause = f"PersistentVolumeClaim {name} cannot have the volume {volume_name}: {as_sentence(problem)}"
        return Explanation(cause, "Create the claim again so that it fits the volume.")
    return Explanation(f"PersistentVolumeClaim {name} is being bound to {volume_name}.", "Wait for some seconds.")


def _explain_missing_class(claim: Object, snapshot: Snapshot) -> Explanation:
    cause = f"PersistentVolumeClaim {objects.name(claim)} has no volume, because it names no StorageClass"
    if volume_fields.has_class(claim):
        cause += " and no existing volume without a class fits."
        return Explanation(cause, "Create a PersistentVolume that fits, or create the claim again with a class.")
    cause += " and the cluster has no default one."
    classes = snapshot.list(STORAGE_CLASSES)
    if not classes:
        return Explanation(cause, "Install a storage driver with a StorageClass, or create a PersistentVolume.")
    first = objects.name(classes[0])
    command = f"kubectl annotate storageclass {first} {volume_fields.DEFAULT_CLASS[0]}=true"
    return Explanation(cause, f"Set a default class: `{command}`.")


def _explain_waiting_claim(claim: Object, snapshot: Snapshot) -> Explanation:
    """Explains a claim whose class waits until a pod uses the claim."""
    name = objects.name(claim)
    users = [pod for pod in snapshot.list(PODS, objects.namespace(claim)) if name in volume_fields.claim_names(pod)]
    if users:
        user = objects.name(users[0])
        cause = f"PersistentVolumeClaim {name} gets its volume when its pod {user} is scheduled."
        return Explanation(cause, f"Run `kfs why pod/{user}`.")
    cause = f"PersistentVolumeClaim {name} gets its volume when the first pod uses it (WaitForFirstConsumer)."
    return Explanation(cause, "Create a pod that uses the claim.")


def _explain_provisioner(claim: Object, storage_class: Object, snapshot: Snapshot) -> Explanation:
    name, provisioner = objects.name(claim), storage_class.get("provisioner", "")
    if provisioner == volume_fields.NO_PROVISIONER:
        cause = (
            f"PersistentVolumeClaim {name} has no volume, because no existing volume fits and its StorageClass"
            f" {objects.name(storage_class)} creates none."
        )
        return Explanation(cause, "Create a PersistentVolume of this class, size and access mode.")
    if message := snapshot.last_message(claim, "ProvisioningFailed"):
        cause = f"PersistentVolumeClaim {name} has no volume, because {provisioner} cannot create it."
        return Explanation(cause, "Correct the claim or the storage driver.", (as_sentence(message),))
    cause = f"PersistentVolumeClaim {name} has no volume, because the provisioner {provisioner} has not created it"
    is_missing = snapshot.is_missing(CSI_DRIVERS, provisioner)
    hint = "Install" if is_missing else "Check the pods of"
    return Explanation(f"{cause}.", f"{hint} the storage driver {provisioner}.")
