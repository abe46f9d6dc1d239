"""Applies ValidatingAdmissionPolicies: evaluates the policies that match a request, and rejects it or adds warnings.

`decisions.policies.validating` evaluates the expressions, and `decisions.policies.report` applies the results.
"""

from k8sfromscratch.api.registry import VALIDATING_ADMISSION_POLICIES, VALIDATING_ADMISSION_POLICY_BINDINGS
from k8sfromscratch.component_base.long_work import run_sized
from k8sfromscratch.components.apiserver.admission.decisions.policies import checks as policy_checks
from k8sfromscratch.components.apiserver.admission.decisions.policies import validating as policies
from k8sfromscratch.components.apiserver.admission.decisions.policies.report import PolicyReport
from k8sfromscratch.components.apiserver.admission.decisions.policies.validating import (
    Binding,
    ValidatingPolicy,
    Verdict,
)
from k8sfromscratch.components.apiserver.admission.decisions.webhooks import matching as webhooks
from k8sfromscratch.components.apiserver.admission.policy_targets import MissingParams, PolicyTargets
from k8sfromscratch.core.admission.types import AdmissionRequest


class AdmissionPolicies:
    def __init__(self, targets: PolicyTargets) -> None:
        self._targets, self._view = targets, targets.view
        self._seen = (-1, -1)
        self._policies: list[ValidatingPolicy] = []

    async def validate(self, request: AdmissionRequest) -> None:
        """Evaluates all policies. Raises ApiError for the first denial."""
        policy_checks.check(request)
        configured = self._read_policies()
        if not configured or not webhooks.is_sent(request):
            return
        report = PolicyReport(request)
        for policy in configured:
            for binding, verdict in await self._evaluate(policy, request):
                report.add(policy, binding, verdict)
        if report.denial is not None:
            raise report.denial

    def _read_policies(self) -> list[ValidatingPolicy]:
        """Returns the policies. Parses them again if a policy or binding has changed."""
        changes = (
            self._view.changes(VALIDATING_ADMISSION_POLICIES),
            self._view.changes(VALIDATING_ADMISSION_POLICY_BINDINGS),
        )
        if changes != self._seen:
            self._policies = policies.read(
                *(
                    self._view.list(kind)
                    for kind in (VALIDATING_ADMISSION_POLICIES, VALIDATING_ADMISSION_POLICY_BINDINGS)
                )
            )
            self._seen = changes
        return self._policies

    async def _evaluate(self, policy: ValidatingPolicy, request: AdmissionRequest) -> list[tuple[Binding, Verdict]]:
        """Returns the results of a policy: one for each binding and each of its parameters."""
        target = self._targets.find(policy, request)
        if target is None:
            return []
        version, bindings = target
        values = await self._targets.build_values(request, version)
        verdicts: list[tuple[Binding, Verdict]] = []
        for binding in bindings:
            try:
                params = await self._targets.find_params(policy, binding, request)
            except MissingParams as error:
                verdicts.append((binding, policies.reject_configuration(policy, str(error))))
                continue
            for param in params:
                verdict = await run_sized(request.size_bytes, policies.evaluate, policy, {**values, "params": param})
                verdicts.append((binding, verdict))
        return verdicts
