"""Decides which names a CustomResourceDefinition gets, and builds its conditions.

If two definitions of one group request the same name, the first accepted one keeps it. The other definition gets only
its remaining names.

Source: apiextensions-apiserver's pkg/controller/status/naming_controller.go, establish and apiapproval.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from k8sfromscratch.api.annotations import API_APPROVAL
from k8sfromscratch.api.conditions import conditions_of, is_condition_true, with_condition
from k8sfromscratch.api.objects import Object, annotations_of, status_of
from k8sfromscratch.components.apiserver.decisions.condition_types import ESTABLISHED, NAMES_ACCEPTED

APPROVED = "KubernetesAPIApprovalPolicyConformant"


def build_status(definition: Object, others: Iterable[Object], now: str) -> Object:
    """Returns the status of a definition. `others` are all other definitions."""
    group = definition["spec"]["group"]
    accepted_by_others = [
        status_of(other).get("acceptedNames") or {} for other in others if other["spec"]["group"] == group
    ]
    status: Object = dict(status_of(definition))
    names, accepted = _accept_names(definition["spec"]["names"], status.get("acceptedNames") or {}, accepted_by_others)
    conditions = [accepted, *_build_established(definition, accepted)]
    if group.endswith((".k8s.io", ".kubernetes.io")) or group in ("k8s.io", "kubernetes.io"):
        conditions.append(_build_approved(definition))
    merged = conditions_of(definition)
    for condition in conditions:
        merged = with_condition(merged, {"lastTransitionTime": now, **condition})
    return {**status, "acceptedNames": names, "conditions": merged}


def build_condition(kind: str, status: bool, reason: str, message: str) -> Object:
    return {"type": kind, "status": "True" if status else "False", "reason": reason, "message": message}


def _accept_names(
    requested: Mapping[str, Any], accepted: Mapping[str, Any], accepted_by_others: Iterable[Mapping[str, Any]]
) -> tuple[Object, Object]:
    """Returns the accepted names and the condition NamesAccepted."""
    resources = {
        name
        for other in accepted_by_others
        for name in (other.get("plural"), other.get("singular"), *(other.get("shortNames") or ()))
        if name
    }
    kinds = {name for other in accepted_by_others for name in (other.get("kind"), other.get("listKind")) if name}
    names: Object = dict(accepted)
    problem: tuple[str, str] | None = None
    for key, used, reason in (("plural", resources, "PluralConflict"), ("singular", resources, "SingularConflict")):
        if requested.get(key) in used:
            problem = (reason, f'"{requested[key]}" is already in use')
        else:
            names[key] = requested.get(key, "")
    short = [name for name in requested.get("shortNames") or () if name in resources]
    if short:
        problem = ("ShortNamesConflict", f'"{short[0]}" is already in use')
    elif requested.get("shortNames"):
        names["shortNames"] = list(requested["shortNames"])
    else:
        names.pop("shortNames", None)
    for key, reason in (("kind", "KindConflict"), ("listKind", "ListKindConflict")):
        if requested.get(key) in kinds:
            problem = (reason, f'"{requested[key]}" is already in use')
        else:
            names[key] = requested.get(key, "")
    if requested.get("categories"):
        names["categories"] = list(requested["categories"])
    else:
        names.pop("categories", None)
    names = {"plural": "", "kind": "", **{key: value for key, value in names.items() if value}}
    if problem is None:
        return names, build_condition(NAMES_ACCEPTED, True, "NoConflicts", "no conflicts found")
    return names, build_condition(NAMES_ACCEPTED, False, *problem)


def _build_established(definition: Object, accepted: Object) -> list[Object]:
    """Returns the condition Established, or nothing if it is already true. It never becomes false again."""
    if is_condition_true(definition, ESTABLISHED):
        return []
    if accepted["status"] == "True":
        return [build_condition(ESTABLISHED, True, "InitialNamesAccepted", "the initial names have been accepted")]
    return [build_condition(ESTABLISHED, False, "NotAccepted", "not all names are accepted")]


def _build_approved(definition: Object) -> Object:
    text = annotations_of(definition).get(API_APPROVAL, "")
    if text.startswith("unapproved"):
        return build_condition(APPROVED, False, "UnapprovedAnnotation", f'not approved: "{text}"')
    return build_condition(APPROVED, True, "ApprovedAnnotation", f"approved in {text}")
