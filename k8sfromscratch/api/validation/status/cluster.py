"""Validates the status of load balancers, namespaces, nodes, quotas, volumes and admission policies.

Source: pkg/apis/core/validation, pkg/apis/networking/validation and pkg/apis/storage/validation.
"""

from k8sfromscratch.api import names
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, is_deleting, spec_of, status_of
from k8sfromscratch.api.quantity import parse_quantity
from k8sfromscratch.api.validation import field as f
from k8sfromscratch.api.validation.containers import validate_resource_amount
from k8sfromscratch.api.validation.quotas import validate_quota_amount

_VOLUME_ERROR_BYTES_MAX = 1024
_RESIZE_STATES = (
    "ControllerResizeInProgress", "ControllerResizeInfeasible", "NodeResizeInProgress", "NodeResizeInfeasible",
    "NodeResizePending",
)  # fmt: skip


def validate_service(new: Object, old: Object) -> list[Cause]:
    if spec_of(new).get("type") != "LoadBalancer" and (status_of(new).get("loadBalancer") or {}).get("ingress"):
        return [f.forbidden("status.loadBalancer.ingress", "may only be used when `spec.type` is 'LoadBalancer'")]
    return validate_load_balancer(new, old)


def validate_load_balancer(new: Object, old: Object) -> list[Cause]:
    causes: list[Cause] = []
    for at, entry in f.iterate_items(status_of(new).get("loadBalancer") or {}, "ingress", "status.loadBalancer"):
        if entry.get("ip"):
            causes += f.check_string(f"{at}.ip", entry["ip"], names.check_ip_address)
            causes += f.check_optional_enum(f"{at}.ipMode", entry.get("ipMode"), ("Proxy", "VIP"))
        elif "ipMode" in entry:
            causes.append(f.forbidden(f"{at}.ipMode", "may not be specified when `ip` is not set"))
        if host := entry.get("hostname"):
            causes += f.check_string(f"{at}.hostname", host, names.check_dns_subdomain)
            if not names.check_ip_address(host):
                causes.append(f.invalid(f"{at}.hostname", host, "must be a DNS name, not an IP address"))
    return causes


def validate_namespace(new: Object, old: Object) -> list[Cause]:
    phase = status_of(new).get("phase") or "Active"
    wanted, state = ("Terminating", "not empty") if is_deleting(new) else ("Active", "empty")
    detail = f"may only be '{wanted}' if `deletionTimestamp` is {state}"
    return [] if phase == wanted else [f.invalid("status.Phase", phase, detail)]


def validate_node_resources(new: Object, old: Object) -> list[Cause]:
    """Validates changed amounts, except those that a kubelet copies from the stored capacity."""
    status, before = status_of(new), status_of(old)
    return [
        cause
        for key in ("capacity", "allocatable")
        if status.get(key) != before.get(key)
        for name, amount in (status.get(key) or {}).items()
        if amount != (before.get("capacity") or {}).get(name) and amount != (before.get(key) or {}).get(name)
        for cause in validate_resource_amount(f"status.{key}.{name}", name, amount)
    ]


def validate_node_addresses(new: Object, old: Object) -> list[Cause]:
    if status_of(new).get("addresses") == status_of(old).get("addresses"):
        return []
    return f.drop_stored_causes(_find_repeated_addresses(new), _find_repeated_addresses(old))


def _find_repeated_addresses(node: Object) -> list[Cause]:
    first_paths: dict[tuple[str, str], str] = {}
    causes = []
    for at, entry in f.iterate_items(status_of(node), "addresses", "status"):
        kind, address = entry.get("type", ""), entry.get("address", "")
        if first_paths.setdefault((kind, address), at) != at:
            causes.append(f.duplicate(at, {"Type": kind, "Address": address}))
    return causes


def validate_resource_quota(new: Object, old: Object) -> list[Cause]:
    """Skips invalid limits that an earlier release has stored in the spec, because the controller copies them."""
    limits = spec_of(new).get("hard") or {}
    return [
        cause
        for key in ("hard", "used")
        for name, amount in (status_of(new).get(key) or {}).items()
        for cause in validate_quota_amount(f"status.{key}[{name}]", name, amount)
        if name not in limits or not validate_quota_amount("", name, limits[name])
    ]


def validate_volume_claim(new: Object, old: Object) -> list[Cause]:
    status = status_of(new)
    causes = [
        f.invalid(f"status.{key}[{name}]", int(parse_quantity(amount)), "must be a valid resource quantity")
        for key in ("capacity", "allocatedResources")
        for name, amount in (status.get(key) or {}).items()
        if parse_quantity(amount) < 0
    ]
    for name, state in (status.get("allocatedResourceStatuses") or {}).items():
        if state not in _RESIZE_STATES:
            causes.append(f.not_supported("status.allocatedResourceStatuses", name, _RESIZE_STATES))
    return causes


def validate_volume_attachment(new: Object, old: Object) -> list[Cause]:
    return [
        f.too_long(f"status.{key}.message", _VOLUME_ERROR_BYTES_MAX)
        for key in ("attachError", "detachError")
        if len((status_of(new).get(key) or {}).get("message", "").encode()) > _VOLUME_ERROR_BYTES_MAX
    ]


def validate_type_checking(new: Object, old: Object) -> list[Cause]:
    warnings = f.iterate_items(status_of(new).get("typeChecking") or {}, "expressionWarnings", "status.typeChecking")
    return [cause for at, entry in warnings for cause in f.check_required_keys(entry, at, "warning", "fieldRef")]
