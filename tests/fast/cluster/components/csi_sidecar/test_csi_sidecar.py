"""The sidecar and the example of a driver as processes, with a cluster of simulated nodes."""

import asyncio
from typing import Any

import pytest

from k8sfromscratch.api.quantity import parse_bytes
from k8sfromscratch.api.registry import PERSISTENT_VOLUME_CLAIMS
from k8sfromscratch.api.volume_fields import SIZE_BEFORE_EXPANSION
from k8sfromscratch.client import Client
from k8sfromscratch.client.kubeconfig import load_kubeconfig, transport_for
from k8sfromscratch.embedded.python_api import BlockingCluster
from tests.support.cluster.csi_sidecar.csi_sidecar import (
    CLASS,
    DRIVER,
    ZONE,
    cluster,
    create_claim,
    read_reasons,
)
from tests.support.programs.etcd_cluster import until

__all__ = ["cluster"]


def finish_expansion(cluster: BlockingCluster, name: str, size: str) -> None:
    """Does what a kubelet does after it has extended the file system."""
    status = {"capacity": {"storage": size}, "allocatedResourceStatuses": None, "conditions": None}

    async def patch() -> None:
        client = Client(transport_for(load_kubeconfig(cluster.kubeconfig)))
        try:
            await client.patch(
                PERSISTENT_VOLUME_CLAIMS, name, {"status": status}, namespace="default", subresource="status"
            )
        finally:
            await client.close()

    asyncio.run(patch())


def test_a_volume_is_created_extended_and_deleted(cluster: BlockingCluster) -> None:
    claim = create_claim(cluster, "data")
    volume = cluster.get(f"pv/{claim['spec']['volumeName']}")
    source = volume["spec"]["csi"]
    assert (source["driver"], source["fsType"], volume["spec"]["capacity"]) == (DRIVER, "ext4", {"storage": "16Mi"})
    (term,) = volume["spec"]["nodeAffinity"]["required"]["nodeSelectorTerms"]
    assert [expression["key"] for expression in term["matchExpressions"]] == [ZONE]

    create_claim(cluster, "data", "32Mi")
    phases = {"storage": "NodeResizePending"}
    waiting = cluster.wait_for("pvc/data", lambda c: c["status"].get("allocatedResourceStatuses") == phases)
    assert "FileSystemResizePending" in [condition["type"] for condition in waiting["status"]["conditions"]]
    volume = cluster.get(f"pv/{claim['spec']['volumeName']}")
    assert volume["spec"]["capacity"] == {"storage": "32Mi"}
    assert volume["metadata"]["annotations"][SIZE_BEFORE_EXPANSION] == "16Mi"
    reasons = {"ExternalExpanding", "Resizing", "FileSystemResizeRequired"}
    until(lambda: reasons <= read_reasons(cluster, "data"), "the events")  # they are written later than the status

    finish_expansion(cluster, "data", "32Mi")
    cluster.wait_for(
        f"pv/{claim['spec']['volumeName']}", lambda v: SIZE_BEFORE_EXPANSION not in v["metadata"]["annotations"]
    )

    cluster.delete("pvc/data")
    cluster.wait_for(f"pv/{claim['spec']['volumeName']}", "deleted", timeout_s=60)


def test_a_snapshot_is_restored(cluster: BlockingCluster) -> None:
    """The snapshot exists before its claim."""
    group = "snapshot.storage.k8s.io"
    policy = {"driver": DRIVER, "deletionPolicy": "Delete"}
    cluster.apply({"apiVersion": f"{group}/v1", "kind": "VolumeSnapshotClass", "metadata": {"name": "files"}, **policy})
    spec = {"volumeSnapshotClassName": "files", "source": {"persistentVolumeClaimName": "source"}}
    cluster.apply({"apiVersion": f"{group}/v1", "kind": "VolumeSnapshot", "metadata": {"name": "before"}, "spec": spec})
    create_claim(cluster, "source")
    snapshot = cluster.wait_for("volumesnapshots/before", lambda s: s.get("status", {}).get("readyToUse"), timeout_s=60)
    assert snapshot["status"]["restoreSize"] == "16Mi"

    for name, kind, api_group in (("before", "VolumeSnapshot", group), ("source", "PersistentVolumeClaim", "")):
        source = {"kind": kind, "name": name, **({"apiGroup": api_group} if api_group else {})}
        create_claim(cluster, f"copy-of-{name}", dataSource=source)
    cluster.delete("volumesnapshots/before")
    cluster.wait_for("volumesnapshots/before", "deleted", timeout_s=60)
    assert cluster.list("volumesnapshotcontents") == []


def test_the_scheduler_knows_the_free_space(cluster: BlockingCluster) -> None:
    def find() -> list[dict[str, Any]]:
        capacities = cluster.list("csistoragecapacities", namespace="kube-system")
        return [capacity for capacity in capacities if capacity["storageClassName"] == "files"]

    (capacity,) = until(find, "the capacity of the class")
    assert capacity["nodeTopology"] == {"matchLabels": {ZONE: "node-1"}}
    assert parse_bytes(capacity["capacity"]) > 0


def test_errors_of_the_driver_are_events(cluster: BlockingCluster) -> None:
    with pytest.raises(TimeoutError):
        create_claim(cluster, "huge", "1Pi", timeout_s=0.1)
    until(lambda: "ProvisioningFailed" in read_reasons(cluster, "huge"), "the event")
    with pytest.raises(TimeoutError, match="code = ResourceExhausted desc = the node has no space"):
        create_claim(cluster, "huge", "1Pi", timeout_s=1)


def test_a_storage_class_that_disappears_during_the_creation_can_return(cluster: BlockingCluster) -> None:
    """The state after a sidecar was killed during CreateVolume, and then the class and the claim were deleted."""
    metadata = {
        "name": "early",
        "finalizers": ["k8sfromscratch.io/volume-creation"],
        "annotations": {"volume.kubernetes.io/storage-provisioner": DRIVER},
    }
    spec = {"accessModes": ["ReadWriteOnce"], "storageClassName": "late", "resources": {"requests": {"storage": "1Mi"}}}
    claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec}
    uid = cluster.apply(claim)[0]["metadata"]["uid"]
    until(lambda: "ProvisioningFailed" in read_reasons(cluster, "early"), "the event")
    cluster.delete("pvc/early")
    held = cluster.get("pvc/early")["metadata"]
    assert "deletionTimestamp" in held and "k8sfromscratch.io/volume-creation" in held["finalizers"]
    cluster.apply({**CLASS, "metadata": {"name": "late"}})
    cluster.wait_for("pvc/early", "deleted", timeout_s=60)
    cluster.wait_for(f"pv/pvc-{uid}", "deleted", timeout_s=60)


def test_a_volume_is_attached_to_the_node_of_its_pod(cluster: BlockingCluster) -> None:
    """This driver cannot attach volumes, so the sidecar confirms each request at once."""
    claim = create_claim(cluster, "attached")
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "attached"}}]
    spec = {"containers": [{"name": "web", "image": "nginx"}], "volumes": volumes}
    cluster.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": spec})
    attached = cluster.wait_for("node/node-1", lambda n: n["status"].get("volumesAttached"))
    handle = cluster.get(f"pv/{claim['spec']['volumeName']}")["spec"]["csi"]["volumeHandle"]
    assert attached["status"]["volumesAttached"] == [{"name": f"kubernetes.io/csi/{DRIVER}^{handle}", "devicePath": ""}]
    (attachment,) = cluster.list("volumeattachments")
    cluster.delete("pod/web")
    cluster.wait_for("node/node-1", lambda n: not n["status"].get("volumesAttached"))
    cluster.wait_for(f"volumeattachments/{attachment['metadata']['name']}", "deleted")
    assert cluster.list("volumeattachments") == []
