"""Validates FlowSchemas and PriorityLevelConfigurations.

The specs of the mandatory objects `exempt` and `catch-all` can be changed. The apiserver restores them when it starts.
Source: pkg/apis/flowcontrol/validation.
"""

import math

from k8sfromscratch.api import names
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, metadata_of, spec_of
from k8sfromscratch.api.validation.field import (
    check_optional_enum,
    check_required_keys,
    check_required_string,
    check_string,
    forbidden,
    invalid,
    iterate_items,
    not_supported,
    required,
)

PRECEDENCE_MAX = 10_000
QUEUES_MAX = 10_000_000
HASH_BITS_MAX = 60
"""The hash of a flow selects its queues, so it limits the number of possible selections."""

_EXEMPT = "exempt"
_METHODS = ("ByNamespace", "ByUser")
_SUBJECTS = {"ServiceAccount": "serviceAccount", "User": "user", "Group": "group"}
_VERBS = ("create", "delete", "deletecollection", "get", "list", "patch", "proxy", "update", "watch")


# FlowSchemas


def validate_flow_schema(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    causes = _validate_precedence(spec.get("matchingPrecedence", 0), _is_named_exempt(obj))
    if "distinguisherMethod" in spec and (method := spec["distinguisherMethod"].get("type", "")) not in _METHODS:
        causes.append(not_supported("spec.distinguisherMethod.type", {"Type": method}, _METHODS))
    path = "spec.priorityLevelConfiguration.name"
    if level := (spec.get("priorityLevelConfiguration") or {}).get("name"):
        causes += check_string(path, level, names.check_dns_subdomain)
    else:
        causes.append(required(path, "must reference a priority level"))
    for at, rule in iterate_items(spec, "rules", "spec"):
        causes += _validate_rule(rule, at)
    return causes


def _is_named_exempt(obj: Object) -> bool:
    return metadata_of(obj).get("name") == _EXEMPT


def _validate_precedence(precedence: int, is_exempt: bool) -> list[Cause]:
    path = "spec.matchingPrecedence"
    if precedence <= 0:
        return [invalid(path, precedence, "must be a positive value")]
    if precedence > PRECEDENCE_MAX:
        return [invalid(path, precedence, f"must not be greater than {PRECEDENCE_MAX}")]
    if precedence == 1 and not is_exempt:
        return [invalid(path, precedence, "only the schema named 'exempt' may have matchingPrecedence 1")]
    return []


def _validate_rule(rule: Object, path: str) -> list[Cause]:
    causes = [] if rule.get("subjects") else [required(f"{path}.subjects", "subjects must contain at least one value")]
    for at, subject in iterate_items(rule, "subjects", path):
        causes += _validate_subject(subject, at)
    if not rule.get("resourceRules") and not rule.get("nonResourceRules"):
        causes.append(required(path, "at least one of resourceRules and nonResourceRules has to be non-empty"))
    for at, resources in iterate_items(rule, "resourceRules", path):
        causes += _validate_verbs(resources, at) + _validate_resources(resources, at)
    for at, paths in iterate_items(rule, "nonResourceRules", path):
        causes += _validate_verbs(paths, at) + _validate_urls(paths, at)
    return causes


def _validate_subject(subject: Object, path: str) -> list[Cause]:
    kind = subject.get("kind", "")
    if kind not in _SUBJECTS:
        return [not_supported(f"{path}.kind", kind, sorted(_SUBJECTS))]
    key = _SUBJECTS[kind]
    if key not in subject:
        causes = [required(f"{path}.{key}", f"{key} is required when subject kind is '{kind}'")]
    elif kind == "ServiceAccount":
        causes = _validate_account(subject[key], f"{path}.{key}")
    else:
        causes = check_required_keys(subject[key], f"{path}.{key}", "name")
    return causes + [
        forbidden(f"{path}.{other_key}", f"{other_key} is forbidden when subject kind is not '{other}'")
        for other, other_key in _SUBJECTS.items()
        if other != kind and other_key in subject
    ]


def _validate_account(account: Object, path: str) -> list[Cause]:
    name = account.get("name")
    causes = [] if name == "*" else check_required_string(f"{path}.name", name, names.check_dns_subdomain)
    if not account.get("namespace"):
        return [*causes, required(f"{path}.namespace", "must specify namespace for service account")]
    return causes + check_string(f"{path}.namespace", account["namespace"], names.check_dns_label)


def _validate_list(rule: Object, path: str, key: str, if_empty: str, plural: str) -> list[Cause]:
    """Checks that a list has values, and that `*` is its only value if it occurs."""
    values = rule.get(key) or []
    if not values:
        return [required(f"{path}.{key}", if_empty)]
    if "*" in values and len(values) > 1:
        return [invalid(f"{path}.{key}", values, f"if '*' is present, must not specify other {plural}")]
    return []


def _list_names(rule: Object, key: str) -> list[str]:
    """Returns the values of a list. The result is empty if the list contains `*`."""
    values = rule.get(key) or []
    return [] if "*" in values else values


def _validate_verbs(rule: Object, path: str) -> list[Cause]:
    if any(verb not in _VERBS for verb in _list_names(rule, "verbs")):
        return [not_supported(f"{path}.verbs", rule["verbs"], _VERBS)]
    return _validate_list(rule, path, "verbs", "verbs must contain at least one value", "verbs")


def _validate_resources(rule: Object, path: str) -> list[Cause]:
    causes = _validate_list(rule, path, "apiGroups", "resource rules must supply at least one api group", "api groups")
    causes += _validate_list(rule, path, "resources", "resource rules must supply at least one resource", "resources")
    if rule.get("namespaces") or not rule.get("clusterScope"):
        if_empty = "resource rules that are not cluster scoped must supply at least one namespace"
        causes += _validate_list(rule, path, "namespaces", if_empty, "namespaces")
    return causes + [
        invalid(f"{path}.namespaces[{index}]", name, f"each member of this list must be '*' or a DNS-1123 label; {why}")
        for index, name in enumerate(_list_names(rule, "namespaces"))
        for why in names.check_dns_label(name)
    ]


def _validate_urls(rule: Object, path: str) -> list[Cause]:
    key = "nonResourceURLs"
    return _validate_list(rule, path, key, f"{key} must contain at least one value", "non-resource URLs") + [
        invalid(f"{path}.{key}[{index}]", url, problem)
        for index, url in enumerate(_list_names(rule, key))
        if (problem := _find_url_problem(url))
    ]


def _find_url_problem(url: str) -> str:
    if not url:
        return "must not be empty"
    if not url.startswith("/"):
        return "must start with slash"
    if " " in url:
        return "must not contain white-space"
    if "//" in url:
        return "must not contain double slash"
    return "wildcard can only do suffix matching" if "*" in url.removesuffix("/*") else ""


# Priority levels


def validate_priority_level(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    kind, causes = spec.get("type", ""), []
    if _is_named_exempt(obj) != (kind == "Exempt"):
        causes.append(invalid("spec.type", kind, "must be 'Exempt' if and only if `name` is 'exempt'"))
    if kind == "Exempt":
        if "limited" in spec:
            causes.append(forbidden("spec.limited", "must be nil if the type is not Limited"))
        exempt = spec.get("exempt") or {}
        return causes + _validate_shares(exempt, "spec.exempt") + _validate_lendable(exempt, "spec.exempt")
    if kind != "Limited":
        return causes + check_optional_enum("spec.type", kind, ("Exempt", "Limited"))
    if "exempt" in spec:
        causes.append(forbidden("spec.exempt", "must be nil if the type is Limited"))
    if "limited" not in spec:
        return [*causes, required("spec.limited", "must not be empty when type is Limited")]
    return causes + _validate_limits(spec["limited"], "spec.limited")


def _validate_limits(limited: Object, path: str) -> list[Cause]:
    causes = _validate_shares(limited, path)
    causes += _validate_response(limited.get("limitResponse") or {}, f"{path}.limitResponse")
    causes += _validate_lendable(limited, path)
    if (percent := limited.get("borrowingLimitPercent", 0)) < 0:
        causes.append(invalid(f"{path}.borrowingLimitPercent", percent, "if specified, must be a non-negative integer"))
    return causes


def _validate_shares(level: Object, path: str) -> list[Cause]:
    shares = level.get("nominalConcurrencyShares", 0)
    return [invalid(f"{path}.nominalConcurrencyShares", shares, "must be a non-negative integer")] if shares < 0 else []


def _validate_lendable(level: Object, path: str) -> list[Cause]:
    if 0 <= (percent := level.get("lendablePercent", 0)) <= 100:
        return []
    return [invalid(f"{path}.lendablePercent", percent, "must be between 0 and 100, inclusive")]


def _validate_response(response: Object, path: str) -> list[Cause]:
    """Upstream's messages name the type `Limited` instead of `Queue`."""
    kind, at = response.get("type", ""), f"{path}.queuing"
    if kind == "Queue" and "queuing" not in response:
        return [required(at, "must not be empty if limited.limitResponse.type is Limited")]
    if kind == "Queue":
        return _validate_queuing(response["queuing"], at)
    if kind == "Reject" and "queuing" in response:
        return [forbidden(at, "must be nil if limited.limitResponse.type is not Limited")]
    return check_optional_enum(f"{path}.type", kind, ("Queue", "Reject"))


def _validate_queuing(queuing: Object, path: str) -> list[Cause]:
    length, queues, hand = (queuing.get(key, 0) for key in ("queueLengthLimit", "queues", "handSize"))
    causes = [] if length > 0 else [invalid(f"{path}.queueLengthLimit", length, "must be positive")]
    if queues <= 0:
        causes.append(invalid(f"{path}.queues", queues, "must be positive"))
    elif queues > QUEUES_MAX:
        causes.append(invalid(f"{path}.queues", queues, f"must not be greater than {QUEUES_MAX}"))
    if hand <= 0:
        causes.append(invalid(f"{path}.handSize", hand, "must be positive"))
    elif hand > queues:
        causes.append(invalid(f"{path}.handSize", hand, f"should not be greater than queues ({queues})"))
    elif math.ceil(math.log2(queues) * hand) > HASH_BITS_MAX:
        detail = f"required entropy bits of deckSize {queues} and handSize {hand} should not be greater than"
        causes.append(invalid(f"{path}.handSize", hand, f"{detail} {HASH_BITS_MAX}"))
    return causes
