"""Makes the cluster's machines those of the inventory: masters join, nodes are replaced, machines leave.

    etcd ─► `join_members` ─► control plane ─► `remove_replaced_nodes` ─► kubelets, rollout, checks ─► `remove_departed`

The preflight has planned these steps (`model.decisions.departures`), and has refused a change that is not safe. Each
procedure observes the cluster again before it acts. A machine is removed only with the host data `prune`, and never in a
run with --limit.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from k8sfromscratch.machine_tool.layout import KEYS
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Procedure, once, run_on_all
from k8sfromscratch.provisioning.cluster.known_machines import write_known_machines
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.disruption.disruption import note_interruptions
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.keys.key_copies import record_machines, record_revocations
from k8sfromscratch.provisioning.members import node_steps
from k8sfromscratch.provisioning.members.etcd_steps import POLL_S, SETTLE_S, converge
from k8sfromscratch.provisioning.model.decisions.departures import list_demoted, plan_changes, plan_replacements
from k8sfromscratch.provisioning.model.decisions.local_volumes import Placement
from k8sfromscratch.provisioning.model.decisions.topology import Action, Refused, Role, Step
from k8sfromscratch.provisioning.plan import THIS_HOST, Change
from k8sfromscratch.provisioning.preflight.observed_cluster import ObservedCluster, observe_cluster

BALANCER = "apiserver-balancer"


def _describe(deployment: Deployment, steps: Iterable[Step]) -> Iterator[Change]:
    for step in steps:
        verb, _, effect = step.action.value
        yield Change(step.name, verb, step.subject, effect)
        if step.action is Action.DRAIN:
            note_interruptions(deployment, step.name, "the drain")
        if step.action is Action.FORGET:
            yield from _describe_retired_certificates(deployment, step.name)


def _describe_retired_certificates(deployment: Deployment, name: str) -> Iterator[Change]:
    certificates = node_steps.list_unused_certificates(deployment, name)
    for path in certificates:
        certificate = deployment.data.pki_directory / path
        for file in (certificate, certificate.with_suffix(".key")):
            if file.exists():
                yield Change(THIS_HOST, "delete", str(file), f"the key of {name} is archived")
    if certificates:
        yield from (Change(master.name, "update", KEYS, "content") for master in deployment.active_masters)


def _remember_machines(cluster: ObservedCluster) -> None:
    deployment = cluster.deployment
    deployed = (machine.login for machine in deployment.active)
    record_machines(deployment, write_known_machines(deployment.data, cluster.known, deployed))


def _read_nodes(cluster: ObservedCluster) -> ObservedCluster:
    """Waits for an apiserver, which may have just started."""
    for _ in cluster.deployment.clock.repeat(SETTLE_S * cluster.deployment.data.timeout_factor, POLL_S):
        cluster = cluster.read_again(with_nodes=True)
        if cluster.find_apiserver() is not None:
            break
    return cluster


def _join(deployment: Deployment) -> None:
    cluster = observe_cluster(deployment)
    topology = cluster.topology
    has_leaving_master = any(machine.was_master for machine in topology.select(Role.FORMER))
    has_new_master = any(master.is_usable and master.data is None for master in topology.select(Role.MASTER))
    # The members may also have to change if etcd did not respond to the preflight.
    if cluster.plan.joins or (topology.is_etcd_unknown and (has_leaving_master or has_new_master)):
        _remember_machines(cluster)  # before a machine gets data
        converge(cluster, with_removals=False)


@once
def _retire_keys(deployment: Deployment) -> None:
    revoked = {step.name for step in observe_cluster(deployment).plan.replacements if step.action is Action.REVOKE}
    for machine in deployment.active:
        if machine.name in revoked and machine.is_new:
            deployment.key_store.retire(f"kubelet-{machine.name}.crt")
            deployment.key_store.retire(f"kubelet-server-{machine.name}.crt")


def _plan_replaced(machine: Machine) -> Iterator[Change]:
    cluster = observe_cluster(machine.deployment)
    admitted = [Step(Action.ADMIT, name) for name in node_steps.list_locked_out(cluster)]
    return _describe(machine.deployment, (*cluster.plan.replacements, *admitted))


def _remove_replaced(deployment: Deployment) -> None:
    cluster = observe_cluster(deployment)
    _remember_machines(cluster)
    deployment.record_home()
    is_new = any(step.action is Action.BOOTSTRAP for step in cluster.plan.joins)
    if any(step.action is not Action.FORGET for step in cluster.plan.replacements) or node_steps.list_locked_out(
        cluster
    ):
        cluster = _read_nodes(cluster)
    elif cluster.topology.select(Role.FORMER) or (cluster.find_apiserver() is None and not is_new):
        cluster = cluster.read_again(with_nodes=True)  # a later restart may repair the apiserver, so do not wait
    try:
        steps = plan_replacements(cluster.topology)
    except Refused as refused:
        raise StepFailed("\n".join(refused.args)) from None
    record_revocations(deployment, cluster.revoked)  # those of users, and of releases that did not record them
    if cluster.find_apiserver() and (demoted := list_demoted(cluster.topology)):  # release 0.37.1 did not record them
        node_steps.record_demotions(deployment, demoted)
    node_steps.perform(cluster, steps)
    has_revoked = any(step.action is Action.REVOKE for step in steps)
    node_steps.admit(_read_nodes(cluster) if has_revoked else cluster)


def _has_unused_balancer(machine: Machine) -> bool:
    return not machine.uses_balancer and BALANCER in machine.installation.units


def _plan_removal(machine: Machine) -> Iterator[Change]:
    cluster = observe_cluster(machine.deployment)
    if not cluster.topology.may_prune:
        for subject in cluster.plan.kept:
            machine.deployment.report.report_removal(subject)
    if _has_unused_balancer(machine):
        yield Change(machine.name, "delete", f"{BALANCER}.service", "the service stops")
    yield from _describe(machine.deployment, cluster.plan.removals)


def _remove(deployment: Deployment) -> None:
    run_on_all(
        lambda machine: machine.remote.remove_services([BALANCER]), filter(_has_unused_balancer, deployment.active)
    )
    cluster = observe_cluster(deployment)
    # A machine is kept despite `prune` if etcd did not respond to the preflight.
    if not (cluster.plan.removals or (cluster.topology.may_prune and cluster.plan.kept)):
        return
    cluster = replace(cluster, moves=Placement({}, {}))  # a volume that is still on its node has not moved
    for attempt in deployment.clock.repeat(SETTLE_S * deployment.data.timeout_factor, POLL_S):
        cluster = _read_nodes(cluster)
        if cluster.unfinished_moves:  # no apiserver has responded to the preflight
            raise StepFailed(
                "no machine is removed, because the move of a volume was interrupted: deploy again",
                code=Code.VOLUME_MOVE_INTERRUPTED,
            )
        plan = plan_changes(cluster.topology)
        if not plan.problems and not cluster.topology.is_etcd_unknown:
            return node_steps.perform(cluster, plan.removals)
        if attempt.is_last:
            raise StepFailed(
                "\n".join(plan.problems) or Code.NO_QUORUM.mark("no machine is removed, because etcd has no quorum")
            )


def _remove_if(*, all_are_dead: bool) -> Procedure:
    def is_due(deployment: Deployment) -> bool:
        formers = observe_cluster(deployment).topology.select(Role.FORMER)
        return all_are_dead == (bool(formers) and not any(former.is_read for former in formers))

    return Procedure(
        "Members | Machines that leave",
        plan=lambda machine: _plan_removal(machine) if is_due(machine.deployment) else (),
        run=lambda deployment: _remove(deployment) if is_due(deployment) else None,
    )


def _label(deployment: Deployment) -> None:
    nodes = [
        {"apiVersion": "v1", "kind": "Node", "metadata": {"name": machine.name, "labels": machine.labels}}
        | {"spec": {"taints": machine.taints}}
        for machine in deployment.active
        if not machine.taint_waits_for_volumes
    ]
    deployment.leading_master.remote.apply_objects(nodes, (), is_dry=False)


label_nodes = Procedure("Members | Labels and taints", _label)
"""Does this part of the role `addons` in a run whose limit excludes the masters."""
join_members = Procedure(
    "etcd | Members",
    _join,
    lambda machine: _describe(machine.deployment, observe_cluster(machine.deployment).plan.joins),
)
"""Creates the etcd cluster, or adds, replaces and moves its members. It follows the role `etcd`."""
retire_replaced_keys = Procedure("Members", check=lambda machine: _retire_keys(machine.deployment))
"""Gives a machine that replaces a node other keys than the old disk has. It precedes the role `pki`."""
remove_replaced_nodes = Procedure("Members | Replaced nodes", _remove_replaced, _plan_replaced)
"""Removes the nodes whose names or addresses other machines get. It follows the role `control_plane`."""
remove_dead = _remove_if(all_are_dead=True)
"""Does the work of `remove_departed` if no machine that has left responds. The user's workloads would wait for their pods."""
remove_departed = _remove_if(all_are_dead=False)
"""Removes the machines and control planes that have left the inventory. It follows `confirm_rollout`."""
