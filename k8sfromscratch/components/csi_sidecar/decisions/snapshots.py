"""Snapshots: builds a VolumeSnapshotContent for a VolumeSnapshot, and the status of both.

    VolumeSnapshot  ─► VolumeSnapshotContent ─► driver: CreateSnapshot ─► status of the content ─► status of the snapshot
    of a user          of the cluster

A content with `spec.source.snapshotHandle` describes a snapshot that exists already. An administrator creates it.
"""

from collections.abc import Iterable
from datetime import UTC, datetime
from typing import Any

from k8sfromscratch.api.objects import Object, annotations_of, is_deleting, status_of
from k8sfromscratch.api.times import format_time
from k8sfromscratch.components.csi_sidecar.decisions.csi_provisioning import format_bytes

API_VERSION = "snapshot.storage.k8s.io/v1"
_PREFIX = "snapshot.storage.kubernetes.io/"

SNAPSHOT_FINALIZER = f"{_PREFIX}volumesnapshot-bound-protection"
CONTENT_FINALIZER = f"{_PREFIX}volumesnapshotcontent-bound-protection"
SOURCE_FINALIZER = f"{_PREFIX}pvc-as-source-protection"
"""Keeps a claim, and thus its volume, until its snapshots are ready."""
DEFAULT_CLASS = f"{_PREFIX}is-default-class"
SECRET = f"{_PREFIX}deletion-secret"
MANAGED_BY = f"{_PREFIX}managed-by"
"""The label of a content with the name of its node, if each node has its own snapshots."""


def find_class(snapshot: Object, classes: Iterable[Object], driver: str) -> Object | None:
    """Returns the class of a snapshot, or the driver's default class. Returns None if it belongs to another driver."""
    name = snapshot["spec"].get("volumeSnapshotClassName")
    for found in classes:
        is_wanted = found["metadata"]["name"] == name if name else annotations_of(found).get(DEFAULT_CLASS) == "true"
        if is_wanted and found["driver"] == driver:
            return found
    return None


def needs_claim(snapshot: Object, claim_name: str) -> bool:
    """Returns whether a snapshot is still being made from a claim of its namespace."""
    is_source = snapshot["spec"]["source"].get("persistentVolumeClaimName") == claim_name
    return is_source and not is_deleting(snapshot) and not status_of(snapshot).get("readyToUse")


def content_name(snapshot: Object) -> str:
    return f"snapcontent-{snapshot['metadata']['uid']}"


def snapshot_name(content: Object) -> str:
    """Returns the name by which the driver recognizes a repeated request."""
    return f"snapshot-{content['spec']['volumeSnapshotRef']['uid']}"


def build_content(snapshot: Object, volume: Object, snapshot_class: Object, secret: Object | None) -> Object:
    """Builds the content for a snapshot of a persistent volume."""
    metadata: dict[str, Any] = {"name": content_name(snapshot), "finalizers": [CONTENT_FINALIZER]}
    if secret is not None:
        metadata["annotations"] = {f"{SECRET}-{key}": value for key, value in secret.items()}
    owner = snapshot["metadata"]
    return {
        "apiVersion": API_VERSION,
        "kind": "VolumeSnapshotContent",
        "metadata": metadata,
        "spec": {
            "deletionPolicy": snapshot_class["deletionPolicy"],
            "driver": snapshot_class["driver"],
            "source": {"volumeHandle": volume["spec"]["csi"]["volumeHandle"]},
            "sourceVolumeMode": volume["spec"].get("volumeMode", "Filesystem"),
            "volumeSnapshotClassName": snapshot_class["metadata"]["name"],
            "volumeSnapshotRef": {
                "apiVersion": API_VERSION,
                "kind": "VolumeSnapshot",
                "name": owner["name"],
                "namespace": owner["namespace"],
                "uid": owner["uid"],
                "resourceVersion": owner["resourceVersion"],
            },
        },
    }


def is_bound(content: Object, snapshot: Object) -> bool:
    """Returns whether the content refers to the snapshot. Without a uid, it fits each snapshot of the name."""
    reference, metadata = content["spec"]["volumeSnapshotRef"], snapshot["metadata"]
    return (
        (reference.get("namespace"), reference.get("name")) == (metadata["namespace"], metadata["name"])
        and reference.get("uid") in (None, "", metadata["uid"])
    )  # fmt: skip


def build_content_status(handle: str, size_bytes: int, created_ns: int, *, is_ready: bool) -> Object:
    """Builds the status of a content from the driver's answer. A size of 0 is unknown."""
    status: Object = {"snapshotHandle": handle, "readyToUse": is_ready, "creationTime": created_ns}
    return {**status, "restoreSize": size_bytes} if size_bytes else status


def build_snapshot_status(content: Object) -> Object:
    """Builds the status of a snapshot from the status of its content."""
    found = status_of(content)
    status: Object = {
        "boundVolumeSnapshotContentName": content["metadata"]["name"],
        "readyToUse": bool(found.get("readyToUse")),
    }
    if found.get("creationTime"):
        status["creationTime"] = format_time(datetime.fromtimestamp(found["creationTime"] / 1e9, UTC))
    if found.get("restoreSize") is not None:
        status["restoreSize"] = format_bytes(int(found["restoreSize"]))
    if found.get("error"):
        status["error"] = found["error"]
    return status


def find_secret(content: Object) -> Object | None:
    """Returns the reference to the secret for the snapshot, or None."""
    annotations = annotations_of(content)
    name, namespace = annotations.get(f"{SECRET}-name"), annotations.get(f"{SECRET}-namespace")
    return {"name": name, "namespace": namespace} if name and namespace else None
