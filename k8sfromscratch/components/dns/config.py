"""Command line flags of the cluster's DNS server, and its default Corefile."""

from k8sfromscratch.component_base.flags import Flags, flag
from k8sfromscratch.components.dns.decisions.default import build_corefile as build_corefile
from k8sfromscratch.components.dns.decisions.default import build_name_block as build_name_block


class DnsFlags(Flags):
    """The Corefile contains all other settings."""

    kubeconfig: str = flag("", description="kubeconfig file; without one, the pod's service account is used")
    conf: str = flag("", description="path of the Corefile; without one, the server reads the ConfigMap")
    config_map: str = flag(
        "kube-system/coredns",
        description="namespace and name of the ConfigMap with the Corefile; `NAME-custom` contains files to import",
    )
    cluster_domain: str = flag("cluster.local", description="zone of the default Corefile, if there is no ConfigMap")
    bind_address: str = flag("0.0.0.0", description="address of servers and endpoints that the Corefile does not bind")
    port: int = flag(53, ge=1, le=65535, description="port for queries that replaces port 53 of the Corefile")
    http_endpoints: bool = flag(True, description="serve health, readiness and metrics at the Corefile's addresses")
    node_ip: str = flag(
        "",
        description="address of this pod's node; with it, endpoints on nodes that its kube-proxy suspects are avoided",
    )
