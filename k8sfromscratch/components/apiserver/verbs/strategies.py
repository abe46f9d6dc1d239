"""Sets the fields that the apiserver controls, such as the initial status and the generation.

Also restores fields that a request cannot change. Three small tables define the behavior of most kinds. A few kinds
(pods, namespaces, …) have their own functions in `_ON_CREATE` and `_ON_UPDATE`. `services.decisions.needs` defines
which allocations a Service keeps.

Source: the strategy.go of each kind in pkg/registry.
"""

from collections.abc import Callable, Sequence
from functools import cache

from k8sfromscratch.api.identity import subtract
from k8sfromscratch.api.objects import Object, labels_of, metadata_of, spec_of, status_of
from k8sfromscratch.api.pods.label_keys import apply_label_keys
from k8sfromscratch.api.pods.resources import compute_qos_class
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.schema.decode import find_schema
from k8sfromscratch.components.apiserver.services.decisions.needs import keep_allocated
from k8sfromscratch.components.apiserver.verbs.generation import (
    COUNTS_GENERATION,
    count_generation,
    count_template_generation,
)
from k8sfromscratch.core.patch.values import copy_object

_INITIAL_STATUS: dict[str, Object] = {
    "namespaces": {"phase": "Active"},
    "persistentvolumes": {"phase": "Pending"},
    "persistentvolumeclaims": {"phase": "Pending"},
}
"""The status of new objects, in addition to the fields that are always written."""

_KEPT_BY_STATUS: dict[str, tuple[str, ...]] = {
    # Old kubelets send damaged owner references.
    "pods": ("ownerReferences",),
    "deployments.apps": ("labels",),
    # Its finalizer is removed by a status update.
    "customresourcedefinitions.apiextensions.k8s.io": ("labels", "annotations", "ownerReferences"),
}
"""The metadata that an update of the status does not change."""
_STATUS_WITHOUT_METADATA = frozenset(
    {
        "apiservices.apiregistration.k8s.io",
        "flowschemas.flowcontrol.apiserver.k8s.io",
        "prioritylevelconfigurations.flowcontrol.apiserver.k8s.io",
        "mutatingadmissionpolicies.admissionregistration.k8s.io",
        "validatingadmissionpolicies.admissionregistration.k8s.io",
        "podcertificaterequests.certificates.k8s.io",
        "resourceclaims.resource.k8s.io",
        "devicetaintrules.resource.k8s.io",
        "volumeattachments.storage.k8s.io",
    }
)

_CREATED_WITH_STATUS = frozenset({"nodes", "apiservices.apiregistration.k8s.io"})
"""Kinds whose status can be set at their creation. Kubelets create their node with its status."""

_NAME_LABEL = "kubernetes.io/metadata.name"
"""The label that selects a namespace by its name (KEP-2161)."""

_IGNORED = frozenset({"creationTimestamp", "generation"})
_SET_BY_SERVER = ("uid", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds", "generation")


def prepare_for_create(resource: Resource, obj: Object) -> None:
    name = resource.group_resource
    if "status" in resource.subresources and name not in _CREATED_WITH_STATUS:
        obj.pop("status", None)
        if not resource.custom:
            obj.update(copy_object(_build_initial_status(resource)))
    if name in COUNTS_GENERATION or resource.custom:
        obj["metadata"]["generation"] = 1
    specific = _ON_CREATE.get(name)
    if specific is not None:
        specific(obj)
    if name in _DATED:
        _DATED[name](obj, None, obj["metadata"]["creationTimestamp"])


def preview_default_metadata(resource: Resource, obj: Object) -> Object:
    """Returns a new object with the metadata that its creator owns although `prepare_for_create` sets it later."""
    set_default = _DEFAULT_METADATA.get(resource.group_resource)
    if set_default is not None:
        obj = {**obj, "metadata": copy_object(obj["metadata"])}
        set_default(obj)
    return obj


@cache
def _build_initial_status(resource: Resource) -> Object:
    """Returns `{"status": …}` with the fields that are always written, or {} for kinds without such a status."""
    status = _INITIAL_STATUS.get(resource.group_resource)
    completed = find_schema(resource).check({} if status is None else {"status": status}, complete=True).value
    return {key: value for key, value in completed.items() if key == "status"}


def prepare_for_update(resource: Resource, obj: Object, old: Object, subresource: str, now: str) -> None:
    """Restores the fields that the endpoint cannot change. Only the subresource `status` changes the status.

    `now` is the time for fields that record a change.
    """
    name = resource.group_resource
    if subresource == "status" and (resource.custom or name in _STATUS_WITHOUT_METADATA):
        _update_status_only(obj, old)
    elif subresource == "status":
        _update_status_and_metadata(obj, old, _KEPT_BY_STATUS.get(name, ()))
    elif (name, subresource) in _RESTRICTED:
        restricted = _RESTRICTED[name, subresource](obj, old)
        obj.clear()
        obj.update(restricted)
    elif "status" in resource.subresources:
        _copy_field(obj, old, "status")
    keep_system_metadata(obj, old)
    specific = _ON_UPDATE.get(name)
    if specific is not None and not subresource:
        specific(obj, old)
    if name in _DATED and not subresource:
        _DATED[name](obj, old, now)
    if subresource in ("status", "approval") and name in _ON_STATUS:
        _ON_STATUS[name](obj, old, now)
    count_generation(resource, obj, old, subresource)


def finish_update(resource: Resource, obj: Object, old: Object, subresource: str) -> None:
    """Restores allocated values. It runs after managedFields are computed, so that the client does not own them."""
    if resource.group_resource == "services" and not subresource:
        keep_allocated(obj, old)


def keep_system_metadata(obj: Object, old: Object) -> None:
    """Restores system fields that are missing in the request.

    Validation rejects changes of these fields. Only changes of `_IGNORED` fields are reverted without an error.
    """
    for key in _SET_BY_SERVER:
        if key in _IGNORED or key not in obj["metadata"]:
            _copy_field(obj["metadata"], old["metadata"], key)


def _update_status_and_metadata(obj: Object, old: Object, kept: Sequence[str]) -> None:
    """Applies a status update of most kinds, which also changes the metadata, except for the `kept` fields."""
    sent: Object = {key: obj[key] for key in ("metadata", "status") if key in obj}
    obj.clear()
    obj.update({key: value for key, value in old.items() if key not in ("metadata", "status")})
    obj.update(sent)
    for key in kept:
        _copy_field(obj["metadata"], old["metadata"], key)


def _update_status_only(obj: Object, old: Object) -> None:
    """Applies a status update of custom resources and some built-in kinds, which changes nothing else."""
    metadata, status = _build_metadata(old, obj), obj.get("status")
    obj.clear()
    obj.update({**old, "metadata": metadata})
    obj.pop("status", None)
    if status is not None:
        obj["status"] = status


def _copy_field(obj: Object, old: Object, key: str) -> None:
    if key in old:
        obj[key] = old[key]
    else:
        obj.pop(key, None)


# Individual kinds


def _create_definition(definition: Object) -> None:
    definition["status"]["storedVersions"] = _list_storage_versions(definition)


def _update_definition(definition: Object, old: Object) -> None:
    """Adds the storage version to storedVersions.

    An administrator removes a version after all of its objects have been rewritten.
    """
    stored = list(status_of(old).get("storedVersions") or [])
    stored += subtract(_list_storage_versions(definition), stored)
    definition["status"] = {**status_of(definition), "storedVersions": stored}


def _list_storage_versions(definition: Object) -> list[str]:
    return [version.get("name", "") for version in definition["spec"].get("versions") or () if version.get("storage")]


def _create_pod(pod: Object) -> None:
    apply_label_keys(pod)
    pod["status"] = {"phase": "Pending", "qosClass": compute_qos_class(pod)}
    if pod["spec"].get("schedulingGates"):
        condition = {"type": "PodScheduled", "status": "False", "reason": "SchedulingGated"}
        message = "Scheduling is blocked due to non-empty scheduling gates"
        time = pod["metadata"]["creationTimestamp"]
        pod["status"]["conditions"] = [{**condition, "message": message, "lastTransitionTime": time}]


def _update_pod_status(pod: Object, old: Object, now: str) -> None:
    status = pod.setdefault("status", {})
    if not status.get("qosClass"):
        status["qosClass"] = status_of(old).get("qosClass") or compute_qos_class(pod)


def _create_persistent_volume(volume: Object) -> None:
    volume["status"]["lastPhaseTransitionTime"] = volume["metadata"]["creationTimestamp"]


def _update_persistent_volume_status(volume: Object, old: Object, now: str) -> None:
    """Records when the phase changes. A client can state the time of a change."""
    status, before = volume.setdefault("status", {}), status_of(old)
    changed = before.get("lastPhaseTransitionTime")
    if status.get("lastPhaseTransitionTime") in (None, changed):
        time = changed if status.get("phase") == before.get("phase") else now
        if time:
            status["lastPhaseTransitionTime"] = time


def _date_conditions(request: Object, old: Object, now: str) -> None:
    """Sets the times of conditions that the client did not date."""
    before = {one.get("type"): one for one in status_of(old).get("conditions") or ()}
    for condition in status_of(request).get("conditions") or ():
        previous = before.get(condition.get("type")) or {}
        is_same = previous.get("status") == condition.get("status") and "lastTransitionTime" in previous
        condition.setdefault("lastUpdateTime", now)
        condition.setdefault("lastTransitionTime", previous["lastTransitionTime"] if is_same else now)


def _default_labels(job: Object, *_: object) -> None:
    """Copies the labels of the pod template, including the generated ones, to a Job that has no labels."""
    labels = labels_of(job["spec"].get("template") or {})
    if labels and not job["metadata"].get("labels"):
        job["metadata"]["labels"] = dict(labels)


def _date_taints_of_devices(resource_slice: Object, old: Object | None, now: str) -> None:
    for device in spec_of(resource_slice).get("devices") or ():
        for taint in device.get("taints") or ():
            taint.setdefault("timeAdded", now)


def _date_taint_of_rule(rule: Object, old: Object | None, now: str) -> None:
    """Sets when the taint was added, or when its effect changed."""
    taint = spec_of(rule).get("taint") or {}
    before = spec_of(old or {}).get("taint") or {}
    if before.get("effect") != taint.get("effect") and taint.get("timeAdded") == before.get("timeAdded"):
        taint.pop("timeAdded", None)
    taint.setdefault("timeAdded", now)


def _create_job(job: Object) -> None:
    if not job["spec"].get("manualSelector"):
        _generate_selector(job)
    _default_labels(job)


def _generate_selector(job: Object) -> None:
    """Sets the selector of a Job to its UID, and adds the labels that identify its pods to the template."""
    spec, metadata = job["spec"], job["metadata"]
    labels = {
        "controller-uid": metadata["uid"],
        "batch.kubernetes.io/controller-uid": metadata["uid"],
        "job-name": metadata["name"],
        "batch.kubernetes.io/job-name": metadata["name"],
    }
    template = spec.setdefault("template", {})
    template["metadata"] = {
        **metadata_of(template),
        "labels": {**labels_of(template), **labels},
    }
    selector = spec.get("selector") or {}
    matched = {**(selector.get("matchLabels") or {}), "batch.kubernetes.io/controller-uid": metadata["uid"]}
    spec["selector"] = {**selector, "matchLabels": matched}


def _create_namespace(namespace: Object) -> None:
    """Adds the finalizer that the namespace controller removes when the namespace is empty."""
    finalizers = namespace.setdefault("spec", {}).setdefault("finalizers", [])
    if "kubernetes" not in finalizers:
        finalizers.append("kubernetes")
    namespace["metadata"].setdefault("labels", {})[_NAME_LABEL] = namespace["metadata"]["name"]


def _update_namespace(namespace: Object, old: Object) -> None:
    """Restores the label with the name, and the spec: only the subresource `finalize` can change its finalizers."""
    _copy_field(namespace, old, "spec")
    namespace["metadata"].setdefault("labels", {})[_NAME_LABEL] = namespace["metadata"]["name"]


def _update_ephemeral_containers(pod: Object, old: Object) -> Object:
    spec = dict(old["spec"])
    _copy_field(spec, spec_of(pod), "ephemeralContainers")
    return _replace_spec(old, spec, pod)


def _update_resources(pod: Object, old: Object) -> Object:
    """Applies a request to the subresource `resize`: changes resources and resize policies of containers."""
    sent, spec = spec_of(pod), dict(old["spec"])
    for key in ("containers", "initContainers"):
        new, present = sent.get(key) or (), old["spec"].get(key) or ()
        if [c.get("name") for c in new] != [c["name"] for c in present]:
            return _replace_spec(old, sent, pod)
        if present:
            spec[key] = [dict(container) for container in present]
            for container, requested in zip(spec[key], new, strict=True):
                _copy_field(container, requested, "resources")
                _copy_field(container, requested, "resizePolicy")
    _copy_field(spec, sent, "resources")
    return _replace_spec(old, spec, pod)


def _update_conditions(request: Object, old: Object) -> Object:
    """Applies a request to the subresource `approval` of a CertificateSigningRequest: changes the conditions."""
    status = dict(status_of(old))
    _copy_field(status, status_of(request), "conditions")
    return {**old, "metadata": request["metadata"], "status": status}


def _finalize_namespace(namespace: Object, old: Object) -> Object:
    """Applies a request to the subresource `finalize` of a namespace: changes only its finalizers and metadata."""
    namespace["metadata"].setdefault("labels", {})[_NAME_LABEL] = namespace["metadata"]["name"]
    return {**namespace, "status": status_of(old)}


def _replace_spec(old: Object, spec: Object, sent: Object) -> Object:
    return {**old, "metadata": _build_metadata(old, sent), "spec": spec}


def _build_metadata(old: Object, sent: Object) -> Object:
    """Returns the old metadata with the preconditions of the request."""
    preconditions = {
        key: sent["metadata"][key] for key in ("resourceVersion", "managedFields") if key in sent["metadata"]
    }
    return {**{key: value for key, value in old["metadata"].items() if key != "resourceVersion"}, **preconditions}


_RESTRICTED: dict[tuple[str, str], Callable[[Object, Object], Object]] = {
    ("namespaces", "finalize"): _finalize_namespace,
    ("pods", "ephemeralcontainers"): _update_ephemeral_containers,
    ("pods", "resize"): _update_resources,
    ("certificatesigningrequests.certificates.k8s.io", "approval"): _update_conditions,
}
_ON_CREATE: dict[str, Callable[[Object], None]] = {
    "pods": _create_pod,
    "daemonsets.apps": count_template_generation,
    "jobs.batch": _create_job,
    "namespaces": _create_namespace,
    "persistentvolumes": _create_persistent_volume,
    "customresourcedefinitions.apiextensions.k8s.io": _create_definition,
}
_DEFAULT_METADATA: dict[str, Callable[[Object], None]] = {
    "daemonsets.apps": count_template_generation,
    "jobs.batch": _default_labels,
}
_ON_STATUS: dict[str, Callable[[Object, Object, str], None]] = {
    "pods": _update_pod_status,
    "persistentvolumes": _update_persistent_volume_status,
    "jobs.batch": _default_labels,
    "certificatesigningrequests.certificates.k8s.io": _date_conditions,
}
_ON_UPDATE: dict[str, Callable[[Object, Object], None]] = {
    "namespaces": _update_namespace,
    "jobs.batch": _default_labels,
    "customresourcedefinitions.apiextensions.k8s.io": _update_definition,
}
_DATED: dict[str, Callable[[Object, Object | None, str], None]] = {
    "resourceslices.resource.k8s.io": _date_taints_of_devices,
    "devicetaintrules.resource.k8s.io": _date_taint_of_rule,
}
"""Functions that set times in the spec of new and changed objects. The second argument is the old object."""
