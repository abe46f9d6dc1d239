"""Where `kfs image load` copies images to: the machines of a cluster of `kfs cluster`, if the user selects one.

Otherwise these are the machines of the checkout's lab, and a cluster of `kfs up --runtime native`. Both can run at the
same time. The images then go to both.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Protocol

from rich.filesize import decimal

from k8sfromscratch.native_runtime.cluster_lock import has_cluster
from k8sfromscratch.native_runtime.image_archive import ArchivedImage
from k8sfromscratch.native_runtime.images import ARCHITECTURE, ImageError, ImageStore
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.images.transfer import (
    Command,
    PresentImage,
    Transfer,
    list_images,
    read_architecture,
    send_images,
)
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers import loader
from k8sfromscratch.provisioning.providers.table import provider_for
from k8sfromscratch.provisioning.runner.managed_cluster import ManagedCluster

NATIVE = "kfs up"
"""The name of the node that `kfs up --runtime native` has."""


class Target(Protocol):
    """A container runtime. Methods raise ProvisioningError."""

    def read_architecture(self) -> str:
        """Returns the processor, as images name it: `amd64` or `arm64`."""
        ...

    def list_images(self) -> list[PresentImage]: ...

    def send(self, images: Sequence[ArchivedImage], on_progress: Callable[[int, int], None]) -> Transfer | None:
        """Copies images. Returns None if the runtime has them already.

        Calls `on_progress` with the bytes of layers that were sent, and with those that have to be sent.
        """
        ...


Targets = Mapping[str, Target]


@dataclass(frozen=True)
class MachineTarget:
    """A machine of a cluster. `command` returns the command line that runs a shell command there."""

    command: Command

    def read_architecture(self) -> str:
        return read_architecture(self.command)

    def list_images(self) -> list[PresentImage]:
        return list_images(self.command)

    def send(self, images: Sequence[ArchivedImage], on_progress: Callable[[int, int], None]) -> Transfer | None:
        return send_images(self.command, images, on_progress)


@dataclass(frozen=True)
class NativeRuntime:
    """The images of cri-native on this host. `root` is its directory."""

    root: Path

    def read_architecture(self) -> str:
        return ARCHITECTURE

    def list_images(self) -> list[PresentImage]:
        images = ImageStore(self.root).list_images()
        return [PresentImage(name, image.id, decimal(image.size_bytes)) for image in images for name in image.names]

    def send(self, images: Sequence[ArchivedImage], on_progress: Callable[[int, int], None]) -> Transfer | None:
        store = ImageStore(self.root)
        present = {(image.reference, image.digest) for image in self.list_images()}
        missing = [image for image in images if (image.reference, image.config.digest) not in present]
        sizes = [sum(layer.size_bytes for layer in image.layers) for image in missing]
        try:
            for number, image in enumerate(missing):
                on_progress(sum(sizes[:number]), sum(sizes))
                store.load(image)
        except ImageError as error:
            raise ProvisioningError(str(error)) from error
        return Transfer(sum(len(image.layers) for image in missing), sum(sizes)) if missing else None


def list_machines(cluster: ManagedCluster) -> Targets:
    """Raises ProvisioningError if the cluster has no machines."""
    cluster.require_machines()
    return {name: MachineTarget(partial(cluster.build_root_command, name)) for name in cluster.machine_names}


def find_targets(root: Path) -> Targets:
    """Returns all targets. `root` is the directory in which `kfs up --runtime native` has its containers.

    Raises ProvisioningError if no cluster runs, or if a machine of the lab has stopped.
    """
    try:
        native = {NATIVE: NativeRuntime(root)} if has_cluster(root) else {}
    except PermissionError:
        native = {}  # only root can use it
    state_directory = StateDirectory.of_lab()
    provider = provider_for(loader.parse_existing_spec(loader.load_file(), state_directory), state_directory)
    running = provider.names() if provider.has_state() else {}
    if not running and not native:
        raise ProvisioningError(
            "no cluster with containers runs: start one with `make lab` or `sudo kfs up --runtime native`, or select one of"
            " `kfs cluster list` with --name"
        )
    if stopped := [name for name, is_running in running.items() if not is_running]:
        raise ProvisioningError(f"{', '.join(stopped)} must run: `make lab` starts all machines")
    machines = {name: MachineTarget(provider.access(provider.spec.machine(name)).argv) for name in running}
    return {**machines, **native}
