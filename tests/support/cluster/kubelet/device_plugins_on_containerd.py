"""Helpers that several tests share. Subject: kubelet, device plugins on containerd."""

from typing import Any

from k8sfromscratch.component_base.grpc.client import SocketChannel
from k8sfromscratch.node_interfaces.device_plugins.messages import resource_messages
from tests.support.cluster.kubelet.fixtures import TIMEOUT_S, Cluster


async def call_pod_resources(cluster: Cluster, method: str, kind: str, version: str = "v1", **fields: Any) -> Any:
    channel = SocketChannel(str(cluster.options.root / "pod-resources/kubelet.sock"))
    request = getattr(resource_messages, f"{kind}Request")(**fields)
    response = getattr(resource_messages, f"{kind}Response")
    try:
        return await channel.call(f"/{version}.PodResourcesLister/{method}", request, response, TIMEOUT_S)
    finally:
        await channel.close()
