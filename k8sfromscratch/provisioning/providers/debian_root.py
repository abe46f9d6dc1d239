"""Installs Debian's packages into an empty root file system, without apt on this host.

    Debian's mirror ─► required packages ─► unpacked ─► their own dpkg and apt install all packages
                    └► other packages ─────────────────┘

This module prepares the files and the script. A provider runs the script in a chroot or in a container.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from k8sfromscratch.provisioning.artifacts.tree import Tree, make_file
from k8sfromscratch.provisioning.shell import feed, run_alone

INSTALL_S = 1800
"""The installation takes 15 s, but 10 minutes with an emulated processor."""
CHOICES = {"bookworm": ("mawk", "usr-is-merged"), "trixie": ("mawk",)}
"""The smallest alternatives for dependencies of essential packages."""

INSTALL = """
export DEBIAN_FRONTEND=noninteractive PATH=/usr/sbin:/usr/bin
touch /var/lib/dpkg/status
printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d; chmod 755 /usr/sbin/policy-rc.d
printf '%s\\n' force-unsafe-io path-exclude=/usr/share/doc/'*' path-exclude=/usr/share/locale/'*' >/etc/dpkg/dpkg.cfg.d/lab
# The scripts of required packages need each other's files, which the root contains already.
dpkg --force-depends --install /packages/required/*.deb
apt-get --yes --no-install-recommends -o Dpkg::Use-Pty=false install /packages/other/*.deb
rm -rf /packages /usr/sbin/policy-rc.d /var/cache/apt/*.bin /etc/dpkg/dpkg.cfg.d/lab
"""

# $1: the root, $2: the script. The root gets its own devices, so that no mount leads to files of this host.
_CHROOT = """
umask 022
mount -t proc proc "$1/proc"
mount -t tmpfs -o mode=755 tmpfs "$1/dev"
cp -a /dev/null /dev/zero /dev/random /dev/urandom /dev/fd /dev/stdin /dev/stdout /dev/stderr "$1/dev"
exec env -i PATH="$PATH:/usr/sbin" chroot "$1" /bin/sh -ec "$2" 2>&1
"""

Files = dict[str, tuple[int, bytes]]
"""The mode and the content for each absolute path."""


@dataclass(frozen=True)
class Bootstrap:
    """What INSTALL needs: a root with the files of the required packages, and further files in it."""

    unpacked: Tree
    files: Files


def download(debian: str, architecture: str, packages: Sequence[str], texts: Mapping[str, str]) -> Bootstrap:
    """`texts` are further files of the root, by their absolute paths. Raises ProvisioningError."""
    from k8sfromscratch.provisioning.artifacts.debian import open_archive  # loads slowly, and is rarely needed

    archive = open_archive(debian, architecture)
    names = (*CHOICES[debian], *archive.list_required(), "apt")
    everything = archive.download((*names, *packages))
    required = archive.download(names)
    files = {name: (0o644, text.encode()) for name, text in texts.items()}
    files["/etc/apt/sources.list"] = (0o644, archive.sources.encode())
    for file in everything:
        folder = "required" if file in required else "other"
        files[f"/packages/{folder}/{_get_file_name(file)}"] = (0o644, file.read_bytes())
    return Bootstrap(archive.extract(names), files)


def install_in_chroot(bootstrap: Bootstrap, root: Path, script: str) -> None:
    """Creates the directory `root`, and runs the script in it. Needs root. Raises CommandFailed."""
    tree = Tree(dict(bootstrap.unpacked.entries))
    for name, (mode, content) in bootstrap.files.items():
        tree.add(name.lstrip("/"), make_file(content, mode))
    root.mkdir(parents=True)
    root.chmod(0o755)
    feed(["tar", "--extract", "--same-permissions", "--numeric-owner", "--touch", "--directory", root], [tree.pack()])
    run_alone(["sh", "-ec", _CHROOT, "chroot", root, script], timeout_s=INSTALL_S)


def _get_file_name(file: Path) -> str:
    """Returns the package's own file name. The cache adds a hash before it, which would decide the order of installation."""
    return file.name.partition("-")[2]
