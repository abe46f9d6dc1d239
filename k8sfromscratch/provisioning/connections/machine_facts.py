"""The facts about a machine's operating system that the preflight checks, from `templates/scripts/machine_facts.sh`."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from k8sfromscratch.provisioning.connections.proc_net import parse_tables
from k8sfromscratch.provisioning.system import DIRECTORIES


@dataclass(frozen=True)
class Directory:
    """One of `system.DIRECTORIES`. The other fields describe `existing`, which is the path or its nearest parent."""

    path: str
    existing: str
    state: str = "writable"
    """`writable`, `read_only` or `no_directory`"""
    is_noexec: bool = False
    free_mb: int | None = None
    free_inodes: int | None = None
    """These two are None on a node, and on a file system without such a limit."""


@dataclass(frozen=True)
class MachineFacts:
    release: str = ""
    """`debian 12`"""
    architecture: str = ""
    uid: int = 0
    """User ID that commands run with; 0 is root."""
    systemd: str = ""
    """Name of process 1."""
    systemd_version: int = 0
    kernel_version: tuple[int, ...] = ()
    page_kib: int = 0
    """These three are empty if the machine does not show them."""
    missing_programs: tuple[str, ...] = ()
    is_selinux_enforcing: bool = False
    memory_mb: int = 0
    memory_limit_mb: int = 0
    """The limit of a machine that is a container, or 0. Its `memory_mb` is that of its host."""
    disk_mb: Mapping[str, int] = field(default_factory=dict)
    deployed: bool = False
    """True if the project's environment is installed and already uses its disk space."""
    clock_s: float = 0.0
    """The machine's time in seconds since 1970."""
    swap: bool = False
    missing_modules: tuple[str, ...] = ()
    disabled_modules: tuple[str, ...] = ()
    """Modules that a line `install NAME /bin/false` in /etc/modprobe.d disables."""
    missing_controllers: tuple[str, ...] = ()
    """Missing cgroup controllers."""
    has_split_controllers: bool = False
    """True if some controllers belong to cgroups of version 1, and others to version 2."""
    active_units: frozenset[str] = frozenset()
    """The runtimes, network managers and firewalls that run, such as `firewalld.service`."""
    own_units: frozenset[str] = frozenset()
    """Those of the kubelet and the runtimes that a deployment has written."""
    containerd: str = ""
    dockerd: str = ""
    """The paths of the machine's own programs."""
    containerd_major: int = 0
    runs_own_containerd: bool = False
    """True if our unit starts the machine's containerd."""
    is_docker_configured: bool = False
    """True if Docker has a configuration file, or starts with the machine."""
    network_configurations: tuple[str, ...] = ()
    """The paths of the files of CNI."""
    static_pods: tuple[str, ...] = ()
    """The paths of the manifests of a control plane."""
    has_ca_directory: bool = True
    """True if OpenSSL can find each CA by its hash in /etc/ssl/certs."""
    ca_file: str = ""
    """The file with all CAs that the machine trusts."""
    sysctls_writable: bool = True
    has_read_only_ipc_sysctls: bool = False
    """True in a container, which can usually change only the sysctls of its network."""
    sysctls: tuple[tuple[str, str, str], ...] = ()
    """(file, key, value) of settings that override ours at the next boot."""
    addresses: tuple[tuple[str, str], ...] = ()
    """(address, device)"""
    routes: tuple[tuple[str, str], ...] = ()
    """(range, device)"""
    directories: tuple[Directory, ...] = ()
    unshared_mounts: Mapping[str, str] = field(default_factory=dict)
    """The directories in which a network plugin could mount nothing for the machine → `missing` or `private`."""
    unit_overrides: tuple[str, ...] = ()
    """The paths of the drop-ins that change whether or how a service starts, and of the units that would hide ours."""
    dropping_chains: tuple[str, ...] = ()
    """Chains of nftables (`inet filter forward`) that drop all new forwarded connections. Those of iptables are left
    out, because flanneld adds its rules to them.
    """
    has_legacy_drop: bool = False
    """True if iptables-legacy drops forwarded packets, while the program `iptables` uses nftables."""
    has_default_route: bool = True
    has_ipv6_default: bool = False
    """True if the machine has a default route for IPv6."""
    name_servers: tuple[str, ...] = ()
    ports: Mapping[int, str] = field(default_factory=dict)
    """Ports that other programs listen on, with the program's name."""


def group_lines(lines: Iterable[str]) -> dict[str, list[str]]:
    """Returns the values of the lines `KEY=VALUE` by their key."""
    values: dict[str, list[str]] = {}
    for line in lines:
        key, _, value = line.partition("=")
        values.setdefault(key, []).append(value.strip())
    return values


def _parse_directories(values: Mapping[str, list[str]]) -> Iterable[Directory]:
    spaces = {path: [*map(int, numbers)] for path, *numbers in map(str.split, values.get("space", ()))}
    for path, existing, state in map(str.split, values.get("directory", ())):
        if path not in DIRECTORIES:
            raise ValueError(f"it was not asked for {path}")
        block_bytes, blocks, free_blocks, inodes, free_inodes = spaces.get(existing, [0] * 5)
        yield Directory(
            path,
            existing,
            state,
            is_noexec=existing in values.get("noexec", ()),
            free_mb=block_bytes * free_blocks // 2**20 if blocks else None,
            free_inodes=free_inodes if inodes else None,
        )


def parse_facts(lines: Iterable[str]) -> MachineFacts:
    values = group_lines(lines)

    def get_value(key: str) -> str:
        return values.get(key, [""])[-1]

    def pairs(key: str) -> list[tuple[str, str]]:
        return [
            (first, rest) for first, space, rest in (entry.partition(" ") for entry in values.get(key, ())) if space
        ]

    def read_numbers(key: str) -> tuple[int, ...]:
        return tuple(map(int, re.findall(r"\d+", get_value(key))))

    tables = parse_tables(values)
    return MachineFacts(
        release=get_value("release"),
        architecture=get_value("architecture"),
        uid=int(get_value("uid") or 0),
        systemd=get_value("systemd"),
        systemd_version=next(iter(read_numbers("systemd_version")), 0),
        kernel_version=read_numbers("kernel")[:2],
        page_kib=next(iter(read_numbers("page_size")), 0),
        missing_programs=tuple(values.get("no_program", ())),
        is_selinux_enforcing=get_value("selinux") == "1",
        memory_mb=int(get_value("memory_kb") or 0) // 1024,
        memory_limit_mb=int(get_value("memory_limit") or 0) // 2**20,
        disk_mb={where: int(free_kb) // 1024 for where, free_kb in pairs("disk") if free_kb.isdigit()},
        deployed=get_value("deployed") == "yes",
        clock_s=float(get_value("clock") or 0),
        swap=get_value("swap") == "on",
        missing_modules=tuple(values.get("no_module", ())),
        missing_controllers=tuple(values.get("no_controller", ())),
        has_split_controllers=get_value("split_controllers") == "yes",
        active_units=frozenset(values.get("active", ())),
        own_units=frozenset(values.get("own", ())),
        containerd=get_value("containerd"),
        dockerd=get_value("dockerd"),
        containerd_major=next(iter(read_numbers("containerd_version")), 0),
        runs_own_containerd=get_value("runs_own_containerd") == "yes",
        is_docker_configured=get_value("docker_configured") == "yes",
        network_configurations=tuple(values.get("cni", ())),
        static_pods=tuple(values.get("static_pod", ())),
        has_ca_directory=get_value("no_ca_directory") == "",
        ca_file=get_value("ca_file"),
        sysctls_writable=get_value("read_only_sysctls") == "",
        has_read_only_ipc_sysctls=get_value("read_only_ipc_sysctls") == "yes",
        sysctls=tuple((file, *rest.partition(" ")[::2]) for file, rest in pairs("sysctl") if " " in rest),
        addresses=(*pairs("address"), *tables.addresses),
        routes=(*pairs("route"), *tables.routes),
        disabled_modules=tuple(values.get("disabled_module", ())),
        directories=tuple(_parse_directories(values)),
        unshared_mounts=dict(pairs("unshared")),
        unit_overrides=tuple(values.get("unit_override", ())),
        dropping_chains=tuple(values.get("drops_forwarded", ())),
        has_legacy_drop=get_value("legacy_drops_forwarded") == "yes",
        has_default_route=get_value("no_default_route") == "" or bool(tables.default_device),
        has_ipv6_default=get_value("ipv6_default") == "yes" or tables.has_ipv6_default,
        name_servers=tuple(values.get("name_server", ())),
        ports={
            int(port): process_name.partition('"')[2].partition('"')[0] or "another program"
            for port, process_name in pairs("port")
            if port.isdigit()
        },
    )
