"""Config history controller: turns a change of a workload's ConfigMaps and Secrets into a rolling update.

Each revision has immutable copies of its *sources*, and its pod template names them (`core.pods.config_copies`). The
template also has a *seal*: a hash of the template. The controllers of workloads roll out only sealed templates.

    sealed ── a user edits the template, or this controller removes the seal since a source has changed ──► unsealed
    unsealed ── after SETTLE_S, this controller copies the present values and writes a new seal ──► sealed

A new image and new values that arrive together therefore become one revision. `kubectl rollout undo` restores a sealed
template, whose copies stay in effect: a source counts as changed only if it differs from its copy with the mark LATEST.

    step                  ConfigMap    copies        template
    first release         A            a (latest)    a
    a bad value           B            a, b (latest) b
    rollout undo          B            a, b (latest) a        applying the manifest with B again changes nothing
    a corrected value     C            a, b, c (l.)  c

A missing source delays a revision only if an earlier revision has a copy of it. Otherwise the new pods may create the
source, for example in an init container. They read the original, and its creation counts as a change.

Names and seals are computed from uids, versions and the template. They reveal nothing about the values of Secrets.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from k8sfromscratch.api.names import check_dns_subdomain
from k8sfromscratch.api.objects import Object, annotations_of, is_deleting, metadata_of, spec_of, status_of
from k8sfromscratch.api.registry import CONFIG_MAPS, CONTROLLER_REVISIONS, DEPLOYMENTS, REPLICA_SETS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.common.records import record
from k8sfromscratch.components.controller_manager.decisions.workloads import history
from k8sfromscratch.core import objects
from k8sfromscratch.core.deployments import deployment_revisions
from k8sfromscratch.core.deployments.hashing import compute_hash
from k8sfromscratch.core.plan import ERROR_TEXT, Create, Delete, Emit, Patch, Plan, Step
from k8sfromscratch.core.pods.config_copies import (
    CONFIG_RESOURCES,
    COPIES,
    COPY_FOR,
    COPY_OF,
    SEAL,
    Source,
    format_copies,
    has_history,
    read_copies,
)
from k8sfromscratch.core.pods.references import list_config_references

LATEST = "k8sfromscratch.io/latest-copy"

SETTLE_S = 2.0
"""Time for Helm or kubectl to send the other objects of the same change."""
REPORT_S = 600.0
"""A lasting problem is reported again after this time, because events expire."""
NAME_PREFIX_MAX = 242
"""Leaves room for a dash and a hash in a name of 253 characters."""

SOURCE_MISSING, COPY_FAILED = "ConfigMissing", "FailedConfigCopy"


@record
class Observed:
    """The objects of a workload, read from the apiserver. Each has its `kind`."""

    originals: Mapping[Source, Object]
    """The sources that exist."""
    copies: Sequence[Object]
    revisions: Sequence[Object]


# Revisions and seals.


def get_revision_resource(resource: Resource) -> Resource:
    return REPLICA_SETS if resource.group_resource == DEPLOYMENTS.group_resource else CONTROLLER_REVISIONS


def read_template(obj: Object) -> Object:
    """Returns the pod template of a workload or a revision. ControllerRevisions of operators may have none."""
    holder = obj.get("data") if obj["kind"] == CONTROLLER_REVISIONS.kind else obj
    spec = holder.get("spec") if isinstance(holder, dict) else None
    template = spec.get("template") if isinstance(spec, dict) else None
    return template if isinstance(template, dict) else {}


def read_number(revision: Object) -> int:
    """Returns the number that `kubectl rollout history` prints for a ReplicaSet or ControllerRevision."""
    return deployment_revisions.revision(revision) if revision["kind"] == REPLICA_SETS.kind else revision["revision"]


def is_involved(obj: Object) -> bool:
    """Returns whether a workload or a revision has the annotation, or still names copies."""
    return has_history(obj) or COPIES in annotations_of(read_template(obj))


def compute_seal(workload: Object, copies: str) -> str:
    """Returns the seal for the template with this value of COPIES. It is not valid for another workload."""
    template = deployment_revisions.normalize_template(read_template(workload))
    annotations = {**annotations_of(template), COPIES: copies, SEAL: ""}
    return compute_hash(
        [objects.uid(workload), {**metadata_of(template), "annotations": annotations}, template["spec"]]
    )


def is_settled(workload: Object) -> bool:
    """Returns whether the template may be rolled out: it is sealed, or it needs and names no copies."""
    annotations = annotations_of(read_template(workload))
    if not has_history(workload):
        return COPIES not in annotations
    return COPIES in annotations and annotations.get(SEAL) == compute_seal(workload, annotations[COPIES])


def hold(workload: Object | None, revisions: Sequence[Object] = ()) -> Object | None:
    """Returns the workload as its own controller must see it, or None if there is nothing to do.

    While the template is not settled, that controller still scales and replaces the pods of the existing revisions. It
    does not report the new generation as observed, so `kubectl rollout status` and `helm --wait` keep waiting.
    `revisions` contain the ControllerRevisions of a StatefulSet or DaemonSet.
    """
    if workload is None or is_settled(workload):
        return workload
    change: dict[str, Any] = {"paused": True}
    if workload["kind"] != DEPLOYMENTS.kind:
        own = [revision for revision in revisions if objects.is_controlled_by(revision, workload)]
        if not own:
            return None
        change = {"template": history.template_of(max(own, key=read_number))}
    held = objects.copy_with(workload, spec={**spec_of(workload), **change})
    held["metadata"]["generation"] = status_of(workload).get("observedGeneration", 0)
    return held


# Sources and copies.


def list_sources(workload: Object) -> dict[Source, bool]:
    """Returns the sources to copy, and for each whether all references to it are optional."""
    sources: dict[Source, bool] = {}
    spec = spec_of(read_template(workload)) if has_history(workload) else {}
    for resource, reference, field in list_config_references(spec):
        source = Source(resource.kind, reference.get(field, ""))
        if not check_dns_subdomain(source.name):  # no object can have another name
            sources[source] = sources.get(source, True) and bool(reference.get("optional"))
    return sources


def read_values(obj: Mapping[str, Any]) -> Object:
    """Returns the fields of a ConfigMap or Secret that pods read."""
    return {field: obj[field] for field in ("data", "binaryData") if obj.get(field)}


def _read_source(copy: Object) -> Source:
    return Source(copy["kind"], annotations_of(copy).get(COPY_OF, ""))


def _is_latest(copy: Object) -> bool:
    return LATEST in annotations_of(copy)


def plan(resource: Resource, workload: Object, observed: Observed, unsettled_s: float) -> Plan:
    """Returns the next steps. `unsettled_s` is the time since the present template was first seen without a seal."""
    sources = list_sources(workload)
    # A missing optional source has an empty copy, so that the pods of this revision never see later values.
    missing = [
        source for source, is_optional in sources.items() if not is_optional and source not in observed.originals
    ]
    present = {source: observed.originals.get(source, {}) for source in sources if source not in missing}
    copies = [copy for copy in observed.copies if objects.is_controlled_by(copy, workload) and not is_deleting(copy)]
    named = read_copies(read_template(workload))
    if is_settled(workload):
        if change := _find_change(named, present, copies):
            done = Emit(workload, "Normal", "ConfigChanged", f"{change}, so the present values are rolled out.")
            return Plan((_annotate_template(resource, workload, {SEAL: None}, done),))
        steps, latest = _update_copies(resource, workload, present, copies, observed.revisions)
        if earlier := [str(source) for source in latest if latest[source] != named.get(source, latest[source])]:
            text = (
                f"The pods use earlier values of {' and '.join(earlier)}. The next change rolls out the present ones."
            )
            steps.append(Emit(workload, "Normal", "ConfigRolledBack", text))
        return Plan(tuple(steps))
    if unsettled_s < SETTLE_S:
        return Plan(requeue_after_s=SETTLE_S - unsettled_s)
    if not has_history(workload):
        return Plan((_annotate_template(resource, workload, {COPIES: None, SEAL: None}),))
    own_revisions = [revision for revision in observed.revisions if objects.is_controlled_by(revision, workload)]
    copied = {source for revision in own_revisions for source in read_copies(read_template(revision))}
    if awaited := [source for source in missing if source in copied]:
        text = f"{awaited[0]} does not exist."
        return Plan((Emit(workload, "Warning", SOURCE_MISSING, text),), requeue_after_s=REPORT_S, is_routine=True)
    steps, latest = _update_copies(resource, workload, present, copies, observed.revisions)
    text = format_copies(latest)
    return Plan((*steps, _annotate_template(resource, workload, {COPIES: text, SEAL: compute_seal(workload, text)})))


def _find_change(named: Mapping[Source, str], present: Mapping[Source, Object], copies: Sequence[Object]) -> str:
    """Returns why a sealed template needs new copies, or an empty string."""
    for source, name in named.items():
        own = [copy for copy in copies if _read_source(copy) == source]
        if name not in map(objects.name, own):
            return f"The copy of {source} was deleted"
        # A source has no latest copy after a rollback from a template that did not use it. That is not a change.
        latest = [read_values(copy) for copy in own if _is_latest(copy)]
        if latest and source in present and read_values(present[source]) not in latest:
            return f"{source} has changed"
    for source, original in present.items():
        if source not in named:
            latest = [read_values(copy) for copy in copies if _read_source(copy) == source and _is_latest(copy)]
            if read_values(original) not in latest:
                return f"{source} has changed" if latest else f"{source} was created"
    return ""


def _update_copies(
    resource: Resource,
    workload: Object,
    present: Mapping[Source, Object],
    copies: Sequence[Object],
    revisions: Sequence[Object],
) -> tuple[list[Step], dict[Source, str]]:
    """Returns the steps that mark a copy of each source's present values, and the names of these copies.

    Equal values get the same copy, and therefore the same revision. The steps first delete the copies that no revision
    names, which leaves room in a quota.
    """
    own_revisions = [revision for revision in revisions if objects.is_controlled_by(revision, workload)]
    in_use = {entry for obj in (workload, *own_revisions) for entry in read_copies(read_template(obj)).items()}
    steps: list[Step] = []
    latest: dict[Source, str] = {}
    for source, original in present.items():
        wanted = (source, read_values(original))
        equal = next((copy for copy in copies if (_read_source(copy), read_values(copy)) == wanted), None)
        if equal is None:
            equal = _build_copy(resource, workload, source, original)
            steps.append(Create(CONFIG_RESOURCES[source.kind], equal, failed=_report_failure(workload, source)))
        elif not _is_latest(equal):
            steps.append(_mark(equal, "true"))
        latest[source] = objects.name(equal)
    deleted_sources = list_sources(workload).keys() - present.keys()
    for copy in copies:
        source, name = _read_source(copy), objects.name(copy)
        if latest.get(source) == name or source in deleted_sources:
            continue
        if (source, name) not in in_use:
            steps.insert(0, Delete(CONFIG_RESOURCES[source.kind], objects.namespace(copy), name, objects.uid(copy)))
        elif _is_latest(copy):
            steps.append(_mark(copy, None))
    return steps, latest


def _build_copy(resource: Resource, workload: Object, source: Source, original: Object) -> Object:
    """Builds a copy with only the values: labels, annotations and the type of a Secret make other programs act.

    A name never gets other values, because kubelets keep immutable objects in their caches.
    """
    version = [objects.uid(workload), source, *(metadata_of(original).get(key) for key in ("uid", "resourceVersion"))]
    metadata = {
        "name": f"{source.name[:NAME_PREFIX_MAX].rstrip('.-')}-{compute_hash(version)}",
        "namespace": objects.namespace(workload),
        "labels": {COPY_FOR: objects.uid(workload)},
        "annotations": {COPY_OF: source.name, LATEST: "true"},
        "ownerReferences": [{**objects.controller_reference(resource, workload), "blockOwnerDeletion": False}],
    }
    return {"apiVersion": "v1", "kind": source.kind, "metadata": metadata, "immutable": True, **read_values(original)}


def _report_failure(workload: Object, source: Source) -> Emit:
    """The event for a Secret lacks the apiserver's error, because the message of a webhook can quote values."""
    hidden = "check the namespace's ResourceQuota. The log of kube-controller-manager contains the error."
    reason = ERROR_TEXT if source.kind == CONFIG_MAPS.kind else hidden
    return Emit(workload, "Warning", COPY_FAILED, f"{source} cannot be copied: {reason}")


def _mark(copy: Object, value: str | None) -> Patch:
    patch = {"metadata": {"uid": objects.uid(copy), "annotations": {LATEST: value}}}
    return Patch(CONFIG_RESOURCES[copy["kind"]], objects.namespace(copy), objects.name(copy), patch)


def _annotate_template(
    resource: Resource, workload: Object, annotations: Mapping[str, str | None], done: Emit | None = None
) -> Patch:
    """The patch needs no resource version: if a user has changed the template meanwhile, the seal does not match."""
    template = {"metadata": {"annotations": dict(annotations)}}
    patch = {"metadata": {"uid": objects.uid(workload)}, "spec": {"template": template}}
    return Patch(resource, objects.namespace(workload), objects.name(workload), patch, done=done)
