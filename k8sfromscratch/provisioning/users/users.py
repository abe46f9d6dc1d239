"""Brings the cluster to the setting `users`.

    store who has left, with the keys ─► revoke their certificates ─► delete and write the bindings

The record comes first, so that a killed deployment loses no revocation. No step waits for `prune`.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from k8sfromscratch.api.times import format_time
from k8sfromscratch.core.lifecycle.keys import PEOPLE, KeySet
from k8sfromscratch.core.lifecycle.rotation import mark_keys_taken
from k8sfromscratch.machine_tool.api import Api
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.provisioning.cluster.control_host import USER_VARIABLE, find_own_name, update_host_record
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Procedure
from k8sfromscratch.provisioning.cluster.key_store import parse_people
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError, StepFailed
from k8sfromscratch.provisioning.keys.key_copies import update_copies
from k8sfromscratch.provisioning.manifests.connection import NoCluster, connect
from k8sfromscratch.provisioning.model.decisions.people import (
    People,
    Transition,
    change_users,
    find_name_problem,
    format_people,
    list_unknown_holders,
)
from k8sfromscratch.provisioning.model.sections.users import list_admins
from k8sfromscratch.provisioning.plan import CLUSTER, Change
from k8sfromscratch.provisioning.users import rights
from k8sfromscratch.provisioning.users.decisions.bindings import describe_roles


def _find_transition(deployment: Deployment, keys: KeySet | None = None) -> Transition:
    """`keys` replace the present ones."""
    users = deployment.settings.users
    declared = {user.name for user in users if user.has_keys}
    people = parse_people(keys) if keys else deployment.key_store.read_people()
    return change_users(people, list_admins(users), declared, format_time(deployment.clock.now()))


def check_own_name(deployment: Deployment, keys: KeySet | None = None) -> None:
    """Raises StepFailed if this control host has the name of a user that cannot administer the cluster.

    It judges by the cluster file. Before a take-over, it judges by the record among the `keys`.
    """
    _check_name(deployment, parse_people(keys) if keys else _find_transition(deployment).people)


def check_name_after_restore(deployment: Deployment, keys: KeySet) -> None:
    """Raises StepFailed if `check_own_name` would refuse the deployment that follows the restore of these keys."""
    _check_name(deployment, _find_transition(deployment, keys).people)


def _check_name(deployment: Deployment, people: People) -> None:
    name = find_own_name(deployment.data)
    if problem := find_name_problem(name, people):
        raise StepFailed(
            f"this computer acts as {name}, but {problem}: let an administrator deploy, or set"
            f" {USER_VARIABLE} to your own name",
            code=Code.USER_NOT_ADMIN,
        )


def add_holder(deployment: Deployment) -> dict[str, str]:
    """Lets this host remember its name. Returns the file for `update_copies` if the cluster does not know it yet."""
    update_host_record(deployment.data, user=deployment.user)
    people = deployment.key_store.read_people()
    return {} if deployment.user in people.holders else {PEOPLE: format_people(people.add_holders([deployment.user]))}


@contextmanager
def _connect(deployment: Deployment) -> Iterator[Api]:
    try:
        with connect(deployment.active_masters[0]) as kubeconfig:
            yield Api(kubeconfig)
    except NoCluster:
        raise
    except (ProvisioningError, ApiFailure, OSError) as error:
        raise StepFailed(f"users: {error}") from error


def _plan(master: Machine) -> Iterator[Change]:
    deployment = master.deployment
    if master is not deployment.active_masters[0]:
        return
    users = deployment.settings.users
    before = deployment.key_store.read_people()
    transition = _find_transition(deployment)
    people = transition.people
    if not (users or people.revoked):
        return  # this host needs no connection to the API
    try:
        with _connect(deployment) as api:
            update = rights.compare(api, users, people.list_revocations())
    except NoCluster:
        if deployment.is_executing:
            raise
        update = rights.Update(None, (), ())
    names = update.list_users() | (people.users.keys() ^ before.users.keys()) | {*transition.with_keys}
    for name in sorted(names | ({*people.holders} - {*before.holders})):
        keys = "; it has had the keys, so `rotate` must follow" if name in transition.with_keys else ""
        if name in people.users:
            action = "update" if name in before.users else "create"
            yield Change(CLUSTER, action, f"user {name}", describe_roles(users, name) + keys)
        else:
            yield Change(CLUSTER, "delete", f"user {name}", f"its certificates are revoked{keys}")
    if not names and (update.revocations is not None or update.writes or update.deletions):
        yield Change(CLUSTER, "update", "the users' roles and revocations", "they differ from the record")


def _run(deployment: Deployment) -> None:
    transition = _find_transition(deployment)
    people = transition.people
    keys = deployment.key_store.read()
    assert keys is not None
    files = {PEOPLE: format_people(people)}
    if transition.with_keys:
        files |= mark_keys_taken(keys, transition.with_keys)
    update_copies(deployment, files)
    with _connect(deployment) as api:
        rights.write(api, rights.compare(api, deployment.settings.users, people.list_revocations()))
    if transition.leaving and (unknown := [name for name in list_unknown_holders(people) if name != deployment.user]):
        deployment.report.notify(
            f"These computers have the keys, and no name of `users`: {', '.join(unknown)}. If one belongs to"
            f" {' or '.join(transition.leaving)}, remove its SSH login from all machines, and run `kfs cluster rotate`"
        )


apply_users = Procedure("Users | Rights and revocations", _run, _plan, needs_changes=True)
"""It belongs to the masters, and needs their apiservers."""
