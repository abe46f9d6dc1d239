"""Tests the driver with a simulated node: the scheduler selects devices, and the driver describes them for the runtime."""

import asyncio
import json
from pathlib import Path

from driver import NAME, Gpus

from k8sfromscratch import Cluster
from k8sfromscratch.client import client_from_kubeconfig
from k8sfromscratch.node_interfaces.dra.messages import messages

HERE = Path(__file__).parent
POD = """
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: two-gpus}
spec: {devices: {requests: [{name: gpus, exactly: {deviceClassName: gpu.example.com, count: 2}}]}}
---
apiVersion: v1
kind: Pod
metadata: {name: app}
spec:
  resourceClaims: [{name: gpus, resourceClaimName: two-gpus}]
  containers: [{name: app, image: busybox, resources: {claims: [{name: gpus}]}}]
"""


def test_a_pod_gets_two_gpus(tmp_path):
    async def story():
        async with Cluster(nodes=1) as cluster:
            client = client_from_kubeconfig(cluster.kubeconfig)
            gpus = Gpus(client, "node-1", tmp_path)
            await cluster.apply(HERE / "deploy.yaml")
            await gpus.publish()
            await cluster.apply(POD)
            await cluster.wait_for("pod/app", "Ready")

            claim = await cluster.get("resourceclaim/two-gpus")
            request = messages.Claim(namespace="default", name="two-gpus", uid=claim["metadata"]["uid"])
            devices = await gpus.prepare(request)
            assert [device.device_name for device in devices] == ["gpu-0", "gpu-1"]
            (file,) = tmp_path.iterdir()
            described = json.loads(file.read_text())
            names = [f"{described['kind']}={device['name']}" for device in described["devices"]]
            assert names == [device.cdi_device_ids[0] for device in devices] and names[0].startswith(f"{NAME}/gpu=")
            await gpus.unprepare(request)
            assert not list(tmp_path.iterdir())
            await client.close()

    asyncio.run(story())
