"""A DRA driver with simulated GPUs: each is a copy of /dev/null with another name.

    python driver.py --node=node-1

`deploy.yaml` runs it on all nodes. A driver for real devices has the same structure: it publishes a ResourceSlice, and
describes the devices of each claim in a CDI file, from which the container runtime reads what the containers need.
"""

import argparse
import asyncio
import json
import logging
import signal
from pathlib import Path
from typing import Any

from k8sfromscratch.api.errors import AlreadyExists, ApiError
from k8sfromscratch.api.registry import RESOURCE_CLAIMS, RESOURCE_SLICES
from k8sfromscratch.client import Client, TransportError, client_in_cluster
from k8sfromscratch.node_interfaces.dra.messages import messages
from k8sfromscratch.node_interfaces.dra.server import DriverError, serve_driver

log = logging.getLogger(__name__)

NAME = "gpu.example.com"
PUBLISH_S = 5.0
"""Interval at which the driver creates its ResourceSlice again. The kubelet deletes it when it starts."""


class Gpus:
    """The GPUs of one node. `cdi` is the directory of the CDI files."""

    def __init__(self, client: Client, node: str, cdi: Path = Path("/var/run/cdi"), count: int = 4) -> None:
        self._client, self._node, self._cdi, self._count = client, node, cdi, count

    async def publish(self) -> None:
        """Reports the devices to the scheduler."""
        devices = [
            {
                "name": f"gpu-{number}",
                "attributes": {"model": {"string": "simulated"}, "index": {"int": number}},
                "capacity": {"memory": {"value": "16Gi"}},
            }
            for number in range(self._count)
        ]
        pool = {"name": self._node, "generation": 1, "resourceSliceCount": 1}
        resource_slice = {
            "apiVersion": "resource.k8s.io/v1",
            "kind": "ResourceSlice",
            "metadata": {"name": f"{self._node}-{NAME}"},
            "spec": {"driver": NAME, "nodeName": self._node, "pool": pool, "devices": devices},
        }
        try:
            await self._client.create(RESOURCE_SLICES, resource_slice)
        except AlreadyExists:
            return

    async def prepare(self, claim: Any) -> list[Any]:
        """Writes a CDI file with the devices that the scheduler has allocated to the claim."""
        try:
            found = await self._client.get(RESOURCE_CLAIMS, claim.name, claim.namespace)
        except ApiError as error:
            raise DriverError(str(error)) from error
        allocation = (found.get("status") or {}).get("allocation")
        if found["metadata"]["uid"] != claim.uid or allocation is None:
            raise DriverError(f"claim {claim.name} was replaced")
        results = [result for result in allocation["devices"]["results"] if result["driver"] == NAME]
        described = [
            {
                "name": f"{claim.uid}-{result['device']}",
                "containerEdits": {
                    "env": [f"{result['device'].upper().replace('-', '_')}=simulated"],
                    "deviceNodes": [{"path": f"/dev/{result['device']}", "hostPath": "/dev/null"}],
                },
            }
            for result in results
        ]
        self._cdi.mkdir(parents=True, exist_ok=True)
        content = {"cdiVersion": "0.5.0", "kind": f"{NAME}/gpu", "devices": described}
        self._path(claim).write_text(json.dumps(content))
        return [
            messages.Device(
                request_names=[result["request"]],
                pool_name=result["pool"],
                device_name=result["device"],
                cdi_device_ids=[f"{NAME}/gpu={device['name']}"],
            )
            for result, device in zip(results, described, strict=True)
        ]

    async def unprepare(self, claim: Any) -> None:
        self._path(claim).unlink(missing_ok=True)

    def _path(self, claim: Any) -> Path:
        return self._cdi / f"{NAME}-{claim.uid}.json"


async def run(node: str) -> None:
    """Serves until SIGTERM."""
    stopped = asyncio.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(number, stopped.set)
    gpus = Gpus(client_in_cluster(user_agent=NAME), node)
    async with serve_driver(NAME, gpus):
        while not stopped.is_set():
            try:
                await gpus.publish()
            except (ApiError, TransportError) as error:
                log.warning("cannot publish the devices yet: %s", error)
            try:
                await asyncio.wait_for(stopped.wait(), PUBLISH_S)
            except TimeoutError:
                continue


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description="DRA driver with simulated GPUs")
    parser.add_argument("--node", required=True, help="name of the node")
    asyncio.run(run(parser.parse_args().node))
