"""Command line flags of the cluster's DNS server, and its default Corefile."""

from pydantic import Field

from k8sfromscratch.component_base.flags import Flags
from k8sfromscratch.core.dns.default import build_corefile as build_corefile


class DnsFlags(Flags):
    """The Corefile contains all other settings."""

    kubeconfig: str = Field("", description="kubeconfig file; without one, the pod's service account is used")
    conf: str = Field("", description="path of the Corefile; without one, the server reads the ConfigMap")
    config_map: str = Field(
        "kube-system/coredns",
        description="namespace and name of the ConfigMap with the Corefile; `NAME-custom` contains files to import",
    )
    cluster_domain: str = Field("cluster.local", description="zone of the default Corefile, if there is no ConfigMap")
    bind_address: str = Field("0.0.0.0", description="address of servers and endpoints that the Corefile does not bind")
    port: int = Field(53, ge=1, le=65535, description="port for queries that replaces port 53 of the Corefile")
    http_endpoints: bool = Field(True, description="serve health, readiness and metrics at the Corefile's addresses")
