"""Decides whether node selectors and node affinities select one node.

`components.scheduler.decisions.filters` decides the same for all nodes at once, with numpy. The programs of a node do
not load it, because it would increase their memory by a fifth. A test compares both.
"""

from collections.abc import Mapping
from typing import Any

from k8sfromscratch.api.objects import Object, labels_of
from k8sfromscratch.api.selectors.labels import Requirement


def is_selected_by_pod(node: Object, spec: Mapping[str, Any]) -> bool:
    """Returns whether the node matches the whole `nodeSelector` of a pod's spec, and its required node affinity."""
    affinity = (spec.get("affinity") or {}).get("nodeAffinity") or {}
    required = affinity.get("requiredDuringSchedulingIgnoredDuringExecution")
    return (spec.get("nodeSelector") or {}).items() <= labels_of(node).items() and _is_selected(node, required)


def is_selected_by_volume(node: Object, volume: Object) -> bool:
    """Returns whether the node affinity of a PersistentVolume allows the node."""
    return _is_selected(node, (volume["spec"].get("nodeAffinity") or {}).get("required"))


def _is_selected(node: Object, selector: Mapping[str, Any] | None) -> bool:
    return selector is None or any(_matches_term(node, term) for term in selector.get("nodeSelectorTerms") or ())


def _matches_term(node: Object, term: Mapping[str, Any]) -> bool:
    """An empty term matches no node."""
    values = {"matchExpressions": labels_of(node), "matchFields": {"metadata.name": node["metadata"]["name"]}}
    results = [
        Requirement(each["key"], each["operator"], frozenset(each.get("values") or ())).matches(present)
        for part, present in values.items()
        for each in term.get(part) or ()
    ]
    return bool(results) and all(results)
