"""Decides how our container runtime shares a machine with a containerd or a Docker that is already there.

    the machine has           runtime: containerd                      runtime: docker
    nothing                   ours, at the usual place                 refused
    a containerd or Docker    ours, with its own unit, socket, data    its Docker; we configure it only if it is unused

A runtime that a deployment has set up stays at its place, because it has the images and the running pods.
"""

from collections.abc import Iterator

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.machine_facts import MachineFacts
from k8sfromscratch.provisioning.model.decisions.containerd_places import BESIDE, USUAL, Containerd

BUNDLED_MAJOR = 1
"""containerd 2 converts its database, which version 1 then cannot read."""
DOCKER = "docker.service"


def manages_docker(facts: MachineFacts) -> bool:
    """Returns whether a deployment writes Docker's unit and configuration."""
    is_in_use = facts.is_docker_configured or {DOCKER, USUAL.unit} & (facts.active_units - facts.own_units)
    return DOCKER in facts.own_units or not is_in_use


def place_containerd(facts: MachineFacts, runtime: str) -> Containerd | None:
    """Returns the containerd that a deployment runs, or None if the machine's Docker has its own."""
    if runtime == "docker":
        return USUAL if manages_docker(facts) else None
    if USUAL.unit in facts.own_units:
        return USUAL
    has_another = facts.containerd or USUAL.unit in facts.active_units
    return BESIDE if has_another or BESIDE.unit in facts.own_units else USUAL


def can_use_crun(facts: MachineFacts, cgroup_driver: str) -> bool:
    """crun starts containers faster than runc, but rejects split controllers. We have not tested it with systemd's cgroup
    driver, or with the machine's own containerd.
    """
    return not facts.has_split_controllers and cgroup_driver == "cgroupfs"


def list_problems(facts: MachineFacts, runtime: str, program: str, *, has_registries: bool) -> Iterator[str]:
    """`runtime` and `program` are the settings `runtime` and `containerd_program`."""
    if runtime == "docker":
        yield from _check_docker(facts, has_registries=has_registries)
    elif program == "machine" and not facts.containerd:
        yield Code.PROGRAM_MISSING.mark("containerd is not installed: install it, or remove `containerd_program`")
    elif program == "bundled" and facts.runs_own_containerd and facts.containerd_major > BUNDLED_MAJOR:
        yield Code.DOWNGRADE.mark(
            f"the pods run on the machine's containerd {facts.containerd_major}, whose data ours cannot read: set"
            " `containerd_program: machine`"
        )


def _check_docker(facts: MachineFacts, *, has_registries: bool) -> Iterator[str]:
    if not facts.dockerd or not facts.containerd:
        yield Code.PROGRAM_MISSING.mark("Docker is not installed: install it, or set `runtime: containerd`")
    elif not manages_docker(facts) and DOCKER not in facts.active_units:
        yield Code.PROGRAM_MISSING.mark("Docker does not run: run `systemctl enable --now docker`")
    elif not manages_docker(facts) and has_registries:
        yield Code.INVALID_SETTING.mark(
            "the machine's Docker keeps its own configuration: remove `registry` and `registries`, and configure"
            " the registries in /etc/docker"
        )
