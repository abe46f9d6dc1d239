"""Applies the actions of bindings to the results of ValidatingAdmissionPolicies.

    Deny      the client receives the first denial
    Warn      the client receives a warning for each failure
    Audit     the audit log contains all failures, in the annotation FAILURES
    auditAnnotations      the audit log contains their values, in annotations with the key POLICY/KEY

Source: apiserver/pkg/admission/plugin/policy/validating/dispatcher.go.
"""

import orjson

from k8sfromscratch.api import errors
from k8sfromscratch.api.objects import Object
from k8sfromscratch.components.apiserver.admission.decisions.policies.validating import (
    Binding,
    Failure,
    Policy,
    Verdict,
)
from k8sfromscratch.core.admission.types import AdmissionRequest

FAILURES = "validation.policy.admission.k8s.io/validation_failure"
_FAILURES_MAX = 50
_VALUE_BYTES_MAX = 10 * 1024
_CODES = {"Unauthorized": 401, "Forbidden": 403, "RequestEntityTooLarge": 413}
"""HTTP status codes by the reason of a validation. Other reasons have the code 422."""


class PolicyReport:
    """Collects the results of all policies for one request."""

    def __init__(self, request: AdmissionRequest) -> None:
        self._request = request
        self._failures: list[Object] = []
        self._values: dict[str, list[str]] = {}
        self.denial: errors.ApiError | None = None
        """The error for the client, or None if the policies allow the request."""

    def add(self, policy: Policy, binding: Binding, verdict: Verdict) -> None:
        for failure in verdict.failures:
            if failure.is_fatal or "Deny" in binding.actions:
                self.denial = self.denial or _build_denial(self._request, policy, binding, failure)
            if failure.is_fatal:
                continue
            if "Warn" in binding.actions:
                self._request.warn(
                    f"Validation failed for ValidatingAdmissionPolicy '{policy.name}' with binding '{binding.name}':"
                    f" {failure.message}"
                )
            if "Audit" in binding.actions:
                self._add_failure(policy, binding, failure)
        for key, value in verdict.annotations.items():
            self._annotate(f"{policy.name}/{key}", value)

    def _add_failure(self, policy: Policy, binding: Binding, failure: Failure) -> None:
        if len(self._failures) == _FAILURES_MAX:
            return
        self._failures.append(
            {
                "message": failure.message,
                "policy": policy.name,
                "binding": binding.name,
                "expressionIndex": failure.index,
                "validationActions": list(binding.actions),
            }
        )
        self._request.audit_annotations[FAILURES] = orjson.dumps(self._failures).decode()

    def _annotate(self, key: str, value: str) -> None:
        """Adds the value of an annotation. Bindings with different parameters can have different values."""
        value = value.encode()[:_VALUE_BYTES_MAX].decode(errors="ignore")
        values = self._values.setdefault(key, [])
        if value not in values:
            values.append(value)
        self._request.audit_annotations[key] = ", ".join(values)


def _build_denial(request: AdmissionRequest, policy: Policy, binding: Binding, failure: Failure) -> errors.ApiError:
    message = (
        f"ValidatingAdmissionPolicy '{policy.name}' with binding '{binding.name}' denied request: {failure.message}"
    )
    error = request.forbidden(message)
    details = {**error.details, "causes": [{"message": message}]}
    return errors.ApiError(error.message, details=details, code=_CODES.get(failure.reason, 422), reason=failure.reason)
