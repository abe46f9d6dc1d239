"""Keeps the machines of a snapshot as images in Docker: `k8sfromscratch/snapshot-ID:MACHINE`.

    container ── commit ─► image ─┐
                                  ├─ a container packs the volumes into a file ── commit ─► image of the snapshot
    volumes ──────────────────────┘

A machine that is created from such an image unpacks the file during its first boot (`boot`). An export is what `docker
save` returns for these images, so it contains their common layers once.
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from pathlib import Path

from docker import DockerClient
from docker.errors import NotFound
from docker.types import Mount

from k8sfromscratch.provisioning.errors import CommandFailed, ProvisioningError
from k8sfromscratch.provisioning.providers.base import LAB_STORAGE, MachineStore, Part
from k8sfromscratch.provisioning.providers.docker import boot, daemon
from k8sfromscratch.provisioning.providers.docker.daemon import CLUSTER_LABEL, IMAGE_LABEL, explained
from k8sfromscratch.provisioning.providers.pools import MachineSpec
from k8sfromscratch.provisioning.providers.spec import ClusterSpec

REPOSITORY = "repository"
"""A part with the name of the exported images. An import keeps it as a file until the images have their new name."""
IMAGES = "images.tar"


class DockerStore(MachineStore):
    def __init__(self, spec: ClusterSpec, client: DockerClient, create: Callable[[MachineSpec, str], None]) -> None:
        """`create` creates the container of a machine from an image that contains its name and keys."""
        self._spec = spec
        self._client = client
        self._create = create

    def get_architecture(self) -> str:
        with explained("report its architecture"):
            return str(self._client.info()["Architecture"])

    def save(self, machine: str, directory: Path) -> None:
        name = f"{self._spec.name}-{machine}"
        volumes = {path: f"{name}-{volume}" for volume, path in boot.VOLUMES.items()}
        with explained(f"save the machine {machine}"):
            container = self._client.containers.get(name)
            shared = [mount["Name"] for mount in container.attrs["Mounts"] if mount["Destination"] == LAB_STORAGE]
            if shared and machine == self._spec.machines[0].name:
                volumes[boot.SAVED_SHARED] = shared[0]
            paths = " ".join(path.lstrip("/") for path in volumes)
            root = container.commit(changes=[f"LABEL {IMAGE_LABEL}=true"])
            daemon.derive_image(
                self._client,
                str(root.id),
                f"{_get_repository(directory)}:{machine}",
                # The file exists if the machine has not booted since it was restored.
                f"[ -e {boot.SAVED_VOLUMES} ] || (umask 077; {boot.TAR} -cf {boot.SAVED_VOLUMES} -C / {paths})",
                container_name=f"{name}.saving",
                labels={CLUSTER_LABEL: self._spec.name},
                mounts=[Mount(path, volume, read_only=True) for path, volume in volumes.items()],
                cap_add=["SYS_ADMIN"],  # to read the attributes of overlays
                network_mode="none",
                use_config_proxy=False,
            )

    def check(self, directory: Path) -> None:
        with explained("list its images"):
            for machine in self._spec.machines:
                if not daemon.has_image(self._client, name := f"{_get_repository(directory)}:{machine.name}"):
                    raise ProvisioningError(
                        f"Docker no longer has the image {name} of this snapshot, for example after `docker system"
                        " prune`: restore an exported file, or save a new snapshot"
                    )

    def restore(self, machine: str, directory: Path) -> None:
        with explained(f"restore the machine {machine}"):
            self._create(self._spec.machine(machine), f"{_get_repository(directory)}:{machine}")

    def export_parts(self, directory: Path) -> Iterator[Part]:
        yield REPOSITORY, [_get_repository(directory).encode()]
        yield IMAGES, self._save_images(directory)

    def _save_images(self, directory: Path) -> Iterator[bytes]:
        with explained("export the images of the snapshot"):
            yield from self._client.api.get_image(_get_repository(directory))

    def import_part(self, directory: Path, name: str, chunks: Iterable[bytes]) -> None:
        if name == REPOSITORY:
            (directory / REPOSITORY).write_bytes(b"".join(chunks))
            return
        loaded = (directory / REPOSITORY).read_text()
        with explained("import the images of the snapshot"):
            # The exported snapshot can still exist in this Docker. Each snapshot needs its own names.
            if self._list_tags(loaded):
                (directory / REPOSITORY).unlink()
            for message in self._client.api.load_image(chunks):
                if "error" in message:
                    raise CommandFailed(f"Docker cannot import the images of the snapshot: {message['error']}")
            for machine in self._spec.machines:
                self._client.api.tag(f"{loaded}:{machine.name}", _get_repository(directory), machine.name)
            self._untag_loaded(directory)

    def delete(self, directory: Path) -> None:
        with explained("delete the images of the snapshot"):
            self._untag_loaded(directory)
            self._untag(_get_repository(directory))
            self._client.images.prune(filters={"dangling": True, "label": IMAGE_LABEL})

    def _untag_loaded(self, directory: Path) -> None:
        if (file := directory / REPOSITORY).exists():
            self._untag(file.read_text())
            file.unlink()

    def _untag(self, repository: str) -> None:
        """Removes the names. Docker keeps an image as long as a machine uses it."""
        for tag in self._list_tags(repository):
            with suppress(NotFound):
                self._client.api.remove_image(tag, force=True)

    def _list_tags(self, repository: str) -> list[str]:
        """Podman puts a registry before each name, and its filter for names then finds nothing."""
        tags = (tag for image in self._client.api.images() for tag in image["RepoTags"] or ())
        return [tag for tag in tags if f"/{repository}:" in f"/{tag}"]


def _get_repository(directory: Path) -> str:
    return f"k8sfromscratch/snapshot-{directory.name}"
