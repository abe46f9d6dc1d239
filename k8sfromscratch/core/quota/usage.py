"""Measures how much of a quota an object uses. The names of the amounts are those in a ResourceQuota's `hard`.

    pods                pods, cpu, memory, ephemeral-storage, requests.*, limits.*: until the pod has ended
    services            services, services.loadbalancers, services.nodeports
    claims              persistentvolumeclaims, requests.storage. Both also as CLASS.storageclass.storage.k8s.io/…
    resource claims     CLASS.deviceclass.resource.k8s.io/devices: the most devices that the claim can get
    others              count/PLURAL.GROUP. A few old kinds also have their plural.

Source: pkg/quota/v1/evaluator/core.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from datetime import datetime, timedelta

from k8sfromscratch.api.objects import Object, spec_of, status_of
from k8sfromscratch.api.pods.resources import CLAIM_DEVICES_MAX, add_amounts, build_reserved_spec, is_device_resource
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.api.registry import (
    CONFIG_MAPS,
    PERSISTENT_VOLUME_CLAIMS,
    PODS,
    REPLICATION_CONTROLLERS,
    RESOURCE_CLAIMS,
    RESOURCE_QUOTAS,
    SECRETS,
    SERVICES,
)
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.times import parse_time
from k8sfromscratch.api.volume_fields import storage_class_of
from k8sfromscratch.core.quota.amounts import (
    ONE,
    ZERO,
    Amount,
    Amounts,
    find_maximum,
    format_amounts,
    parse,
    sum_pod_limits,
    sum_pod_requests,
)
from k8sfromscratch.core.quota.scopes import matches

COUNT = "count/"
_CLASS_SUFFIX = ".storageclass.storage.k8s.io/"
_DEVICES_SUFFIX = ".deviceclass.resource.k8s.io/devices"
_COUNTED_BY_PLURAL = frozenset(
    {CONFIG_MAPS, PERSISTENT_VOLUME_CLAIMS, REPLICATION_CONTROLLERS, RESOURCE_QUOTAS, SECRETS, SERVICES}
)
_COMPUTE = ("cpu", "memory", "ephemeral-storage")
_REQUIRED = frozenset({"cpu", "memory", "requests.cpu", "requests.memory", "limits.cpu", "limits.memory"})
"""If a quota limits one of these, each container must define it. Its usage would otherwise be unknown."""

_BY_NAME: Mapping[str, Resource] = {
    **{resource.plural: resource for resource in _COUNTED_BY_PLURAL},
    **dict.fromkeys(
        ("pods", *_COMPUTE, *(f"{part}.{name}" for part in ("requests", "limits") for name in _COMPUTE)), PODS
    ),
    **dict.fromkeys(("services.loadbalancers", "services.nodeports"), SERVICES),
    "requests.storage": PERSISTENT_VOLUME_CLAIMS,
}


def build_count_name(resource: Resource) -> str:
    return COUNT + resource.group_resource


def find_kind(name: str) -> Resource | str | None:
    """Returns the resource whose objects use the amount with this name.

    For other kinds, returns PLURAL.GROUP. Returns None if no kind uses it.
    """
    if name.startswith(COUNT):
        return name.removeprefix(COUNT)
    if name in _BY_NAME:
        return _BY_NAME[name]
    if _CLASS_SUFFIX in name:
        return PERSISTENT_VOLUME_CLAIMS
    if name.endswith(_DEVICES_SUFFIX):
        return RESOURCE_CLAIMS
    resource_name = name.removeprefix("requests.")
    if resource_name.startswith("hugepages-") or (resource_name != name and is_device_resource(resource_name)):
        return PODS
    return None


def is_limited(resource: Resource, names: Collection[str]) -> bool:
    """Returns whether objects of the resource use one of these amounts."""
    return any(kind == resource or kind == resource.group_resource for kind in map(find_kind, names))


def measure_usage(resource: Resource, obj: Object, now: datetime) -> Amounts:
    amounts: Amounts = {build_count_name(resource): ONE}
    if resource in _COUNTED_BY_PLURAL:
        amounts[resource.plural] = ONE
    if resource == PODS:
        if _has_ended(obj, now):
            return amounts
        requests = sum_pod_requests({**obj, "spec": build_reserved_spec(obj)})
        return amounts | {"pods": ONE} | _measure_compute(requests, sum_pod_limits(obj))
    if resource == SERVICES:
        return amounts | _measure_service(spec_of(obj))
    if resource == PERSISTENT_VOLUME_CLAIMS:
        return amounts | _measure_claim(obj)
    if resource == RESOURCE_CLAIMS:
        return amounts | add_amounts(*map(_measure_devices, spec_of(obj).get("devices", {}).get("requests") or ()))
    return amounts


def find_missing(pod: Object, names: Collection[str]) -> str:
    """Returns the required values that containers lack, as `limits.cpu for: a,b; …`, or "" if none is missing."""
    required = sorted(_REQUIRED & set(names))
    spec = spec_of(pod)
    pod_amounts = _measure_compute(
        parse((spec.get("resources") or {}).get("requests")), parse((spec.get("resources") or {}).get("limits"))
    )
    missing: dict[str, list[str]] = {}
    for container in [*(spec.get("containers") or ()), *(spec.get("initContainers") or ())]:
        resources = container.get("resources") or {}
        container_amounts = _measure_compute(parse(resources.get("requests")), parse(resources.get("limits")))
        for name in required:
            if name not in container_amounts and name not in pod_amounts:
                missing.setdefault(name, []).append(container["name"])
    return "; ".join(f"{name} for: {','.join(sorted(containers))}" for name, containers in sorted(missing.items()))


def _has_ended(pod: Object, now: datetime) -> bool:
    """Returns whether the pod has ended, or should have ended before but its kubelet has not reported it."""
    if is_terminal(pod):
        return True
    metadata = pod["metadata"]
    deadline, grace_s = metadata.get("deletionTimestamp"), metadata.get("deletionGracePeriodSeconds")
    if not deadline or grace_s is None:
        return False
    return now > parse_time(deadline) + timedelta(seconds=grace_s)


def _measure_compute(requests: Mapping[str, Amount], limits: Mapping[str, Amount]) -> Amounts:
    used: Amounts = {}
    for name, amount in requests.items():
        if name in _COMPUTE or name.startswith("hugepages-"):
            used[name] = used[f"requests.{name}"] = amount
        elif is_device_resource(name):
            used[f"requests.{name}"] = amount
    return used | {f"limits.{name}": amount for name, amount in limits.items() if name in _COMPUTE}


def _measure_service(spec: Object) -> Amounts:
    ports = spec.get("ports") or ()
    match spec.get("type"):
        case "NodePort":
            return {"services.nodeports": _build_amount(len(ports))}
        case "LoadBalancer":
            allocated = spec.get("allocateLoadBalancerNodePorts") is not False
            count = len(ports) if allocated else sum(bool(port.get("nodePort")) for port in ports)
            return {"services.loadbalancers": ONE, "services.nodeports": _build_amount(count)}
    return {}


def _measure_claim(claim: Object) -> Amounts:
    name = storage_class_of(claim)
    used: Amounts = {}
    if name:
        used[f"{name}{_CLASS_SUFFIX}persistentvolumeclaims"] = ONE
    requested = parse(spec_of(claim).get("resources", {}).get("requests"))
    # If a claim is reduced while its volume grows, the allocated size counts.
    requested = find_maximum(requested, parse(status_of(claim).get("allocatedResources")))
    if "storage" in requested:
        used["requests.storage"] = requested["storage"]
        if name:
            used[f"{name}{_CLASS_SUFFIX}requests.storage"] = requested["storage"]
    return used


def _measure_devices(request: Object) -> Amounts:
    """Measures one request of a ResourceClaim. Of several alternatives with the same class, the largest counts."""
    used: Amounts = {}
    for choice in request.get("firstAvailable") or [request["exactly"]]:
        count = CLAIM_DEVICES_MAX if choice["allocationMode"] == "All" else choice["count"]
        used = find_maximum(used, {choice["deviceClassName"] + _DEVICES_SUFFIX: _build_amount(count)})
    return used


def _build_amount(value: int) -> Amount:
    return Amount(ONE.value * value)


Measure = Callable[[Resource, Object, datetime], Amounts]


class PodUsages:
    """Keeps the usage of the pods of one count for the next one. Each deleted pod causes a count of all others."""

    def __init__(self, earlier: "PodUsages | None" = None) -> None:
        self._usages: dict[tuple[str, str], Amounts] = {}
        self._earlier: Mapping[tuple[str, str], Amounts] = earlier._usages if earlier else {}

    def measure(self, resource: Resource, obj: Object, now: datetime) -> Amounts:
        metadata = obj["metadata"]
        if resource is not PODS or "deletionTimestamp" in metadata:  # the usage of such a pod depends on the time
            return measure_usage(resource, obj, now)
        version = metadata["uid"], metadata["resourceVersion"]
        usage = self._usages[version] = self._earlier.get(version) or measure_usage(resource, obj, now)
        return usage

    def finish(self) -> None:
        self._earlier = {}


def recount(
    quota: Object, objects: Mapping[Resource, Sequence[Object]], now: datetime, measure: Measure = measure_usage
) -> Object:
    """Returns the status of a quota after counting all objects of its namespace.

    `objects` contains them by resource.
    """
    hard = parse(spec_of(quota).get("hard"))
    used: Amounts = dict.fromkeys(hard, ZERO)
    for resource, resource_objects in objects.items():
        for obj in resource_objects:
            if matches(quota, resource, obj):
                used = add_amounts(
                    used, {name: amount for name, amount in measure(resource, obj, now).items() if name in hard}
                )
    return {"hard": format_amounts(hard), "used": format_amounts(used)}
