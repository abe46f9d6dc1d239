"""Shared code of the benchmarks that start pods in a lab: the lab, a namespace, and idle pods."""

import asyncio
import os
import sys
import tempfile
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any

from bench_lab import OWN, Lab

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.registry import NAMESPACES, PERSISTENT_VOLUME_CLAIMS, PODS, SERVICE_ACCOUNTS
from k8sfromscratch.client import Client, client_from_kubeconfig

IMAGE = "docker.io/library/busybox:latest"
NAMESPACE = "benchmark"
POLL_S, POLL_MANY_S = 0.01, 0.2
"""Many pods are listed less often: frequent lists would need a part of the processor time that the pods need."""


def build_pod(name: str, *, has_claim: bool) -> dict[str, Any]:
    container: dict[str, Any] = {
        "name": "app",
        "image": IMAGE,
        "imagePullPolicy": "IfNotPresent",
        "command": ["sleep", "3600"],
    }
    # With 0, a deleted pod would disappear at once, and its end would disturb the next measurement.
    spec: dict[str, Any] = {"containers": [container], "terminationGracePeriodSeconds": 1}
    if has_claim:
        container["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
        spec["volumes"] = [{"name": "data", "persistentVolumeClaim": {"claimName": name}}]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": build_metadata(name), "spec": spec}


def build_metadata(name: str) -> dict[str, str]:
    return {"name": name, "namespace": NAMESPACE}


async def wait_until_running(client: Client, count: int, poll_s: float = POLL_S) -> None:
    while True:
        pods = (await client.list(PODS, NAMESPACE))["items"]
        if sum(pod["status"].get("phase") == "Running" for pod in pods) == count:
            return
        await asyncio.sleep(poll_s)


async def clean(client: Client) -> None:
    """Deletes all pods and claims, and waits until they are gone."""
    for resource in (PODS, PERSISTENT_VOLUME_CLAIMS):
        for found in (await client.list(resource, NAMESPACE))["items"]:
            with suppress(NotFound):  # its owner was deleted
                await client.delete(resource, found["metadata"]["name"], NAMESPACE)
        while (await client.list(resource, NAMESPACE))["items"]:
            await asyncio.sleep(0.1)


@asynccontextmanager
async def use_namespace(kubeconfig: Path) -> AsyncIterator[Client]:
    """Creates the namespace, and deletes it at the end."""
    client = client_from_kubeconfig(str(kubeconfig))
    try:
        await client.create(NAMESPACES, {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}})
        while True:
            try:
                await client.get(SERVICE_ACCOUNTS, "default", NAMESPACE)
                break
            except NotFound:
                await asyncio.sleep(0.1)
        yield client
    finally:
        await client.delete(NAMESPACES, NAMESPACE)
        await client.close()


def run_in_lab(kubeconfig: Path | None, measure: Callable[[Path], Coroutine[Any, Any, bool]]) -> int:
    """Measures the cluster of the kubeconfig, or a new lab with two workers. Returns the program's exit code."""
    if kubeconfig is not None:
        return 0 if asyncio.run(measure(kubeconfig)) else 1
    if os.geteuid() != 0:
        print("This benchmark needs root, for nspawn machines.", file=sys.stderr)
        return 2
    with tempfile.TemporaryDirectory(prefix="kfs-bench-", dir="/var/tmp") as directory:
        lab = Lab(Path(directory) / "clusters" / OWN["LAB_NAME"], 2)
        try:
            lab.apply()
            return run_in_lab(lab.directory / "admin.kubeconfig", measure)
        finally:
            lab.destroy()
