"""Start order controller: removes the scheduling gate of a pod when all its needs are met. It never stops a pod.

The needs of a pod are those in its own annotation and those of its workload (`core.pods.needs`). The controller reads
the workload each time, so a corrected annotation also applies to pods that wait already.

    pod of deployment/web ─needs─► job/migration ─has─► waiting pod ─needs─► service/db ─has─► no waiting pod

`NeedGraph` leads along these arrows to the cause, or until it finds a cycle. `kfs why` uses the same functions.
Events contain only names that an annotation contains, and nothing of the needed objects but their state.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from enum import Enum
from graphlib import CycleError, TopologicalSorter
from typing import TypeAlias

from k8sfromscratch.api.conditions import conditions_of, is_condition_true
from k8sfromscratch.api.objects import Object, controller_of, is_deleting, spec_of, status_of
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
from k8sfromscratch.common.records import record
from k8sfromscratch.components.controller_manager.decisions.services.service_backends import selects
from k8sfromscratch.core import objects
from k8sfromscratch.core.network.service_endpoints import is_serving, list_endpoints, service_name_of
from k8sfromscratch.core.plan import Emit, Patch, Plan, Together
from k8sfromscratch.core.pods.needs import NEEDS, InvalidNeeds, Need, read_needs

Known: TypeAlias = Mapping[str, Mapping[str, Object]]
"""The objects of one namespace, by group resource and name. A resource that cannot be read is missing."""

OWNERS = {
    (resource.api_version, resource.kind): resource
    for resource in (DEPLOYMENTS, REPLICA_SETS, REPLICATION_CONTROLLERS, STATEFUL_SETS, DAEMON_SETS, JOBS)
}

CHAIN_MAX = 32
"""Limits the length of a message, and the time for each pod."""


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


class NeedGraph:
    """Leads from each unmet need to the unmet needs of the waiting pods that could meet it."""

    def __init__(self, waits: Sequence[Wait], known: Known) -> None:
        self.waits = waits
        self._by_uid: dict[str, list[Wait]] = {}
        for wait in waits:
            for obj in (wait.pod, *wait.owners):
                self._by_uid.setdefault(objects.uid(obj), []).append(wait)
        findings = dict.fromkeys(finding for wait in waits for finding in wait.unmet)
        self._below = {finding: self._list_below(finding, known) for finding in findings}
        self._severity: dict[Finding, int] = {}
        """1 if a need leads to one that waiting cannot meet, otherwise 0. Needs that lead to a cycle are missing."""
        sorter = TopologicalSorter(self._below)
        with suppress(CycleError):
            sorter.prepare()
        while ready := sorter.get_ready():
            for finding in ready:
                own = int(finding.state is not State.WAITING)
                self._severity[finding] = max((self._severity[each] for each in self._below[finding]), default=own)
            sorter.done(*ready)

    def _list_below(self, finding: Finding, known: Known) -> list[Finding]:
        if finding.state is not State.WAITING:
            return []
        need = finding.need
        waits = self.find_waits(need.group_resource, known[need.group_resource][need.name])
        return list(dict.fromkeys(unmet for wait in waits for unmet in wait.unmet))

    def find_waits(self, group_resource: str, obj: Object) -> list[Wait]:
        """Returns the waiting pods of a Service or a workload, or the pod itself."""
        if group_resource == SERVICES.group_resource:
            return [wait for wait in self.waits if selects(obj, wait.pod)]
        return self._by_uid.get(objects.uid(obj), [])

    def has_cycle(self, wait: Wait) -> bool:
        return any(finding not in self._severity for finding in wait.unmet)

    def follow_chain(self, wait: Wait) -> list[Finding]:
        """Returns the unmet needs from a pod down to its worst cause. In a cycle, the last one is also an earlier one."""
        chain: dict[Finding, None] = {}
        candidates = wait.unmet
        while candidates and len(chain) < CHAIN_MAX:
            finding = max(candidates, key=lambda each: self._severity.get(each, 2))
            if finding in chain:
                return [*chain, finding]
            chain[finding] = None
            candidates = self._below[finding]
        return list(chain)


def format_cycle(chain: Sequence[Finding]) -> str:
    """Returns the needs of a cycle, or the beginning of a chain that is too long to contain it."""
    start = chain.index(chain[-1])
    targets = [finding.need.target for finding in chain]
    return " → ".join(targets[start:] if start < len(chain) - 1 else [*targets, "…"])


def list_events(graph: NeedGraph) -> list[Emit]:
    """Returns an event with the reason for each pod that must still wait."""
    events = []
    for wait in graph.waits:
        message = f"The pod waits, because {wait.problem or ' and '.join(map(str, wait.unmet))}."
        if wait.problem:
            events.append(Emit(wait.pod, "Warning", State.UNKNOWN.value, message))
        elif graph.has_cycle(wait):
            cycle = format_cycle(graph.follow_chain(wait))
            events.append(Emit(wait.pod, "Warning", "NeedsCycle", f"{message} Cycle: {cycle}."))
        elif wait.unmet:
            state = next((each.state for each in wait.unmet if each.state is not State.WAITING), State.WAITING)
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
