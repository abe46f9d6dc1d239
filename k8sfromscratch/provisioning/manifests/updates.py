"""Brings one live object to its manifest, so that it equals a new one. Dry runs of the apiserver choose the way.

    way                       if
    server-side apply         its result has no stale defaults (`decisions.fields`)
    update, then the apply    the apply would leave such fields, or fields of other clients contradict the manifest
    delete, then the apply    the apiserver rejects the update, but would create the object: a field is immutable

The last way needs the user's consent, which `steps` checks. It is refused for an object that holds data.
"""

import time
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from typing import TypeVar

from k8sfromscratch.api.objects import is_deleting, labels_of
from k8sfromscratch.machine_tool.api import Api, Object
from k8sfromscratch.machine_tool.drift import list_differences
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.manifests import secret_keys
from k8sfromscratch.provisioning.manifests.decisions import fields, replacement, services
from k8sfromscratch.provisioning.manifests.decisions.fields import Transition
from k8sfromscratch.provisioning.manifests.objects import (
    MANAGER,
    apply_object,
    fit_to_scope,
    refer_to,
    select_content,
    write_object,
)
from k8sfromscratch.provisioning.manifests.removal import Removal

T = TypeVar("T")

POLL_S = 0.25
REMOVAL_S = 300
CONFLICTS_MAX = 10
"""Controllers write the status of a workload several times during a rollout."""
FIELDS_MAX = 5
"""A line of the plan names this many fields."""


@dataclass(frozen=True)
class Update:
    """`action` is `create`, `update` or `replace`. `body` is the update that must precede the apply."""

    action: str
    reason: str = ""
    body: Object | None = None
    is_beyond_helm: bool = False
    """Helm's patch cannot have the result of `body`."""
    is_refused: bool = False
    """Only a new object could follow the manifest, but the live one holds data."""


def retry_conflicts(attempt: Callable[[], T]) -> T:
    """Calls `attempt` again if another client has written the object since `attempt` has read it."""
    for _ in range(CONFLICTS_MAX):
        try:
            return attempt()
        except ApiFailure as error:
            if error.code != 409:
                raise
    return attempt()


def read_live(api: Api, manifest: Object) -> Object | None:
    live = api.get(manifest)
    return None if live is None or is_deleting(live) else live


def compare(api: Api, manifest: Object, hand_over: Callable[[Object], Object] | None = None) -> Update | None:
    """Returns the way to a manifest of a file, or None if the object is as wanted. Changes nothing.

    `hand_over` returns the live object with the owners that it gets when it moves out of a chart.
    """
    return retry_conflicts(lambda: _compare(api, manifest, hand_over))


def _compare(api: Api, manifest: Object, hand_over: Callable[[Object], Object] | None) -> Update | None:
    live = read_live(api, manifest)
    if live is None:
        return Update("create")
    live = hand_over(live) if hand_over else live
    leaving = secret_keys.list_leaving_keys(manifest, live, MANAGER) if secret_keys.is_secret(manifest) else []
    try:
        result = apply_object(api, manifest, is_dry=True)
    except ApiFailure as error:
        if not _is_invalid(error):
            return Update("update")  # an earlier entry may remove the cause; otherwise the deployment reports it
        result = None
    update = _describe_update(live, result) if result else Update("update")
    is_interrupted = any(_is_update_by(entry, MANAGER) for entry in fields.list_entries(live))
    needs_update = result is None or hand_over is not None or is_interrupted or bool(leaving and live.get("immutable"))
    if needs_update or update or fields.read_owned(result or live, MANAGER) != fields.read_owned(live, MANAGER):
        transition = Transition(live, fields.read_applied(live, MANAGER), fit_to_scope(api, manifest), [MANAGER])
        if needs_update or _outlasts_apply(transition):
            update = judge(api, transition, lambda: manifest)
    if leaving and (update is None or (update.action == "update" and not update.is_refused)):
        return Update("update", secret_keys.describe_removal(leaving), update.body if update else None)
    return update


def _outlasts_apply(transition: Transition) -> bool:
    """Returns whether a server-side apply would leave something of the previous manifest."""
    body = transition.predict()
    return (
        bool(transition.stale_defaults)
        or services.needs_address(transition.previous, transition.manifest)
        or services.release_allocations(body, transition.previous, transition.manifest) != body
    )


def judge(api: Api, transition: Transition, read_installation: Callable[[], Object]) -> Update | None:
    """Returns the result of a dry run of the predicted update. Raises ApiFailure for a conflict.

    `read_installation` returns the manifest that a new cluster would get.
    """
    live = transition.live
    manifest = transition.manifest
    if services.needs_address(transition.previous, manifest):
        return _judge_replacement(api, transition, ["spec.clusterIP"], read_installation)
    predicted = transition.predict()
    body = services.release_allocations(predicted, transition.previous, manifest)
    result = _try_update(api, body)
    if isinstance(result, ApiFailure) and _is_invalid(result):
        rejected = result.fields
        if fields.find_schema(manifest):
            body = fields.remove_rejected(body, manifest, rejected)
            result = _try_update(api, body)
        if isinstance(result, ApiFailure):
            return _judge_replacement(api, transition, rejected, read_installation)
    if isinstance(result, ApiFailure) or result is None:
        return Update("update")
    update = _describe_update(live, result)
    return update and Update("update", update.reason, body, is_beyond_helm=body != predicted)


def _try_update(api: Api, body: Object) -> Object | ApiFailure | None:
    try:
        result: Object | None = api.request("PUT", f"{api.locate(body)}?fieldValidation=Strict&dryRun=All", body)
    except ApiFailure as error:
        if error.code == 409:
            raise
        return error
    return result


def _is_invalid(error: ApiFailure) -> bool:
    """A replacement must not evade a policy or a webhook, and does not get the node port of another Service."""
    has_other_cause = " denied " in error.reason or "already allocated" in error.reason
    return error.code == 422 and bool(error.fields) and not has_other_cause


def _describe_update(live: Object, result: Object) -> Update | None:
    changed = list_differences(select_content(live), select_content(result))
    return Update("update", _join(changed)) if changed else None


def _join(paths: Sequence[str]) -> str:
    distinct = list(dict.fromkeys(paths))
    rest = len(distinct) - FIELDS_MAX
    return ", ".join(distinct[:FIELDS_MAX]) + (f" and {rest} more" if rest > 0 else "")


def _judge_replacement(
    api: Api, transition: Transition, rejected: Sequence[str], read_installation: Callable[[], Object]
) -> Update:
    if not _is_creatable(api, services.omit_held(transition.manifest, transition.live)):
        return Update("update")  # the manifest is invalid, and the write reports why
    reason = f"{_join(rejected)} cannot change"
    if obstacle := _find_data(api, transition, read_installation):
        return Update("update", f"{reason}, and the object is not replaced: {obstacle}", is_refused=True)
    return Update("replace", reason)


def _is_creatable(api: Api, manifest: Object) -> bool:
    """The apiserver compares the name only after validation and admission have accepted the object.

    A taken node port or address is no obstacle yet, because `moves` may release it. `make_room` checks it.
    """
    try:
        api.request("POST", f"{api.collection(manifest)}?fieldValidation=Strict&dryRun=All", manifest)
    except ApiFailure as error:
        return error.code == 409 or "already allocated" in error.reason
    return False


def _find_data(api: Api, transition: Transition, read_installation: Callable[[], Object]) -> str | None:
    """Returns why the live object must not be deleted, or None."""
    live = transition.live
    removal = Removal(api, (), ())
    if reason := removal.find_reason_to_stay(live):
        return reason
    if not replacement.is_disposable(live) or (live["kind"] == "Pod" and removal.owns_claims(refer_to(api, live))):
        return "data could be deleted with it"
    if replacement.has_keys(live):
        keys = replacement.list_unique_keys(live, transition.previous, transition.manifest, read_installation())
        return f"only the cluster has the values of {_join(keys)}" if keys else None
    return None


def build_refusal(subject: object, update: Update) -> CommandFailed:
    advice = "Take the change back, use another name, or save the data and delete the object with kubectl"
    return CommandFailed(f"{subject}: {update.reason}. {advice}", code=Code.MANIFEST_IMMUTABLE)


def write(
    api: Api, manifest: Object, body: Object | None, manager: str = MANAGER, former: Collection[str] = ()
) -> Object | None:
    """Sends the update in `body`, applies the manifest, and returns the result of `write_object`. Raises ApiFailure.

    Afterwards, neither the update nor the managers in `former` own a field, so that a later apply can remove each.
    """
    if body:
        api.request("PUT", f"{api.locate(body)}?fieldManager={manager}", body)
    written = write_object(api, manifest) if manager == MANAGER else apply_object(api, manifest, manager=manager)

    def list_remaining(live: Object) -> list[Object]:
        entries = fields.list_entries(live)
        return [entry for entry in entries if entry.get("manager") not in former and not _is_update_by(entry, manager)]

    if written and list_remaining(written) != fields.list_entries(written):
        # The apiserver would ignore an empty list.
        set_owners(api, manifest, lambda live: list_remaining(live) or [{}])
    return written


def _is_update_by(entry: Object, manager: str) -> bool:
    return (entry.get("manager"), entry["operation"]) == (manager, "Update")


def set_owners(api: Api, manifest: Object, list_owners: Callable[[Object], list[Object]]) -> None:
    """Replaces the managedFields of an object, if it exists. Its content stays. Raises ApiFailure."""

    def patch() -> None:
        if live := api.get(manifest):
            metadata = {"resourceVersion": live["metadata"]["resourceVersion"], "managedFields": list_owners(live)}
            api.request("PATCH", str(api.locate(live)), {"metadata": metadata})

    retry_conflicts(patch)


def make_room(api: Api, manifest: Object) -> None:
    """Deletes the object that the manifest replaces. Raises ApiFailure if a Service would not get what it requests."""
    live = api.get(manifest)
    if live and services.is_service(manifest):
        # Our apiserver allocates only for a name that is free.
        metadata = {"generateName": "replacement-", "labels": labels_of(manifest)}
        trial = services.omit_held(manifest, live) | {"metadata": metadata}
        api.request("POST", f"{api.collection(manifest)}?dryRun=All", trial)
    delete(api, manifest)


def delete(api: Api, manifest: Object) -> None:
    """Deletes an object without its claims, and waits until it is gone. Raises ApiFailure and CommandFailed."""
    if live := api.get(manifest):
        Removal(api, (), ()).release_claims([live])
        api.request("DELETE", f"{api.locate(live)}?propagationPolicy=Background")
        # The operator that handles the object's finalizers may be the next to be deleted.
        problem = f"{refer_to(api, live)} still exists: check its finalizers, then deploy again"
        wait_until(lambda: api.get(manifest) is None, REMOVAL_S, problem)


def wait_until(holds: Callable[[], object], timeout_s: float, problem: str) -> None:
    limit_s = time.monotonic() + timeout_s
    while not holds():
        if time.monotonic() > limit_s:
            raise CommandFailed(f"after {timeout_s:g} s, {problem}", code=Code.MANIFEST_TIMEOUT)
        time.sleep(POLL_S)
