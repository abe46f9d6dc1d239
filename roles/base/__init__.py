"""Base role of all machines: kernel settings, users for the components, and the project's Python environment.

The environment is the venv /opt/k8sfromscratch. It is unpacked from the files that the control host has built
(`provisioning.artifacts.environment`), so the machine needs no network access. Two stamp files contain the hashes of its parts: the
dependencies, and the project's own package.
"""

from collections.abc import Generator, Sequence
from pathlib import Path
from typing import Any

from pyinfra.api.command import FileUploadCommand
from pyinfra.api.operation import operation
from pyinfra.context import host

from k8sfromscratch.provisioning.artifacts.environment import VENV, Environment
from k8sfromscratch.roles.lib.artifacts import get_artifacts
from k8sfromscratch.roles.lib.cluster import get_setting, node_of
from k8sfromscratch.roles.lib.commands import PUBLIC, File, Steps
from k8sfromscratch.roles.lib.facts import FirstLines, MissingModules, MissingPackages, MissingUsers
from k8sfromscratch.roles.lib.files import files
from k8sfromscratch.roles.lib.role import role, select_defaults
from k8sfromscratch.roles.lib.services import PROBE

PYTHON = f"{VENV}/bin/python"

PACKAGES = ("libstdc++6", "ca-certificates", "iproute2", "nftables", "iptables", "conntrack", "procps")
USERS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
APT_LOCK_S = 120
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


@role("Base", data_defaults=select_defaults("backend"))
def base() -> None:
    """Prepares any machine: packages, kernel settings, users and the Python environment. It needs no other role."""
    wanted = get_artifacts().environment
    packages(name="System packages", wanted=(f"python{wanted.python}", *list_packages()))
    files(
        name="Kernel settings, users, the probe",
        wanted=[
            PROBE,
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
    environment(name="Python environment", wanted=wanted)


@operation()
def packages(wanted: Sequence[str]) -> Generator[Steps, None, None]:
    missing = host.get_fact(MissingPackages, packages=list(wanted))
    if missing:
        # Waits for the lock, because another program or an interrupted deployment may still be installing packages.
        install = (
            f"DEBIAN_FRONTEND=noninteractive apt-get -qq -o DPkg::Lock::Timeout={APT_LOCK_S} install"
            f" --no-install-recommends -y {' '.join(missing)}"
        )
        yield Steps("apt-get -qq update", install)


@operation()
def kernel() -> Generator[Steps, None, None]:
    commands = []
    missing = host.get_fact(MissingModules, modules=list(list_modules()))
    if missing:
        commands.append(f"modprobe --all {' '.join(missing)}")
    wanted = list_sysctls()
    paths = {key: "/proc/sys/" + key.replace(".", "/") for key in wanted}
    present = host.get_fact(FirstLines, paths=list(paths.values()))
    commands += [
        f"sysctl --quiet --write {key}={value}" for key, value in wanted.items() if present.get(paths[key]) != value
    ]
    if commands:
        yield Steps(*commands)


@operation()
def users(wanted: Sequence[str]) -> Generator[str, None, None]:
    if host.get_fact(MissingUsers, users=list(wanted)):
        yield "systemd-sysusers"


@operation()
def environment(wanted: Environment) -> Generator[Any, None, None]:
    """Unpacks the parts that have changed. The stamps are written last, so that an interrupted installation is
    repeated.
    """
    stamps = {"dependencies": f"{VENV}/dependencies.stamp", "project": f"{VENV}/project.stamp"}
    present = host.get_fact(FirstLines, paths=list(stamps.values()))
    new_dependencies = present.get(stamps["dependencies"]) != wanted.dependencies_hash
    if new_dependencies:
        fresh = f"rm -rf {VENV} && {wanted.interpreter} -m venv --without-pip {VENV}"
        stamp = f"echo {wanted.dependencies_hash} > {stamps['dependencies']}"
        yield from _unpack(wanted.dependencies, wanted, wanted.site, before=fresh, after=stamp)
    if new_dependencies or present.get(stamps["project"]) != wanted.project_hash:
        remove_project = f"rm -rf {wanted.site}/k8sfromscratch {wanted.site}/k8sfromscratch-*"
        stamp = f"echo {wanted.project_hash} > {stamps['project']}"
        yield from _unpack(wanted.project, wanted, f"{wanted.site}/k8sfromscratch", before=remove_project, after=stamp)


def _unpack(archive: Path, wanted: Environment, part: str, *, before: str, after: str) -> Generator[Any, None, None]:
    upload_path = f"/var/tmp/{archive.name}"
    yield FileUploadCommand(str(archive), upload_path)
    compiling = [] if wanted.compiled else [f"{PYTHON} -m compileall -q -j 0 {part}"]
    yield Steps(before, f"tar -xzf {upload_path} -C {wanted.site} && rm {upload_path}", *compiling, after)
