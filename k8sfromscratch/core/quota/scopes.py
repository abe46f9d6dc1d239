"""Decides which objects a ResourceQuota applies to. All of its scopes and the scope selector must match.

Source: pkg/quota/v1/evaluator/core (podMatchesScopeFunc, podMatchesSelector).
"""

from collections.abc import Callable, Iterable, Mapping

from k8sfromscratch.api.objects import Object, spec_of, status_of
from k8sfromscratch.api.pods.resources import compute_qos_class
from k8sfromscratch.api.registry import PERSISTENT_VOLUME_CLAIMS, PODS
from k8sfromscratch.api.resource import Resource


def matches(quota: Object, resource: Resource, obj: Object) -> bool:
    """Returns whether the quota applies to an object.

    A quota without scopes applies to all objects. A quota with scopes applies only to kinds that have these scopes.
    """
    return all(
        _matches_scope(scope, operator, values, resource, obj)
        for scope, operator, values in _list_requirements(spec_of(quota))
    )


def _list_requirements(spec: Object) -> Iterable[tuple[str, str, list[str]]]:
    """Yields (scope, operator, values)."""
    for scope in spec.get("scopes") or ():
        yield scope, "Exists", []
    for expression in (spec.get("scopeSelector") or {}).get("matchExpressions") or ():
        yield expression["scopeName"], expression["operator"], list(expression.get("values") or ())


def _matches_scope(scope: str, operator: str, values: list[str], resource: Resource, obj: Object) -> bool:
    if resource == PODS and scope in _POD_SCOPES:
        return _POD_SCOPES[scope](obj)
    if resource == PODS and scope == "PriorityClass":
        return _matches_name(spec_of(obj).get("priorityClassName") or "", operator, values)
    if resource == PERSISTENT_VOLUME_CLAIMS and scope == "VolumeAttributesClass":
        return any(_matches_name(name, operator, values) for name in read_attributes_classes(obj) or {""})
    return False


def read_attributes_classes(claim: Object) -> set[str]:
    """Returns the VolumeAttributesClasses of a claim: the wanted one, the present one, and that of a running change."""
    status = status_of(claim)
    names = (
        spec_of(claim).get("volumeAttributesClassName"),
        status.get("currentVolumeAttributesClassName"),
        (status.get("modifyVolumeStatus") or {}).get("targetVolumeAttributesClassName"),
    )
    return {name for name in names if name}


def _matches_name(name: str, operator: str, values: list[str]) -> bool:
    match operator:
        case "In":
            return bool(name) and name in values
        case "NotIn":
            return name not in values
        case "DoesNotExist":
            return not name
        case _:
            return bool(name)


def is_terminating(pod: Object) -> bool:
    """Returns whether the pod has a deadline, so that it ends by itself."""
    return spec_of(pod).get("activeDeadlineSeconds") is not None


def _is_best_effort(pod: Object) -> bool:
    return compute_qos_class(pod) == "BestEffort"


def _has_cross_namespace_affinity(pod: Object) -> bool:
    """Returns whether the pod has affinity or anti-affinity to pods of other namespaces.

    Such a pod can prevent the scheduling of pods in these namespaces.
    """
    affinity = spec_of(pod).get("affinity") or {}
    for kind in ("podAffinity", "podAntiAffinity"):
        terms = affinity.get(kind) or {}
        weighted = [
            item.get("podAffinityTerm") or {}
            for item in terms.get("preferredDuringSchedulingIgnoredDuringExecution") or ()
        ]
        for term in [*(terms.get("requiredDuringSchedulingIgnoredDuringExecution") or ()), *weighted]:
            if term.get("namespaces") or term.get("namespaceSelector") is not None:
                return True
    return False


_POD_SCOPES: Mapping[str, Callable[[Object], bool]] = {
    "Terminating": is_terminating,
    "NotTerminating": lambda pod: not is_terminating(pod),
    "BestEffort": _is_best_effort,
    "NotBestEffort": lambda pod: not _is_best_effort(pod),
    "CrossNamespacePodAffinity": _has_cross_namespace_affinity,
}
