"""Command line flags of kube-proxy. The only mode is nftables."""

from pydantic import Field, field_validator

from k8sfromscratch.component_base.flags import Duration, Flags
from k8sfromscratch.core.network.families import check_cluster_cidrs
from k8sfromscratch.core.network.proxy.node_ports import check_node_port_ranges


class ProxyFlags(Flags):
    kubeconfig: str = Field(description="kubeconfig file with the apiserver's address and credentials")
    hostname_override: str = Field(description="name of this machine's Node")
    proxy_mode: str = Field("nftables", description="only nftables is supported")
    cluster_cidr: list[str] = Field(
        ["10.244.0.0/16"],
        description=(
            "range of pod addresses, for dual stack one range for each IP family; traffic from other addresses to a"
            " cluster IP is masqueraded"
        ),
    )
    masquerade_all: bool = Field(False, description="masquerade all traffic to cluster IPs")
    iptables_masquerade_bit: int = Field(
        14, ge=0, le=31, description="bit of the packet mark for packets that are masqueraded"
    )
    nodeport_addresses: list[str] = Field(
        default_factory=list,
        description="ranges of the machine's addresses on which node ports are open; by default (primary) its InternalIP",
    )
    nftables_sync_period: Duration = Field(30.0, gt=0, description="time between checks of the nftables table")
    nftables_min_sync_period: Duration = Field(0.1, ge=0, description="minimum time between two transactions")
    conntrack_tcp_timeout_established: Duration = Field(
        86400.0, ge=0, description="time for which the kernel tracks an idle TCP connection; 0 keeps the kernel's value"
    )
    conntrack_tcp_timeout_close_wait: Duration = Field(
        3600.0, ge=0, description="the same for a connection that one side has closed; 0 keeps the kernel's value"
    )
    healthz_bind_address: str = Field(
        "0.0.0.0:10256", description="address of /healthz and /livez; if empty, they are off"
    )
    metrics_bind_address: str = Field(
        "127.0.0.1:10249", description="address of /metrics and /proxyMode; if empty, they are off"
    )

    @field_validator("cluster_cidr")
    @classmethod
    def _networks(cls, values: list[str]) -> list[str]:
        return check_cluster_cidrs(values)

    @field_validator("nodeport_addresses")
    @classmethod
    def _ranges(cls, values: list[str]) -> list[str]:
        return check_node_port_ranges(values)

    @field_validator("proxy_mode")
    @classmethod
    def _mode(cls, value: str) -> str:
        if value != "nftables":
            raise ValueError(f"the mode {value!r} is not supported; this kube-proxy writes nftables rules only")
        return value
