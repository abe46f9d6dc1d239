"""Loads the container images that no registry provides into a machine's runtime."""

import shlex
from collections.abc import Callable, Sequence

from pyinfra.api import FactBase, FileUploadCommand
from pyinfra.context import state

from k8sfromscratch.machine_tool.layout import CTR, UPLOADS
from k8sfromscratch.provisioning.artifacts.images import Image
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.images import transfer
from k8sfromscratch.provisioning.operations.decorators import Commands, machine_operation
from k8sfromscratch.provisioning.operations.facts import ContainerdImages, DockerImages, read_fact
from k8sfromscratch.provisioning.operations.files import Steps


class ContainerdIsStopped(FactBase[bool]):
    """Whether the machine has containerd, and it does not run. It ignores its items."""

    default = bool

    def command(self, items: Sequence[str]) -> str:
        """`is-active` succeeds if one of the units runs."""
        return f"! ( {CTR} --version && ! systemctl is-active containerd kfs-containerd ) >/dev/null 2>&1 || echo yes"

    def process(self, output: list[str]) -> bool:
        return output == ["yes"]


@machine_operation(
    lambda wanted: {ContainerdImages: ()} | ({ContainerdIsStopped: ()} if state.check_for_changes else {})
)
def containerd_images(machine: Machine, wanted: Sequence[Image]) -> Commands:
    """Imports the images that containerd does not have or has with other content."""
    if not machine.deployment.is_executing and read_fact(machine, ContainerdIsStopped, ()):
        machine.deployment.report.notes.append(
            f"containerd does not run on {machine.name}, so the plan lacks its images"
        )
        return
    present = read_fact(machine, ContainerdImages, ())

    def load(image: Image, path: str) -> str:
        # The label keeps the kubelet from deleting the image if the disk is full.
        label = f"{CTR} images label {shlex.quote(image.reference)} io.cri-containerd.pinned=pinned"
        return f"{CTR} images import {path} && {label}"

    missing = [image for image in wanted if present.get(image.reference) != image.digest]
    yield from _load(machine, missing, load, transfer.ContainerdImages.sync)


@machine_operation(lambda wanted: {DockerImages: [image.reference for image in wanted]})
def docker_images(machine: Machine, wanted: Sequence[Image]) -> Commands:
    """Loads the images that Docker does not have or has with other content."""
    present = read_fact(machine, DockerImages, [image.reference for image in wanted])
    missing = [image for image in wanted if present.get(image.reference) != image.config_digest]
    yield from _load(
        machine, missing, lambda _, path: f"docker load --quiet --input {path}", transfer.DockerImages.sync
    )


def _load(
    machine: Machine, missing: Sequence[Image], build_command: Callable[[Image, str], str], sync: str
) -> Commands:
    paths = {UPLOADS + image.archive.name: image for image in missing}
    for image in missing:
        machine.announce("install", image.reference, "image")
    for path, image in paths.items():
        yield FileUploadCommand(str(image.archive), path)
    if missing:
        yield Steps(
            *(f"{build_command(image, shlex.quote(path))} && rm {shlex.quote(path)}" for path, image in paths.items()),
            sync,
        )
