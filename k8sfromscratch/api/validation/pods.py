"""Validates pods: the spec of new pods, and the changes that updates can make.

Source: ValidatePodSpec, ValidatePodUpdate in pkg/apis/core/validation.
"""

import re

from k8sfromscratch.api import names
from k8sfromscratch.api.annotations import POD_DELETION_COST
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.identity import subtract
from k8sfromscratch.api.objects import Object, annotations_of, metadata_of, spec_of
from k8sfromscratch.api.pods.static_pods import MIRROR_ANNOTATION, is_mirror_pod
from k8sfromscratch.api.validation import containers as c
from k8sfromscratch.api.validation import volumes as v
from k8sfromscratch.api.validation.field import (
    NO_FIELD,
    check_enum,
    check_optional_enum,
    check_required_string,
    check_string,
    duplicate,
    find_duplicates,
    forbidden,
    invalid,
    iterate_items,
    required,
    too_long,
)
from k8sfromscratch.api.validation.metadata import validate_annotations, validate_labels
from k8sfromscratch.api.validation.pod_claims import validate_pod_claims
from k8sfromscratch.api.validation.pod_resize import validate_pod_resize, validate_resize_policies
from k8sfromscratch.api.validation.security import (
    validate_pod_security,
    validate_profile_annotations,
    validate_profile_annotations_update,
)
from k8sfromscratch.api.validation.selectors import (
    validate_label_selector,
    validate_node_selector,
    validate_node_selector_term,
)
from k8sfromscratch.common.result_cache import ResultCache

DEADLINE_S_MAX = 2**31 - 1
HOSTNAME_LENGTH_MAX = 64
"""The kernel's limit."""
NAMESERVERS_MAX = 3
SEARCHES_MAX = 32
SEARCH_LENGTH_MAX = 2048


RESTART_POLICIES = ("Always", "OnFailure", "Never")
_DNS_POLICIES = ("ClusterFirstWithHostNet", "ClusterFirst", "Default", "None")
TAINT_EFFECTS = ("NoSchedule", "PreferNoSchedule", "NoExecute")


def validate_pod(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    causes = validate_pod_spec(spec, "spec")
    if spec.get("ephemeralContainers"):
        causes.append(forbidden("spec.ephemeralContainers", "cannot be set on create"))
    if spec.get("nodeName") and spec.get("schedulingGates"):
        causes.append(forbidden("spec.nodeName", "cannot be set until all schedulingGates have been cleared"))
    meta = metadata_of(obj)
    causes += _validate_mirror_node(meta, spec)
    causes += validate_profile_annotations(obj, "metadata.annotations")
    return causes + _validate_deletion_cost(meta, "metadata")


def _validate_deletion_cost(meta: Object, path: str) -> list[Cause]:
    cost = (meta.get("annotations") or {}).get(POD_DELETION_COST)
    if cost is None or (re.fullmatch(r"0|-[0-9]{1,10}|[1-9][0-9]{0,9}", cost) and -(2**31) <= int(cost) < 2**31):
        return []
    return [invalid(f"{path}.annotations[{POD_DELETION_COST}]", cost, "must be a 32bit integer")]


def validate_pod_template(template: Object, path: str) -> list[Cause]:
    meta = metadata_of(template)
    causes = validate_labels(meta.get("labels"), f"{path}.labels") + validate_annotations(
        meta.get("annotations"), f"{path}.annotations"
    )
    causes += validate_profile_annotations(template, f"{path}.annotations")
    causes += validate_pod_spec(spec_of(template), f"{path}.spec")
    if spec_of(template).get("ephemeralContainers"):
        causes.append(forbidden(f"{path}.spec.ephemeralContainers", "ephemeral containers not allowed in pod template"))
    return causes


def validate_pod_spec(spec: Object, path: str) -> list[Cause]:
    return list(_validate_cached_spec(spec, path))


def _validate_pod_spec(spec: Object, path: str) -> list[Cause]:
    volumes = {volume.get("name", ""): volume for volume in spec.get("volumes") or ()}
    causes = v.validate_volumes(spec, path)
    causes += (
        c.validate_containers(spec, path, volumes)
        + c.validate_init_containers(spec, path, volumes)
        + c.validate_ephemeral_containers(spec, path, volumes)
    )
    for key in ("containers", "initContainers"):
        for at, container in iterate_items(spec, key, path):
            causes += validate_resize_policies(container, at, spec.get("restartPolicy"))
    causes += c.check_unique_names(spec, path) + c.check_unique_host_ports(spec, path)
    causes += check_enum(f"{path}.restartPolicy", spec.get("restartPolicy"), RESTART_POLICIES)
    causes += check_enum(f"{path}.dnsPolicy", spec.get("dnsPolicy"), _DNS_POLICIES)
    causes += validate_labels(spec.get("nodeSelector"), f"{path}.nodeSelector")
    causes += _validate_rare_fields(spec, path) + validate_pod_claims(spec, path)
    causes += _validate_host(spec, path) + _validate_names(spec, path) + _validate_dns(spec, path)
    causes += validate_affinity(spec.get("affinity") or {}, f"{path}.affinity")
    causes += validate_tolerations(spec, path) + _validate_topology_spread(spec, path)
    return causes


_validate_cached_spec = ResultCache(_validate_pod_spec, keep=lambda causes: not causes)


def _validate_rare_fields(spec: Object, path: str) -> list[Cause]:
    """Validates the resources and the operating system of a pod. Imports the rules at the first use."""
    causes: list[Cause] = []
    if spec.get("resources"):
        from k8sfromscratch.api.validation.pod_resources import validate_pod_resources

        causes += validate_pod_resources(spec, f"{path}.resources")
    if "os" in spec:
        from k8sfromscratch.api.validation.pod_os import validate_pod_os

        causes += validate_pod_os(spec, path)
    return causes


def _validate_names(spec: Object, path: str) -> list[Cause]:
    causes: list[Cause] = []
    for key, check in (
        ("serviceAccountName", names.check_dns_subdomain),
        ("nodeName", names.check_dns_subdomain),
        ("priorityClassName", names.check_dns_subdomain),
        ("runtimeClassName", names.check_dns_subdomain),
        ("hostname", names.check_dns_label),
        ("subdomain", names.check_dns_label),
    ):
        if spec.get(key):
            causes += check_string(f"{path}.{key}", spec[key], check)
    deadline = spec.get("activeDeadlineSeconds")
    if deadline is not None and not 1 <= deadline <= DEADLINE_S_MAX:
        causes.append(
            invalid(f"{path}.activeDeadlineSeconds", deadline, f"must be between 1 and {DEADLINE_S_MAX}, inclusive")
        )
    for at, gate in iterate_items(spec, "readinessGates", path):
        causes += check_string(f"{at}.conditionType", gate.get("conditionType", ""), names.check_qualified_name)
    for at, gate in iterate_items(spec, "schedulingGates", path):
        causes += check_string(f"{at}.name", gate.get("name", ""), names.check_qualified_name)
    causes += find_duplicates(
        (f"{at}.name", gate.get("name", "")) for at, gate in iterate_items(spec, "schedulingGates", path)
    )
    return causes + check_optional_enum(
        f"{path}.preemptionPolicy", spec.get("preemptionPolicy"), ("PreemptLowerPriority", "Never")
    )


def _validate_host(spec: Object, path: str) -> list[Cause]:
    causes = validate_pod_security(spec, path)
    if spec.get("hostNetwork"):
        causes += [
            invalid(
                f"{at_port}.hostPort", port.get("hostPort", 0), "must match `containerPort` when `hostNetwork` is true"
            )
            for at, container in iterate_items(spec, "containers", path)
            for at_port, port in iterate_items(container, "ports", at)
            if port.get("hostPort", 0) and port.get("hostPort") != port.get("containerPort")
        ]
    if spec.get("hostUsers") is False:
        # Upstream's causes contain the names of the fields in Go.
        causes += [
            forbidden(f"{path}.{name}", "when `hostUsers` is false")
            for key, name in (("hostNetwork", "hostNetwork"), ("hostPID", "HostPID"), ("hostIPC", "HostIPC"))
            if spec.get(key)
        ]
    if "overhead" in spec:
        causes += c.validate_resources({"limits": spec["overhead"]}, f"{path}.overhead")
    if "hostnameOverride" in spec:
        causes += _validate_hostname_override(spec, f"{path}.hostnameOverride")
    for at, alias in iterate_items(spec, "hostAliases", path):
        causes += check_string(f"{at}.ip", alias.get("ip", ""), names.check_ip_address)
        for index, name in enumerate(alias.get("hostnames") or ()):
            causes += check_string(f"{at}.hostnames[{index}]", name, names.check_dns_subdomain)
    return causes


def _validate_hostname_override(spec: Object, path: str) -> list[Cause]:
    name = spec["hostnameOverride"]
    if len(name) > HOSTNAME_LENGTH_MAX:
        return [too_long(path, HOSTNAME_LENGTH_MAX)]
    causes = check_string(path, name, names.check_dns_subdomain)
    causes += [
        forbidden(path, f"may not be specified when {key} is true")
        for key in ("setHostnameAsFQDN", "hostNetwork")
        if spec.get(key)
    ]
    return causes


def _validate_dns(spec: Object, path: str) -> list[Cause]:
    config = spec.get("dnsConfig") or {}
    at = f"{path}.dnsConfig"
    servers = config.get("nameservers") or []
    if spec.get("dnsPolicy") == "None" and "dnsConfig" not in spec:
        return [required(at, "must provide `dnsConfig` when `dnsPolicy` is None")]
    if spec.get("dnsPolicy") == "None" and not servers:
        return [required(f"{at}.nameservers", "must provide at least one DNS nameserver when `dnsPolicy` is None")]
    causes: list[Cause] = []
    if len(servers) > NAMESERVERS_MAX:
        causes.append(invalid(f"{at}.nameservers", servers, f"must not have more than {NAMESERVERS_MAX} nameservers"))
    for index, server in enumerate(servers):
        causes += check_string(f"{at}.nameservers[{index}]", server, names.check_ip_address)
    searches = config.get("searches") or []
    if len(searches) > SEARCHES_MAX:
        causes.append(invalid(f"{at}.searches", searches, f"must not have more than {SEARCHES_MAX} search paths"))
    if len(" ".join(searches)) > SEARCH_LENGTH_MAX:
        causes.append(
            invalid(
                f"{at}.searches",
                searches,
                f"must not have more than {SEARCH_LENGTH_MAX} characters (including spaces) in the search list",
            )
        )
    for index, search in enumerate(searches):
        if search != ".":
            causes += check_string(
                f"{at}.searches[{index}]", search.removesuffix("."), names.check_dns_subdomain_with_underscores
            )
    causes += [
        required(at_option, "must not be empty")
        for at_option, option in iterate_items(config, "options", at)
        if not option.get("name")
    ]
    return causes


def validate_affinity(affinity: Object, path: str) -> list[Cause]:
    causes: list[Cause] = []
    node = affinity.get("nodeAffinity") or {}
    at_node = f"{path}.nodeAffinity"
    if "requiredDuringSchedulingIgnoredDuringExecution" in node:
        at = f"{at_node}.requiredDuringSchedulingIgnoredDuringExecution"
        causes += validate_node_selector(node["requiredDuringSchedulingIgnoredDuringExecution"], at)
    for at, term in iterate_items(node, "preferredDuringSchedulingIgnoredDuringExecution", at_node):
        causes += _validate_weight(term, at) + validate_node_selector_term(
            term.get("preference") or {}, f"{at}.preference"
        )
    for key in ("podAffinity", "podAntiAffinity"):
        pod_affinity = affinity.get(key) or {}
        for at, term in iterate_items(pod_affinity, "requiredDuringSchedulingIgnoredDuringExecution", f"{path}.{key}"):
            causes += _validate_pod_affinity_term(term, at)
        for at, term in iterate_items(pod_affinity, "preferredDuringSchedulingIgnoredDuringExecution", f"{path}.{key}"):
            causes += _validate_weight(term, at) + _validate_pod_affinity_term(
                term.get("podAffinityTerm") or {}, f"{at}.podAffinityTerm"
            )
    return causes


def _validate_weight(term: Object, path: str) -> list[Cause]:
    weight = term.get("weight", 0)
    return [] if 1 <= weight <= 100 else [invalid(f"{path}.weight", weight, "must be in the range 1-100")]


def _validate_pod_affinity_term(term: Object, path: str) -> list[Cause]:
    causes = validate_label_selector(term.get("labelSelector"), f"{path}.labelSelector")
    causes += validate_label_selector(term.get("namespaceSelector"), f"{path}.namespaceSelector")
    for name in term.get("namespaces") or ():
        causes += check_string(f"{path}.namespace", name, names.check_dns_label)
    key = term.get("topologyKey", "")
    if not key:
        causes.append(required(f"{path}.topologyKey", "can not be empty"))
    causes += _validate_label_keys(term, path, "matchLabelKeys") + _validate_label_keys(term, path, "mismatchLabelKeys")
    mismatched = set(term.get("mismatchLabelKeys") or ())
    causes += [
        invalid(f"{path}.matchLabelKeys[{index}]", label, "exists in both matchLabelKeys and mismatchLabelKeys")
        for index, label in enumerate(term.get("matchLabelKeys") or ())
        if label in mismatched
    ]
    return causes + check_string(f"{path}.topologyKey", key, names.check_qualified_name)


def _validate_label_keys(term: Object, path: str, key: str) -> list[Cause]:
    """Validates the keys of the pod's own labels that extend the selector of a term or a constraint."""
    if not term.get(key):
        return []
    if "labelSelector" not in term:
        return [forbidden(f"{path}.{key}", "must not be specified when labelSelector is not set")]
    return [
        cause
        for index, label in enumerate(term[key])
        for cause in check_string(f"{path}.{key}[{index}]", label, names.check_qualified_name)
    ]


def validate_tolerations(spec: Object, path: str) -> list[Cause]:
    causes: list[Cause] = []
    for at, toleration in iterate_items(spec, "tolerations", path):
        key, operator, value, effect = (toleration.get(name) or "" for name in ("key", "operator", "value", "effect"))
        if key:
            causes += check_string(f"{at}.key", key, names.check_qualified_name)
        elif operator != "Exists":
            detail = 'operator must be Exists when `key` is empty, which means "match all values and all keys"'
            causes.append(invalid(f"{at}.operator", operator, detail))
        if "tolerationSeconds" in toleration and effect != "NoExecute":
            causes.append(invalid(f"{at}.effect", effect, "effect must be 'NoExecute' when `tolerationSeconds` is set"))
        match operator:
            case "" | "Equal":
                causes += check_string(f"{at}.operator", value, names.check_label_value)
            case "Exists":
                if value:
                    causes.append(
                        invalid(f"{at}.operator", toleration, "value must be empty when `operator` is 'Exists'")
                    )
            case _:
                causes += check_optional_enum(f"{at}.operator", operator, ("Equal", "Exists"))
        if effect:
            causes += check_optional_enum(f"{at}.effect", effect, TAINT_EFFECTS)
    return causes


def _validate_topology_spread(spec: Object, path: str) -> list[Cause]:
    causes: list[Cause] = []
    seen: dict[tuple[str, str], str] = {}
    for at, constraint in iterate_items(spec, "topologySpreadConstraints", path):
        if constraint.get("maxSkew", 0) <= 0:
            causes.append(invalid(f"{at}.maxSkew", constraint.get("maxSkew", 0), "must be greater than zero"))
        key, action = constraint.get("topologyKey", ""), constraint.get("whenUnsatisfiable", "")
        if not key:
            causes.append(required(f"{at}.topologyKey", "can not be empty"))
        causes += check_optional_enum(f"{at}.whenUnsatisfiable", action, ("DoNotSchedule", "ScheduleAnyway"))
        if (key, action) in seen:
            # Upstream's cause contains the path of the first constraint.
            causes.append(duplicate(f"{seen[key, action]}.{{topologyKey, whenUnsatisfiable}}", f"{{{key}, {action}}}"))
        seen.setdefault((key, action), at)
        causes += validate_label_selector(constraint.get("labelSelector"), f"{at}.labelSelector")
        domains_min = constraint.get("minDomains")
        if domains_min is not None and domains_min <= 0:
            causes.append(invalid(f"{at}.minDomains", domains_min, "must be greater than zero"))
        if domains_min is not None and action != "DoNotSchedule":
            detail = f"can only use minDomains if whenUnsatisfiable=DoNotSchedule, not {action}"
            causes.append(invalid(f"{at}.minDomains", domains_min, detail))
        causes += _validate_label_keys(constraint, at, "matchLabelKeys")
        for policy in ("nodeAffinityPolicy", "nodeTaintsPolicy"):
            causes += check_optional_enum(f"{at}.{policy}", constraint.get(policy), ("Honor", "Ignore"))
    return causes


# -- updates

_MAY_CHANGE = (
    "pod updates may not change fields other than"
    " `spec.containers[*].image`,`spec.initContainers[*].image`,`spec.activeDeadlineSeconds`,`spec.tolerations` (only"
    " additions to existing tolerations),`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was"
    " previously negative)"
)


def validate_pod_update(new: Object, old: Object, subresource: str) -> list[Cause]:
    return _validate_mirror_update(new, old) + _validate_changed_pod(new, old, subresource)


def _validate_mirror_node(meta: Object, spec: Object) -> list[Cause]:
    if (mirror := (meta.get("annotations") or {}).get(MIRROR_ANNOTATION)) is None or spec.get("nodeName"):
        return []
    detail = "must set spec.nodeName if mirror pod annotation is set"
    return [invalid(f"metadata.annotations[{MIRROR_ANNOTATION}]", mirror, detail)]


def _validate_mirror_update(new: Object, old: Object) -> list[Cause]:
    value, before = (annotations_of(pod).get(MIRROR_ANNOTATION) for pod in (new, old))
    if value == before:
        return []
    change = "add" if before is None else "remove or update"
    cause = forbidden(f"metadata.annotations[{MIRROR_ANNOTATION}]", f"may not {change} mirror pod annotation")
    return [cause, *_validate_mirror_node(metadata_of(new), spec_of(new))]


def _validate_changed_pod(new: Object, old: Object, subresource: str) -> list[Cause]:
    match subresource:
        case "":
            causes = _validate_deletion_cost(metadata_of(new), "metadata")
            causes += validate_profile_annotations_update(new, old)
            return causes + _validate_spec_update(spec_of(new), spec_of(old))
        case "ephemeralcontainers":
            if is_mirror_pod(old):
                return [forbidden(NO_FIELD, "static pods do not support ephemeral containers")]
            return _validate_ephemeral_update(spec_of(new), spec_of(old))
        case "resize":
            return validate_pod_spec(spec_of(new), "spec") + validate_pod_resize(new, old)
        case _:
            return []


def _validate_spec_update(new: Object, old: Object) -> list[Cause]:
    if new == old:
        return []
    causes = validate_pod_spec(new, "spec")
    for key in ("containers", "initContainers"):
        if len(new.get(key) or ()) != len(old.get(key) or ()):
            detail = "pod updates may not add or remove containers"
            return [*causes, forbidden(f"spec.{key}", detail)]
    causes += _validate_deadline_update(new.get("activeDeadlineSeconds"), old.get("activeDeadlineSeconds"))
    causes += _validate_tolerations_update(new.get("tolerations") or [], old.get("tolerations") or [])
    causes += _validate_gates_update(new.get("schedulingGates") or [], old.get("schedulingGates") or [])
    if _get_immutable_fields(new, old, is_gated=bool(old.get("schedulingGates"))) != _get_immutable_fields(
        old, old, is_gated=bool(old.get("schedulingGates"))
    ):
        causes.append(forbidden("spec", _MAY_CHANGE))
    return causes


def _get_immutable_fields(spec: Object, old: Object, *, is_gated: bool) -> Object:
    """Returns the part of the spec that no update can change."""
    mutable = {"activeDeadlineSeconds", "tolerations", "schedulingGates"}
    if is_gated:
        # Before a pod is scheduled, clients can still restrict its nodes (KEP-3838).
        mutable |= {"nodeSelector", "affinity"}
    if old.get("terminationGracePeriodSeconds", 0) < 0 and spec.get("terminationGracePeriodSeconds") in (
        1,
        old["terminationGracePeriodSeconds"],
    ):
        mutable.add("terminationGracePeriodSeconds")
    fixed: Object = {key: value for key, value in spec.items() if key not in mutable}
    for key in ("containers", "initContainers"):
        if key in fixed:
            fixed[key] = [
                {name: value for name, value in container.items() if name != "image"} for container in fixed[key]
            ]
    return fixed


def _validate_deadline_update(new: int | None, old: int | None) -> list[Cause]:
    path = "spec.activeDeadlineSeconds"
    if new is not None and new < 0:
        return [invalid(path, new, f"must be between 0 and {DEADLINE_S_MAX}, inclusive")]
    if old is None or new == old:
        return []
    if new is None:
        return [invalid(path, None, "must not update from a positive integer to nil value")]
    return [invalid(path, new, "must be less than or equal to previous value")] if new > old else []


def _validate_tolerations_update(new: list[Object], old: list[Object]) -> list[Cause]:
    def remove_seconds(toleration: Object) -> Object:
        return {key: value for key, value in toleration.items() if key != "tolerationSeconds"}

    if not subtract(map(remove_seconds, old), map(remove_seconds, new)):
        return []
    return [forbidden("spec.tolerations", "existing toleration can not be modified except its tolerationSeconds")]


def _validate_gates_update(new: list[Object], old: list[Object]) -> list[Cause]:
    added = subtract(new, old)
    if not added:
        return []
    return [
        forbidden(
            "spec.schedulingGates",
            f"only deletion is allowed, but found new scheduling gate '{added[0].get('name', '')}'",
        )
    ]


def _validate_ephemeral_update(new: Object, old: Object) -> list[Cause]:
    causes = validate_pod_spec(new, "spec")
    present = {container.get("name"): container for container in new.get("ephemeralContainers") or ()}
    for container in old.get("ephemeralContainers") or ():
        changed = present.get(container.get("name"))
        if changed is None:
            causes.append(
                forbidden(
                    "spec.ephemeralContainers",
                    f'existing ephemeral containers "{container.get("name", "")}" may not be removed\n',
                )
            )
        elif changed != container:
            causes.append(
                forbidden(
                    "spec.ephemeralContainers",
                    f'existing ephemeral containers "{container.get("name", "")}" may not be changed',
                )
            )
    return causes


# -- taints of nodes


def validate_taints(spec: Object, path: str) -> list[Cause]:
    causes: list[Cause] = []
    seen: set[tuple[str, str]] = set()
    for at, taint in iterate_items(spec, "taints", path):
        key, effect = taint.get("key", ""), taint.get("effect", "")
        causes += check_required_string(f"{at}.key", key, names.check_qualified_name)
        causes += check_string(f"{at}.value", taint.get("value") or "", names.check_label_value)
        causes += check_enum(f"{at}.effect", effect, TAINT_EFFECTS)
        if (key, effect) in seen:
            causes.append(duplicate(at, taint))
        seen.add((key, effect))
    return causes
