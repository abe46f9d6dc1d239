"""Assigns the roles to the machines, in order. pyinfra runs this file once for each host.

All hosts finish an operation before any host starts the next one. A role can therefore rely on what earlier roles did
on other hosts.
"""

from pyinfra.api.exceptions import PyinfraError
from pyinfra.context import host

from k8sfromscratch.provisioning.artifacts import build as artifacts
from k8sfromscratch.provisioning.errors import LabError
from roles.addons import addons
from roles.base import base
from roles.checks import checks
from roles.control_plane import control_plane
from roles.etcd import etcd
from roles.lib.cluster import is_monitored
from roles.log_collector import log_collector
from roles.node import node
from roles.pki import pki
from roles.preflight import get_python_version, get_release, has_passed, preflight
from roles.registry import registry
from roles.runtime import runtime

preflight()

if has_passed():
    try:
        _artifacts = artifacts.ensure(get_python_version(), monitoring=is_monitored())
    except (LabError, OSError) as _error:
        # pyinfra prints errors of this type without a traceback.
        raise PyinfraError(f"this host cannot build the files for the machines: {_error}") from _error
    _wheel = _artifacts.environment.identity
    base(_artifacts.environment)
    pki()
    if "masters" in host.groups:
        # The masters start the services that the workers wait for.
        etcd(wheel=_wheel)
        control_plane(wheel=_wheel)
        addons(
            image=_artifacts.image("addons").reference,
            prometheus=_artifacts.image("prometheus").reference if is_monitored() else "",
        )
        registry()
    runtime(images=_artifacts.images, wheel=_wheel, release=get_release())
    node(wheel=_wheel)
    log_collector(wheel=_wheel)
    checks()
