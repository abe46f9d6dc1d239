"""Waits for the pods of the add-ons, and moves replicas that share a node. `core.lifecycle.addon_pods` has the rules."""

import json
import time
from collections import Counter
from collections.abc import Callable, Collection

from k8sfromscratch.core.lifecycle.addon_pods import AddonPods, describe
from k8sfromscratch.provisioning.notices import notify
from k8sfromscratch.roles.addons.apply import ANNOTATION, LAST_APPLIED
from k8sfromscratch.roles.lib.remote import StepFailed

NAMESPACES = ("kube-system", "monitoring")
WAIT_S, POLL_S = 120.0, 0.3
MOVES_MAX = 2
"""For each Deployment. A replica that returns this often has no room on the other nodes."""

Ask = Callable[..., str]
"""Runs a command of `roles.lib.node_program` on a master, and returns its output. Raises StepFailed."""


def read_addon_pods(ask: Ask, deployed: Collection[str]) -> AddonPods:
    """Leaves out the workloads that a user has created, or has replaced with kubectl. Raises StepFailed."""
    found = json.loads(ask("workloads", *NAMESPACES))
    workloads = [
        each | {"kind": kind}
        for kind in ("Deployment", "DaemonSet")
        for each in found[f"{kind.lower()}s"]
        if each["metadata"].get("annotations", {}).keys() & {ANNOTATION, LAST_APPLIED} == {ANNOTATION}
    ]
    return AddonPods(workloads, found["pods"], found["persistentvolumeclaims"], found["nodes"], deployed)


def settle(ask: Ask, deployed: Collection[str], patience: float) -> list[str]:
    """Waits until the pods are in place. Returns the Deployments of which it has moved a pod. Raises StepFailed."""
    until_s, moves = time.monotonic() + WAIT_S * patience, Counter[str]()
    while True:
        try:
            found = read_addon_pods(ask, deployed)
            problems = found.list_problems()
            for workload, pod in found.list_crowded():
                if moves[describe(workload)] < MOVES_MAX:
                    moves[describe(workload)] += 1
                    ask("evict", pod["metadata"]["namespace"], pod["metadata"]["name"])
                    problems.append(f"{describe(workload)}: a pod moves to another node")
        except StepFailed as error:
            problems = [str(error)]
        if not problems:
            _report_remaining(found)
            return list(moves)
        if time.monotonic() > until_s:
            title = f"the add-ons' pods are not available after {WAIT_S * patience:g} s (see `kubectl describe pod`)"
            raise StepFailed("\n  - ".join((title, *problems)))
        time.sleep(POLL_S * patience)


def _report_remaining(found: AddonPods) -> None:
    for workload, pod in found.list_crowded():
        notify(
            f"Several pods of {describe(workload)} run on {pod['spec']['nodeName']}, and fail together with it: make"
            " room on another node, or let their disruption budget allow an eviction"
        )
    for workload in found.workloads:
        for claim in found.list_stranded_claims(workload):
            notify(
                f"{describe(workload)} cannot run without the node of its volume. To continue with an empty one, run"
                f" `kubectl --namespace {workload['metadata']['namespace']} delete pvc {claim}` and deploy again"
            )
