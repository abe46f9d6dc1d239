"""The methods of CRI that our own servers implement: cri-dockerd and cri-native."""

from collections.abc import Mapping, Sequence

from k8sfromscratch.component_base.grpc.server import Method
from k8sfromscratch.node_interfaces.cri.cri_messages import messages

IMAGE_METHODS = ("ListImages", "ImageStatus", "PullImage", "RemoveImage", "ImageFsInfo")
RUNTIME_METHODS = (
    *("Version", "Status", "RuntimeConfig", "UpdateRuntimeConfig"),
    *("RunPodSandbox", "StopPodSandbox", "RemovePodSandbox", "ListPodSandbox", "PodSandboxStatus"),
    *("CreateContainer", "StartContainer", "StopContainer", "RemoveContainer", "ListContainers", "ContainerStatus"),
    *("UpdateContainerResources", "ReopenContainerLog", "ContainerStats", "ListContainerStats"),
    *("ExecSync", "Exec", "Attach", "PortForward"),
)


def list_services(parts: Sequence[object]) -> Mapping[str, Mapping[str, Method]]:
    """Returns the argument of `serve_socket`. Each part is an object with methods that have the names of CRI's."""
    return {
        f"runtime.v1.{service}": {
            name: (getattr(part, name), getattr(messages, f"{name}Request"))
            for name in names
            for part in parts
            if hasattr(part, name)
        }
        for service, names in (("RuntimeService", RUNTIME_METHODS), ("ImageService", IMAGE_METHODS))
    }
