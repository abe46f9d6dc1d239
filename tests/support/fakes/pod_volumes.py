"""Creates the kubelet's volumes for tests that need no CSI driver."""

from contextlib import AbstractAsyncContextManager
from pathlib import Path
from typing import Any

from prometheus_client import CollectorRegistry

from k8sfromscratch.api.registry import CSI_DRIVERS
from k8sfromscratch.client import Client, EventRecorder, Informers
from k8sfromscratch.client.transport import NotConnected, Reply, StreamReply
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.measurements import Measurements
from k8sfromscratch.components.kubelet.sources.objects import Sources
from k8sfromscratch.components.kubelet.volumes.csi_volumes import CsiVolumes
from k8sfromscratch.components.kubelet.volumes.nfs_volumes import NfsVolumes
from k8sfromscratch.components.kubelet.volumes.persistent_volumes import PersistentVolumes
from k8sfromscratch.components.kubelet.volumes.pod_volumes import Volumes


class _NoApi:
    async def request(self, method: str, path: str, **rest: Any) -> Reply:
        raise NotConnected(f"{method} {path}: there is no API")

    def stream(self, method: str, path: str, **rest: Any) -> AbstractAsyncContextManager[StreamReply]:
        raise NotConnected(f"{method} {path}: there is no API")

    async def close(self) -> None:
        return


def make_volumes(root: Path, client: Client | None = None) -> Volumes:
    """Returns the kubelet's volumes below its directory `root`. Without `client`, all their requests to the API fail."""
    client, env = client or Client(_NoApi()), Env()
    sources = Sources(client, env)
    csi_drivers, events = Informers(client, env).get(CSI_DRIVERS), EventRecorder(client, "kubelet", env)
    csi_volumes = CsiVolumes(client, root, "n1", lambda: None, csi_drivers, sources, events, env)
    measurements = Measurements(CollectorRegistry())
    persistent = PersistentVolumes(client, root, lambda: None, csi_volumes, NfsVolumes(root), measurements)
    return Volumes(root, sources, persistent, measurements)
