"""Decides whether a DELETE removes an object immediately, or marks it and waits.

    pods                    marked with a grace period. The kubelet stops the containers, then deletes the pod with grace
                            period 0.
                            That also marks the pod before it is removed, so watchers receive MODIFIED and DELETED.
    metadata.finalizers     marked. The update that removes the last finalizer removes the object.
    namespaces              the same, also for spec.finalizers
    custom resources        their definition gets a finalizer until all of its objects are deleted
    propagationPolicy       Foreground and Orphan add a finalizer, which the garbage collector removes. The default is
                            Background, and Orphan for Jobs and ReplicationControllers.

Source: registry/rest/delete.go, registry/generic/registry/store.go.
"""

from datetime import datetime, timedelta

from k8sfromscratch.api.conditions import conditions_of, with_condition
from k8sfromscratch.api.errors import Cause, invalid_options
from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.times import format_time
from k8sfromscratch.common.records import record
from k8sfromscratch.components.apiserver.decisions import names
from k8sfromscratch.components.apiserver.decisions.condition_types import TERMINATING

ORPHAN, FOREGROUND = "orphan", "foregroundDeletion"
CUSTOM_CLEANUP = "customresourcecleanup.apiextensions.k8s.io"
_POLICIES = {"": None, "Background": None, "Orphan": ORPHAN, "Foreground": FOREGROUND}

_LAST_FINALIZERS = 8
"""More than real objects have. Without a limit, one object would allow thousands of writes that count as a deletion."""

_ORPHANING = frozenset({"jobs.batch", "replicationcontrollers"})
"""Resources that keep their dependents by default, for old clients. kubectl requests the policy Background."""


@record
class DeleteOptions:
    grace_period_s: int | None = None
    propagation_policy: str = ""
    uid: str | None = None
    resource_version: str | None = None

    def __post_init__(self) -> None:
        if self.propagation_policy not in _POLICIES:
            shown = (
                f'Unsupported value: "{self.propagation_policy}": supported values: "Foreground", "Background",'
                ' "Orphan", "nil"'
            )
            raise invalid_options("DeleteOptions", Cause("FieldValueNotSupported", shown, "propagationPolicy"))


def prepare_deletion(resource: Resource, obj: Object, options: DeleteOptions, now: datetime) -> bool:
    """Updates the deletion fields of `obj`. Returns whether the object must be removed without a write before.

    Otherwise the caller stores the object, and then removes it if `is_removable`.
    """
    metadata = obj["metadata"]
    is_marked = "deletionTimestamp" in metadata
    if is_marked and metadata.get("deletionGracePeriodSeconds"):
        if _shorten(metadata, options.grace_period_s, now):
            _set_finalizers(resource, metadata, options)
        return False
    _set_finalizers(resource, metadata, options)
    if not is_marked and resource.group_resource == "pods":
        _mark(metadata, now, _find_grace_period_s(obj, options))
        return False
    if resource.group_resource == "customresourcedefinitions.apiextensions.k8s.io" and not is_marked:
        _begin_cleanup(obj, now)
    if not metadata.get("finalizers") and not _has_spec_finalizers(resource, obj):
        return True
    if not is_marked:
        _mark(metadata, now, 0)
        if resource.group_resource == "namespaces":
            del metadata["deletionGracePeriodSeconds"]
            obj.setdefault("status", {})["phase"] = "Terminating"
    return False


def _shorten(metadata: Object, grace_s: int | None, now: datetime) -> bool:
    """Shortens the grace period of a marked pod. Returns false if `grace_s` is absent or not shorter.

    The deadline counts from the first DELETE, but is never in the past.
    """
    present_s = metadata["deletionGracePeriodSeconds"]
    if grace_s is None or (grace_s := 1 if grace_s < 0 else grace_s) >= present_s:
        return False
    deadline = datetime.fromisoformat(metadata["deletionTimestamp"]) - timedelta(seconds=present_s - grace_s)
    metadata["deletionTimestamp"] = format_time(max(now, deadline))
    metadata["deletionGracePeriodSeconds"] = grace_s
    return True


def is_removable(resource: Resource, obj: Object) -> bool:
    """Returns whether an update has removed the last reason to keep a marked object."""
    metadata = obj["metadata"]
    if "deletionTimestamp" not in metadata or metadata.get("finalizers") or _has_spec_finalizers(resource, obj):
        return False
    return not metadata.get("deletionGracePeriodSeconds")


def is_finalizing(obj: Object, old: Object) -> bool:
    """Returns whether an update removes one of the last finalizers of a marked object."""
    before = old["metadata"].get("finalizers") or ()
    after = obj["metadata"].get("finalizers") or ()
    return "deletionTimestamp" in old["metadata"] and len(after) < len(before) <= _LAST_FINALIZERS


def _begin_cleanup(definition: Object, now: datetime) -> None:
    """Marks a CustomResourceDefinition as terminating.

    From now on the apiserver creates no objects of it, and `components.apiserver.custom.controller` deletes the
    existing ones.
    """
    finalizers = definition["metadata"].setdefault("finalizers", [])
    if CUSTOM_CLEANUP not in finalizers:
        finalizers.append(CUSTOM_CLEANUP)
    message = "CustomResourceDefinition marked for deletion; CustomResource deletion will begin soon"
    terminating = names.build_condition(TERMINATING, True, "InstanceDeletionPending", message)
    status = definition.setdefault("status", {})
    status["conditions"] = with_condition(
        conditions_of(definition), {"lastTransitionTime": format_time(now), **terminating}
    )


def _find_grace_period_s(pod: Object, options: DeleteOptions) -> int:
    spec = spec_of(pod)
    # No kubelet runs the pod, or all of its containers have ended.
    if not spec.get("nodeName") or is_terminal(pod):
        return 0
    grace_s = options.grace_period_s
    if grace_s is None:
        grace_s = spec.get("terminationGracePeriodSeconds", 30)
    return max(grace_s, 1) if grace_s < 0 else grace_s


def _set_finalizers(resource: Resource, metadata: Object, options: DeleteOptions) -> None:
    policy = options.propagation_policy
    if not policy:
        # A finalizer in the object has precedence over the default.
        has_finalizer = not {ORPHAN, FOREGROUND}.isdisjoint(metadata.get("finalizers") or ())
        if has_finalizer or resource.group_resource not in _ORPHANING:
            return
        policy = "Orphan"
    wanted = _POLICIES[policy]
    finalizers = [
        name for name in metadata.get("finalizers") or [] if name == wanted or name not in (ORPHAN, FOREGROUND)
    ]
    if wanted is not None and wanted not in finalizers:
        finalizers.append(wanted)
    if finalizers:
        metadata["finalizers"] = finalizers
    else:
        metadata.pop("finalizers", None)


def _mark(metadata: Object, now: datetime, grace_s: int) -> None:
    metadata["deletionTimestamp"] = format_time(now + timedelta(seconds=grace_s))
    metadata["deletionGracePeriodSeconds"] = grace_s
    # Operators that compare generations notice the deletion by the new generation.
    if metadata.get("generation"):
        metadata["generation"] += 1


def _has_spec_finalizers(resource: Resource, obj: Object) -> bool:
    return resource.group_resource == "namespaces" and bool(spec_of(obj).get("finalizers"))
