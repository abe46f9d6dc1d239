"""Checks the expressions of an admission policy when a client writes it.

The plugins for both kinds of policies call `check`. `api.validation.policies` validates the other fields.
"""

from collections.abc import Iterator
from dataclasses import replace

from k8sfromscratch.api import errors
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import MUTATING_ADMISSION_POLICIES, VALIDATING_ADMISSION_POLICIES
from k8sfromscratch.core.admission import mutation_types
from k8sfromscratch.core.admission.expressions import Scope, build_scopes, check_result, compile_cached
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.cel import BOOL, DYN, NULL, STRING, CelError, CelType

_POLICIES = (MUTATING_ADMISSION_POLICIES, VALIDATING_ADMISSION_POLICIES)
_Expression = tuple[str, str, Scope, tuple[CelType, ...]]
"""The path of an expression, its text, its scope, and the types that it can return. No types means any type."""


def check(request: AdmissionRequest) -> None:
    """Checks the expressions of a policy that a client writes. Raises Invalid if one of them does not compile."""
    if request.resource not in _POLICIES or request.obj is None or request.subresource:
        return
    # Accept stored expressions, because a newer apiserver with more functions may have accepted them.
    stored = {text for _, text, _, _ in _list_expressions(request.old["spec"])} if request.old is not None else set()
    causes = [
        Cause("FieldValueInvalid", f'Invalid value: "{text}": {problem}', path)
        for path, text, scope, types in _list_expressions(request.obj["spec"])
        if text not in stored and (problem := _find_problem(text, scope, types))
    ]
    if causes:
        raise errors.invalid(
            request.resource.kind, request.obj["metadata"].get("name", ""), request.resource.group, causes
        )


def _find_problem(expression: str, scope: Scope, types: tuple[CelType, ...]) -> str:
    try:
        program = compile_cached(expression, scope, types[0] if scope.builds_objects else DYN)
    except CelError as error:
        return f"compilation failed: {error}"
    return check_result(program, *types) if types and not scope.builds_objects else ""


def _list_expressions(spec: Object) -> Iterator[_Expression]:
    variables = tuple((variable["name"], variable["expression"]) for variable in spec.get("variables") or ())
    scopes, scope = build_scopes(variables, spec.get("paramKind") is not None)
    for index, (name, expression) in enumerate(variables):
        yield f"spec.variables[{index}].expression", expression, scopes[name], ()
    for field, key, own_scope, types in (
        ("matchConditions", "expression", replace(scope, variables=()), (BOOL,)),
        ("validations", "expression", scope, (BOOL,)),
        ("validations", "messageExpression", replace(scope, has_authorizer=False), (STRING,)),
        ("auditAnnotations", "valueExpression", scope, (STRING, NULL)),
    ):
        for index, item in enumerate(spec.get(field) or ()):
            if item.get(key):
                yield f"spec.{field}[{index}].{key}", item[key], own_scope, types
    for index, mutation in enumerate(spec.get("mutations") or ()):
        for key, result in (("applyConfiguration", mutation_types.OBJECT), ("jsonPatch", mutation_types.PATCH)):
            if expression := (mutation.get(key) or {}).get("expression"):
                path = f"spec.mutations[{index}].{key}.expression"
                yield path, expression, replace(scope, builds_objects=True), (result,)
