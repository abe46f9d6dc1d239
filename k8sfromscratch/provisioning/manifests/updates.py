"""Brings the objects of files to their manifests, with `machine_tool.apply`.

An object whose immutable field changes is deleted and created again. That needs the user's consent, which `steps` checks.
It is refused for an object that holds data.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from k8sfromscratch.api.objects import is_deleting
from k8sfromscratch.machine_tool import apply
from k8sfromscratch.machine_tool.api import Api, Object
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.manifests.decisions import replacement
from k8sfromscratch.provisioning.manifests.decisions.applied import is_applied
from k8sfromscratch.provisioning.manifests.objects import MANAGER, refer_to
from k8sfromscratch.provisioning.manifests.removal import Removal

REMOVAL_S = 300
FIELDS_MAX = 5
"""A line of the plan names this many fields."""


@dataclass(frozen=True)
class Update:
    """`action` is `create`, `update` or `replace`. `taken` are fields that must leave although we do not own them."""

    action: str
    reason: str = ""
    taken: Sequence[apply.FieldPath] = ()
    is_refused: bool = False
    """Only a new object could follow the manifest, but the live one holds data."""


def compare(api: Api, manifest: Object, read: Callable[[Object], Object | None] | None = None) -> Update | None:
    """Returns the way to a manifest, or None if the object is as wanted. Changes nothing.

    `read` replaces the first request for the live object.
    """
    readers = [read] if read else []
    return apply.retry_conflicts(lambda: _compare(api, manifest, (readers.pop() if readers else api.get)(manifest)))


def _compare(api: Api, manifest: Object, live: Object | None) -> Update | None:
    if live is None or is_deleting(live):
        return Update("create")
    try:
        is_same = is_applied(manifest, live, MANAGER)
        difference = apply.Difference() if is_same else apply.compare(api, manifest, MANAGER, live)
    except ApiFailure as error:
        if error.code == 409:
            raise
        return Update("update")  # an earlier entry may remove the cause; otherwise the deployment reports it
    if difference.is_immutable:
        reason = f"{_join(difference.fields)} cannot change"
        if obstacle := _find_data(api, manifest, live):
            return Update("update", f"{reason}, and the object is not replaced: {obstacle}", is_refused=True)
        return Update("replace", reason)
    keys = replacement.list_earlier_keys(manifest, live, MANAGER)
    taken = [path for path in difference.obstacles if not _has_field(manifest, path)]
    if fields := [*difference.fields, *(f"data.{key}" for key in keys)]:
        return Update("update", _join(fields), [*taken, *(("f:data", f"f:{key}") for key in keys)])
    return None


def _has_field(value: object, path: apply.FieldPath) -> bool:
    return not path or (isinstance(value, dict) and path[0][2:] in value and _has_field(value[path[0][2:]], path[1:]))


def _join(paths: Sequence[str]) -> str:
    rest = len(paths) - FIELDS_MAX
    return ", ".join(paths[:FIELDS_MAX]) + (f" and {rest} more" if rest > 0 else "")


def _find_data(api: Api, manifest: Object, live: Object) -> str | None:
    """Returns why the live object must not be deleted, or None."""
    removal = Removal(api, (), ())
    if reason := removal.find_reason_to_stay(live):
        return reason
    if not replacement.is_disposable(live) or (live["kind"] == "Pod" and removal.owns_claims(refer_to(api, live))):
        return "data could be deleted with it"
    keys = replacement.list_unique_keys(manifest, live, MANAGER)
    return f"only the cluster has the values of {_join(keys)}" if keys else None


def write(api: Api, manifest: Object, *, may_replace: bool) -> Object | None:
    """Returns the result of `apply.apply`. Raises ApiFailure and CommandFailed.

    Compares the object again, because the earlier objects of its entry can change the apiserver's verdict.
    """
    live = api.get(manifest)
    update = _compare(api, manifest, live) or Update("update")
    if update.is_refused:
        advice = "Revert the change, use another name, or save the data and delete the object with kubectl"
        raise CommandFailed(f"{refer_to(api, manifest)}: {update.reason}. {advice}", code=Code.MANIFEST_IMMUTABLE)
    if update.action == "replace" and may_replace:
        delete(api, manifest)
    elif live:
        apply.take_fields(api, live, MANAGER, update.taken)
    return apply.apply(api, manifest, MANAGER)


def delete(api: Api, manifest: Object) -> None:
    """Deletes an object without its claims, and waits until it is gone. Raises ApiFailure and CommandFailed."""
    if live := api.get(manifest):
        Removal(api, (), ()).release_claims([live])
        # The operator that handles the object's finalizers may be the next to be deleted.
        if not apply.delete(api, live, REMOVAL_S):
            problem = f"{refer_to(api, live)} still exists: check its finalizers, then deploy again"
            raise CommandFailed(f"after {REMOVAL_S} s, {problem}", code=Code.MANIFEST_TIMEOUT)
