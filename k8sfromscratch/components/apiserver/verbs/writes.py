"""CREATE, UPDATE and PATCH.

    body ─► types and defaults ─► owners ─► mutating admission ─► strategy ─► validation ─► validating admission ─► store

If the store reports a conflict, an update runs all steps again, because each of them can depend on the present object.
`Call.run` moves the steps of a large write out of the event loop.
"""

import asyncio
from collections.abc import Callable
from dataclasses import replace
from functools import partial

import orjson

from k8sfromscratch.api import errors
from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.api.registry import LIMIT_RANGES, NAMESPACES, PODS, SERVICE_ACCOUNTS
from k8sfromscratch.api.times import format_time
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Response
from k8sfromscratch.components.apiserver.admission.decisions.plugins.serviceaccount import (
    DEFAULT_ACCOUNT,
    ServiceAccount,
)
from k8sfromscratch.components.apiserver.admission.phases import Admission, build_options
from k8sfromscratch.components.apiserver.decisions import deletion
from k8sfromscratch.components.apiserver.requests import negotiation
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.requests.names import generate_name
from k8sfromscratch.components.apiserver.services.allocation import Allocations
from k8sfromscratch.components.apiserver.store.conversion import convert_applied_to_stored
from k8sfromscratch.components.apiserver.store.entries import Entry
from k8sfromscratch.components.apiserver.store.feed import Feed
from k8sfromscratch.components.apiserver.store.objects import Delete, Outcome, Write
from k8sfromscratch.components.apiserver.store.scope import Scope
from k8sfromscratch.components.apiserver.verbs import strategies
from k8sfromscratch.components.apiserver.verbs.decisions.updates import CREATED_BY_UPDATE
from k8sfromscratch.components.apiserver.verbs.generation import count_generation
from k8sfromscratch.components.apiserver.verbs.object_decoder import ObjectDecoder
from k8sfromscratch.components.apiserver.verbs.ownership import (
    Owners,
    check_applied,
    check_manager,
    check_options,
    restore_malformed_owners,
)
from k8sfromscratch.components.apiserver.verbs.patches import APPLY_PATCH, build_patcher
from k8sfromscratch.components.apiserver.verbs.preconditions import check_identity, check_name, check_uid
from k8sfromscratch.components.apiserver.verbs.reads import Reads
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.patch.values import copy_object

_GENERATE_ATTEMPTS = 8
_ACCOUNT_ATTEMPTS = 10
_ACCOUNT_ATTEMPT_S = 0.2
"""The longest time between two attempts.

The number of attempts is limited, not their total time. On a busy machine, the controller that creates the account thus
gets enough time.
"""
_OPTIONS = {"CREATE": "CreateOptions", "UPDATE": "UpdateOptions"}
"""The kind of the options by operation. An apply that creates an object is a CREATE, all other patches are updates."""
_SET_BY_SERVER = (
    "uid",
    "creationTimestamp",
    "resourceVersion",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "selfLink",
)

Mutate = Callable[[Object], Object]
"""Returns the changed object for a present one, in the version of the path.

The present object must not be changed, and the result must not share values with it. It can run in a thread.
"""


class Writes:
    def __init__(
        self,
        feed: Feed,
        decoder: ObjectDecoder,
        admission: Admission,
        allocations: Allocations,
        reads: Reads,
        env: Env,
        authorize_create: Callable[[Call], None],
    ) -> None:
        self._feed = feed
        self._decoder = decoder
        self._admission = admission
        self._allocations = allocations
        self._reads = reads
        self._owners = Owners(env.clock)
        self._env = env
        self._authorize_create = authorize_create

    # Create

    async def create(self, call: Call) -> Response:
        check_manager(call)
        obj = await call.run(lambda: self._decoder.convert_to_stored(call, self._decoder.read_body(call)))
        return await self._reads.respond(call, await self.create_object(call, obj), 201)

    async def create_object(self, call: Call, obj: Object) -> Entry:
        """Stores a typed object with defaults, in the stored version.

        Mutating admission receives the object as the client has sent it. The name, the uid and the creation time are
        set afterwards.
        """
        served, metadata = call.served, obj["metadata"]
        has_version = bool(_parse_version(metadata.get("resourceVersion") or "")) and not call.dry_run
        for key in _SET_BY_SERVER:
            metadata.pop(key, None)
        request = AdmissionRequest(
            "CREATE",
            served.stored,
            "",
            call.namespace,
            metadata.get("name") or "",
            call.user,
            obj,
            None,
            call.dry_run,
            call.warnings,
            call.audit_annotations,
        )
        self._set_review_fields(request, call)
        if served.stored == PODS:
            await self._await_service_account(call.objects, call.namespace, obj)
        await call.run(self._owners.set_for_create, call, obj)
        obj = await self._mutate(call, request)
        if served.stored == LIMIT_RANGES and not any(map(obj["metadata"].get, ("name", "generateName"))):
            obj["metadata"]["name"] = self._env.uid()  # upstream requires a name for all other kinds
        if obj["metadata"].get("name"):
            return await self._create_named(call, request, obj, has_version)
        return await self._create_generated(call, request, obj, has_version)

    async def _create_generated(self, call: Call, request: AdmissionRequest, obj: Object, has_version: bool) -> Entry:
        """Creates an object with a random name. If the name already exists, tries another one."""
        generate, resource = obj["metadata"].get("generateName"), call.served.resource
        if not generate:
            cause = errors.Cause(
                "FieldValueRequired", "Required value: name or generateName is required", "metadata.name"
            )
            raise errors.invalid(resource.kind, "", resource.group, [cause])
        encoded = await call.run(orjson.dumps, obj)  # an attempt changes its object
        for attempt in range(_GENERATE_ATTEMPTS):
            named = await call.run(orjson.loads, encoded) if attempt else obj
            named["metadata"]["name"] = generate_name(generate, self._env.rng)
            try:
                return await self._create_named(call, request, named, has_version)
            except errors.AlreadyExists as error:
                if attempt == _GENERATE_ATTEMPTS - 1:
                    raise errors.AlreadyExists(
                        error.message, details={**error.details, "retryAfterSeconds": 1}
                    ) from error
        raise AssertionError("unreachable")

    async def _create_named(self, call: Call, request: AdmissionRequest, obj: Object, has_version: bool) -> Entry:
        served, metadata = call.served, obj["metadata"]
        for key in _SET_BY_SERVER:  # a webhook may have added some
            metadata.pop(key, None)
        metadata["uid"] = self._env.uid()
        metadata["creationTimestamp"] = format_time(self._env.clock.now())
        request.obj, request.name = obj, metadata["name"]
        await call.run(self._finish_new, call, obj)
        await self._admission.validate(request)
        if has_version:
            raise errors.BadRequest("resourceVersion should not be set on objects to be created")
        return await call.objects.create(
            served.key(metadata["name"], call.namespace),
            lambda: _describe(call, self._allocations.for_create(served.stored, obj)),
            dry_run=call.dry_run,
        )

    def _finish_new(self, call: Call, obj: Object) -> None:
        strategies.prepare_for_create(call.served.stored, obj)
        self._decoder.validate_new(call, obj)

    async def _await_service_account(self, scope: Scope, namespace: str, pod: Object) -> None:
        """Waits for the service account `default`, which a controller creates shortly after the namespace."""
        if (
            pod["spec"].get("serviceAccountName") or DEFAULT_ACCOUNT
        ) != DEFAULT_ACCOUNT or ServiceAccount.name not in self._admission.names:
            return
        if scope.get(SERVICE_ACCOUNTS, DEFAULT_ACCOUNT, namespace) is not None:
            return
        if scope.get(NAMESPACES, namespace) is None:
            await self._feed.caught_up()
        loop = asyncio.get_running_loop()
        for _ in range(_ACCOUNT_ATTEMPTS - 1):
            end_s = loop.time() + _ACCOUNT_ATTEMPT_S
            while (remaining_s := end_s - loop.time()) > 0:
                if (
                    scope.get(SERVICE_ACCOUNTS, DEFAULT_ACCOUNT, namespace) is not None
                    or scope.get(NAMESPACES, namespace) is None
                ):
                    return
                await scope.open_related(SERVICE_ACCOUNTS).wait_for_change(remaining_s)

    async def _mutate(self, call: Call, request: AdmissionRequest) -> Object:
        """Returns the object after mutating admission. Plugins change it in place, but webhooks replace it."""
        assert request.obj is not None
        owners = request.obj["metadata"].get("managedFields")
        await self._admission.mutate(request)
        if request.obj["metadata"].get("managedFields") != owners:
            await call.run(restore_malformed_owners, call, request.obj, owners)
        return request.obj

    def _set_review_fields(self, request: AdmissionRequest, call: Call) -> None:
        """Sets the other fields of the request, which few plugins, webhooks and policies need."""
        request.verb, request.size_bytes = call.info.verb, call.work_bytes
        request.requested = call.served.resource
        request.options = partial(build_options, call, _OPTIONS[request.operation])
        request.retype = partial(self._decoder.complete_mutated, call)

    # Update and patch

    async def update(self, call: Call) -> Response:
        check_manager(call)
        body = await call.run(self._decoder.read_body, call)

        def build_missing() -> Object:
            obj = self._decoder.convert_to_stored(call, copy_object(body))
            # An object that was read before it was deleted must not return, for example the Lease of a deleted node.
            check_uid(call.served.resource, call.info.name, obj["metadata"].get("uid"), "")
            obj["metadata"].pop("resourceVersion", None)
            check_name(obj, call.info.name)
            return obj

        can_create = call.served.stored in CREATED_BY_UPDATE and not call.info.subresource
        outcome = await self.change_object(
            call, lambda _: copy_object(body), create_missing=build_missing if can_create else None
        )
        return await self._reads.respond(call, outcome.entry, 201 if outcome.created else 200)

    async def patch(self, call: Call) -> Response:
        kind = negotiation.read_media_type(call.request)
        check_options(call, applying=kind == APPLY_PATCH)
        if kind == APPLY_PATCH:
            return await self._apply(call)
        patch = await call.run(build_patcher, call)
        return await self.change(call, lambda old: self._decoder.complete_patched(call, patch(old), old))

    async def _apply(self, call: Call) -> Response:
        """Applies a server-side apply. Creates the object if it does not exist."""
        applied, work = await call.run(self._decoder.read_applied, call), call
        served = call.served
        if served.custom is None and served.resource is not served.stored:
            # Owners are recorded for the fields of the stored version.
            applied = await call.run(convert_applied_to_stored, served, applied)
            work = replace(call, served=replace(served, resource=served.stored))
        check_applied(applied)

        def build_missing() -> Object:
            obj = self._decoder.complete(work, copy_object(applied))
            self._owners.write(obj, self._owners.apply_to_new(work, applied))
            return self._decoder.convert_to_stored(work, obj)

        create_missing = None if call.info.subresource else build_missing
        outcome = await self.change_object(work, applied, create_missing=create_missing)
        return await self._reads.respond(call, outcome.entry, 201 if outcome.created else 200)

    async def change(self, call: Call, mutate: Mutate) -> Response:
        """Changes an object and returns the response."""
        return await self._reads.respond(call, (await self.change_object(call, mutate)).entry)

    async def change_object(
        self,
        call: Call,
        change: Mutate | Object,
        *,
        create_missing: Callable[[], Object] | None = None,
    ) -> Outcome:
        """Changes an object. `create_missing` creates it if it does not exist.

        `change` is a function, or the body of a server-side apply.
        """
        served = call.served
        key = call.key
        is_gone = False

        async def step(old: Object | None) -> Write | Delete:
            nonlocal is_gone
            is_gone = old is None
            if old is None:
                raise errors.not_found(served.resource.plural, call.info.name, served.resource.group)
            obj, sent_spec = await self._build_changed(call, change, old)
            request = AdmissionRequest(
                "UPDATE",
                served.stored,
                call.info.subresource,
                call.namespace,
                call.info.name,
                call.user,
                obj,
                old,
                call.dry_run,
                call.warnings,
                call.audit_annotations,
            )
            self._set_review_fields(request, call)
            request.sent_spec = sent_spec
            obj = await self._mutate(call, request)
            await call.run(self._finish_change, call, obj, old)
            await self._admission.validate(request)
            obj["metadata"].pop("resourceVersion", None)
            if deletion.is_removable(served.stored, obj):
                return self._allocations.for_delete(served.stored, obj)
            write = self._allocations.for_update(served.stored, obj, old)
            write.is_deletion = deletion.is_finalizing(obj, old)
            return _describe(call, write)

        while create_missing is not None:
            if is_gone or await self._is_missing(call):
                self._authorize_create(call)
                try:
                    return Outcome(await self.create_object(call, await call.run(create_missing)), created=True)
                except errors.AlreadyExists:
                    pass  # another client has created it: update it
            try:
                return await call.objects.update(key, step, dry_run=call.dry_run)
            except errors.NotFound:
                if not is_gone:
                    raise
                # Another client has deleted it, and the cache did not know yet: create it.
        return await call.objects.update(key, step, dry_run=call.dry_run)

    async def _build_changed(self, call: Call, change: Mutate | Object, old: Object) -> tuple[Object, Object]:
        """Returns the result of `_prepare_change` with the new managedFields."""
        if isinstance(change, dict):
            live = await call.run(self._decoder.convert_to_served, call, old)
            merged, owners = await self._owners.apply(call, live, change)
            obj, sent_spec = await call.run(
                self._prepare_change, call, lambda _: self._decoder.complete(call, merged), old
            )
            await call.run(self._owners.write, obj, owners)
        else:
            obj, sent_spec = await call.run(self._prepare_change, call, change, old)
            await self._owners.set_for_update(call, obj, old)
        return obj, sent_spec

    def _prepare_change(self, call: Call, mutate: Mutate, old: Object) -> tuple[Object, Object]:
        """Returns the changed object, and the spec that it had before the strategy restored any fields."""
        obj = self._decoder.convert_to_stored(call, mutate(self._decoder.convert_to_served(call, old)))
        check_identity(call, obj, old)
        now, sent_spec = format_time(self._env.clock.now()), spec_of(obj)
        strategies.prepare_for_update(call.served.stored, obj, old, call.info.subresource, now)
        return obj, sent_spec

    def _finish_change(self, call: Call, obj: Object, old: Object) -> None:
        if not call.info.subresource:  # admission may have changed the spec, or restored it
            count_generation(call.served.stored, obj, old, "")
        strategies.finish_update(call.served.stored, obj, old, call.info.subresource)
        self._decoder.validate_changed(call, obj, old)

    async def _is_missing(self, call: Call) -> bool:
        return call.objects.peek() is None and await call.objects.read(call.key) is None


def _describe(call: Call, write: Write) -> Write:
    """Adds what the store must know about the request."""
    write.size_bytes = call.work_bytes
    write.is_applied = call.info.verb == "patch" and negotiation.read_media_type(call.request) == APPLY_PATCH
    return write


def _parse_version(text: str) -> int:
    """Returns the number of a resourceVersion, or 0 for other text. Upstream ignores such text in new objects."""
    return int(text) if text.isascii() and text.isdigit() and len(text) <= 20 and int(text) < 1 << 64 else 0
