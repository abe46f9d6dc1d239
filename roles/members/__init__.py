"""Roles that make the cluster's machines those of the inventory: masters join, nodes are replaced, machines leave.

    etcd: `join_members` ─► control plane ─► `make_way` ─► kubelets, rollout, checks ─► `remove_departed`

The preflight has planned these steps (`core.lifecycle.departures`), and has refused a change that is not safe. Each role
observes the cluster again before it acts. A machine is removed only with the host data `prune`, and never in a run
with --limit.
"""

import time
from collections.abc import Callable, Generator, Sequence
from typing import Any

from pyinfra.api.operation import operation
from pyinfra.context import host, state

from k8sfromscratch.core.lifecycle.departures import plan_changes, plan_replacements
from k8sfromscratch.core.lifecycle.topology import Action, Refused, Role, Step
from k8sfromscratch.provisioning.cluster.recording import record_cluster
from k8sfromscratch.provisioning.notices import report_removal
from k8sfromscratch.roles.lib.cluster import is_absent, node_of, uses_balancer
from k8sfromscratch.roles.lib.plan import announce
from k8sfromscratch.roles.lib.remote import StepFailed, once, run_once
from k8sfromscratch.roles.lib.role import role, select_defaults
from k8sfromscratch.roles.lib.services import removed_services
from k8sfromscratch.roles.members.etcd_steps import POLL_S, SETTLE_S, converge
from k8sfromscratch.roles.members.machines import Machines, MemberFiles, list_locked_out, member_files
from k8sfromscratch.roles.pki.copies import record_departure, record_revocations
from k8sfromscratch.roles.preflight.known_machines import announce_retired_keys, remember_machines
from k8sfromscratch.roles.preflight.survey import Survey, get_survey

_DEFAULTS = select_defaults("admin_kubeconfig", "pki_directory")


def is_moving() -> bool:
    """Returns whether the current host's member gets another address. It needs its old certificates until then."""
    return any((step.action, step.name) == (Action.MOVE, node_of(host).name) for step in get_survey().plan.joins)


def has_only_dead_departures() -> bool:
    """Returns whether machines have left the inventory, and none of them responds."""
    formers = [] if is_absent(host) else get_survey().topology.select(Role.FORMER)
    return bool(formers) and not any(machine.is_read for machine in formers)


def join_members(files: MemberFiles) -> None:
    """Creates the etcd cluster, or adds, replaces and moves its members. The role `etcd` calls it on each master."""
    member_files[node_of(host).name] = files
    survey = get_survey()
    changes(name="Members", planned=survey.plan.joins, function=_join, is_uncertain=_is_etcd_unknown(survey))


@role("Members", data_defaults=_DEFAULTS)
def make_way() -> None:
    """Removes the nodes whose names or addresses other machines get. Call it on all hosts, after `control_plane`."""
    survey = get_survey()
    admitted = [Step(Action.ADMIT, name) for name in list_locked_out(survey)]
    planned = (*survey.plan.replacements, *admitted)
    changes(name="Replaced nodes", planned=planned, function=_make_way, is_uncertain=True)


@role("Members", data_defaults=_DEFAULTS)
def remove_departed() -> None:
    """Removes the machines and control planes that have left the inventory. Call it on all hosts, after `finish_rollout`."""
    survey = get_survey()
    if not uses_balancer() and "apiserver-balancer" in survey.list_units(host):
        removed_services(name="No balancer for the apiservers", units=["apiserver-balancer.service"])
    may_prune = survey.topology.may_prune
    for subject in () if may_prune else survey.plan.kept:
        report_removal(subject)
    is_uncertain = may_prune and bool(survey.plan.kept)  # etcd did not respond to the preflight
    changes(name="Machines that leave", planned=survey.plan.removals, function=_remove, is_uncertain=is_uncertain)


@operation()
def changes(planned: Sequence[Step], function: Callable[[], None], is_uncertain: bool) -> Generator[Any, None, None]:
    """Calls `function` once for all hosts. With `is_uncertain` it also runs if no step is planned."""
    for step in planned:
        verb, _, effect = step.action.value
        announce(verb, step.subject, effect, machine=step.name)
        if step.action is Action.FORGET:
            announce_retired_keys(step.name)
    if planned:
        yield from once._inner(function)
    elif is_uncertain and state.is_executing:
        yield from run_once(function)


def _is_etcd_unknown(survey: Survey) -> bool:
    """Returns whether the members may have to change, although etcd did not respond to the preflight."""
    topology = survey.topology
    is_changed = any(each.was_master for each in topology.select(Role.FORMER)) or any(
        each.is_usable and each.data is None for each in topology.select(Role.MASTER)
    )
    return topology.is_etcd_unknown and is_changed


def _join() -> None:
    survey = get_survey()
    remember_machines(survey.known)  # before a machine gets data
    converge(Machines(survey), with_removals=False)


def _read_nodes(survey: Survey) -> Survey:
    """Waits for an apiserver, which may have just started."""
    until_s = time.monotonic() + SETTLE_S * Machines(survey).patience
    while (survey := survey.read_again(with_nodes=True)).find_apiserver() is None and time.monotonic() < until_s:
        time.sleep(POLL_S)
    return survey


def _make_way() -> None:
    survey = get_survey()
    remember_machines(survey.known)
    record_cluster(list(host.inventory))
    is_new = any(step.action is Action.FOUND for step in survey.plan.joins)
    if any(step.action is not Action.FORGET for step in survey.plan.replacements) or list_locked_out(survey):
        survey = _read_nodes(survey)
    elif survey.topology.select(Role.FORMER) or (survey.find_apiserver() is None and not is_new):
        survey = survey.read_again(with_nodes=True)  # a later restart may repair the apiserver, so do not wait
    try:
        steps = plan_replacements(survey.topology)
    except Refused as refused:
        raise StepFailed("\n".join(refused.args)) from None
    record_revocations(survey.revoked)  # those of users, and of releases that did not record them
    _perform(survey, steps)
    has_revoked = any(step.action is Action.REVOKE for step in steps)
    Machines(_read_nodes(survey) if has_revoked else survey).admit()


def _remove() -> None:
    survey = _read_nodes(get_survey())
    until_s = time.monotonic() + SETTLE_S * Machines(survey).patience
    while (plan := plan_changes(survey.topology)).problems or survey.topology.is_etcd_unknown:
        if time.monotonic() > until_s:
            raise StepFailed("\n".join(plan.problems) or "no machine is removed, because etcd has no quorum")
        time.sleep(POLL_S)
        survey = _read_nodes(survey)
    _perform(survey, plan.removals)


def _perform(survey: Survey, steps: Sequence[Step]) -> None:
    machines, drained = Machines(survey), [step.name for step in steps if step.action is Action.DRAIN]
    if leaving := {step.name for step in steps if step.action in (Action.REVOKE, Action.DEMOTE, Action.CLEAN)}:
        gone = [each for each in survey.topology.machines if each.name in leaving]
        record_departure(is_master=any(each.was_master or each.has_control_plane for each in gone))
    for step in steps:
        if step.action in (Action.LEAD, Action.REMOVE_MEMBER):
            converge(machines, with_removals=True)
        else:
            machines.perform(step, drained)
