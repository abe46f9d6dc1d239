"""Finds the failures of the add-ons' workloads, and the topics whose tests they make pointless."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

from k8sfromscratch.api.conditions import condition_of, is_condition_true
from k8sfromscratch.api.objects import Object, is_deleting, key_of, spec_of
from k8sfromscratch.api.pods.problems import describe_problem, shorten
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.provisioning.model.decisions.addon_pods import AddonPods, describe
from k8sfromscratch.provisioning.model.decisions.findings import APPLY, Finding, Topic

NAME_PARTS: dict[Topic, tuple[str, ...]] = {
    "DNS": ("dns",),
    "volumes": ("local-path",),
    "ingress": ("ingress", "nginx"),
    "metrics": ("metrics",),
}
"""The name of each object of an add-on contains one of these."""


def select_objects(topic: Topic, references: Sequence[str]) -> list[str]:
    """Returns those of the objects that belong to the add-on of a topic."""
    return [reference for reference in references if any(part in reference for part in NAME_PARTS.get(topic, ()))]


def find_topic(workload: Object) -> Topic:
    return next((topic for topic in NAME_PARTS if select_objects(topic, [key_of(workload)])), "add-ons")


def list_pods(workload: Object, addons: AddonPods) -> list[Object]:
    pods = [pod for pod in addons.pods if key_of(pod).startswith(f"{key_of(workload)}-")]
    return [pod for pod in pods if not is_deleting(pod) and not is_terminal(pod)]


def describe_edits(edited: Sequence[str]) -> str:
    """`edited` are objects that differ from their manifests, as arguments of kubectl."""
    return f"{', '.join(edited)} {'was' if len(edited) == 1 else 'were'} changed by hand"


def advise_on_edits(edited: Sequence[str]) -> str:
    commands = " and ".join(f"`kubectl delete {reference}`" for reference in edited)
    return f"run {commands}, which discards the changes, and then {APPLY}"


def judge_addons(
    found: Mapping[str, Any], addons: AddonPods, warnings: Sequence[Object], broken: Collection[str]
) -> Iterator[Finding]:
    """`found` is the result of `machine_tool.cluster_objects.read`. `broken` are the machines with a known failure."""
    for workload in addons.workloads:
        topic = find_topic(workload)
        if select_objects(topic, found["missing"]):
            continue
        if problem := addons.find_problem(workload):
            yield from _explain_workload(workload, problem.partition(";")[0], found, addons, warnings, broken)
        elif workload["metadata"]["name"] == "coredns" and spec_of(workload).get("replicas") == 0:
            remedy = "run `kubectl --namespace kube-system scale deployment/coredns --replicas=2`"
            yield Finding("DNS", "", "the cluster's DNS server has 0 replicas", remedy, is_isolated=True)


def _explain_workload(
    workload: Object,
    problem: str,
    found: Mapping[str, Any],
    addons: AddonPods,
    warnings: Sequence[Object],
    broken: Collection[str],
) -> Iterator[Finding]:
    """While a machine is broken, only the pods on the other machines count."""
    unready = [pod for pod in list_pods(workload, addons) if not is_condition_true(pod, "Ready")]
    if broken:
        unready = [pod for pod in unready if spec_of(pod).get("nodeName", "") not in ("", *broken)]
        if not unready:
            return
    reasons = [f"{describe(workload)}: {problem}"]
    remedy = f"read `kubectl --namespace {workload['metadata']['namespace']} describe {describe(workload).lower()}`"
    if failure := condition_of(workload, "ReplicaFailure"):
        reasons.append(shorten(failure.get("message", "")))
    for pod in unready[:1]:
        node = spec_of(pod).get("nodeName")
        reasons.append(f"{key_of(pod)}{f' on {node}' if node else ''}: {describe_problem(pod, warnings)}")
        if line := found.get("last_lines", {}).get(key_of(pod)):
            reasons.append(f"its log ends with: {shorten(line)}")
        remedy = f"run `kfs why pod/{pod['metadata']['name']} --namespace {pod['metadata']['namespace']}`"
    own = [reference for reference in found["edited"] if f"/{workload['metadata']['name']}" in reference]
    if edited := select_objects(find_topic(workload), found["edited"]) or own:
        reasons.append(describe_edits(edited))
        remedy = advise_on_edits(edited)
    yield Finding("add-ons", "", "; ".join(reasons), remedy, is_isolated=True)


def judge_edits(found: Mapping[str, Any], findings: Sequence[Finding]) -> Iterator[Finding]:
    """Warns of the changed objects that no other finding names. An add-on that has not started yet has no other test."""
    edited = [
        reference
        for reference in found["edited"]
        if reference not in found["replaceable"] and not any(reference in finding.cause for finding in findings)
    ]
    if edited:
        yield Finding("add-ons", "", describe_edits(edited), advise_on_edits(edited), is_warning=True)
