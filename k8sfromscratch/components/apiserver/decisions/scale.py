"""The scale subresource: reads and sets the number of replicas of any kind of workload.

Built-in workloads have it in spec.replicas. A CustomResourceDefinition defines the paths of its resource.
"""

from typing import Any

from k8sfromscratch.api import errors
from k8sfromscratch.api.objects import Object, metadata_of, spec_of, status_of
from k8sfromscratch.api.selectors.labels import format_selector
from k8sfromscratch.components.apiserver.decisions.scale_paths import ScalePaths


def build_scale(obj: Object, paths: ScalePaths | None = None) -> Object:
    """Returns the autoscaling/v1 Scale of a workload."""
    metadata = {
        key: obj["metadata"][key]
        for key in ("name", "namespace", "uid", "resourceVersion", "creationTimestamp")
        if key in obj["metadata"]
    }
    spec, status = spec_of(obj), status_of(obj)
    if paths is None:
        wanted, have, selector = (
            spec.get("replicas", 1),
            status.get("replicas", 0),
            format_selector(spec.get("selector") or {}),
        )
    else:
        wanted, have = (_read_count(_read_field(obj, path)) for path in (paths.replicas, paths.status_replicas))
        text = _read_field(obj, paths.selector) if paths.selector else None
        selector = text if isinstance(text, str) else ""
    scale: Object = {
        "kind": "Scale",
        "apiVersion": "autoscaling/v1",
        "metadata": metadata,
        "spec": {"replicas": wanted},
        "status": {"replicas": have},
    }
    if selector:
        scale["status"]["selector"] = selector
    return scale


def _read_field(obj: Object, path: tuple[str, ...]) -> Any:
    value: Any = obj
    for name in path:
        value = value.get(name) if isinstance(value, dict) else None
    return value


def _read_count(value: Any) -> int:
    return value if isinstance(value, int) and not isinstance(value, bool) else 0


def _set_field(obj: Any, path: tuple[str, ...], value: Any) -> Any:
    """Returns a copy in which the field at `path` has the value."""
    if not path:
        return value
    fields = obj if isinstance(obj, dict) else {}
    return {**fields, path[0]: _set_field(fields.get(path[0]), path[1:], value)}


def apply_scale(obj: Object, scale: Object, paths: ScalePaths | None = None) -> Object:
    """Returns the workload with the replicas of `scale`, and with the resourceVersion and uid that `scale` requires."""
    metadata, spec = metadata_of(scale), spec_of(scale)
    if scale.get("kind", "Scale") != "Scale" or not isinstance(metadata, dict) or not isinstance(spec, dict):
        raise errors.BadRequest("the body must be a Scale object")
    replicas = spec.get("replicas", 0)
    if isinstance(replicas, bool) or not isinstance(replicas, int):
        raise errors.BadRequest("Scale.spec.replicas: must be an integer")
    name = obj["metadata"]["name"]
    if replicas < 0:
        cause = errors.Cause(
            "FieldValueInvalid", f"Invalid value: {replicas}: must be greater than or equal to 0", "spec.replicas"
        )
        raise errors.invalid("Scale", name, "autoscaling", [cause])
    if metadata.get("name", name) != name:
        raise errors.BadRequest(
            f"the name of the object ({metadata['name']}) does not match the name on the URL ({name})"
        )
    stated = {key: metadata[key] for key in ("resourceVersion", "uid") if metadata.get(key)}
    scaled: Object = _set_field(obj, ("spec", "replicas") if paths is None else paths.replicas, replicas)
    return {**scaled, "metadata": {**obj["metadata"], **stated}}
