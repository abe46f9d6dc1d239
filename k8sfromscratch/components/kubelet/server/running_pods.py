"""Builds the answer of the kubelet's `/runningpods`, which shows the runtime's view instead of the apiserver's."""

from collections.abc import Iterable

from k8sfromscratch.api.objects import Object
from k8sfromscratch.core.containers.runtime_state import Container, Sandbox
from k8sfromscratch.node_interfaces.cri.interface import PodIdentity


def list_running_pods(
    sandboxes: Iterable[tuple[PodIdentity, Sandbox]], containers: Iterable[tuple[PodIdentity, Container]]
) -> list[Object]:
    """Returns the pods with a ready sandbox or a running container. They have only names, the uid and the images."""
    running: dict[PodIdentity, list[Object]] = {pod: [] for pod, sandbox in sandboxes if sandbox.ready}
    for pod, container in containers:
        if container.alive:
            running.setdefault(pod, []).append({"name": container.name, "image": container.image, "resources": {}})
    return [
        {
            "metadata": {"name": pod.name, "namespace": pod.namespace, "uid": pod.uid},
            "spec": {"containers": own},
            "status": {},
        }
        for pod, own in running.items()
    ]
