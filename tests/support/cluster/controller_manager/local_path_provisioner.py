"""Helpers that several tests share. Subject: controller manager, local path provisioner."""

import pytest
from prometheus_client import CollectorRegistry

from k8sfromscratch.api.registry import (
    PERSISTENT_VOLUMES,
    PODS,
    STORAGE_CLASSES,
)
from k8sfromscratch.api.volume_fields import LOCAL_PROVISIONER
from k8sfromscratch.components.local_volumes.backend import Directories, SimulatedDirectories
from k8sfromscratch.components.local_volumes.provisioner import Provisioner
from k8sfromscratch.volume_store import deleted
from k8sfromscratch.volume_store.store import VolumeStore
from tests.support.cluster.controller_manager.fixtures import select_controllers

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

    async def delete(self, name, volume, now_s):
        deleted.keep(VolumeStore(self._root), name, volume, now_s)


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
