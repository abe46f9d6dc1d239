"""Validates configuration, nodes, RBAC, priorities, leases and API services.

Source: pkg/apis/core/validation, rbac/validation, scheduling/validation, coordination/validation.
"""

from base64 import b64decode
from collections.abc import Mapping

import orjson

from k8sfromscratch.api import names
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, annotations_of, metadata_of, spec_of, status_of
from k8sfromscratch.api.validation.containers import validate_resource_amount, validate_resources
from k8sfromscratch.api.validation.field import (
    NOT_NEGATIVE,
    check_enum,
    check_immutable,
    check_optional_enum,
    check_required_string,
    check_string,
    find_duplicates,
    forbidden,
    invalid,
    iterate_items,
    not_supported,
    required,
    too_long,
)
from k8sfromscratch.api.validation.metadata import validate_labels
from k8sfromscratch.api.validation.pods import validate_taints, validate_tolerations
from k8sfromscratch.api.validation.selectors import validate_label_selector

DATA_BYTES_MAX = 1024 * 1024
PRIORITY_MAX = 1_000_000_000
RBAC_GROUP = "rbac.authorization.k8s.io"

_SYSTEM_PRIORITIES = {"system-node-critical": 2_000_001_000, "system-cluster-critical": 2_000_000_000}


# -- configuration


def validate_config_map(obj: Object) -> list[Cause]:
    data, binary = obj.get("data") or {}, obj.get("binaryData") or {}
    causes: list[Cause] = []
    for field, values in (("data", data), ("binaryData", binary)):
        for key in values:
            causes += [invalid(f"{field}[{key}]", key, message) for message in names.check_config_key(key)]
    causes += [invalid(f"data[{key}]", key, "duplicate of key present in binaryData") for key in data if key in binary]
    size = sum(len(value.encode()) for value in data.values()) + sum(
        _decoded_length(value) for value in binary.values()
    )
    return causes + ([too_long("[]", DATA_BYTES_MAX)] if size > DATA_BYTES_MAX else [])


def _decoded_length(base64: str) -> int:
    return len(base64) * 3 // 4 - base64[-2:].count("=")


def validate_config_map_update(new: Object, old: Object) -> list[Cause]:
    return validate_config_map(new) + _check_immutable_flag(new, old, "data", "binaryData")


def _check_immutable_flag(new: Object, old: Object, *fields: str) -> list[Cause]:
    if not old.get("immutable"):
        return []
    detail = "field is immutable when `immutable` is set"
    causes = [] if new.get("immutable") else [forbidden("immutable", detail)]
    return causes + [forbidden(field, detail) for field in fields if (new.get(field) or {}) != (old.get(field) or {})]


# The required keys of each type of secret.
_SECRET_KEYS: Mapping[str, tuple[str, ...]] = {
    "kubernetes.io/dockercfg": (".dockercfg",),
    "kubernetes.io/dockerconfigjson": (".dockerconfigjson",),
    "kubernetes.io/ssh-auth": ("ssh-privatekey",),
    "kubernetes.io/tls": ("tls.crt", "tls.key"),
}


def validate_secret(obj: Object) -> list[Cause]:
    data = obj.get("data") or {}
    causes = [invalid(f"data[{key}]", key, message) for key in data for message in names.check_config_key(key)]
    if sum(_decoded_length(value) for value in data.values()) > DATA_BYTES_MAX:
        causes.append(too_long("data", DATA_BYTES_MAX))
    kind = obj.get("type", "")
    causes += [required(f"data[{key}]") for key in _SECRET_KEYS.get(kind, ()) if key not in data]
    match kind:
        case "kubernetes.io/dockercfg" | "kubernetes.io/dockerconfigjson":
            key = _SECRET_KEYS[kind][0]
            if key in data and not _is_json(data[key]):
                causes.append(
                    invalid(
                        f"data[{key}]", "<secret contents redacted>", "invalid character looking for beginning of value"
                    )
                )
        case "kubernetes.io/basic-auth":
            if "username" not in data and "password" not in data:
                causes += [required("data[username]"), required("data[password]")]
        case "kubernetes.io/service-account-token":
            key = "kubernetes.io/service-account.name"
            if not annotations_of(obj).get(key):
                causes.append(required(f"metadata.annotations[{key}]"))
    return causes


def _is_json(base64: str) -> bool:
    try:
        orjson.loads(b64decode(base64))
    except ValueError:
        return False
    return True


def validate_secret_update(new: Object, old: Object) -> list[Cause]:
    return (
        check_immutable("type", new.get("type"), old.get("type"))
        + _check_immutable_flag(new, old, "data")
        + validate_secret(new)
    )


def validate_namespace(obj: Object) -> list[Cause]:
    causes: list[Cause] = []
    for name in spec_of(obj).get("finalizers") or ():
        path = "spec.finalizers"
        causes += check_string(path, name, names.check_qualified_name)
        if "/" not in name and name not in ("kubernetes", "orphan", "foregroundDeletion"):
            causes.append(invalid(path, name, "name is neither a standard finalizer name nor is it fully qualified"))
    return causes


def validate_node(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    # Taints are in the spec, but the path in upstream's causes is this one.
    causes = validate_taints(spec, "metadata")
    blocks = spec.get("podCIDRs") or ([spec["podCIDR"]] if spec.get("podCIDR") else [])
    for index, block in enumerate(blocks):
        causes += check_string(f"spec.podCIDRs[{index}]", block, names.check_cidr)
    families = [":" in block for block in blocks]
    if len(families) != len(set(families)):
        causes.append(invalid("spec.podCIDRs", blocks, "may specify no more than one CIDR for each IP family"))
    return causes + find_duplicates((f"spec.podCIDRs[{index}]", block) for index, block in enumerate(blocks))


def validate_new_node(obj: Object) -> list[Cause]:
    """Also validates the amounts in the status, because a kubelet creates its node with a status."""
    return validate_node(obj) + [
        cause
        for key in ("capacity", "allocatable")
        for name, amount in (status_of(obj).get(key) or {}).items()
        for cause in validate_resource_amount(f"status.{key}.{name}", name, amount)
    ]


def validate_node_update(new: Object, old: Object) -> list[Cause]:
    causes = validate_node(new)
    new_spec, old_spec = spec_of(new), spec_of(old)
    for key, path in (("podCIDRs", "spec.podCIDRs"), ("providerID", "spec.providerID")):
        if old_spec.get(key) and new_spec.get(key) != old_spec[key]:
            name = "podCIDR" if key == "podCIDRs" else key
            causes.append(forbidden(path, f'node updates may not change {name} except from "" to valid'))
    return causes


def validate_lease(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    causes: list[Cause] = []
    if spec.get("leaseDurationSeconds", 1) <= 0:
        causes.append(invalid("spec.leaseDurationSeconds", spec["leaseDurationSeconds"], "must be greater than 0"))
    if spec.get("leaseTransitions", 0) < 0:
        causes.append(invalid("spec.leaseTransitions", spec["leaseTransitions"], NOT_NEGATIVE))
    return causes


def validate_condition_statuses(obj: Object) -> list[Cause]:
    return [
        cause
        for at, condition in iterate_items(status_of(obj), "conditions", "status")
        for cause in check_optional_enum(f"{at}.status", condition.get("status", ""), ("True", "False", "Unknown"))
    ]


def validate_condition_types(obj: Object) -> list[Cause]:
    types = [(f"{at}.type", each.get("type")) for at, each in iterate_items(status_of(obj), "conditions", "status")]
    return find_duplicates(types) + [required(at) for at, kind in types if not kind]


# -- RBAC


def validate_role(obj: Object) -> list[Cause]:
    return _validate_rules(obj, namespaced=True)


def validate_cluster_role(obj: Object) -> list[Cause]:
    causes = _validate_rules(obj, namespaced=False)
    rule = obj.get("aggregationRule")
    if rule is None:
        return causes
    path = "aggregationRule.clusterRoleSelectors"
    if not rule.get("clusterRoleSelectors"):
        causes.append(required(path, "at least one clusterRoleSelector required if aggregationRule is non-nil"))
    for index, selector in enumerate(rule.get("clusterRoleSelectors") or ()):
        if problems := validate_label_selector(selector, f"{path}[{index}]"):
            causes += [
                *problems,
                Cause("FieldValueInvalid", "Invalid value: null: invalid label selector.", f"{path}[{index}]"),
            ]
    return causes


def _validate_rules(obj: Object, *, namespaced: bool) -> list[Cause]:
    causes: list[Cause] = []
    for at, rule in iterate_items(obj, "rules", ""):
        if not rule.get("verbs"):
            causes.append(required(f"{at}.verbs", "verbs must contain at least one value"))
        urls = rule.get("nonResourceURLs")
        if urls:
            if namespaced:
                causes.append(
                    invalid(f"{at}.nonResourceURLs", urls, "namespaced rules cannot apply to non-resource URLs")
                )
            if rule.get("apiGroups") or rule.get("resources") or rule.get("resourceNames"):
                causes.append(
                    invalid(
                        f"{at}.nonResourceURLs",
                        urls,
                        "rules cannot apply to both regular resources and non-resource URLs",
                    )
                )
            continue
        if not rule.get("apiGroups"):
            causes.append(required(f"{at}.apiGroups", "resource rules must supply at least one api group"))
        if not rule.get("resources"):
            causes.append(required(f"{at}.resources", "resource rules must supply at least one resource"))
    return causes


def validate_role_binding(obj: Object) -> list[Cause]:
    return _validate_binding(obj, ("Role", "ClusterRole"), namespaced=True)


def validate_cluster_role_binding(obj: Object) -> list[Cause]:
    return _validate_binding(obj, ("ClusterRole",), namespaced=False)


def _validate_binding(obj: Object, roles: tuple[str, ...], *, namespaced: bool) -> list[Cause]:
    ref = obj.get("roleRef") or {}
    causes = check_optional_enum("roleRef.apiGroup", ref.get("apiGroup", ""), (RBAC_GROUP,))
    causes += check_optional_enum("roleRef.kind", ref.get("kind", ""), roles)
    causes += (
        check_string("roleRef.name", ref["name"], names.check_path_segment)
        if ref.get("name")
        else [required("roleRef.name")]
    )
    for at, subject in iterate_items(obj, "subjects", ""):
        if not subject.get("name"):
            causes.append(required(f"{at}.name"))
        group = subject.get("apiGroup") or ""
        match subject.get("kind", ""):
            case "ServiceAccount":
                if subject.get("name"):
                    causes += check_string(f"{at}.name", subject["name"], names.check_dns_subdomain)
                if group:
                    causes.append(not_supported(f"{at}.apiGroup", group, ("",)))
                # In a RoleBinding, the default is the binding's own namespace.
                if not namespaced and not subject.get("namespace"):
                    causes.append(required(f"{at}.namespace"))
            case "User" | "Group":
                if group != RBAC_GROUP:
                    causes.append(not_supported(f"{at}.apiGroup", group, (RBAC_GROUP,)))
            case kind:
                causes.append(not_supported(f"{at}.kind", kind, ("ServiceAccount", "User", "Group")))
    return causes


def validate_role_binding_update(new: Object, old: Object) -> list[Cause]:
    return validate_role_binding(new) + _check_same_role(new, old)


def validate_cluster_role_binding_update(new: Object, old: Object) -> list[Cause]:
    return validate_cluster_role_binding(new) + _check_same_role(new, old)


def _check_same_role(new: Object, old: Object) -> list[Cause]:
    return (
        []
        if new.get("roleRef") == old.get("roleRef")
        else [invalid("roleRef", new.get("roleRef"), "cannot change roleRef")]
    )


# -- priorities


def validate_priority_class(obj: Object) -> list[Cause]:
    name, value = metadata_of(obj).get("name", ""), obj.get("value", 0)
    causes: list[Cause] = []
    if name.startswith("system-"):
        if _SYSTEM_PRIORITIES.get(name) != value:
            causes.append(
                forbidden(
                    "metadata.name", "priority class names with 'system-' prefix are reserved for system use only"
                )
            )
    elif value > PRIORITY_MAX:
        causes.append(forbidden("value", f"maximum allowed value of a user defined priority is {PRIORITY_MAX}"))
    return causes + check_optional_enum(
        "preemptionPolicy", obj.get("preemptionPolicy"), ("PreemptLowerPriority", "Never")
    )


def validate_priority_class_update(new: Object, old: Object) -> list[Cause]:
    causes = (
        [] if new.get("value", 0) == old.get("value", 0) else [forbidden("value", "may not be changed in an update.")]
    )
    return causes + check_immutable("preemptionPolicy", new.get("preemptionPolicy"), old.get("preemptionPolicy"))


# -- runtime classes and the API's own objects


def validate_runtime_class(obj: Object) -> list[Cause]:
    causes = check_string("handler", obj.get("handler", ""), names.check_dns_label)
    if overhead := (obj.get("overhead") or {}).get("podFixed"):
        causes += validate_resources({"limits": overhead}, "overhead")
    scheduling = obj.get("scheduling") or {}
    causes += validate_labels(scheduling.get("nodeSelector"), "scheduling.nodeSelector")
    tolerations = iterate_items(scheduling, "tolerations", "scheduling")
    causes += find_duplicates(
        (at, tuple(each.get(key, "") for key in ("key", "operator", "value", "effect"))) for at, each in tolerations
    )
    return causes + validate_tolerations(scheduling, "scheduling.tolerations")  # upstream's paths repeat the word


def validate_runtime_class_update(new: Object, old: Object) -> list[Cause]:
    return check_immutable("handler", new.get("handler"), old.get("handler"))


def validate_api_service(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    name, expected_name = (
        metadata_of(obj).get("name", ""),
        f"{spec.get('version', '')}.{spec.get('group', '')}",
    )
    causes: list[Cause] = []
    if name != expected_name:
        causes.append(invalid("metadata.name", name, f'must be `spec.version+"."+spec.group`: "{expected_name}"'))
    for key, maximum in (("groupPriorityMinimum", 20_000), ("versionPriority", 1000)):
        if not 0 < spec.get(key, 0) <= maximum:
            causes.append(invalid(f"spec.{key}", spec.get(key, 0), f"must be positive and less than {maximum}"))
    service = spec.get("service")
    if service is not None:
        causes += [required(f"spec.service.{key}") for key in ("namespace", "name") if not service.get(key)]
        port = service.get("port", 443)
        causes += [
            invalid("spec.service.port", port, f"port is not valid: {why}") for why in names.check_port_number(port)
        ]
        if spec.get("insecureSkipTLSVerify") and spec.get("caBundle"):
            causes.append(invalid("spec.insecureSkipTLSVerify", True, "may not be true if caBundle is present"))
        return causes
    if spec.get("caBundle"):
        causes.append(
            invalid(
                "spec.caBundle",
                f"{len(b64decode(spec['caBundle']))} bytes",
                "local APIServices may not have a caBundle",
            )
        )
    if spec.get("insecureSkipTLSVerify"):
        causes.append(
            invalid("spec.insecureSkipTLSVerify", True, "local APIServices may not have insecureSkipTLSVerify")
        )
    return causes


def validate_storage_version_migration(obj: Object) -> list[Cause]:
    resource = spec_of(obj).get("resource") or {}
    return [] if resource.get("resource") else [required("spec.resource.resource", "resource is required")]


def validate_device_taint_rule(obj: Object) -> list[Cause]:
    taint = spec_of(obj).get("taint") or {}
    causes = check_required_string("spec.taint.key", taint.get("key"), names.check_qualified_name)
    causes += check_string("spec.taint.value", taint.get("value") or "", names.check_label_value)
    return causes + check_enum("spec.taint.effect", taint.get("effect"), ("NoExecute", "NoSchedule", "None"))
