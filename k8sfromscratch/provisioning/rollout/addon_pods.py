"""Waits for the pods of the add-ons, and moves replicas that share a node. `model.decisions.addon_pods` has the rules."""

from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress

from k8sfromscratch.provisioning.check.diagnosis import NAMESPACES, build_addon_pods, fail_with, list_causes
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Master, Procedure
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.addon_pods import AddonPods, describe
from k8sfromscratch.provisioning.plan import CLUSTER, Change

WAIT_S = 120.0
POLL_S = 0.4
"""Each reading starts a program on the master, and takes processor time from the pods that start."""
REST_MAX_S = 2 * POLL_S
"""The longest addition to a pause on a slow machine."""
MOVES_MAX = 2
"""For each Deployment. A replica that returns this often has no room on the other nodes."""


def _find_master(deployment: Deployment) -> Master | None:
    """Returns None if nothing can be checked yet. With `cni: none`, `users_network` does it after the manifests."""
    return next(iter(deployment.active_masters), None) if deployment.settings.cni == "flannel" else None


def _read(master: Master) -> AddonPods:
    return build_addon_pods(
        master.remote.list_workloads(NAMESPACES), {machine.name for machine in master.deployment.active}
    )


def list_unavailable(deployment: Deployment) -> frozenset[str]:
    """Returns the workloads that lack pods on nodes that are Ready."""
    master = _find_master(deployment)
    if master is None or master.installation.api is None:
        return frozenset()
    found = build_addon_pods(master.remote.list_workloads(NAMESPACES), ())
    return frozenset(describe(workload) for workload in found.workloads if found.find_problem(workload))


def _describe_moves(workloads: Iterable[str]) -> list[Change]:
    return [
        Change(CLUSTER, "move", f"a pod of {workload}", "it shares its node with another") for workload in workloads
    ]


def _plan(machine: Machine) -> Iterator[Change]:
    master = _find_master(machine.deployment)
    if master is not None and machine is master:
        yield from plan_moves(master)


def plan_moves(master: Master) -> Iterator[Change]:
    """A real run knows its moves only afterwards."""
    if master.deployment.is_dry:
        with suppress(StepFailed):  # the role `addons` announces that the apiserver does not respond
            yield from _describe_moves(describe(workload) for workload, _ in _read(master).list_crowded())


def settle(deployment: Deployment) -> None:
    """Waits for the pods if the cluster has our network. Raises StepFailed."""
    if master := _find_master(deployment):
        wait_for_pods(master)


def wait_for_pods(master: Master) -> None:
    """Waits until the pods are in place. Raises StepFailed."""
    deployment = master.deployment
    within_s = WAIT_S * master.data.timeout_factor
    moves: Counter[str] = Counter()
    for attempt in deployment.clock.repeat(within_s, POLL_S * master.data.timeout_factor):
        try:
            found = _read(master)
            problems = found.list_problems()
            for workload, pod in found.list_crowded():
                if moves[describe(workload)] < MOVES_MAX:
                    moves[describe(workload)] += 1
                    deployment.note_change()
                    master.remote.evict(pod["metadata"]["namespace"], pod["metadata"]["name"])
                    problems.append(f"{describe(workload)}: a pod moves to another node")
        except StepFailed as error:
            problems = [str(error)]
        if not problems:
            deployment.report.changes[master.name] += _describe_moves(moves)
            return _report_remaining(deployment, found)
        if master.data.timeout_factor > 1:  # without KVM, a reading takes longer than the pause
            attempt.pause_s += min(attempt.took_s, REST_MAX_S * master.data.timeout_factor)
    title = Code.ADDONS_UNAVAILABLE.mark(
        f"the add-ons' pods are not available after {within_s:g} s (see `kubectl describe pod`)"
    )
    if all(problem.partition(": ")[0] in deployment.broken_addons for problem in problems):
        deployment.old_failures += problems
    else:
        fail_with("\n  - ".join((title, *problems)), list_causes(deployment, with_pods=False))


def _report_remaining(deployment: Deployment, found: AddonPods) -> None:
    for workload, pod in found.list_crowded():
        deployment.report.notify(
            f"Several pods of {describe(workload)} run on {pod['spec']['nodeName']}, and fail together with it: make"
            " room on another node, or let their disruption budget allow an eviction"
        )
    for workload in found.workloads:
        for claim in found.list_stranded_claims(workload):
            deployment.report.notify(
                f"{describe(workload)} cannot run without the node of its volume. To continue with an empty one, run"
                f" `kubectl --namespace {workload['metadata']['namespace']} delete pvc {claim}` and deploy again"
            )


settle_addons = Procedure(
    "Checks | The add-ons' pods are available",
    lambda deployment: None if deployment.is_rolling else settle(deployment),
    _plan,
)
"""While restarts are pending, `confirm_rollout` does this after them."""
