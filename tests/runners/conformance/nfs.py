"""Builds the files of the two NFS servers that specs start in pods, from Debian's packages.

Upstream's image `volume/nfs` serves its path with NFS 3. Ours uses NFS 4, for which the nodes need no package.
"""

from collections.abc import Iterable

from k8sfromscratch.provisioning.artifacts.debian import SUITE, open_archive
from k8sfromscratch.provisioning.artifacts.tree import DIRECTORY, Tree, make_file, make_link

SPECS = "PersistentVolumes NFS|DynamicProvisioner External"
"""Matches the specs that need a kernel with NFS. The second cannot export a directory of a container lab's overlay."""
SCRIPT = "usr/local/bin/serve"
SERVE = """#!/bin/sh
# serve -G GROUP PATH
set -e
chgrp "$2" "$3"
chmod 070 "$3"
# The root of NFS 4 cannot be on the container's overlay.
mount -t tmpfs root /srv
mkdir -p "/srv$3"
mount --bind "$3" "/srv$3"
mount -t nfsd nfsd /proc/fs/nfsd
exportfs -o ro,fsid=0,insecure,no_root_squash,no_subtree_check '*:/srv'
exportfs -o rw,fsid=1,insecure,no_root_squash,no_subtree_check "*:/srv$3"
rpc.mountd -N 3
trap 'rpc.nfsd 0; exportfs -au; exit' TERM
rpc.nfsd -N 3 -G 10 -L 10
echo NFS started
sleep infinity &
wait
"""
ACCOUNTS = "root:x:0:0::/root:/bin/sh\n_rpc:x:101:101::/:\nmessagebus:x:102:102::/:\nnobody:x:65534:65534::/:\n"
STATE = ("run/dbus", "run/ganesha", "run/rpcbind", "srv", "var/lib/nfs/ganesha", "var/lib/nfs/sm", "var/lib/nfs/sm.bak")


def build_server() -> Tree:
    """Returns the kernel's server. Its script has the arguments and the message that the specs expect."""
    tree = _extract(["nfs-kernel-server", "mount"])
    tree.add(SCRIPT, make_file(SERVE.encode(), 0o755))
    for path in ("etc/exports", "var/lib/nfs/etab"):
        tree.add(path, make_file(b""))
    return tree


def build_ganesha() -> Tree:
    """Returns the programs that upstream's `nfs-provisioner` starts."""
    return _extract(["nfs-ganesha", "nfs-ganesha-vfs", "dbus", "hostname"])


def _extract(packages: Iterable[str]) -> Tree:
    """Adds what the packages' scripts would create."""
    tree = open_archive(SUITE, "amd64").extract([*packages, "base-files", "coreutils", "dash", "netbase"])
    tree.drop(["usr/share/doc", "usr/share/locale", "usr/share/man", "usr/lib/python3*", "usr/lib/*/gconv", "var/run"])
    tree.add("etc/passwd", make_file(ACCOUNTS.encode()))
    tree.add("etc/mtab", make_link("/proc/mounts"))
    tree.add("var/run", make_link("/run"))
    for path in STATE:
        tree.add(path, DIRECTORY)
    return tree
