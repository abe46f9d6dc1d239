"""Defines the fields of each resource that field selectors can contain.

Upstream registers them with AddFieldLabelConversionFunc. All resources have metadata.name and metadata.namespace.
"""

from k8sfromscratch.api.selectors.field_reader import FieldReader

_COMMON = ("metadata.name", "metadata.namespace")

_ADDITIONAL: dict[str, tuple[str, ...]] = {
    "pods": (
        "spec.nodeName",
        "spec.restartPolicy",
        "spec.schedulerName",
        "spec.serviceAccountName",
        "spec.hostNetwork|false",
        "status.phase",
        "status.podIP",
        "status.nominatedNodeName",
    ),
    "nodes": ("spec.unschedulable|false",),
    "namespaces": ("status.phase",),
    "secrets": ("type",),
    "services": ("spec.clusterIP", "spec.type"),
    "replicationcontrollers": ("status.replicas|0",),
    "replicasets.apps": ("status.replicas|0",),
    "jobs.batch": ("status.successful|0",),
    "certificatesigningrequests.certificates.k8s.io": ("spec.signerName",),
    "clustertrustbundles.certificates.k8s.io": ("spec.signerName",),
    "podcertificaterequests.certificates.k8s.io": ("spec.signerName", "spec.nodeName"),
    "resourceslices.resource.k8s.io": ("spec.nodeName", "spec.driver", "spec.pool.name"),
    "events": (
        "involvedObject.kind",
        "involvedObject.namespace",
        "involvedObject.name",
        "involvedObject.uid",
        "involvedObject.apiVersion",
        "involvedObject.resourceVersion",
        "involvedObject.fieldPath",
        "reason",
        "reportingComponent",
        "source",
        "type",
    ),
}
"""Additional fields by group resource. A text after `|` is the value of an absent field."""

# Events have different field names in events.k8s.io. Selectors can contain both names in both groups.
_REGARDING = {
    name.replace("involvedObject", "regarding"): name
    for name in _ADDITIONAL["events"]
    if name.startswith("involvedObject.")
}
_EVENTS_ALIASES = {**_REGARDING, "reportingController": "reportingComponent"}
_ADDITIONAL["events"] += tuple(_EVENTS_ALIASES)

# The paths of fields that have another name in selectors.
_PATHS = {
    ("jobs.batch", "status.successful"): "status.succeeded",
    ("events", "source"): "source.component",
    **{("events", alias): name for alias, name in _EVENTS_ALIASES.items()},
}

# Events of events.k8s.io have no source. Selectors then use the reporting component.
_IF_EMPTY = {("events", "source"): "reportingComponent"}


def build_field_reader(group_resource: str) -> FieldReader:
    """Returns the reader of the fields of a resource, for example of `pods` or `deployments.apps`."""
    paths: dict[str, tuple[tuple[str, ...], str]] = {}
    for field in (*_COMMON, *_ADDITIONAL.get(group_resource, ())):
        name, _, absent = field.partition("|")
        path = _PATHS.get((group_resource, name), name)
        paths[name] = (tuple(path.split(".")), absent)
    if_empty = {name: tuple(path.split(".")) for (key, name), path in _IF_EMPTY.items() if key == group_resource}
    return FieldReader(paths, if_empty)
