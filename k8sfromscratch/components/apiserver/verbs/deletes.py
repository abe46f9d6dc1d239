"""DELETE of one object or of a collection."""

import asyncio
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any

from k8sfromscratch.api import errors
from k8sfromscratch.api.conditions import Condition, conditions_of, with_condition
from k8sfromscratch.api.objects import Object, is_deleting, status_of
from k8sfromscratch.api.registry import JOBS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.subresource_kinds import RETURNS_DELETED
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.components.apiserver.admission.phases import Admission, build_options
from k8sfromscratch.components.apiserver.decisions import deletion
from k8sfromscratch.components.apiserver.decisions.deletion import DeleteOptions
from k8sfromscratch.components.apiserver.requests import responses
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.requests.negotiation import decode_body
from k8sfromscratch.components.apiserver.requests.selection import parse_selection
from k8sfromscratch.components.apiserver.services.allocation import Allocations
from k8sfromscratch.components.apiserver.store.feed import Feed
from k8sfromscratch.components.apiserver.store.objects import Delete, Outcome, Write
from k8sfromscratch.components.apiserver.store.snapshot import Snapshot
from k8sfromscratch.components.apiserver.store.space import StoreFull
from k8sfromscratch.components.apiserver.verbs.reads import Reads, list_from_cache, parse_integer
from k8sfromscratch.core.admission.types import AdmissionRequest

COLLECTION_WORKERS = 16
"""The number of objects of a collection that are deleted at the same time. More would delay other writes."""

_ORPHANED_PODS = (
    "child pods are preserved by default when jobs are deleted; set propagationPolicy=Background to remove them or set"
    " propagationPolicy=Orphan to suppress this warning"
)


class Deletes:
    def __init__(
        self,
        feed: Feed,
        admission: Admission,
        allocations: Allocations,
        reads: Reads,
        env: Env,
        workers: int = COLLECTION_WORKERS,
    ) -> None:
        self._feed = feed
        self._admission = admission
        self._allocations = allocations
        self._reads = reads
        self._env = env
        self._workers = workers

    async def delete(self, call: Call) -> Response:
        options = await call.run(parse_options, call.request)
        _warn(call, options)
        outcome = await self.delete_object(call, call.key, options)
        if not outcome.deleted:
            # The object has only a deletionTimestamp. Upstream returns 202 only to clients that use orphanDependents.
            return await self._reads.respond(call, outcome.entry)
        if call.served.resource.group_resource in RETURNS_DELETED:
            return await self._reads.respond(call, outcome.entry)
        resource = call.served.resource
        details: Object = {"name": call.info.name}
        if resource.group:
            details["group"] = resource.group
        details |= {"kind": resource.plural, "uid": (await call.run(outcome.entry.decode))["metadata"]["uid"]}
        return responses.from_object(responses.build_success_status(details), call.output)

    async def delete_object(
        self, call: Call, key: str, options: DeleteOptions, condition: Condition | None = None
    ) -> Outcome:
        """Deletes an object. Raises NotFound, Conflict if a precondition fails, or the error of admission.

        A pod takes up to three writes, and watchers receive each: `condition`, which explains the deletion in its status;
        the deletionTimestamp; the removal, if no grace period or finalizer keeps the pod. A full store accepts
        only the removal.
        """
        try:
            return await self._delete_in_steps(call, key, options, condition, is_store_full=False)
        except StoreFull:
            return await self._delete_in_steps(call, key, options, None, is_store_full=True)

    async def _delete_in_steps(
        self, call: Call, key: str, options: DeleteOptions, condition: Condition | None, *, is_store_full: bool
    ) -> Outcome:
        served, resource = call.served, call.served.resource
        namespace, _, name = key.rpartition("/")
        if call.dry_run:
            condition = None
        is_removable = False

        async def mark(old: Object | None) -> Write | Delete:
            nonlocal is_removable
            old = _check_preconditions(resource, name, old, options)
            stored = {**old, "metadata": dict(old["metadata"])}
            if deletion.prepare_deletion(served.stored, old, options, self._env.clock.now()):
                return self._allocations.for_delete(served.stored, stored)
            is_removable = deletion.is_removable(served.stored, old)
            if is_removable and is_store_full:
                return self._allocations.for_delete(served.stored, old)
            # A client can shorten the grace period or change the policy any number of times. These are ordinary writes.
            return Write(old, size_bytes=call.work_bytes, is_deletion=is_removable or not is_deleting(stored))

        async def admit(old: Object | None) -> Write | Delete:
            old = _check_preconditions(resource, name, old, options)
            request = AdmissionRequest(
                "DELETE",
                served.stored,
                "",
                namespace,
                name,
                call.user,
                None,
                old,
                call.dry_run,
                call.warnings,
                call.audit_annotations,
            )
            request.requested = resource
            request.options = partial(_build_review_options, call, options)
            await self._admission.mutate(request)
            await self._admission.validate(request)
            if condition is None:
                return await mark(old)
            old["status"] = {**status_of(old), "conditions": with_condition(conditions_of(old), condition)}
            return Write(old, size_bytes=call.work_bytes, is_deletion=not is_deleting(old))

        outcome = await call.objects.update(key, admit, dry_run=call.dry_run)
        if condition is not None:
            written = outcome.entry.decode()["metadata"]
            version = options.resource_version and written["resourceVersion"]
            options = replace(options, uid=written["uid"], resource_version=version)
            outcome = await call.objects.update(key, mark)
        if outcome.deleted or not is_removable:
            return outcome
        if not call.dry_run:
            await self._remove(call, key, (await call.run(outcome.entry.decode))["metadata"]["uid"])
        return Outcome(outcome.entry, deleted=True)

    async def _remove(self, call: Call, key: str, uid: str) -> None:
        """Removes a marked object, unless another request has done so."""
        served = call.served

        async def remove(old: Object | None) -> Delete:
            old = _check_preconditions(served.resource, key.rpartition("/")[2], old, DeleteOptions(uid=uid))
            return self._allocations.for_delete(served.stored, old)

        with suppress(errors.NotFound, errors.Conflict):
            await call.objects.update(key, remove)

    async def delete_collection(self, call: Call) -> Response:
        options = await call.run(parse_options, call.request)
        _warn(call, options)
        chosen = await parse_selection(call)
        at = await self._feed.caught_up()
        snapshot, _ = await list_from_cache(call, chosen, at)
        call.request.require_room(snapshot.measure())
        absent: set[str] = set()
        for index in range(snapshot.count_parts()):  # large objects must not be decoded at the same time
            keys = snapshot.list_keys(index)
            for start in range(0, len(keys), self._workers):
                batch = keys[start : start + self._workers]
                await asyncio.gather(*(self._delete_one_of_many(call, key, options, absent) for key in batch))
        snapshot.remove(absent)
        if snapshot.has_keys and not await _can_read_again(call, snapshot):
            details = {"group": call.served.resource.group, "kind": call.served.resource.plural}
            return responses.from_object(responses.build_success_status(details), call.output)
        # The answer lists the objects as they were before.
        return await self._reads.respond_list(call, snapshot, {"resourceVersion": str(at)})

    async def _delete_one_of_many(self, call: Call, key: str, options: DeleteOptions, absent: set[str]) -> None:
        try:
            await self.delete_object(call, key, options)
        except errors.NotFound:
            absent.add(key)  # another client has deleted it


async def _can_read_again(call: Call, snapshot: Snapshot) -> bool:
    """Returns whether etcd keeps the deleted objects for the answer. A successful deletion must not end in an error."""
    try:
        await snapshot.check_readable()
    except errors.ApiError:
        return False
    return not call.objects.has_short_history


def _check_preconditions(resource: Resource, name: str, old: Object | None, options: DeleteOptions) -> Object:
    """Returns the present object. Raises NotFound if it is absent, and Conflict if the options require another one."""
    if old is None:
        raise errors.not_found(resource.plural, name, resource.group)
    for label, required, actual, guess in (
        ("UID", options.uid, old["metadata"]["uid"], "deleted and then recreated"),
        ("ResourceVersion", options.resource_version, old["metadata"]["resourceVersion"], "modified"),
    ):
        if required and required != actual:
            reason = f"the {label} in the precondition ({required}) does not match the {label} in record ({actual})"
            raise errors.conflict(resource.kind, name, resource.group, f"{reason}. The object might have been {guess}")
    return old


def _warn(call: Call, options: DeleteOptions) -> None:
    if call.served.stored == JOBS and not options.propagation_policy:
        call.warnings.append(_ORPHANED_PODS)


def _build_review_options(call: Call, options: DeleteOptions) -> Object:
    """Returns the options for webhooks and policies."""
    fields = {"uid": options.uid, "resourceVersion": options.resource_version}
    preconditions = {key: value for key, value in fields.items() if value}
    return build_options(
        call,
        "DeleteOptions",
        gracePeriodSeconds=options.grace_period_s,
        propagationPolicy=options.propagation_policy,
        preconditions=preconditions or None,
    )


def parse_options(request: Request) -> DeleteOptions:
    """Parses the options from the body (metav1.DeleteOptions), or from the query, which old clients use."""
    if request.body:
        return parse_body_options(decode_body(request), request)
    preconditions = {name: request.arg(name) or None for name in ("uid", "resourceVersion")}
    return parse_body_options({"preconditions": preconditions}, request)


def parse_body_options(body: Any, request: Request) -> DeleteOptions:
    """Parses the options from the decoded body of a DELETE or Eviction. Raises BadRequest."""
    if not isinstance(body, dict):
        raise errors.BadRequest("the body of a DELETE must be a DeleteOptions object")
    kind = body.get("kind")
    if kind not in (None, "", "DeleteOptions"):
        raise errors.BadRequest(f"the body of a DELETE must be a DeleteOptions object, not {kind}")
    grace: Any = body.get("gracePeriodSeconds")
    if grace is None and request.arg("gracePeriodSeconds"):
        grace = parse_integer(request.arg("gracePeriodSeconds"))
    if grace is not None and (isinstance(grace, bool) or not isinstance(grace, int) or abs(grace) >= 1 << 31):
        raise errors.BadRequest("gracePeriodSeconds: Invalid value: must be a number of seconds")
    policy = body.get("propagationPolicy") or request.arg("propagationPolicy")
    orphan = body.get("orphanDependents")
    if orphan is not None:
        if policy:
            shown = f'Invalid value: "{policy}": orphanDependents and deletionPropagation cannot be both set'
            raise errors.invalid_options("DeleteOptions", errors.Cause("FieldValueInvalid", shown, "propagationPolicy"))
        policy = "Orphan" if orphan else "Background"
    preconditions = body.get("preconditions") or {}
    if not isinstance(policy, str) or not isinstance(preconditions, dict):
        raise errors.BadRequest("propagationPolicy must be a string and preconditions an object")
    dry_run = body.get("dryRun")
    if dry_run:
        request.query = {
            **request.query,
            "dryRun": [str(value) for value in dry_run] if isinstance(dry_run, list) else [str(dry_run)],
        }
    return DeleteOptions(grace, policy, preconditions.get("uid"), preconditions.get("resourceVersion"))
