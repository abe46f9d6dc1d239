"""The provisioner for local volumes with the real apiserver, scheduler and controllers.

Each test runs with real directories and with simulated ones.
"""

import asyncio
from pathlib import Path

import pytest
from prometheus_client import CollectorRegistry

from k8sfromscratch.api.registry import (
    EVENTS,
    NODES,
    PERSISTENT_VOLUME_CLAIMS,
    PERSISTENT_VOLUMES,
    PODS,
    STORAGE_CLASSES,
)
from k8sfromscratch.api.volume_fields import LOCAL_PROVISIONER
from k8sfromscratch.components.local_volumes.backend import Directories, SimulatedDirectories
from k8sfromscratch.components.local_volumes.provisioner import Provisioner
from tests.fast.cluster.components.controller_manager.conftest import VOLUME_CONTROLLERS, select_controllers

CONTROLLERS = select_controllers(
    "garbagecollector",
    "persistentvolume-binder",
    "pvc-protection",
    "pv-protection",
    "statefulset",
    "nodelifecycle",
    "podgc",
)
NODE_NAMES = ("n1-1", "n2-1")


class InlineDirectories(Directories):
    """Deletes without a thread, which virtual time does not support."""

    async def delete(self, name):
        self._delete(name)


@pytest.fixture(params=["real", "simulated"])
def backends(request, tmp_path):
    """Returns a function that creates the backends of a cluster with two nodes. Earlier storage remains."""
    simulated = SimulatedDirectories(NODE_NAMES)

    def create():
        if request.param == "simulated":
            return [simulated]
        return [InlineDirectories(tmp_path / node, node) for node in NODE_NAMES]

    return create


def provisioner(cluster, backend, client=None):
    return Provisioner(client or cluster.client, cluster.env, LOCAL_PROVISIONER, backend, CollectorRegistry())


def start(cluster, backends):
    return [cluster._tasks.create_task(provisioner(cluster, backend).run()) for backend in backends]


async def apply_class(cluster, **more):
    default = {"annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}
    await cluster.apply(
        STORAGE_CLASSES,
        "local-path",
        metadata=default,
        provisioner=LOCAL_PROVISIONER,
        **{"volumeBindingMode": "WaitForFirstConsumer", **more},
    )


def claim_spec(**more):
    return {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}, **more}


async def apply_pod(cluster, name):
    volume = {"name": "data", "persistentVolumeClaim": {"claimName": name}}
    await cluster.apply(PODS, name, {"containers": [{"name": "c", "image": "i"}], "volumes": [volume]})


async def running(cluster, name):
    pod = await cluster.get(PODS, name)
    return pod if pod and pod["status"]["phase"] == "Running" else None


async def is_empty(cluster, backends):
    return not await cluster.every(PERSISTENT_VOLUMES, None) and not any(backend.names() for backend in backends)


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
