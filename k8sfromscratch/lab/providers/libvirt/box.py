"""Builds the node image as a virtual machine's disk and as a Vagrant box (`make box`).

In contrast to a container, a virtual machine needs a kernel, an initrd, DHCP, its own SSH host keys, and a user to log
in. The disk contains one ext4 file system without partitions or boot loader, created by `mke2fs -d`. QEMU starts the
kernel directly from separate files, so building needs neither mounts nor loop devices. A seed on the second disk
configures the machine (`seed`). Without a seed it uses DHCP.

The box works without network access, with any driver of vagrant-libvirt. Its SSH key is inside the box and readable for
all users of the box, so use it only for machines on your own computer.
"""

import hashlib
import json
import os
import shutil
import sys
import tarfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from k8sfromscratch.component_base.interrupts import raise_on_signals
from k8sfromscratch.lab import node_image, seed
from k8sfromscratch.lab.command import run_command
from k8sfromscratch.lab.providers.libvirt.host import Host
from k8sfromscratch.lab.providers.libvirt.storage import Pool
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.paths import CACHE_DIR
from k8sfromscratch.provisioning.shell import run

PACKAGES = ("linux-image-cloud-amd64", "initramfs-tools", "udev", "sudo")
DEBIAN = "bookworm"
PREFIX = "kfs-node-"
"""The start of the name of every box that this module builds."""

USER = "vagrant"
"""User with sudo and without a password, which Vagrant expects in a box."""

KEY_OPTIONS = ("-t", "rsa", "-b", "3072", "-m", "PEM")
"""Not ECDSA, because the net-ssh of Vagrant 2.3.4 cannot use such a key with OpenSSL 3."""

DISK_GB = 10
POOL = "default"
"""Storage pool that vagrant-libvirt uses by default."""
KERNEL_OPTIONS = "root=/dev/vda rw console=ttyS0 net.ifnames=0"
EMULATED_OPTIONS = "norandmaps highres=off tsc=reliable mitigations=off"
"""Make an emulated machine faster. The figures are those of QEMU 7.2.

`norandmaps` loads programs at fixed addresses, so that QEMU reuses their translated code: a small program starts four times
as fast. `highres=off` rounds timers up to the kernel's tick. Programs in Go wake a thread every 20 µs while system calls are
slow, which is always here: containerd then unpacks an image in 91 s instead of 152 s. `tsc=reliable` keeps the
kernel from changing to a slower clock when the host is busy. `mitigations=off` omits the defenses against speculative execution.
"""

FILES = {
    "/etc/sudoers.d/lab": f"{USER} ALL=(ALL) NOPASSWD: ALL\n",
    "/etc/fstab": "/dev/vda / ext4 defaults 0 1\n",
    "/etc/systemd/network/80-dhcp.network": "[Match]\nName=eth*\n\n[Network]\nDHCP=yes\n",
    "/etc/ssh/sshd_config.d/box.conf": "HostKey /etc/ssh/ssh_host_ecdsa_key\n",
    "/etc/systemd/system/lab-seed.service": seed.SERVICE,
    "/etc/systemd/system/lab-host-keys.service": """[Unit]
Description=Make the SSH host keys of this machine
Before=ssh.service

[Service]
Type=oneshot
RemainAfterExit=yes
# Only missing keys are created: the seed may contain one.
ExecStart=sh -c 'for kind in ed25519 ecdsa; do file=/etc/ssh/ssh_host_$${kind}_key; [ -e "$$file" ] || ssh-keygen -q -N "" -t "$$kind" -f "$$file"; done'

[Install]
WantedBy=multi-user.target
""",
}

SETUP = (
    node_image.SETUP
    + rf"""
chroot "$1" systemctl --quiet enable lab-seed.service lab-host-keys.service
chroot "$1" useradd --create-home --shell /bin/bash {USER}
# An empty file: each machine creates its own ID, and the first boot does not enable all services again.
: >"$1/etc/machine-id"
echo localhost >"$1/etc/hostname"
printf '127.0.0.1 localhost\n127.0.1.1 box\n' >"$1/etc/hosts"
"""
)

# libvirt runs QEMU as another user, which must be able to read these files.
VAGRANTFILE = f"""Vagrant.configure("2") do |config|
  config.ssh.username = "{USER}"
  config.ssh.private_key_path = File.expand_path("ssh_key", __dir__)
  config.ssh.insert_key = false
  config.vm.provider :libvirt do |libvirt|
    libvirt.kernel = File.expand_path("vmlinuz", __dir__)
    libvirt.initrd = File.expand_path("initrd.img", __dir__)
    libvirt.cmd_line = "{KERNEL_OPTIONS}"
    libvirt.disk_bus = "virtio"
  end
end
"""


@dataclass(frozen=True)
class Box:
    """A built box. `kernel` and `initrd` start `disk` (qcow2), and `key` gives access to the user USER. `vagrant_box`
    contains all of them.
    """

    name: str
    disk: Path
    kernel: Path
    initrd: Path
    key: Path
    vagrant_box: Path


def get_kernel_options(driver: str) -> str:
    """Returns the command line of the box's kernel for a domain of libvirt with the driver `kvm` or `qemu`.

    Emulated machines get EMULATED_OPTIONS.
    """
    return KERNEL_OPTIONS if driver == "kvm" else f"{KERNEL_OPTIONS} {EMULATED_OPTIONS}"


def name(debian: str = DEBIAN) -> str:
    """Returns the name of the box, which need not exist. It contains a hash of the recipe, because libvirt stores a
    box's disk under the box's name and never checks whether it has changed.
    """
    recipe = json.dumps(
        [debian, KEY_OPTIONS, node_image.PACKAGES, node_image.FILES, PACKAGES, FILES, SETUP, VAGRANTFILE, DISK_GB],
        sort_keys=True,
    )
    return f"{PREFIX}{hashlib.sha256(recipe.encode()).hexdigest()[:12]}"


def ensure(debian: str = DEBIAN) -> Box:
    """Builds the box if it does not exist. Removes boxes with older recipes."""
    box_name = name(debian)
    digest = box_name.rpartition("-")[2]
    directory = CACHE_DIR / "box" / digest
    with cache_lock("box"):
        if not directory.exists():
            building = directory.with_suffix(".building")
            shutil.rmtree(building, ignore_errors=True)
            building.mkdir(parents=True)
            _build(debian, building)
            building.rename(directory)
            for other in directory.parent.iterdir():
                if other != directory:
                    shutil.rmtree(other)
    return Box(
        box_name,
        directory / "box.img",
        directory / "vmlinuz",
        directory / "initrd.img",
        directory / "ssh_key",
        directory / "node.box",
    )


def _build(debian: str, directory: Path) -> None:
    key = directory / "ssh_key"
    run(["ssh-keygen", "-q", *KEY_OPTIONS, "-N", "", "-C", "box", "-f", key])
    authorized = f"/home/{USER}/.ssh/authorized_keys"
    owner = (
        f'chroot "$1" chown -R {USER}: /home/{USER} && chmod 700 "$1/home/{USER}/.ssh" && chmod 440'
        ' "$1/etc/sudoers.d/lab"\n'
    )
    root = directory / "root"
    files = {**node_image.FILES, **FILES, authorized: key.with_suffix(".pub").read_text()}
    node_image.make_root(debian, root, (*node_image.PACKAGES, *PACKAGES), files, SETUP + owner)
    for wanted, pattern in (("vmlinuz", "vmlinuz-*"), ("initrd.img", "initrd.img-*")):
        (found,) = (root / "boot").glob(pattern)
        shutil.copyfile(found, directory / wanted)
    raw = directory / "disk.raw"
    run(["mke2fs", "-q", "-t", "ext4", "-d", root, raw, f"{DISK_GB}G"], timeout_s=300)
    shutil.rmtree(root)
    run(["qemu-img", "convert", "-O", "qcow2", raw, directory / "box.img"], timeout_s=300)
    raw.unlink()
    (directory / "metadata.json").write_text(
        json.dumps({"provider": "libvirt", "format": "qcow2", "virtual_size": DISK_GB}) + "\n"
    )
    (directory / "Vagrantfile").write_text(VAGRANTFILE)
    with tarfile.open(directory / "node.box", "w") as tar:
        for name in ("metadata.json", "Vagrantfile", "box.img", "vmlinuz", "initrd.img", "ssh_key"):
            tar.add(directory / name, arcname=name)


def add() -> str:
    """Builds the box and registers it in Vagrant. Returns its name."""
    box = ensure()
    if box.name not in run(["vagrant", "box", "list"]).split():
        run(["vagrant", "box", "add", "--name", box.name, "--provider", "libvirt", box.vagrant_box], timeout_s=600)
    return box.name


def remove() -> None:
    """Removes all our boxes from Vagrant, and their disks from libvirt, where vagrant-libvirt keeps them for further
    machines.

    Remove the machines first, because their disks are layers over these.
    """
    pool = Pool(Host(os.environ.get("LIBVIRT_DEFAULT_URI", "qemu:///system")), POOL)
    for line in run(["vagrant", "box", "list"]).splitlines():
        if line.startswith(PREFIX):
            run(["vagrant", "box", "remove", "--force", "--all", line.split()[0]])
    for volume in pool.list_volumes():
        if volume.startswith(PREFIX):
            pool.remove_volume(volume)


def _run(argv: Sequence[str]) -> int:
    match list(argv):
        case []:
            print(f"LAB_BOX={add()}")
        case ["remove"]:
            remove()
        case _:
            print("usage: python -m k8sfromscratch.lab.providers.libvirt.box [remove]", file=sys.stderr)
            return 2
    return 0


def main(argv: Sequence[str]) -> int:
    return run_command(lambda: _run(argv), CACHE_DIR)


if __name__ == "__main__":
    raise_on_signals()
    sys.exit(main(sys.argv[1:]))
