"""Adopts and releases the objects of a controller, such as the pods of a ReplicaSet.

A controller owns the objects whose controller reference names it. If an owned object no longer matches the selector,
`claim` releases it: it removes the reference. If an object without a controller matches, `claim` adopts it: it adds the
reference.

Both steps are patches with the object's resourceVersion. If two controllers try to adopt the same object, the second
gets a conflict and plans again. Before an adoption, a live read confirms that the owner still exists. Without it, a
controller with an old cache could give the object to a deleted owner, and the garbage collector would delete the
object.
"""

from collections.abc import Callable, Iterable

from k8sfromscratch.api.objects import Object, controller_of, is_deleting, labels_of
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.selectors.labels import matches
from k8sfromscratch.common.records import record
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import Confirm, Patch, Step


@record
class Claims:
    mine: list[Object]
    """The objects that the controller owns, including those that `steps` adopt."""
    steps: tuple[Step, ...]


def claim(
    owner_resource: Resource,
    owner: Object,
    resource: Resource,
    candidates: Iterable[Object],
    *,
    adoptable: Callable[[Object], bool] = lambda obj: True,
    finalizer: str = "",
) -> Claims:
    """Returns the owner's objects among `candidates`, and the steps that adopt and release objects.

    `candidates` are objects of the kind `resource` in the owner's namespace. An adopted object gets the `finalizer`, a
    released one loses it.
    """
    selector = objects.selector(owner)
    mine: list[Object] = []
    steps: list[Step] = []
    confirmed = False
    for obj in candidates:
        controller = controller_of(obj)
        fits = matches(selector, labels_of(obj))
        if controller is not None:
            if controller["uid"] != objects.uid(owner):
                continue
            if fits:
                mine.append(obj)
            elif not is_deleting(owner):
                kept = [ref for ref in objects.owner_references(obj) if ref["uid"] != objects.uid(owner)]
                steps.append(
                    _owners_patch(resource, obj, kept, [name for name in objects.finalizers(obj) if name != finalizer])
                )
        elif fits and adoptable(obj) and not is_deleting(owner) and not is_deleting(obj):
            if not confirmed:
                steps.append(Confirm(owner_resource, objects.namespace(owner), objects.name(owner), objects.uid(owner)))
                confirmed = True
            references = [*objects.owner_references(obj), objects.controller_reference(owner_resource, owner)]
            finalizers = objects.finalizers(obj)
            added = [finalizer] if finalizer and finalizer not in finalizers else []
            steps.append(_owners_patch(resource, obj, references, [*finalizers, *added]))
            mine.append(obj)
    return Claims(mine, tuple(steps))


def _owners_patch(resource: Resource, obj: Object, references: list[Object], finalizers: list[str]) -> Patch:
    metadata = obj["metadata"]
    changed = {"uid": metadata["uid"], "resourceVersion": metadata["resourceVersion"], "ownerReferences": references}
    if finalizers != objects.finalizers(obj):
        changed["finalizers"] = finalizers
    return Patch(
        resource, objects.namespace(obj), objects.name(obj), {"metadata": changed}, ignore=frozenset({"NotFound"})
    )
