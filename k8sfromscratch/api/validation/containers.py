"""Validates containers: image, ports, environment, mounts, resources, probes and hooks.

Source: validateContainerCommon and the functions that it calls in pkg/apis/core/validation.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from k8sfromscratch.api import names
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods.spec import is_sidecar
from k8sfromscratch.api.quantity import parse_quantity
from k8sfromscratch.api.validation.field import (
    NOT_NEGATIVE,
    check_enum,
    check_not_negative,
    check_optional_enum,
    check_required_string,
    check_string,
    find_duplicates,
    forbidden,
    invalid,
    iterate_items,
    not_found,
    required,
    validate_descending_path,
)
from k8sfromscratch.api.validation.restart_rules import validate_restart_policy
from k8sfromscratch.api.validation.security import validate_container_security

PROTOCOLS = ("SCTP", "TCP", "UDP")

_PULL_POLICIES = ("Always", "IfNotPresent", "Never")
_MESSAGE_POLICIES = ("File", "FallbackToLogsOnError")
_HANDLERS = ("exec", "httpGet", "tcpSocket", "grpc")
_LIFECYCLE_HANDLERS = ("exec", "httpGet", "tcpSocket", "sleep")
_FIELDS = frozenset(
    {
        "metadata.name", "metadata.namespace", "metadata.uid", "metadata.labels", "metadata.annotations", "spec.nodeName", "spec.restartPolicy",
        "spec.serviceAccountName", "spec.schedulerName", "status.phase", "status.hostIP", "status.hostIPs", "status.podIP", "status.podIPs",
    }
)  # fmt: skip
_ENV_FIELDS = (
    "metadata.name", "metadata.namespace", "metadata.uid", "spec.nodeName", "spec.serviceAccountName",
    "status.hostIP", "status.hostIPs", "status.podIP", "status.podIPs",
)  # fmt: skip
_NOT_IN_EPHEMERAL = (
    "ports", "resources", "resizePolicy", "restartPolicy", "restartPolicyRules", "livenessProbe", "readinessProbe",
    "startupProbe", "lifecycle",
)  # fmt: skip
_RESOURCE_FIELDS = (
    "limits.cpu",
    "limits.ephemeral-storage",
    "limits.memory",
    "requests.cpu",
    "requests.ephemeral-storage",
    "requests.memory",
)
# The possible divisors of a resource.
_DIVISORS: Mapping[str, tuple[str, ...]] = {
    "cpu": ("1m", "1"),
    "memory": ("1", "1k", "1M", "1G", "1T", "1P", "1E", "1Ki", "1Mi", "1Gi", "1Ti", "1Pi", "1Ei"),
}
_ENV_SOURCES = ("fieldRef", "resourceFieldRef", "configMapKeyRef", "secretKeyRef", "fileKeyRef")
_STANDARD_RESOURCES = frozenset({"cpu", "memory", "ephemeral-storage"})
COUNTED_RESOURCES = frozenset(
    {
        "pods", "services", "replicationcontrollers", "resourcequotas", "secrets", "configmaps", "persistentvolumeclaims", "services.nodeports",
        "services.loadbalancers",
    }
)  # fmt: skip
QUOTA_RESOURCES = (
    frozenset({"storage", "requests.storage"})
    | COUNTED_RESOURCES
    | {
        name if not prefix else f"{prefix}.{name}"
        for prefix in ("", "requests", "limits")
        for name in _STANDARD_RESOURCES
    }
)
"""The resources in a ResourceQuota whose names need no domain."""

Volumes = Mapping[str, Object]
"""The volumes of the pod by name."""


def validate_containers(spec: Object, path: str, volumes: Volumes) -> list[Cause]:
    if not spec.get("containers"):
        return [required(f"{path}.containers")]
    causes: list[Cause] = []
    for at, container in iterate_items(spec, "containers", path):
        causes += (
            _validate_container(container, at, volumes)
            + _validate_probes(container, at)
            + _validate_lifecycle(container, at, spec)
        )
        causes += validate_restart_policy(container, at)
    return causes


def validate_init_containers(spec: Object, path: str, volumes: Volumes) -> list[Cause]:
    causes: list[Cause] = []
    for at, container in iterate_items(spec, "initContainers", path):
        causes += _validate_container(container, at, volumes)
        causes += validate_restart_policy(container, at)
        if is_sidecar(container):
            causes += _validate_probes(container, at) + _validate_lifecycle(container, at, spec)
            continue
        only = "may not be set for init containers without restartPolicy=Always"
        causes += [
            forbidden(f"{at}.{key}", only)
            for key in ("lifecycle", "livenessProbe", "readinessProbe", "startupProbe")
            if key in container
        ]
    return causes


def validate_ephemeral_containers(spec: Object, path: str, volumes: Volumes) -> list[Cause]:
    causes: list[Cause] = []
    targets = {container.get("name") for key in ("containers", "initContainers") for container in spec.get(key) or ()}
    for at, container in iterate_items(spec, "ephemeralContainers", path):
        allowed = {key: value for key, value in container.items() if key not in _NOT_IN_EPHEMERAL}
        causes += _validate_container(allowed, at, volumes)
        if container.get("targetContainerName") and container["targetContainerName"] not in targets:
            causes.append(not_found(f"{at}.targetContainerName", container["targetContainerName"]))
        unsupported = [f"{at}.{key}" for key in _NOT_IN_EPHEMERAL if container.get(key)]
        unsupported += [
            f"{at_mount}.{key}"
            for at_mount, mount in iterate_items(container, "volumeMounts", at)
            for key in ("subPath", "subPathExpr")
            if mount.get(key)
        ]
        causes += [forbidden(field, "cannot be set for an Ephemeral Container") for field in unsupported]
    return causes


def check_unique_names(spec: Object, path: str) -> list[Cause]:
    keys = ("containers", "initContainers", "ephemeralContainers")
    return find_duplicates(
        (f"{at}.name", container.get("name", "")) for key in keys for at, container in iterate_items(spec, key, path)
    )


def check_unique_host_ports(spec: Object, path: str) -> list[Cause]:
    """Rejects a host port that two containers use at the same time. Each init container is checked alone."""
    causes = _find_duplicate_host_ports(iterate_items(spec, "containers", path))
    for init_container in iterate_items(spec, "initContainers", path):
        causes += _find_duplicate_host_ports([init_container])
    return causes


def _find_duplicate_host_ports(containers: Iterable[tuple[str, Object]]) -> list[Cause]:
    return find_duplicates(
        (f"{at_port}.hostPort", f"{port.get('protocol', 'TCP')}/{port.get('hostIP', '')}/{port['hostPort']}")
        for at, container in containers
        for at_port, port in iterate_items(container, "ports", at)
        if port.get("hostPort")
    )


def _validate_container(container: Object, path: str, volumes: Volumes) -> list[Cause]:
    causes = check_required_string(f"{path}.name", container.get("name"), names.check_dns_label)
    image = container.get("image", "")
    if not image:
        causes.append(required(f"{path}.image"))
    elif image != image.strip():
        causes.append(invalid(f"{path}.image", image, "must not have leading or trailing whitespace"))
    causes += check_enum(
        f"{path}.terminationMessagePolicy", container.get("terminationMessagePolicy"), _MESSAGE_POLICIES
    )
    causes += check_enum(f"{path}.imagePullPolicy", container.get("imagePullPolicy"), _PULL_POLICIES)
    causes += (
        _validate_ports(container, path)
        + _validate_env(container, path, volumes)
        + _validate_mounts(container, path, volumes)
    )
    causes += validate_resources(container.get("resources") or {}, f"{path}.resources")
    return causes + validate_container_security(container.get("securityContext") or {}, f"{path}.securityContext")


def _validate_ports(container: Object, path: str) -> list[Cause]:
    causes: list[Cause] = []
    for at, port in iterate_items(container, "ports", path):
        if port.get("name"):
            causes += check_string(f"{at}.name", port["name"], names.check_port_name)
        if not port.get("containerPort"):
            causes.append(required(f"{at}.containerPort"))
        else:
            causes += validate_port_number(f"{at}.containerPort", port["containerPort"])
        if port.get("hostPort"):
            causes += validate_port_number(f"{at}.hostPort", port["hostPort"])
        causes += check_enum(f"{at}.protocol", port.get("protocol"), PROTOCOLS)
    return causes + find_duplicates(
        (f"{at}.name", port.get("name", "")) for at, port in iterate_items(container, "ports", path)
    )


def validate_port_number(path: str, number: int) -> list[Cause]:
    return [invalid(path, number, message) for message in names.check_port_number(number)]


def validate_port_reference(path: str, value: int | str) -> list[Cause]:
    """Validates the number or the name of a port."""
    return (
        validate_port_number(path, value)
        if isinstance(value, int)
        else check_string(path, value, names.check_port_name)
    )


def _validate_env(container: Object, path: str, volumes: Volumes) -> list[Cause]:
    causes: list[Cause] = []
    for at, variable in iterate_items(container, "env", path):
        causes += check_required_string(f"{at}.name", variable.get("name"), names.check_environment_name)
        if "valueFrom" in variable:
            causes += _validate_env_source(variable, f"{at}.valueFrom", volumes)
    for at, source in iterate_items(container, "envFrom", path):
        if source.get("prefix"):
            causes += check_string(f"{at}.prefix", source["prefix"], names.check_environment_name)
        sources = [key for key in ("configMapRef", "secretRef") if key in source]
        if not sources:
            causes.append(invalid(f"{path}.envFrom", "", "must specify one of: `configMapRef` or `secretRef`"))
        elif len(sources) > 1:
            causes.append(invalid(f"{path}.envFrom", "", "may not have more than one field specified at a time"))
        for key in sources:
            causes += check_required_string(f"{at}.{key}.name", source[key].get("name"), _check_name_prefix)
    return causes


def _check_name_prefix(name: str) -> list[str]:
    """Checks the name of an `envFrom` source, which can end with a dash."""
    return names.check_dns_subdomain(f"{name[:-1]}a" if len(name) > 1 and name.endswith("-") else name)


def _validate_env_source(variable: Object, path: str, volumes: Volumes) -> list[Cause]:
    source = variable["valueFrom"]
    sources = [key for key in _ENV_SOURCES if key in source]
    if not sources:
        listed = ", ".join(f"`{key}`" for key in _ENV_SOURCES[:-1])
        return [invalid(path, "", f"must specify one of: {listed} or `{_ENV_SOURCES[-1]}`")]
    if variable.get("value"):
        return [invalid(path, "", "may not be specified when `value` is not empty")]
    if len(sources) > 1:
        return [invalid(path, "", "may not have more than one field specified at a time")]
    at, reference = f"{path}.{sources[0]}", source[sources[0]]
    match sources[0]:
        case "fieldRef":
            return validate_field_reference(reference, at, _ENV_FIELDS)
        case "resourceFieldRef":
            return validate_resource_field_reference(reference, at, needs_container=False)
        case "configMapKeyRef" | "secretKeyRef":
            causes = check_string(f"{at}.name", reference.get("name", ""), names.check_dns_subdomain)
            return causes + check_required_string(f"{at}.key", reference.get("key"), names.check_config_key)
        case _:
            return _validate_file_reference(reference, at, volumes)


def _validate_file_reference(reference: Object, path: str, volumes: Volumes) -> list[Cause]:
    """Validates a reference to a variable in a file, which another container has written to an emptyDir volume."""
    key, volume, file = (reference.get(name, "") for name in ("key", "volumeName", "path"))
    causes = check_required_string(f"{path}.key", key, names.check_environment_name)
    if not volume:
        causes.append(required(f"{path}.volumeName"))
    if not file:
        causes.append(required(f"{path}.path"))
    elif ".." in file.split("/"):
        causes.append(invalid(f"{path}.path", file, "must not contain '..'"))
    if volume not in volumes:
        causes.append(not_found(f"{path}.volumeName", volume))
    elif "emptyDir" not in volumes[volume]:
        causes.append(invalid(f"{path}.volumeName", volume, "referenced volume must be of type emptyDir"))
    return causes


def validate_field_reference(reference: Object, path: str, supported: tuple[str, ...]) -> list[Cause]:
    """Validates a reference to a field of the pod.

    `supported` are the possible fields. Labels and annotations are always possible: `metadata.labels['app']`.
    """
    if not reference.get("apiVersion"):
        return [required(f"{path}.apiVersion")]
    field = reference.get("fieldPath", "")
    if not field:
        return [required(f"{path}.fieldPath")]
    if reference["apiVersion"] != "v1":
        return [
            invalid(
                f"{path}.fieldPath",
                field,
                f"error converting fieldPath: unsupported pod version: {reference['apiVersion']}",
            )
        ]
    base, bracket, key = field.partition("['")
    if bracket and key.endswith("']") and base in ("metadata.labels", "metadata.annotations"):
        return check_string(
            path, key[:-2].lower() if base == "metadata.annotations" else key[:-2], names.check_qualified_name
        )
    if field not in _FIELDS:
        return [invalid(f"{path}.fieldPath", field, f"error converting fieldPath: field label not supported: {field}")]
    return check_optional_enum(f"{path}.fieldPath", field, supported)


def validate_resource_field_reference(reference: Object, path: str, *, needs_container: bool) -> list[Cause]:
    """Validates a reference to a resource of a container.

    `needs_container` is true for volumes: all containers can mount them, so the reference must contain the container's
    name.
    """
    if needs_container and not reference.get("containerName"):
        return [required(f"{path}.containerName")]
    resource = reference.get("resource", "")
    if not resource:
        return [required(f"{path}.resource")]
    if not resource.startswith(("limits.hugepages-", "requests.hugepages-")) and resource not in _RESOURCE_FIELDS:
        return check_optional_enum(f"{path}.resource", resource, _RESOURCE_FIELDS)
    kind = "cpu" if resource.endswith(".cpu") else "memory"
    divisor = reference.get("divisor") or "0"
    if parse_quantity(divisor) == 0 or any(
        parse_quantity(divisor) == parse_quantity(allowed_divisor) for allowed_divisor in _DIVISORS[kind]
    ):
        return []
    listed = "1m and 1 are" if kind == "cpu" else ", ".join(_DIVISORS["memory"]) + " are"
    return [
        invalid(
            f"{path}.divisor",
            resource,
            f"only divisor's values {listed} supported with the {resource.partition('.')[2]} resource",
        )
    ]


def _validate_recursive_read_only(mount: Object, path: str) -> list[Cause]:
    mode = mount.get("recursiveReadOnly")
    causes = check_optional_enum(path, mode, ("Disabled", "Enabled", "IfPossible"))
    if mode in ("Enabled", "IfPossible"):
        if not mount.get("readOnly"):
            causes.append(forbidden(path, "may only be specified when readOnly is true"))
        if mount.get("mountPropagation") not in (None, "None"):
            causes.append(forbidden(path, "may only be specified when mountPropagation is None or not specified"))
    return causes


def _validate_mounts(container: Object, path: str, volumes: Volumes) -> list[Cause]:
    causes: list[Cause] = []
    seen: set[str] = set()
    for at, mount in iterate_items(container, "volumeMounts", path):
        name, mount_path = mount.get("name", ""), mount.get("mountPath", "")
        if not name:
            causes.append(required(f"{at}.name"))
        if name not in volumes:
            causes.append(not_found(f"{at}.name", name))
        if not mount_path:
            causes.append(required(f"{at}.mountPath"))
        elif mount_path in seen:
            causes.append(invalid(f"{at}.mountPath", mount_path, "must be unique"))
        seen.add(mount_path)
        for key in ("subPath", "subPathExpr"):
            # Upstream's causes contain the path of the list instead of the mount.
            causes += validate_descending_path(f"{path}.volumeMounts.{key}", mount.get(key) or "")
        if mount.get("subPath") and mount.get("subPathExpr"):
            causes.append(
                invalid(f"{at}.subPathExpr", mount["subPathExpr"], "subPathExpr and subPath are mutually exclusive")
            )
        propagation = mount.get("mountPropagation")
        causes += check_optional_enum(
            f"{path}.volumeMounts.mountPropagation", propagation, ("Bidirectional", "HostToContainer", "None")
        )
        if propagation == "Bidirectional" and not (container.get("securityContext") or {}).get("privileged"):
            detail = "Bidirectional mount propagation is available only to privileged containers"
            causes.append(forbidden(f"{path}.volumeMounts.mountPropagation", detail))
        causes += _validate_recursive_read_only(mount, f"{path}.volumeMounts.recursiveReadOnly")
    for at, device in iterate_items(container, "volumeDevices", path):
        causes += [required(f"{at}.{key}") for key in ("name", "devicePath") if not device.get(key)]
        if device.get("name") and device["name"] not in volumes:
            causes.append(not_found(f"{at}.name", device["name"]))
        elif device.get("name") and not volumes[device["name"]].keys() & {"persistentVolumeClaim", "ephemeral"}:
            detail = "can only use volume source type of PersistentVolumeClaim or Ephemeral for block mode"
            causes.append(invalid(f"{at}.name", device["name"], detail))
    return causes + _check_device_conflicts(container, path) if container.get("volumeDevices") else causes


def _check_device_conflicts(container: Object, path: str) -> list[Cause]:
    """Rejects a device that shares its volume or its path with another device or with a mount."""
    causes: list[Cause] = []
    mounts, devices = (list(iterate_items(container, key, path)) for key in ("volumeMounts", "volumeDevices"))
    for mount_key, device_key, role in (("name", "name", ""), ("mountPath", "devicePath", "as a path ")):
        earlier: set[str] = set()
        mounted = {mount.get(mount_key) for _, mount in mounts}
        for at, device in devices:
            value, field = device.get(device_key, ""), f"{at}.{device_key}"
            if value in earlier:
                causes.append(invalid(field, value, "must be unique"))
            earlier.add(value)
            if value in mounted:
                causes.append(invalid(field, value, f"must not already exist {role}in volumeMounts"))
        causes += [
            invalid(f"{at}.{mount_key}", mount[mount_key], f"must not already exist {role}in volumeDevices")
            for at, mount in mounts
            if mount.get(mount_key) in earlier
        ]
    return causes + [
        invalid(f"{at}.devicePath", device["devicePath"], "can not contain backsteps ('..')")
        for at, device in devices
        if ".." in device.get("devicePath", "").split("/")
    ]


# -- resources


def validate_resources(requirements: Object, path: str) -> list[Cause]:
    limits, requests = requirements.get("limits") or {}, requirements.get("requests") or {}
    causes: list[Cause] = []
    for key, amounts in (("limits", limits), ("requests", requests)):
        for name, amount in amounts.items():
            causes += validate_resource_name(f"{path}.{key}[{name}]", name) + validate_resource_amount(
                f"{path}.{key}[{name}]", name, amount
            )
            if name.startswith("hugepages-") and not _is_multiple(amount, name.removeprefix("hugepages-")):
                causes.append(
                    invalid(f"{path}.{key}[{name}]", amount, f"{amount} is not positive integer multiple of {name}")
                )
    for name, amount in requests.items():
        limit = limits.get(name)
        if limit is None:
            if _is_extended(name) or name.startswith("hugepages-"):
                causes.append(required(f"{path}.limits", "Limit must be set for non overcommitable resources"))
        elif not _can_overcommit(name) and parse_quantity(amount) != parse_quantity(limit):
            causes.append(invalid(f"{path}.requests", amount, f"must be equal to {name} limit of {limit}"))
        elif parse_quantity(amount) > parse_quantity(limit):
            causes.append(invalid(f"{path}.requests", amount, f"must be less than or equal to {name} limit of {limit}"))
    named = {*limits, *requests}
    if any(name.startswith("hugepages-") for name in named) and not named & {"cpu", "memory"}:
        causes.append(forbidden(path, "HugePages require cpu or memory"))
    return causes


def _is_multiple(amount: str, page_size: str) -> bool:
    try:
        size = parse_quantity(page_size)
    except ValueError:
        return False
    return size > 0 and parse_quantity(amount) % size == 0


def _can_overcommit(name: str) -> bool:
    return name in _STANDARD_RESOURCES or "kubernetes.io/" in name


def _is_extended(name: str) -> bool:
    """Returns whether a resource has a domain other than that of Kubernetes."""
    return "/" in name and "kubernetes.io/" not in name


def validate_resource_name(path: str, name: str) -> list[Cause]:
    causes = check_string(path, name, names.check_qualified_name)
    if name.startswith("requests.") and _is_extended(name):
        causes.append(invalid(path, name, "doesn't follow extended resource name standard"))
    if "/" in name or name in _STANDARD_RESOURCES or name.startswith("hugepages-"):
        return causes
    if not causes and name not in QUOTA_RESOURCES:
        causes.append(invalid(path, name, "must be a standard resource type or fully qualified"))
    return [*causes, invalid(path, name, "must be a standard resource for containers")]


def validate_resource_amount(path: str, name: str, amount: str) -> list[Cause]:
    value = parse_quantity(amount)
    if value < 0:
        return [invalid(path, amount, NOT_NEGATIVE)]
    if (_is_extended(name) or name in COUNTED_RESOURCES) and value % 1:
        return [invalid(path, amount, "must be an integer")]
    return []


# -- probes and hooks


def _validate_probes(container: Object, path: str) -> list[Cause]:
    causes: list[Cause] = []
    for key in ("livenessProbe", "readinessProbe", "startupProbe"):
        probe = container.get(key)
        if probe is None:
            continue
        at = f"{path}.{key}"
        causes += _validate_handler(probe, at, _HANDLERS)
        causes += check_not_negative(
            probe, at, "initialDelaySeconds", "timeoutSeconds", "periodSeconds", "successThreshold", "failureThreshold"
        )
        if key != "readinessProbe" and probe.get("successThreshold", 1) != 1:
            causes.append(invalid(f"{at}.successThreshold", probe["successThreshold"], "must be 1"))
        grace = probe.get("terminationGracePeriodSeconds")
        if grace is not None and key == "readinessProbe":
            causes.append(invalid(f"{at}.terminationGracePeriodSeconds", grace, "must not be set for readinessProbes"))
        elif grace is not None and grace <= 0:
            causes.append(invalid(f"{at}.terminationGracePeriodSeconds", grace, "must be greater than 0"))
    return causes


def _validate_lifecycle(container: Object, path: str, spec: Object) -> list[Cause]:
    hooks = container.get("lifecycle") or {}
    causes: list[Cause] = []
    for key in ("postStart", "preStop"):
        if key in hooks:
            at = f"{path}.lifecycle.{key}"
            causes += _validate_handler(hooks[key], at, _LIFECYCLE_HANDLERS)
            if "sleep" in hooks[key]:
                causes += _validate_sleep(hooks[key]["sleep"].get("seconds", 0), f"{at}.sleep", spec)
    return causes


def _validate_sleep(sleep_s: int, path: str, spec: Object) -> list[Cause]:
    grace_s = spec.get("terminationGracePeriodSeconds", 30)
    if 0 <= sleep_s <= max(grace_s, 0):
        return []
    return [invalid(path, sleep_s, f"must be non-negative and less than terminationGracePeriodSeconds ({grace_s})")]


def _validate_handler(parent: Mapping[str, Any], path: str, kinds: tuple[str, ...]) -> list[Cause]:
    handler_types = [key for key in kinds if key in parent]
    if not handler_types:
        return [required(path, "must specify a handler type")]
    causes = [forbidden(f"{path}.{key}", "may not specify more than 1 handler type") for key in handler_types[1:]]
    at, handler = f"{path}.{handler_types[0]}", parent[handler_types[0]]
    match handler_types[0]:
        case "exec":
            return causes if handler.get("command") else [*causes, required(f"{at}.command")]
        case "httpGet":
            if not handler.get("path"):
                causes.append(required(f"{at}.path"))
            causes += validate_port_reference(f"{at}.port", handler.get("port", 0)) + check_enum(
                f"{at}.scheme", handler.get("scheme"), ("HTTP", "HTTPS")
            )
            for header in handler.get("httpHeaders") or ():
                causes += check_string(f"{at}.httpHeaders", header.get("name", ""), names.check_http_header)
            return causes
        case "tcpSocket":
            return causes + validate_port_reference(f"{at}.port", handler.get("port", 0))
        case "grpc":
            return causes + validate_port_number(f"{at}.port", handler.get("port", 0))
        case _:
            return causes
