"""Explains why pods wait for their needs, and lists the dependencies of a namespace for the console's drawing."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace

from k8sfromscratch.api.objects import Object, controller_of, spec_of
from k8sfromscratch.api.registry import CRON_JOBS, JOBS, PODS, SERVICES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.components.controller_manager.decisions.services.service_backends import selects
from k8sfromscratch.components.controller_manager.decisions.start_order import (
    OWNERS,
    Finding,
    Known,
    NeedGraph,
    State,
    assess,
    check_need,
    format_cycle,
)
from k8sfromscratch.core import objects
from k8sfromscratch.core.pods.needs import NEEDS, InvalidNeeds, Need, is_waiting, name_target, read_needs
from k8sfromscratch.tools.explain.types import Explanation, Snapshot, describe_count

Explain = Callable[[Resource, Object, Snapshot], Explanation]

DECLARING = (*OWNERS.values(), CRON_JOBS, PODS)
"""The resources whose objects can have needs."""


def _index(snapshot: Snapshot, namespace: str) -> tuple[Known, NeedGraph]:
    """Returns the objects of a namespace, and its waiting pods."""
    known = {
        resource.group_resource: {objects.name(obj): obj for obj in snapshot.list(resource, namespace)}
        for resource in snapshot.objects
        if resource.namespaced
    }
    return known, NeedGraph(assess(filter(is_waiting, snapshot.list(PODS, namespace)), known), known)


def explain_needs(resource: Resource, obj: Object, snapshot: Snapshot, explain: Explain) -> Explanation | None:
    """Explains a pod, workload or Service by the chain of its unmet needs. Returns None if no pod of it waits.

    `explain` explains the object at the end of the chain.
    """
    namespace, name = objects.namespace(obj), objects.name(obj)
    if not namespace:
        return None
    known, graph = _index(snapshot, namespace)
    waits = graph.find_waits(resource.group_resource, obj)
    if not waits:
        return None
    if resource == SERVICES and check_need(Need(SERVICES.plural, name, "", ""), known).state is State.MET:
        return None
    subject = f"{resource.kind} {name} waits"
    wait = next((each for each in waits if each.unmet or each.problem), None)
    if wait is None:
        cause = f"{subject}, although all its needs are met."
        return Explanation(cause, "Wait for some seconds, then check kube-controller-manager.")
    if wait.problem:
        return Explanation(
            f"{subject}, because {wait.problem}.", "Run `kubectl describe` for the pod and its workload."
        )
    chain = graph.follow_chain(wait)
    if graph.has_cycle(wait):
        cause = f"{subject} forever, because its needs form a cycle: {format_cycle(chain)}."
        return Explanation(cause, f"Remove one of these needs from the annotation {NEEDS} of its workload.")
    path = f"{subject} for {', which waits for '.join(finding.need.target for finding in chain)}."
    end = _explain_end(chain[-1], namespace, snapshot, explain)
    details = (*(f"Unmet need: {finding}." for finding in wait.unmet), *end.details)
    return replace(end, cause=f"{path} {end.cause}", details=details)


def _explain_end(finding: Finding, namespace: str, snapshot: Snapshot, explain: Explain) -> Explanation:
    """Explains a need that no waiting pod could meet."""
    need, correct = finding.need, f"correct the annotation {NEEDS}"
    if finding.state is State.UNKNOWN:
        cause = f"The cluster serves no resource {need.group_resource} in namespaces, or you may not list it."
        return Explanation(cause, f"Compare it with `kubectl api-resources`, and {correct}: it needs the plural.")
    if finding.state is State.MISSING:
        kept = " A Job must stay after it has completed." if need.group_resource == JOBS.group_resource else ""
        return Explanation(f"{finding}.", f"Create it, or {correct}.{kept}")
    resource = next(each for each in snapshot.objects if each.group_resource == need.group_resource)
    end = explain(resource, snapshot.get(resource, need.name, namespace) or {}, snapshot)
    return end if end.remedy else Explanation(f"{finding}.", "Wait until that changes.", (end.cause,))


@dataclass(frozen=True, slots=True)
class Box:
    """An object in the drawing. `tone` is `good`, `busy`, `bad` or `idle`."""

    target: str
    group_resource: str
    name: str
    text: str
    tone: str


@dataclass(frozen=True, slots=True)
class Arrow:
    """Leads from the target of an object to that of an object that depends on it."""

    start: str
    end: str


@dataclass(frozen=True, slots=True)
class Drawing:
    """The workloads with needs, the needed objects, and the workloads behind needed Services."""

    namespace: str
    boxes: list[Box]
    arrows: list[Arrow]


_TONES = {State.MET: "good", State.WAITING: "busy", State.UNKNOWN: "idle"}


def draw_needs(snapshot: Snapshot) -> list[Drawing]:
    """Returns a drawing for each namespace that has workloads with needs."""
    namespaces = {objects.namespace(obj) for _, obj in _list_workloads(snapshot, "") if list_declared_needs(obj)}
    return [_draw_namespace(snapshot, namespace) for namespace in sorted(namespaces)]


def _draw_namespace(snapshot: Snapshot, namespace: str) -> Drawing:
    known, graph = _index(snapshot, namespace)
    workloads = {
        name_target(resource.kind, objects.name(obj)): (resource, obj)
        for resource, obj in _list_workloads(snapshot, namespace)
    }
    boxes: dict[str, Box] = {}
    arrows: dict[Arrow, None] = {}
    for target, (_, workload) in workloads.items():
        for need in list_declared_needs(workload):
            finding = check_need(need, known)
            tone = _TONES.get(finding.state, "bad")
            boxes[need.target] = Box(need.target, need.group_resource, need.name, finding.phrase, tone)
            arrows[Arrow(need.target, target)] = None
    for box in boxes.values():
        service = known.get(SERVICES.plural, {}).get(box.name) if box.group_resource == SERVICES.plural else None
        for target, (_, workload) in workloads.items():
            if service is not None and selects(service, _list_parts(workload)[-1]):
                arrows[Arrow(target, box.target)] = None
    for target in dict.fromkeys(
        target for arrow in arrows for target in (arrow.start, arrow.end) if target in workloads
    ):
        resource, workload = workloads[target]
        waiting = graph.find_waits(resource.group_resource, workload)
        text, tone = "no pod waits", "idle"
        if waiting:
            is_cycle = graph.has_cycle(waiting[0])
            text = f"{describe_count(len(waiting), 'pod')} waiting{' for a cycle' if is_cycle else ''}"
            tone = "bad" if is_cycle else "busy"
        if waiting or target not in boxes:
            boxes[target] = Box(target, resource.group_resource, objects.name(workload), text, tone)
    return Drawing(namespace, list(boxes.values()), list(arrows))


def _list_workloads(snapshot: Snapshot, namespace: str) -> Iterator[tuple[Resource, Object]]:
    """Yields the workloads and pods that no other workload controls."""
    kinds = {resource.kind for resource in DECLARING}
    for resource in DECLARING:
        for obj in snapshot.list(resource, namespace):
            if (controller_of(obj) or {}).get("kind") not in kinds:
                yield resource, obj


def _list_parts(obj: Object) -> list[Object]:
    """Returns the object and the templates in it. The last part is a pod or its template."""
    template = spec_of(obj).get("jobTemplate") or spec_of(obj).get("template")
    return [obj, *_list_parts(template)] if template else [obj]


def list_declared_needs(obj: Object) -> list[Need]:
    """Returns the needs in the annotations of a workload and its templates, or an empty list if one is invalid."""
    try:
        return [need for part in _list_parts(obj) for need in read_needs(part)]
    except InvalidNeeds:
        return []
