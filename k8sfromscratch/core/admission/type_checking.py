"""Checks the types of a ValidatingAdmissionPolicy's expressions for each kind that the policy matches.

    object.spec.replica > 1      "apps/v1, Kind=Deployment: ERROR: <input>:1:12: undefined field 'replica'"

When a client writes a policy, `object` can have any type. The controller therefore writes these warnings to
`status.typeChecking`. They do not change what the policy does. Rules with wildcards and subresources are not checked, nor
are values without a schema.

Source: apiserver/pkg/admission/plugin/policy/validating/typechecking.go.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import islice, product

from k8sfromscratch.api.objects import Object
from k8sfromscratch.core.admission import authorizer
from k8sfromscratch.core.admission.expressions import Scope, declare_variables, simplify
from k8sfromscratch.core.cel import DYN, CelError, CelType, compile_expression, object_of

KINDS_MAX = 10
"""The maximum number of kinds that are checked for one policy, which limits the time."""


def list_matched(policy: Object) -> list[tuple[str, str, str]]:
    """Returns (group, version, resource) of the first resources that a policy names without wildcards, sorted."""
    rules = (policy["spec"].get("matchConstraints") or {}).get("resourceRules") or ()
    return sorted(set(islice((resource for rule in rules for resource in _list_resources(rule)), KINDS_MAX)))


def _list_resources(rule: Object) -> Iterator[tuple[str, str, str]]:
    groups, versions, resources = (rule.get(key) or () for key in ("apiGroups", "apiVersions", "resources"))
    if any("*" in name for name in (*groups, *versions)):
        return
    yield from product(
        sorted(groups), sorted(versions), sorted(name for name in resources if "*" not in name and "/" not in name)
    )


def find_warnings(policy: Object, kinds: Sequence[tuple[str, CelType]], params: CelType = DYN) -> list[Object]:
    """Returns the `expressionWarnings` of a policy.

    `kinds` contains the name, such as `apps/v1, Kind=Deployment`, and the type of each matched kind. `params` is the
    type of the parameters.
    """
    scopes = [(name, _declare(policy, type_, params)) for name, type_ in kinds]
    warnings: list[Object] = []
    for index, validation in enumerate(policy["spec"].get("validations") or ()):
        for key in ("expression", "messageExpression"):
            problems = [
                f"{name}: {problem}\n"
                for name, variables in scopes
                if (problem := _find_problem(validation.get(key) or "", variables))
            ]
            if problems:
                warnings.append({"fieldRef": f"spec.validations[{index}].{key}", "warning": "\n".join(problems)})
    return warnings


def _declare(policy: Object, type_: CelType, params: CelType) -> Mapping[str, CelType]:
    """Returns the types of all variables for one kind. A variable with an error has the type dyn."""
    declared = {**declare_variables(Scope()), "object": type_, "oldObject": type_}
    if policy["spec"].get("paramKind"):
        declared["params"] = params
    types: dict[str, CelType] = {}
    for variable in policy["spec"].get("variables") or ():
        try:
            types[variable["name"]] = simplify(_compile(variable["expression"], declared))
        except CelError:
            types[variable["name"]] = DYN
        declared = {**declared, "variables": object_of("kubernetes.variables", types)}
    return declared


def _find_problem(expression: str, variables: Mapping[str, CelType]) -> str:
    try:
        if expression:
            _compile(expression, variables)
    except CelError as error:
        return str(error)
    return ""


def _compile(expression: str, variables: Mapping[str, CelType]) -> CelType:
    return compile_expression(expression, variables, functions=authorizer.FUNCTIONS).type
