"""Helpers that several tests share. Subject: controller manager, killed csi sidecar."""

import asyncio
import importlib
from contextlib import suppress
from pathlib import Path

import pytest
import yaml

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.registry import (
    CUSTOM_RESOURCE_DEFINITIONS,
    PERSISTENT_VOLUME_CLAIMS,
    PERSISTENT_VOLUMES,
    STORAGE_CLASSES,
)
from k8sfromscratch.components.csi_sidecar.app import run_jobs
from k8sfromscratch.components.csi_sidecar.context import read_features
from k8sfromscratch.components.csi_sidecar.snapshot_kinds import CLASSES, CONTENTS, SNAPSHOTS
from k8sfromscratch.node_interfaces.csi.messages import messages
from k8sfromscratch.node_interfaces.csi.server import Locks
from tests.support.cluster.controller_manager.fixtures import select_controllers
from tests.support.fakes.direct_driver import DirectDriver
from tests.support.faults.killer import Killer

CONTROLLERS = select_controllers("persistentvolume-binder", "pvc-protection", "pv-protection")
EXAMPLE = Path(__file__).resolve().parents[4] / "examples" / "csi_driver"
NAME = "files.example.com"


class NodeWithoutMounts:
    async def NodeGetCapabilities(self, request):
        return messages.NodeGetCapabilitiesResponse()


@pytest.fixture
def storage(tmp_path, monkeypatch):
    async def call_inline(function, *arguments):  # virtual time has no threads
        return function(*arguments)

    monkeypatch.setattr(asyncio, "to_thread", call_inline)
    monkeypatch.syspath_prepend(str(EXAMPLE))
    return importlib.import_module("storage").Storage(tmp_path)


def build_services(storage):
    controller = importlib.import_module("controller").Controller(storage, {}, Locks())
    return importlib.import_module("driver").Identity(), controller, NodeWithoutMounts()


async def run_sidecar(client, env, driver):
    await run_jobs(client, env, driver, await read_features(driver), "", "")


async def apply_kinds(cluster):
    for definition in yaml.safe_load_all((EXAMPLE / "snapshots.yaml").read_text()):
        await cluster.client.create(CUSTOM_RESOURCE_DEFINITIONS, definition)
    await cluster.until(lambda: has_kinds(cluster))
    await cluster.apply(STORAGE_CLASSES, "files", provisioner=NAME, parameters={"kind": "directory"})
    await cluster.apply(CLASSES, "files", driver=NAME, deletionPolicy="Delete")


async def has_kinds(cluster):
    try:
        for resource in (SNAPSHOTS, CONTENTS, CLASSES):
            await cluster.client.list(resource)
    except NotFound:
        return False
    return True


async def run_until_killed(cluster, storage, work, steps):
    """Runs a sidecar during `work`. Returns whether it was killed before the work was complete."""
    killer = Killer(steps)
    client, driver = cluster.client.through(killer.transport), DirectDriver(*build_services(storage), killer=killer)
    sidecar = cluster._tasks.create_task(run_sidecar(client, cluster.env, driver))
    waits = [asyncio.ensure_future(killer.killed.wait()), asyncio.ensure_future(work)]
    await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
    for task in (sidecar, *waits):
        task.cancel()
    await asyncio.gather(sidecar, *waits, return_exceptions=True)
    return killer.killed.is_set()


async def delete(cluster, resource, name):
    with suppress(NotFound):
        await cluster.client.delete(resource, name, "default")


async def is_empty(cluster, storage):
    return not (
        storage.volumes()
        or storage.snapshots()
        or await cluster.every(PERSISTENT_VOLUMES, None)
        or await cluster.every(PERSISTENT_VOLUME_CLAIMS)
        or await cluster.every(SNAPSHOTS)
        or await cluster.every(CONTENTS, None)
    )


def claim_spec():
    resources = {"requests": {"storage": "1Mi"}}
    return {"accessModes": ["ReadWriteOnce"], "storageClassName": "files", "resources": resources}


async def is_bound(cluster, name):
    return (await cluster.get(PERSISTENT_VOLUME_CLAIMS, name) or {}).get("status", {}).get("phase") == "Bound"
