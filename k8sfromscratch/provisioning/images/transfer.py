"""Copies images to the container runtime of a machine, and lists its images.

    what the machine has: images by name, layers by digest
        └► one archive with the manifests, and only with the layers that the machine lacks
              └► ssh MACHINE ctr images import -        (or `docker load`)

Both runtimes accept an archive without the layers that they have.
"""

import json
import subprocess
import tarfile
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import IO

from k8sfromscratch.core.images.names import parse_image_name
from k8sfromscratch.machine_tool.layout import CTR
from k8sfromscratch.native_runtime.image_archive import ArchivedImage, Part
from k8sfromscratch.provisioning.artifacts.oci import add_file, add_index, locate_blob
from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.shell import run

MARK = "the output begins"

_SYNC = "xargs sync --file-system"

Command = Callable[[str], list[str]]
"""Returns the command line that runs a shell command on a machine."""


@dataclass(frozen=True)
class PresentImage:
    """An image on a machine. `size` is as the runtime prints it: `1.1 MiB`."""

    reference: str
    digest: str
    size: str


@dataclass(frozen=True)
class Transfer:
    """What was sent to a machine. `layers` is the number of layers."""

    layers: int
    size_bytes: int


class ContainerdImages:
    """The images of one container runtime. `DockerImages` has the same methods."""

    sync = f"{CTR} plugins list --detailed id==content | sed -n 's/^[[:space:]]*root[[:space:]]*//p' | {_SYNC}"
    """A runtime does not sync what it unpacks. After a power failure, it would list an image whose files are empty."""
    load = f"{CTR} images import - && {sync}"
    """The command that imports an archive from its standard input."""

    def list_images(self, command: Command) -> list[PresentImage]:
        images = []
        for line in _read(command, f"{CTR} images list").splitlines()[1:]:
            reference, _, digest, *rest = line.split()
            if not reference.startswith("sha256:"):
                images.append(PresentImage(reference, digest, " ".join(rest[:2])))
        return images

    def identify(self, image: ArchivedImage) -> str:
        """Returns the digest by which the runtime identifies the image."""
        return image.manifest.digest

    def find_missing(self, command: Command, images: Sequence[ArchivedImage]) -> list[Part]:
        """Returns the layers that the runtime does not have."""
        known = set(_read(command, f"{CTR} content list --quiet").split())
        return [layer for layer in _layers(images) if layer.digest not in known]


class DockerImages:
    """Docker identifies a layer by its uncompressed content and by the layers below it."""

    sync = "docker info --format '{{.DockerRootDir}}' | " + _SYNC
    load = f"docker load --quiet && {sync}"

    def list_images(self, command: Command) -> list[PresentImage]:
        lines = _read(command, "docker images --no-trunc --format '{{.Repository}}:{{.Tag}} {{.ID}} {{.Size}}'")
        listed = [line.split() for line in lines.splitlines() if "<none>" not in line]
        return [PresentImage(str(parse_image_name(name)), digest, size) for name, digest, size in listed]

    def identify(self, image: ArchivedImage) -> str:
        return image.config.digest

    def find_missing(self, command: Command, images: Sequence[ArchivedImage]) -> list[Part]:
        inspect = "docker image inspect --format '{{json .RootFS.Layers}}'"
        lines = _read(command, f"docker images --quiet --no-trunc | xargs --no-run-if-empty {inspect}").splitlines()
        known = {tuple(layers[: count + 1]) for layers in map(json.loads, lines) for count in range(len(layers))}
        missing = {
            layer.digest
            for image in images
            for count, layer in enumerate(image.layers)
            if tuple(_read_layer_ids(image)[: count + 1]) not in known
        }
        return [layer for layer in _layers(images) if layer.digest in missing]


ImageStore = ContainerdImages | DockerImages


def _read(command: Command, script: str) -> str:
    """Returns the output of a shell command, without that of the login shell's start files. Raises CommandFailed."""
    return run(command(f"echo {MARK}; {script}")).partition(f"{MARK}\n")[2]


def read_architecture(command: Command) -> str:
    """Returns the machine's architecture as images name it, such as `amd64`. Raises CommandFailed."""
    machine = _read(command, "uname -m").strip()
    return {"x86_64": "amd64", "aarch64": "arm64"}.get(machine, machine)


def find_store(command: Command) -> ImageStore:
    """Returns the images of the runtime that the machine's kubelet uses."""
    is_docker = _read(command, "test -S /run/cri-dockerd.sock && echo yes || echo no").strip() == "yes"
    return DockerImages() if is_docker else ContainerdImages()


def list_images(command: Command) -> list[PresentImage]:
    """Returns the images of a machine by name. Raises CommandFailed."""
    return find_store(command).list_images(command)


def send_images(
    command: Command,
    images: Sequence[ArchivedImage],
    on_progress: Callable[[int, int], None],
    store: ImageStore | None = None,
) -> Transfer | None:
    """Copies images to a machine. Returns None if it has them already. Raises CommandFailed.

    Calls `on_progress` with the bytes of layers that were sent, and with those that have to be sent.
    """
    store = store or find_store(command)
    present = {image.reference: image.digest for image in store.list_images(command)}
    images = [image for image in images if present.get(image.reference) != store.identify(image)]
    if not images:
        return None
    layers = _layers(images)
    missing = store.find_missing(command, images)
    try:
        return _import(command(store.load), images, missing, on_progress)
    except CommandFailed:
        if len(missing) == len(layers):
            raise
        # The runtime has deleted a layer in the meantime, because no other image needed it.
        return _import(command(store.load), images, layers, on_progress)


def _layers(images: Sequence[ArchivedImage]) -> list[Part]:
    return list({layer.digest: layer for image in images for layer in image.layers}.values())


def _read_layer_ids(image: ArchivedImage) -> list[str]:
    with tarfile.open(image.config.archive) as archive:
        config = archive.extractfile(image.config.member)
        assert config is not None
        ids: list[str] = json.load(config)["rootfs"]["diff_ids"]
        return ids


def _import(
    load: Sequence[str],
    images: Sequence[ArchivedImage],
    layers: Sequence[Part],
    on_progress: Callable[[int, int], None],
) -> Transfer:
    total_bytes = sum(layer.size_bytes for layer in layers)
    sent_bytes = 0

    def report(portion_bytes: int) -> None:
        nonlocal sent_bytes
        sent_bytes += portion_bytes
        on_progress(sent_bytes, total_bytes)

    process = subprocess.Popen(load, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
    assert process.stdin is not None and process.stderr is not None
    with process:
        report(0)
        try:
            with process.stdin as stream:
                write_images(stream, images, layers, report)
        except BrokenPipeError:
            pass  # the program's error output contains the reason
        problem = process.stderr.read().decode(errors="replace").strip()
    if process.returncode != 0:
        raise CommandFailed(f"the images were not imported: {problem}")
    return Transfer(len(layers), total_bytes)


def write_images(
    stream: IO[bytes], images: Sequence[ArchivedImage], layers: Sequence[Part], on_read: Callable[[int], object]
) -> None:
    """Writes the archive. Calls `on_read` for each portion of a layer."""
    index = [
        (image.reference, image.manifest, [part.digest for part in (image.config, *image.layers)]) for image in images
    ]
    with tarfile.open(fileobj=stream, mode="w|") as tar:
        add_index(tar, index)
        for manifest in {image.manifest.digest: image.manifest for image in images}.values():
            add_file(tar, locate_blob(manifest.digest), manifest.content)
        for config in {image.config.digest: image.config for image in images}.values():
            config.copy_to(tar, locate_blob(config.digest))
        for layer in layers:
            layer.copy_to(tar, locate_blob(layer.digest), on_read)
