"""matchConditions: CEL expressions that must all be true, or the webhook is not called.

    object, oldObject     in the version that the webhook receives. null if the request has no such object
    request               the AdmissionRequest without the objects
    authorizer            the permissions of the user (`authorizer`)

If one condition is false, errors of the others are ignored. Otherwise failurePolicy decides what an error means.

Source: apiserver/pkg/admission/plugin/webhook/matchconditions.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from k8sfromscratch.api import errors
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object
from k8sfromscratch.common.bounded_cache import cached
from k8sfromscratch.components.apiserver.admission.decisions.webhooks.matching import CONFIGURATIONS, Webhook
from k8sfromscratch.core.admission import authorizer
from k8sfromscratch.core.admission.expressions import CALL_COST_MAX, REQUEST, check_result
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.cel import BOOL, DYN, CelError, CelEvaluationError, CelType, Program, compile_expression

VARIABLES = {"object": DYN, "oldObject": DYN, "request": REQUEST, **authorizer.VARIABLES}
COST_MAX = 2_500_000
"""The cost limit of all conditions of a webhook. Upstream has the same limit."""
_EXPRESSIONS_BYTES_MAX = 1024**2
"""Limits the cache. It is enough for several thousand usual expressions."""


@cached(_EXPRESSIONS_BYTES_MAX)
def _compile(expression: str, result: CelType = BOOL) -> Program:
    """Compiles an expression, or returns it from the cache. Raises CelError."""
    return compile_expression(expression, VARIABLES, result=result, functions=authorizer.FUNCTIONS)


def meets_conditions(webhook: Webhook, values: Mapping[str, Any]) -> bool:
    """Returns whether all conditions are true for the values of VARIABLES.

    Raises CelEvaluationError if a condition fails and failurePolicy is Fail.
    """
    failures: list[str] = []
    remaining_cost = COST_MAX
    for name, expression in webhook.conditions:
        try:
            cost_limit = min(CALL_COST_MAX, remaining_cost)
            holds, cost = _compile(expression).evaluate_with_cost(values, cost_limit=cost_limit)
            remaining_cost -= cost
        except (CelError, CelEvaluationError) as error:
            failures.append(f"{name}: {error}")
            continue
        if not holds:
            return False
    if failures and webhook.is_fail_closed:
        raise CelEvaluationError("; ".join(failures))
    return not failures


def check(request: AdmissionRequest) -> None:
    """Checks the conditions of a webhook configuration that a client writes.

    Raises Invalid if one of them does not compile.
    """
    if request.resource not in CONFIGURATIONS or request.obj is None:
        return
    stored_expressions = _list_expressions(request.old)
    causes: list[Cause] = []
    for path, condition in _list_conditions(request.obj):
        expression = condition.get("expression") or ""
        # Accept stored expressions, because a newer apiserver with more functions may have accepted them.
        if expression in stored_expressions:
            continue
        try:
            problem = check_result(_compile(expression, DYN), BOOL)
        except CelError as error:
            problem = f"compilation failed: {error}"
        if problem:
            causes.append(Cause("FieldValueInvalid", f'Invalid value: "{expression}": {problem}', f"{path}.expression"))
    if causes:
        raise errors.invalid(
            request.resource.kind, request.obj["metadata"].get("name", ""), request.resource.group, causes
        )


def _list_conditions(configuration: Object) -> Sequence[tuple[str, Object]]:
    return [
        (f"webhooks[{index}].matchConditions[{position}]", condition)
        for index, webhook in enumerate(configuration.get("webhooks") or ())
        for position, condition in enumerate(webhook.get("matchConditions") or ())
    ]


def _list_expressions(configuration: Object | None) -> frozenset[str]:
    return frozenset(condition.get("expression") or "" for _, condition in _list_conditions(configuration or {}))
