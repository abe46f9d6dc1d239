"""The provisioner for local volumes with the real apiserver, scheduler and controllers.

Each test runs with real directories and with simulated ones.
"""

import asyncio
from pathlib import Path

import pytest

from k8sfromscratch.api.registry import (
    EVENTS,
    NODES,
    PERSISTENT_VOLUME_CLAIMS,
    PERSISTENT_VOLUMES,
    PODS,
)
from tests.support.cluster.controller_manager.fixtures import VOLUME_CONTROLLERS
from tests.support.cluster.controller_manager.local_path_provisioner import (
    CONTROLLERS,
    NODE_NAMES,
    InlineDirectories,
    apply_class,
    apply_pod,
    backends,
    claim_spec,
    is_empty,
    running,
    start,
)

__all__ = ["backends"]


def test_retained_data_survives_its_volume_object(play, tmp_path):
    async def story(cluster):
        used = [InlineDirectories(tmp_path / node, node) for node in NODE_NAMES]
        tasks = start(cluster, used)
        await apply_class(cluster, reclaimPolicy="Retain", volumeBindingMode="Immediate")
        await cluster.apply(PERSISTENT_VOLUME_CLAIMS, "data", claim_spec())
        (volume,) = await cluster.until(lambda: cluster.every(PERSISTENT_VOLUMES, None))
        path = Path(volume["spec"]["local"]["path"])
        (path / "precious").write_text("data")
        await cluster.until(lambda: bound(cluster))
        await cluster.client.delete(PERSISTENT_VOLUME_CLAIMS, "data", "default")
        await cluster.client.delete(PERSISTENT_VOLUMES, volume["metadata"]["name"])
        await cluster.until(lambda: no_volumes(cluster))
        for task in tasks:
            task.cancel()
        tasks = start(cluster, used)
        await asyncio.sleep(100)
        assert (path / "precious").read_text() == "data"
        for task in tasks:
            task.cancel()

    async def bound(cluster):
        return (await cluster.get(PERSISTENT_VOLUME_CLAIMS, "data"))["status"]["phase"] == "Bound"

    async def no_volumes(cluster):
        return not await cluster.every(PERSISTENT_VOLUMES, None)

    play(story, options=CONTROLLERS)


def test_the_volume_of_a_removed_node_can_be_deleted(play, tmp_path):
    async def story(cluster):
        used = [InlineDirectories(tmp_path / node, node) for node in NODE_NAMES]
        tasks = start(cluster, used)
        await apply_class(cluster)
        await cluster.apply(PERSISTENT_VOLUME_CLAIMS, "data", claim_spec())
        await apply_pod(cluster, "data")
        node = (await cluster.until(lambda: running(cluster, "data")))["spec"]["nodeName"]
        tasks[NODE_NAMES.index(node)].cancel()
        cluster.power_off(node.removesuffix("-1"))
        await cluster.client.delete(NODES, node)
        await cluster.client.delete(PODS, "data", "default", grace_period_s=0)
        await cluster.client.delete(PERSISTENT_VOLUME_CLAIMS, "data", "default")
        await cluster.until(lambda: is_empty(cluster, []), timeout_s=300)
        for task in tasks:
            task.cancel()

    play(story, options=CONTROLLERS)


@pytest.mark.parametrize(
    "spec, reason",
    [
        ({"accessModes": ["ReadWriteMany"]}, "only one node reaches the volume; accessMode ReadWriteMany"),
        ({"volumeMode": "Block"}, "volumes are directories; volumeMode Block is not supported"),
    ],
)
def test_an_unsupported_claim_is_reported(play, tmp_path, spec, reason):
    async def story(cluster):
        tasks = start(cluster, [InlineDirectories(tmp_path / node, node) for node in NODE_NAMES])
        await apply_class(cluster)
        await cluster.apply(PERSISTENT_VOLUME_CLAIMS, "data", claim_spec(**spec))
        await apply_pod(cluster, "data")
        message = await cluster.until(lambda: problem(cluster))
        assert message.startswith(f'failed to provision volume with StorageClass "local-path": {reason}')
        for task in tasks:
            task.cancel()

    async def problem(cluster):
        events = await cluster.every(EVENTS)
        return next((event["message"] for event in events if event["reason"] == "ProvisioningFailed"), None)

    play(story, options=VOLUME_CONTROLLERS)
