"""Decides which changes by hand stay in the objects of the add-ons. These are pure functions, which `objects` calls.

An apply restores the fields of the manifest. Of the fields that others have added, those of the spec leave. These stay:

    labels, annotations and keys of a ConfigMap that the manifest does not have
    the replicas, and the annotations of the pods, which `kubectl rollout restart` writes
    the addresses of a Service, and the clients that it admits
    the choice of the default StorageClass and IngressClass
    all changes of an object that `is_customized`
"""

import json
from collections.abc import Iterator, Mapping
from copy import deepcopy
from itertools import takewhile
from typing import Any

from k8sfromscratch.api.objects import Object, annotations_of
from k8sfromscratch.core import on_demand
from k8sfromscratch.machine_tool.apply import FieldPath, list_owners

KEEP_CHANGES = "k8sfromscratch.io/keep-changes"
"""The annotation with which a user keeps the changes of an object until its manifest changes."""
MANAGER = "k8sfromscratch-addons"
KUBECTL = "kubectl"
"""The manager of the objects that users can replace. Their own `kubectl apply --server-side` then causes no conflict."""
EARLIER_MANAGER = "unknown"
"""Earlier releases have written the add-ons without a manager's name. This manager also owns the apiserver's defaults."""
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
    "spec.ports.nodePort",
)


def is_customized(live: Mapping[str, Any]) -> bool:
    """Returns whether a user keeps the object's changes, or a tool would apply them again.

    Such tools are Helm and those that use server-side apply, such as the setting `manifests` or Flux.
    """
    return annotations_of(live).get(KEEP_CHANGES) == "true" or any(
        entry.get("manager") == "helm"
        or (entry["operation"] == "Apply" and entry.get("manager") not in (MANAGER, KUBECTL))
        for entry in list_owners(live)
    )


def keep_choices(manifest: Object, live: Mapping[str, Any]) -> Object:
    """Returns the manifest with the live object's replicas and default class. A workload that waits continues to wait."""
    is_waiting = on_demand.is_waiting(live)
    wanted = deepcopy(on_demand.build_waiting(manifest) if is_waiting else manifest)
    if wanted["kind"] == "Deployment":
        wanted["spec"]["replicas"] = live["spec"]["replicas"]
    annotations = annotations_of(wanted)
    for key in [key for key in annotations if key.endswith(_DEFAULT_CLASS) or key == on_demand.WAITING]:
        del annotations[key]
        if key in annotations_of(live):
            annotations[key] = annotations_of(live)[key]
    return wanted


def list_added_fields(wanted: Object, live: Mapping[str, Any]) -> list[tuple[FieldPath, str]]:
    """Returns the fields that must leave although others own them, each with its manager."""
    roots = ("f:spec", "f:aggregationRule")  # with the latter, a controller would replace the rules again
    return [
        (path, entry.get("manager", ""))
        for entry in list_owners(live)
        if entry.get("manager") != MANAGER
        for path in _list_added(entry.get("fieldsV1", {}), wanted, live, ())
        if path[0] in roots and path != ("f:spec",)
    ]


def _list_added(owned: Object, wanted: Any, live: Any, parent: FieldPath) -> Iterator[FieldPath]:
    for element, children in owned.items():
        path = (*parent, element)
        name = ".".join(step[2:] for step in path if step.startswith("f:"))
        present = _find_child(live, element)
        if name in _OTHERS_FIELDS or present in (None, {}, []):
            continue
        if (child := _find_child(wanted, element)) is None:
            yield path
        else:
            yield from _list_added(children, child, present, path)


def _find_child(value: Any, element: str) -> Any:
    """Returns the field or the item that an element of managedFields names. A manifest may omit a key with a default."""
    kind, _, name = element.partition(":")
    if kind == "f" and isinstance(value, dict):
        return value.get(name)
    if kind == "k" and isinstance(value, list):
        keys = json.loads(name).items()
        return next((item for item in value if keys <= ({"protocol": "TCP"} | item).items()), None)
    return json.loads(name) if kind == "v" and isinstance(value, list) and json.loads(name) in value else None


def name_field(path: FieldPath) -> str:
    """Returns a path as in a `Difference`, which ends at the first list."""
    return ".".join(element[2:] for element in takewhile(lambda element: element.startswith("f:"), path))


def list_lost_fields(wanted: Object, live: Mapping[str, Any]) -> list[str]:
    """Returns the parts of the manifest that the live object lacks. It needs no dry run, so no webhook can delay it."""
    return [key for key in wanted if key != "status" and not _contains(live.get(key), wanted[key])]


def _contains(live: Any, wanted: Any) -> bool:
    """Returns whether the live value has all of the wanted one. Further fields may be defaults, and replicas are ignored."""
    if isinstance(wanted, dict) and isinstance(live, dict):
        return all(_contains(live.get(key), value) for key, value in wanted.items() if key != "replicas")
    if isinstance(wanted, list) and isinstance(live, list):
        return len(live) == len(wanted) and all(map(_contains, live, wanted))
    return bool(live == wanted or not (live or wanted))
