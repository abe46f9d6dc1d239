"""Applies MutatingAdmissionPolicies to the objects of requests, before the mutating webhooks.

    first round     all policies that match the request, sorted by name
    second round    the policies with reinvocationPolicy IfNeeded, if the object has changed after them

`decisions.policies.mutating` evaluates the expressions. After each mutation, the types of the object are checked
and its defaults are set again.
"""

from dataclasses import dataclass, field

from k8sfromscratch.api import errors
from k8sfromscratch.api.objects import Object, metadata_of
from k8sfromscratch.api.registry import MUTATING_ADMISSION_POLICIES, MUTATING_ADMISSION_POLICY_BINDINGS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.schema import decode as schema
from k8sfromscratch.api.schema.node import SchemaNode
from k8sfromscratch.components.apiserver.admission.decisions.policies import mutating as mutating_policies
from k8sfromscratch.components.apiserver.admission.decisions.policies.mutating import MutatingPolicy
from k8sfromscratch.components.apiserver.admission.decisions.policies.validating import Binding
from k8sfromscratch.components.apiserver.admission.decisions.webhooks import matching as webhooks
from k8sfromscratch.components.apiserver.admission.decisions.webhooks.matching import Reinvocation
from k8sfromscratch.components.apiserver.admission.policy_targets import MissingParams, PolicyTargets
from k8sfromscratch.components.apiserver.store.catalog import Catalog
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.cel import CelEvaluationError
from k8sfromscratch.core.patch.values import copy_object


@dataclass(frozen=True, slots=True)
class Invocation:
    """One policy with one binding and one of its parameters."""

    policy: MutatingPolicy
    binding: Binding
    version: Resource
    params: Object | None

    @property
    def key(self) -> str:
        metadata = metadata_of(self.params or {})
        return f"{self.policy.name}/{self.binding.name}/{metadata.get('namespace', '')}/{metadata.get('name', '')}"

    @property
    def is_reinvoked(self) -> bool:
        return self.policy.is_reinvoked


@dataclass(slots=True)
class Rounds:
    """What the second round of the policies needs from the first one.

    `reinvocation` finds the policies that run again. `last` is the object after the first round.
    """

    invocations: list[Invocation] = field(default_factory=list)
    reinvocation: Reinvocation = field(default_factory=Reinvocation)
    last: Object | None = None

    @property
    def changed(self) -> bool:
        return self.reinvocation.changed


class MutatingPolicies:
    def __init__(self, catalog: Catalog, targets: PolicyTargets) -> None:
        self._catalog, self._targets = catalog, targets
        self._seen = (-1, -1)
        self._policies: list[MutatingPolicy] = []

    async def mutate(self, request: AdmissionRequest) -> Rounds:
        """Applies the first round. Raises ApiError."""
        rounds = Rounds()
        configured = self._read_policies()
        if not configured or request.obj is None or not webhooks.is_sent(request):
            return rounds
        failures: list[tuple[MutatingPolicy, Binding, str]] = []
        for policy in configured:
            target = self._targets.find(policy, request)
            for binding in target[1] if target is not None else ():
                assert target is not None
                try:
                    params = await self._targets.find_params(policy, binding, request)
                except MissingParams as error:
                    failures.append((policy, binding, f"failed to configure binding: {error}"))
                    continue
                rounds.invocations += [Invocation(policy, binding, target[0], param) for param in params]
        await self._run(request, rounds, rounds.invocations, failures)
        return rounds

    async def mutate_again(self, request: AdmissionRequest, rounds: Rounds) -> None:
        """Applies the second round. Raises ApiError."""
        if request.obj != rounds.last:
            rounds.reinvocation.record_change()
        again = [invocation for invocation in rounds.invocations if invocation.key in rounds.reinvocation.again]
        await self._run(request, rounds, again, [])

    def _read_policies(self) -> list[MutatingPolicy]:
        """Returns the policies. Parses them again if a policy or binding has changed."""
        kinds = (MUTATING_ADMISSION_POLICIES, MUTATING_ADMISSION_POLICY_BINDINGS)
        changes = (self._targets.view.changes(kinds[0]), self._targets.view.changes(kinds[1]))
        if changes != self._seen:
            self._policies = mutating_policies.read(*(self._targets.view.list(kind) for kind in kinds))
            self._seen = changes
        return self._policies

    async def _run(
        self,
        request: AdmissionRequest,
        rounds: Rounds,
        invocations: list[Invocation],
        failures: list[tuple[MutatingPolicy, Binding, str]],
    ) -> None:
        for invocation in invocations:
            before = request.obj
            failures += [
                (invocation.policy, invocation.binding, error) for error in await self._invoke(request, invocation)
            ]
            rounds.reinvocation.record_call(invocation, changed=request.obj != before)
        fatal = [failure for failure in failures if failure[0].is_fail_closed]
        if fatal:
            raise mutating_policies.build_denial(request, fatal)
        rounds.last = None if request.obj is None else copy_object(request.obj)

    async def _invoke(self, request: AdmissionRequest, invocation: Invocation) -> list[str]:
        """Changes the object of the request. Returns the errors of failed mutations."""
        failures: list[str] = []
        try:
            if not mutating_policies.meets_conditions(invocation.policy, await self._build_values(request, invocation)):
                return []
        except CelEvaluationError as error:
            return [str(error)]
        for mutation in invocation.policy.mutations:
            values = await self._build_values(request, invocation)
            try:
                node = self._find_schema(invocation.version, values["object"])
                changed = mutating_policies.apply_mutation(invocation.policy, mutation, values, node)
                if changed != values["object"]:
                    # Only a JSON patch of a custom resource may add unknown fields, which are then pruned.
                    is_pruned = mutation.is_patch and self._catalog.get(invocation.version).custom is not None
                    request.obj = await self._targets.versions.convert_back(
                        request, invocation.version, changed, "Ignore" if is_pruned else "Strict"
                    )
            except CelEvaluationError as error:
                failures.append(str(error))
            except errors.ApiError as error:
                failures.append(error.message)
        return failures

    async def _build_values(self, request: AdmissionRequest, invocation: Invocation) -> Object:
        return {**(await self._targets.build_values(request, invocation.version)), "params": invocation.params}

    def _find_schema(self, version: Resource, obj: Object) -> SchemaNode | None:
        """Returns the schema of the object's kind.

        A subresource has another kind than its resource: Scale, Eviction, PodExecOptions.
        """
        custom = self._catalog.get(version).custom
        kind = (obj.get("apiVersion", ""), obj.get("kind", ""))
        if custom is not None and kind == (version.api_version, version.kind):
            return custom.node
        try:
            return schema.field_schema(kind)
        except KeyError:
            return None
