"""Role for the container runtime, and for the container images that no registry provides.

The runtime is containerd with its CRI plugin, or Docker with cri-dockerd, which uses containerd too.
`cluster.runtimes` decides how it shares the machine with an existing one.

containerd reads the mirrors and certificates of registries from a directory whose name depends on its content. A machine
therefore never uses a file that the user has removed. /etc/containerd/certs.d remains for files that others put there.
"""

import hashlib
import json
import posixpath
from collections.abc import Mapping, Sequence
from dataclasses import replace

from k8sfromscratch.components.cri_dockerd.config import DockerFlags
from k8sfromscratch.core.containers.protected_paths import MASKED_PATHS, READONLY_PATHS
from k8sfromscratch.core.network.overlay_entries import build_cni_config
from k8sfromscratch.machine_tool.layout import CNI_PLUGINS, PAUSE_IMAGE, PYTHON, REGISTRY_PORT, RUNTIME, SERVICE_PATH
from k8sfromscratch.provisioning import system
from k8sfromscratch.provisioning.cluster import http_proxy
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.cluster.health_checks import select_checks
from k8sfromscratch.provisioning.cluster.runtimes import can_use_crun, manages_docker
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.files import File, render
from k8sfromscratch.provisioning.migrations import EARLIER_PLUGINS
from k8sfromscratch.provisioning.model.decisions.containerd_places import USUAL, Containerd
from k8sfromscratch.provisioning.model.registries import convert_for_docker, read_registries
from k8sfromscratch.provisioning.model.sections.containerd import merge_config
from k8sfromscratch.provisioning.operations.decorators import Commands, machine_operation, role
from k8sfromscratch.provisioning.operations.facts import FilteredItems, read_fact
from k8sfromscratch.provisioning.operations.files import Steps, files
from k8sfromscratch.provisioning.operations.images import containerd_images, docker_images
from k8sfromscratch.provisioning.operations.services import healthy, services
from k8sfromscratch.provisioning.operations.units import (
    WITH_WRITABLE_SYSCTLS,
    Service,
    component,
    find_start_s,
    service,
)

CERTIFICATES = "/etc/containerd/certs.d"


@role("Runtime")
def runtime(machine: Machine) -> None:
    """Runs the container runtime and loads the project's images. Call it on all machines, after `base`."""
    proxy = http_proxy.build_environment_files(machine)
    registries = _read_registries(machine)
    files("The proxy", proxy, unwanted=[] if proxy else [http_proxy.ENVIRONMENT_FILE])
    _provide_plugins("The reference plugins of CNI")
    if machine.containerd:
        _containerd(machine, machine.containerd, registries, proxy)
    if machine.settings.runtime == "docker":
        _docker(machine, registries, proxy)
    else:
        containerd_images("Images", machine.artifacts.images)


def _containerd(machine: Machine, place: Containerd, registries: Mapping[str, str], proxy: Sequence[File]) -> None:
    settings = machine.settings
    digest = hashlib.sha256(repr(sorted(registries.items())).encode()).hexdigest()[:12]
    directory = f"{posixpath.dirname(place.config)}/registries-{digest}"
    files("containerd's registries", [File(f"{directory}/{name}", text) for name, text in registries.items()])
    is_bundled = settings.runtime == "containerd" and settings.containerd_program == "bundled"
    # Not through the link RUNTIME: a pod keeps these paths, also if an upgrade changes the link.
    programs = f"{machine.artifacts.environment.runtime.root}/bin"
    uses_crun = is_bundled and can_use_crun(machine.facts, settings.cgroup_driver)
    base_spec = File(f"{posixpath.dirname(place.config)}/containerd-spec.json", render_base_spec())
    text = render(
        "containerd/config.toml.j2",
        beside=place if place != USUAL else None,
        pause_image=PAUSE_IMAGE,
        timeout_factor=machine.data.timeout_factor,
        registries=f"{directory}:{CERTIFICATES}" if registries else CERTIFICATES,
        cgroup_driver=settings.cgroup_driver,
        plugins=CNI_PLUGINS,
        base_spec=base_spec.path,
        crun=f"{programs}/crun" if uses_crun else "",
    )
    try:
        text = merge_config(text, machine.containerd_configs)
    except ValueError as error:
        raise StepFailed(f"containerd_config of {machine.name}: {error}", code=Code.INVALID_SETTING) from None
    wanted = service(
        "containerd",
        [File(place.config, text), base_spec, *proxy],
        program=f"{programs}/containerd" if is_bundled else machine.facts.containerd,
        launcher=WITH_WRITABLE_SYSCTLS if uses_crun and machine.facts.has_read_only_ipc_sysctls else "",
        config=place.config,
        path=f"{programs}:{SERVICE_PATH}" if is_bundled else SERVICE_PATH,
        ca_file=machine.ca_file,
        proxy=proxy,
        start_s=find_start_s(machine),
    )
    services("containerd", replace(wanted, unit=place.unit))
    healthy("containerd is healthy", *select_checks(machine, "containerd"))


def render_base_spec() -> str:
    return render("containerd/base-spec.json.j2", masked_paths=MASKED_PATHS, readonly_paths=READONLY_PATHS)


def _docker(machine: Machine, registries: Mapping[str, str], proxy: Sequence[File]) -> None:
    flags = DockerFlags(pod_infra_container_image=PAUSE_IMAGE, cni_bin_dir=CNI_PLUGINS)
    daemon = [_configure_docker(machine, registries, proxy)] if manages_docker(machine.facts) else []
    services("Docker", *daemon, component(machine, "cri-dockerd", "CRI server for Docker", flags, []))
    healthy("Docker is healthy", *select_checks(machine, "docker", "cri-dockerd"))
    docker_images("Images", machine.artifacts.images)


def _configure_docker(machine: Machine, registries: Mapping[str, str], proxy: Sequence[File]) -> Service:
    found = convert_for_docker(registries)
    files("Docker's registries", [File(f"/etc/docker/certs.d/{name}", text) for name, text in found.files.items()])
    driver = machine.settings.cgroup_driver
    text = render("docker/daemon.json.j2", python=PYTHON, mirrors=list(found.mirrors), cgroup_driver=driver)
    inputs = [File("/etc/docker/daemon.json", text), *proxy]
    return service("docker", inputs, program=machine.facts.dockerd, proxy=proxy, start_s=find_start_s(machine))


def _read_registries(machine: Machine) -> dict[str, str]:
    """Returns the user's files, and the CA for the cluster's own registry."""
    found = read_registries(machine.settings.registries) if machine.settings.registries else {}
    own = f"{machine.deployment.masters[0].address}:{REGISTRY_PORT}/ca.crt"
    return found | ({own: machine.pki.authority().content} if machine.settings.registry else {})


class MissingPlugins(FilteredItems):
    """The plugins that containerd would not find, and those that are links of release 0.37.1."""

    def command(self, items: Sequence[str]) -> str:
        file = f"{CNI_PLUGINS}/$name"
        is_earlier = f'[ -L {file} ] && [ "$(readlink {file})" = {EARLIER_PLUGINS}/./$name ]'
        return f"for name in {' '.join(items)}; do if [ ! -e {file} ] || {{ {is_earlier}; }}; then echo $name; fi; done"


@machine_operation(lambda: {MissingPlugins: system.PLUGINS})
def _provide_plugins(machine: Machine) -> Commands:
    """Adds a script for each missing plugin. A network plugin may replace it; through a link, it would change the layer."""
    if missing := read_fact(machine, MissingPlugins, system.PLUGINS):
        machine.announce("create", CNI_PLUGINS, "the reference plugins")
        folders = f"{RUNTIME}/usr/lib/cni {EARLIER_PLUGINS}"
        scripts = [render_plugin_script(name, folders) for name in missing]
        yield Steps(
            files=[File(f"{CNI_PLUGINS}/{name}", text, "755") for name, text in zip(missing, scripts, strict=True)]
        )


def render_plugin_script(name: str, folders: str) -> str:
    """`idle` contains the texts around the previous result in the input of a chained plugin that has nothing to do."""
    network = build_cni_config({}, mtu=0)
    idle = None
    for plugin in network["plugins"]:
        if plugin["type"] == name and "capabilities" in plugin:
            given = plugin | {"cniVersion": network["cniVersion"], "name": network["name"], "prevResult": "RESULT"}
            before, after = json.dumps(given, sort_keys=True, separators=(",", ":")).split('"RESULT"')
            idle = {"before": before, "after": after}
    return render("scripts/cni_plugin.sh.j2", name=name, folders=folders, idle=idle)
