"""Imports the container images into a containerd data directory once on this host, instead of on each machine.

    node image ─► our containerd, in a chroot ─► import, unpack ─► .cache/containerd/HASH
                                                                   ─► /var/lib/containerd of nspawn machines and the box

Unpacking the images took the machines longer than any other step, and all machines did it at the same time. Unpacked
files never change, because a container writes to its own layer. Therefore the machines get hard links, and only
containerd's databases are copied. On other machines, the runtime role imports the images.
"""

import hashlib
import shutil
from pathlib import Path
from typing import TYPE_CHECKING

from k8sfromscratch.linux.durable_files import draft_file
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.long_steps import track
from k8sfromscratch.provisioning.paths import CACHE_DIR
from k8sfromscratch.provisioning.shell import run, run_alone

if TYPE_CHECKING:
    from k8sfromscratch.provisioning.artifacts.build import Artifacts

KEPT = ("io.containerd.content.v1.content", "io.containerd.metadata.v1.bolt", "io.containerd.snapshotter.v1.overlayfs")
"""The parts that belong to images. Each machine creates the rest, for example its identity."""
DATABASES = "io.containerd.*/*.db"
CONFIG = 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri"]\n'

# $1: options of the overlay, $2: its mount point, $3: data directory to fill, $4: directory of the archives, $5: that
# of containerd and ctr in the overlay, then the names of the archives.
MAKE = """
set -e
root=$2
PATH=$PATH:/usr/sbin:/usr/bin  # chroot searches it in the image
export LIBMOUNT_FORCE_MOUNT2=always
programs=$5
mount -t overlay -o "$1" overlay "$root"
mount -t proc proc "$root/proc"
mount --bind /dev "$root/dev"
mkdir -p "$root/var/lib/containerd"
mount --bind "$3" "$root/var/lib/containerd"
mount --bind -o ro "$4" "$root/mnt"
shift 5
chroot "$root" "$programs/containerd" --config /containerd.toml 2>"$root/log" & containerd=$!
until chroot "$root" "$programs/ctr" version >/dev/null 2>&1; do
    kill -0 $containerd || { cat "$root/log" >&2; exit 1; }
    sleep 0.1
done
for archive in "$@"; do chroot "$root" "$programs/ctr" --namespace k8s.io images import "/mnt/$archive" >/dev/null; done
# No registry provides these images, so the kubelet must not delete them.
for name in $(chroot "$root" "$programs/ctr" --namespace k8s.io images list --quiet); do
    chroot "$root" "$programs/ctr" --namespace k8s.io images label "$name" io.cri-containerd.pinned=pinned >/dev/null
done
kill $containerd
wait $containerd || true
"""


def ensure(node_image: Path, artifacts: "Artifacts") -> Path:
    """Returns the data directory for this node image and these images. Creates it if it does not exist, and removes
    older ones, and those of deleted node images.
    """
    inputs = [node_image.name, artifacts.environment.runtime.name, CONFIG, MAKE, *KEPT]
    inputs += [f"{image.reference} {image.digest}" for image in artifacts.images]
    digest = hashlib.sha256("\n".join(inputs).encode()).hexdigest()[:16]
    store = CACHE_DIR / "containerd" / f"{node_image.name}-{digest}"
    with cache_lock("containerd"):
        if not store.exists():
            with track("Unpacking the images for the machines"):
                build(store, node_image, artifacts)
            # A lab with another node image may be copying its store now.
            other_images = {image.name for image in node_image.parent.iterdir()} - {node_image.name}
            for other in store.parent.iterdir():
                if other != store and other.name.rpartition("-")[0] not in other_images:
                    shutil.rmtree(other, ignore_errors=True)
    return store


def build(store: Path, node_image: Path, artifacts: "Artifacts") -> None:
    """Creates the data directory `store`. The containerd of the node bundle runs in the root file system."""
    from k8sfromscratch.provisioning.artifacts import node_bundle  # loads slowly

    images = artifacts.images
    runtime = artifacts.environment.runtime
    scratch = store.with_suffix(".scratch")
    shutil.rmtree(scratch, ignore_errors=True)
    for name in ("store", "upper", "work", "root"):
        (scratch / name).mkdir(parents=True)
    (scratch / "upper" / "containerd.toml").write_text(CONFIG)
    options = (
        f"lowerdir={node_bundle.unpack(runtime)}:{node_image},upperdir={scratch / 'upper'},workdir={scratch / 'work'}"
    )
    (where,) = {image.archive.parent for image in images}
    run_alone(
        [
            "sh",
            "-c",
            MAKE,
            "make",
            options,
            scratch / "root",
            scratch / "store",
            where,
            f"{runtime.root}/bin",
            *(image.archive.name for image in images),
        ],
        timeout_s=300,
    )
    for part in (scratch / "store").iterdir():
        if part.name not in KEPT:
            shutil.rmtree(part)
    (scratch / "store").rename(store)
    shutil.rmtree(scratch)


def copy_to(store: Path, destination: Path) -> None:
    """Fills `destination` with the data directory. Uses hard links if both are on the same file system, and copies
    files that containerd changes.
    """
    linked = store.stat().st_dev == destination.stat().st_dev
    run(["cp", "--archive", *(["--link"] if linked else ["--reflink=auto"]), f"{store}/.", destination], timeout_s=300)
    if linked:
        for file in sorted(destination.glob(DATABASES)):
            with draft_file(file) as private_copy:
                shutil.copy2(file, private_copy)
