"""Decides which sysctls a pod may set: safe ones, and those that the node allows with `--allowed-unsafe-sysctls`.

A sysctl is safe if it belongs to a namespace of the pod and does not affect other pods. A pattern that ends with `*`
matches all sysctls with that prefix. Only sysctls of the network and IPC namespaces can be allowed, since all others
would change the whole node.
"""

from collections.abc import Iterable

from k8sfromscratch.api.objects import Object

SAFE_SYSCTLS = (
    "kernel.shm_rmid_forced",
    "net.ipv4.ip_local_port_range",
    "net.ipv4.ip_local_reserved_ports",
    "net.ipv4.ip_unprivileged_port_start",
    "net.ipv4.ping_group_range",
    "net.ipv4.tcp_fin_timeout",
    "net.ipv4.tcp_keepalive_intvl",
    "net.ipv4.tcp_keepalive_probes",
    "net.ipv4.tcp_keepalive_time",
    "net.ipv4.tcp_rmem",
    "net.ipv4.tcp_syncookies",
    "net.ipv4.tcp_wmem",
)

_IPC_PREFIXES = ("kernel.shm", "kernel.msg", "kernel.sem", "fs.mqueue.")


def to_dotted(name: str) -> str:
    """Converts a name to dotted notation: `net/ipv4/conf/eth0.1/x` → `net.ipv4.conf.eth0/1/x`.

    The first separator shows which notation the name has.
    """
    first = next((c for c in name if c in "./"), ".")
    return name if first == "." else name.translate(str.maketrans("./", "/."))


def namespace_of(name: str) -> str:
    """Returns which namespace contains the sysctl: `net`, `ipc`, or an empty string if it belongs to the whole node."""
    if name.startswith("net."):
        return "net"
    return "ipc" if name.startswith(_IPC_PREFIXES) else ""


def check_pattern(pattern: str) -> str:
    """Returns the pattern in dotted notation. Raises ValueError for sysctls that no namespace contains."""
    found = to_dotted(pattern)
    if "*" in found[:-1] or not namespace_of(found.removesuffix("*")):
        raise ValueError(f"the sysctl {pattern!r} is not known to be namespaced")
    return found


def forbidden_sysctl(pod: Object, allowed: Iterable[str]) -> str:
    """Returns why the pod may not set one of its sysctls, or an empty string.

    `allowed` contains patterns in dotted notation.
    """
    patterns = (*SAFE_SYSCTLS, *allowed)
    spec = pod["spec"]
    shared = {"net": spec.get("hostNetwork"), "ipc": spec.get("hostIPC")}
    for sysctl in (spec.get("securityContext") or {}).get("sysctls") or ():
        name = to_dotted(sysctl["name"])
        if not any(name.startswith(p[:-1]) if p.endswith("*") else name == p for p in patterns):
            return f'"{name}" not allowlisted'
        if shared[namespace_of(name)]:
            return f'"{name}" not allowed with host {namespace_of(name)} enabled'
    return ""
