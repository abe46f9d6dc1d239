"""Helpers that several tests share. Subject: controller manager, scheduling with volumes."""

from k8sfromscratch.api.registry import (
    EVENTS,
    PERSISTENT_VOLUME_CLAIMS,
    PODS,
    STORAGE_CLASSES,
)
from tests.support.cluster.controller_manager.fixtures import select_controllers

CONTROLLERS = select_controllers("persistentvolume-binder", "pvc-protection", "pv-protection", "nodelifecycle")
SELECTED_NODE = "volume.kubernetes.io/selected-node"
PROVISIONER = "example.com/disks"


def claim_spec(storage_class="late"):
    return {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}},
        "storageClassName": storage_class,
    }


def volume_on(node, **spec):
    expression = {"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}
    return {
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "1Gi"},
        "storageClassName": "late",
        "local": {"path": "/disks/1"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [expression]}]}},
        **spec,
    }


async def apply_pod(cluster, name, claim):
    volume = {"name": "data", "persistentVolumeClaim": {"claimName": claim}}
    await cluster.apply(PODS, name, {"containers": [{"name": "c", "image": "i"}], "volumes": [volume]})


async def apply_class(cluster, provisioner):
    await cluster.apply(STORAGE_CLASSES, "late", provisioner=provisioner, volumeBindingMode="WaitForFirstConsumer")


async def running(cluster, name):
    pod = await cluster.get(PODS, name)
    return pod if pod["status"]["phase"] == "Running" else None


async def messages(cluster, name):
    events = await cluster.every(EVENTS)
    return [e["message"] for e in events if e["involvedObject"]["name"] == name and e["reason"] == "FailedScheduling"]


async def requested(cluster, name):
    """Returns the claim if the scheduler has selected a node and the binder has named the provisioner."""
    claim = await cluster.get(PERSISTENT_VOLUME_CLAIMS, name)
    annotations = claim["metadata"].get("annotations", {})
    return claim if {SELECTED_NODE, "volume.kubernetes.io/storage-provisioner"} <= annotations.keys() else None
