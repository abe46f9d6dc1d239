"""The expressions of admission policies: their variables, their types, and their evaluation for a request.

    object, oldObject             in the version of the matching rule. null if the request has no such object
    request                       the AdmissionRequest without the objects
    namespaceObject               the namespace of a namespaced object
    params                        the parameters of the binding, for policies with a paramKind
    authorizer                    the permissions of the user (`core.admission.authorizer`)
    variables                     variables of the policy. Each one can use the previous ones.

A variable is evaluated when an expression first reads it.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from k8sfromscratch.common.bounded_cache import cached
from k8sfromscratch.core.admission import authorizer, mutation_types
from k8sfromscratch.core.cel import (
    BOOL,
    DYN,
    INT,
    STRING,
    TIMESTAMP,
    CelError,
    CelEvaluationError,
    CelType,
    CostExceeded,
    Program,
    compile_expression,
    list_of,
    map_of,
    object_of,
)
from k8sfromscratch.core.cel.types import Field, type_name

CALL_COST_MAX = 1_000_000
"""The cost limit of one expression. Upstream has the same limit."""
COST_MAX = 10_000_000
"""The cost limit of all expressions of a policy for one request. Upstream has the same limit."""
_EXPRESSIONS_BYTES_MAX = 1024**2
"""Limits the cache. It is enough for several thousand usual expressions."""
_PLAIN_KINDS = frozenset(("bool", "int", "uint", "double", "string", "bytes", "null", "timestamp", "duration"))


def _build_request_type() -> CelType:
    names = {"group": STRING, "version": STRING}
    kind = object_of("kubernetes.GroupVersionKind", {**names, "kind": STRING})
    resource = object_of("kubernetes.GroupVersionResource", {**names, "resource": STRING})
    user = {"username": STRING, "uid": STRING, "groups": list_of(STRING), "extra": map_of(STRING, list_of(STRING))}
    texts = dict.fromkeys(("subResource", "requestSubResource", "name", "namespace", "operation"), STRING)
    return object_of(
        "kubernetes.AdmissionRequest",
        {
            **texts,
            "kind": kind,
            "requestKind": kind,
            "resource": resource,
            "requestResource": resource,
            "userInfo": object_of("kubernetes.UserInfo", user),
            "dryRun": BOOL,
            "options": DYN,
        },
    )


def _build_namespace_type() -> CelType:
    texts = dict.fromkeys(("name", "generateName", "namespace", "resourceVersion"), STRING)
    metadata = {
        **texts,
        "labels": map_of(STRING, STRING),
        "annotations": map_of(STRING, STRING),
        "creationTimestamp": TIMESTAMP,
        "deletionTimestamp": TIMESTAMP,
        "deletionGracePeriodSeconds": INT,
        "generation": INT,
        "finalizers": list_of(STRING),
    }
    metadata_type = object_of("kubernetes.NamespaceMetadata", metadata)
    # Upstream's type has this name.
    fields = {**metadata_type.fields, "UID": Field("uid", STRING)}
    condition = {**dict.fromkeys(("status", "type", "message", "reason"), STRING), "lastTransitionTime": TIMESTAMP}
    conditions = list_of(object_of("kubernetes.NamespaceCondition", condition))
    return object_of(
        "kubernetes.Namespace",
        {
            "metadata": CelType("object", name=metadata_type.name, fields=fields),
            "spec": object_of("kubernetes.NamespaceSpec", {"finalizers": list_of(STRING)}),
            "status": object_of("kubernetes.NamespaceStatus", {"conditions": conditions, "phase": STRING}),
        },
    )


REQUEST = _build_request_type()
NAMESPACE = _build_namespace_type()


@dataclass(frozen=True, slots=True)
class Scope:
    """What an expression can use. `variables` contains the (name, type) of the policy's variables."""

    has_params: bool = False
    has_authorizer: bool = True
    builds_objects: bool = False
    """Whether expressions can use the types of `mutation_types`."""
    variables: tuple[tuple[str, CelType], ...] = ()


@cached(_EXPRESSIONS_BYTES_MAX)
def compile_cached(expression: str, scope: Scope, result: CelType) -> Program:
    """Compiles an expression, or returns it from the cache. Raises CelError."""
    return compile_expression(
        expression,
        declare_variables(scope),
        result=None if result == DYN else result,
        types=mutation_types.TYPES if scope.builds_objects else None,
        functions=(*authorizer.FUNCTIONS, *(mutation_types.FUNCTIONS if scope.builds_objects else ())),
    )


def declare_variables(scope: Scope) -> dict[str, CelType]:
    """Returns the types of all variables. `object`, `oldObject` and `params` can have any type."""
    return {
        "object": DYN,
        "oldObject": DYN,
        "request": REQUEST,
        "namespaceObject": NAMESPACE,
        "variables": object_of("kubernetes.variables", dict(scope.variables)),
        **({"params": DYN} if scope.has_params else {}),
        **(authorizer.VARIABLES if scope.has_authorizer else {}),
    }


def check_result(program: Program, *wanted: CelType) -> str:
    """Returns an error unless the program returns one of the types. A new expression cannot return dyn instead."""
    if program.type.kind in [type_.kind for type_ in wanted]:
        return ""
    types = str(wanted[0]) if len(wanted) == 1 else f"one of [{' '.join(map(type_name, wanted))}]"
    return f"must evaluate to {types} but got {program.type}"


@cached(_EXPRESSIONS_BYTES_MAX)
def build_scopes(variables: tuple[tuple[str, str], ...], has_params: bool) -> tuple[Mapping[str, Scope], Scope]:
    """Returns the scope of each variable by name, and the scope of the other expressions.

    `variables` contains (name, expression). Variables that do not compile have the type dyn.
    """
    scope = Scope(has_params=has_params)
    scopes: dict[str, Scope] = {}
    for name, expression in variables:
        scopes[name] = scope
        try:
            type_ = simplify(compile_cached(expression, scope, DYN).type)
        except CelError:
            type_ = DYN
        scope = replace(scope, variables=(*scope.variables, (name, type_)))
    return scopes, scope


def simplify(type_: CelType) -> CelType:
    """Returns the type of a variable. Only simple types, lists and maps are checked when the policy is created."""
    if type_.kind in ("list", "map"):
        return CelType(type_.kind, tuple(map(simplify, type_.params)))
    return CelType(type_.kind) if type_.kind in _PLAIN_KINDS else DYN


class _Variables(dict[str, Any]):
    """The values of the variables. It evaluates each one when it is first read, and keeps its value or error."""

    def __init__(self, names: Iterable[str], evaluate: Callable[[str], Any]) -> None:
        super().__init__()
        self._names, self._evaluate = frozenset(names), evaluate
        self._errors: dict[str, CelEvaluationError] = {}

    def __contains__(self, name: object) -> bool:
        return name in self._names

    def __missing__(self, name: str) -> Any:
        if name not in self._names:
            raise KeyError(name)
        if name not in self._errors:
            try:
                self[name] = value = self._evaluate(name)
                return value
            except CelEvaluationError as error:
                self._errors[name] = CelEvaluationError(f'composited variable "{name}" fails to evaluate: {error}')
        raise self._errors[name]


class Evaluation:
    """Evaluates the expressions of one policy for one request, and limits their total cost.

    `variables` contains the (name, expression) of the policy's variables. `values` contains the other variables.
    """

    def __init__(
        self,
        variables: tuple[tuple[str, str], ...],
        values: Mapping[str, Any],
        *,
        has_params: bool,
        builds_objects: bool = False,
    ) -> None:
        self._expressions = dict(variables)
        self._scopes, scope = build_scopes(variables, has_params)
        self._scope = replace(scope, builds_objects=builds_objects)
        self._values = {**values, "variables": _Variables(self._expressions, self._evaluate_variable)}
        self._remaining_cost = COST_MAX

    def meets_conditions(self, conditions: Iterable[tuple[str, str]]) -> bool:
        """Returns whether all match conditions (name, expression) are true. Raises CelEvaluationError.

        If one condition is false, errors of the others are ignored.
        """
        errors: list[str] = []
        for name, expression in conditions:
            try:
                if not self.evaluate(expression, BOOL):
                    return False
            except CelEvaluationError as error:
                errors.append(f"{name}: {error}")
        if errors:
            raise CelEvaluationError("; ".join(errors))
        return True

    def evaluate(self, expression: str, result: CelType, *, has_authorizer: bool = True) -> Any:
        """Evaluates an expression. Raises CelEvaluationError."""
        scope = self._scope if has_authorizer else replace(self._scope, has_authorizer=False)
        return self._run(expression, scope, result, keeps_types=False)

    def _evaluate_variable(self, name: str) -> Any:
        return self._run(self._expressions[name], self._scopes[name], DYN, keeps_types=True)

    def _run(self, expression: str, scope: Scope, result: CelType, *, keeps_types: bool) -> Any:
        try:
            program = compile_cached(expression, scope, result)
        except CelError as error:
            raise CelEvaluationError(f"compilation failed: {error}") from error
        if self._remaining_cost <= 0:
            raise CostExceeded
        try:
            value, cost = program.evaluate_with_cost(
                self._values, cost_limit=min(CALL_COST_MAX, self._remaining_cost), keeps_types=keeps_types
            )
        except CostExceeded:
            self._remaining_cost = 0
            raise
        # The variables that the expression has read have reduced the remaining cost too.
        self._remaining_cost -= cost
        if self._remaining_cost < 0:
            raise CostExceeded
        return value
