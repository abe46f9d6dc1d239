"""Builds the disk of an ordinary host for labs: Debian 13 with its stock kernel, systemd, cgroup v2 and firewalld.

It has a checkout with a Python environment and a filled cache, because an emulated processor needs an hour to build
them. It lacks systemd-nspawn, and loads no module for containers.
"""

import os
import shutil
from pathlib import Path

from k8sfromscratch.provisioning.artifacts import build
from k8sfromscratch.provisioning.paths import CACHE_DIR, ROOT
from k8sfromscratch.provisioning.providers import image_store, node_image
from k8sfromscratch.provisioning.providers.libvirt import box
from k8sfromscratch.provisioning.shell import run, run_alone
from tests.support.clean_root import DOWNLOAD_FILES, ENTER, PATH, copy_download_settings

CHECKOUT = "/root/checkout"
PACKAGES = (
    *("linux-image-amd64", "initramfs-tools", "zstd", "udev", "kmod", "systemd", "systemd-sysv", "dbus", "firewalld"),
    *("openssh-server", "sudo", "ca-certificates", "e2fsprogs", "iproute2", "make", "python3", "python3-venv"),
)
FILES = {name: box.FILES[name] for name in ("/etc/sudoers.d/lab", "/etc/fstab", "/etc/systemd/network/80-dhcp.network")}
SETUP = f"""{node_image.BUILD_INITRD}
systemctl --quiet enable systemd-networkd.service
systemctl --quiet mask apt-daily.timer apt-daily-upgrade.timer
useradd --create-home {box.USER} && chown -R {box.USER}: /home/{box.USER}
echo localhost >/etc/hostname
"""
CACHED = (
    *("containerd", "debian", "disks", "environment", "images"),
    *("node-bundle", "node-image", "python", "shipped", "wheelhouse"),
)
BUILD_S = 1200


def build_disk(directory: Path) -> box.Box:
    root, key = directory / "root", directory / "ssh_key"
    run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key])
    files = {**FILES, f"/home/{box.USER}/.ssh/authorized_keys": key.with_suffix(".pub").read_text()}
    node_image.make_root("trixie", root, PACKAGES, files, SETUP)
    _add_checkout(root)
    _fill_cache(root / CHECKOUT.lstrip("/") / ".cache")
    shutil.copy(str(shutil.which("kubectl")), root / "usr/local/bin")
    made = box.Box("host", directory / "host.qcow2", directory / "vmlinuz", directory / "initrd.img", key)
    for file in (made.kernel, made.initrd):
        (found,) = (root / "boot").glob(f"{file.name}-*")
        shutil.copy(found, file)
    run(["mke2fs", "-q", "-t", "ext4", "-d", root, directory / "raw", "40G"], timeout_s=BUILD_S)
    shutil.rmtree(root)
    run(["qemu-img", "convert", "-O", "qcow2", directory / "raw", made.disk], timeout_s=BUILD_S)
    (directory / "raw").unlink()
    return made


def _add_checkout(root: Path) -> None:
    checkout = root / CHECKOUT.lstrip("/")
    checkout.mkdir()
    files = run(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], cwd=ROOT)
    run(["xargs", "-0", "cp", "--archive", "--parents", "--target-directory", checkout], stdin=files, cwd=ROOT)
    for file in filter(os.path.exists, DOWNLOAD_FILES):
        shutil.copy(file, root / file.lstrip("/"))
    variables = {**copy_download_settings(root), "PATH": PATH, "HOME": "/root"}
    install = ("make", "--directory", CHECKOUT, "tools", "LAB_PROVIDER=docker")  # needs no system package
    run_alone(["sh", "-ec", ENTER, root, *install], env=variables, timeout_s=BUILD_S)


def _fill_cache(cache: Path) -> None:
    image_store.ensure(node_image.ensure("trixie", "containerd"), build.ensure(is_lab=True))
    cache.mkdir(exist_ok=True)
    folders = [CACHE_DIR / name for name in CACHED if (CACHE_DIR / name).exists()]
    run(["cp", "--archive", *folders, cache], timeout_s=BUILD_S)
