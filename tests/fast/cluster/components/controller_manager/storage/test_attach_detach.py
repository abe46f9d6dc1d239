"""The attach/detach controller with the real apiserver, as a driver's attacher sees it."""

import asyncio

from k8sfromscratch.api.registry import (
    EVENTS,
    NODES,
    PERSISTENT_VOLUME_CLAIMS,
    PERSISTENT_VOLUMES,
    PODS,
    VOLUME_ATTACHMENTS,
)
from k8sfromscratch.core.volumes.csi import MANAGED_ATTACHMENT, attachment_name
from tests.support.cluster.controller_manager.fixtures import select_controllers
from tests.support.cluster.controller_manager.storage_controllers import claim_spec

CONTROLLERS = select_controllers(
    "persistentvolume-binder", "pvc-protection", "pv-protection", "attachdetach", "nodelifecycle"
)
UNIQUE = "kubernetes.io/csi/d.example.com^v1"


async def mark_nodes(cluster):
    """Does what each kubelet does when it starts."""
    for name in ("n1-1", "n2-1"):
        await cluster.until(lambda name=name: cluster.get(NODES, name))
        await cluster.client.patch(NODES, name, {"metadata": {"annotations": {MANAGED_ATTACHMENT: "true"}}})


async def create_pod(cluster, name, node):
    spec = {
        "nodeName": node,
        "terminationGracePeriodSeconds": 0,
        "containers": [{"name": "c", "image": "i"}],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}],
    }
    await cluster.apply(PODS, name, spec)


async def set_attached(cluster, attachment):
    status = {"status": {"attached": True}}
    await cluster.client.patch(VOLUME_ATTACHMENTS, attachment["metadata"]["name"], status, subresource="status")


def test_a_volume_moves_to_another_node_with_its_pod(play):
    async def story(cluster):
        await mark_nodes(cluster)
        source = {"csi": {"driver": "d.example.com", "volumeHandle": "v1"}}
        await cluster.apply(
            PERSISTENT_VOLUMES, "pv", {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, **source}
        )
        await cluster.apply(PERSISTENT_VOLUME_CLAIMS, "data", claim_spec())
        await create_pod(cluster, "old", "n1-1")
        attachment = await cluster.until(lambda: find_attachment(cluster, "n1-1"))
        assert attachment["spec"]["source"] == {"persistentVolumeName": "pv"}
        await set_attached(cluster, attachment)
        await cluster.until(lambda: is_listed(cluster, "n1-1"))
        await cluster.client.patch(NODES, "n1-1", {"status": {"volumesInUse": [UNIQUE]}}, subresource="status")

        await create_pod(cluster, "new", "n2-1")
        message = 'Multi-Attach error for volume "pv" Volume is already used by pod(s) old'
        await cluster.until(lambda: has_event(cluster, "new", message))
        await cluster.client.delete(PODS, "old", "default")
        await cluster.until(lambda: is_gone(cluster, "old"))
        assert await find_attachment(cluster, "n2-1") is None, "the first node still uses the volume"

        await cluster.client.patch(NODES, "n1-1", {"status": {"volumesInUse": None}}, subresource="status")
        await set_attached(cluster, await cluster.until(lambda: find_attachment(cluster, "n2-1")))
        await cluster.until(lambda: has_event(cluster, "new", 'AttachVolume.Attach succeeded for volume "pv" '))
        assert await find_attachment(cluster, "n1-1") is None
        assert not await is_listed(cluster, "n1-1") and await is_listed(cluster, "n2-1")

    async def find_attachment(cluster, node):
        found = await cluster.every(VOLUME_ATTACHMENTS, None)
        return next((entry for entry in found if entry["spec"]["nodeName"] == node), None)

    async def is_listed(cluster, node):
        attached = (await cluster.get(NODES, node))["status"].get("volumesAttached")
        return attached == [{"name": UNIQUE, "devicePath": ""}]

    async def has_event(cluster, name, message):
        events = await cluster.every(EVENTS)
        return any(e["involvedObject"]["name"] == name and e["message"] == message for e in events)

    async def is_gone(cluster, name):
        return await cluster.get(PODS, name) is None

    play(story, options=CONTROLLERS)


def test_the_attachments_of_other_clients_stay(play):
    async def story(cluster):
        spec = {"attacher": "example.com", "nodeName": "n1-1", "source": {"persistentVolumeName": "missing"}}
        for name in ("foreign", attachment_name("example.com", "handle", "n1-1")):
            await cluster.apply(VOLUME_ATTACHMENTS, name, spec)
        await asyncio.sleep(5)
        assert [found["metadata"]["name"] for found in await cluster.every(VOLUME_ATTACHMENTS, None)] == ["foreign"]

    play(story, options=CONTROLLERS)
