"""Command line flags of cri-native. Those that it shares with cri-dockerd have the same names."""

from k8sfromscratch.component_base.flags import UnixEndpoint, flag
from k8sfromscratch.node_interfaces.cri.cdi_files import CDI_DIRECTORIES
from k8sfromscratch.node_interfaces.cri.server_flags import CriServerFlags


class NativeFlags(CriServerFlags):
    """cri-native runs the kubelet's pods without a container daemon."""

    container_runtime_endpoint: UnixEndpoint = flag(
        "unix:///run/cri-native.sock", min_length=1, description="the CRI socket to serve"
    )
    cdi_spec_dirs: list[str] = flag(
        [*CDI_DIRECTORIES],
        description="directories with descriptions of devices (CDI); later ones have priority",
    )
    root_dir: str = flag("/var/lib/kfs/containers", description="directory of images, containers and sandboxes")
