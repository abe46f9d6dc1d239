"""Decides which changes by hand a deployment takes back in the objects of the add-ons. These are pure functions.

`build_patch` returns a merge patch that sets each field of the manifest, and removes all other fields of the spec. The
apiserver then sets its defaults again. So if a dry run of the patch changes nothing, the object is as we would create it.
`objects` sends the requests.

These belong to others, and stay:

    labels, annotations and keys of a ConfigMap that the manifest does not have
    the replicas, and the annotations of the pods, which `kubectl rollout restart` writes
    the addresses of a Service, and the clients that it admits
    the choice of the default StorageClass and IngressClass
    all changes of an object that `is_customized`
"""

from collections.abc import Collection, Iterator, Mapping
from copy import deepcopy
from typing import Any

from k8sfromscratch.api.objects import Object, annotations_of, labels_of
from k8sfromscratch.core import on_demand

KEEP_CHANGES = "k8sfromscratch.io/keep-changes"
"""The annotation with which a user keeps the changes of an object until its manifest changes."""
_DEFAULT_CLASS = "/is-default-class"
_OTHERS_FIELDS = (
    "spec.replicas",
    "spec.template.metadata.annotations",
    "spec.allocateLoadBalancerNodePorts",
    "spec.clusterIP",
    "spec.clusterIPs",
    "spec.externalIPs",
    "spec.healthCheckNodePort",
    "spec.ipFamilies",
    "spec.ipFamilyPolicy",
    "spec.loadBalancerClass",
    "spec.loadBalancerIP",
    "spec.loadBalancerSourceRanges",
)
_NODE_SELECTOR = "spec.template.spec.nodeSelector"
_NO_CONTENT = {"metadata", "status"}


def is_customized(live: Mapping[str, Any]) -> bool:
    """Returns whether a user keeps the object's changes, or a tool would apply them again.

    Such tools are Helm and those that use server-side apply, such as the setting `manifests` or Flux.
    """
    return annotations_of(live).get(KEEP_CHANGES) == "true" or any(
        entry.get("manager") == "helm" or (entry["operation"] == "Apply" and entry.get("manager") != "kubectl")
        for entry in live["metadata"].get("managedFields", ())
        if not entry.get("subresource")
    )


def omit_choices(manifest: Object, live: Mapping[str, Any]) -> Object:
    """Returns the manifest for an existing object. It leaves the replicas and the default class as the user has them."""
    wanted = deepcopy(manifest)
    if wanted["kind"] == "Deployment":
        wanted["spec"].pop("replicas", None)
    annotations = annotations_of(wanted)
    for key in [key for key in annotations if key.endswith(_DEFAULT_CLASS)]:
        del annotations[key]
        if key in annotations_of(live):
            annotations[key] = annotations_of(live)[key]
    return wanted


def build_patch(wanted: Object, live: Mapping[str, Any]) -> Object:
    """Returns the merge patch that also removes the fields which `wanted` does not have, except those of others."""
    patch = dict(wanted)
    if "aggregationRule" in live:
        patch.setdefault("aggregationRule", None)  # a controller would replace the rules again
    if "spec" in wanted and "spec" in live:
        kept = (*_OTHERS_FIELDS, _NODE_SELECTOR) if on_demand.is_waiting(live) else _OTHERS_FIELDS
        patch["spec"] = _remove_others(wanted["spec"], live["spec"], "spec", kept)
    return patch


def _remove_others(wanted: Any, live: Any, path: str, kept: Collection[str]) -> Any:
    if path in kept or not (isinstance(wanted, dict) and isinstance(live, dict)):
        return wanted
    removals = {key: None for key, value in live.items() if value != {} and f"{path}.{key}" not in kept}
    return removals | {
        key: _remove_others(value, live.get(key), f"{path}.{key}", kept) for key, value in wanted.items()
    }


def list_changed_fields(wanted: Object, live: Mapping[str, Any], result: Mapping[str, Any]) -> list[str]:
    """Returns the fields in which the live object differs from the `result` of a dry run, such as `spec.selector.app`."""
    fields = [
        f"metadata.{name}"
        for name, read in (("labels", labels_of), ("annotations", annotations_of))
        if any(read(live).get(key) != read(result).get(key) for key in read(wanted))
    ]
    return fields + list_differences(
        *({key: found[key] for key in found.keys() - _NO_CONTENT} for found in (live, result))
    )


def list_differences(first: Mapping[str, Any], second: Mapping[str, Any]) -> list[str]:
    """Returns the paths of the fields that differ. A list counts as one field."""
    return [path.removeprefix(".") for path in _compare(first, second, "")]


def _compare(first: Any, second: Any, path: str) -> Iterator[str]:
    if isinstance(first, dict) and isinstance(second, dict):
        for key in sorted({*first, *second}):
            yield from _compare(first.get(key), second.get(key), f"{path}.{key}")
    elif first != second:
        yield path


def list_lost_fields(wanted: Object, live: Mapping[str, Any]) -> list[str]:
    """Returns the parts of the manifest that the live object lacks. It needs no dry run, but misses added fields."""
    return [key for key in wanted if key != "status" and not contains(live.get(key), wanted[key])]


def contains(live: Any, wanted: Any) -> bool:
    """Returns whether the live value has all of the wanted one. Further fields may be defaults, and replicas are ignored."""
    if isinstance(wanted, dict) and isinstance(live, dict):
        return all(contains(live.get(key), value) for key, value in wanted.items() if key != "replicas")
    if isinstance(wanted, list) and isinstance(live, list):
        return len(live) == len(wanted) and all(map(contains, live, wanted))
    return bool(live == wanted or not (live or wanted))
