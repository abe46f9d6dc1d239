"""Start order controller: removes the scheduling gate of a pod when all its needs are met. It never stops a pod.

The needs of a pod are those in its own annotation and those of its workload (`core.pods.needs`). The controller reads
the workload each time, so a corrected annotation also applies to pods that wait already.

    pod of deployment/web ─needs─► job/migration ─has─► waiting pod ─needs─► service/db ─has─► no waiting pod

`follow_chain` walks along these arrows to the cause, or until it finds a cycle. `kfs why` uses the same functions.
Events contain only names that an annotation contains, and nothing of the needed objects but their state.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from enum import Enum
from typing import TypeAlias

from k8sfromscratch.api.conditions import conditions_of, is_condition_true
from k8sfromscratch.api.objects import Object, controller_of, is_deleting, spec_of, status_of
from k8sfromscratch.api.records import record
from k8sfromscratch.api.registry import (
    DAEMON_SETS,
    DEPLOYMENTS,
    ENDPOINT_SLICES,
    JOBS,
    PODS,
    REPLICA_SETS,
    REPLICATION_CONTROLLERS,
    SERVICES,
    STATEFUL_SETS,
)
from k8sfromscratch.core import objects
from k8sfromscratch.core.controllers.plan import Emit, Patch, Plan, Together
from k8sfromscratch.core.controllers.services.service_backends import selects
from k8sfromscratch.core.network.service_endpoints import is_serving, list_endpoints, service_name_of
from k8sfromscratch.core.pods.needs import NEEDS, InvalidNeeds, Need, read_needs

Known: TypeAlias = Mapping[str, Mapping[str, Object]]
"""The objects of one namespace, by group resource and name. A resource that cannot be read is missing."""

OWNERS = {
    (resource.api_version, resource.kind): resource
    for resource in (DEPLOYMENTS, REPLICA_SETS, REPLICATION_CONTROLLERS, STATEFUL_SETS, DAEMON_SETS, JOBS)
}


class State(Enum):
    """The state of a need. The value is the reason of the event."""

    MET = "NeedsMet"
    WAITING = "WaitingForNeeds"
    MISSING = "NeedMissing"
    FAILED = "NeedFailed"
    UNKNOWN = "NeedUnknown"


@record
class Finding:
    need: Need
    state: State
    phrase: str
    """Continues a sentence about the object: `has no ready endpoint`."""

    def __str__(self) -> str:
        return f"{self.need.target} {self.phrase}"


@record
class Wait:
    """A pod behind the gate. It may start if it has neither unmet needs nor a problem."""

    pod: Object
    owners: Sequence[Object]
    """The pod's controller, and the Deployment of a ReplicaSet."""
    unmet: Sequence[Finding]
    problem: str = ""
    """The reason if the needs themselves are unknown."""

    @property
    def workload(self) -> Object:
        return self.owners[-1] if self.owners else self.pod


def check_need(need: Need, known: Known) -> Finding:
    if need.group_resource not in known or not (need.condition or ENDPOINT_SLICES.group_resource in known):
        return Finding(need, State.UNKNOWN, "has a type that cannot be read")
    obj = known[need.group_resource].get(need.name)
    if obj is None or is_deleting(obj):
        return Finding(need, State.MISSING, "does not exist" if obj is None else "is being deleted")
    if not need.condition:
        if spec_of(obj).get("type") == "ExternalName":
            return Finding(need, State.MET, "is an external name")
        slices = [each for each in known[ENDPOINT_SLICES.group_resource].values() if service_name_of(each) == need.name]
        if any(is_serving(endpoint) for each in slices for endpoint in list_endpoints(each)):
            return Finding(need, State.MET, "has a ready endpoint")
        return Finding(need, State.WAITING, "has no ready endpoint")
    if _has_condition(obj, need.condition):
        return Finding(need, State.MET, f"is {need.condition}")
    if need.group_resource == JOBS.group_resource and is_condition_true(obj, "Failed"):
        return Finding(need, State.FAILED, "has failed")
    return Finding(need, State.WAITING, f"is not {need.condition}")


def _has_condition(obj: Object, name: str) -> bool:
    """Returns whether a condition is true for the present generation. A custom resource can have any status."""
    if not isinstance(status_of(obj), dict) or not isinstance(conditions_of(obj), list):
        return False
    for condition in conditions_of(obj):
        if isinstance(condition, dict) and str(condition.get("type")).lower() == name.lower():
            observed = condition.get("observedGeneration") or status_of(obj).get("observedGeneration")
            is_outdated = isinstance(observed, int) and 0 < observed < obj["metadata"].get("generation", 0)
            return condition.get("status") == "True" and not is_outdated
    return False


def assess(pods: Iterable[Object], known: Known) -> list[Wait]:
    """Checks the needs of waiting pods, and each need only once."""
    findings: dict[Need, Finding] = {}
    waits = []
    for pod in pods:
        owners = _list_owners(pod, known)
        if owners is None:
            waits.append(Wait(pod, (), (), "its workload is deleted or cannot be read"))
            continue
        try:
            needs = dict.fromkeys(need for obj in (*owners[-1:], pod) for need in read_needs(obj))
        except InvalidNeeds as error:  # stored before the apiserver checked the annotation
            waits.append(Wait(pod, owners, (), f"the annotation {NEEDS} is invalid: {error}"))
            continue
        findings |= {need: check_need(need, known) for need in needs if need not in findings}
        waits.append(Wait(pod, owners, [findings[need] for need in needs if findings[need].state is not State.MET]))
    return waits


def _list_owners(pod: Object, known: Known) -> list[Object] | None:
    """Returns the pod's controller and its Deployment, if they are workloads. Returns None if one is missing."""
    owners: list[Object] = []
    for _ in range(2):
        reference = controller_of(owners[-1] if owners else pod)
        resource = OWNERS.get((reference["apiVersion"], reference["kind"])) if reference is not None else None
        if reference is None or resource is None:
            break
        owner = known.get(resource.group_resource, {}).get(reference["name"])
        if owner is None or objects.uid(owner) != reference["uid"]:
            return None
        owners.append(owner)
    return owners


def find_waits(group_resource: str, obj: Object, waits: Iterable[Wait]) -> list[Wait]:
    """Returns the waiting pods of a Service or a workload, or the pod itself."""
    if group_resource == SERVICES.group_resource:
        return [wait for wait in waits if selects(obj, wait.pod)]
    return [wait for wait in waits if objects.uid(obj) in map(objects.uid, (wait.pod, *wait.owners))]


def follow_chain(wait: Wait, waits: Sequence[Wait], known: Known) -> tuple[list[Finding], bool]:
    """Returns the unmet needs from a pod down to a cause, and whether they end in a cycle.

    It prefers a cycle, then a need that cannot be met by waiting. In a cycle, the last need is also an earlier one.
    """
    path: list[Finding] = []
    pending = [iter(wait.unmet)]
    visited: set[Finding] = set()
    best: list[Finding] = []
    while pending:
        finding = next(pending[-1], None)
        if finding is None:
            pending.pop()
            path = path[:-1]
        elif finding in path:
            return [*path, finding], True
        elif finding not in visited:
            visited.add(finding)
            path = [*path, finding]
            below = _list_unmet_below(finding, waits, known)
            pending.append(iter(below))
            if not below and (not best or (best[-1].state is State.WAITING and finding.state is not State.WAITING)):
                best = path
    return best, False


def _list_unmet_below(finding: Finding, waits: Sequence[Wait], known: Known) -> list[Finding]:
    if finding.state is not State.WAITING:
        return []
    need = finding.need
    found = find_waits(need.group_resource, known[need.group_resource][need.name], waits)
    return list(dict.fromkeys(unmet for wait in found for unmet in wait.unmet))


def format_cycle(chain: Sequence[Finding]) -> str:
    return " → ".join(finding.need.target for finding in chain[chain.index(chain[-1]) :])


def list_events(waits: Sequence[Wait], known: Known) -> list[Emit]:
    """Returns an event with the reason for each pod that must still wait."""
    chains: dict[tuple[Finding, ...], tuple[list[Finding], bool]] = {}
    events = []
    for wait in waits:
        if wait.problem:
            events.append(Emit(wait.pod, "Warning", State.UNKNOWN.value, f"The pod waits, because {wait.problem}."))
        elif unmet := tuple(wait.unmet):
            chain, is_cycle = chains[unmet] = chains.get(unmet) or follow_chain(wait, waits, known)
            state = next((finding.state for finding in unmet if finding.state is not State.WAITING), State.WAITING)
            message = f"The pod waits, because {' and '.join(map(str, unmet))}."
            if is_cycle:
                events.append(Emit(wait.pod, "Warning", "NeedsCycle", f"{message} Cycle: {format_cycle(chain)}."))
            else:
                events.append(Emit(wait.pod, "Normal" if state is State.WAITING else "Warning", state.value, message))
    return events


def plan(waits: Sequence[Wait], events: Collection[Emit], recheck_s: float) -> Plan:
    """Returns the events, and the patches that release pods. Pods that remain are checked again after `recheck_s`."""
    released = tuple(_release(wait.pod) for wait in waits if not wait.unmet and not wait.problem)
    delay_s = recheck_s if len(released) < len(waits) else None
    return Plan((*events, Together(released)), requeue_after_s=delay_s, is_routine=True)


def _release(pod: Object) -> Patch:
    patch = {"metadata": {"uid": objects.uid(pod)}, "spec": {"schedulingGates": [{"name": NEEDS, "$patch": "delete"}]}}
    return Patch(
        PODS,
        objects.namespace(pod),
        objects.name(pod),
        patch,
        patch_type="strategic",
        done=Emit(pod, "Normal", State.MET.value, "All needs of the pod are met."),
        ignore=frozenset({"NotFound"}),
    )
