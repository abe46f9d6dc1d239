"""Builds cloud images from Debian's packages, because published ones are not available everywhere.

Each has partitions, GRUB and the cloud kernel, but no part of a cluster. Those for amd64 boot with BIOS and UEFI. Unlike published
ones, their kernels have the options that make an emulated processor faster.
"""

import hashlib
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

from k8sfromscratch.linux.durable_files import new_file
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.paths import CACHE_DIR
from k8sfromscratch.provisioning.providers import node_image
from k8sfromscratch.provisioning.providers.libvirt import emulation
from k8sfromscratch.provisioning.shell import run

DISK_MB, ROOT_AT_MB = 3072, 33
PACKAGES = (
    *("systemd", "systemd-sysv", "dbus", "udev", "openssh-server", "ca-certificates", "iproute2"),
    *("initramfs-tools", "zstd", "fdisk", "grub-common"),
)
PLATFORMS = {
    "amd64": (("grub-pc-bin", "grub-efi-amd64-bin"), "x86_64-efi", "BOOTX64.EFI", "ttyS0"),
    "arm64": (("grub-efi-arm64-bin",), "arm64-efi", "BOOTAA64.EFI", "ttyAMA0"),
}
"""GRUB's packages, its target, the file that UEFI starts, and the serial console."""
CLOUD_FILES = {"/etc/cloud/cloud.cfg.d/90_datasources.cfg": "datasource_list: [NoCloud, None]\n"}
CLOUD_SETUP = """
chroot . systemctl --quiet enable systemd-networkd.service
rm -f etc/ssh/ssh_host_*
"""
SETUP = r"""
set -e
{initrd}
cd "$1"
echo '/dev/vda2 / ext4 defaults 0 1' >etc/fstab
mkdir -p boot/grub boot/efi/EFI/BOOT
cat >boot/grub/grub.cfg <<END
linux /$(ls boot/vmlinuz-*) root=/dev/vda2 rw console={console} net.ifnames=0 {options}
initrd /$(ls boot/initrd*)
boot
END
grub() {{ chroot . grub-mkimage -p '(,msdos2)/boot/grub' part_msdos ext2 linux normal "$@"; }}
grub -O {target} -o /boot/efi/EFI/BOOT/{loader}
[ ! -d usr/lib/grub/i386-pc ] || grub -O i386-pc -o /boot/core.img biosdisk
: >etc/machine-id
"""
BINFMT = Path("/proc/sys/fs/binfmt_misc")


def ensure_cloud_image(architecture: str) -> Path:
    return _ensure(architecture, ("cloud-init", "cloud-guest-utils", "apparmor"), CLOUD_FILES, CLOUD_SETUP)


def _ensure(architecture: str, more_packages: Sequence[str], files: Mapping[str, str], more_setup: str) -> Path:
    """Returns an image, which stays in the cache."""
    grub, target, loader, console = PLATFORMS[architecture]
    packages = (*PACKAGES, *more_packages, *grub, f"linux-image-cloud-{architecture}")
    setup = (
        SETUP.format(
            initrd=node_image.BUILD_INITRD,
            target=target,
            loader=loader,
            console=console,
            options=emulation.KERNEL_OPTIONS,
        )
        + more_setup
    )
    recipe = hashlib.sha256(repr((packages, files, setup)).encode()).hexdigest()[:12]
    image = CACHE_DIR / "test-images" / f"{recipe}.qcow2"
    with cache_lock(recipe, image.parent):
        if not image.exists():
            with new_file(image) as fresh, tempfile.TemporaryDirectory(dir=image.parent) as folder:
                with _running_arm64_programs() if architecture == "arm64" else ExitStack():
                    node_image.make_root("bookworm", Path(folder, "root"), packages, files, setup, architecture)
                _write_disk(Path(folder, "root"), Path(folder, "disk.raw"), fresh)
    return image


def _write_disk(root: Path, raw: Path, image: Path) -> None:
    run(["truncate", f"--size={DISK_MB}M", raw])
    run(["sfdisk", raw], stdin=f"1MiB,{ROOT_AT_MB - 1}MiB,ef\n{ROOT_AT_MB}MiB,,83,*\n")
    run(["mformat", "-i", f"{raw}@@1M", "-T", str((ROOT_AT_MB - 1) << 11), "::"])
    run(["mcopy", "-s", "-i", f"{raw}@@1M", root / "boot/efi/EFI", "::"])
    options = ("-q", "-F", "-t", "ext4", "-E", f"offset={ROOT_AT_MB << 20}")
    run(["mke2fs", *options, "-d", root, raw, f"{DISK_MB - ROOT_AT_MB}M"], timeout_s=600)
    if (core := root / "boot/core.img").exists():
        with raw.open("r+b") as file:
            # The boot sector, which ends with the partition table, loads the sectors before the first partition.
            file.write((root / "usr/lib/grub/i386-pc/boot.img").read_bytes()[:440])
            file.seek(512)
            file.write(core.read_bytes())
    run(["qemu-img", "convert", "-O", "qcow2", raw, image], timeout_s=600)


@contextmanager
def _running_arm64_programs() -> Iterator[None]:
    """Registers qemu-user in the kernel, unless the host's systemd has done it."""
    with ExitStack() as stack:
        if not (BINFMT / "register").exists():
            run(["mount", "-t", "binfmt_misc", "binfmt_misc", BINFMT])
            stack.callback(run, ["umount", BINFMT])
        if not (entry := BINFMT / "qemu-aarch64").exists():
            (BINFMT / "register").write_text(Path("/usr/lib/binfmt.d/qemu-aarch64.conf").read_text().strip())
            stack.callback(entry.write_text, "-1")
        yield
