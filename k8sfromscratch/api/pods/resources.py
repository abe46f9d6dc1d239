"""Computes the resources of a pod: its requests and limits, what its node reserves, and its quality of service class.

Defaults, quotas, the scheduler and the kubelet use the same sums, each with its own type of number.

    init containers            containers    requests of the pod
    5, then a sidecar with 1   2 and 1       5: the first init container runs alone
    a sidecar with 1, then 5   2 and 1       6: the second runs together with the sidecar
    a sidecar with 1, then 2   2 and 1       4: the containers and the sidecar

Source: k8s.io/component-helpers/resource.
"""

from collections.abc import Callable, Iterable, Mapping
from decimal import Decimal
from typing import Any, Literal, Protocol, Self, TypeVar

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.objects import Object, spec_of, status_of
from k8sfromscratch.api.pods.spec import is_sidecar
from k8sfromscratch.api.quantity import parse_quantity
from k8sfromscratch.common.result_cache import ResultCache

DEVICE_CLASS_PREFIX = "deviceclass.resource.kubernetes.io/"
"""With this prefix, the name of each DeviceClass is a resource."""
CLAIM_DEVICES_MAX = 32
"""Maximum number of devices in one ResourceClaim (AllocationResultsMaxSize)."""
_CPU_AND_MEMORY = ("cpu", "memory")


class _Number(Protocol):
    def __add__(self, other: Self, /) -> Self: ...
    def __lt__(self, other: Self, /) -> bool: ...


N = TypeVar("N", bound=_Number)


def is_extended(resource: str) -> bool:
    """Returns whether the name of a resource has a domain outside of kubernetes.io, such as `example.com/gpu`."""
    domain, slash, _ = resource.partition("/")
    return bool(slash) and "kubernetes.io" not in domain and not resource.startswith("requests.")


def is_device_resource(resource: str) -> bool:
    """Returns whether a DeviceClass can provide the resource."""
    return is_extended(resource) or resource.startswith(DEVICE_CLASS_PREFIX)


def is_pod_level(resource: str) -> bool:
    """Returns whether `spec.resources` can contain the resource (KEP-2837)."""
    return resource in _CPU_AND_MEMORY or resource.startswith("hugepages-")


def amounts_of(owner: Mapping[str, Any], part: str) -> Object:
    """Returns the "requests" or "limits" of a container, or those of a pod's specification."""
    return (owner.get("resources") or {}).get(part) or {}


def sum_pod(
    spec: Mapping[str, Any],
    part: Literal["requests", "limits"],
    parse: Callable[[str, Any], N],
    defaults: Mapping[str, Any] | None = None,
) -> dict[str, N]:
    """Returns the requests or limits of a pod. `parse` converts the name of a resource and its quantity to a number.

    The amounts in `spec.resources` replace those of the containers. The overhead is added to all requests, and to the
    limits that are not zero. `defaults` contains quantities for the resources that a container omits.
    """

    def read(amounts: Mapping[str, Any]) -> dict[str, N]:
        return {name: parse(name, quantity) for name, quantity in amounts.items()}

    total = _sum_containers(spec, lambda container: read({**(defaults or {}), **amounts_of(container, part)}))
    total |= {name: amount for name, amount in read(amounts_of(spec, part)).items() if is_pod_level(name)}
    overhead = read(spec.get("overhead") or {})
    if part == "limits":
        overhead = {name: overhead[name] for name in overhead if name in total and parse(name, "0") < total[name]}
    return add_amounts(total, overhead)


def sum_container_requests(spec: Object, name: str) -> Decimal | None:
    """Returns the largest amount of a resource that containers request at the same time, or None without requests."""

    def read(container: Object) -> dict[str, Decimal]:
        quantity = amounts_of(container, "requests").get(name)
        return {} if quantity is None else {name: parse_quantity(quantity)}

    return _sum_containers(spec, read).get(name)


def add_amounts(*parts: Mapping[str, N]) -> dict[str, N]:
    total: dict[str, N] = {}
    for part in parts:
        for name, amount in part.items():
            total[name] = total[name] + amount if name in total else amount
    return total


def _sum_containers(spec: Mapping[str, Any], read: Callable[[Object], dict[str, N]]) -> dict[str, N]:
    running = add_amounts(*map(read, spec.get("containers") or ()))
    sidecars: dict[str, N] = {}
    peaks: list[tuple[str, N]] = []
    for container in spec.get("initContainers") or ():
        for name, amount in read(container).items():
            with_sidecars = amount + sidecars[name] if name in sidecars else amount
            if is_sidecar(container):
                running[name], sidecars[name] = running[name] + amount if name in running else amount, with_sidecars
            else:
                peaks.append((name, with_sidecars))
    for name, amount in peaks:
        if name not in running or running[name] < amount:
            running[name] = amount
    return running


def build_reserved_spec(pod: Object) -> Object:
    """Returns the pod's specification with the requests that its node reserves.

        resize            reserved for each container
        none              the specification
        in progress       the largest of: specification, allocated resources, applied resources (both in the status)
        infeasible        the larger of: allocated resources, applied resources

    Returns the unchanged specification if the status reports the same requests, as for almost all pods.
    """
    spec, status = spec_of(pod), status_of(pod)
    reported = {
        s.get("name"): s
        for key in ("containerStatuses", "initContainerStatuses")
        for s in status.get(key) or ()
        if s.get("resources") is not None
    }
    changed = {}
    for key in ("containers", "initContainers"):
        containers = [_reserve(pod, c, reported.get(c.get("name"))) for c in spec.get(key) or ()]
        if any(new is not old for new, old in zip(containers, spec.get(key) or (), strict=True)):
            changed[key] = containers
    if spec.get("resources") and status.get("resources") is not None:
        owner = _reserve(pod, spec, status)
        if owner is not spec:
            changed["resources"] = owner["resources"]
    return {**spec, **changed} if changed else spec


def _reserve(pod: Object, owner: Object, status: Object | None) -> Object:
    """Returns a container, or the specification of the pod, with its reserved requests."""
    desired = amounts_of(owner, "requests")
    if status is None:
        return owner
    applied, allocated = status["resources"].get("requests") or {}, status.get("allocatedResources") or {}
    if desired == applied == allocated:
        return owner
    is_infeasible = (condition_of(pod, "PodResizePending") or {}).get("reason") == "Infeasible"
    requests = _select_largest_amounts((applied, allocated) if is_infeasible else (desired, applied, allocated))
    return owner if requests == desired else {**owner, "resources": {**owner["resources"], "requests": requests}}


def _select_largest_amounts(lists: Iterable[Mapping[str, Any]]) -> Object:
    largest: Object = {}
    for amounts in lists:
        for name, amount in amounts.items():
            if name not in largest or parse_quantity(str(amount)) > parse_quantity(str(largest[name])):
                largest[name] = amount
    return largest


def compute_qos_class(pod: Object) -> str:
    """Returns the quality of service class. It decides which pods the kernel kills first if memory runs out.

    Guaranteed: every container has limits for cpu and memory, and its requests equal them. BestEffort: no container has
    requests or limits. Burstable: all other pods. If the pod itself has resources (KEP-2837), only these count.
    """
    return _find_class(spec_of(pod), None)


def _classify(spec: Object, _: None) -> str:
    has_resources = False
    is_guaranteed = True
    owners = [spec] if _has_amounts(spec) else [*(spec.get("initContainers") or ()), *(spec.get("containers") or ())]
    for owner in owners:
        resources = owner.get("resources") or {}
        limits = _parse_amounts(resources.get("limits"))
        requests = _parse_amounts(resources.get("requests"))
        has_resources = has_resources or bool(limits or requests)
        for name in _CPU_AND_MEMORY:
            if name not in limits or requests.get(name, limits[name]) != limits[name]:
                is_guaranteed = False
    if not has_resources:
        return "BestEffort"
    return "Guaranteed" if is_guaranteed else "Burstable"


_find_class = ResultCache(_classify)


def _has_amounts(owner: Object) -> bool:
    resources = owner.get("resources") or {}
    return bool(_parse_amounts(resources.get("limits")) or _parse_amounts(resources.get("requests")))


def _parse_amounts(resources: Object | None) -> dict[str, Decimal]:
    """Returns the amounts of cpu and memory that are not zero."""
    parsed = {name: parse_quantity(str(value)) for name, value in (resources or {}).items() if name in _CPU_AND_MEMORY}
    return {name: amount for name, amount in parsed.items() if amount > 0}
