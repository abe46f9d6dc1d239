"""ControllerRevisions: numbers the pod templates of a DaemonSet or StatefulSet for `kubectl rollout history` and
`undo`.

The data of a revision is a patch that restores its template. The highest number belongs to the current template. A
rollback to an older template gives the existing revision a new number and does not create another object.
"""

from collections.abc import Collection, Sequence
from typing import Any

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.records import record
from k8sfromscratch.api.registry import CONTROLLER_REVISIONS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.core.patch.values import copy_object
from k8sfromscratch.core.reconcile import objects
from k8sfromscratch.core.reconcile.hashing import compute_hash
from k8sfromscratch.core.reconcile.plan import Create, Delete, Patch, Step

REVISION_HASH = "controller-revision-hash"


@record
class History:
    update: Object
    """The revision of the current template: an existing one, or the one that `steps` creates."""
    others: list[Object]
    """All other revisions, lowest number first."""
    steps: tuple[Step, ...]
    collided: bool = False
    """True if another object has the name of the new revision. The caller then increases `collisionCount` and plans
    again.
    """


def revision_hash(revision: Object) -> str:
    return objects.labels(revision).get(REVISION_HASH, "")


def template_patch(owner: Object) -> dict[str, Any]:
    template = copy_object(objects.spec(owner).get("template") or {})
    return {"spec": {"template": {**template, "$patch": "replace"}}}


def template_of(revision: Object) -> dict[str, Any]:
    template: dict[str, Any] = copy_object(revision["data"]["spec"]["template"])
    template.pop("$patch", None)
    return template


def build_history(
    resource: Resource, owner: Object, revisions: Sequence[Object], namesakes: Collection[str]
) -> History:
    """Returns the owner's revision history.

    `revisions` are the owner's ControllerRevisions. `namesakes` are the names of all ControllerRevisions in its
    namespace.
    """
    data = template_patch(owner)
    ordered = sorted(revisions, key=lambda revision: (revision["revision"], objects.created_at(revision)))
    present = next((revision for revision in reversed(ordered) if revision["data"] == data), None)
    number = max((revision["revision"] for revision in ordered if revision is not present), default=0) + 1
    others = [revision for revision in ordered if revision is not present]
    if present is not None:
        if present["revision"] >= number:
            return History(present, others, ())
        renumber = {"metadata": {"uid": objects.uid(present)}, "revision": number}
        step = Patch(CONTROLLER_REVISIONS, objects.namespace(present), objects.name(present), renumber)
        return History({**present, "revision": number}, others, (step,))
    digest = compute_hash(data, objects.status(owner).get("collisionCount"))
    name = f"{objects.name(owner)}-{digest}"
    metadata = {
        "name": name,
        "namespace": objects.namespace(owner),
        "labels": {
            **((objects.spec(owner)["template"].get("metadata") or {}).get("labels") or {}),
            REVISION_HASH: digest,
        },
        "annotations": {
            k: v
            for k, v in objects.annotations(owner).items()
            if k != "kubectl.kubernetes.io/last-applied-configuration"
        },
        "ownerReferences": [objects.controller_reference(resource, owner)],
    }
    new_revision = {
        "apiVersion": CONTROLLER_REVISIONS.api_version,
        "kind": "ControllerRevision",
        "metadata": metadata,
        "data": data,
        "revision": number,
    }
    return History(new_revision, others, (Create(CONTROLLER_REVISIONS, new_revision),), collided=name in namesakes)


def delete_surplus(owner: Object, others: Sequence[Object], in_use: Collection[str]) -> tuple[Step, ...]:
    """Deletes the lowest revisions beyond `revisionHistoryLimit` that no pod uses. A negative limit keeps all."""
    limit = objects.spec(owner).get("revisionHistoryLimit", 10)
    unused = [revision for revision in others if revision_hash(revision) not in in_use]
    doomed = unused[: max(len(unused) - limit, 0)] if limit >= 0 else []
    return tuple(
        Delete(CONTROLLER_REVISIONS, objects.namespace(revision), objects.name(revision), objects.uid(revision))
        for revision in doomed
    )
