"""The diagnosis of a cluster whose machines cannot be read, because the user has only a kubeconfig.

It applies the rules of `objects`, `addons`, `applications` and `machines` to what the API shows. Instead of the health checks on the machines, it
uses the apiserver's readiness and the leases of the elected components. All other topics are reported as skipped.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, key_of
from k8sfromscratch.core.backup_status import read_status
from k8sfromscratch.core.lifecycle.renewal import read_expiries
from k8sfromscratch.provisioning.check.decisions.addons import judge_addons
from k8sfromscratch.provisioning.check.decisions.applications import judge_applications, judge_workloads
from k8sfromscratch.provisioning.check.decisions.machines import judge_certificates
from k8sfromscratch.provisioning.check.decisions.objects import (
    judge_backup,
    judge_nodes,
    judge_objects,
    list_leaderless,
)
from k8sfromscratch.provisioning.check.decisions.store import judge_writers
from k8sfromscratch.provisioning.model.decisions.addon_pods import AddonPods
from k8sfromscratch.provisioning.model.decisions.findings import REPAIR_FIRST, TOPICS, Diagnosis, Finding, Topic
from k8sfromscratch.provisioning.model.decisions.observations import ApplicationObjects

NEEDS_MACHINES = "it needs the machines"
EXAMINE = "run `kfs cluster check`, which reads the machines"
DEFAULT_LIFETIME_S = 365 * 86400

Validity = tuple[float, float]
"""Beginning and end of a certificate's validity, in seconds since 1970."""


@dataclass(frozen=True)
class ApiView:
    """What a client has read from the API."""

    version: str
    readiness: Mapping[str, bool] = field(default_factory=dict)
    """The checks of /readyz, by name."""
    leases: Sequence[Object] = ()
    nodes: Sequence[Object] = ()
    addons: Mapping[str, Any] | None = None
    """The objects of kube-system in the format of `machine_tool.cluster_objects.read`, if they could be read."""
    applications: ApplicationObjects | None = None
    heavy_writers: Sequence[Object] = ()
    """The Events of `core.heavy_writer`."""
    serving_certificate: Validity | None = None
    client_certificate: Validity | None = None
    errors: Mapping[Topic, str] = field(default_factory=dict)
    """Why the objects of a topic could not be read."""


def diagnose_silence(server: str, error: str) -> Diagnosis:
    """Returns the diagnosis of an API that does not even return its version."""
    remedy = f"check that the cluster runs and that the kubeconfig belongs to it, or {EXAMINE}"
    finding = Finding("services", "", f"the API at {server} cannot be used ({error})", remedy)
    return Diagnosis((finding,), dict.fromkeys(TOPICS, "the API does not work"))


def diagnose_api(view: ApiView, now_s: float) -> Diagnosis:
    findings = [*_judge_errors(view), *_judge_readiness(view), *_judge_leaders(view, now_s)]
    findings += judge_writers(view.heavy_writers, now_s)
    certificates = _list_certificates(view)
    for owner, validities in certificates.items():
        findings += judge_certificates(owner, validities, now_s)
    statuses = {key_of(node): read_status(node) for node in view.nodes}
    backups = {name: status for name, status in statuses.items() if status}
    for name, status in backups.items():
        findings += judge_backup(name, status, now_s)
    of_nodes = list(judge_nodes(view.nodes))
    findings += of_nodes
    if view.addons is not None:
        broken = {finding.machine for finding in of_nodes}
        addons = _build_addon_pods(view.addons)
        findings += judge_objects(view.addons, addons, broken)
        findings += judge_addons(view.addons, addons, view.applications.warnings if view.applications else (), broken)
    if view.applications:
        findings += judge_applications(view.applications)

    ready_count = sum(is_condition_true(node, "Ready") for node in view.nodes)
    notes: dict[Topic, str] = {
        "services": f"Kubernetes {view.version}; only the apiserver and the leaders' leases",
        "nodes": f"{ready_count} of {len(view.nodes)} are ready",
    }
    skipped: dict[Topic, str] = {}
    if certificates:
        notes["certificates"] = _describe_first_expiry(certificates)
    if "etcd" in view.readiness:
        notes["etcd"] = "only the apiserver's connection"
    if backups:
        notes["backups"] = f"as reported by {', '.join(backups)}"
    else:
        skipped["backups"] = "no node reports scheduled backups"
    if view.addons is None:
        skipped["add-ons"] = REPAIR_FIRST
    else:
        notes["add-ons"] = "only the workloads in kube-system"
    if view.applications:
        notes["admission"] = "only the endpoints of webhooks"
    if view.applications and all(finding.is_warning for finding in findings):
        findings += judge_workloads(view.applications, now_s)
        notes["workloads"] = "only those that do not start"
    else:
        skipped["workloads"] = REPAIR_FIRST
    skipped |= {topic: NEEDS_MACHINES for topic in TOPICS if topic not in notes and topic not in skipped}
    return Diagnosis(tuple(findings), skipped, notes)


def _judge_errors(view: ApiView) -> Iterator[Finding]:
    for topic, error in view.errors.items():
        remedy = f"use the administrator's kubeconfig, or {EXAMINE}"
        yield Finding(topic, "", f"the state of the {topic} cannot be read ({error})", remedy)


def _judge_readiness(view: ApiView) -> Iterator[Finding]:
    if failed := [name for name, is_ready in view.readiness.items() if not is_ready]:
        topic: Topic = "etcd" if "etcd" in failed else "services"
        yield Finding(topic, "", f"the apiserver is not ready ({', '.join(failed)})", EXAMINE)


def _judge_leaders(view: ApiView, now_s: float) -> Iterator[Finding]:
    for name in list_leaderless(view.leases, now_s):
        yield Finding("services", "", f"{name} has no leader", EXAMINE)


def _list_certificates(view: ApiView) -> dict[str, Mapping[str, Validity]]:
    """Returns the certificates by their owner. Nodes report only the ends, and have the apiserver's lifetime."""
    certificates: dict[str, Mapping[str, Validity]] = {}
    lifetime_s: float = DEFAULT_LIFETIME_S
    if view.serving_certificate:
        certificates["the apiserver"] = {"for TLS": view.serving_certificate}
        lifetime_s = view.serving_certificate[1] - view.serving_certificate[0]
    if view.client_certificate:
        certificates["your kubeconfig"] = {"for the user": view.client_certificate}
    for node in view.nodes:
        if ends_s := read_expiries(node):
            certificates[key_of(node)] = {file: (end_s - lifetime_s, end_s) for file, end_s in ends_s.items()}
    return certificates


def _describe_first_expiry(certificates: Mapping[str, Mapping[str, Validity]]) -> str:
    end_s, owner = min((end_s, owner) for owner, files in certificates.items() for _, end_s in files.values())
    return f"the first expires on {datetime.fromtimestamp(end_s, UTC):%Y-%m-%d}, for {owner}"


def _build_addon_pods(found: Mapping[str, Any]) -> AddonPods:
    """The cluster may come from another installer, so all workloads of the namespace count as add-ons."""
    workloads = [
        workload | {"kind": kind} for kind in ("Deployment", "DaemonSet") for workload in found[f"{kind.lower()}s"]
    ]
    names = [key_of(node) for node in found["nodes"]]
    return AddonPods(workloads, found["pods"], found["persistentvolumeclaims"], found["nodes"], names)
