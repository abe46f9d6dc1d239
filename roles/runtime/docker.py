"""Docker as container runtime: dockerd, and cri-dockerd, which connects the kubelet to it."""

import shlex
from collections.abc import Generator, Sequence
from typing import TYPE_CHECKING, Any

from pyinfra.api.command import FileUploadCommand
from pyinfra.api.operation import operation
from pyinfra.context import host

from k8sfromscratch.components.cri_dockerd.config import DockerFlags
from k8sfromscratch.roles.lib.commands import File, Steps
from k8sfromscratch.roles.lib.component import PYTHON, component_unit
from k8sfromscratch.roles.lib.facts import DockerImages
from k8sfromscratch.roles.lib.files import render
from k8sfromscratch.roles.lib.plan import announce
from k8sfromscratch.roles.lib.services import unit

if TYPE_CHECKING:
    from k8sfromscratch.roles.runtime import Image

PACKAGES = ("docker.io",)
CLIENT_PACKAGES = {"debian 13": ("docker-cli",)}
"""Further packages of releases whose `docker.io` does not contain the program `docker`."""
CHECKS = {"docker.service": "run docker version", "cri-dockerd.service": "run test -S /run/cri-dockerd.sock"}


def docker_config(mirrors: Sequence[str] = (), cgroup_driver: str = "cgroupfs") -> File:
    """`mirrors` are the URLs of mirrors of Docker Hub."""
    return File(
        "/etc/docker/daemon.json",
        render("docker/daemon.json.j2", python=PYTHON, mirrors=list(mirrors), cgroup_driver=cgroup_driver),
    )


def docker_units(config: File, pause_image: str, plugins: str, proxy: Sequence[File]) -> dict[str, str]:
    """Returns the units of dockerd and cri-dockerd. They need containerd.

    `plugins` is the directory of the CNI plugins, and `proxy` contains the file with the variables of a proxy.
    """
    return {
        "docker.service": unit("docker.service.j2", reads=[config, *proxy], proxy=proxy),
        "cri-dockerd.service": component_unit(
            "cri-dockerd",
            "cri_dockerd",
            argv=DockerFlags(pod_infra_container_image=pause_image, cni_bin_dir=plugins).argv(),
            reads=[],
            description="CRI server for Docker",
        ),
    }


@operation()
def load_docker_images(wanted: Sequence["Image"]) -> Generator[Any, None, None]:
    """Loads the images that Docker does not have or has with other content."""
    present = host.get_fact(DockerImages, references=[image.reference for image in wanted])
    missing = {
        f"/var/tmp/{image.archive.name}": image
        for image in wanted
        if image.reference not in present or present[image.reference] != image.config_digest
    }
    for image in missing.values():
        announce("install", image.reference, "image")
    for upload_path, image in missing.items():
        yield FileUploadCommand(str(image.archive), upload_path)
    if missing:
        yield Steps(
            *(
                f"docker load --quiet --input {shlex.quote(upload_path)} && rm {shlex.quote(upload_path)}"
                for upload_path in missing
            )
        )
