"""Helpers that several tests share. Subject: kubelet, persistent volumes on containerd."""

from k8sfromscratch.api.registry import NODES, PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES
from k8sfromscratch.core.volumes.binding import bind_claim, bind_volume


async def apply_bound_claim(cluster, name, *, bound=True, **spec):
    """Creates a claim and a volume, and binds them as the volume binder does."""
    claim = {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {
            "accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": "1Gi"}},
            "volumeMode": spec.get("volumeMode", "Filesystem"),
        },
    }
    body = {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, **spec}
    volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": body}
    claim = await cluster.client.create(PERSISTENT_VOLUME_CLAIMS, claim)
    volume = await cluster.client.create(PERSISTENT_VOLUMES, volume)
    if bound:
        volume = await cluster.client.update(PERSISTENT_VOLUMES, bind_volume(volume, claim))
        claim = await cluster.client.update(PERSISTENT_VOLUME_CLAIMS, bind_claim(claim, volume))
        status = {"phase": "Bound"}
        await cluster.client.update(PERSISTENT_VOLUME_CLAIMS, {**claim, "status": status}, subresource="status")


def on_node(name):
    expression = {"key": "kubernetes.io/hostname", "operator": "In", "values": [name]}
    return {"required": {"nodeSelectorTerms": [{"matchExpressions": [expression]}]}}


def using(claim, **more):
    return {"name": "data", "persistentVolumeClaim": {"claimName": claim, **more}}


MOUNT = {"volumeMounts": [{"name": "data", "mountPath": "/data"}]}


async def hostname(cluster):
    (node,) = (await cluster.client.list(NODES))["items"]
    return node["metadata"]["labels"]["kubernetes.io/hostname"]
