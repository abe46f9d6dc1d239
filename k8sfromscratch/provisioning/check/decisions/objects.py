"""Finds the failures that the API's objects show: nodes, leaders, scheduled backups and missing add-ons."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

from k8sfromscratch.api.conditions import condition_of, is_condition_true
from k8sfromscratch.api.objects import Object, key_of, spec_of
from k8sfromscratch.api.times import parse_time
from k8sfromscratch.core.backup_status import BackupStatus
from k8sfromscratch.provisioning.check.decisions.applications import judge_placement
from k8sfromscratch.provisioning.model.decisions.addon_pods import AddonPods
from k8sfromscratch.provisioning.model.decisions.findings import APPLY, Finding
from k8sfromscratch.provisioning.model.decisions.local_volumes import DIRECTORY, LocalVolume
from k8sfromscratch.provisioning.model.decisions.workloads import Workloads, list_missing

ELECTED = ("kube-controller-manager", "kube-scheduler")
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
            remedy = "check that its machine, its kubelet and its runtime run"
            if "NetworkPluginNotReady" in cause:
                remedy = "its network plugin must run. With `cni: none`, add one to `manifests`"
            yield Finding("nodes", name, cause, remedy)
        for condition, (resource, remedy) in PRESSURES.items():
            if is_condition_true(node, condition):
                yield Finding("nodes", name, f"{name} is short of {resource}, and evicts pods", remedy.format(name))
        if is_condition_true(node, "NetworkUnavailable") and ready.get("status") == "True":
            reason = (condition_of(node, "NetworkUnavailable") or {}).get("message")
            cause = f"the node {name} has the condition NetworkUnavailable ({reason})"
            yield Finding("nodes", name, cause, f"restart the network plugin on {name}")


def list_leaderless(leases: Iterable[Object], now_s: float) -> Iterator[str]:
    """Yields the elected components whose Lease has expired."""
    for lease in leases:
        name = lease["metadata"]["name"]
        spec = spec_of(lease)
        renewed_s = parse_time(spec["renewTime"]).timestamp() if spec.get("renewTime") else 0
        is_held = spec.get("holderIdentity") and now_s <= renewed_s + (spec.get("leaseDurationSeconds") or 0)
        if name in ELECTED and not is_held:
            yield name


def describe_missing_volume(volume: LocalVolume) -> Finding:
    remedy = (
        f"mount the disk with {DIRECTORY}/{volume.name} on {volume.node}. If the files are lost, restore a backup that"
        " has them, or delete the claim"
    )
    return Finding("volumes", volume.node, f"the {volume} has no directory on {volume.node}", remedy, is_isolated=True)


def judge_disrupted(found: Workloads) -> Iterator[Finding]:
    """Finds the workloads that have not returned since a command has disturbed them."""
    for missing in list_missing(found, found.record, lambda pod: pod.is_ready).values():
        cause = f"a workload has not returned after an earlier command ({missing.text})"
        remedy = f"{APPLY}, which ends the cordon" if found.drained else f"repair it or scale it down, and {APPLY}"
        yield Finding("deployments", "", cause, remedy)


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
    yield from judge_placement([node for node in found["nodes"] if key_of(node) not in broken], found["drained"])
    if found["missing"]:
        cause = f"objects of the add-ons are missing ({', '.join(found['missing'])})"
        yield Finding("add-ons", "", cause, APPLY, is_isolated=True)
    for name, reason in found["unavailable"].items():
        cause = f"the APIService {name} is not available, so no namespace can be deleted ({reason})"
        remedy = f"start the pods of its Service, or run `kubectl delete apiservice {name}`"
        yield Finding("add-ons", "", cause, remedy, is_isolated=True)
