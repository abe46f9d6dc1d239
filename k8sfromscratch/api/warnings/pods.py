"""Finds problems in pods and pod templates that are valid, but probably do not work as intended.

Source: pkg/api/pod/warnings.go, pkg/api/node/util.go.
"""

from collections.abc import Iterator

from k8sfromscratch.api.annotations import APP_ARMOR_PREFIX, SECCOMP_CONTAINER_PREFIX, SECCOMP_POD
from k8sfromscratch.api.objects import Object, annotations_of, spec_of
from k8sfromscratch.api.pods.spec import CONTAINER_FIELDS
from k8sfromscratch.api.quantity import parse_cpu_m
from k8sfromscratch.common.result_cache import ResultCache

DEPRECATED_NODE_LABELS = {
    "beta.kubernetes.io/arch": 'deprecated since v1.14; use "kubernetes.io/arch" instead',
    "beta.kubernetes.io/os": 'deprecated since v1.14; use "kubernetes.io/os" instead',
    "failure-domain.beta.kubernetes.io/region": 'deprecated since v1.17; use "topology.kubernetes.io/region" instead',
    "failure-domain.beta.kubernetes.io/zone": 'deprecated since v1.17; use "topology.kubernetes.io/zone" instead',
    "beta.kubernetes.io/instance-type": 'deprecated since v1.17; use "node.kubernetes.io/instance-type" instead',
    "app.kubernetes.io/created-by": "deprecated since v1.9",
    "scheduler.alpha.kubernetes.io/preferAvoidPods": "deprecated since v1.22; use Taints and Tolerations instead",
    "node-role.kubernetes.io/master": 'use "node-role.kubernetes.io/control-plane" instead',
}

_DEPRECATED_ANNOTATIONS = {
    "scheduler.alpha.kubernetes.io/critical-pod": 'non-functional in v1.16+; use the "priorityClassName" field instead',
    "security.alpha.kubernetes.io/sysctls": 'non-functional in v1.11+; use the "sysctls" field instead',
    "security.alpha.kubernetes.io/unsafe-sysctls": 'non-functional in v1.11+; use the "sysctls" field instead',
}

_DEPRECATED_VOLUMES = {
    "photonPersistentDisk": "deprecated in v1.11, non-functional in v1.16+",
    "gitRepo": "deprecated in v1.11, and disabled by default in v1.33+",
    "scaleIO": "deprecated in v1.16, non-functional in v1.22+",
    "flocker": "deprecated in v1.22, non-functional in v1.25+",
    "storageos": "deprecated in v1.22, non-functional in v1.25+",
    "quobyte": "deprecated in v1.22, non-functional in v1.25+",
    "glusterfs": "deprecated in v1.25, non-functional in v1.26+",
    "cephfs": "deprecated in v1.28, non-functional in v1.31+",
    "rbd": "deprecated in v1.28, non-functional in v1.31+",
}
_BYTE_RESOURCES = ("memory", "ephemeral-storage")
_NO_SELECTOR = "a null labelSelector results in matching no pod"

_COMPARED_PORTS_MAX = 16
"""A port is compared with this many earlier ones with its number. The header has no room for more warnings."""


def check_pod_spec(template: Object, at: str = "") -> list[str]:
    """Returns warnings for a Pod, or for the pod template at the path `at`."""
    annotations = annotations_of(template)
    return list(_find_problems((spec_of(template), annotations), at))


def _list_problems(parts: tuple[Object, dict[str, str]], at: str) -> list[str]:
    """Returns the warnings for a spec and its annotations."""
    spec, annotations = parts
    prefix = f"{at}." if at else ""
    warnings = [
        f"{prefix}{text}"
        for text in (
            *_check_placement(spec),
            *_check_annotations(spec, annotations),
            *_check_volumes(spec),
            *_check_duplicates(spec),
        )
    ]
    warnings += [
        f"{prefix}{text}" for path, container in _iterate_containers(spec) for text in _check_container(container, path)
    ]
    warnings += [f"{prefix}{text.format(prefix=prefix)}" for text in _check_ports(spec)]
    if spec.get("terminationGracePeriodSeconds", 0) < 0:
        warnings.append(
            f"{prefix}spec.terminationGracePeriodSeconds: must be >= 0; negative values are invalid and will be treated"
            " as 1"
        )
    return warnings


_find_problems = ResultCache(_list_problems)


def check_node_selector_terms(expressions: list[Object], at: str) -> Iterator[str]:
    for index, expression in enumerate(expressions):
        if expression["key"] in DEPRECATED_NODE_LABELS:
            yield f"{at}[{index}].key: {expression['key']} is {DEPRECATED_NODE_LABELS[expression['key']]}"


def check_whole_bytes(amounts: Object, names: tuple[str, ...], at: str) -> Iterator[str]:
    for name in names:
        if name in amounts and parse_cpu_m(amounts[name]) % 1000:
            yield f'{at}[{name}]: fractional byte value "{amounts[name]}" is invalid, must be an integer'


def _check_placement(spec: Object) -> Iterator[str]:
    for label in spec.get("nodeSelector") or ():
        if label in DEPRECATED_NODE_LABELS:
            yield f"spec.nodeSelector[{label}]: {DEPRECATED_NODE_LABELS[label]}"
    affinity = spec.get("affinity") or {}
    nodes = affinity.get("nodeAffinity") or {}
    required = "requiredDuringSchedulingIgnoredDuringExecution"
    preferred = "preferredDuringSchedulingIgnoredDuringExecution"
    for index, term in enumerate((nodes.get(required) or {}).get("nodeSelectorTerms") or ()):
        yield from check_node_selector_terms(
            term.get("matchExpressions") or [],
            f"spec.affinity.nodeAffinity.{required}.nodeSelectorTerms[{index}].matchExpressions",
        )
    for index, term in enumerate(nodes.get(preferred) or ()):
        yield from check_node_selector_terms(
            term["preference"].get("matchExpressions") or [],
            f"spec.affinity.nodeAffinity.{preferred}[{index}].preference.matchExpressions",
        )
    for index, constraint in enumerate(spec.get("topologySpreadConstraints") or ()):
        key = constraint["topologyKey"]
        if key in DEPRECATED_NODE_LABELS:
            yield f"spec.topologySpreadConstraints[{index}].topologyKey: {key} is {DEPRECATED_NODE_LABELS[key]}"
        if constraint.get("labelSelector") is None:
            yield f"spec.topologySpreadConstraints[{index}].labelSelector: {_NO_SELECTOR}"
    for kind in ("podAffinity", "podAntiAffinity"):
        pods = affinity.get(kind) or {}
        for index, term in enumerate(pods.get(required) or ()):
            if term.get("labelSelector") is None:
                yield f"spec.affinity.{kind}.{required}[{index}].labelSelector: {_NO_SELECTOR}"
        for index, term in enumerate(pods.get(preferred) or ()):
            if term["podAffinityTerm"].get("labelSelector") is None:
                yield f"spec.affinity.{kind}.{preferred}[{index}].podAffinityTerm.labelSelector: {_NO_SELECTOR}"


def _check_annotations(spec: Object, annotations: dict[str, str]) -> Iterator[str]:
    if not annotations:
        return
    for key, why in _DEPRECATED_ANNOTATIONS.items():
        if key in annotations:
            yield f"metadata.annotations[{key}]: {why}"
    pod_context = spec.get("securityContext") or {}
    if SECCOMP_POD in annotations and not pod_context.get("seccompProfile"):
        yield f'metadata.annotations[{SECCOMP_POD}]: non-functional in v1.27+; use the "seccompProfile" field instead'
    for _, container in _iterate_containers(spec):
        container_context = container.get("securityContext") or {}
        key = SECCOMP_CONTAINER_PREFIX + container["name"]
        if key in annotations and not container_context.get("seccompProfile"):
            yield f'metadata.annotations[{key}]: non-functional in v1.27+; use the "seccompProfile" field instead'
        key = APP_ARMOR_PREFIX + container["name"]
        if (
            key in annotations
            and not container_context.get("appArmorProfile")
            and not pod_context.get("appArmorProfile")
        ):
            yield f'metadata.annotations[{key}]: deprecated since v1.30; use the "appArmorProfile" field instead'


def _check_volumes(spec: Object) -> Iterator[str]:
    for index, volume in enumerate(spec.get("volumes") or ()):
        for kind in _DEPRECATED_VOLUMES.keys() & volume.keys():
            yield f"spec.volumes[{index}].{kind}: {_DEPRECATED_VOLUMES[kind]}"


def _check_duplicates(spec: Object) -> Iterator[str]:
    for field, key in (("hostAliases", "ip"), ("imagePullSecrets", "name")):
        seen: set[str] = set()
        for index, item in enumerate(spec.get(field) or ()):
            value = item.get(key, "")
            if value in seen:
                yield f'spec.{field}[{index}].{key}: duplicate {key} "{value}"'
            seen.add(value)
            if field == "imagePullSecrets" and not value:
                yield f'spec.{field}[{index}].{key}: invalid empty name ""'
    yield from check_whole_bytes(spec.get("overhead") or {}, _BYTE_RESOURCES, "spec.overhead")


def _iterate_containers(spec: Object) -> Iterator[tuple[str, Object]]:
    for field in CONTAINER_FIELDS:
        for index, container in enumerate(spec.get(field) or ()):
            yield f"spec.{field}[{index}]", container


def _check_container(container: Object, at: str) -> Iterator[str]:
    for field, amounts in (container.get("resources") or {}).items():
        if field in ("limits", "requests"):
            yield from check_whole_bytes(amounts or {}, _BYTE_RESOURCES, f"{at}.resources.{field}")
    seen: set[str] = set()
    for index, variable in enumerate(container.get("env") or ()):
        name, value = variable["name"], variable.get("value", "")
        # X="$(X):more" extends the previous value. Other values replace it.
        if name in seen and (variable.get("valueFrom") or value == f"$({name})" or f"$({name})" not in value):
            yield f'{at}.env[{index}]: hides previous definition of "{name}", which may be dropped when using apply'
        seen.add(name)


def _check_ports(spec: Object) -> Iterator[str]:
    """Yields a warning for each port that conflicts with another one of the pod.

    The text contains `{prefix}` before the path of the other port.
    """
    seen: dict[tuple[int, str], list[tuple[str, Object]]] = {}
    named: dict[str, str] = {}
    for path, container in _iterate_containers(spec):
        for index, port in enumerate(container.get("ports") or ()):
            at = f"{path}.ports[{index}]"
            first = named.setdefault(port.get("name") or at, at)
            if first != at:
                yield (
                    f'{at}: duplicate port name "{port["name"]}" with {{prefix}}{first}, services and probes that select'
                    f" ports by name will use {{prefix}}{first}"
                )
            others = seen.setdefault((port["containerPort"], port.get("protocol", "TCP")), [])
            for other_at, other in others:
                conflict = _describe_overlap(port, other)
                if conflict:
                    yield f"{at}: {conflict} port definition with {{prefix}}{other_at}"
            if len(others) < _COMPARED_PORTS_MAX:
                others.append((at, port))


def _describe_overlap(port: Object, other: Object) -> str:
    ip, other_ip = port.get("hostIP", ""), other.get("hostIP", "")
    host_port, other_host_port = port.get("hostPort", 0), other.get("hostPort", 0)
    if (ip, host_port) == (other_ip, other_host_port):
        return "duplicate"
    if not host_port or not other_host_port:
        return "overlapping"
    return "dangerously ambiguous" if host_port == other_host_port and bool(ip) != bool(other_ip) else ""
