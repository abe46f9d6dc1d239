"""Removes everything that the other roles have installed: `pyinfra INVENTORY k8sfromscratch.roles.reset.reset`.

    first deployment ─► `remember` saves what the machine had ─► … ─► `reset` removes the rest, and restores it

Both are shell scripts, because a machine may have no Python before the first role and after the last step. They get
the tables below as variables. A role that writes to a new place adds it here. The record is removed last, so an
interrupted reset continues. A machine of an earlier release has no record: it keeps its packages and kernel settings.
"""

import shlex
from collections.abc import Generator
from pathlib import Path

from pyinfra import logger
from pyinfra.api import DeployError, FunctionCommand, Host, StringCommand, operation
from pyinfra.context import ctx_host, host

from k8sfromscratch.provisioning.notices import notify
from k8sfromscratch.roles.base import PACKAGES, SYSCTLS, SYSCTLS_IPV6, USERS, WIREGUARD_PACKAGE
from k8sfromscratch.roles.base.limits import RAISED
from k8sfromscratch.roles.lib.facts import CommandSucceeds
from k8sfromscratch.roles.lib.lock import hold_lock
from k8sfromscratch.roles.lib.plan import announce
from k8sfromscratch.roles.lib.remote import StepFailed, run_on
from k8sfromscratch.roles.lib.role import role, select_defaults
from k8sfromscratch.roles.pki import REMOTE
from k8sfromscratch.roles.preflight.requirements import NO_SUDO
from k8sfromscratch.roles.runtime import CONTAINERD_PACKAGES
from k8sfromscratch.roles.runtime.docker import PACKAGES as DOCKER_PACKAGES

RECORD = "/var/lib/original-before-k8sfromscratch"
VOLUMES = "/var/lib/k8sfromscratch/volumes"
TIMEOUT_S = 900
"""Most of the time is apt's, which may wait for another program's lock."""

TABLES = {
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
        "/etc/cni/net.d/10-flannel.conflist",
        "/var/tmp/dependencies-*-????????????????.tar.gz",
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
        "/etc/systemd/system/timers.target.wants",
        "/usr/local/lib",
        "/opt",
    ),
    # Shell patterns. A package is removed only if the machine did not have it, and no other package needs it.
    "PACKAGES": (
        *PACKAGES,
        WIREGUARD_PACKAGE,
        *CONTAINERD_PACKAGES,
        *DOCKER_PACKAGES,
        *("docker-cli", "docker-registry", "python3.[0-9][0-9]"),
    ),
    "USERS": USERS,
    "SYSCTLS": (*SYSCTLS, *SYSCTLS_IPV6),
    "LINKS": ("cni0", "flannel.1", "flannel-v6.1", "flannel-wg", "flannel-wg-v6"),
    "NFT_TABLES": ("kube-proxy", "network-policies", "flannel-ipv4", "flannel-ipv6"),
}


def build_script(*names: str, keeps_volumes: bool = False) -> str:
    """Returns the scripts of this folder with their variables, for the standard input of `sh`."""
    variables = {name: " ".join(words) for name, words in TABLES.items()}
    variables |= {"RECORD": RECORD, "RAISED": RAISED, "KEPT": VOLUMES if keeps_volumes else ""}
    assignments = "".join(f"{name}={shlex.quote(value)}\n" for name, value in variables.items())
    text = "".join(Path(__file__).with_name(f"{name}.sh").read_text() for name in ("remember", *names))
    # In braces, the shell reads the whole script before any program can read the standard input.
    return f"{{\n{assignments}{text}\n{'reset' if names else 'remember'}\n}} </dev/null\n"


@role("Base")
def remember() -> None:
    """Saves the state that `reset` restores. It must run before the first role that changes the machine."""
    _save_state(name="Remember the original state")


@operation()
def _save_state() -> Generator[StringCommand, None, None]:
    if not host.get_fact(CommandSucceeds, check=f"test -d {RECORD}"):
        announce("create", RECORD, "the original state, for `destroy`")
        yield StringCommand("sh", _stdin=build_script())


def reset_machine(machine: Host, *, keeps_volumes: bool = False) -> None:
    """Removes our software, its data and its pods from a connected machine. Raises StepFailed.

    With `keeps_volumes`, the files of local persistent volumes remain.
    """
    script = build_script("network", "reset", keeps_volumes=keeps_volumes)
    for line in run_on(machine, "sh", stdin=script, timeout_s=TIMEOUT_S).stdout.splitlines():
        if line.startswith("kept: "):
            notify(f"{machine.data.get('node_name') or machine.name} keeps {line.removeprefix('kept: ')}")


@role("Reset", data_defaults=select_defaults("cluster_name", "pki_directory"))
def reset() -> None:
    """Resets all machines. It changes none of them if one belongs to another cluster, or if root's commands fail."""
    hold_lock()
    _check_owner()
    _reset(name="Remove the cluster")


def _check_owner() -> None:
    """Raises DeployError. If the keys on this host were lost, only the cluster's name can show the owner."""
    name = host.data.node_name
    read = f'[ "$(id -u)" = 0 ] && {{ cat {REMOTE}/ca.crt; grep -h ^current-context: /etc/kubernetes/kubelet.kubeconfig; true; }}'
    found = run_on(ctx_host.get(), read, timeout_s=60, check=False)
    if not found.succeeded:
        raise DeployError(f"{name}: {NO_SUDO}")
    authorities, _, context = found.stdout.partition("current-context:")
    own_file = Path(host.data.pki_directory, "ca.crt")
    if own_file.exists() and authorities.strip():
        if not _split_certificates(own_file.read_text()) & _split_certificates(authorities):
            raise DeployError(
                f"{name} has the certificate authority of another cluster than {own_file.parent}, so no machine is"
                " reset: remove the machine from the file. If these keys are outdated, move their directory away"
            )
    elif context and (cluster := context.strip().rpartition("@")[2]) != host.data.cluster_name:
        raise DeployError(
            f"{name} belongs to the cluster {cluster}, and not to {host.data.cluster_name}, so no machine is reset:"
            " correct the cluster's name, or remove the machine from the file"
        )


def _split_certificates(bundle: str) -> set[str]:
    """During a rotation, a file contains two certificates."""
    return set("".join(bundle.split()).split("-----ENDCERTIFICATE-----")) - {""}


@operation()
def _reset() -> Generator[FunctionCommand, None, None]:
    def call(state: object, host: Host) -> bool:
        try:
            reset_machine(host)
        except StepFailed as error:
            logger.error(str(error))
            return False
        return True

    announce("delete", "the cluster's software, pods and data")
    yield FunctionCommand(call, (), {})
