"""Writes OCI image archives, the tar files that `ctr images import` and `docker load` read.

An image consists of layers (tar archives of directory trees), a configuration and a manifest. All are blobs that are
named by their SHA-256 (OCI image specification 1.0). Archives are reproducible: times and owners are set to zero and
names are sorted, so that a digest changes only if the content changes.
"""

import hashlib
import io
import json
import tarfile
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from k8sfromscratch.linux.durable_files import new_file
from k8sfromscratch.native_runtime.image_archive import Blob
from k8sfromscratch.provisioning.artifacts.tree import Tree

MANIFEST = "application/vnd.oci.image.manifest.v1+json"
CONFIG = "application/vnd.oci.image.config.v1+json"
LAYER = "application/vnd.oci.image.layer.v1.tar+gzip"
GZIP_LEVEL = 1
"""Layers are uploaded and unpacked only once, so speed is more important than size."""


@dataclass(frozen=True)
class ImageConfig:
    entrypoint: Sequence[str] = ()
    cmd: Sequence[str] = ()
    env: Mapping[str, str] = field(default_factory=dict)
    user: str = ""
    architecture: str = "amd64"
    comment: str = ""


@dataclass(frozen=True)
class Layer:
    """A compressed layer. `diff_id` is the digest of its uncompressed content, which identifies the unpacked layer in
    container runtimes.
    """

    file: Path
    diff_id: str


def make_layer(tree: Path, file: Path, without: Sequence[str] = ()) -> Layer:
    """Packs a directory into the layer `file`, unless that exists.

    `without` contains globs of paths that are left out with everything below them.
    """

    def read() -> Tree:
        files = Tree.read(tree)
        files.drop(without)
        return files

    return ensure_layer(file, read)


def ensure_layer(file: Path, build: Callable[[], Tree]) -> Layer:
    """Packs the result of `build` into the layer `file`. An existing file is reused, so its name must depend on the
    sources of the tree.
    """
    from isal import igzip  # `kfs image` imports this module without the extra `provisioner`

    diff_id_file = file.with_suffix(".diff_id")
    if not (file.exists() and diff_id_file.exists()):
        plain = build().pack()
        with new_file(file) as fresh:
            diff_id_file.write_text("sha256:" + hashlib.sha256(plain).hexdigest())
            fresh.write_bytes(igzip.compress(plain, GZIP_LEVEL, mtime=0))
    return Layer(file, diff_id_file.read_text())


def list_blobs(image_layers: Sequence[Layer], config: ImageConfig) -> list[Blob]:
    """Returns the manifest, the configuration and the layers of an image for Linux."""
    layers = [Blob(LAYER, layer.file.read_bytes()) for layer in image_layers]
    process = {
        "Entrypoint": list(config.entrypoint),
        "Cmd": list(config.cmd),
        "Env": [f"{name}={value}" for name, value in config.env.items()],
        "User": config.user,
        "WorkingDir": "/",
    }
    rootfs = {"type": "layers", "diff_ids": [layer.diff_id for layer in image_layers]}
    platform = {"architecture": config.architecture, "os": "linux"}
    image = Blob(CONFIG, _json({**platform, "comment": config.comment, "config": process, "rootfs": rootfs}))
    parts = {"config": image.descriptor(), "layers": [layer.descriptor() for layer in layers]}
    manifest = Blob(MANIFEST, _json({"schemaVersion": 2, "mediaType": MANIFEST, **parts}))
    return [manifest, image, *layers]


def write_archive(archive: Path, reference: str, image_layers: Sequence[Layer], config: ImageConfig) -> None:
    """Writes the archive of an image for Linux. The lowest layer comes first.

    `reference` is the complete name (`docker.io/library/busybox:latest`).
    """
    manifest, image, *layers = list_blobs(image_layers, config)
    with new_file(archive) as fresh, tarfile.open(fresh, "w") as tar:
        add_index(tar, [(reference, manifest, [blob.digest for blob in (image, *layers)])])
        for blob in {blob.digest: blob for blob in (image, manifest, *layers)}.values():
            add_file(tar, locate_blob(blob.digest), blob.content)


def add_index(tar: tarfile.TarFile, images: Sequence[tuple[str, Blob, Sequence[str]]]) -> None:
    """Begins an archive. Each image has its reference, its manifest, and the digests of its configuration and layers."""
    # containerd uses the first annotation as the image's name, other tools the second.
    names = ("io.containerd.image.name", "org.opencontainers.image.ref.name")
    manifests = [manifest.descriptor(annotations=dict.fromkeys(names, reference)) for reference, manifest, _ in images]
    # Docker reads only its own list before release 25.
    for_docker = [
        {"Config": locate_blob(config), "RepoTags": [reference], "Layers": list(map(locate_blob, layers))}
        for reference, _, (config, *layers) in images
    ]
    add_file(tar, "oci-layout", _json({"imageLayoutVersion": "1.0.0"}))
    add_file(tar, "index.json", _json({"schemaVersion": 2, "manifests": manifests}))
    add_file(tar, "manifest.json", _json(for_docker))


def locate_blob(digest: str) -> str:
    return "blobs/" + digest.replace(":", "/")


def manifest_digest(archive: Path) -> str:
    """Returns the digest of the manifest in an archive from `write_archive`."""
    return str(_read_json(archive, "index.json")["manifests"][0]["digest"])


def config_digest(archive: Path) -> str:
    """Returns the digest of the image's configuration, which is Docker's id of the image."""
    return "sha256:" + Path(_read_json(archive, "manifest.json")[0]["Config"]).name


def _read_json(archive: Path, name: str) -> Any:
    with tarfile.open(archive) as tar:
        if (stream := tar.extractfile(name)) is None:
            raise ValueError(f"{archive} does not contain {name}")
        return json.load(stream)


def add_file(tar: tarfile.TarFile, name: str, content: bytes) -> None:
    entry = tarfile.TarInfo(name)
    entry.size = len(content)
    entry.mode = 0o644
    tar.addfile(entry, io.BytesIO(content))


def _json(value: Any) -> bytes:
    return json.dumps(value, sort_keys=True, separators=(",", ":")).encode()
