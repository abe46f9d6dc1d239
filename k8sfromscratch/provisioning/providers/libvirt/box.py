"""Builds the node image as a virtual machine's disk and as a Vagrant box (`make box`).

In contrast to a container, a virtual machine needs a kernel, an initrd, DHCP, its own SSH host keys, and a user to log
in. The disk contains one ext4 file system without partitions or boot loader, created by `mke2fs -d`. QEMU starts the
kernel directly from separate files, so building needs neither mounts nor loop devices. A seed on the second disk
configures the machine (`seed`). Without a seed it uses DHCP.

The disk already contains the node bundle, our Python environment and the unpacked images, because installing them takes
an emulated machine minutes. The roles replace them if they deploy another version.

The box works without network access, with any driver of vagrant-libvirt. Its SSH key is inside the box and readable for
all users of the box, so use it only for machines on your own computer.
"""

import hashlib
import json
import os
import shutil
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from k8sfromscratch.linux.durable_files import new_directory
from k8sfromscratch.provisioning.artifacts import layers
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.artifacts.project import read_project
from k8sfromscratch.provisioning.long_steps import track
from k8sfromscratch.provisioning.paths import CACHE_DIR, PACKAGE
from k8sfromscratch.provisioning.providers import debian_root, image_store, node_image, seed
from k8sfromscratch.provisioning.providers.libvirt import emulation
from k8sfromscratch.provisioning.providers.libvirt.host import Host
from k8sfromscratch.provisioning.providers.libvirt.storage import Pool
from k8sfromscratch.provisioning.shell import run

PACKAGES = ("linux-image-cloud-amd64", "initramfs-tools", "udev", "sudo", "zstd", "e2fsprogs")
DEBIAN = "trixie"
PREFIX = "kfs-node-"
"""The start of the name of every box that this module builds."""

USER = "vagrant"
"""User with sudo and without a password, which Vagrant expects in a box."""

KEY_OPTIONS = ("-t", "rsa", "-b", "3072", "-m", "PEM")
"""Not ECDSA, because the net-ssh of Vagrant 2.3.4 cannot use such a key with OpenSSL 3."""

DISK_GB = 10
POOL = "default"
"""Storage pool that vagrant-libvirt uses by default."""
KERNEL_OPTIONS = "root=/dev/vda rw console=ttyS0 net.ifnames=0 quiet"
CONTENT = ("box.img", "vmlinuz", "initrd.img", "ssh_key")
BUILD_S = 600

FILES = {
    "/etc/sudoers.d/lab": f"{USER} ALL=(ALL) NOPASSWD: ALL\n",
    "/etc/fstab": "/dev/vda / ext4 defaults 0 1\n",
    # With the default identifier, a machine can get another address when Vagrant restarts its network, and Vagrant hangs.
    "/etc/systemd/network/80-dhcp.network": "[Match]\nName=eth*\n\n[Network]\nDHCP=yes\n\n[DHCPv4]\nClientIdentifier=mac\n",
    "/etc/ssh/sshd_config.d/box.conf": "HostKey /etc/ssh/ssh_host_ecdsa_key\n",
    "/etc/systemd/system/lab-seed.service": seed.SERVICE,
    "/etc/systemd/system/lab-scheduler.service": emulation.SCHEDULER_SERVICE,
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
    + node_image.BUILD_INITRD
    + rf"""
chroot "$1" systemctl --quiet enable lab-seed.service lab-host-keys.service lab-scheduler.service
# systemd would start these at each of a deployment's reloads.
mkdir -p "$1/etc/systemd/system-generators"
for name in getty gpt-auto hibernate-resume integritysetup run system-update veritysetup; do
    ln -s /dev/null "$1/etc/systemd/system-generators/systemd-$name-generator"
done
chroot "$1" useradd --create-home --shell /bin/bash {USER}
chroot "$1" chown -R {USER}: /home/{USER}
chmod 700 "$1/home/{USER}/.ssh"
chmod 440 "$1/etc/sudoers.d/lab"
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
    """A built box. `kernel` and `initrd` start `disk` (qcow2), and `key` gives access to the user USER."""

    name: str
    disk: Path
    kernel: Path
    initrd: Path
    key: Path


def get_kernel_options(driver: str) -> str:
    """Returns the command line of the box's kernel for a domain of libvirt with the driver `kvm` or `qemu`."""
    return KERNEL_OPTIONS if driver == "kvm" else f"{KERNEL_OPTIONS} {emulation.KERNEL_OPTIONS}"


def _hash(*inputs: object) -> str:
    return hashlib.sha256(json.dumps(inputs, sort_keys=True).encode()).hexdigest()[:12]


def _hash_system(debian: str) -> str:
    return _hash(
        debian, KEY_OPTIONS, debian_root.INSTALL, node_image.PACKAGES, node_image.FILES, PACKAGES, FILES, SETUP
    )


def name(debian: str = DEBIAN) -> str:
    """Returns the name of the box, which need not exist. It contains a hash of the content, because libvirt stores a
    box's disk under the box's name and never checks whether it has changed.
    """
    return PREFIX + _hash(
        _hash_system(debian), read_project().hash, read_project(PACKAGE / "images").hash, VAGRANTFILE, DISK_GB
    )


def ensure(debian: str = DEBIAN) -> Box:
    """Builds the box if it does not exist. Removes older ones of this release of Debian that no process uses."""
    box_name = name(debian)
    system = CACHE_DIR / "box" / f"{debian}-{_hash_system(debian)}"
    directory = CACHE_DIR / "box" / f"{debian}-{box_name}"
    with cache_lock("box"):
        if not system.exists():
            with new_directory(system) as fresh:
                _build_system(debian, fresh)
        if not directory.exists():
            with track("Building the disk of the virtual machines"), new_directory(directory) as fresh:
                _build_disk(system, fresh)
        layers.prune(directory.parent, (system, directory), f"{debian}-*")
        layers.hold([directory])
    return Box(box_name, *(directory / file for file in CONTENT))


def _build_system(debian: str, directory: Path) -> None:
    """Creates the part that does not depend on our code: the SSH key, and the file system in `root`."""
    key = directory / "ssh_key"
    run(["ssh-keygen", "-q", *KEY_OPTIONS, "-N", "", "-C", "box", "-f", key])
    files = {**node_image.FILES, **FILES, f"/home/{USER}/.ssh/authorized_keys": key.with_suffix(".pub").read_text()}
    node_image.make_root(debian, directory / "root", (*node_image.PACKAGES, *PACKAGES), files, SETUP)


def _build_disk(system: Path, directory: Path) -> None:
    # Imported here, because each command of Vagrant loads this module.
    from k8sfromscratch.provisioning.artifacts import build
    from k8sfromscratch.provisioning.artifacts.environment import list_machine_trees

    artifacts = build.ensure()
    root = directory / "root"
    raw = directory / "disk.raw"
    run(["cp", "--archive", "--link", system / "root", root], timeout_s=BUILD_S)
    for tree in list_machine_trees(artifacts.environment, is_master=True):
        # A user without root may have built the tree.
        run(["cp", "--archive", "--no-preserve=ownership", tree / "opt", root], timeout_s=BUILD_S)
    image_store.build(root / "var/lib/containerd", system / "root", artifacts)
    for file in ("vmlinuz", "initrd.img"):
        (found,) = (root / "boot").glob(f"{file}-*")
        shutil.copyfile(found, directory / file)
    shutil.copy(system / "ssh_key", directory)
    run(["mke2fs", "-q", "-t", "ext4", "-d", root, raw, f"{DISK_GB}G"], timeout_s=BUILD_S)
    shutil.rmtree(root)
    run(["qemu-img", "convert", "-O", "qcow2", raw, directory / "box.img"], timeout_s=BUILD_S)
    raw.unlink()
    (directory / "metadata.json").write_text(
        json.dumps({"provider": "libvirt", "format": "qcow2", "virtual_size": DISK_GB}) + "\n"
    )
    (directory / "Vagrantfile").write_text(VAGRANTFILE)


def add(variables: Mapping[str, str] = os.environ, debian: str = DEBIAN) -> str:
    """Builds the box and registers it in Vagrant. Returns its name."""
    box = ensure(debian)
    if box.name not in run(["vagrant", "box", "list"], env=variables).split():
        with tempfile.NamedTemporaryFile(suffix=".box", dir=box.disk.parent) as file:
            packing = ["tar", "-cf", file.name, "metadata.json", "Vagrantfile", *CONTENT]
            run(packing, cwd=box.disk.parent, timeout_s=BUILD_S)
            adding = ["vagrant", "box", "add", "--name", box.name, "--provider", "libvirt", file.name]
            run(adding, env=variables, timeout_s=BUILD_S)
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
