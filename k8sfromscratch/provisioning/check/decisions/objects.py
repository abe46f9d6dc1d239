"""Finds the failures that the API's objects show: nodes, scheduled backups and add-ons."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

from k8sfromscratch.api.backup_status import BackupStatus
from k8sfromscratch.api.conditions import condition_of, is_condition_true
from k8sfromscratch.api.objects import Object, key_of, spec_of
from k8sfromscratch.provisioning.check.decisions.findings import APPLY, Finding
from k8sfromscratch.provisioning.rollout.decisions.addon_pods import AddonPods, describe
from k8sfromscratch.provisioning.volumes.decisions.local_volumes import DIRECTORY, LocalVolume

PRESSURES = {
    "DiskPressure": ("disk space", "free some space on {}"),
    "MemoryPressure": ("memory", "set memory limits for the pods on {}, or add memory"),
    "PIDPressure": ("process IDs", "end the pod that starts too many processes on {}"),
}


def judge_backup(name: str, status: BackupStatus, now_s: float) -> Iterator[Finding]:
    repeat = f"run `systemctl start kfs-backup` on {name}"
    if status.error:
        yield Finding(
            "backups", name, f"the last backup of {name} has failed ({status.error})", f"correct that, and {repeat}"
        )
    elif status.is_overdue(now_s):
        due = f"{datetime.fromtimestamp(status.due_s, UTC):%Y-%m-%d %H:%M} UTC"
        yield Finding("backups", name, f"the backup of {name} is overdue since {due}", repeat)


def judge_nodes(nodes: Iterable[Object]) -> Iterator[Finding]:
    for node in nodes:
        name = key_of(node)
        ready = condition_of(node, "Ready") or {}
        if ready.get("status") != "True":
            cause = f"the node {name} is not ready ({ready.get('message') or 'its kubelet has not reported'})"
            yield Finding("nodes", name, cause, "check that its machine, its kubelet and its runtime run")
        for condition, (resource, remedy) in PRESSURES.items():
            if is_condition_true(node, condition):
                yield Finding("nodes", name, f"{name} is short of {resource}, and evicts pods", remedy.format(name))


def describe_missing_volume(volume: LocalVolume) -> Finding:
    remedy = (
        f"mount the disk with {DIRECTORY}/{volume.name} on {volume.node}. If the files are lost, restore a backup that"
        " has them, or delete the claim"
    )
    return Finding("volumes", volume.node, f"the {volume} has no directory on {volume.node}", remedy)


def judge_objects(found: Mapping[str, Any], addons: AddonPods, broken: Collection[str]) -> Iterator[Finding]:
    """`found` is the result of `machine_tool.cluster_objects.read`. `broken` are the machines with a known failure."""
    for finding in judge_nodes(node for node in found["nodes"] if key_of(node) not in broken):
        is_listed = finding.machine in addons.deployed
        other = ". It is not in the file: if it has left, run `kfs cluster apply --prune`"
        yield finding if is_listed else replace(finding, remedy=finding.remedy + other)
    for name in found["drained"]:
        remedy = APPLY if name in addons.deployed or name in broken else "run `kfs cluster apply --prune`"
        yield Finding("deployments", name, f"an interrupted command has left {name} cordoned", remedy)
    for volume in found["moving"]:
        yield Finding("deployments", "", f"the move of the volume {volume} was interrupted", APPLY)
    if found["missing"]:
        yield Finding("add-ons", "", f"objects of the add-ons are missing ({', '.join(found['missing'])})", APPLY)
    for name, reason in found["unavailable"].items():
        cause = f"the APIService {name} is not available, so no namespace can be deleted ({reason})"
        yield Finding("add-ons", "", cause, f"repair its pods, or run `kubectl delete apiservice {name}`")
    if not found["missing"] and not broken:
        yield from _judge_workloads(addons, found["edited"])


def advise_on_addon(edited: Sequence[str], name: str = "") -> str:
    """`edited` are the add-ons' objects that differ from their manifests, as arguments of kubectl."""
    if suspects := [reference for reference in edited if name in reference] or edited:
        commands = " and ".join(f"`kubectl delete {suspect}`" for suspect in suspects)
        return f"objects of the add-ons were changed by hand. Take that back, or run {commands}, and then {APPLY}"
    return "read `kubectl --namespace kube-system describe pods`, and the logs of these pods"


def _judge_workloads(addons: AddonPods, edited: Sequence[str]) -> Iterator[Finding]:
    for workload in addons.workloads:
        name = workload["metadata"]["name"]
        if problem := addons.find_problem(workload):
            yield Finding("add-ons", "", f"{describe(workload)}: {problem}", advise_on_addon(edited, name))
        elif name == "coredns" and spec_of(workload).get("replicas") == 0:
            remedy = "run `kubectl --namespace kube-system scale deployment/coredns --replicas=2`"
            yield Finding("DNS", "", "the cluster's DNS server has 0 replicas", remedy)
