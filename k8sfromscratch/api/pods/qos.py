"""Computes the quality of service class of a pod. It decides which pods the kernel kills first if memory runs out."""

from decimal import Decimal

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.quantity import parse_quantity
from k8sfromscratch.api.result_cache import ResultCache

_COUNTED = ("cpu", "memory")


def compute_qos_class(pod: Object) -> str:
    """Returns the class of a pod.

    Guaranteed: every container has limits for cpu and memory, and its requests equal them. BestEffort: no container has
    requests or limits. Burstable: all other pods. If the pod itself has resources (KEP-2837), only these count.
    """
    return _find_class(pod.get("spec") or {}, None)


def _classify(spec: Object, _: None) -> str:
    has_resources = False
    is_guaranteed = True
    owners = [spec] if _has_amounts(spec) else [*(spec.get("initContainers") or ()), *(spec.get("containers") or ())]
    for owner in owners:
        resources = owner.get("resources") or {}
        limits = _parse_amounts(resources.get("limits"))
        requests = _parse_amounts(resources.get("requests"))
        has_resources = has_resources or bool(limits or requests)
        for name in _COUNTED:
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
    parsed = {name: parse_quantity(str(value)) for name, value in (resources or {}).items() if name in _COUNTED}
    return {name: amount for name, amount in parsed.items() if amount > 0}
