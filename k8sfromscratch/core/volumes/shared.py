"""Shared volumes: which claims get them, and which of them only one node may use.

A shared volume is a `local` one, whose node affinity selects all nodes that reach the shared storage. One that only a
single node may write is attached like the disk of a CSI driver, although no driver takes part.
"""

from collections.abc import Iterable

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.objects import Object, key_of
from k8sfromscratch.core.newest_default import find_newest_default

SETTING = "set `shared_storage` in the cluster file, which adds the class `shared`"


def find_default_class(claim: Object, classes: Iterable[Object]) -> Object | None:
    """Returns the class for a claim that names none. `shared` replaces our own default if that cannot serve the claim."""
    by_name = {key_of(storage_class): storage_class for storage_class in classes}
    default = find_newest_default(by_name.values(), volume_fields.DEFAULT_CLASS)
    shared = by_name.get(volume_fields.SHARED_CLASS, {})
    is_ours = shared.get("provisioner") == volume_fields.SHARED_PROVISIONER
    return shared if is_ours and needs_shared_class(claim, default) else default


def needs_shared_class(claim: Object, storage_class: Object | None) -> bool:
    is_local = (storage_class or {}).get("provisioner") == volume_fields.LOCAL_PROVISIONER
    return is_local and volume_fields.is_multi_node(claim)


def explain_local_class(claim: Object) -> str:
    mode = min(volume_fields.MULTI_NODE_MODES.intersection(volume_fields.access_modes(claim)))
    return (
        f"only one node reaches the volume; accessMode {mode} is not supported. Create the claim again with the class"
        " `shared`, which the setting `shared_storage` of the cluster file adds"
    )


def is_exclusive(volume: Object) -> bool:
    """Returns whether this is a shared volume that must be attached to one node."""
    return volume_fields.is_shared(volume) and not volume_fields.is_multi_node(volume)


def build_affinity() -> Object:
    """With the operator `In`, the provisioner of machines would count the volume as data of each node."""
    expression = {"key": volume_fields.SHARED_LABEL, "operator": "Exists"}
    return {"required": {"nodeSelectorTerms": [{"matchExpressions": [expression]}]}}
