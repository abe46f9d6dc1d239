"""Command line flags of flanneld. The subnet manager is always Kubernetes (`--kube-subnet-mgr`)."""

from typing import Literal

from pydantic import Field, field_validator

from k8sfromscratch.component_base.flags import Duration, Flags
from k8sfromscratch.core.network.families import check_cluster_cidrs


class FlannelFlags(Flags):
    kubeconfig_file: str = Field(
        description="kubeconfig file of a user that may read nodes, namespaces, pods and NetworkPolicies"
    )
    node_kubeconfig_file: str = Field(
        "",
        description="kubeconfig file of a user that may write this Node's annotations; by default --kubeconfig-file",
    )
    node_name: str = Field(description="name of this machine's Node")
    public_ip: str = Field("", description="address of this machine for other nodes; by default the node's InternalIP")
    public_ipv6: str = Field("", description="IPv6 address of this machine for other nodes; by default its InternalIP")
    cluster_cidr: list[str] = Field(
        ["10.244.0.0/16"], description="range of all pods' addresses; for dual stack one range for each IP family"
    )
    backend: Literal["vxlan", "host-gw", "wireguard"] = Field(
        "vxlan", description="how packets travel to other nodes; all nodes need the same"
    )
    direct_routing: bool = Field(
        False, description="with vxlan: use routes instead of the tunnel for nodes in the same network"
    )
    wireguard_port: int = Field(51820, ge=1, le=65534, description="UDP port of WireGuard; IPv6 uses the next one")
    vni: int = Field(1, ge=1, le=0xFFFFFF, description="VXLAN network identifier")
    vxlan_port: int = Field(8472, ge=1, le=65535, description="UDP port of the overlay")
    ip_masq: bool = Field(
        True, description="replace the source address of traffic that leaves the cluster by the node's address"
    )
    iptables_forward_rules: bool = Field(True, description="accept traffic of pods in the iptables chain FORWARD")
    network_policies: bool = Field(True, description="enforce NetworkPolicies for the pods of this machine")
    subnet_file: str = Field("/run/flannel/subnet.env", description="file with the subnet and MTU, for other programs")
    container_runtime_endpoint: str = Field(
        "unix:///run/containerd/containerd.sock",
        description="the runtime's CRI socket, used when the node's subnet changes",
    )
    cni_bin_dir: str = Field("/usr/lib/cni", description="directory of the plugin portmap, which restores host ports")
    cni_conf_file: str = Field(
        "/etc/cni/net.d/10-flannel.conflist",
        description="file for the CNI configuration, which is written when the overlay works",
    )
    healthz_ip: str = Field("127.0.0.1", description="address of /healthz and /metrics")
    healthz_port: int = Field(10247, ge=0, le=65535, description="port of /healthz and /metrics; 0 turns them off")
    iptables_resync: Duration = Field(
        5.0, gt=0, description="time between checks for changes of the firewall rules and forwarding entries"
    )

    @field_validator("cluster_cidr")
    @classmethod
    def _networks(cls, values: list[str]) -> list[str]:
        return check_cluster_cidrs(values)
