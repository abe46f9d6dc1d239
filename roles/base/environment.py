"""Installs the project's Python environment, the venv /opt/k8sfromscratch.

It is unpacked from the files that the control host has built (`provisioning.artifacts.environment`), so the machine
needs no network access. Stamp files contain the hashes of its parts: the dependencies, those that only masters have, and
the project's own package. If services use the environment, the new one is prepared beside it, and the rollout switches
to it.
"""

from pathlib import Path

from pyinfra.api import FileUploadCommand

from k8sfromscratch.machine_tool.layout import MASTER_PACKAGES, NEXT_VENV, UPLOADS, VENV
from k8sfromscratch.provisioning.artifacts.environment import Environment
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.operations.decorators import Commands, machine_operation
from k8sfromscratch.provisioning.operations.files import Steps


@machine_operation()
def environment(machine: Machine) -> Commands:
    """Unpacks the parts that have changed. The stamps are written last, so that an interrupted installation is repeated."""
    wanted = machine.artifacts.environment
    release = machine.wanted_release
    installed = machine.installation.release
    current = installed.current
    is_in_use = installed.is_in_use
    machine.pending.unfinished = installed.unfinished
    if is_in_use and not installed.has_checkpoint and machine.deployment.is_executing:
        # An interrupted first deployment has left no copy of the settings, which the next roles overwrite.
        machine.remote.checkpoint()
    has_dependencies = current is not None and current.has_dependencies(wanted.dependencies_hash)
    is_master = machine.is_master or machine.installation.has_control_plane  # it may lose that role later in this run
    if is_master and has_dependencies and not installed.has_master_packages:
        machine.announce("install", MASTER_PACKAGES, "the Python packages of masters")
        yield from _unpack_for_masters(wanted, VENV)
    if current == release and not installed.changed_file:
        return
    machine.pending.has_code = is_in_use
    if is_in_use and installed.next == release and not installed.changed_file:
        return
    cause = ""
    if current == release:
        cause = f"{installed.changed_file} was changed"
    elif current:
        cause = f"replaces {current}"
    machine.announce("install", f"k8sfromscratch {release}", cause)
    place = NEXT_VENV if is_in_use else VENV
    site = wanted.site.replace(VENV, place, 1)
    if has_dependencies and not installed.changed_file:
        before = [f"rm -rf {place} && mkdir -p {site} && cp {VENV}/dependencies.stamp {place}"] if is_in_use else []
    else:
        stamp = f"echo {wanted.dependencies_hash} > {place}/dependencies.stamp"
        yield from _unpack(wanted.dependencies, wanted, site, site, before=_create_venv(wanted, place), after=stamp)
        if is_master:
            yield from _unpack_for_masters(wanted, place)
        before = []
    before.append(f"rm -rf {place}/project.stamp {site}/k8sfromscratch {site}/k8sfromscratch-*")
    stamp = f"echo {wanted.project_hash} > {place}/project.stamp"
    yield from _unpack(wanted.project, wanted, site, f"{site}/k8sfromscratch", before=before, after=stamp)


def _create_venv(wanted: Environment, venv: str) -> list[str]:
    """Returns the commands. The last one fails if this machine cannot run our Python, which a rollback would need."""
    return [
        f"rm -rf {venv}",
        f"mkdir -p {venv}/bin {wanted.site.replace(VENV, venv, 1)}",
        *(f"ln -s {target} {venv}/{path}" for path, target in wanted.links.items()),
        f"echo '{wanted.configuration}' >{venv}/pyvenv.cfg",
        f"{venv}/bin/python -I -c 'import ssl'",
    ]


def _unpack_for_masters(wanted: Environment, venv: str) -> Commands:
    folder = MASTER_PACKAGES.replace(VENV, venv, 1)
    fresh = [f"rm -rf {folder}.stamp {folder}", f"install -d -m 755 {folder}"]
    stamp = f"echo {wanted.dependencies_hash} > {folder}.stamp"
    yield from _unpack(wanted.for_masters, wanted, folder, folder, before=fresh, after=stamp)


def _unpack(archive: Path, wanted: Environment, site: str, part: str, *, before: list[str], after: str) -> Commands:
    upload_path = UPLOADS + archive.name
    yield FileUploadCommand(str(archive), upload_path)
    compiling = [] if wanted.compiled else [f"{wanted.interpreter} -m compileall -q -j 0 {part}"]
    # With the control host's times, the files could be newer than the stamp, and count as changed.
    unpacking = f"tar -xzmf {upload_path} -C {site} && rm {upload_path}"
    yield Steps(*before, unpacking, *compiling, f"sync --file-system {site}", after)
