"""Eviction by taints of devices: deletes pods that use a device with a NoExecute taint, and reports the progress in the
status of DeviceTaintRules.

A rule with the effect None evicts no pod. Its status says what NoExecute would do, so that an administrator can check
the selector first.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime

from k8sfromscratch.api.conditions import conditions_of, find_condition, without_condition
from k8sfromscratch.api.objects import Object, is_deleting, key_of, spec_of, status_of
from k8sfromscratch.api.registry import DEVICE_TAINT_RULES, PODS
from k8sfromscratch.api.times import format_time, parse_optional_time, seconds_until
from k8sfromscratch.components.controller_manager.decisions.devices.taints import NO_EXECUTE, Cause, find_end
from k8sfromscratch.components.controller_manager.decisions.nodes.taint_eviction import add_disruption_condition
from k8sfromscratch.core import objects
from k8sfromscratch.core.dra.claims import is_reserved_for, list_created_claims, list_devices
from k8sfromscratch.core.dra.pools import DeviceId, is_selected
from k8sfromscratch.core.plan import NOTHING, Delete, Emit, Patch, Plan

EVENT = "DeviceTaintManagerEviction"
CONDITION = "EvictionInProgress"
STATUS_PERIOD_S = 10.0
"""Minimum time between two updates of a rule's status, unless its spec has changed."""


@dataclass(frozen=True, slots=True)
class Eviction:
    """When a pod must end because of its devices. `rules` are the uids of the DeviceTaintRules that require it."""

    at: datetime
    rules: frozenset[str]


def find_eviction(
    pod: Object,
    claims: Mapping[str, Object],
    find_causes: Callable[[DeviceId], Iterable[Cause]],
    now: datetime,
) -> Eviction | None:
    """`claims` are the existing claims of the pod by name. `find_causes` returns the NoExecute taints of a device."""
    if not spec_of(pod).get("nodeName") or is_deleting(pod):
        return None
    ends: list[tuple[datetime, str]] = []
    for name in list_created_claims(pod):
        claim = claims.get(name)
        if claim is None or not is_reserved_for(claim, objects.uid(pod)):
            continue
        for device, tolerations in list_devices(claim):
            for cause in find_causes(device):
                end = find_end(cause.taint, tolerations, now)
                if end is not None:
                    ends.append((end, cause.rule))
    return Eviction(min(ends)[0], frozenset(rule for _, rule in ends if rule)) if ends else None


def plan_pod(pod: Object, eviction: Eviction | None, was_marked: bool, now: datetime) -> Plan:
    """`was_marked` means that an earlier plan has found an eviction, which may not be necessary any more."""
    if is_deleting(pod):
        return NOTHING
    if eviction is None:
        return Plan((Emit(pod, "Normal", EVENT, "Cancelling deletion"),)) if was_marked else NOTHING
    left_s = seconds_until(eviction.at, now)
    if left_s > 0:
        return Plan(requeue_after_s=left_s)
    reason = add_disruption_condition(
        pod, "DeletionByDeviceTaintManager", "Device Taint manager: deleting due to NoExecute taint", now
    )
    delete = Delete(PODS, objects.namespace(pod), objects.name(pod), objects.uid(pod))
    return Plan((Emit(pod, "Normal", EVENT, "Marking for deletion"), reason, delete))


@dataclass(frozen=True, slots=True)
class Effects:
    """What a DeviceTaintRule concerns: devices in ResourceSlices and in claims, and pods that it ends or would end."""

    published: int
    allocated: int
    pods: int
    namespaces: int


def find_effects(
    rule: Object,
    slices: Iterable[Object],
    claims: Iterable[Object],
    find_pod: Callable[[str], Object | None],
    now: datetime,
) -> Effects:
    """`find_pod` returns the pod with a key `namespace/name`."""
    spec = rule["spec"]
    taint = {**spec["taint"], "effect": NO_EXECUTE}
    allocated, users = 0, set()
    for claim in claims:
        selected = [tolerations for device, tolerations in list_devices(claim) if is_selected(spec, device)]
        allocated += len(selected)
        if any(find_end(taint, tolerations, now) for tolerations in selected):
            users |= {key_of(pod) for pod in _list_users(claim, find_pod)}
    return Effects(
        published=sum(1 for device in _list_published(slices) if is_selected(spec, device)),
        allocated=allocated,
        pods=len(users),
        namespaces=len({key.partition("/")[0] for key in users}),
    )


def _list_users(claim: Object, find_pod: Callable[[str], Object | None]) -> Iterator[Object]:
    for consumer in status_of(claim).get("reservedFor") or ():
        pod = find_pod(f"{objects.namespace(claim)}/{consumer['name']}")
        if pod is not None and objects.uid(pod) == consumer["uid"] and not is_deleting(pod):
            yield pod


def _list_published(slices: Iterable[Object]) -> Iterator[DeviceId]:
    """Yields the devices of the newest generation of each pool."""
    pools: dict[tuple[str, str], list[Object]] = {}
    for each in slices:
        pools.setdefault((each["spec"]["driver"], each["spec"]["pool"]["name"]), []).append(each["spec"])
    for pool, specs in pools.items():
        newest = max(spec["pool"].get("generation", 0) for spec in specs)
        for spec in specs:
            if spec["pool"].get("generation", 0) == newest:
                yield from ((*pool, device["name"]) for device in spec.get("devices") or ())


def plan_rule(rule: Object, find: Callable[[], Effects], evicted: int, now: datetime) -> Plan:
    """Updates the condition of a rule. `evicted` is the number of pods that the rule has evicted so far.

    `find` is expensive in large clusters. It is called only if the condition is old enough for an update.
    """
    present = find_condition(conditions_of(rule), CONDITION) or {}
    generation = rule["metadata"].get("generation", 0)
    changed = parse_optional_time(present.get("lastTransitionTime"))
    if changed is not None and present.get("observedGeneration") == generation:
        left_s = STATUS_PERIOD_S + seconds_until(changed, now)
        if left_s > 0:
            return Plan(requeue_after_s=left_s)
    is_in_progress, reason, message = _describe(rule["spec"]["taint"]["effect"], find, evicted)
    if evicted:
        message = f"{message} {_count(evicted, 'pod')} evicted since starting the controller.".lstrip()
    condition = {
        "type": CONDITION,
        "status": "True" if is_in_progress else "False",
        "reason": reason,
        "message": message,
        "observedGeneration": generation,
    }
    if all(present.get(key) == value for key, value in condition.items()):
        return NOTHING
    condition["lastTransitionTime"] = format_time(now)
    conditions = [*without_condition(conditions_of(rule), CONDITION), condition]
    patch = {"metadata": {"uid": objects.uid(rule)}, "status": {"conditions": conditions}}
    ignored = frozenset({"NotFound"})
    return Plan((Patch(DEVICE_TAINT_RULES, None, objects.name(rule), patch, subresource="status", ignore=ignored),))


def _describe(effect: str, find: Callable[[], Effects], evicted: int) -> tuple[bool, str, str]:
    """Returns (whether pods wait for their eviction, reason, message)."""
    if effect not in (NO_EXECUTE, "None"):
        return False, "OtherEffect", "Eviction only happens for the NoExecute effect."
    found = find()
    spaces = "1 namespace" if found.namespaces == 1 else f"{found.namespaces} different namespaces"
    if effect == "None":
        return (
            False,
            "NoEffect",
            f"{_count(found.published, 'published device')} selected. "
            f"{_count(found.allocated, 'allocated device')} selected. "
            f"{_count(found.pods, 'pod')} would be evicted in {spaces} if the effect was NoExecute. "
            "This information will not be updated again. Recreate the DeviceTaintRule to trigger an update.",
        )
    if found.pods:
        need = "needs" if found.pods == 1 else "need"
        return True, "PodsPendingEviction", f"{_count(found.pods, 'pod')} {need} to be evicted in {spaces}."
    return False, "Completed" if evicted else "NotStarted", ""


def _count(number: int, thing: str) -> str:
    return f"{number} {thing}" if number == 1 else f"{number} {thing}s"
