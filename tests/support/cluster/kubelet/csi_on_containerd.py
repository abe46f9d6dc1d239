"""Helpers that several tests share. Subject: kubelet, csi on containerd."""

from contextlib import AsyncExitStack, asynccontextmanager

import pytest

from k8sfromscratch.api.registry import (
    CSI_DRIVERS,
    PODS,
)
from tests.support.cluster.kubelet.persistent_volumes_on_containerd import apply_bound_claim
from tests.support.fakes.csi_driver import DirectoryDriver, registered_driver

NAME = "dir.example.com"


@pytest.fixture
def driver(tmp_path) -> DirectoryDriver:
    (tmp_path / "d" / "v1").mkdir(parents=True)
    return DirectoryDriver(tmp_path / "d", topology={"topology.example.com/zone": "a"}, volumes_max=7)


async def create_csi_driver(cluster, **spec):
    """Creates the CSIDriver object. By default, its volumes need no attachment."""
    body = {"apiVersion": "storage.k8s.io/v1", "kind": "CSIDriver", "metadata": {"name": NAME}}
    await cluster.client.create(CSI_DRIVERS, {**body, "spec": {"attachRequired": False, **spec}})


@asynccontextmanager
async def registered(cluster, *drivers):
    """Registers the drivers, and deletes all pods at the end, while the drivers can still release their volumes."""
    async with AsyncExitStack() as stack:
        for driver in drivers:
            await stack.enter_async_context(registered_driver(driver, cluster.options.root))
        yield
        await delete(cluster, *(pod["metadata"]["name"] for pod in (await cluster.client.list(PODS))["items"]))


async def apply_claim(cluster, name="data", *, csi=None, **spec):
    await apply_bound_claim(cluster, name, csi={"driver": NAME, "volumeHandle": "v1", **(csi or {})}, **spec)


async def delete(cluster, *names):
    for name in names:
        await cluster.client.delete(PODS, name, "default")
    for name in names:
        await cluster.gone(name)
