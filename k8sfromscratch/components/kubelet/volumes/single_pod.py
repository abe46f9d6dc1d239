"""Gives a volume with the access mode ReadWriteOncePod to one pod of this node at a time.

    ROOT/pods/UID/volumes/kubernetes.io~single-pod/NAME

The scheduler does not check a pod with a `nodeName`, and does not know one that was deleted by force and still runs. The
record outlives the kubelet, and is deleted with the pod's other volumes, after they were released.
"""

from pathlib import Path

from k8sfromscratch.api.objects import Object
from k8sfromscratch.components.kubelet.volumes.mount_failure import MountFailure

_RECORDS = "volumes/kubernetes.io~single-pod"


def reserve(root: Path, uid: str, persistent: Object) -> None:
    """`root` is the kubelet's directory. Can be repeated. Raises MountFailure."""
    name, pods = persistent["metadata"]["name"], root / "pods"
    record = pods / uid / _RECORDS / name
    try:
        if not record.exists() and any(pods.glob(f"*/{_RECORDS}/{name}")):
            raise OSError("volume uses the ReadWriteOncePod access mode and is already in use by another pod")
        record.mkdir(parents=True, exist_ok=True, mode=0o750)
    except OSError as error:
        raise MountFailure.of_step("MountVolume.SetUp", name, error) from error
