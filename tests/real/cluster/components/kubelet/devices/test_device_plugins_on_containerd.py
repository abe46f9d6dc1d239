"""Pods with devices of a device plugin: a plugin in its own process, the real kubelet and the real runtime."""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from k8sfromscratch.api.registry import NODES
from tests.support.cluster.kubelet.device_plugins_on_containerd import call_pod_resources
from tests.support.cluster.kubelet.fixtures import NODE, Cluster
from tests.support.fakes import device_plugin

RESOURCE = "example.com/null"


@contextmanager
def running_plugin(directory: Path) -> Iterator[None]:
    """The tests use a folder in which the kubelet's root directory is `kubelet`."""
    command = [sys.executable, "-m", device_plugin.__name__, str(directory), RESOURCE]
    with subprocess.Popen(command) as process:
        try:
            yield
        finally:
            process.terminate()


def requesting(count: int, name: str = "app", **container: Any) -> Any:
    return {"name": name, "resources": {"limits": {RESOURCE: str(count)}}, **container}


async def wait_for_devices(cluster: Cluster, capacity: str, allocatable: str) -> None:
    async def look() -> bool:
        status = (await cluster.client.get(NODES, NODE))["status"]
        return (status["capacity"].get(RESOURCE), status["allocatable"].get(RESOURCE)) == (capacity, allocatable)

    await cluster.until(look)


def test_devices(run_story, tmp_path):
    devices, calls = tmp_path / device_plugin.DEVICES, tmp_path / device_plugin.CALLS
    devices.write_text("null-1 null-2 null-3 !null-4")

    async def story(cluster: Cluster) -> None:
        with running_plugin(tmp_path):
            await wait_for_devices(cluster, "4", "3")
            first = requesting(1, "first", command=["true"], imagePullPolicy="IfNotPresent")
            await cluster.create("one", requesting(2), initContainers=[{"image": "busybox", **first}])
            await cluster.running("one")
            assert calls.read_text().splitlines() == [
                "Allocate null-3",
                "Allocate null-2 null-3",
                "PreStartContainer null-3",
                "PreStartContainer null-2 null-3",
            ]
            script = (
                "echo lost >/dev/null-2; test -c /dev/null-3; ls /dev | grep -c null-; echo $DEVICES; touch /plugin/x"
            )
            output = await cluster.exec("one", "sh", "-c", script)
            assert output.splitlines()[:2] == ["2", "null-2,null-3"]
            assert "Read-only file system" in output

            await cluster.create("two", requesting(2))
            status = (await cluster.ended("two", "Failed"))["status"]
            assert (status["reason"], status["message"]) == (
                "UnexpectedAdmissionError",
                f"Pod was rejected: Allocate failed due to requested number of devices unavailable for {RESOURCE}."
                " Requested: 2, Available: 1, which is unexpected",
            )

            devices.write_text("null-1 null-2 !null-3 null-4 null-5")
            await wait_for_devices(cluster, "5", "4")
            listed = await call_pod_resources(cluster, "GetAllocatableResources", "AllocatableResources")
            assert sorted(d.device_ids[0] for d in listed.devices) == ["null-1", "null-2", "null-4", "null-5"]

        await wait_for_devices(cluster, "5", "0")
        await cluster.stop_kubelet()
        await cluster.start_kubelet()
        await wait_for_devices(cluster, "0", "0")
        with running_plugin(tmp_path):
            await wait_for_devices(cluster, "5", "4")
            await cluster.create("three", requesting(3))
            await cluster.running("three")
            found = await call_pod_resources(cluster, "List", "ListPodResources")
            assert {
                pod.name: {name for c in pod.containers for d in c.devices for name in d.device_ids}
                for pod in found.pod_resources
            } == {"one": {"null-2", "null-3"}, "three": {"null-1", "null-4", "null-5"}}
            old = await call_pod_resources(cluster, "List", "ListPodResources", "v1alpha1")
            assert {pod.name for pod in old.pod_resources} == {"one", "three"}
            one = await call_pod_resources(cluster, "Get", "GetPodResources", pod_name="one", pod_namespace="default")
            assert one.pod_resources.containers[0].devices[0].resource_name == RESOURCE

    run_story(story)
