"""Builds the root file system of all machines: Debian with systemd and SSH, and some programs for debugging.

The build needs no package manager on this host (`debian_root`).

The image is cached under a hash of its recipe (the packages and files below), so it is built again only if the recipe
changes. It contains no part of the cluster: the roles install that, as on any other machine.
"""

import hashlib
import json
import platform
import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path

from k8sfromscratch.linux.durable_files import new_directory
from k8sfromscratch.machine_tool.layout import PYTHON, RUNTIME, SYSTEM
from k8sfromscratch.provisioning.artifacts import layers
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.errors import MissingTool
from k8sfromscratch.provisioning.long_steps import track
from k8sfromscratch.provisioning.paths import CACHE_DIR
from k8sfromscratch.provisioning.providers import debian_root, seed
from k8sfromscratch.provisioning.shell import require_root

PACKAGES = (
    *("systemd", "systemd-sysv", "dbus", "openssh-server", "kmod"),
    *("ca-certificates", "procps", "iproute2", "iputils-ping", "tcpdump"),
)
"""A cluster needs only those of the first line."""
DOCKER_PACKAGES = {"bookworm": ("docker.io",), "trixie": ("docker.io", "docker-cli")}
"""The packages for `runtime: docker`, by release."""
COMMANDS = (
    f"{PYTHON}3",
    *(f"{RUNTIME}/bin/{name}" for name in ("ctr", "crun")),
    *(f"{SYSTEM}/bin/{name}" for name in ("conntrack", "wg")),
    *(f"{SYSTEM}/fallback/{name}" for name in ("nft", "iptables", "iptables-save", "ip6tables", "ip6tables-save")),
)
"""Programs of the node bundle that a user who logs in finds in PATH."""

FILES = {
    "/etc/ssh/sshd_config.d/lab.conf": "PasswordAuthentication no\nUseDNS no\nHostKey /etc/ssh/ssh_host_ed25519_key\n",
    # nspawn mounts the v1 controllers read-only, but containerd and runc must create cgroups in them.
    "/usr/local/sbin/lab-writable-cgroups": """#!/bin/sh
set -e
mount -o remount,rw,bind /sys/fs/cgroup
for mount in $(awk '$3 ~ /^cgroup/ && $4 ~ /^ro/ { print $2 }' /proc/self/mounts); do
    mount -o remount,rw,bind "$mount"
done
# nspawn builds /sys from a few directories. Cilium and Calico need this one, too.
if [ ! -d /sys/fs/bpf ] && grep -qw bpf /proc/filesystems; then
    mount -o remount,rw /sys
    mkdir /sys/fs/bpf
    mount -o remount,ro /sys
    mount -t bpf bpf /sys/fs/bpf
fi
""",
    "/etc/systemd/system/lab-writable-cgroups.service": """[Unit]
Description=Make the cgroup hierarchies writable
DefaultDependencies=no
Before=sysinit.target
ConditionVirtualization=container

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/local/sbin/lab-writable-cgroups

[Install]
WantedBy=sysinit.target
""",
}

SETUP = r"""
set -e
chmod 755 "$1/usr/local/sbin/lab-writable-cgroups"
chroot "$1" systemctl --quiet enable systemd-networkd.service lab-writable-cgroups.service
# The runtime role starts Docker after configuring it.
if test -e "$1/usr/sbin/dockerd"; then chroot "$1" systemctl --quiet disable containerd.service docker.service docker.socket; fi
for program in COMMANDS; do [ -e "$1/usr/sbin/${program##*/}" ] || ln -s $program "$1/usr/local/bin"; done
chroot "$1" systemctl --quiet mask getty.target console-getty.service apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer \
    e2scrub_all.timer e2scrub_reap.service fstrim.timer systemd-networkd-wait-online.service
# Each machine has its own.
rm -f "$1"/etc/ssh/ssh_host_* "$1/etc/machine-id" "$1/etc/hostname"
rm -rf "$1"/usr/share/doc/* "$1"/usr/share/man/* "$1"/usr/share/locale/*
""".replace("COMMANDS", " ".join(COMMANDS))

LOOP_DEVICES = 128
"""The host's kernel assigns their numbers, and a desktop with snaps already uses about 40."""
CONTAINER_FILES = {
    **FILES,
    # A container has no udev. Privileged pods get the devices that their machine has.
    "/etc/tmpfiles.d/lab-devices.conf": "c /dev/fuse 0666 - - - 10:229\nc /dev/loop-control 0660 - disk - 10:237\n"
    + "".join(f"b /dev/loop{number} 0660 - disk - 7:{number}\n" for number in range(LOOP_DEVICES)),
}
UNUSED_UNITS = (
    # systemd delays all mounts for a second after several changes, and only then finds that a container skips these.
    *("sys-fs-fuse-connections.mount", "sys-kernel-config.mount"),
    # The kernel, with its modules and its command line, belongs to the host.
    *("modprobe@.service", "systemd-modules-load.service", "systemd-network-generator.service"),
    # A container has no fstab and no DHCP server, and a later unit creates its devices.
    "systemd-remount-fs.service",
    "systemd-networkd-persistent-storage.service",
    "systemd-tmpfiles-setup-dev-early.service",
)
UNUSED_GENERATORS = ("debug", "getty", "gpt-auto", "hibernate-resume", "run", "ssh", "system-update", "tpm2")
"""They concern the hardware or the kernel's command line. Each unit and generator delays each boot of a container."""
INSTALL = f"""{debian_root.INSTALL}set -- /
{SETUP}
systemctl --quiet mask {" ".join(UNUSED_UNITS)}
mkdir -p /etc/systemd/system-generators
for name in {" ".join(UNUSED_GENERATORS)}; do ln -s /dev/null /etc/systemd/system-generators/systemd-$name-generator; done
"""
BUILDING = "Building the image of the machines"

BUILD_INITRD = r"""
echo MODULES=list >"$1/etc/initramfs-tools/conf.d/lab"
printf '%s\n' virtio_pci virtio_blk ext4 >>"$1/etc/initramfs-tools/modules"
chroot "$1" update-initramfs -c -k "$(ls "$1/lib/modules")"
"""
"""With the drivers of all disks, an initrd takes much longer to build and to unpack."""


def list_packages(debian: str, runtime: str) -> tuple[str, ...]:
    return (*PACKAGES, *DOCKER_PACKAGES[debian]) if runtime == "docker" else PACKAGES


def recipe_hash(debian: str, runtime: str) -> str:
    packages = (*debian_root.CHOICES[debian], *list_packages(debian, runtime))
    recipe = json.dumps([debian, packages, CONTAINER_FILES, INSTALL], sort_keys=True)
    return hashlib.sha256(recipe.encode()).hexdigest()[:16]


def path(debian: str, runtime: str) -> Path:
    """Returns the path of the image, which may not exist yet."""
    return CACHE_DIR / "node-image" / recipe_hash(debian, runtime)


def ensure(debian: str, runtime: str) -> Path:
    """Builds the image if it does not exist. Removes images with older recipes that no machine uses."""
    image = path(debian, runtime)
    with cache_lock("node-image"):
        if not image.exists():
            with new_directory(image) as building:
                _install(debian, building, list_packages(debian, runtime), CONTAINER_FILES, INSTALL)
            current = [path(release, other) for release in DOCKER_PACKAGES for other in ("containerd", "docker")]
            layers.prune(image.parent, current)
        layers.hold([image])  # no machine protects it before its creation
    return image


def name_architecture(processor: str) -> str:
    """Returns Debian's name for the output of `uname -m`. Raises MissingTool if machines cannot have this processor."""
    from k8sfromscratch.provisioning.artifacts.wheelhouse import ARCHITECTURES  # loads slowly

    if processor in ARCHITECTURES.values():
        return processor
    if processor not in ARCHITECTURES:
        raise MissingTool(f"the processor is {processor}, but machines need one of {', '.join(ARCHITECTURES)}")
    return ARCHITECTURES[processor]


def make_root(
    debian: str, root: Path, packages: Sequence[str], files: Mapping[str, str], setup: str, architecture: str = ""
) -> None:
    """Creates a Debian root file system with these packages and files. The shell script `setup` runs at the end with
    the root as its argument. Another `architecture` than that of this host needs qemu-user. A kernel gets its initrd
    only from BUILD_INITRD.
    """
    script = f"export INITRD=No QEMU_CPU=cortex-a72\n{debian_root.INSTALL}set -- /\n{setup}"
    # A machine that has no seed, such as Vagrant's, keeps these name servers.
    _install(debian, root, packages, {"/etc/resolv.conf": seed.host_name_servers(), **files}, script, architecture)


def _install(
    debian: str, root: Path, packages: Sequence[str], files: Mapping[str, str], script: str, architecture: str = ""
) -> None:
    require_root("building the image of the machines")
    shutil.rmtree(root, ignore_errors=True)
    with track(BUILDING):
        bootstrap = debian_root.download(debian, architecture or name_architecture(platform.machine()), packages, files)
        debian_root.install_in_chroot(bootstrap, root, script)
