"""Helpers that several tests share. Subject: csi sidecar, csi sidecar."""

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch import Cluster
from k8sfromscratch.core.volumes.csi import MANAGED_ATTACHMENT
from k8sfromscratch.embedded.python_api import BlockingCluster

EXAMPLE = Path(__file__).resolve().parents[4] / "examples" / "csi_driver"
DRIVER, ZONE = "files.example.com", "topology.files.example.com/node"
CLASS = {
    "apiVersion": "storage.k8s.io/v1",
    "kind": "StorageClass",
    "metadata": {"name": "files"},
    "provisioner": DRIVER,
    "allowVolumeExpansion": True,
    "parameters": {"kind": "disk", "csi.storage.k8s.io/fstype": "ext4"},
}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[BlockingCluster]:
    directory = tmp_path_factory.mktemp("csi")
    with Cluster(nodes=1) as running:
        node = running.wait_for("node/node-1", "Ready")
        register_driver(running, node)
        running.apply(CLASS)
        running.apply((EXAMPLE / "snapshots.yaml").read_text())
        socket = directory / "csi.sock"
        driver = [f"--endpoint={socket}", f"--node-id={node['metadata']['name']}", f"--root={directory / 'storage'}"]
        sidecar = [f"--csi-address={socket}", f"--kubeconfig={running.kubeconfig}", "--enable-capacity"]
        module = "k8sfromscratch.components.csi_sidecar"
        environment = os.environ | {"PATH": f"{os.environ['PATH']}:/usr/sbin"}  # on Debian, only root finds losetup
        with (
            subprocess.Popen([sys.executable, EXAMPLE / "driver.py", *driver], env=environment) as first,
            subprocess.Popen([sys.executable, "-m", module, *sidecar]) as second,
        ):
            try:
                yield running
            finally:
                second.terminate()
                first.terminate()


def register_driver(cluster: BlockingCluster, node: dict[str, Any]) -> None:
    """Does what a kubelet does: describes the driver in the CSINode, and labels the node."""
    name = node["metadata"]["name"]
    entry = {"name": DRIVER, "nodeID": name, "topologyKeys": [ZONE]}
    body = {"apiVersion": "storage.k8s.io/v1", "kind": "CSINode", "metadata": {"name": name}}
    cluster.apply({**body, "spec": {"drivers": [entry]}})
    labels, annotations = {**node["metadata"]["labels"], ZONE: name}, {MANAGED_ATTACHMENT: "true"}
    metadata = {"name": name, "labels": labels, "annotations": annotations}
    cluster.apply({"apiVersion": "v1", "kind": "Node", "metadata": metadata})


def create_claim(
    cluster: BlockingCluster, name: str, size: str = "16Mi", timeout_s: float = 60, **spec: Any
) -> dict[str, Any]:
    """Creates or changes a claim, and returns it when it is bound."""
    body = {"accessModes": ["ReadWriteOnce"], "storageClassName": "files", "resources": {"requests": {"storage": size}}}
    metadata = {"name": name}
    claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": {**body, **spec}}
    cluster.apply(claim)
    return cluster.wait_for(f"pvc/{name}", lambda c: c["status"]["phase"] == "Bound", timeout_s=timeout_s)


def read_reasons(cluster: BlockingCluster, name: str) -> set[str]:
    return {event["reason"] for event in cluster.list("events") if event["involvedObject"]["name"] == name}
