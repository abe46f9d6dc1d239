"""Finds what keeps a new application from running, as far as the API's objects show it without a test.

A problem that only one workload has is a warning, because the mistake can be in its manifest. It is a failure
if the API's own rules, such as a quota, leave a Deployment without any pod.
"""

import json
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress

from k8sfromscratch.api.conditions import condition_of, conditions_of, is_condition_true
from k8sfromscratch.api.objects import Object, annotations_of, is_deleting, key_of, labels_of, spec_of, status_of
from k8sfromscratch.api.pods.problems import (
    describe_problem,
    find_cause,
    get_event_time,
    select_events,
    shorten,
)
from k8sfromscratch.api.times import parse_time
from k8sfromscratch.api.volume_fields import DEFAULT_CLASS, LOCAL_PROVISIONER
from k8sfromscratch.core.newest_default import find_newest_default
from k8sfromscratch.provisioning.model.decisions.findings import Finding
from k8sfromscratch.provisioning.model.decisions.observations import ApplicationObjects

DECLARED = "k8sfromscratch.io/declared"
"""`machine_tool.objects` records the taints of the cluster file in this annotation."""
MASTER_ROLE = "node-role.kubernetes.io/control-plane"
STATES = ("not-ready", "unreachable", "unschedulable", "network-unavailable", "-pressure")
"""Endings of the taints `node.kubernetes.io/…` that only repeat a condition or a cordon."""
PENDING_S = 30
ENDING_S = 120
"""A pod that is pending, and a namespace that ends, are not reported before these times."""
WORKLOADS_MAX = 5


def judge_applications(found: ApplicationObjects) -> Iterator[Finding]:
    yield from _judge_webhooks(found.dead_webhooks)
    yield from _judge_storage(found)
    yield from _judge_corefile(found)


def _judge_webhooks(webhooks: Sequence[Object]) -> Iterator[Finding]:
    for webhook in webhooks:
        effect = "the API rejects the requests for it" if webhook["is_required"] else "the API skips it"
        cause = f"the webhook {webhook['name']} cannot be called, because {webhook['problem']}: {effect}"
        remedy = f"start the pods of this Service, or run `kubectl delete {webhook['configuration']}`"
        yield Finding("admission", "", cause, remedy, is_warning=not webhook["is_required"], is_isolated=True)


def find_default_class(found: ApplicationObjects) -> Object | None:
    return find_newest_default(found.storage_classes, DEFAULT_CLASS)


def _judge_storage(found: ApplicationObjects) -> Iterator[Finding]:
    own = [key_of(other) for other in found.storage_classes if other.get("provisioner") == LOCAL_PROVISIONER]
    if own and not find_default_class(found):
        cause = "no StorageClass is the default one, so a claim without a class gets no volume"
        remedy = f"run `kubectl annotate --overwrite storageclass {own[0]} {DEFAULT_CLASS[0]}=true`"
        yield Finding("volumes", "", cause, remedy, is_isolated=True)
    for claim in found.lost_claims:
        cause = f"the claim {key_of(claim)} has lost its PersistentVolume {spec_of(claim).get('volumeName')}"
        yield Finding("volumes", "", cause, "create this PersistentVolume again", is_isolated=True)


def list_dns_warnings(found: ApplicationObjects) -> list[Object]:
    """Returns what the DNS servers have reported since the last change of their settings."""
    changes = [
        str(owner.get("time") or "")
        for settings in found.dns_settings
        for owner in settings["metadata"].get("managedFields") or ()
    ]
    events = [event for settings in found.dns_settings for event in select_events(settings, found.warnings)]
    return [event for event in events if get_event_time(event) >= max(changes, default="")]


def _judge_corefile(found: ApplicationObjects) -> Iterator[Finding]:
    rejections = [event for event in list_dns_warnings(found) if event.get("reason") == "ReloadFailed"]
    for event in rejections[-1:]:
        cause = f"the DNS servers have rejected their Corefile, and a new one would not start ({event['message']})"
        yield Finding("DNS", "", cause, "correct the ConfigMap coredns in kube-system", is_warning=True)


def _list_taints(node: Object) -> list[str]:
    """Returns the taints that keep ordinary pods away and that repeat no condition, as `key:effect`."""
    return [
        f"{taint['key']}:{taint['effect']}"
        for taint in spec_of(node).get("taints") or ()
        if taint["effect"] != "PreferNoSchedule"
        and not (taint["key"].startswith("node.kubernetes.io/") and taint["key"].endswith(STATES))
    ]


def _list_intended_taints(node: Object) -> list[str]:
    """A master without the annotation has its taint from its kubelet, or from another installer."""
    with suppress(KeyError, ValueError, TypeError):
        return list(json.loads(annotations_of(node)[DECLARED])["taints"])
    return [f"{MASTER_ROLE}:NoSchedule"] if MASTER_ROLE in labels_of(node) else []


def is_open(node: Object) -> bool:
    """Returns whether the node is meant to accept a pod without tolerations."""
    return not spec_of(node).get("unschedulable") and not _list_taints(node)


def judge_placement(nodes: Sequence[Object], drained: Collection[str]) -> Iterator[Finding]:
    """Reports the cordons and taints that are not in the cluster file. They are failures if no ready node is left."""
    has_room = any(is_open(node) and is_condition_true(node, "Ready") for node in nodes)
    for node in nodes:
        name = key_of(node)
        taints = _list_taints(node)
        if name in drained or is_open(node) or {*taints} & {*_list_intended_taints(node)}:
            continue
        if taints:
            cause = f"{name} has the taint {', '.join(taints)}"
            remedy = f"run `kubectl taint node {name} {' '.join(f'{taint}-' for taint in taints)}`"
        else:
            cause = f"{name} is cordoned"
            remedy = f"run `kubectl uncordon {name}`"
        effect = "so it gets no ordinary pod" if has_room else "and no other node accepts an ordinary pod"
        yield Finding("nodes", name, f"{cause}, {effect}", remedy, is_warning=has_room, is_isolated=True)


def judge_workloads(found: ApplicationObjects, now_s: float) -> list[Finding]:
    """Reports the first workloads that wait in vain. Call it only for a cluster without failures, which would explain them."""
    return sorted(_list_waiting(found, now_s), key=lambda finding: finding.is_warning)[:WORKLOADS_MAX]


def _list_waiting(found: ApplicationObjects, now_s: float) -> Iterator[Finding]:
    def measure_age_s(subject: Object, field: str) -> float:
        return now_s - parse_time(subject["metadata"][field]).timestamp()

    for deployment in found.refused_deployments:
        failure = condition_of(deployment, "ReplicaFailure") or {}
        cause = (
            f"the API rejects the pods of the Deployment {key_of(deployment)} ({shorten(failure.get('message', ''))})"
        )
        is_serving = bool(status_of(deployment).get("readyReplicas"))
        remedy = "correct what the message names"
        yield Finding("workloads", "", cause, remedy, is_warning=is_serving, is_isolated=True)
    for namespace in found.ending_namespaces:
        reasons = [reason.get("message", "") for reason in conditions_of(namespace) if reason.get("status") == "True"]
        if measure_age_s(namespace, "deletionTimestamp") > ENDING_S:
            reason = shorten("; ".join(reasons)) or f"it has the finalizers {spec_of(namespace).get('finalizers')}"
            cause = f"the namespace {key_of(namespace)} stays Terminating ({reason})"
            yield Finding("workloads", "", cause, "start the controller that removes these finalizers", is_warning=True)
    owners = set()
    for pod in (*found.pending_pods, *found.blocked_pods):
        metadata = pod["metadata"]
        node = spec_of(pod).get("nodeName", "")
        reason = find_cause(pod, found.warnings) if node else describe_problem(pod, found.warnings)
        owner = metadata["namespace"], metadata.get("generateName") or metadata["name"]
        is_waiting = not is_deleting(pod) and not spec_of(pod).get("schedulingGates")
        if reason and is_waiting and owner not in owners and measure_age_s(pod, "creationTimestamp") > PENDING_S:
            owners.add(owner)
            cause = f"the pod {key_of(pod)} does not start{f' on {node}' if node else ''} ({reason})"
            remedy = f"run `kfs why pod/{metadata['name']} --namespace {metadata['namespace']}`"
            yield Finding("workloads", node, cause, remedy, is_warning=True)
