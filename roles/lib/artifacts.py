"""The files that the control host builds for the current machine: the Python environment and the container images."""

import threading
from pathlib import Path

from pyinfra.api import DeployError
from pyinfra.context import host
from pyinfra.facts.server import Arch, Command, OsRelease

from k8sfromscratch.provisioning.artifacts import build, mirror
from k8sfromscratch.provisioning.artifacts.bundle import Bundle, BundledSystem, open_bundle
from k8sfromscratch.provisioning.artifacts.wheelhouse import ARCHITECTURES, NODE_PYTHON
from k8sfromscratch.provisioning.errors import LabError
from k8sfromscratch.roles.lib.cluster import is_monitored
from k8sfromscratch.roles.lib.releases import PYTHONS

_bundles: dict[str, Bundle] = {}
_LOCK = threading.Lock()


def get_release() -> str:
    """Returns the current host's release: `debian 13`. The preflight has usually stored it in the host's data."""
    if getattr(host.data, "os_release", None) is None:
        found = host.get_fact(OsRelease)
        host.data.os_release = f"{found.get('id')} {found.get('version_id')}"
    return str(host.data.os_release)


def get_architecture() -> str:
    """Returns the current host's architecture: `amd64` or `arm64`. Raises DeployError for others."""
    if getattr(host.data, "machine_architecture", None) is None:
        host.data.machine_architecture = host.get_fact(Arch)
    if host.data.machine_architecture not in ARCHITECTURES:
        raise DeployError(f"{host.name}: architecture {host.data.machine_architecture} is not supported")
    return ARCHITECTURES[host.data.machine_architecture]


def find_bundled() -> BundledSystem | None:
    """Returns the current host's part of the file in the host data `bundle`, or None without one. Raises DeployError."""
    if not (name := getattr(host.data, "bundle", None)):
        return None
    try:
        with _LOCK:
            if name not in _bundles:
                _bundles[name] = open_bundle(Path(name).expanduser())
        return _bundles[name].select(get_release(), get_architecture())
    except (LabError, OSError) as error:
        raise DeployError(f"the bundle cannot be used: {error}") from error


def get_artifacts() -> build.Artifacts:
    """Returns the artifacts of the current host, and builds those that the cache lacks. Raises DeployError."""
    if bundled := find_bundled():
        return bundled.get_artifacts(monitoring=is_monitored())
    if mirror.search_mirror() is None:
        sources = host.get_fact(Command, command=mirror.PRINT_SOURCES) or ""
        mirror.offer_sources(lambda: sources)
    try:
        return build.ensure(PYTHONS.get(get_release(), NODE_PYTHON), get_architecture(), monitoring=is_monitored())
    except (LabError, OSError) as error:
        # pyinfra prints errors of this type without a traceback.
        raise DeployError(f"this host cannot build the files for the machines: {error}") from error
