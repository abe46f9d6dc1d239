"""Base role of all machines: kernel settings, users for the components, and the project's Python environment."""

from collections.abc import Generator, Sequence
from typing import Any

from pyinfra.api.operation import operation
from pyinfra.context import host
from pyinfra.facts.server import Sysctl
from pyinfra.operations import server

from k8sfromscratch.roles.base.environment import environment, read_installed
from k8sfromscratch.roles.base.installation import packages
from k8sfromscratch.roles.base.limits import AT_BOOT, raise_limits
from k8sfromscratch.roles.lib import http_proxy
from k8sfromscratch.roles.lib.artifacts import get_artifacts
from k8sfromscratch.roles.lib.cluster import get_setting, node_of
from k8sfromscratch.roles.lib.commands import PUBLIC, File
from k8sfromscratch.roles.lib.facts import MissingModules, MissingUsers
from k8sfromscratch.roles.lib.files import files
from k8sfromscratch.roles.lib.plan import announce
from k8sfromscratch.roles.lib.role import role, select_defaults
from k8sfromscratch.roles.lib.services import PROBE

PACKAGES = ("libstdc++6", "ca-certificates", "iproute2", "nftables", "iptables", "conntrack", "procps")
USERS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
MODULES = ("overlay", "br_netfilter", "vxlan", "nf_conntrack", "nf_tables")
WIREGUARD_PACKAGE, WIREGUARD_MODULE = "wireguard-tools", "wireguard"
"""Only for clusters whose overlay uses the backend `wireguard`."""
SYSCTLS = {
    "net.ipv4.ip_forward": "1",
    # Packets between pods of the same machine cross its bridge. Without these settings, Services would not see them.
    "net.bridge.bridge-nf-call-iptables": "1",
    "net.bridge.bridge-nf-call-ip6tables": "1",
}
SYSCTLS_IPV6 = {"net.ipv6.conf.all.forwarding": "1"}
"""Only for clusters with IPv6, since a machine that forwards packets ignores router advertisements."""


def list_sysctls() -> dict[str, str]:
    """Returns the kernel settings of this host."""
    return {**SYSCTLS, **(SYSCTLS_IPV6 if node_of(host).find_ip(6) else {})}


def list_modules() -> tuple[str, ...]:
    """Returns the kernel modules that this host needs."""
    return (*MODULES, WIREGUARD_MODULE) if _uses_wireguard() else MODULES


def list_packages() -> tuple[str, ...]:
    return (*PACKAGES, WIREGUARD_PACKAGE) if _uses_wireguard() else PACKAGES


def _uses_wireguard() -> bool:
    return get_setting("backend") == "wireguard"


@role("Base", data_defaults=select_defaults(*http_proxy.SETTINGS, "backend"))
def base() -> None:
    """Prepares any machine: packages, kernel settings, users and the Python environment. It needs no other role."""
    wanted = get_artifacts().environment
    proxy = http_proxy.build_apt_files()
    files(name="The proxy of apt", wanted=proxy, unwanted=[] if proxy else [http_proxy.APT_FILE])
    packages(name="System packages", wanted=(f"python{wanted.python}", *list_packages()))
    raise_limits(name="Limits of the kernel")
    files(
        name="Kernel settings, users, the probe",
        wanted=[
            PROBE,
            AT_BOOT,
            File(
                "/etc/modules-load.d/k8sfromscratch.conf",
                "".join(f"{module}\n" for module in list_modules()),
                mode=PUBLIC,
            ),
            File(
                "/etc/sysctl.d/90-k8sfromscratch.conf",
                "".join(f"{key} = {value}\n" for key, value in list_sysctls().items()),
                mode=PUBLIC,
            ),
            File(
                "/etc/sysusers.d/k8sfromscratch.conf",
                "".join(f'u {user} - "Kubernetes component"\n' for user in USERS),
                mode=PUBLIC,
            ),
        ],
    )
    kernel(name="Load modules, apply settings")
    users(name="Users of the components", wanted=USERS)
    environment(name="Python environment", wanted=wanted, installed=read_installed(wanted))


@operation()
def kernel() -> Generator[Any, None, None]:
    """Loads the modules and applies the settings. pyinfra's operations run only for those that differ: `sysctl` needs a
    round trip for each setting, and `modprobe` knows neither built-in modules nor containers.
    """
    missing = host.get_fact(MissingModules, modules=list(list_modules()))
    present = host.get_fact(Sysctl, keys=list(list_sysctls()))
    differing = {key: value for key, value in list_sysctls().items() if str(present.get(key)) != value}
    for module in missing:
        announce("load", module, "kernel module")
    for key, value in differing.items():
        announce("set", key, f"to {value}")
    for module in missing:
        yield from server.modprobe._inner(module)
    for key, value in differing.items():
        yield from server.sysctl._inner(key, value)


@operation()
def users(wanted: Sequence[str]) -> Generator[str, None, None]:
    """Creates the users of /etc/sysusers.d. pyinfra's `server.user` reads all users of the machine for each of them,
    which took 500 ms of processor time on a lab machine. `MissingUsers` took 8 ms for all.
    """
    missing = host.get_fact(MissingUsers, users=list(wanted))
    for user in missing:
        announce("create", user, "user")
    if missing:
        yield "systemd-sysusers"
