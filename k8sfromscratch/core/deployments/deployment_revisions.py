"""Finds a Deployment's current ReplicaSet, and numbers the others as the rollout history.

The new ReplicaSet is the one whose pod template equals the Deployment's. A rollback copies an old template into the
Deployment. Then an old ReplicaSet becomes the new one and gets the highest revision:

    revision annotation:  a=1  b=2  c=3(new)   -- undo to a -->   b=2  c=3  a=4(new, revision-history "1")
"""

from collections.abc import Sequence
from typing import Any

from k8sfromscratch.api.objects import Object, annotations_of, is_deleting, labels_of, metadata_of, spec_of, status_of
from k8sfromscratch.api.registry import DEPLOYMENTS, REPLICA_SETS
from k8sfromscratch.core import objects
from k8sfromscratch.core.deployments import deployment_sizes as sizing
from k8sfromscratch.core.deployments.hashing import compute_hash
from k8sfromscratch.core.objects import annotated_number
from k8sfromscratch.core.patch.values import copy_object

REVISION = "deployment.kubernetes.io/revision"
REVISION_HISTORY = "deployment.kubernetes.io/revision-history"
TEMPLATE_HASH = "pod-template-hash"
SLA_ACTION = "k8sfromscratch.io/service-sla"
"""The last action of a ServiceSLA on a Deployment, as JSON."""
NAME_CHARS_MAX = 253
REVISION_HISTORY_CHARS_MAX = 2000
"""Maximum length of the annotation with earlier revisions. The oldest ones are dropped. Upstream uses the same value.
"""

_NOT_COPIED = frozenset(
    {
        "kubectl.kubernetes.io/last-applied-configuration",
        REVISION,
        REVISION_HISTORY,
        SLA_ACTION,
        sizing.DESIRED_REPLICAS,
        sizing.MAX_REPLICAS,
        "deprecated.deployment.rollback.to",
    }
)


def normalize_template(template: dict[str, Any]) -> dict[str, Any]:
    """Returns the template without the hash label and without empty metadata, so that equal templates compare
    as equal.
    """
    metadata = {field: value for field, value in metadata_of(template).items() if value}
    labels = {label: value for label, value in (metadata.get("labels") or {}).items() if label != TEMPLATE_HASH}
    metadata.pop("labels", None)
    if labels:
        metadata["labels"] = labels
    return {"metadata": metadata, "spec": spec_of(template)}


def split_new_and_old(deployment: Object, replica_sets: Sequence[Object]) -> tuple[Object | None, list[Object]]:
    """Returns the new ReplicaSet, or None, and all others, oldest first.

    If several have the current template, the oldest is the new one.
    """
    wanted = normalize_template(spec_of(deployment)["template"])
    ordered = objects.sort_by_age(replica_sets)
    new = next(
        (replica_set for replica_set in ordered if normalize_template(spec_of(replica_set)["template"]) == wanted),
        None,
    )
    return new, [replica_set for replica_set in ordered if replica_set is not new]


def revision(replica_set: Object) -> int:
    return annotated_number(replica_set, REVISION) or 0


def next_revision(olds: Sequence[Object]) -> int:
    return max((revision(old) for old in olds), default=0) + 1


def new_set_name(deployment: Object) -> str:
    suffix = f"-{_template_hash(deployment)}"
    return objects.name(deployment)[: NAME_CHARS_MAX - len(suffix)] + suffix


def _template_hash(deployment: Object) -> str:
    return compute_hash(
        normalize_template(spec_of(deployment)["template"]), status_of(deployment).get("collisionCount")
    )


def build_new_set(deployment: Object, olds: Sequence[Object], limit: sizing.Bounds) -> Object:
    """Builds the ReplicaSet for the Deployment's current template, with as many replicas as maxSurge allows."""
    spec = spec_of(deployment)
    label = {TEMPLATE_HASH: _template_hash(deployment)}
    template = copy_object(normalize_template(spec["template"]))
    template["metadata"]["labels"] = {**labels_of(template), **label}
    selector = copy_object(spec.get("selector") or {})
    selector["matchLabels"] = {**(selector.get("matchLabels") or {}), **label}
    metadata = {
        "name": new_set_name(deployment),
        "namespace": objects.namespace(deployment),
        "labels": dict(template["metadata"]["labels"]),
        "annotations": {
            **_copied_annotations(deployment),
            REVISION: str(next_revision(olds)),
            **sizing.size_annotations(limit),
        },
        "ownerReferences": [objects.controller_reference(DEPLOYMENTS, deployment)],
    }
    replicas = sizing.new_set_size(limit, 0, sizing.surge_room(limit, olds), recreate=sizing.is_recreate(deployment))
    set_spec: dict[str, Any] = {"replicas": replicas, "selector": selector, "template": template}
    if spec.get("minReadySeconds"):
        set_spec["minReadySeconds"] = spec["minReadySeconds"]
    return {"apiVersion": REPLICA_SETS.api_version, "kind": REPLICA_SETS.kind, "metadata": metadata, "spec": set_spec}


def _copied_annotations(owner: Object) -> dict[str, str]:
    """Returns the annotations that a Deployment and its ReplicaSets share."""
    return {annotation: value for annotation, value in annotations_of(owner).items() if annotation not in _NOT_COPIED}


def restore_annotations(deployment: Object, replica_set: Object) -> dict[str, str]:
    """Returns the Deployment's annotations after a rollback to the template of a ReplicaSet, whose annotations return
    too.
    """
    kept = {name: value for name, value in annotations_of(deployment).items() if name in _NOT_COPIED}
    return {**kept, **_copied_annotations(replica_set)}


def new_set_annotations(deployment: Object, new: Object, olds: Sequence[Object]) -> dict[str, str]:
    """Returns the annotations for the existing new ReplicaSet: those of the Deployment, and the highest revision."""
    annotations = {**annotations_of(new), **_copied_annotations(deployment)}
    current, wanted = revision(new), next_revision(olds)
    if current < wanted:
        if REVISION in annotations:
            history = [*filter(None, annotations.get(REVISION_HISTORY, "").split(",")), annotations[REVISION]]
            while len(",".join(history)) > REVISION_HISTORY_CHARS_MAX:
                history.pop(0)
            annotations[REVISION_HISTORY] = ",".join(history)
        annotations[REVISION] = str(wanted)
    return annotations


def surplus_sets(deployment: Object, olds: Sequence[Object]) -> list[Object]:
    """Returns the empty old ReplicaSets beyond `revisionHistoryLimit`, lowest revision first."""
    limit = spec_of(deployment).get("revisionHistoryLimit", 10)
    kept = [old for old in olds if not is_deleting(old)]
    candidates = sorted(kept, key=lambda old: (revision(old), objects.created_at(old)))[: max(len(kept) - limit, 0)]
    return [
        old
        for old in candidates
        if sizing.size(old) == 0 and status_of(old).get("replicas", 0) == 0 and sizing.is_observed(old)
    ]
