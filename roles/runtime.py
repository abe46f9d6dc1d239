"""Role for the container runtime, and for the container images that no registry provides.

The runtime is containerd with its CRI plugin, or Docker with cri-dockerd, which uses containerd too.

containerd reads the mirrors and certificates of registries from a directory whose name depends on its content. A machine
therefore never uses a file that the user has removed. /etc/containerd/certs.d remains for files that others put there.
"""

import hashlib
from collections.abc import Mapping, Sequence

from k8sfromscratch.components.cri_dockerd.config import DockerFlags
from k8sfromscratch.machine_tool.layout import (
    PYTHON,
    REGISTRY_PORT,
)
from k8sfromscratch.provisioning import system
from k8sfromscratch.provisioning.cluster import http_proxy
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.cluster.health_checks import select_checks
from k8sfromscratch.provisioning.cluster.registries import convert_for_docker, read_registries
from k8sfromscratch.provisioning.cluster.sections.containerd import merge_config
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.files import File, render
from k8sfromscratch.provisioning.operations.decorators import Commands, machine_operation, role
from k8sfromscratch.provisioning.operations.facts import IncompleteCopies, read_fact
from k8sfromscratch.provisioning.operations.files import files
from k8sfromscratch.provisioning.operations.images import containerd_images, docker_images
from k8sfromscratch.provisioning.operations.packages import packages
from k8sfromscratch.provisioning.operations.services import healthy, services
from k8sfromscratch.provisioning.operations.units import component, find_start_s, service

PACKAGED_PLUGINS = "/usr/lib/cni"
"""The directory of the distribution's CNI plugins."""
USERS_PLUGINS = "/opt/cni/bin"
"""The published manifests of network plugins install their programs here."""
CERTIFICATES = "/etc/containerd/certs.d"
PAUSE_IMAGE = "registry.k8s.io/pause:3.10"


@role("Runtime")
def runtime(machine: Machine) -> None:
    """Runs the container runtime and loads the project's images. Call it on all machines, after `base`."""
    settings = machine.settings
    proxy = http_proxy.build_environment_files(machine)
    registries = _read_registries(machine)
    packages("The runtime's packages", *system.list_runtime_packages(settings.runtime, machine.facts.release))
    _provide_plugins("The reference plugins of CNI")
    directory = (
        f"/etc/containerd/registries-{hashlib.sha256(repr(sorted(registries.items())).encode()).hexdigest()[:12]}"
    )
    files(
        "containerd's registries",
        [File(f"{directory}/{name}", text) for name, text in registries.items()],
        unwanted=[] if proxy else [http_proxy.ENVIRONMENT_FILE],
    )
    text = render(
        "containerd/config.toml.j2",
        pause_image=PAUSE_IMAGE,
        timeout_factor=machine.data.timeout_factor,
        registries=f"{directory}:{CERTIFICATES}" if registries else CERTIFICATES,
        cgroup_driver=settings.cgroup_driver,
        plugins=USERS_PLUGINS,
        uses_crun=_can_use_crun(machine),
    )
    try:
        text = merge_config(text, machine.containerd_configs)
    except ValueError as error:
        raise StepFailed(f"containerd_config of {machine.name}: {error}", code=Code.INVALID_SETTING) from None
    config = File("/etc/containerd/config.toml", text)
    services("containerd", service("containerd", [config, *proxy], proxy=proxy, start_s=find_start_s(machine)))
    healthy("containerd is healthy", *select_checks(machine, "containerd"))
    if settings.runtime == "docker":
        _docker(machine, registries, proxy)
    else:
        containerd_images("Images", machine.artifacts.images)


def _can_use_crun(machine: Machine) -> bool:
    """crun starts containers faster than runc, but works on fewer machines.

    Before 1.14.3 it rejects the containers of a newer containerd (crun's NEWS), so both must be from one release of
    Debian. It also rejects split controllers. We have not tested it with systemd's cgroup driver.
    """
    facts = machine.facts
    is_debians_pair = facts.has_crun and facts.release.startswith("debian ") and not facts.has_other_containerd
    return is_debians_pair and not facts.has_split_controllers and machine.settings.cgroup_driver == "cgroupfs"


def _docker(machine: Machine, registries: Mapping[str, str], proxy: Sequence[File]) -> None:
    found = convert_for_docker(registries)
    files("Docker's registries", [File(f"/etc/docker/certs.d/{name}", text) for name, text in found.files.items()])
    driver = machine.settings.cgroup_driver
    text = render("docker/daemon.json.j2", python=PYTHON, mirrors=list(found.mirrors), cgroup_driver=driver)
    flags = DockerFlags(pod_infra_container_image=PAUSE_IMAGE, cni_bin_dir=USERS_PLUGINS)
    services(
        "Docker",
        service("docker", [File("/etc/docker/daemon.json", text), *proxy], proxy=proxy, start_s=find_start_s(machine)),
        component(machine, "cri-dockerd", "CRI server for Docker", flags, []),
    )
    healthy("Docker is healthy", *select_checks(machine, "docker", "cri-dockerd"))
    docker_images("Images", machine.artifacts.images)


def _read_registries(machine: Machine) -> dict[str, str]:
    """Returns the user's files, and the CA for the cluster's own registry."""
    found = read_registries(machine.settings.registries) if machine.settings.registries else {}
    own = f"{machine.deployment.masters[0].address}:{REGISTRY_PORT}/ca.crt"
    return found | ({own: machine.pki.authority().content} if machine.settings.registry else {})


@machine_operation(lambda: {IncompleteCopies: [(PACKAGED_PLUGINS, USERS_PLUGINS)]})
def _provide_plugins(machine: Machine) -> Commands:
    """Adds the plugins that are missing. Links get the package's updates, and `/./` marks them as ours for the reset.

    Without flannel they are copies, because a network plugin would write through a link into the package's file.
    """
    add = "ln -sf" if machine.settings.cni == "flannel" else "cp"
    for_missing = f'for plugin in {PACKAGED_PLUGINS}/./*; do copy="{USERS_PLUGINS}/${{plugin##*/}}"; test -e "$copy" ||'
    if USERS_PLUGINS in read_fact(machine, IncompleteCopies, [(PACKAGED_PLUGINS, USERS_PLUGINS)]):
        machine.announce("create", USERS_PLUGINS, "the reference plugins")
        yield f'mkdir -p {USERS_PLUGINS} && {for_missing} {{ {add} "$plugin" "$copy.new" && mv "$copy.new" "$copy"; }} || exit 1; done'
