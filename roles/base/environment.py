"""Installs the project's Python environment, the venv /opt/k8sfromscratch.

It is unpacked from the files that the control host has built (`provisioning.artifacts.environment`), so the machine
needs no network access. Two stamp files contain the hashes of its parts: the dependencies, and the project's own
package. If services use the environment, the new one is prepared beside it, and the role `rollout` switches to it.
"""

from collections.abc import Generator
from pathlib import Path
from typing import Any

from pyinfra.api import FileUploadCommand, operation
from pyinfra.api.exceptions import PyinfraError
from pyinfra.context import host, state

from k8sfromscratch import DATA_FORMAT
from k8sfromscratch.core.lifecycle.rollout import APISERVER, Release, check_version
from k8sfromscratch.provisioning.artifacts.environment import VENV, Environment
from k8sfromscratch.roles.lib.cluster import is_rehearsal, node_of
from k8sfromscratch.roles.lib.commands import Steps
from k8sfromscratch.roles.lib.installed_code import NEXT, Installed, InstalledRelease, change_release
from k8sfromscratch.roles.lib.pending import get_pending
from k8sfromscratch.roles.lib.plan import announce
from k8sfromscratch.roles.lib.remote import StepFailed, build_failure


def describe_release(wanted: Environment) -> Release:
    return Release(wanted.version, DATA_FORMAT, wanted.identity)


def read_installed(wanted: Environment) -> Installed:
    """Reads the machine's code while pyinfra prepares the deployment. Raises PyinfraError, which ends it before any
    change, if the machine must not get the code `wanted`.
    """
    installed = host.data.installed_code = host.get_fact(InstalledRelease)
    if installed.current and installed.units and not (installed.is_restored or is_rehearsal()):
        name, release = node_of(host).name, describe_release(wanted)
        problem = check_version(name, installed.current, release)
        if "masters" in host.groups and APISERVER not in installed.units and installed.current != release:
            problem = f"{name} would become a master during an upgrade: deploy it as a worker first"
        if problem:
            raise PyinfraError(f"the deployment stops before any change: {problem}")
    return installed


@operation()
def environment(wanted: Environment, installed: Installed) -> Generator[Any, None, None]:
    """Unpacks the parts that have changed. The stamps are written last, so that an interrupted installation is
    repeated.
    """
    pending, current, release = get_pending(), installed.current, describe_release(wanted)
    pending.unfinished = installed.unfinished
    is_in_use = bool(current and installed.units) and not installed.is_restored
    if is_in_use and not installed.has_checkpoint and state.is_executing:
        # An interrupted first deployment has left no copy of the settings, which the next roles overwrite.
        try:
            change_release(host, "checkpoint")
        except StepFailed as error:
            yield build_failure(str(error))
    if current == release and not installed.changed_file:
        return
    pending.has_code = is_in_use
    if is_in_use and installed.next == release and not installed.changed_file:
        return
    cause = f"{installed.changed_file} was changed" if current == release else f"replaces {current}" if current else ""
    announce("install", f"k8sfromscratch {release}", cause)
    place = NEXT if is_in_use else VENV
    site = wanted.site.replace(VENV, place, 1)
    if current and current.identity.split()[0] == wanted.dependencies_hash and not installed.changed_file:
        before = [f"rm -rf {NEXT} && mkdir -p {site} && cp {VENV}/dependencies.stamp {NEXT}"] if is_in_use else []
    else:
        fresh = f"rm -rf {place} && {wanted.interpreter} -m venv --without-pip {place}"
        stamp = f"echo {wanted.dependencies_hash} > {place}/dependencies.stamp"
        yield from _unpack(wanted.dependencies, wanted, site, site, before=[fresh], after=stamp)
        before = []
    before.append(f"rm -rf {place}/project.stamp {site}/k8sfromscratch {site}/k8sfromscratch-*")
    stamp = f"echo {wanted.project_hash} > {place}/project.stamp"
    package = f"{site}/k8sfromscratch"
    yield from _unpack(wanted.project, wanted, site, package, before=before, after=stamp)


def _unpack(
    archive: Path, wanted: Environment, site: str, part: str, *, before: list[str], after: str
) -> Generator[Any, None, None]:
    upload_path = f"/var/tmp/{archive.name}"
    yield FileUploadCommand(str(archive), upload_path)
    compiling = [] if wanted.compiled else [f"{wanted.interpreter} -m compileall -q -j 0 {part}"]
    # With the control host's times, the files could be newer than the stamp, and count as changed.
    yield Steps("umask 022", *before, f"tar -xzmf {upload_path} -C {site} && rm {upload_path}", *compiling, after)
