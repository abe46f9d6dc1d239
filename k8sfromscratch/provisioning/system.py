"""What the roles install in a machine's operating system, and which releases they support.

The preflight checks these lists, a bundle contains the packages, and a reset removes everything again. A role that
writes to a new place adds it to `RESET`.
"""

PYTHONS = {
    "debian 12": "3.11",
    "debian 13": "3.13",
    # `python3` is 3.10, but the component universe contains 3.11.
    "ubuntu 22.04": "3.11",
    "ubuntu 24.04": "3.12",
}
"""ID and VERSION_ID of os-release → Python version of the environment. The components need Python 3.11 or later. The
version depends only on the release, not on the programs that the owner has installed.
"""
SUITES = {"12": "bookworm", "13": "trixie"}
"""The releases of Debian from which images and bundles get their packages."""

PACKAGES = ("libstdc++6", "ca-certificates", "iproute2", "nftables", "iptables", "conntrack", "procps")
CONTAINERD_PACKAGES = ("containerd", "runc", "containernetworking-plugins")
DOCKER_PACKAGE = "docker.io"
REGISTRY_PACKAGE = "docker-registry"
WIREGUARD_PACKAGE = "wireguard-tools"
DOCKER_CLIENT_PACKAGES = {"debian 13": ("docker-cli",)}
"""Further packages of releases whose `docker.io` does not contain the program `docker`."""
USERS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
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


def list_modules(backend: str) -> tuple[str, ...]:
    return (*MODULES, "wireguard") if backend == "wireguard" else MODULES


def list_packages(backend: str) -> tuple[str, ...]:
    return (*PACKAGES, WIREGUARD_PACKAGE) if backend == "wireguard" else PACKAGES


def list_runtime_packages(runtime: str, release: str = "") -> tuple[str, ...]:
    """`release` is a key of `PYTHONS`. It adds the packages that only this release needs."""
    docker = (DOCKER_PACKAGE, *DOCKER_CLIENT_PACKAGES.get(release, ())) if runtime == "docker" else ()
    return (*CONTAINERD_PACKAGES, *docker)


def list_all_packages(release: str) -> list[str]:
    """Returns the packages that the roles install with any settings."""
    runtimes = list_runtime_packages("docker", release)
    return [f"python{PYTHONS[release]}", *list_packages("wireguard"), *runtimes, REGISTRY_PACKAGE]


def describe_supported_releases() -> str:
    """Returns the supported releases as text: `debian 12, 13; ubuntu 22.04, 24.04`."""
    versions: dict[str, list[str]] = {}
    for release in PYTHONS:
        name, _, version = release.partition(" ")
        versions.setdefault(name, []).append(version)
    return "; ".join(f"{name} {', '.join(numbers)}" for name, numbers in versions.items())


RESET = {
    # Shell patterns of paths that only we use.
    "OWN": (
        "/opt/k8sfromscratch",
        "/opt/k8sfromscratch.*",
        "/usr/local/lib/k8sfromscratch",
        "/var/lib/k8sfromscratch",
        "/var/lib/etcd/before-????????T??????Z",
        "/run/k8sfromscratch*/",
        *(f"/etc/{folder}.d/*k8sfromscratch*" for folder in ("sysctl", "modules-load", "sysusers", "apt/apt.conf")),
        "/etc/containerd/registries-*",
        PROTECTED_MEMORY,
        "/etc/cni/net.d/10-flannel.conflist",
        "/var/tmp/dependencies-*-????????????????.tar.gz",
        "/var/tmp/masters-*-????????????????.tar.gz",
        "/var/tmp/project-*-????????????????.tar.gz",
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
        "kube-apiserver.service:/var/log/kube-apiserver",
        *(f"kubelet.service:/var/{name}" for name in ("lib/kubelet", "log/pods", "log/containers", "lib/cni")),
        *(f"kubelet.service:{path}" for path in ("/etc/cni", "/opt/cni", "/run/flannel")),
        "log-collector.service:/var/lib/log-collector",
        *(f"containerd.service:{path}/containerd" for path in ("/var/lib", "/run", "/opt", "/etc")),
        *(f"docker.service:{path}" for path in ("/var/lib/docker", "/run/docker")),
        "docker-registry.service:/var/lib/docker-registry",
    ),
    # Directories that a role creates for its files if they are missing. They are removed again if they are empty.
    "PARENTS": (
        *(f"/etc/{name}" for name in ("sysusers.d", "modules-load.d", "sysctl.d", "docker", "cni/net.d")),
        *(f"/etc/systemd/system/{name}" for name in ("timers.target.wants", "system.slice.d")),
        "/usr/local/lib",
        "/opt/cni/bin",
        "/opt",
    ),
    # Shell patterns. A package is removed only if the machine did not have it, and no other package needs it.
    "PACKAGES": (
        *PACKAGES,
        WIREGUARD_PACKAGE,
        *CONTAINERD_PACKAGES,
        DOCKER_PACKAGE,
        *("docker-cli", REGISTRY_PACKAGE, "python3.[0-9][0-9]"),
    ),
    "USERS": USERS,
    "SYSCTLS": (*SYSCTLS, *SYSCTLS_IPV6),
    "LINKS": ("cni0", "flannel.1", "flannel-v6.1", "flannel-wg", "flannel-wg-v6"),
    "NFT_TABLES": ("kube-proxy", "network-policies", "flannel-ipv4", "flannel-ipv6"),
}
"""The variables of `templates/scripts/remember.sh` and `reset.sh`."""
