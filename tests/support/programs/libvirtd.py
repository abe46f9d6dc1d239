"""Starts the libvirt daemon for tests if none is running."""

import grp
import os
import stat
import subprocess
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from k8sfromscratch.provisioning.providers.libvirt import image as vm_image
from k8sfromscratch.provisioning.providers.libvirt.box import DEBIAN
from k8sfromscratch.provisioning.providers.libvirt.kvm import is_kvm_working

START_TIMEOUT_S = 60
URI = "qemu:///system"
KVM = Path("/dev/kvm")
KVM_GROUP = "kvm"


def virsh(*words: str, check: bool = True) -> subprocess.CompletedProcess[str]:
    done = subprocess.run(
        ["virsh", "--connect", URI, *words],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    if check and done.returncode != 0:
        raise AssertionError(f"virsh {' '.join(words)} ended with {done.returncode}: {done.stderr}")
    return done


def driver() -> str:
    """Returns the driver of domains that work on this host: `kvm`, or `qemu` if KVM guests do not boot."""
    vm_image.ensure("", DEBIAN)  # the test guest needs a kernel
    return "kvm" if is_kvm_working() else "qemu"


def things(*prefixes: str) -> dict[str, set[str]]:
    """Returns the names of libvirt's objects that begin with one of the prefixes, and the volumes of these pools, by
    type. A test must leave them unchanged. Other tests and the host's user may change other objects meanwhile.
    """

    def list_names(*words: str) -> set[str]:
        return {name for name in virsh(*words, "--name").stdout.split() if name.startswith(prefixes)}

    active = list_names("pool-list")
    return {
        "domains": list_names("list", "--all"),
        "networks": list_names("net-list", "--all"),
        "pools": list_names("pool-list", "--all"),
        "volumes": {
            f"{pool}/{line.split()[0]}"
            for pool in active
            for line in virsh("vol-list", pool, "--details").stdout.splitlines()[2:]
            # The directories of other pools are in that of the pool `default`, which lists them as volumes.
            if line.split()[2:3] == ["file"]
        },
    }


@contextmanager
def running(directory: Path) -> Iterator[None]:
    """Runs `virtlogd` and `libvirtd` while the block runs, unless libvirt is already running."""
    if virsh("version", check=False).returncode == 0:
        yield
        return
    with ExitStack() as stack:
        stack.callback(remove_chains)
        stack.enter_context(_kvm_for_its_group())
        for daemon in ("virtlogd", "libvirtd"):
            stack.enter_context(_daemon(daemon, directory))
        answered = threading.Event()
        for _ in range(START_TIMEOUT_S * 2):
            if virsh("version", check=False).returncode == 0:
                break
            answered.wait(0.5)
        else:
            raise AssertionError(f"libvirtd does not respond:\n{(directory / 'libvirtd.log').read_text()[-2000:]}")
        yield


@contextmanager
def _kvm_for_its_group(device: Path = KVM) -> Iterator[None]:
    """Gives the group `kvm` access to the KVM device while the block runs. Without udev, only root has access.

    libvirt runs as root and finds KVM, but its QEMU runs as another user and does not. libvirt would then examine QEMU
    again at each step, which takes minutes for each machine.
    """
    try:
        before, group = device.stat(), grp.getgrnam(KVM_GROUP).gr_gid
    except (FileNotFoundError, KeyError):
        yield
        return
    if before.st_gid == group or before.st_mode & stat.S_IROTH:
        yield
        return
    os.chown(device, -1, group)
    device.chmod(stat.S_IMODE(before.st_mode) | stat.S_IRGRP | stat.S_IWGRP)
    try:
        yield
    finally:
        os.chown(device, -1, before.st_gid)
        device.chmod(stat.S_IMODE(before.st_mode))


def remove_chains() -> None:
    """Removes libvirtd's chains from iptables, which it leaves when it ends: first the jumps to them, then their rules,
    then the chains.
    """
    for program in ("iptables", "ip6tables"):
        for table in ("filter", "nat", "mangle"):
            listed = subprocess.run(
                [program, "-t", table, "-S"], capture_output=True, text=True, check=True
            ).stdout.splitlines()
            chains = [line.split()[1] for line in listed if line.startswith("-N LIBVIRT_")]
            jumps = [line.split()[1:] for line in listed if line.startswith("-A ") and line.split()[-1] in chains]
            steps = (
                [["-D", *jump] for jump in jumps]
                + [["-F", chain] for chain in chains]
                + [["-X", chain] for chain in chains]
            )
            for step in steps:
                subprocess.run([program, "-t", table, *step], check=True)


@contextmanager
def _daemon(name: str, directory: Path) -> Iterator[None]:
    """Runs a daemon while the block runs. It also ends if this process is killed. Otherwise the next run would use it
    as the host's own daemon and never stop it.
    """
    command = ["setpriv", "--pdeathsig", "TERM", name]
    with (
        (directory / f"{name}.log").open("w") as log,
        subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log) as process,
    ):
        try:
            yield
        finally:
            process.terminate()
            process.wait(30)
