"""Extends the selectors of pod affinity terms and topology spread constraints by the pod's own labels.

    matchLabelKeys: [version]       on a pod with version=2 adds    version In [2]       (KEP-3243, KEP-3633)
    mismatchLabelKeys: [version]    on a pod with version=2 adds    version NotIn [2]

The apiserver stores the result when it creates the pod, so later changes of the pod's labels have no effect on it.
"""

from collections.abc import Mapping
from typing import Any

from k8sfromscratch.api.objects import Object, labels_of, spec_of

_OPERATORS = {"matchLabelKeys": "In", "mismatchLabelKeys": "NotIn"}


def merge_label_keys(term: Mapping[str, Any], labels: Mapping[str, str]) -> Object | None:
    """Returns the `labelSelector` of a term or a constraint with an expression for each key that the pod has."""
    selector: Object | None = term.get("labelSelector")
    added = [
        {"key": key, "operator": operator, "values": [labels[key]]}
        for field, operator in _OPERATORS.items()
        for key in term.get(field) or ()
        if key in labels
    ]
    if selector is None or not added:
        return selector
    return {**selector, "matchExpressions": [*(selector.get("matchExpressions") or ()), *added]}


def read_selector(term: Mapping[str, Any], labels: Mapping[str, str]) -> Object | None:
    """Returns the selector of a stored term or constraint. Extends it only by the keys that it does not contain yet.

    Such keys belong to pod templates and to default constraints.
    """
    merged = {expression.get("key") for expression in (term.get("labelSelector") or {}).get("matchExpressions") or ()}
    keys = (key for field in _OPERATORS for key in term.get(field) or ())
    return merge_label_keys(term, {key: labels[key] for key in keys if key in labels and key not in merged})


def apply_label_keys(pod: Object) -> None:
    """Extends all selectors of a new pod."""
    spec = spec_of(pod)
    terms = list(spec.get("topologySpreadConstraints") or ())
    for kind in ("podAffinity", "podAntiAffinity"):
        affinity = (spec.get("affinity") or {}).get(kind) or {}
        terms += affinity.get("requiredDuringSchedulingIgnoredDuringExecution") or ()
        preferred = affinity.get("preferredDuringSchedulingIgnoredDuringExecution") or ()
        terms += [weighted.get("podAffinityTerm") or {} for weighted in preferred]
    for term in terms:
        if (selector := merge_label_keys(term, labels_of(pod))) is not None:
            term["labelSelector"] = selector
