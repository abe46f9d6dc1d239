"""All parts from a StatefulSet to a file: controllers, scheduler, provisioner, kubelet and containerd."""

import asyncio
from contextlib import asynccontextmanager

from prometheus_client import CollectorRegistry

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.registry import (
    PERSISTENT_VOLUME_CLAIMS,
    PERSISTENT_VOLUMES,
    PODS,
    STATEFUL_SETS,
    STORAGE_CLASSES,
)
from k8sfromscratch.api.volume_fields import LOCAL_PROVISIONER
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.controller_manager.app import run_controllers
from k8sfromscratch.components.controller_manager.options import Options
from k8sfromscratch.components.local_volumes.backend import Directories
from k8sfromscratch.components.local_volumes.provisioner import Provisioner
from k8sfromscratch.components.scheduler.app import run_scheduler

CLASS = {
    "apiVersion": "storage.k8s.io/v1",
    "kind": "StorageClass",
    "metadata": {"name": "local-path", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
    "provisioner": LOCAL_PROVISIONER,
    "volumeBindingMode": "WaitForFirstConsumer",
}


def database():
    container = {
        "name": "app",
        "image": "busybox",
        "imagePullPolicy": "IfNotPresent",
        "command": ["sh", "-c", "echo $(hostname) >>/data/starts; trap 'exit 0' TERM; sleep 1000 & wait"],
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    }
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    return {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": "db", "namespace": "default"},
        "spec": {
            "serviceName": "db",
            "replicas": 3,
            "selector": {"matchLabels": {"app": "db"}},
            "template": {
                "metadata": {"labels": {"app": "db"}},
                "spec": {
                    "automountServiceAccountToken": False,
                    "terminationGracePeriodSeconds": 1,
                    "securityContext": {"runAsUser": 1000, "fsGroup": 2000},
                    "containers": [container],
                },
            },
            "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
        },
    }


@asynccontextmanager
async def control_plane(cluster, volumes):
    env = Env()
    backend = Directories(volumes, "n1")
    parts = [
        run_controllers(cluster.client, env, Options()),
        run_scheduler(cluster.client, env),
        Provisioner(cluster.client, env, LOCAL_PROVISIONER, backend, CollectorRegistry()).run(),
    ]
    tasks = [asyncio.create_task(part) for part in parts]
    try:
        yield
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


def test_a_new_stateful_set_finds_the_data_of_the_last_one(run_story, tmp_path):
    async def story(cluster):
        async with control_plane(cluster, tmp_path / "volumes"):
            await cluster.client.create(STORAGE_CLASSES, CLASS)
            for starts in (1, 2):
                await cluster.client.create(STATEFUL_SETS, database())
                for number in range(3):
                    await cluster.until(lambda number=number: exists(cluster, f"db-{number}"))
                    await cluster.running(f"db-{number}")
                    written = f"until [ $(cat /data/starts | wc -l) -ge {starts} ]; do sleep 0.05; done 2>/dev/null"
                    lines = await cluster.exec(f"db-{number}", "sh", "-c", f"{written}; cat /data/starts")
                    assert lines.split() == [f"db-{number}"] * starts
                await cluster.client.delete(STATEFUL_SETS, "db", "default")
                await cluster.until(lambda: is_empty(cluster, PODS))
            assert len(list((tmp_path / "volumes").iterdir())) == 3
            await cluster.client.delete_collection(PERSISTENT_VOLUME_CLAIMS, "default")
            await cluster.until(lambda: is_empty(cluster, PERSISTENT_VOLUMES))
            assert [entry.name for entry in (tmp_path / "volumes").iterdir()] == [".deleted"]
            assert len([*(tmp_path / "volumes/.deleted").glob("*/starts")]) == 3

    async def exists(cluster, name):
        try:
            return await cluster.pod(name)
        except NotFound:
            return None

    async def is_empty(cluster, resource):
        return not (await cluster.client.list(resource))["items"]

    run_story(story)
