"""What the roles change in a machine's operating system.

The preflight checks these lists, and a reset removes everything again. A role that writes to a new place adds it to
`RESET`, and to `DIRECTORIES`.
"""

from typing import NamedTuple

from k8sfromscratch.machine_tool.layout import PLUGIN_CHAINS
from k8sfromscratch.provisioning import network_plugins

USERS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
REGISTRY_USER = "docker-registry"
PROTECTED_MEMORY = "/etc/systemd/system/system.slice.d/10-k8sfromscratch.conf"
MODULES = ("overlay", "br_netfilter", "vxlan", "nf_conntrack", "nf_tables")
SYSCTLS = {
    "net.ipv4.ip_forward": "1",
    # Packets between pods of the same machine cross its bridge. Without these settings, Services would not see them.
    "net.bridge.bridge-nf-call-iptables": "1",
    "net.bridge.bridge-nf-call-ip6tables": "1",
}
SYSCTLS_IPV6 = {"net.ipv6.conf.all.forwarding": "1"}
"""Only for clusters with IPv6, since a machine that forwards packets ignores router advertisements."""
LINKS = ("cni0", "flannel.1", "flannel-v6.1", "flannel-wg", "flannel-wg-v6")
PLUGINS = (
    *("bandwidth", "bridge", "dhcp", "firewall", "host-device", "host-local", "ipvlan", "loopback"),
    *("macvlan", "portmap", "ptp", "sbr", "static", "tuning", "vlan", "vrf"),
)
"""The reference plugins of CNI in the node bundle."""
FLANNEL_CONFIGURATION = "/etc/cni/net.d/10-flannel.conflist"

NETWORK_MANAGER = "NetworkManager.service"
NETWORKD = "systemd-networkd.service"
FIREWALLD = "firewalld.service"
RELOADS = {
    NETWORK_MANAGER: f"systemctl reload {NETWORK_MANAGER}",
    NETWORKD: "networkctl reload",
    FIREWALLD: "firewall-cmd --quiet --reload",
}
"""Each command returns when the service has applied its files."""
NETWORK_MANAGER_FILE = "/etc/NetworkManager/conf.d/k8sfromscratch.conf"
NETWORKD_FILE = "/etc/systemd/network/00-k8sfromscratch.network"
FIREWALLD_ZONE = "/etc/firewalld/zones/k8sfromscratch.xml"
FIREWALLD_IPSETS = tuple(f"/etc/firewalld/ipsets/k8sfromscratch-{family}.xml" for family in ("ipv4", "ipv6"))
NETWORK_MANAGER_FILES = (NETWORK_MANAGER_FILE, NETWORKD_FILE, FIREWALLD_ZONE, *FIREWALLD_IPSETS)


class Needs(NamedTuple):
    """What we need of a directory, besides the right to write."""

    free_mb: int = 5
    """On a new machine. The preflight has a rule of its own for /opt and /var/lib."""
    has_programs: bool = False
    is_for_masters: bool = False


DIRECTORIES = {
    **dict.fromkeys(("/etc", "/etc/kubernetes", "/etc/containerd", "/etc/cni/net.d", "/etc/systemd/system"), Needs()),
    **dict.fromkeys(("/etc/modules-load.d", "/etc/sysctl.d", "/etc/sysusers.d"), Needs()),
    **dict.fromkeys(("/var/lib/cni", "/var/lib/k8sfromscratch", "/var/log/containers", "/run"), Needs()),
    "/opt": Needs(has_programs=True),
    "/opt/cni/bin": Needs(has_programs=True),
    "/var/lib/containerd": Needs(400),
    "/var/lib/etcd": Needs(200, is_for_masters=True),
    "/var/lib/kubelet": Needs(50),
    "/var/log/kube-apiserver": Needs(50, is_for_masters=True),
    "/var/log/pods": Needs(50),
}
"""The directories to which the roles and the services write. Each can be a file system of its own."""
NODE_UNITS = ("kubelet.service", "kube-proxy.service", "flanneld.service")
MASTER_UNITS = tuple(f"{name}.service" for name in USERS)


def list_modules(backend: str) -> tuple[str, ...]:
    return (*MODULES, "wireguard") if backend == "wireguard" else MODULES


RESET = {
    # Shell patterns of paths that only we use.
    "OWN": (
        "/opt/k8sfromscratch",
        "/opt/k8sfromscratch.*",
        *NETWORK_MANAGER_FILES,
        "/usr/local/lib/k8sfromscratch",
        "/var/lib/k8sfromscratch",
        "/var/lib/etcd/before-????????T??????Z",
        "/var/lib/etcd/removed-????????-??????",
        "/var/lib/etcd/restore-unfinished",
        "/run/k8sfromscratch*/",
        *(f"/etc/{folder}.d/*k8sfromscratch*" for folder in ("sysctl", "modules-load", "sysusers", "apt/apt.conf")),
        "/etc/containerd/registries-*",
        PROTECTED_MEMORY,
        FLANNEL_CONFIGURATION,
    ),
    # Files that we replace. Each has the unit that reads it: it is restored only if that unit is ours.
    "CONFIGURATION": (
        "kubelet.service:/etc/kubernetes",
        "containerd.service:/etc/containerd/config.toml",
        "docker.service:/etc/docker/daemon.json",
        "docker.service:/etc/docker/certs.d",
        "docker-registry.service:/etc/docker/registry",
    ),
    # Directories that other software uses too. One remains if it had content before, or if its unit is not ours.
    "DATA": (
        "etcd.service:/var/lib/etcd",
        *(f"etcd.service:/var/lib/etcd/{name}" for name in ("db", "wal", "incoming", "outgoing", "restored")),
        "kube-apiserver.service:/var/log/kube-apiserver",
        *(f"kubelet.service:/var/{name}" for name in ("lib/kubelet", "log/pods", "log/containers", "lib/cni")),
        *(f"kubelet.service:{path}" for path in ("/etc/cni", "/opt/cni", "/run/flannel")),
        "log-collector.service:/var/lib/log-collector",
        *(f"containerd.service:{path}/containerd" for path in ("/var/lib", "/run", "/opt", "/etc")),
        "kfs-containerd.service:/var/lib/containerd/k8sfromscratch",
        *(f"docker.service:{path}" for path in ("/var/lib/docker", "/run/docker")),
        "docker-registry.service:/var/lib/docker-registry",
    ),
    # Directories that a role creates for its files if they are missing. They are removed again if they are empty.
    "PARENTS": (
        *(f"/etc/{name}" for name in ("sysusers.d", "modules-load.d", "sysctl.d", "docker", "cni/net.d")),
        *(f"/etc/systemd/system/{name}" for name in ("timers.target.wants", "sockets.target.wants", "system.slice.d")),
        *(
            f"/etc/{name}"
            for name in ("NetworkManager/conf.d", "systemd/network", "firewalld/zones", "firewalld/ipsets")
        ),
        "/var/lib/containerd",
        "/usr/local/lib",
        "/opt/cni/bin",
        "/opt",
    ),
    "USERS": (*USERS, REGISTRY_USER),
    "SYSCTLS": (*SYSCTLS, *SYSCTLS_IPV6),
    "LINKS": LINKS,
    "PLUGIN_CONFIGURATIONS": network_plugins.CONFIGURATIONS,
    "PLUGIN_DEVICES": network_plugins.DEVICES,
    "PLUGIN_CHAINS": (PLUGIN_CHAINS,),
    "PLUGIN_PATHS": network_plugins.PATHS,
    "NFT_TABLES": ("kube-proxy", "network-policies", "flannel-ipv4", "flannel-ipv6"),
}
"""The variables of `templates/scripts/remember.sh` and `reset.sh`."""
