"""MutatingAdmissionPolicies: CEL expressions that change the objects of requests, without a webhook.

A policy has the same parts as a ValidatingAdmissionPolicy (`validating`), with mutations instead of validations:

    ApplyConfiguration    an object that is merged into the object of the request, like in a server-side apply
    JSONPatch             a list of operations. If a `test` operation fails, the object does not change.

Each mutation receives the result of the previous one. If a mutation fails, failurePolicy Fail rejects the request, and
Ignore skips the mutation.

`components.apiserver.admission.mutating_policies` selects the policies of a request, and calls this module.

Source: apiserver/pkg/admission/plugin/policy/mutating.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, ClassVar

from k8sfromscratch.api import errors
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.schema.node import SchemaNode
from k8sfromscratch.components.apiserver.admission.decisions.policies.validating import (
    Binding,
    Policy,
    parse_common_fields,
    read_bindings,
)
from k8sfromscratch.core.admission import mutation_types
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.cel import CelEvaluationError
from k8sfromscratch.core.patch.json_patch import FailedTest, apply_json_patch
from k8sfromscratch.core.patch.structured_merge import merge


@dataclass(frozen=True, slots=True)
class Mutation:
    is_patch: bool
    expression: str


@dataclass(frozen=True, slots=True)
class MutatingPolicy(Policy):
    """A MutatingAdmissionPolicy.

    `is_reinvoked` means reinvocationPolicy IfNeeded: the policy runs again if the object changes after it.
    """

    builds_objects: ClassVar[bool] = True

    mutations: tuple[Mutation, ...]
    is_reinvoked: bool


def read(policies: Iterable[Object], bindings: Iterable[Object]) -> list[MutatingPolicy]:
    """Returns the policies that have a binding, sorted by name."""
    bound = read_bindings(bindings)
    ordered = sorted(policies, key=lambda policy: str(policy["metadata"]["name"]))
    return [_parse_policy(policy, bound[name]) for policy in ordered if (name := policy["metadata"]["name"]) in bound]


def _parse_policy(policy: Object, bindings: list[Binding]) -> MutatingPolicy:
    spec = policy["spec"]
    mutations = tuple(
        Mutation(True, mutation["jsonPatch"]["expression"])
        if mutation["patchType"] == "JSONPatch"
        else Mutation(False, mutation["applyConfiguration"]["expression"])
        for mutation in spec.get("mutations") or ()
    )
    is_reinvoked = spec.get("reinvocationPolicy") == "IfNeeded"
    return MutatingPolicy(**parse_common_fields(policy, bindings), mutations=mutations, is_reinvoked=is_reinvoked)


def meets_conditions(policy: MutatingPolicy, values: Mapping[str, Any]) -> bool:
    """Returns whether all match conditions are true. Raises CelEvaluationError."""
    return policy.evaluate(values).meets_conditions(policy.conditions)


def apply_mutation(
    policy: MutatingPolicy, mutation: Mutation, values: Mapping[str, Any], schema: SchemaNode | None
) -> Object:
    """Returns a changed copy of `values["object"]`. Raises CelEvaluationError."""
    obj: Object = values["object"]
    mutation_types.check_names(mutation.expression)
    wanted = mutation_types.PATCH if mutation.is_patch else mutation_types.OBJECT
    result = policy.evaluate(values).evaluate(mutation.expression, wanted)
    if mutation.is_patch:
        return _apply_patch(obj, result)
    if atomic := list(_list_atomic_fields(result, schema)):
        raise CelEvaluationError(
            "error applying patch: invalid ApplyConfiguration: may not mutate atomic arrays, maps or structs:"
            f" {', '.join(atomic)}"
        )
    merged: Object = merge(obj, result, schema)
    return merged


def _apply_patch(obj: Object, patch: list[Object]) -> Object:
    try:
        patched = apply_json_patch(obj, patch)
    except FailedTest:
        return obj
    except errors.ApiError as error:
        causes = error.details.get("causes") or [{"message": error.message}]
        raise CelEvaluationError(f"JSON Patch: {causes[0]['message']}") from error
    if not isinstance(patched, dict):
        raise CelEvaluationError("JSON Patch: the result of the patch is not an object")
    return patched


def _list_atomic_fields(value: Any, schema: SchemaNode | None, path: str = "") -> Iterator[str]:
    """Yields the paths of atomic lists and maps.

    An apply configuration cannot contain them, because it would replace the present ones as a whole.
    """
    if schema is None:
        return
    if isinstance(value, dict):
        if schema.map_type == "atomic":
            yield path
        for key, child in value.items():
            yield from _list_atomic_fields(child, schema.child(key), f"{path}.{key}")
    elif isinstance(value, list):
        if schema.list_type not in ("map", "set"):
            yield path
        for index, item in enumerate(value):
            yield from _list_atomic_fields(item, schema.items, f"{path}[{index}]")


def build_denial(request: AdmissionRequest, failures: list[tuple[MutatingPolicy, Binding, str]]) -> errors.ApiError:
    """Builds the error for a request with failed mutations."""
    messages = [
        f"policy '{policy.name}' with binding '{binding.name}' denied request: {reason}"
        for policy, binding, reason in failures
    ]
    details = {**request.forbidden("").details, "causes": [{"message": message} for message in messages]}
    return errors.ApiError(messages[0], details=details, code=403, reason="Invalid")
