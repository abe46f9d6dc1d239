"""Builds the environment variables of a container from `env`, `envFrom` and Services, and expands `$(NAME)`.

The caller first reads the objects that `references` returns. The order and precedence are upstream's: variables of
Services, then `envFrom` in its order, then `env`. A later variable replaces an earlier one of the same name, and its
value may refer to all earlier ones.
"""

import re
from base64 import b64decode
from collections.abc import Iterable, Mapping
from dataclasses import field
from decimal import ROUND_CEILING, Decimal

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.quantity import parse_quantity
from k8sfromscratch.common.records import record
from k8sfromscratch.core.containers.env_file import find_variable

EXPANDED_MAX = 128 * 1024
"""Characters that references may insert into one text. Linux starts no program with a longer argument or variable."""
TOTAL_MAX = 8 * 1024 * 1024
"""Characters of all variables, or of all arguments. Linux allows at most 6 MiB."""

_EXPANSION = re.compile(r"\$(?:\$|\(([^)]*)\))")
_ESCAPES = {ord(each): f"\\{letter}" for each, letter in zip('\a\b\f\n\r\t\v\\"', 'abfnrtv\\"', strict=True)}
_SUBSCRIPT = re.compile(r"metadata\.(labels|annotations)\['([^']*)'\]")


class ConfigError(Exception):
    """The container cannot be created as specified (CreateContainerConfigError). The messages are upstream's."""


@record
class Reference:
    """A ConfigMap or Secret (`kind`) in the pod's namespace."""

    kind: str
    name: str
    optional: bool


@record
class Sources:
    """The objects and addresses from which variables get their values. Objects that do not exist are absent.

    `files` contains the texts of files with variables by volume and path. `node_allocatable` replaces limits that a
    container does not set.
    """

    config_maps: Mapping[str, Object] = field(default_factory=dict)
    secrets: Mapping[str, Object] = field(default_factory=dict)
    services: Iterable[Object] = ()
    files: Mapping[tuple[str, str], str] = field(default_factory=dict)
    pod_ips: tuple[str, ...] = ()
    host_ips: tuple[str, ...] = ()
    node_allocatable: Mapping[str, str] = field(default_factory=dict)


def find_references(container: Object) -> list[Reference]:
    """Returns the ConfigMaps and Secrets that a container's variables refer to."""
    found = []
    for source in container.get("envFrom") or []:
        for key, kind in (("configMapRef", "ConfigMap"), ("secretRef", "Secret")):
            if source.get(key):
                found.append(Reference(kind, source[key].get("name", ""), bool(source[key].get("optional"))))
    for entry in container.get("env") or []:
        for key, kind in (("configMapKeyRef", "ConfigMap"), ("secretKeyRef", "Secret")):
            ref = (entry.get("valueFrom") or {}).get(key)
            if ref:
                found.append(Reference(kind, ref.get("name", ""), bool(ref.get("optional"))))
    return found


def find_files(container: Object) -> list[tuple[str, str]]:
    """Returns (volume, path) for each variable that comes from a file. So a file can occur several times."""
    found = [(entry.get("valueFrom") or {}).get("fileKeyRef") for entry in container.get("env") or ()]
    return [(ref["volumeName"], ref["path"]) for ref in found if ref]


def build_environment(pod: Object, container: Object, sources: Sources) -> dict[str, str]:
    """Returns the variables of a container. Raises ConfigError if they are too long or lack a required reference."""
    env, size = dict(service_variables(pod, sources.services)), 0
    for source in container.get("envFrom") or []:
        found = _read_env_from(source, pod, sources)
        size = _check_total(size + sum(map(len, (*found, *found.values()))), "environment variables")
        env |= found
    for entry in container.get("env") or []:
        if entry.get("valueFrom"):
            value = _read_value_from(entry["valueFrom"], pod, container, sources)
        else:
            value = expand(str(entry.get("value", "")), env)
        if value is not None:
            size = _check_total(size + len(value), "environment variables")
            env[entry["name"]] = value
    return env


def _check_total(size: int, what: str) -> int:
    if size > TOTAL_MAX:
        raise ConfigError(f"the container's {what} are longer than {TOTAL_MAX} characters")
    return size


def expand_words(words: Iterable[str], variables: Mapping[str, str]) -> tuple[str, ...]:
    """Expands a command or its arguments. Raises ConfigError if they become too long."""
    expanded, size = [], 0
    for word in words:
        expanded.append(expand(word, variables))
        size = _check_total(size + len(expanded[-1]), "arguments")
    return tuple(expanded)


def expand(text: str, variables: Mapping[str, str]) -> str:
    """Replaces `$(NAME)` by the variable's value, and `$$` by `$`. References to undefined variables do not change.

    Raises ConfigError if the values are too long: a few variables that repeat each other could fill the kubelet's memory.
    """
    inserted = 0

    def replace(match: re.Match[str]) -> str:
        nonlocal inserted
        if match[1] is None:
            return "$"
        inserted += len(variables.get(match[1], ""))
        if inserted > EXPANDED_MAX:
            raise ConfigError(f"with {match[0]}, references insert more than {EXPANDED_MAX} characters into one value")
        return variables.get(match[1], match[0])

    # After the last parenthesis, the search for the end of each `$(` would take quadratic time.
    end = text.rfind(")") + 1
    return _EXPANSION.sub(replace, text[:end]) + text[end:].replace("$$", "$")


def expand_sub_path(text: str, variables: Mapping[str, str]) -> str:
    """Expands a `subPathExpr`. Raises ConfigError for a missing or empty variable: pods would share a directory."""
    names = {found[1] for found in _EXPANSION.finditer(text, 0, text.rfind(")") + 1) if found[1] is not None}
    if missing := sorted(name for name in names if not variables.get(name)):
        raise ConfigError(f"missing value for {', '.join(missing):.1000}")
    return expand(text, variables)


def _read_env_from(source: Object, pod: Object, sources: Sources) -> dict[str, str]:
    prefix = source.get("prefix") or ""
    for key, kind, found in (
        ("configMapRef", "configmap", sources.config_maps),
        ("secretRef", "secret", sources.secrets),
    ):
        ref = source.get(key)
        if not ref:
            continue
        source_object = found.get(ref.get("name", ""))
        if source_object is None:
            if ref.get("optional"):
                return {}
            raise ConfigError(f'{kind} "{ref.get("name", "")}" not found')
        data = secret_data(source_object) if kind == "secret" else source_object.get("data") or {}
        values = {k: v.decode(errors="replace") if isinstance(v, bytes) else str(v) for k, v in data.items()}
        return {prefix + k: v for k, v in sorted(values.items()) if "=" not in k}
    return {}


def _read_value_from(value_from: Object, pod: Object, container: Object, sources: Sources) -> str | None:
    if value_from.get("fieldRef"):
        return field_value(pod, value_from["fieldRef"].get("fieldPath", ""), sources.pod_ips, sources.host_ips)
    if value_from.get("resourceFieldRef"):
        return resource_value(pod, container, value_from["resourceFieldRef"], sources.node_allocatable)
    if value_from.get("configMapKeyRef"):
        return _read_key(value_from["configMapKeyRef"], "configmap", sources.config_maps, pod)
    if value_from.get("secretKeyRef"):
        return _read_key(value_from["secretKeyRef"], "secret", sources.secrets, pod)
    if value_from.get("fileKeyRef"):
        return _read_file_key(value_from["fileKeyRef"], sources.files)
    raise ConfigError(f"valueFrom of {', '.join(value_from) or 'nothing'} is not supported")


def _read_file_key(ref: Object, files: Mapping[tuple[str, str], str]) -> str | None:
    text = files.get((ref["volumeName"], ref["path"]), "")
    try:
        value = find_variable(text, ref["key"])
    except ValueError as error:
        raise ConfigError(f"couldn't parse env file {ref['path']}: {error}") from error
    if value is None and not ref.get("optional"):
        raise ConfigError(f'environment variable key "{ref["key"]}" not found in file "{ref["path"]}"')
    return value


def _read_key(ref: Object, kind: str, found: Mapping[str, Object], pod: Object) -> str | None:
    name, key = ref.get("name", ""), ref.get("key", "")
    source_object = found.get(name)
    if source_object is None:
        if ref.get("optional"):
            return None
        raise ConfigError(f'{kind} "{name}" not found')
    data = secret_data(source_object) if kind == "secret" else source_object.get("data") or {}
    if key not in data:
        if ref.get("optional"):
            return None
        label = "Secret" if kind == "secret" else "ConfigMap"
        raise ConfigError(f"couldn't find key {key} in {label} {pod['metadata']['namespace']}/{name}")
    value = data[key]
    return value.decode(errors="replace") if isinstance(value, bytes) else str(value)


def secret_data(secret: Object) -> dict[str, bytes]:
    return {key: b64decode(value) for key, value in (secret.get("data") or {}).items()}


# Downward API


def field_value(pod: Object, path: str, pod_ips: tuple[str, ...] = (), host_ips: tuple[str, ...] = ()) -> str:
    """Returns the value of a fieldRef.

    Volumes can also refer to all of `metadata.labels` or `metadata.annotations`. The result then has one line
    `key="value"` for each entry.
    """
    meta = pod["metadata"]
    subscript = _SUBSCRIPT.fullmatch(path)
    if subscript is not None:
        return str((meta.get(subscript[1]) or {}).get(subscript[2], ""))
    match path:
        case "metadata.name" | "metadata.namespace" | "metadata.uid":
            return str(meta.get(path.removeprefix("metadata."), ""))
        case "metadata.labels" | "metadata.annotations":
            return "\n".join(
                f"{k}={_quoted(v)}" for k, v in sorted((meta.get(path.removeprefix("metadata.")) or {}).items())
            )
        case "spec.nodeName" | "spec.serviceAccountName":
            return str(pod["spec"].get(path.removeprefix("spec."), ""))
        case "status.hostIP":
            return host_ips[0] if host_ips else ""
        case "status.hostIPs":
            return ",".join(host_ips)
        case "status.podIP":
            return pod_ips[0] if pod_ips else ""
        case "status.podIPs":
            return ",".join(pod_ips)
    raise ConfigError(f"unsupported fieldPath: {path}")


def _quoted(text: str) -> str:
    """Quotes by the rules of Go's strconv.Quote."""
    escapes = {ord(each): _escape(ord(each)) for each in set(text) if not each.isprintable()}
    return f'"{text.translate(escapes | _ESCAPES)}"'


def _escape(code: int) -> str:
    return f"\\x{code:02x}" if code < 0x80 else f"\\u{code:04x}" if code < 0x10000 else f"\\U{code:08x}"


def resource_value(pod: Object, container: Object, ref: Object, node_allocatable: Mapping[str, str]) -> str:
    """Returns a request or limit in units of the divisor, rounded up.

    If a limit is absent or 0, uses that of the pod, or else the node's allocatable amount.
    """
    if ref.get("containerName"):
        named = spec.find_container(pod, ref["containerName"])
        if named is None:
            raise ConfigError(f"container {ref['containerName']} not found in pod {pod['metadata']['name']}")
        container = named
    side, _, resource = str(ref.get("resource", "")).partition(".")
    if side not in ("limits", "requests") or not resource:
        raise ConfigError(f"unsupported container resource : {ref.get('resource')}")
    amounts = container.get("resources") or {}
    places = [amounts.get(side) or {}]
    if side == "limits":
        places += [(pod["spec"].get("resources") or {}).get("limits") or {}, node_allocatable]
    amount = next(filter(None, (parse_quantity(str(place.get(resource, "0"))) for place in places)), Decimal(0))
    divisor = parse_quantity(str(ref.get("divisor") or "1")) or Decimal(1)
    return f"{(amount / divisor).to_integral_value(ROUND_CEILING):f}"


# Services


def service_variables(pod: Object, services: Iterable[Object]) -> dict[str, str]:
    """Returns the variables of the Services in the pod's namespace and of `default/kubernetes`.

    If `enableServiceLinks` is false, only `default/kubernetes` is included.
    """
    has_links = pod["spec"].get("enableServiceLinks", True) is not False
    namespace = pod["metadata"]["namespace"]
    selected: dict[str, Object] = {}
    for service in services:
        meta = service["metadata"]
        if (service["spec"].get("clusterIP") or "None") == "None":
            continue
        is_master = meta["namespace"] == "default" and meta["name"] == "kubernetes"
        if has_links and meta["namespace"] == namespace:
            selected[meta["name"]] = service
        elif is_master:
            selected.setdefault(meta["name"], service)
    env: dict[str, str] = {}
    for name in sorted(selected):
        env |= _variables_of_service(name, selected[name]["spec"])
    return env


def _variables_of_service(name: str, service: Object) -> dict[str, str]:
    ports = service.get("ports") or []
    if not ports:
        return {}
    host = service["clusterIP"]
    bracketed = f"[{host}]" if ":" in host else host
    prefix = _variable_name(name)
    env = {f"{prefix}_SERVICE_HOST": host, f"{prefix}_SERVICE_PORT": str(ports[0]["port"])}
    for port in ports:
        if port.get("name"):
            env[f"{prefix}_SERVICE_PORT_{_variable_name(port['name'])}"] = str(port["port"])
    for position, port in enumerate(ports):
        protocol = port.get("protocol", "TCP")
        url = f"{protocol.lower()}://{bracketed}:{port['port']}"
        if position == 0:
            env[f"{prefix}_PORT"] = url
        of_port = f"{prefix}_PORT_{port['port']}_{protocol}"
        env |= {
            of_port: url,
            f"{of_port}_PROTO": protocol.lower(),
            f"{of_port}_PORT": str(port["port"]),
            f"{of_port}_ADDR": host,
        }
    return env


def _variable_name(name: str) -> str:
    return name.upper().replace("-", "_")
