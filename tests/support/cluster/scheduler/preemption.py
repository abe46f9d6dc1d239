"""Helpers that several tests share. Subject: scheduler, preemption."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from k8sfromscratch.api.registry import NODES, PODS, PRIORITY_CLASSES, SERVICE_ACCOUNTS
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.components.kubelet.simulated.kubelet import run_simulated_nodes
from k8sfromscratch.components.scheduler.app import run_scheduler
from k8sfromscratch.core.identity.access import LOOPBACK


def a_pod(name: str, cpu: str, **spec) -> dict:
    """Builds a pod. A simulated node has 32 cores."""
    container = {"name": "c", "image": "i", "resources": {"requests": {"cpu": cpu}}}
    metadata = {"name": name, "namespace": "default", "labels": {"app": name}}
    tolerations = [
        {"key": "node.kubernetes.io/not-ready", "operator": "Exists"}
    ]  # no controller in this test removes the taint
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": metadata,
        "spec": {"containers": [container], "tolerations": tolerations, **spec},
    }


async def running(client: Client, prefix: str, count: int, timeout_s: float) -> list[dict]:
    async with asyncio.timeout(timeout_s):
        while True:
            pods = [
                p for p in (await client.list(PODS, "default"))["items"] if p["metadata"]["name"].startswith(prefix)
            ]
            if sum(p["status"].get("phase") == "Running" for p in pods) == count:
                return pods
            await asyncio.sleep(0.1)


@asynccontextmanager
async def full_cluster(env: Env, nodes: int) -> AsyncIterator[Client]:
    """Runs a cluster in which each node is full and has one pod, `filler-N` with the label `app: filler-N`."""
    server = embedded(LocalStorage.memory(env), env, signing_key=pki.make_key())
    await server.start()
    client = Client(DirectTransport(server.handle, LOOPBACK))
    async with asyncio.TaskGroup() as tasks:
        parts = [
            tasks.create_task(run_simulated_nodes(client, env, count=nodes)),
            tasks.create_task(run_scheduler(client, env)),
        ]
        await client.create(SERVICE_ACCOUNTS, {"metadata": {"name": "default", "namespace": "default"}})
        await client.create(PRIORITY_CLASSES, {"metadata": {"name": "urgent"}, "value": 1000})
        while len((await client.list(NODES))["items"]) < nodes:
            await asyncio.sleep(0.1)
        for number in range(nodes):
            await client.create(PODS, a_pod(f"filler-{number}", "30"))
        await running(client, "filler", nodes, timeout_s=60)
        yield client
        for part in parts:
            part.cancel()
    await server.stop()
