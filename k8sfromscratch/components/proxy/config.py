"""Command line flags of kube-proxy. The only mode is nftables."""

from k8sfromscratch.component_base.flags import Duration, Flags, flag
from k8sfromscratch.components.proxy.decisions.node_ports import check_node_port_ranges
from k8sfromscratch.core.network.families import check_cluster_cidrs


def _check_mode(value: str) -> None:
    if value != "nftables":
        raise ValueError(f"the mode {value!r} is not supported; this kube-proxy writes nftables rules only")


class ProxyFlags(Flags):
    kubeconfig: str = flag(description="kubeconfig file with the apiserver's address and credentials")
    node_kubeconfig: str = flag(
        "",
        description=(
            "the kubelet's kubeconfig file; with it, the proxy pings other nodes, avoids the endpoints of silent ones, and"
            " reports them in its Node"
        ),
    )
    hostname_override: str = flag(description="name of this machine's Node")
    proxy_mode: str = flag("nftables", check=_check_mode, description="only nftables is supported")
    cluster_cidr: list[str] = flag(
        ["10.244.0.0/16"],
        convert=check_cluster_cidrs,
        description=(
            "range of pod addresses, for dual stack one range for each IP family; traffic from other addresses to a"
            " cluster IP is masqueraded"
        ),
    )
    masquerade_all: bool = flag(False, description="masquerade all traffic to cluster IPs")
    iptables_masquerade_bit: int = flag(
        14, ge=0, le=31, description="bit of the packet mark for packets that are masqueraded"
    )
    nodeport_addresses: list[str] = flag(
        [],
        convert=check_node_port_ranges,
        description="ranges of the machine's addresses on which node ports are open; by default (primary) its InternalIP",
    )
    nftables_sync_period: Duration = flag(30.0, gt=0, description="time between checks of the nftables table")
    nftables_min_sync_period: Duration = flag(0.1, ge=0, description="minimum time between two transactions")
    conntrack_tcp_timeout_established: Duration = flag(
        86400.0, ge=0, description="time for which the kernel tracks an idle TCP connection; 0 keeps the kernel's value"
    )
    conntrack_tcp_timeout_close_wait: Duration = flag(
        3600.0, ge=0, description="the same for a connection that one side has closed; 0 keeps the kernel's value"
    )
    healthz_bind_address: str = flag(
        "0.0.0.0:10256", description="address of /healthz and /livez; if empty, they are off"
    )
    metrics_bind_address: str = flag(
        "127.0.0.1:10249", description="address of /metrics and /proxyMode; if empty, they are off"
    )
