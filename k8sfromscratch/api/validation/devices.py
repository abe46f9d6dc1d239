"""Validates the kinds of dynamic resource allocation: claims, their templates, device classes and resource slices.

The apiserver compiles the CEL selectors later (`components.apiserver.admission.decisions.plugins.device_selectors`).
Source: pkg/apis/resource/validation.
"""

import re
from collections.abc import Iterable, Mapping, Sequence

from k8sfromscratch.api import names
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.identity import subtract
from k8sfromscratch.api.objects import Object, is_deleting, spec_of, status_of
from k8sfromscratch.api.pods.resources import CLAIM_DEVICES_MAX, is_extended
from k8sfromscratch.api.quantity import parse_quantity
from k8sfromscratch.api.validation.field import (
    check_driver_name,
    check_immutable,
    check_optional_enum,
    check_optional_string,
    check_required_string,
    check_string,
    find_duplicates,
    forbidden,
    invalid,
    iterate_items,
    not_supported,
    required,
    too_long,
    too_many,
)
from k8sfromscratch.api.validation.selectors import validate_node_selector

REQUESTS_MAX = CONSTRAINTS_MAX = CONFIG_MAX = SELECTORS_MAX = 32
OPTIONS_MAX = 8
CONSUMERS_MAX = 256
DEVICES_MAX, DEVICES_WITH_TAINTS_MAX = 128, 64
_VALUE_BYTES_MAX = 64
_EFFECTS = ("NoExecute", "NoSchedule", "None")
_MODES = ("All", "ExactCount")
_NODE_FIELDS = ("nodeName", "nodeSelector", "allNodes", "perDeviceNodeSelection")
_SEMVER = re.compile(
    r"(0|[1-9]\d*)\.(0|[1-9]\d*)\.(0|[1-9]\d*)"
    r"(-(0|[1-9]\d*|\d*[a-zA-Z-][0-9a-zA-Z-]*)(\.(0|[1-9]\d*|\d*[a-zA-Z-][0-9a-zA-Z-]*))*)?"
    r"(\+[0-9a-zA-Z-]+(\.[0-9a-zA-Z-]+)*)?",
    re.ASCII,
)
_NAME_HINT = "must be the name of a request in the claim or the name of a request and a subrequest separated by '/'"


# Claims


def validate_resource_claim(obj: Object) -> list[Cause]:
    return _validate_claim_spec(spec_of(obj), "spec")


def validate_resource_claim_template(obj: Object) -> list[Cause]:
    return _validate_claim_spec(spec_of(spec_of(obj)), "spec.spec")


def validate_resource_claim_status(new: Object, old: Object) -> list[Cause]:
    """Checks what must always hold: only an allocated claim has users, and an allocation does not change."""
    status, old_status = status_of(new), status_of(old)
    users, allocation = status.get("reservedFor") or (), status.get("allocation")
    causes = _check_size("status.reservedFor", users, CONSUMERS_MAX)
    causes += find_duplicates(
        (f"{at}.uid", user.get("uid")) for at, user in iterate_items(status, "reservedFor", "status")
    )
    if users and allocation is None:
        causes.append(forbidden("status.reservedFor", "may not be specified when `allocated` is not set"))
    elif is_deleting(new) and subtract(users, old_status.get("reservedFor") or ()):
        reason = "new entries may not be added while `deallocationRequested` or `deletionTimestamp` are set"
        causes.append(forbidden("status.reservedFor", reason))
    if allocation is not None and old_status.get("allocation") is not None:
        return causes + check_immutable("status.allocation", allocation, old_status["allocation"])
    devices, known = (allocation or {}).get("devices") or {}, _list_request_names(spec_of(new))
    path = "status.allocation.devices"
    causes += _check_size(f"{path}.results", devices.get("results") or (), CLAIM_DEVICES_MAX)
    for at, result in iterate_items(devices, "results", path):
        causes += _check_request_names(f"{at}.request", [result.get("request") or ""], known, is_list=False)
    return causes


def _validate_claim_spec(spec: Object, path: str) -> list[Cause]:
    devices, at_devices = spec.get("devices") or {}, f"{path}.devices"
    causes: list[Cause] = []
    for key, size_max in (("requests", REQUESTS_MAX), ("constraints", CONSTRAINTS_MAX), ("config", CONFIG_MAX)):
        causes += _check_size(f"{at_devices}.{key}", devices.get(key) or (), size_max)
    requests = list(iterate_items(devices, "requests", at_devices))
    causes += find_duplicates((at, request.get("name")) for at, request in requests)
    for at, request in requests:
        causes += check_required_string(f"{at}.name", request.get("name"), names.check_dns_label)
        causes += _validate_options(request, at)
    known = _list_request_names(spec)
    for at, constraint in iterate_items(devices, "constraints", at_devices):
        causes += _check_request_names(f"{at}.requests", constraint.get("requests") or (), known)
        if not constraint.get("matchAttribute") and not constraint.get("distinctAttribute"):
            reason = 'exactly one of "matchAttribute" or "distinctAttribute" is required, but multiple fields are set'
            causes.append(required(at, reason))
        for key in ("matchAttribute", "distinctAttribute"):
            causes += _validate_attribute_name(f"{at}.{key}", constraint[key]) if constraint.get(key) else []
    for at, config in iterate_items(devices, "config", at_devices):
        causes += _check_request_names(f"{at}.requests", config.get("requests") or (), known)
        causes += _validate_configuration(config, at)
    return causes


def _validate_attribute_name(path: str, name: str) -> list[Cause]:
    """Validates `DOMAIN/IDENTIFIER`. A constraint spans drivers, so their names cannot be the default domain."""
    domain, slash, identifier = name.partition("/")
    if not slash:
        return [*check_string(path, name, names.check_c_identifier), invalid(path, name, "must include a domain")]
    return check_driver_name(path, domain) + check_string(path, identifier, names.check_c_identifier)


def _validate_options(request: Object, path: str) -> list[Cause]:
    exactly, options = request.get("exactly"), request.get("firstAvailable") or ()
    text = "exactly one of `exactly` or `firstAvailable` is required"
    if exactly is None and not options:
        return [required(path, text)]
    if exactly is not None and options:
        return [invalid(path, None, f"{text}, but multiple fields are set")]
    if exactly is not None:
        return _validate_option(exactly, f"{path}.exactly")
    causes = _check_size(f"{path}.firstAvailable", options, OPTIONS_MAX)
    causes += find_duplicates((at, option.get("name")) for at, option in iterate_items(request, "firstAvailable", path))
    for at, option in iterate_items(request, "firstAvailable", path):
        causes += check_required_string(f"{at}.name", option.get("name"), names.check_dns_label)
        causes += _validate_option(option, at)
    return causes


def _validate_option(option: Object, path: str) -> list[Cause]:
    causes = check_required_string(f"{path}.deviceClassName", option.get("deviceClassName"), names.check_dns_subdomain)
    causes += _validate_selectors(option, path)
    mode, count = option.get("allocationMode") or "", option.get("count") or 0
    if mode not in _MODES:
        causes.append(not_supported(f"{path}.allocationMode", mode, _MODES))
    elif mode == "All" and count:
        causes.append(invalid(f"{path}.count", count, "must not be specified when allocationMode is 'All'"))
    elif mode == "ExactCount" and count <= 0:
        causes.append(invalid(f"{path}.count", count, "must be greater than zero"))
    for at, toleration in iterate_items(option, "tolerations", path):
        causes += _validate_toleration(toleration, at)
    return causes


def _validate_toleration(toleration: Object, path: str) -> list[Cause]:
    operator, value = toleration.get("operator"), toleration.get("value") or ""
    causes = check_optional_string(f"{path}.key", toleration.get("key") or None, names.check_qualified_name)
    causes += check_optional_enum(f"{path}.operator", operator, ("Equal", "Exists"))
    if operator == "Equal":
        causes += check_string(f"{path}.value", value, names.check_label_value)
    elif operator == "Exists" and value:
        causes.append(invalid(f"{path}.value", value, "must be empty for operator `Exists`"))
    return causes + check_optional_enum(f"{path}.effect", toleration.get("effect") or None, _EFFECTS)


def _validate_selectors(parent: Object, path: str) -> list[Cause]:
    causes = _check_size(f"{path}.selectors", parent.get("selectors") or (), SELECTORS_MAX)
    return causes + [
        required(f"{at}.cel") for at, selector in iterate_items(parent, "selectors", path) if not selector.get("cel")
    ]


def _validate_configuration(config: Object, path: str) -> list[Cause]:
    opaque = config.get("opaque")
    if opaque is None:
        return [required(f"{path}.opaque")]
    causes = check_driver_name(f"{path}.opaque.driver", opaque.get("driver", ""))
    return [*causes, required(f"{path}.opaque.parameters")] if opaque.get("parameters") is None else causes


def _list_request_names(spec: Object) -> set[str]:
    """Returns the names of all requests, and of their options as `REQUEST/OPTION`."""
    found = set()
    for request in (spec.get("devices") or {}).get("requests") or ():
        name = request.get("name") or ""
        found |= {name, *(f"{name}/{option.get('name')}" for option in request.get("firstAvailable") or ())}
    return found


def _check_request_names(path: str, used: Sequence[str], known: set[str], *, is_list: bool = True) -> list[Cause]:
    return [
        invalid(f"{path}[{index}]" if is_list else path, name, _NAME_HINT)
        for index, name in enumerate(used)
        if name not in known
    ] + find_duplicates((f"{path}[{index}]", name) for index, name in enumerate(used))


def _check_size(path: str, items: Sequence[object], size_max: int) -> list[Cause]:
    return [too_many(path, len(items), size_max)] if len(items) > size_max else []


# Device classes and resource slices


def validate_device_class(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    causes = _validate_selectors(spec, "spec") + _check_size("spec.config", spec.get("config") or (), CONFIG_MAX)
    for at, config in iterate_items(spec, "config", "spec"):
        causes += _validate_configuration(config, at)
    resource = spec.get("extendedResourceName")
    if resource and (not is_extended(resource) or names.check_qualified_name(resource)):
        causes.append(invalid("spec.extendedResourceName", resource, "must be a valid extended resource name"))
    return causes


def validate_resource_slice(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    causes = check_driver_name("spec.driver", spec.get("driver", ""))
    causes += _validate_pool(spec.get("pool") or {}) + _validate_placement(spec)
    if spec.get("sharedCounters") and spec.get("devices"):
        causes.append(invalid("spec", "", "only one of `sharedCounters` or `devices` is allowed"))
    devices = spec.get("devices") or ()
    has_extras = any(device.get("taints") or device.get("consumesCounters") for device in devices)
    causes += _check_size("spec.devices", devices, DEVICES_WITH_TAINTS_MAX if has_extras else DEVICES_MAX)
    causes += find_duplicates((at, device.get("name")) for at, device in iterate_items(spec, "devices", "spec"))
    for at, device in iterate_items(spec, "devices", "spec"):
        causes += _validate_device(device, at, is_placed_alone=bool(spec.get("perDeviceNodeSelection")))
    for at, counter_set in iterate_items(spec, "sharedCounters", "spec"):
        causes += _validate_counters(counter_set, at, "name")
    return causes


def _validate_counters(counter_set: Object, path: str, name_key: str) -> list[Cause]:
    causes = check_required_string(f"{path}.{name_key}", counter_set.get(name_key), names.check_dns_label)
    return causes if counter_set.get("counters") else [*causes, required(f"{path}.counters")]


def validate_resource_slice_update(new: Object, old: Object) -> list[Cause]:
    spec, old_spec = spec_of(new), spec_of(old)
    causes = validate_resource_slice(new)
    pool, old_pool = spec.get("pool") or {}, old_spec.get("pool") or {}
    causes += check_immutable("spec.pool.name", pool.get("name"), old_pool.get("name"))
    for key in ("driver", "nodeName"):
        causes += check_immutable(f"spec.{key}", spec.get(key), old_spec.get(key))
    return causes


def _validate_pool(pool: Object) -> list[Cause]:
    causes: list[Cause] = [] if pool.get("name") else [required("spec.pool.name")]
    for part in (pool.get("name") or "").split("/") if pool.get("name") else ():
        causes += [invalid("spec.pool.name", part, message) for message in names.check_dns_subdomain(part)]
    count, generation = pool.get("resourceSliceCount") or 0, pool.get("generation") or 0
    if count <= 0:
        causes.append(invalid("spec.pool.resourceSliceCount", count, "must be greater than zero"))
    if generation < 0:
        causes.append(invalid("spec.pool.generation", generation, "must be greater than or equal to zero"))
    return causes


def _validate_placement(spec: Object) -> list[Cause]:
    present = [f"`{key}`" for key in _NODE_FIELDS if spec.get(key)]
    text = f"exactly one of {', '.join(f'`{key}`' for key in _NODE_FIELDS)} is required"
    causes = check_optional_string("spec.nodeName", spec.get("nodeName") or None, names.check_dns_subdomain)
    if spec.get("nodeSelector"):
        causes += validate_node_selector(spec["nodeSelector"], "spec.nodeSelector")
        terms = spec["nodeSelector"].get("nodeSelectorTerms") or []
        if len(terms) != 1:
            path = "spec.nodeSelector.nodeSelectorTerms"
            causes.append(invalid(path, terms, "must have exactly one node selector term"))
    if not present:
        causes.append(required("spec", text))
    elif len(present) > 1:
        causes.append(invalid("spec", f"{{{', '.join(present)}}}", f"{text}, but multiple fields are set"))
    return causes


def _validate_device(device: Object, path: str, *, is_placed_alone: bool) -> list[Cause]:
    causes = check_required_string(f"{path}.name", device.get("name"), names.check_dns_label)
    present = [f"`{key}`" for key in ("nodeName", "nodeSelector", "allNodes") if device.get(key)]
    fields = "`nodeName`, `nodeSelector`"
    if is_placed_alone and len(present) != 1:
        text = (
            f"exactly one of {fields}, or `allNodes` is required when `perDeviceNodeSelection` is set to true in the"
            " ResourceSlice spec"
        )
        causes.append(invalid(path, f"{{{', '.join(present)}}}", text) if present else required(path, text))
    elif present and not is_placed_alone:
        text = f"{fields} and `allNodes` can only be set if `perDeviceNodeSelection` is set to true in the ResourceSlice spec"
        causes.append(invalid(path, None, text))
    for at, consumption in iterate_items(device, "consumesCounters", path):
        causes += _validate_counters(consumption, at, "counterSet")
    for name, capacity in (device.get("capacity") or {}).items():
        step = ((capacity.get("requestPolicy") or {}).get("validRange") or {}).get("step")
        if step is not None and parse_quantity(step) <= 0:
            at = f"{path}.capacity[{name}].requestPolicy.validRange.step"
            causes.append(invalid(at, step, "must be greater than zero"))
    return causes + [*_validate_attributes(device.get("attributes") or {}, f"{path}.attributes")]


def _validate_attributes(attributes: Mapping[str, Object], path: str) -> Iterable[Cause]:
    for name, attribute in attributes.items():
        at = f"{path}[{name}]"
        if len(attribute) != 1:
            yield invalid(at, attribute or "", "exactly one value must be specified")
        elif len(attribute.get("string", "").encode()) > _VALUE_BYTES_MAX:
            yield too_long(f"{at}.string", _VALUE_BYTES_MAX)
        elif "version" in attribute and _SEMVER.fullmatch(attribute["version"]) is None:
            yield invalid(
                f"{at}.version", attribute["version"], "must be a string compatible with semver.org spec 2.0.0"
            )
