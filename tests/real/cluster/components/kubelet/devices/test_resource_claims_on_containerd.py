"""Pods with devices of a DRA driver: the example driver behind its sockets, the real kubelet and the real runtime."""

import asyncio
import importlib.util
from pathlib import Path
from typing import Any

from k8sfromscratch.api.registry import PODS, RESOURCE_CLAIMS, RESOURCE_SLICES
from k8sfromscratch.components.kubelet.dra import drivers
from k8sfromscratch.node_interfaces.dra.messages import health_messages
from k8sfromscratch.node_interfaces.dra.server import DriverError, serve_driver
from tests.support.cluster.kubelet.device_plugins_on_containerd import call_pod_resources
from tests.support.cluster.kubelet.fixtures import NODE, Cluster

EXAMPLE = Path(__file__).parents[6] / "examples/dra_driver/driver.py"
CDI = Path("/var/run/cdi")


def load_example() -> Any:
    spec = importlib.util.spec_from_file_location("dra_example_driver", EXAMPLE)
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


example = load_example()


class Driver(example.Gpus):  # type: ignore[misc, name-defined]
    """The example, which also records the calls and reports the health of a device."""

    def __init__(self, client: Any) -> None:
        super().__init__(client, NODE)
        self.calls: list[str] = []
        self.problem = ""

    async def prepare(self, claim: Any) -> list[Any]:
        self.calls.append(f"prepare {claim.name}")
        if self.problem:
            raise DriverError(self.problem)
        return await super().prepare(claim)

    async def unprepare(self, claim: Any) -> None:
        self.calls.append(f"unprepare {claim.name}")
        await super().unprepare(claim)

    async def watch_health(self) -> Any:
        device = {"pool_name": NODE, "device_name": "gpu-1"}
        yield [health_messages.DeviceHealth(device=device, health=health_messages.UNHEALTHY, message="too hot")]
        await asyncio.Event().wait()  # until the kubelet or the driver ends


async def create_claim(cluster: Cluster, name: str, *devices: str) -> Any:
    """Creates a claim with the devices that the scheduler would have selected."""
    request = {"name": "gpus", "exactly": {"deviceClassName": example.NAME, "count": len(devices)}}
    claim = await cluster.client.create(
        RESOURCE_CLAIMS,
        {
            "apiVersion": "resource.k8s.io/v1",
            "kind": "ResourceClaim",
            "metadata": {"name": name, "namespace": "default"},
            "spec": {"devices": {"requests": [request]}},
        },
    )
    results = [{"request": "gpus", "driver": example.NAME, "pool": NODE, "device": device} for device in devices]
    status = {"allocation": {"devices": {"results": results}}}
    return await cluster.client.update(RESOURCE_CLAIMS, {**claim, "status": status}, subresource="status")


async def reserve(cluster: Cluster, name: str, *pods: Any) -> None:
    claim = await cluster.client.get(RESOURCE_CLAIMS, name, "default")
    users = [{"resource": "pods", "name": p["metadata"]["name"], "uid": p["metadata"]["uid"]} for p in pods]
    status = {**claim["status"], "reservedFor": users}
    await cluster.client.update(RESOURCE_CLAIMS, {**claim, "status": status}, subresource="status")


def test_claims(run_story, monkeypatch):
    monkeypatch.setattr(drivers, "WIPE_DELAY_S", 0.1)

    async def story(cluster: Cluster) -> None:
        driver = Driver(cluster.client)
        claims = [{"name": "gpus", "resourceClaimName": "shared"}]
        with_claim = {"name": "app", "resources": {"claims": [{"name": "gpus"}]}}
        claim = await create_claim(cluster, "shared", "gpu-1", "gpu-2")
        pod = await cluster.create("one", with_claim, {"name": "other"}, resourceClaims=claims)
        await cluster.event_with("one", "FailedPrepareDynamicResources", "is not allowed to use ResourceClaim shared")
        await reserve(cluster, "shared", pod)
        await cluster.event_with("one", "FailedPrepareDynamicResources", f"DRA driver {example.NAME} is not registered")
        driver.problem = "the fan is broken"
        async with serve_driver(example.NAME, driver, cluster.options.root):
            await cluster.event_with(
                "one", "FailedPrepareDynamicResources", "for ResourceClaim shared: the fan is broken"
            )
            driver.problem = ""
            await cluster.running("one")
            found = await cluster.exec("one", "sh", "-c", "ls /dev | grep gpu; echo x >/dev/gpu-2; echo $GPU_1")
            assert found.split() == ["gpu-1", "gpu-2", "simulated"]
            assert "gpu" not in await cluster.exec("one", "ls", "/dev", container="other")

            def is_reported(status: Any) -> bool:
                shown = {c["name"]: c.get("allocatedResourcesStatus") for c in status["containerStatuses"]}
                health = [
                    (device["health"], device.get("message"))
                    for entry in shown["app"] or ()
                    for device in entry["resources"]
                ]
                return health == [("Unhealthy", "too hot"), ("Unknown", None)] and not shown["other"]

            await cluster.pod_where("one", is_reported)

            answer = await call_pod_resources(
                cluster, "Get", "GetPodResources", pod_name="one", pod_namespace="default"
            )
            ((resource,), others) = (container.dynamic_resources for container in answer.pod_resources.containers)
            assert resource.claim_name == "shared" and not others
            assert [device.device_name for device in resource.claim_resources] == ["gpu-1", "gpu-2"]

            # A restarted kubelet knows the devices. The second pod shares them.
            await cluster.stop_kubelet()
            await cluster.start_kubelet()
            second = await cluster.create("two", with_claim, resourceClaims=claims)
            await reserve(cluster, "shared", pod, second)
            await cluster.running("two")
            driver.calls.clear()
            for name in ("one", "two"):
                assert driver.calls == []
                await cluster.client.delete(PODS, name, "default")
                await cluster.gone(name)
            assert driver.calls == ["unprepare shared"]
            assert not list(CDI.glob(f"*{claim['metadata']['uid']}*"))
            await driver.publish()

        # The driver has ended, so the node must not attract other pods.
        await cluster.until(lambda: has_no_slices(cluster))

    async def has_no_slices(cluster: Cluster) -> bool:
        return not (await cluster.client.list(RESOURCE_SLICES))["items"]

    run_story(story)
