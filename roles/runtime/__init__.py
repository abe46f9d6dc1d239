"""Role for the container runtime, and for the container images that no registry provides.

The runtime is containerd with its CRI plugin, or Docker (`runtime.docker`), which uses containerd too.
"""

import shlex
from collections.abc import Generator, Sequence
from pathlib import Path
from typing import Any, Protocol

from pyinfra.api.command import FileUploadCommand
from pyinfra.api.operation import operation
from pyinfra.context import host, state

from k8sfromscratch.roles.base import packages
from k8sfromscratch.roles.lib import http_proxy
from k8sfromscratch.roles.lib.artifacts import get_artifacts, get_release
from k8sfromscratch.roles.lib.cluster import get_setting
from k8sfromscratch.roles.lib.commands import File, Steps
from k8sfromscratch.roles.lib.facts import CommandSucceeds, ContainerdImages
from k8sfromscratch.roles.lib.files import files, render
from k8sfromscratch.roles.lib.plan import announce, note
from k8sfromscratch.roles.lib.role import role, select_defaults
from k8sfromscratch.roles.lib.services import get_patience, healthy, services, unit
from k8sfromscratch.roles.lib.settings import uses_flannel
from k8sfromscratch.roles.runtime.docker import CHECKS as DOCKER_CHECKS
from k8sfromscratch.roles.runtime.docker import CLIENT_PACKAGES, docker_config, docker_units, load_docker_images
from k8sfromscratch.roles.runtime.docker import PACKAGES as DOCKER_PACKAGES
from k8sfromscratch.roles.runtime.registries import (
    CERTIFICATES,
    containerd_registries,
    docker_registries,
)

CONTAINERD_PACKAGES = ("containerd", "runc", "containernetworking-plugins")
PACKAGED_PLUGINS, USERS_PLUGINS = "/usr/lib/cni", "/opt/cni/bin"
"""Directories of CNI plugins. The published manifests of network plugins install their programs in the second."""
IS_STOPPED = "command -v ctr && ! systemctl is-active containerd"
PAUSE_IMAGE = "registry.k8s.io/pause:3.10"


class Image(Protocol):
    """An archive on the control host. `digest` is the digest of its manifest, `config_digest` of its configuration."""

    @property
    def reference(self) -> str: ...
    @property
    def archive(self) -> Path: ...
    @property
    def digest(self) -> str: ...
    @property
    def config_digest(self) -> str: ...


def configuration(
    patience: float, registries: str = CERTIFICATES, cgroup_driver: str = "cgroupfs", plugins: str = PACKAGED_PLUGINS
) -> str:
    """`registries` is a list of directories in the format of /etc/containerd/certs.d, separated by colons."""
    return render(
        "containerd/config.toml.j2",
        pause_image=PAUSE_IMAGE,
        patience=patience,
        registries=registries,
        cgroup_driver=cgroup_driver,
        plugins=plugins,
    )


def _find_cgroup_driver() -> str:
    return get_setting("cgroup_driver")


def uses_docker() -> bool:
    return get_setting("runtime") == "docker"


def runtime_packages(release: str = "") -> tuple[str, ...]:
    """Returns the packages of this host's container runtime. `release` (`debian 13`) adds those that only this release
    needs.
    """
    docker = (*DOCKER_PACKAGES, *CLIENT_PACKAGES.get(release, ())) if uses_docker() else ()
    return (*CONTAINERD_PACKAGES, *docker)


@role(
    "Runtime",
    data_defaults=select_defaults(
        "cgroup_driver", "cni", "runtime", "cri_dockerd_flags", "patience", "registries", *http_proxy.SETTINGS
    ),
)
def runtime() -> None:
    """Runs the container runtime and loads the project's images. Call it on all machines, after `base`."""
    images = get_artifacts().images
    packages(name="The runtime's packages", wanted=runtime_packages(get_release()))
    plugins = PACKAGED_PLUGINS if uses_flannel() else USERS_PLUGINS
    if not uses_flannel():
        copy_plugins(name="The reference plugins of CNI")
    proxy = http_proxy.build_environment_files()
    directories, certificates = containerd_registries()
    config = File(
        "/etc/containerd/config.toml", configuration(get_patience(), directories, _find_cgroup_driver(), plugins)
    )
    files(
        name="containerd's configuration",
        wanted=[config, *certificates, *proxy],
        unwanted=[] if proxy else [http_proxy.ENVIRONMENT_FILE],
    )
    services(
        name="containerd",
        units={"containerd.service": unit("containerd.service.j2", reads=[config, *proxy], proxy=proxy)},
    )
    healthy(name="containerd is healthy", units={"containerd.service": "run ctr version"})
    if uses_docker():
        mirrors, certificates = docker_registries()
        settings = docker_config(mirrors, _find_cgroup_driver())
        files(name="Docker's configuration", wanted=[settings, *certificates])
        services(name="Docker", units=docker_units(settings, PAUSE_IMAGE, plugins, proxy))
        healthy(name="Docker is healthy", units=DOCKER_CHECKS)
        load_docker_images(name="Images", wanted=images)
    else:
        load_images(name="Images", wanted=images)


@operation()
def copy_plugins() -> Generator[str, None, None]:
    """Copies the plugins that are missing. A network plugin would write through a link into the package's file."""
    each = f'for plugin in {PACKAGED_PLUGINS}/*; do copy="{USERS_PLUGINS}/${{plugin##*/}}"; test -e "$copy" ||'
    if not host.get_fact(CommandSucceeds, check=f"{each} exit 1; done"):
        announce("create", USERS_PLUGINS, "the reference plugins")
        yield f'mkdir -p {USERS_PLUGINS} && {each} {{ cp "$plugin" "$copy.new" && mv "$copy.new" "$copy"; }} || exit 1; done'


@operation()
def load_images(wanted: Sequence[Image]) -> Generator[Any, None, None]:
    """Imports the images that containerd does not have or has with other content.

    The label keeps the kubelet from deleting them if the disk is full, because no registry provides them.
    """
    if not state.is_executing and host.get_fact(CommandSucceeds, check=IS_STOPPED):
        note(f"containerd does not run on {host.data.node_name}, so the plan lacks its images")
        return
    present = host.get_fact(ContainerdImages)
    # Images are unpacked when the first container uses them, because most machines never run most images. On slow
    # machines they are unpacked here: otherwise creating the first container would exceed its time limit again and
    # again.
    unpacking = "" if get_patience() > 1 else "--no-unpack "
    missing = {
        f"/var/tmp/{image.archive.name}": image for image in wanted if present.get(image.reference) != image.digest
    }
    for image in missing.values():
        announce("install", image.reference, "image")
    for upload_path, image in missing.items():
        yield FileUploadCommand(str(image.archive), upload_path)
    ctr = "ctr --namespace k8s.io images"
    if missing:
        yield Steps(
            *(
                f"{ctr} import {unpacking}{shlex.quote(upload_path)}"
                f" && {ctr} label {shlex.quote(image.reference)} io.cri-containerd.pinned=pinned"
                f" && rm {shlex.quote(upload_path)}"
                for upload_path, image in missing.items()
            )
        )
