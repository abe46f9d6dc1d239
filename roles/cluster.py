"""Assigns the roles to the machines, in order.

All hosts finish an operation before any host starts the next one. A role can therefore rely on what earlier roles did
on other hosts.
"""

from pyinfra.api.exceptions import PyinfraError
from pyinfra.context import host

from k8sfromscratch.provisioning.artifacts import build as artifacts
from k8sfromscratch.provisioning.errors import LabError
from k8sfromscratch.roles.addons import addons
from k8sfromscratch.roles.base import base
from k8sfromscratch.roles.checks import checks
from k8sfromscratch.roles.control_plane import control_plane
from k8sfromscratch.roles.etcd import etcd
from k8sfromscratch.roles.lib.cluster import is_monitored
from k8sfromscratch.roles.log_collector import log_collector
from k8sfromscratch.roles.node import node
from k8sfromscratch.roles.pki import pki
from k8sfromscratch.roles.preflight import get_python_version, get_release, has_passed, preflight
from k8sfromscratch.roles.registry import registry
from k8sfromscratch.roles.runtime import runtime


def cluster() -> None:
    """Installs or updates the cluster on the groups `masters` and `workers`. pyinfra calls it once for each host."""
    preflight()

    if has_passed():
        try:
            built = artifacts.ensure(get_python_version(), monitoring=is_monitored())
        except (LabError, OSError) as error:
            # pyinfra prints errors of this type without a traceback.
            raise PyinfraError(f"this host cannot build the files for the machines: {error}") from error
        wheel = built.environment.identity
        base(built.environment)
        pki()
        if "masters" in host.groups:
            # The masters start the services that the workers wait for.
            etcd(wheel=wheel)
            control_plane(wheel=wheel)
            addons(
                image=built.image("addons").reference,
                prometheus=built.image("prometheus").reference if is_monitored() else "",
            )
            registry()
        runtime(images=built.images, wheel=wheel, release=get_release())
        node(wheel=wheel)
        log_collector(wheel=wheel)
        checks()
