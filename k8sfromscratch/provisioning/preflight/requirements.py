"""Decides whether a machine meets the requirements. Each problem states what is wrong and how to correct it.

The functions have no side effects, so each rule can be tested with simple values.

Memory pages may have at most 64 KiB. A machine with our software needs 300 MB of free space, and 700 MB for an upgrade
with new programs. A separate file system for `/var/lib/containerd` needs 400 MB, one for `/var/lib/etcd` 200 MB, and
one for `/var/lib/kubelet` or the logs 50 MB. In an existing cluster, a route causes only a warning, such as that of a
VPN to 10.0.0.0/8, unless it is inside `pod_cidr` and as specific as a node's range.

A new machine with the runtime containerd gets the programs after these checks, and starts a real container from the
file system of `/var/lib/containerd`. If that fails, as on overlayfs or NFS, the deploy removes the programs again and
ends with the cause.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network
from typing import Literal

from k8sfromscratch.provisioning.artifacts.wheelhouse import ARCHITECTURES
from k8sfromscratch.provisioning.cluster import runtimes
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.machine_facts import MachineFacts
from k8sfromscratch.provisioning.model.decisions.observations import Review
from k8sfromscratch.provisioning.model.decisions.reserves import MASTER_MIN_MIB
from k8sfromscratch.provisioning.model.decisions.rollout import KUBELET
from k8sfromscratch.provisioning.model.decisions.routes import is_default_route
from k8sfromscratch.provisioning.model.decisions.tolerances import FREE_MIN_MB, measure_clock_offset_s
from k8sfromscratch.provisioning.model.ip_families import NODE_MASK_SIZES
from k8sfromscratch.provisioning.network_plugins import Plugin
from k8sfromscratch.provisioning.preflight import places
from k8sfromscratch.provisioning.system import FIREWALLD, FLANNEL_CONFIGURATION, MASTER_UNITS, NODE_UNITS

TESTED_RELEASES = ("debian 12", "debian 13")
KERNEL_MIN = (5, 13)
"""Upstream's minimum for kube-proxy with nftables."""
SYSTEMD_MIN = 246
"""It has added CoredumpFilter, which keeps keys out of core dumps."""
PAGE_KIB_MAX = 64
"""The programs of the node bundle and the wheels are aligned to this size."""
MEMORY_MB = {"masters": MASTER_MIN_MIB, "workers": 450}
DISK_MB = 1500
"""Required free space below /opt and /var/lib for the environment, images and etcd."""
UPGRADE_MB = 700
"""Required free space below /opt for a new node bundle and environment, beside those that run."""
PORTS = {
    "masters": {
        2379: "etcd's clients",
        2380: "etcd's peers",
        2381: "etcd's health",
        6443: "the apiserver",
        10257: "the controller manager",
        10259: "the scheduler",
    },
    "workers": {
        10247: "flannel's health",
        10248: "the kubelet's health",
        10249: "kube-proxy's metrics",
        10250: "the kubelet",
        10256: "kube-proxy's health",
    },
    "backups": {10262: "the backup agent"},
    "balanced": {
        6444: "the load balancer of the apiservers",
        10246: "the load balancer's health",
    },
}
NO_SUDO = Code.NOT_ROOT.mark(
    "root's commands fail: its user must be able to use sudo, without a password or with KFS_SUDO_PASSWORD"
)
NOT_ROOT = Code.NOT_ROOT.mark("commands run as user {uid}, not as root: set `sudo: true` (`_sudo`), or connect as root")
SYSCTL_ALIASES = {"net.ipv4.conf.all.forwarding": "net.ipv4.ip_forward"}
RESOLVED_STUBS = ("127.0.0.53", "127.0.0.54")
"""Addresses of systemd-resolved. The kubelet finds the name servers behind them."""
OWN_DEVICES = ("cni0", "flannel.1", "flannel-v6.1", "flannel-wg", "kube-ipvs0", "veth")

Network = IPv4Network | IPv6Network


@dataclass(frozen=True)
class Requirements:
    """Requirements for a machine. `groups` contains its groups in the inventory and "balanced" if it has a load
    balancer. `addresses` are those at which other machines reach it. `ranges` contains the cluster's address ranges by
    the name of their setting, one for each IP family.
    """

    groups: frozenset[str]
    addresses: tuple[str, ...]
    ranges: Mapping[str, Sequence[Network]]
    sysctls: Mapping[str, str]
    allows_swap: bool = False
    is_compact: bool = False
    has_resolv_conf: bool = False
    """True if the kubelet reads the name servers for pods from another file than /etc/resolv.conf."""
    has_users_plugin: bool = False
    """True if the user's network plugin may have devices and routes in `pod_cidr`, with any names."""
    has_fixed_ranges: bool = False
    """True if the cluster exists, so that the user cannot choose other ranges."""
    has_flannel: bool = True
    has_kube_proxy: bool = True
    runtime: str = "containerd"
    containerd_program: str = "bundled"
    has_registries: bool = False


Rule = Callable[[MachineFacts, Requirements], Iterable[str]]
Effect = Literal["harmful", "latent", "other_plugins", "leftovers"]
"""The fields of `Review`."""
_ONLY_BEFORE_JOINING = ("other_plugins", "leftovers")


@dataclass(frozen=True)
class _Overlap:
    """A route of the machine that overlaps a range of the cluster."""

    network: Network
    text: str
    diverts_pods: bool
    """True if it can override the route to a node's pods. Wider routes lose, and Services depend on no route."""


def find_unmet_requirements(facts: MachineFacts, requirements: Requirements, asked_s: tuple[float, float]) -> list[str]:
    """Returns the problems of a machine.

    `asked_s` is the control host's time before and after the machine was read, because a slow machine needs some time
    to respond.
    """
    rules = [rule for rule, effect in RULES.items() if effect not in _ONLY_BEFORE_JOINING or not _is_node(facts)]
    return _check_access(facts) or [
        *(problem for rule in rules for problem in rule(facts, requirements)),
        *_check_clock(facts, asked_s),
    ]


def find_plugin_problems(facts: MachineFacts, plugin: Plugin) -> list[str]:
    """Returns what would keep the user's network plugin from starting on a new machine."""
    problems = [*_check_ports(facts, {port: f"{plugin.title} ({use})" for port, use in plugin.ports.items()})]
    remedies = {
        "missing": "which the machine lacks: use a kernel with BPF, or a container that has this directory",
        "private": "but its mount is not shared: run `mount --make-rshared /`, also at each boot",
    }
    for path in plugin.shared_mounts:
        if state := facts.unshared_mounts.get(path):
            problems.append(Code.KERNEL_FEATURE_MISSING.mark(f"{plugin.title} mounts below {path}, {remedies[state]}"))
    return problems


def review_node(facts: MachineFacts, requirements: Requirements) -> Review:
    """Applies the rules to a running node, for a diagnosis. That reads the clock and the disks itself."""
    if not _is_node(facts):
        return Review()
    if problems := _check_access(facts):
        return Review(latent=problems)
    facts = replace(facts, disk_mb={})
    found: dict[str, list[str]] = {effect: [] for effect in RULES.values()}
    for rule, effect in RULES.items():
        found[effect] += rule(facts, requirements)
    return Review(**found, warnings=[*list_warnings(facts, requirements)])


def list_warnings(facts: MachineFacts, requirements: Requirements) -> Iterator[str]:
    """Yields what does not keep the cluster from working. Only the first deployment of a machine names its system."""
    for setting, range_ in _list_ranges(requirements):
        for overlap in _list_overlaps(facts, setting, range_):
            if requirements.has_fixed_ranges and not overlap.diverts_pods:
                yield f"{overlap.text}. The cluster works, but hides the hosts of that network whose addresses it uses"
    if _is_node(facts):
        return
    if facts.release not in TESTED_RELEASES:
        yield f"we have not tested {facts.release.strip() or 'this system'}. It should work if it passes the preflight"
    if FIREWALLD in facts.active_units and "masters" in requirements.groups:
        yield (
            "firewalld will accept the cluster's machines and pods. For kubectl on other computers, run"
            " `firewall-cmd --permanent --add-port=6443/tcp && firewall-cmd --reload`"
        )


def _is_node(facts: MachineFacts) -> bool:
    return KUBELET in facts.own_units


def _check_access(facts: MachineFacts) -> list[str]:
    """Returns the problems with which the other facts are incomplete."""
    if facts.uid != 0:
        return [NOT_ROOT.format(uid=facts.uid)]
    if facts.missing_programs:
        return [Code.PROGRAM_MISSING.mark(f"programs are missing: install {', '.join(facts.missing_programs)}")]
    return []


def _check_places(facts: MachineFacts, requirements: Requirements) -> Iterable[str]:
    is_master = "masters" in requirements.groups
    containerd = runtimes.place_containerd(facts, requirements.runtime)
    units = (*NODE_UNITS, *(MASTER_UNITS if is_master else ()), *([containerd.unit] if containerd else ()))
    return (*places.check_directories(facts, is_master=is_master), *places.check_units(facts, units))


def _check_runtime(facts: MachineFacts, requirements: Requirements) -> Iterable[str]:
    return runtimes.list_problems(
        facts, requirements.runtime, requirements.containerd_program, has_registries=requirements.has_registries
    )


def _check_other_plugins(facts: MachineFacts, requirements: Requirements) -> Iterable[str]:
    """On a node of ours, the user may have added such files, for example with Multus."""
    for file in facts.network_configurations:
        if requirements.has_flannel and file < FLANNEL_CONFIGURATION:
            yield Code.EARLIER_CLUSTER.mark(
                f"pods would use the network plugin of {file}, because it is the first file of its directory: remove it"
            )


def _check_static_pods(facts: MachineFacts, requirements: Requirements) -> Iterable[str]:
    for file in facts.static_pods:
        yield Code.EARLIER_CLUSTER.mark(
            f"the kubelet would start the control plane of another cluster from {file}: run `kubeadm reset`, or remove it"
        )


def _check_system(facts: MachineFacts, requirements: Requirements) -> Iterable[str]:
    if facts.architecture not in ARCHITECTURES:
        yield Code.UNSUPPORTED_SYSTEM.mark(
            f"architecture {facts.architecture or 'unknown'} is not supported: use {' or '.join(ARCHITECTURES)}"
        )
    if facts.systemd != "systemd":
        yield Code.UNSUPPORTED_SYSTEM.mark(f"process 1 is {facts.systemd or 'unknown'}: systemd is required")
    if 0 < facts.systemd_version < SYSTEMD_MIN:
        yield Code.UNSUPPORTED_SYSTEM.mark(f"systemd has version {facts.systemd_version}: use {SYSTEMD_MIN} or later")
    if () < facts.kernel_version < KERNEL_MIN:
        found, needed = (".".join(map(str, version)) for version in (facts.kernel_version, KERNEL_MIN))
        yield Code.UNSUPPORTED_SYSTEM.mark(f"the kernel has version {found}: use {needed} or later")
    if facts.page_kib > PAGE_KIB_MAX:
        yield Code.UNSUPPORTED_SYSTEM.mark(
            f"the kernel has pages of {facts.page_kib} KiB: use one with at most {PAGE_KIB_MAX} KiB"
        )
    if facts.is_selinux_enforcing and not _is_node(facts):
        yield Code.UNSUPPORTED_SYSTEM.mark(
            "SELinux is enforcing, and we have no policy for it: run `setenforce 0`, and set SELINUX=permissive in"
            " /etc/selinux/config"
        )


def _check_resources(facts: MachineFacts, requirements: Requirements) -> Iterable[str]:
    memory_mb = max((MEMORY_MB[group] for group in requirements.groups if group in MEMORY_MB), default=0)
    memory_mb = min(memory_mb, MEMORY_MB["workers"]) if requirements.is_compact else memory_mb
    if facts.memory_mb < memory_mb:
        other = ", or `control_plane: compact`" if facts.memory_mb >= MEMORY_MB["workers"] else ""
        yield Code.MEMORY_LOW.mark(f"memory is {facts.memory_mb} MB: at least {memory_mb} MB are needed{other}")
    needed_mb = FREE_MIN_MB if facts.deployed else DISK_MB
    for mount_point, free_mb in facts.disk_mb.items():
        if free_mb < needed_mb:
            yield Code.DISK_LOW.mark(
                f"{mount_point} has {free_mb} MB free: at least {needed_mb} MB are needed, so free some space"
            )
    if facts.swap and not requirements.allows_swap:
        yield Code.SWAP_ON.mark("swap is on: run `swapoff --all` and remove it from /etc/fstab, or set `swap: allow`")


def _check_clock(facts: MachineFacts, asked_s: tuple[float, float]) -> Iterable[str]:
    if apart_s := measure_clock_offset_s([facts.clock_s], asked_s):
        yield Code.CLOCK_SKEW.mark(
            f"the clock differs by {apart_s:+.0f} s from this host's: correct it, preferably with NTP on both"
        )


def _check_kernel(facts: MachineFacts, requirements: Requirements) -> Iterable[str]:
    if facts.missing_modules:
        yield Code.KERNEL_FEATURE_MISSING.mark(
            f"the kernel lacks the modules {', '.join(facts.missing_modules)}: use a kernel that contains them"
        )
    if facts.disabled_modules:
        yield Code.KERNEL_FEATURE_MISSING.mark(
            f"the modules {', '.join(facts.disabled_modules)} are disabled: remove their lines in /etc/modprobe.d"
        )
    if facts.missing_controllers:
        yield Code.KERNEL_FEATURE_MISSING.mark(
            f"cgroups lack the controllers {', '.join(facts.missing_controllers)}: enable them on the kernel's"
            " command line (cgroup_enable=)"
        )
    if not facts.sysctls_writable:
        yield Code.KERNEL_FEATURE_MISSING.mark(
            "/proc/sys cannot be written: a container needs permission to change the sysctls of its network"
        )
    for file, key, value in facts.sysctls:
        name = key.replace("/", ".").removeprefix("-")
        expected = requirements.sysctls.get(SYSCTL_ALIASES.get(name, name))
        if expected is not None and value != expected:
            yield Code.SYSCTL_CONFLICT.mark(
                f"{file} sets {key} = {value} at every boot: remove it, because {expected} is required"
            )


def _check_network(facts: MachineFacts, requirements: Requirements) -> Iterable[str]:
    addresses = [address for address, _ in facts.addresses]
    for address in dict.fromkeys(requirements.addresses):
        if address not in addresses:
            yield Code.ADDRESS_MISSING.mark(
                f"node_address {address} is not one of the machine's: {', '.join(addresses) or 'none'}"
            )
    if any(":" in address for address in requirements.addresses) and not facts.has_ipv6_default:
        yield Code.ROUTE_MISSING.mark(
            "the machine has no default route for IPv6, without which it cannot reach Services: add one"
        )
    ports = {port: component for group in requirements.groups for port, component in PORTS.get(group, {}).items()}
    if "external etcd" in requirements.groups:  # it may run on the masters
        ports = {port: component for port, component in ports.items() if not component.startswith("etcd")}
    unused = {"flannel": not requirements.has_flannel, "kube-proxy": not requirements.has_kube_proxy}
    yield from _check_ports(facts, {port: use for port, use in ports.items() if not unused.get(use.partition("'")[0])})


def _check_ports(facts: MachineFacts, ports: Mapping[int, str]) -> Iterable[str]:
    for port, component in sorted(ports.items()):
        if port in facts.ports:
            yield Code.PORT_IN_USE.mark(
                f"port {port} for {component} is in use by {facts.ports[port]}: stop that program"
            )


def _list_ranges(requirements: Requirements) -> Iterable[tuple[str, Network]]:
    """Yields the ranges that only the cluster may use, with the name of their setting."""
    for setting, ranges in requirements.ranges.items():
        if setting != "pod_cidr" or not requirements.has_users_plugin:
            yield from ((setting, range_) for range_ in ranges)


def _list_overlaps(facts: MachineFacts, setting: str, range_: Network) -> Iterable[_Overlap]:
    for destination, device in facts.routes:
        network = _network_of(destination)
        if network is not None and network.overlaps(range_) and not device.startswith(OWN_DEVICES):
            text = f"{setting} {range_} overlaps {destination}, which the machine routes to {device}"
            diverts_pods = setting == "pod_cidr" and network.prefixlen >= NODE_MASK_SIZES[network.version]
            yield _Overlap(network, text, diverts_pods)


def _check_ranges(facts: MachineFacts, requirements: Requirements) -> Iterable[str]:
    def advise(remedy: str) -> str:
        return remedy if requirements.has_fixed_ranges else "choose another range"

    for setting, range_ in _list_ranges(requirements):
        refused = [
            overlap
            for overlap in _list_overlaps(facts, setting, range_)
            if overlap.diverts_pods or not requirements.has_fixed_ranges
        ]
        for overlap in refused:
            yield Code.RANGE_OVERLAP.mark(f"{overlap.text}: {advise('remove this route')}")
        for address, device in facts.addresses:
            is_inside = _is_inside(address, range_) and not device.startswith(OWN_DEVICES)
            is_reported = any(_is_inside(address, overlap.network) for overlap in refused)
            if is_inside and not is_reported:
                problem = f"{setting} {range_} contains {address}, the machine's address on {device}"
                yield Code.RANGE_OVERLAP.mark(f"{problem}: {advise('change this address')}")
        for server in facts.name_servers:
            if _is_inside(server, range_):
                yield Code.RANGE_OVERLAP.mark(
                    f"{setting} {range_} contains {server}, the machine's name server: {advise('use another one')}"
                )


def _check_pod_traffic(facts: MachineFacts, requirements: Requirements) -> Iterable[str]:
    if not facts.has_default_route and any(network.version == 4 for network in requirements.ranges["service_cidr"]):
        yield Code.ROUTE_MISSING.mark(
            "the machine has no default route, without which it cannot reach Services: add one, for example `ip"
            " route add default dev DEVICE`, also to its network configuration; it needs no gateway"
        )
    for chain in facts.dropping_chains:
        rules = " and ".join(
            f"`{'ip' if pods.version == 4 else 'ip6'} {side} {pods} accept`"
            for pods in requirements.ranges["pod_cidr"]
            for side in ("saddr", "daddr")
        )
        yield Code.FIREWALL_BLOCKS.mark(
            f"nftables' chain {chain} drops the packets of pods: add the rules {rules} to it"
        )
    if facts.has_legacy_drop:
        yield Code.FIREWALL_BLOCKS.mark(
            "iptables-legacy drops the packets of pods, but `iptables` changes other tables: run"
            " `update-alternatives --set iptables /usr/sbin/iptables-legacy`"
        )
    is_local = [server.startswith(("127.", "::1")) and server not in RESOLVED_STUBS for server in facts.name_servers]
    if is_local and all(is_local) and not (facts.deployed or requirements.has_resolv_conf):
        yield Code.NAME_SERVER_LOCAL.mark(
            f"pods cannot reach the name server {facts.name_servers[0]} of /etc/resolv.conf: write other servers"
            " to a file, and add --resolv-conf=FILE to kubelet_flags"
        )


def _is_inside(address: str, network: Network) -> bool:
    """Returns False for a text that is no address. The resolver ignores such a line of resolv.conf too."""
    try:
        return ip_address(address.partition("%")[0]) in network
    except ValueError:
        return False


def _network_of(route: str) -> Network | None:
    """Returns the address range of a route, or None for other routes, such as a default route and `blackhole`."""
    try:
        network = ip_network(route)
    except ValueError:
        return None
    return None if is_default_route(network) else network


RULES: Mapping[Rule, Effect] = {
    _check_system: "latent",
    _check_places: "latent",
    _check_runtime: "latent",
    _check_other_plugins: "other_plugins",
    _check_static_pods: "leftovers",
    _check_resources: "latent",
    _check_kernel: "latent",
    _check_network: "harmful",
    _check_ranges: "harmful",
    _check_pod_traffic: "harmful",
}
"""Each rule of the preflight, in the order of its messages, with the effect of its problems on a running node."""
