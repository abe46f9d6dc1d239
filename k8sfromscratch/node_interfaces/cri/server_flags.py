"""Command line flags that cri-dockerd and cri-native share."""

from pydantic import Field

from k8sfromscratch.component_base.flags import Flags, UnixEndpoint


class CriServerFlags(Flags):
    container_runtime_endpoint: UnixEndpoint = Field(min_length=1, description="the CRI socket to serve")
    cni_conf_dir: str = Field("/etc/cni/net.d", description="directory of the CNI configuration")
    cni_bin_dir: str = Field("/usr/lib/cni", description="directory of the CNI plugins")
    cni_cache_dir: str = Field("/var/lib/cni", description="directory for the results of the CNI plugins")
