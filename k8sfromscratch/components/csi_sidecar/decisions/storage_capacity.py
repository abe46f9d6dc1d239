"""CSIStorageCapacity objects: how much space a StorageClass has in each topology. The scheduler reads them."""

from collections.abc import Mapping
from hashlib import sha256

from k8sfromscratch.api.objects import Object
from k8sfromscratch.components.csi_sidecar.decisions.csi_provisioning import Segments, format_bytes

DRIVER, MANAGER = "csi.storage.k8s.io/drivername", "csi.storage.k8s.io/managed-by"
"""Labels with upstream's names."""


def build_capacity(
    labels: Mapping[str, str], namespace: str, class_name: str, segments: Segments, free_bytes: int, size_max_bytes: int
) -> Object:
    """Builds the object of one class and topology. `size_max_bytes` is 0 if the driver has no limit for a volume."""
    described = "/".join((labels[DRIVER], class_name, *(f"{key}={segments[key]}" for key in sorted(segments))))
    capacity = {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "CSIStorageCapacity",
        "metadata": {
            "name": f"csisc-{sha256(described.encode()).hexdigest()[:16]}",
            "namespace": namespace,
            "labels": dict(labels),
        },
        "storageClassName": class_name,
        "nodeTopology": {"matchLabels": dict(segments)},
        "capacity": format_bytes(free_bytes),
    }
    return {**capacity, "maximumVolumeSize": format_bytes(size_max_bytes)} if size_max_bytes else capacity


def is_same(first: Object, second: Object) -> bool:
    return all(first.get(key) == second.get(key) for key in ("capacity", "maximumVolumeSize"))
