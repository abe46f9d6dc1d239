"""ControllerRevisions: numbers the pod templates of a DaemonSet or StatefulSet for `kubectl rollout history` and
`undo`.

The data of a revision is a patch that restores its template. The highest number belongs to the current template. A
rollback to an older template gives the existing revision a new number and does not create another object.

Revisions are adopted like pods. So an owner that is deleted with `--cascade=orphan` and created again finds the revision
of its pods, and replaces none of them.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from k8sfromscratch.api.objects import Object, annotations_of, labels_of, spec_of, status_of
from k8sfromscratch.api.registry import CONTROLLER_REVISIONS, STATEFUL_SETS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.common.records import record
from k8sfromscratch.components.controller_manager.decisions.adoption import claim
from k8sfromscratch.core import objects
from k8sfromscratch.core.deployments.hashing import compute_hash
from k8sfromscratch.core.patch.values import copy_object
from k8sfromscratch.core.plan import Create, Delete, Patch, Step

REVISION_HASH = "controller-revision-hash"
"""The label of pods, and of a DaemonSet's revisions."""
STATEFUL_HASH = "controller.kubernetes.io/hash"
"""The label of a StatefulSet's revisions."""


@record
class History:
    update: Object
    """The revision of the current template: an existing one, or the one that `steps` creates."""
    others: list[Object]
    """All other revisions, lowest number first."""
    steps: tuple[Step, ...]
    collided: bool = False
    """True if the revision of another template has the name of the new revision. The caller then increases
    `collisionCount` and plans again.
    """


def revision_hash(revision: Object) -> str:
    return labels_of(revision).get(REVISION_HASH) or labels_of(revision).get(STATEFUL_HASH, "")


def template_patch(owner: Object) -> dict[str, Any]:
    template = copy_object(spec_of(owner).get("template") or {})
    return {"spec": {"template": {**template, "$patch": "replace"}}}


def template_of(revision: Object) -> dict[str, Any]:
    template: dict[str, Any] = copy_object(revision["data"]["spec"]["template"])
    template.pop("$patch", None)
    return template


def build_history(
    resource: Resource,
    owner: Object,
    candidates: Sequence[Object],
    namesakes: Mapping[str, Object],
    pods: Sequence[Object],
) -> History:
    """Returns the owner's revision history.

    `candidates` are ControllerRevisions that the owner controls or that have no controller. `namesakes` are all
    ControllerRevisions in its namespace, by name. `pods` are the owner's pods.
    """
    data = template_patch(owner)
    claimed = claim(resource, owner, CONTROLLER_REVISIONS, candidates)
    ordered = sorted(claimed.mine, key=lambda revision: (revision["revision"], objects.created_at(revision)))
    present = _select_in_use([revision for revision in ordered if revision.get("data") == data], owner, pods)
    others = [revision for revision in ordered if revision is not present]
    number = max((revision["revision"] for revision in others), default=0) + 1
    if present is not None:
        if present["revision"] >= number:
            return History(present, others, claimed.steps)
        renumber = {"metadata": {"uid": objects.uid(present)}, "revision": number}
        step = Patch(CONTROLLER_REVISIONS, objects.namespace(present), objects.name(present), renumber)
        return History({**present, "revision": number}, others, (*claimed.steps, step))
    digest = compute_hash(data, status_of(owner).get("collisionCount"))
    name = f"{objects.name(owner)}-{digest}"
    namesake = namesakes.get(name)
    if namesake is not None and namesake.get("data") == data:
        # Not a collision. For example, the cache still shows the reference to an earlier owner of the same name.
        return History(namesake, others, claimed.steps)
    metadata = {
        "name": name,
        "namespace": objects.namespace(owner),
        "labels": {
            **labels_of(spec_of(owner)["template"]),
            (STATEFUL_HASH if resource == STATEFUL_SETS else REVISION_HASH): digest,
        },
        "annotations": dict(annotations_of(owner)),
        "ownerReferences": [objects.controller_reference(resource, owner)],
    }
    new_revision = {
        "apiVersion": CONTROLLER_REVISIONS.api_version,
        "kind": "ControllerRevision",
        "metadata": metadata,
        "data": data,
        "revision": number,
    }
    steps = (*claimed.steps, Create(CONTROLLER_REVISIONS, new_revision))
    return History(new_revision, others, steps, collided=namesake is not None)


def _select_in_use(equal: Sequence[Object], owner: Object, pods: Sequence[Object]) -> Object | None:
    """Selects one of several revisions with the same template, sorted by number, so that no pod is replaced for nothing.

    Prefers a revision that pods use, then one that needs no adoption, then the highest number.
    """
    in_use = {revision_hash(pod) for pod in pods} if len(equal) > 1 else set()

    def rank(revision: Object) -> tuple[bool, bool]:
        # The pods of a StatefulSet have the name of the revision in their label, those of a DaemonSet only the hash.
        is_in_use = objects.name(revision) in in_use or revision_hash(revision) in in_use
        return is_in_use, objects.is_controlled_by(revision, owner)

    return max(reversed(equal), key=rank, default=None)


def delete_surplus(owner: Object, unused: Sequence[Object], *, counted: int) -> tuple[Step, ...]:
    """Deletes the first `unused` revisions until `counted` is within `revisionHistoryLimit`. A negative limit keeps all.

    A DaemonSet counts all its old revisions, a StatefulSet only the unused ones.
    """
    limit = spec_of(owner).get("revisionHistoryLimit", 10)
    doomed = unused[: max(counted - limit, 0)] if limit >= 0 else []
    return tuple(
        Delete(CONTROLLER_REVISIONS, objects.namespace(revision), objects.name(revision), objects.uid(revision))
        for revision in doomed
    )
