"""Installs or updates the cluster on the groups `masters` and `workers`: `pyinfra INVENTORY deploy.py`.

pyinfra runs this file once for each machine. All machines finish a step before any starts the next one. A *role* describes
one machine, and starts the services that do not run. A *procedure* runs once, and handles all machines in a safe order.
"""

from k8sfromscratch.provisioning.backups.copies import restore_volumes
from k8sfromscratch.provisioning.disruption.disruption import confirm_workloads
from k8sfromscratch.provisioning.history.history import begin_entry, check_origin, end_entry
from k8sfromscratch.provisioning.manifests.synchronize import apply_manifests
from k8sfromscratch.provisioning.members.changes import (
    join_members,
    remove_dead,
    remove_departed,
    remove_replaced_nodes,
    retire_replaced_keys,
)
from k8sfromscratch.provisioning.members.external_etcd import use_external_etcd
from k8sfromscratch.provisioning.members.full_etcd import repair_etcd
from k8sfromscratch.provisioning.members.reset import remember_state
from k8sfromscratch.provisioning.operations.decorators import procedure, rehearsed
from k8sfromscratch.provisioning.operations.session import get_machine, name_kubeconfig_at_end
from k8sfromscratch.provisioning.preflight.checks import preflight
from k8sfromscratch.provisioning.rollout.addon_pods import settle_addons
from k8sfromscratch.provisioning.rollout.reboot import resize_machines
from k8sfromscratch.provisioning.rollout.rollout import confirm_rollout, report_health, roll_out
from k8sfromscratch.provisioning.rollout.users_network import check_plugins_needs, wait_for_users_network
from k8sfromscratch.provisioning.users.users import apply_users
from k8sfromscratch.provisioning.volumes.moves import move_volumes
from k8sfromscratch.provisioning.volumes.shared_storage import connect_shared_storage
from k8sfromscratch.roles.addons import addons, dns_pods
from k8sfromscratch.roles.api_address import api_address
from k8sfromscratch.roles.backup import backup
from k8sfromscratch.roles.base import base
from k8sfromscratch.roles.checks import checks, node_ready
from k8sfromscratch.roles.control_plane import control_plane
from k8sfromscratch.roles.etcd import etcd
from k8sfromscratch.roles.log_collector import log_collector
from k8sfromscratch.roles.node import node
from k8sfromscratch.roles.pki import pki
from k8sfromscratch.roles.registry import registry
from k8sfromscratch.roles.renewal import renewal
from k8sfromscratch.roles.runtime import runtime


@rehearsed
def cluster(*, with_manifests: bool = True) -> None:
    """Your own deploy can call this function: `from k8sfromscratch.deploy import cluster`."""
    machine = get_machine()

    # Lock and check all machines. If one has a problem, none is changed.
    procedure(preflight)
    procedure(check_plugins_needs)
    procedure(check_origin)
    procedure(retire_replaced_keys)
    procedure(remember_state)
    base()
    pki()
    procedure(begin_entry)

    # The masters start the services that the workers wait for.
    if machine.is_master:
        if machine.settings.external_etcd:
            procedure(use_external_etcd)
        else:
            etcd()
            procedure(join_members)
            procedure(repair_etcd)
        control_plane()
        api_address()
    procedure(remove_replaced_nodes)
    if machine.is_master:
        if machine.is_new:  # the first nodes need the add-ons' permissions
            addons(with_dns_pods=False)
        registry()

    # Each machine is a node.
    runtime()
    node()
    log_collector()

    # A running cluster changes here: first the masters, then the workers, and then the add-ons.
    procedure(roll_out)
    if machine.is_master and not machine.is_new:
        addons()
    if machine.is_master:
        procedure(apply_users)

    # If the changed cluster is not healthy, all machines roll back.
    node_ready()
    if machine.is_master and machine.is_new:
        dns_pods()
    renewal()
    backup()
    procedure(connect_shared_storage)
    procedure(restore_volumes)
    procedure(settle_addons)
    checks()
    procedure(confirm_rollout)
    procedure(resize_machines)

    # The user's own objects, and the machines that have left the inventory.
    procedure(move_volumes)
    procedure(remove_dead)
    if machine.is_master and with_manifests:
        procedure(apply_manifests)
    if with_manifests:
        procedure(wait_for_users_network)
    procedure(remove_departed)
    procedure(confirm_workloads)
    procedure(report_health)
    procedure(end_entry)
    name_kubeconfig_at_end()


if not __package__:  # pyinfra runs this file
    cluster()
