"""Tests that the Makefile installs all programs that tests request with `needs(...)`.

Otherwise, new machines would skip these tests.
"""

import ast
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from tests.support.runtimes import private_containerd

ROOT = Path(__file__).resolve().parents[2]

PACKAGES = {
    "mkfs.btrfs": "btrfs-progs",
    "mkfs.ext4": "e2fsprogs",
    "/usr/lib/cni/bridge": "containernetworking-plugins",
    "age": "age",
    "age-keygen": "age",
    "bindfs": "bindfs",
    "chromium": "chromium",
    "conntrack": "conntrack",
    "curl": "curl",
    "containerd": "containerd",
    "ctr": "containerd",
    "docker": "docker.io",
    "dockerd": "docker.io",
    "runc": "runc",
    "busybox": "busybox-static",
    "wg": "wireguard-tools",
    "wireguard-go": "wireguard-go",
    "etcd": "etcd-server",
    "etcdctl": "etcd-client",
    "fence_virsh": "fence-agents",
    "git": "git",
    "ip": "iproute2",
    "iptables": "iptables",
    "libvirtd": "libvirt-daemon-system",
    "mke2fs": "e2fsprogs",
    "mmdebstrap": "mmdebstrap",
    "nft": "nftables",
    "nginx": "nginx",
    "openssl": "openssl",
    "patch": "patch",
    "podman": "podman",
    "psql": "postgresql-client",
    "qemu-aarch64-static": "qemu-user-static",
    "mcopy": "mtools",
    "sfdisk": "fdisk",
    "qemu-system-aarch64": "qemu-system-arm",
    "qemu-img": "qemu-utils",
    "qemu-system-x86_64": "qemu-system-x86",
    "skopeo": "skopeo",
    "ssh": "openssh-client",
    "ssh-keygen": "openssh-client",
    "systemd-analyze": "systemd-container",  # depends on systemd
    "journalctl": "systemd-container",
    "systemd-detect-virt": "systemd-container",
    "systemd-nspawn": "systemd-container",
    "vagrant": "vagrant",
    "virsh": "libvirt-clients",
}
"""The Debian package of each program."""
PRESENT = {"apt-get", "bash", "dpkg", "flock", "losetup", "make", "mount", "nsenter", "unshare"}
"""These programs exist on all machines: `make` runs the tests, and the others are in Debian's essential packages."""
DOWNLOADED = {"kubectl", "helm"}
"""If the machine does not have these programs, `tests.support.programs.clients` downloads them."""


def needed(source: str) -> Iterator[str]:
    """Returns the programs in all calls of `needs` in a test file."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id == "needs":
            for argument in node.args:
                if isinstance(argument, ast.Starred) and isinstance(argument.value, ast.Name):
                    assert argument.value.id == "PROGRAMS", f"needs(*{argument.value.id}): this test cannot resolve it"
                    yield from private_containerd.PROGRAMS
                else:
                    inner = [part for part in ast.walk(argument) if isinstance(part, ast.List | ast.Tuple)] or [
                        argument
                    ]
                    for part in (element for each in inner for element in getattr(each, "elts", [each])):
                        assert isinstance(part, ast.Constant), (
                            f"needs({ast.unparse(argument)}): this test cannot resolve it"
                        )
                        yield part.value


def installed(target: str) -> set[str]:
    """Returns the packages that `make TARGET` installs if root calls it."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("LAB_", "MAKE", "MFLAGS"))}
    words = ["make", "--dry-run", "--no-print-directory", f"PYTHON={sys.executable}", "IS_ROOT=yes", target]
    lines = subprocess.run(
        words, cwd=ROOT, env=environment, capture_output=True, text=True, check=True
    ).stdout.splitlines()
    return {word for line in lines if line.startswith("scripts/system-packages") for word in line.split()[1:]}


def test_make_installs_what_the_tests_need() -> None:
    e2e = installed("e2e") & installed("soak")
    packages = {
        "real/provisioner/lab": e2e & installed("nightly"),
        "search/provisioner/lab": installed("soak") & installed("nightly"),
        "vm": installed("nightly"),
        "search": installed("soak"),
    }
    missing = []
    for file in (ROOT / "tests").rglob("*.py"):
        if "needs(" in (source := file.read_text()):
            available = next((packages[name] for name in packages if file.is_relative_to(ROOT / "tests" / name)), e2e)
            for program in set(needed(source)) - PRESENT - DOWNLOADED:
                if PACKAGES.get(program) not in available:
                    missing.append(f"{program}: {file.relative_to(ROOT)}")
    assert missing == [], "add the package to the Makefile, and the program to PACKAGES above"


def test_the_upgrade_of_an_unknown_package_is_an_error() -> None:
    words = ["make", "--old-file=.venv/has-uv", "lock", "LOCK=true", "UPGRADE=PyYAML nginx"]
    done = subprocess.run(words, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode != 0 and "has no package nginx" in done.stderr
