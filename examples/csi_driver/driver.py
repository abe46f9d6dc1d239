"""A CSI driver for volumes in a directory of each node.

    python driver.py --endpoint=/csi/csi.sock --node-id=node-1 --root=/var/lib/files.example.com

`deploy.yaml` runs it on all nodes. With `--shared`, all nodes reach all volumes (`kustomization.yaml`). `controller` and
`node` implement the services of the specification.

For comparison, csi-driver-host-path 1.18.0 runs with its script `deploy/kubernetes-latest/deploy.sh` and these
programs:

- hostpathplugin: 1.17.1
- csi-node-driver-registrar, livenessprobe: 2.17.0, 2.19.0
- csi-provisioner, csi-attacher, csi-resizer: 6.3.0, 4.12.0, 2.2.1
- csi-snapshotter with snapshot-controller: 8.6.0
- csi-external-health-monitor-controller: 0.18.0

Its manifests in `deploy/kubernetes-distributed` need kubectl, because their script looks for an API version that
Kubernetes 1.27 removed.
"""

import argparse
import asyncio
import signal
from pathlib import Path
from typing import Any

from controller import TOPOLOGY_KEY, Controller
from node import Node
from storage import Storage

from k8sfromscratch.node_interfaces.csi.messages import messages
from k8sfromscratch.node_interfaces.csi.server import Locks, serve_driver

NAME, VERSION = "files.example.com", "1.0.0"


class Identity:
    def __init__(self, *, is_shared: bool = False) -> None:
        self._is_shared = is_shared

    async def GetPluginInfo(self, request: Any) -> Any:
        return messages.GetPluginInfoResponse(name=NAME, vendor_version=VERSION)

    async def GetPluginCapabilities(self, request: Any) -> Any:
        service, expansion = messages.PluginCapability.Service, messages.PluginCapability.VolumeExpansion
        services = [service.CONTROLLER_SERVICE]
        if not self._is_shared:
            services.append(service.VOLUME_ACCESSIBILITY_CONSTRAINTS)
        capabilities = [{"service": {"type": each}} for each in services]
        return messages.GetPluginCapabilitiesResponse(
            capabilities=[*capabilities, {"volume_expansion": {"type": expansion.ONLINE}}]
        )

    async def Probe(self, request: Any) -> Any:
        return messages.ProbeResponse(ready={"value": True})


async def run(endpoint: Path, node_id: str, root: Path, *, is_shared: bool) -> None:
    """Serves until SIGTERM. With `is_shared`, all nodes have the directory `root`."""
    storage, locks, stopped = Storage(root), Locks(), asyncio.Event()
    storage.recover()
    topology = {} if is_shared else {TOPOLOGY_KEY: node_id}
    services = (
        Identity(is_shared=is_shared),
        Controller(storage, topology, locks),
        Node(storage, node_id, topology, locks),
    )
    for number in (signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(number, stopped.set)
    async with serve_driver(endpoint, *services):
        await stopped.wait()


def main() -> None:
    parser = argparse.ArgumentParser(description="CSI driver for volumes in a directory of the node")
    parser.add_argument("--endpoint", type=Path, required=True, help="path of the socket")
    parser.add_argument("--node-id", required=True, help="name of the node")
    parser.add_argument("--root", type=Path, required=True, help="directory for volumes and snapshots")
    parser.add_argument("--shared", action="store_true", help="all nodes have --root, so volumes can move")
    arguments = parser.parse_args()
    asyncio.run(run(arguments.endpoint, arguments.node_id, arguments.root, is_shared=arguments.shared))


if __name__ == "__main__":
    main()
