"""Decides whether a workload or a claim is ready, and explains why it is not.

The rules for rollouts are those of `kubectl rollout status`. An object that rests on purpose counts as ready: a paused
Deployment, a suspended Job, a pod with scheduling gates, and a claim that waits for its first consumer.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, annotations_of, spec_of, status_of
from k8sfromscratch.api.pods.problems import describe_problem, describe_reason, select_events
from k8sfromscratch.api.volume_fields import SELECTED_NODE

CLAIM = "PersistentVolumeClaim"


def _count(live: Object, field: str, wanted: int, state: str) -> str:
    found = status_of(live).get(field, 0)
    return f"{found} of {wanted} pods are {state}" if found < wanted else ""


def _check_replicas(live: Object) -> str:
    return _count(live, "readyReplicas", spec_of(live).get("replicas", 1), "ready")


def _check_deployment(live: Object) -> str:
    if spec_of(live).get("paused"):
        return ""
    wanted = spec_of(live).get("replicas", 1)
    status = status_of(live)
    has_old_pods = status.get("replicas", 0) > status.get("updatedReplicas", 0)
    return (
        _count(live, "updatedReplicas", wanted, "updated")
        or _count(live, "availableReplicas", wanted, "available")
        or ("its new pods have not replaced the old ones" if has_old_pods else "")
    )


def _check_stateful_set(live: Object) -> str:
    strategy = spec_of(live).get("updateStrategy", {})
    updated = spec_of(live).get("replicas", 1) - strategy.get("rollingUpdate", {}).get("partition", 0)
    is_rolling = strategy.get("type") != "OnDelete"
    return _check_replicas(live) or _count(live, "updatedReplicas", updated if is_rolling else 0, "updated")


def _check_daemon_set(live: Object) -> str:
    wanted = status_of(live).get("desiredNumberScheduled", 0)
    is_rolling = spec_of(live).get("updateStrategy", {}).get("type") != "OnDelete"
    outdated = _count(live, "updatedNumberScheduled", wanted if is_rolling else 0, "updated")
    return outdated or _count(live, "numberAvailable", wanted, "available")


def _check_job(live: Object) -> str:
    if has_failed(live):
        return "it has failed, and runs again only after you change or delete it"
    is_resting = spec_of(live).get("suspend") or spec_of(live).get("parallelism") == 0
    return "" if is_resting or is_condition_true(live, "Complete") else "it is not complete"


def _check_pod(live: Object) -> str:
    phase = status_of(live).get("phase", "Pending")
    is_fine = phase == "Succeeded" or is_condition_true(live, "Ready") or spec_of(live).get("schedulingGates")
    return "" if is_fine else f"its phase is {phase}"


def _check_claim(live: Object) -> str:
    phase = status_of(live).get("phase", "Pending")
    return "" if phase == "Bound" else f"it is {phase}, with {', '.join(spec_of(live)['accessModes'])}"


CHECKS: Mapping[tuple[str, str], Callable[[Object], str]] = {
    ("apps", "Deployment"): _check_deployment,
    ("apps", "StatefulSet"): _check_stateful_set,
    ("apps", "DaemonSet"): _check_daemon_set,
    ("apps", "ReplicaSet"): _check_replicas,
    ("", "ReplicationController"): _check_replicas,
    ("batch", "Job"): _check_job,
    ("", "Pod"): _check_pod,
    ("", CLAIM): _check_claim,
}
"""The kinds for which a deployment waits, by group and kind."""


def find_problem(live: Object, storage_class: Object | None = None) -> str:
    """Returns what an object of a kind in `CHECKS` lacks, or "" if it is ready. `storage_class` is that of a claim."""
    kind = live["kind"]
    if storage_class and _waits_for_consumer(live, storage_class):
        return ""
    is_observed = status_of(live).get("observedGeneration", 0) >= live["metadata"].get("generation", 0)
    if not is_observed and kind not in ("Job", "Pod", CLAIM):
        return "its controller has not seen the change"
    return CHECKS[live["apiVersion"].rpartition("/")[0], kind](live)


def _waits_for_consumer(claim: Object, storage_class: Object) -> bool:
    is_placed = SELECTED_NODE in annotations_of(claim) or spec_of(claim).get("volumeName")
    return storage_class.get("volumeBindingMode") == "WaitForFirstConsumer" and not is_placed


def has_failed(live: Object) -> bool:
    """Returns whether waiting cannot help."""
    if live["kind"] == "Job":
        return is_condition_true(live, "Failed")
    return status_of(live).get("phase") in ("Failed", "Lost")


def list_causes(live: Object, events: Sequence[Object]) -> Iterator[str]:
    """Yields why a pod does not run. For a workload or a claim, yields its failed conditions and its last warning."""
    warnings = [event for event in events if event.get("type") == "Warning"]
    if "containers" in spec_of(live):  # the items of a list have no kind
        yield describe_problem(live, warnings)
        return
    for condition in status_of(live).get("conditions") or ():
        if condition["type"] in ("ReplicaFailure", "Failed") and condition["status"] == "True":
            yield describe_reason(condition)
    yield from map(describe_reason, (select_events(live, warnings) or select_events(live, events))[-1:])
