"""Command line flags that cri-dockerd and cri-native share."""

from k8sfromscratch.component_base.flags import Flags, UnixEndpoint, flag


class CriServerFlags(Flags):
    container_runtime_endpoint: UnixEndpoint = flag(min_length=1, description="the CRI socket to serve")
    cni_conf_dir: str = flag("/etc/cni/net.d", description="directory of the CNI configuration")
    cni_bin_dir: str = flag("/usr/lib/cni", description="directory of the CNI plugins")
    cni_cache_dir: str = flag("/var/lib/cni", description="directory for the results of the CNI plugins")
