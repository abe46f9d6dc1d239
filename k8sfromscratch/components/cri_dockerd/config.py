"""Command line flags of cri-dockerd. Names and meanings are those of upstream's cri-dockerd."""

from k8sfromscratch.component_base.flags import UnixEndpoint, flag
from k8sfromscratch.node_interfaces.cri.server_flags import CriServerFlags


class DockerFlags(CriServerFlags):
    """cri-dockerd lets the kubelet run pods with Docker."""

    container_runtime_endpoint: UnixEndpoint = flag(
        "unix:///run/cri-dockerd.sock", min_length=1, description="the CRI socket to serve"
    )
    docker_endpoint: UnixEndpoint = flag("unix:///run/docker.sock", min_length=1, description="dockerd's socket")
    pod_infra_container_image: str = flag(
        "registry.k8s.io/pause:3.10", description="image of the container that holds a pod's namespaces"
    )
