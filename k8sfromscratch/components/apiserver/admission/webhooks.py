"""Calls the admission webhooks: mutating ones one after another, then all validating ones at the same time.

    mutate     w1 ─► w2 ─► … ─► (if the object has changed: the plugins again) ─► webhooks with reinvocationPolicy IfNeeded
    validate   w1, w2, … at the same time. The client receives the first denial in their order.

`decisions.webhooks.matching` selects the webhooks, `decisions.webhooks.review` builds the reviews, and `webhook_client`
sends them.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager

from k8sfromscratch.api import errors
from k8sfromscratch.api.objects import Object, metadata_of
from k8sfromscratch.api.registry import MUTATING_WEBHOOK_CONFIGURATIONS, VALIDATING_WEBHOOK_CONFIGURATIONS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.admission.decisions.webhooks import conditions
from k8sfromscratch.components.apiserver.admission.decisions.webhooks import matching as webhooks
from k8sfromscratch.components.apiserver.admission.decisions.webhooks.matching import Reinvocation, Webhook
from k8sfromscratch.components.apiserver.admission.decisions.webhooks.review import (
    InvalidResponse,
    Verdict,
    build_dry_run_error,
    build_review,
    read_verdict,
)
from k8sfromscratch.components.apiserver.admission.versions import Versions
from k8sfromscratch.components.apiserver.admission.webhook_client import CallFailed, WebhookClient
from k8sfromscratch.components.apiserver.requests.request_metrics import record_wait
from k8sfromscratch.components.apiserver.store.catalog import CacheView
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.cel import CelEvaluationError
from k8sfromscratch.core.patch.json_patch import apply_json_patch
from k8sfromscratch.core.patch.values import copy_object, is_equal

log = logging.getLogger(__name__)


class _ConfiguredWebhooks:
    """The webhooks of one kind of configuration. They are parsed again if a configuration has changed."""

    def __init__(self, resource: Resource, view: CacheView) -> None:
        self._resource, self._view = resource, view
        self._seen = -1
        self._webhooks: list[Webhook] = []

    def __call__(self) -> list[Webhook]:
        changes = self._view.changes(self._resource)
        if changes != self._seen:
            self._webhooks = webhooks.read(self._view.list(self._resource))
            self._seen = changes
        return self._webhooks


class Webhooks:
    def __init__(self, versions: Versions, view: CacheView, env: Env, client: WebhookClient) -> None:
        self._versions, self._view, self._env, self._client = versions, view, env, client
        self._mutating = _ConfiguredWebhooks(MUTATING_WEBHOOK_CONFIGURATIONS, view)
        self._validating = _ConfiguredWebhooks(VALIDATING_WEBHOOK_CONFIGURATIONS, view)

    async def mutate(
        self, request: AdmissionRequest, plugins: Callable[[], Awaitable[None]], *, changed: bool = False
    ) -> None:
        """Calls the mutating webhooks, which change `request.obj`. Raises ApiError if one rejects the request.

        If a webhook has changed the object, the admission steps before the webhooks run again (`plugins`), and then the
        webhooks with the reinvocation policy IfNeeded. `changed` is true if mutating policies have changed the object.
        """
        configured = self._mutating() if webhooks.is_sent(request) else []
        rounds = Reinvocation()
        for webhook in configured:
            await self._call_mutating(webhook, request, rounds)
        if not rounds.changed and not changed:
            return
        unchanged = copy_object(request.obj) if request.obj is not None else None
        await plugins()
        if request.obj != unchanged:
            rounds.record_change()
        for webhook in configured:
            if webhook.key in rounds.again:
                await self._call_mutating(webhook, request, rounds)

    async def validate(self, request: AdmissionRequest) -> None:
        """Calls the validating webhooks. Raises ApiError."""
        conditions.check(request)
        configured = self._validating()
        if not configured or not webhooks.is_sent(request):
            return
        concerned = [
            (webhook, sent)
            for webhook in configured
            if (sent := await self._find_version(webhook, request)) is not None
        ]
        if not concerned:
            return
        with self._measure():
            results = await asyncio.gather(
                *(self._call(webhook, request, sent, mutating=False) for webhook, sent in concerned),
                return_exceptions=True,
            )
        for result in results:
            if isinstance(result, BaseException):
                raise result
            if result is not None and result.denial is not None:
                raise result.denial

    @contextmanager
    def _measure(self) -> Iterator[None]:
        """Excludes the time of the block from the metric for SLOs of requests."""
        started_s = self._env.clock.monotonic()
        try:
            yield
        finally:
            record_wait(self._env.clock.monotonic() - started_s)

    # One webhook

    async def _call_mutating(self, webhook: Webhook, request: AdmissionRequest, rounds: Reinvocation) -> None:
        sent = await self._find_version(webhook, request)
        if sent is None:
            return
        with self._measure():
            result = await self._call(webhook, request, sent, mutating=True)
        if result is None:
            return
        if result.denial is not None:
            raise result.denial
        changed = bool(result.patch) and await self._apply_patch(webhook, request, sent, list(result.patch))
        rounds.record_call(webhook, changed=changed)

    async def _find_version(self, webhook: Webhook, request: AdmissionRequest) -> Resource | None:
        """Returns the version that the webhook receives, or None if the request does not match. Raises ApiError."""
        sent = webhooks.find_version(
            webhook, request, self._view, lambda: self._versions.list_equivalents(request.resource)
        )
        if sent is None or not webhook.conditions:
            return sent
        try:
            return (
                sent if conditions.meets_conditions(webhook, await self._versions.build_values(request, sent)) else None
            )
        except CelEvaluationError as error:
            raise request.forbidden(str(error)) from error

    async def _call(
        self, webhook: Webhook, request: AdmissionRequest, sent: Resource, *, mutating: bool
    ) -> Verdict | None:
        """Calls a webhook. Returns None if the call fails and failurePolicy is Ignore. Raises ApiError.

        Also returns None if the webhook's pods are simulated. Otherwise, the manifests of many projects would prevent the
        creation of all further objects in a cluster with simulated nodes.
        """
        if request.dry_run and not webhook.is_safe_to_dry_run:
            raise build_dry_run_error(webhook.name)
        if self._client.is_simulated(webhook.client):
            if webhook.is_fail_closed:
                request.warn(f'admission webhook "{webhook.name}" was not called, because its pods are simulated')
            return None
        uid = self._env.uid()
        request_body = build_review(
            webhook.review_version,
            uid,
            request,
            await self._versions.build_review_objects(request, sent),
            await self._versions.find_requested_kind(request),
        )
        try:
            response = await self._client.call(
                webhook.client, request_body, webhook.timeout_s, query=f"timeout={webhook.timeout_s}s"
            )
            result = read_verdict(response, webhook.review_version, uid, webhook.name, mutating=mutating)
        except (CallFailed, InvalidResponse) as error:
            reason = (
                f"failed to call webhook: {error}"
                if isinstance(error, CallFailed)
                else f"received invalid webhook response: {error}"
            )
            message = f'failed calling webhook "{webhook.name}": {reason}'
            if not webhook.is_fail_closed:
                log.warning("%s; continuing because its failurePolicy is Ignore", message)
                return None
            log.warning("%s", message)
            raise errors.InternalError(
                f"Internal error occurred: {message}", details={"causes": [{"message": message}]}
            ) from error
        for text in result.warnings:
            request.warn(text)
        return result

    async def _apply_patch(
        self, webhook: Webhook, request: AdmissionRequest, sent: Resource, patch: list[Object]
    ) -> bool:
        """Applies the patch of a webhook. Returns whether the object has changed. Raises InternalError.

        Unknown fields are dropped without a warning, since a webhook can be made for a newer release.
        """
        sent_object = (await self._versions.build_review_objects(request, sent)).obj
        if sent_object is None or request.obj is None:
            reason = (
                f'admission webhook "{webhook.name}" attempted to modify the object, which is not supported for this'
                " operation"
            )
            raise errors.InternalError(f"Internal error occurred: {reason}")
        try:
            patched = apply_json_patch(sent_object, patch)
            if not isinstance(patched, dict):
                raise errors.BadRequest("the result of the patch is not an object")
            if is_equal(patched, sent_object):
                return False
            changed = await self._versions.convert_back(request, sent, patched, "Ignore")
        except errors.ApiError as error:
            causes = [cause["message"] for cause in error.details.get("causes", ())]
            raise errors.InternalError(
                f'Internal error occurred: the patch of admission webhook "{webhook.name}" is invalid:'
                f" {', '.join(causes) or error.message}"
            ) from error
        _check_identity(webhook, changed, request.obj, is_new=request.operation == "CREATE")
        before, request.obj = request.obj, changed
        return not is_equal(changed, before)


def _check_identity(webhook: Webhook, changed: Object, before: Object, *, is_new: bool) -> None:
    """Raises InternalError if a webhook has changed the identity of the object.

    It can only set the name of a new one.
    """
    if "metadata" not in before:
        return
    for key in ("namespace",) if is_new else ("name", "namespace", "uid"):
        if metadata_of(changed).get(key) != before["metadata"].get(key):
            raise errors.InternalError(
                f'Internal error occurred: admission webhook "{webhook.name}" attempted to change metadata.{key}'
            )
