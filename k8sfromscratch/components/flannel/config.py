"""Command line flags of flanneld. The subnet manager is always Kubernetes (`--kube-subnet-mgr`)."""

from typing import Literal

from k8sfromscratch.component_base.flags import Duration, Flags, flag
from k8sfromscratch.core.network.families import check_cluster_cidrs


class FlannelFlags(Flags):
    kubeconfig_file: str = flag(
        description="kubeconfig file of a user that may read nodes, namespaces, pods and NetworkPolicies"
    )
    node_kubeconfig_file: str = flag(
        "",
        description="kubeconfig file of a user that may write this Node's annotations; by default --kubeconfig-file",
    )
    node_name: str = flag(description="name of this machine's Node")
    public_ip: str = flag("", description="address of this machine for other nodes; by default the node's InternalIP")
    public_ipv6: str = flag("", description="IPv6 address of this machine for other nodes; by default its InternalIP")
    cluster_cidr: list[str] = flag(
        ["10.244.0.0/16"],
        convert=check_cluster_cidrs,
        description="range of all pods' addresses; for dual stack one range for each IP family",
    )
    backend: Literal["vxlan", "host-gw", "wireguard"] = flag(
        "vxlan", description="how packets travel to other nodes; all nodes need the same"
    )
    direct_routing: bool = flag(
        False, description="with vxlan: use routes instead of the tunnel for nodes in the same network"
    )
    wireguard_port: int = flag(51820, ge=1, le=65534, description="UDP port of WireGuard; IPv6 uses the next one")
    vni: int = flag(1, ge=1, le=0xFFFFFF, description="VXLAN network identifier")
    vxlan_port: int = flag(8472, ge=1, le=65535, description="UDP port of the overlay")
    ip_masq: bool = flag(
        True, description="replace the source address of traffic that leaves the cluster by the node's address"
    )
    iptables_forward_rules: bool = flag(True, description="accept traffic of pods in the iptables chain FORWARD")
    network_policies: bool = flag(True, description="enforce NetworkPolicies for the pods of this machine")
    subnet_file: str = flag("/run/flannel/subnet.env", description="file with the subnet and MTU, for other programs")
    container_runtime_endpoint: str = flag(
        "unix:///run/containerd/containerd.sock",
        description="the runtime's CRI socket, used when the node's subnet changes",
    )
    cni_bin_dir: str = flag("/usr/lib/cni", description="directory of the plugin portmap, which restores host ports")
    cni_conf_file: str = flag(
        "/etc/cni/net.d/10-flannel.conflist",
        description="file for the CNI configuration, which is written when the overlay works",
    )
    healthz_ip: str = flag("127.0.0.1", description="address of /healthz and /metrics")
    healthz_port: int = flag(10247, ge=0, le=65535, description="port of /healthz and /metrics; 0 turns them off")
    iptables_resync: Duration = flag(
        5.0, gt=0, description="time between checks for changes of the firewall rules and forwarding entries"
    )
