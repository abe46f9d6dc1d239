"""Builds the scheduler's arrays from listed objects, for the tools that predict its decisions."""

from k8sfromscratch.api.objects import key_of, labels_of, spec_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.api.registry import (
    CSI_DRIVERS,
    CSI_NODES,
    CSI_STORAGE_CAPACITIES,
    DEVICE_CLASSES,
    DEVICE_TAINT_RULES,
    NAMESPACES,
    NODES,
    PERSISTENT_VOLUME_CLAIMS,
    PERSISTENT_VOLUMES,
    PODS,
    RESOURCE_CLAIMS,
    RESOURCE_SLICES,
    STORAGE_CLASSES,
    VOLUME_ATTACHMENTS,
)
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState
from k8sfromscratch.core import objects
from k8sfromscratch.core.scheduling.pod import read_pod
from k8sfromscratch.core.view import View


def build_cluster(view: View) -> ClusterState:
    """Fills the scheduler's arrays with the nodes, pods and storage objects of the view."""
    cluster = ClusterState()
    for namespace in view.list(NAMESPACES):
        cluster.set_namespace(objects.name(namespace), labels_of(namespace))
    for node in view.list(NODES):
        cluster.set_node(node)
    storage = cluster.storage
    for resource, known in (
        (PERSISTENT_VOLUME_CLAIMS, storage.claims),
        (PERSISTENT_VOLUMES, storage.volumes),
        (STORAGE_CLASSES, storage.classes),
        (CSI_DRIVERS, storage.csi_drivers),
        (CSI_NODES, storage.csi_nodes),
        (VOLUME_ATTACHMENTS, storage.attachments),
        (CSI_STORAGE_CAPACITIES, storage.capacities),
    ):
        for obj in view.list(resource):
            storage.put(known, key_of(obj), obj)
    devices = cluster.devices
    for resource, put in (
        (DEVICE_CLASSES, devices.put_class),
        (DEVICE_TAINT_RULES, devices.put_taint_rule),
        (RESOURCE_SLICES, devices.put_slice),
        (RESOURCE_CLAIMS, devices.put_claim),
    ):
        for obj in view.list(resource):
            put(key_of(obj), obj)
    for pod in view.list(PODS):
        node_name = spec_of(pod).get("nodeName")
        if node_name and not is_terminal(pod):
            cluster.add_pod(read_pod(pod), node_name)
    return cluster
