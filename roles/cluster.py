"""Assigns the roles to the machines, in order.

All hosts finish an operation before any host starts the next one. A role can therefore rely on what earlier roles did
on other hosts. A running cluster changes in `rollout`: first the masters, then the workers, and then the add-ons.
"""

from pyinfra.context import host

from k8sfromscratch.roles.addons import addons
from k8sfromscratch.roles.api_address import api_address
from k8sfromscratch.roles.base import base
from k8sfromscratch.roles.checks import checks
from k8sfromscratch.roles.control_plane import control_plane
from k8sfromscratch.roles.etcd import etcd
from k8sfromscratch.roles.external_etcd import external_etcd
from k8sfromscratch.roles.lib.cluster import get_setting
from k8sfromscratch.roles.lib.hooks import hooked
from k8sfromscratch.roles.log_collector import log_collector
from k8sfromscratch.roles.manifests import manifests
from k8sfromscratch.roles.members import has_only_dead_departures, make_way, remove_departed
from k8sfromscratch.roles.node import node
from k8sfromscratch.roles.pki import pki
from k8sfromscratch.roles.preflight import has_passed, preflight
from k8sfromscratch.roles.preflight.store_guard import guard_store
from k8sfromscratch.roles.registry import registry
from k8sfromscratch.roles.renewal import renewal
from k8sfromscratch.roles.reset import remember
from k8sfromscratch.roles.rollout import finish_rollout, is_first_installation, is_partial_upgrade, rollout
from k8sfromscratch.roles.runtime import runtime
from k8sfromscratch.roles.scheduled_backups import backup


def cluster() -> None:
    """Installs or updates the cluster on the groups `masters` and `workers`. pyinfra calls it once for each host."""
    guard_store()
    preflight()
    if not has_passed():
        return
    remember()
    hooked(base)()
    hooked(pki)()
    if "masters" in host.groups:
        # The masters start the services that the workers wait for.
        if get_setting("external_etcd"):
            external_etcd()
        else:
            hooked(etcd)()
        hooked(control_plane)()
        api_address()
    make_way()
    if "masters" in host.groups:
        if is_first_installation():
            hooked(addons)()
        hooked(registry)()
    hooked(runtime)()
    hooked(node)()
    hooked(log_collector)()
    rollout()
    if "masters" in host.groups and not is_first_installation() and not is_partial_upgrade():
        hooked(addons)()
    renewal()
    backup()
    hooked(checks)()
    finish_rollout()
    if has_only_dead_departures():
        remove_departed()  # the user's workloads would wait for their pods on these nodes
    if "masters" in host.groups:
        hooked(manifests)()
    if not has_only_dead_departures():
        remove_departed()
