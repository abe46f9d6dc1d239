"""Admission: runs the plugins of `decisions`, the policies and the webhooks in their order.

    mutate     plugins ──► mutating policies ──► mutating webhooks
    validate   plugins ──► policies ──► validating webhooks ──► `last`

The result of `mutate` is `request.obj`. `last` contains ResourceQuota, which must not count objects that other plugins
reject.

A plugin can reject a request because a cache is out of date, for example if the namespace is new. The plugins therefore
run again after the caches have been updated. The decision of a webhook is final.
"""

from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING, Any, Literal, Protocol

from k8sfromscratch.api import errors
from k8sfromscratch.component_base.long_work import INLINE_BYTES_MAX, run_sized
from k8sfromscratch.component_base.telemetry.tracing import measure
from k8sfromscratch.components.apiserver.admission.decisions.chain import (
    MUTATING_ADMISSION_POLICY,
    MUTATING_ADMISSION_WEBHOOK,
    VALIDATING_ADMISSION_POLICY,
    VALIDATING_ADMISSION_WEBHOOK,
    Chain,
)
from k8sfromscratch.components.apiserver.admission.on_demand import OnDemand
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.store.feed import Feed
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.view import View

if TYPE_CHECKING:
    from k8sfromscratch.components.apiserver.admission.mutating_policies import MutatingPolicies
    from k8sfromscratch.components.apiserver.admission.policies import AdmissionPolicies
    from k8sfromscratch.components.apiserver.admission.webhooks import Webhooks


class AsyncValidator(Protocol):
    """A plugin that sends requests or writes objects. Raises ApiError to reject a request."""

    name: str

    async def validate(self, request: AdmissionRequest, view: View) -> None: ...


class Admission:
    """Runs the phases. Without webhooks and policies, admission adds almost no time to a small write."""

    def __init__(
        self,
        chain: Chain,
        view: View,
        feed: Feed,
        webhooks: "OnDemand[Webhooks]",
        policies: "OnDemand[AdmissionPolicies]",
        mutating_policies: "OnDemand[MutatingPolicies]",
        *,
        disabled: Collection[str] = (),
        last: Sequence[AsyncValidator] = (),
    ) -> None:
        """`disabled` contains the names of the plugins for webhooks and policies that do not run."""
        self._chain, self._view, self._feed, self._last = chain, view, feed, tuple(last)
        self._mutating_policies = None if MUTATING_ADMISSION_POLICY in disabled else mutating_policies
        self._mutating_webhooks = None if MUTATING_ADMISSION_WEBHOOK in disabled else webhooks
        self._policies = None if VALIDATING_ADMISSION_POLICY in disabled else policies
        self._webhooks = None if VALIDATING_ADMISSION_WEBHOOK in disabled else webhooks

    @property
    def names(self) -> tuple[str, ...]:
        """The names of the plugins of `decisions`."""
        return self._chain.names

    async def mutate(self, request: AdmissionRequest) -> None:
        """Runs the mutating phase. The result is `request.obj`. Raises ApiError."""
        with measure("admission"):
            await self._mutate(request)

    async def validate(self, request: AdmissionRequest) -> None:
        """Runs the validating phase. Raises ApiError."""
        with measure("admission"):
            await self._validate(request)

    async def _mutate(self, request: AdmissionRequest) -> None:
        await self._run_plugins("mutate", request)
        policies = None if self._mutating_policies is None else self._mutating_policies.find(request)
        rounds = None if policies is None else await policies.mutate(request)

        async def again() -> None:
            await self._run_plugins("mutate", request)
            if policies is not None and rounds is not None:
                await policies.mutate_again(request, rounds)

        has_changed = rounds is not None and rounds.changed
        if self._mutating_webhooks is not None and (webhooks := self._mutating_webhooks.find(request)) is not None:
            await webhooks.mutate(request, again, changed=has_changed)
        elif has_changed:
            await again()

    async def _validate(self, request: AdmissionRequest) -> None:
        await self._run_plugins("validate", request)
        if self._policies is not None and (policies := self._policies.find(request)) is not None:
            await policies.validate(request)
        if self._webhooks is not None and (webhooks := self._webhooks.find(request)) is not None:
            await webhooks.validate(request)
        for validator in self._last:
            await validator.validate(request, self._view)

    async def _run_plugins(self, phase: Literal["mutate", "validate"], request: AdmissionRequest) -> None:
        seen = self._feed.revision
        try:
            await self._run_chain(phase, request)
        except errors.ApiError:
            await self._feed.caught_up()
            if self._feed.revision == seen:
                raise
            await self._run_chain(phase, request)

    async def _run_chain(self, phase: Literal["mutate", "validate"], request: AdmissionRequest) -> None:
        if request.size_bytes <= INLINE_BYTES_MAX:
            getattr(self._chain, phase)(request, self._view)
            return
        for plugin in self._chain.find_plugins(request.resource):
            size_bytes = request.size_bytes if plugin.is_thread_safe else 0
            await run_sized(size_bytes, getattr(plugin, phase), request, self._view)


def build_options(call: Call, kind: str, **given: Any) -> dict[str, Any]:
    """Returns the CreateOptions, UpdateOptions or DeleteOptions of a request for webhooks and policies."""
    options: dict[str, Any] = {
        "kind": kind,
        "apiVersion": "meta.k8s.io/v1",
        **{key: value for key, value in given.items() if value not in (None, "")},
    }
    if call.dry_run:
        options["dryRun"] = ["All"]
    if kind != "DeleteOptions":
        for key in ("fieldManager", "fieldValidation"):
            if value := call.request.arg(key):
                options[key] = value
    return options
