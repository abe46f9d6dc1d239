"""A sidecar and the example of a driver for each of two nodes (`--node-deployment`)."""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

import pytest

from k8sfromscratch import Cluster
from k8sfromscratch.api.volume_fields import SELECTED_NODE
from k8sfromscratch.components.csi_sidecar.decisions.snapshots import SOURCE_FINALIZER
from k8sfromscratch.embedded.python_api import BlockingCluster
from tests.support.cluster.csi_sidecar.csi_sidecar import (
    CLASS,
    DRIVER,
    EXAMPLE,
    ZONE,
    create_claim,
    read_reasons,
    register_driver,
)
from tests.support.programs.etcd_cluster import until

GROUP = "snapshot.storage.k8s.io"
NODES = ("node-1", "node-2")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[BlockingCluster]:
    with Cluster(nodes=2) as running, ExitStack() as stack:
        running.apply((EXAMPLE / "snapshots.yaml").read_text())
        for node in NODES:
            register_driver(running, running.wait_for(f"node/{node}", "Ready"))
            only_here = [{"matchLabelExpressions": [{"key": ZONE, "values": [node]}]}]
            running.apply(CLASS | {"metadata": {"name": node}, "parameters": {}, "allowedTopologies": only_here})
            root = tmp_path_factory.mktemp(node)
            driver = [str(EXAMPLE / "driver.py"), f"--endpoint={root}/csi", f"--node-id={node}", f"--root={root}/data"]
            sidecar = ["-m", "k8sfromscratch.components.csi_sidecar", f"--csi-address={root}/csi"]
            sidecar += [f"--kubeconfig={running.kubeconfig}", "--node-deployment", f"--node-name={node}"]
            for arguments in (driver, sidecar):
                stack.callback(stack.enter_context(subprocess.Popen([sys.executable, *arguments])).terminate)
        running.apply(CLASS | {"parameters": {}})
        for policy in ("Delete", "Retain"):
            running.apply(build("VolumeSnapshotClass", policy.lower(), driver=DRIVER, deletionPolicy=policy))
        yield running


def build(kind: str, name: str, **fields: Any) -> dict[str, Any]:
    return {"apiVersion": f"{GROUP}/v1", "kind": kind, "metadata": {"name": name}, **fields}


def build_claim(name: str, class_name: str, source: str) -> dict[str, Any]:
    spec: dict[str, Any] = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "16Mi"}}}
    spec |= {"storageClassName": class_name, "dataSource": {"kind": "PersistentVolumeClaim", "name": source}}
    return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": spec}


def create_snapshot(cluster: BlockingCluster, name: str, **spec: Any) -> str:
    """Returns the name of the content when the snapshot is ready."""
    cluster.apply(build("VolumeSnapshot", name, spec=spec))
    ready = cluster.wait_for(f"volumesnapshots/{name}", lambda s: s.get("status", {}).get("readyToUse"), timeout_s=60)
    return str(ready["status"]["boundVolumeSnapshotContentName"])


def create_orphan(cluster: BlockingCluster, name: str, node: str, policy: str) -> str:
    """Creates a snapshot, and deletes its volume. Returns the name of the content."""
    volume = create_claim(cluster, name, storageClassName=node)["spec"]["volumeName"]
    content = create_snapshot(cluster, name, volumeSnapshotClassName=policy, source={"persistentVolumeClaimName": name})
    cluster.delete(f"pvc/{name}")
    cluster.wait_for(f"pv/{volume}", "deleted", timeout_s=60)
    return content


def read_node(claim: dict[str, Any]) -> str:
    return str(claim["metadata"]["annotations"][SELECTED_NODE])


@pytest.mark.parametrize("node", NODES)
def test_a_volume_and_its_copy_are_on_the_allowed_node(cluster: BlockingCluster, node: str) -> None:
    assert read_node(create_claim(cluster, f"on-{node}", storageClassName=node)) == node
    source = {"kind": "PersistentVolumeClaim", "name": f"on-{node}"}
    assert read_node(create_claim(cluster, f"copy-{node}", dataSource=source)) == node


@pytest.mark.parametrize("node", NODES)
def test_a_snapshot_outlasts_its_volume(cluster: BlockingCluster, node: str) -> None:
    name = f"orphan-{node}"
    content = create_orphan(cluster, name, node, "delete")
    source = {"apiGroup": GROUP, "kind": "VolumeSnapshot", "name": name}
    assert read_node(create_claim(cluster, f"restored-{node}", dataSource=source)) == node
    cluster.delete(f"volumesnapshots/{name}")
    cluster.wait_for(f"volumesnapshotcontents/{content}", "deleted", timeout_s=60)


def test_an_imported_snapshot_is_found_and_deleted(cluster: BlockingCluster) -> None:
    retained = cluster.get(f"volumesnapshotcontents/{create_orphan(cluster, 'retained', 'node-2', 'retain')}")
    spec = {
        "driver": DRIVER,
        "deletionPolicy": "Delete",
        "source": {"snapshotHandle": retained["status"]["snapshotHandle"]},
        "volumeSnapshotRef": {"namespace": "default", "name": "imported"},
    }
    cluster.apply(build("VolumeSnapshotContent", "imported", spec=spec))
    create_snapshot(cluster, "imported", source={"volumeSnapshotContentName": "imported"})
    source = {"apiGroup": GROUP, "kind": "VolumeSnapshot", "name": "imported"}
    assert read_node(create_claim(cluster, "from-import", dataSource=source)) == "node-2"
    cluster.delete("volumesnapshots/imported")
    cluster.wait_for("volumesnapshotcontents/imported", "deleted", timeout_s=60)


def test_a_copy_finds_the_node_of_a_claim_without_annotation(cluster: BlockingCluster) -> None:
    create_claim(cluster, "static", storageClassName="node-2")
    cluster.patch("pvc/static", {"metadata": {"annotations": {SELECTED_NODE: None}}})
    claim = build_claim("copy-of-static", "files", "static")
    claim["metadata"]["annotations"] = {SELECTED_NODE: "node-1"}  # as the scheduler writes it
    cluster.apply(claim)
    assert read_node(cluster.wait_for("pvc/copy-of-static", lambda c: c["status"]["phase"] == "Bound")) == "node-2"


def test_a_copy_on_a_node_that_the_class_excludes_is_refused(cluster: BlockingCluster) -> None:
    create_claim(cluster, "elsewhere", storageClassName="node-2")
    cluster.apply(build_claim("excluded", "node-1", "elsewhere"))
    until(lambda: "ProvisioningFailed" in read_reasons(cluster, "excluded"), "the event")
    assert cluster.get("pvc/excluded")["status"]["phase"] == "Pending"


def test_a_claim_stays_until_its_snapshots_are_ready(cluster: BlockingCluster) -> None:
    create_claim(cluster, "kept")
    source = {"persistentVolumeClaimName": "kept"}
    cluster.apply(build("VolumeSnapshot", "slow", spec={"volumeSnapshotClassName": "missing", "source": source}))
    create_snapshot(cluster, "quick", volumeSnapshotClassName="delete", source=source)
    cluster.delete("pvc/kept")
    cluster.wait_for("pvc/kept", lambda claim: claim["metadata"]["finalizers"] == [SOURCE_FINALIZER])
    cluster.delete("volumesnapshots/slow")
    cluster.wait_for("pvc/kept", "deleted", timeout_s=60)
