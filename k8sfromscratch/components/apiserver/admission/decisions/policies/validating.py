"""ValidatingAdmissionPolicies: CEL expressions that check requests, without a webhook.

    policy     the requests to check (matchConstraints, matchConditions), and the expressions that must be true (validations)
    binding    the objects that the policy applies to (matchResources), its parameters (paramRef), and the action (Deny, Warn)

`expressions` lists the variables that expressions can use. A policy without a binding has no effect. If an expression
fails or the parameters are missing, the result is false with failurePolicy Fail, and true with Ignore.

Source: apiserver/pkg/admission/plugin/policy/validating.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, ClassVar

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.selectors.labels import EVERYTHING, Selector, parse_object
from k8sfromscratch.components.apiserver.admission.decisions.webhooks.matching import Rule, parse_rule
from k8sfromscratch.core.admission.expressions import Evaluation
from k8sfromscratch.core.cel import (
    BOOL,
    DYN,
    STRING,
    CelEvaluationError,
)

_MESSAGE_BYTES_MAX = 5 * 1024

_EVERY_RULE = Rule(frozenset("*"), frozenset("*"), frozenset("*"), (("*", "*"),))


@dataclass(frozen=True, slots=True)
class Constraints:
    """MatchResources. Without rules, it contains a rule that matches all requests."""

    rules: tuple[Rule, ...]
    excluded: tuple[Rule, ...]
    equivalent: bool
    namespace_selector: Selector
    object_selector: Selector


@dataclass(frozen=True, slots=True)
class Validation:
    expression: str
    message: str
    message_expression: str
    reason: str


@dataclass(frozen=True, slots=True)
class Binding:
    """A binding of a policy. If `constraints` is None, it applies to all requests that the policy matches."""

    name: str
    constraints: Constraints | None
    param_ref: Object | None
    actions: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Policy:
    """The common fields of both kinds of policies.

    `param_kind` is (apiVersion, kind). `conditions` and `variables` contain (name, expression). `is_fail_closed` means
    failurePolicy Fail.
    """

    builds_objects: ClassVar[bool] = False
    """Whether expressions can use the types of `mutation_types`."""

    name: str
    constraints: Constraints
    param_kind: tuple[str, str] | None
    conditions: tuple[tuple[str, str], ...]
    variables: tuple[tuple[str, str], ...]
    is_fail_closed: bool
    bindings: tuple[Binding, ...]

    def evaluate(self, values: Mapping[str, Any]) -> Evaluation:
        has_params = self.param_kind is not None
        return Evaluation(self.variables, values, has_params=has_params, builds_objects=self.builds_objects)


@dataclass(frozen=True, slots=True)
class ValidatingPolicy(Policy):
    """A ValidatingAdmissionPolicy. `annotations` contains the (key, expression) of its auditAnnotations."""

    validations: tuple[Validation, ...]
    annotations: tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True)
class Failure:
    """A validation that failed. `index` is its index in the policy.

    A fatal failure denies the request, regardless of the binding's actions.
    """

    message: str
    reason: str = "Invalid"
    index: int = 0
    is_fatal: bool = False


@dataclass(frozen=True, slots=True)
class Verdict:
    """The result of a policy for a request. `annotations` are for the audit log."""

    failures: Sequence[Failure] = ()
    annotations: Mapping[str, str] = field(default_factory=dict)


def read(policies: Iterable[Object], bindings: Iterable[Object]) -> list[ValidatingPolicy]:
    """Returns the policies that have a binding, sorted by name."""
    bound = read_bindings(bindings)
    ordered = sorted(policies, key=lambda policy: str(policy["metadata"]["name"]))
    return [
        _parse_policy(policy, bound[policy["metadata"]["name"]])
        for policy in ordered
        if policy["metadata"]["name"] in bound
    ]


def read_bindings(bindings: Iterable[Object]) -> dict[str, list[Binding]]:
    """Returns the bindings by the name of their policy."""
    bindings_by_policy: dict[str, list[Binding]] = {}
    for binding in sorted(bindings, key=lambda binding: str(binding["metadata"]["name"])):
        bindings_by_policy.setdefault(binding["spec"].get("policyName", ""), []).append(_parse_binding(binding))
    return bindings_by_policy


def evaluate(policy: ValidatingPolicy, values: Mapping[str, Any]) -> Verdict:
    """Evaluates a policy for a request.

    `values` contains the variables of `expressions`, except those of the policy.
    """
    run = policy.evaluate(values)
    try:
        if not run.meets_conditions(policy.conditions):
            return Verdict()
    except CelEvaluationError as error:
        return Verdict([Failure(str(error))] if policy.is_fail_closed else [])
    failures = _validate(policy, run)
    if not policy.annotations:
        return Verdict(failures)
    # The annotations have their own cost limit.
    annotations, errors = _annotate(policy, policy.evaluate(values))
    return Verdict([*failures, *errors], annotations)


def reject_configuration(policy: Policy, reason: str) -> Verdict:
    """Returns the result for a binding without parameters."""
    failure = Failure(f"failed to configure binding: {reason}", is_fatal=True)
    return Verdict([failure] if policy.is_fail_closed else [])


def _validate(policy: ValidatingPolicy, run: Evaluation) -> list[Failure]:
    failures: list[Failure] = []
    for index, validation in enumerate(policy.validations):
        try:
            if not run.evaluate(validation.expression, BOOL):
                failures.append(Failure(_build_message(validation, run), validation.reason, index))
        except CelEvaluationError as error:
            if policy.is_fail_closed:
                message = f"expression '{validation.expression}' resulted in error: {error}"
                failures.append(Failure(message, index=index))
    return failures


def _annotate(policy: ValidatingPolicy, run: Evaluation) -> tuple[dict[str, str], list[Failure]]:
    """Returns the audit annotations by key. Omits empty values. An error denies the request with failurePolicy Fail."""
    annotations: dict[str, str] = {}
    failures: list[Failure] = []
    for key, expression in policy.annotations:
        try:
            value = run.evaluate(expression, DYN)
        except CelEvaluationError as error:
            if policy.is_fail_closed:
                failures.append(Failure(f"expression '{expression}' resulted in error: {error}", is_fatal=True))
            continue
        if isinstance(value, str) and value.strip():
            annotations[key] = value.strip()
    return annotations, failures


def _build_message(validation: Validation, run: Evaluation) -> str:
    if validation.message_expression:
        try:
            message = str(run.evaluate(validation.message_expression, STRING, has_authorizer=False)).strip()
        except CelEvaluationError:
            message = ""
        if message and "\n" not in message and len(message.encode()) <= _MESSAGE_BYTES_MAX:
            return message
    return validation.message.strip() or f"failed expression: {validation.expression.strip()}"


def _parse_policy(policy: Object, bindings: Sequence[Binding]) -> ValidatingPolicy:
    validations = tuple(
        Validation(
            validation["expression"],
            validation.get("message", ""),
            validation.get("messageExpression", ""),
            validation.get("reason") or "Invalid",
        )
        for validation in policy["spec"].get("validations") or ()
    )
    annotations = tuple((item["key"], item["valueExpression"]) for item in policy["spec"].get("auditAnnotations") or ())
    return ValidatingPolicy(**parse_common_fields(policy, bindings), validations=validations, annotations=annotations)


def parse_common_fields(policy: Object, bindings: Sequence[Binding]) -> dict[str, Any]:
    """Returns the arguments for the fields of `Policy`."""
    spec = policy["spec"]
    kind = spec.get("paramKind")
    return {
        "name": policy["metadata"]["name"],
        "constraints": _parse_constraints(spec.get("matchConstraints") or {}),
        "param_kind": (kind.get("apiVersion", ""), kind.get("kind", "")) if kind else None,
        "conditions": tuple((item["name"], item["expression"]) for item in spec.get("matchConditions") or ()),
        "variables": tuple((item["name"], item["expression"]) for item in spec.get("variables") or ()),
        "is_fail_closed": spec.get("failurePolicy", "Fail") == "Fail",
        "bindings": tuple(bindings),
    }


def _parse_binding(binding: Object) -> Binding:
    spec = binding["spec"]
    constraints = spec.get("matchResources")
    return Binding(
        binding["metadata"]["name"],
        _parse_constraints(constraints) if constraints else None,
        spec.get("paramRef"),
        tuple(spec.get("validationActions") or ()),
    )


def _parse_constraints(match_resources: Object) -> Constraints:
    return Constraints(
        tuple(parse_rule(rule) for rule in match_resources.get("resourceRules") or ()) or (_EVERY_RULE,),
        tuple(parse_rule(rule) for rule in match_resources.get("excludeResourceRules") or ()),
        match_resources.get("matchPolicy", "Equivalent") == "Equivalent",
        parse_object(match_resources.get("namespaceSelector") or {}) or EVERYTHING,
        parse_object(match_resources.get("objectSelector") or {}) or EVERYTHING,
    )
