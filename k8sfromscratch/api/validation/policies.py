"""Validates admission policies and their bindings. The admission checks whether the expressions compile.

Source: pkg/apis/admissionregistration/validation.
"""

import re

from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.names import check_dns_1035_label, check_dns_subdomain, check_path_segment, check_qualified_name
from k8sfromscratch.api.objects import Object, metadata_of, spec_of
from k8sfromscratch.api.validation.field import (
    check_enum,
    check_optional_enum,
    check_required_string,
    check_string,
    find_duplicates,
    forbidden,
    invalid,
    iterate_items,
    required,
)
from k8sfromscratch.api.validation.selectors import validate_label_selector
from k8sfromscratch.api.validation.webhooks import validate_conditions, validate_rule

_IDENTIFIER = re.compile(r"[_a-zA-Z][_a-zA-Z0-9]*")
_REASONS = ("Forbidden", "Invalid", "RequestEntityTooLarge", "Unauthorized")
_ACTIONS = ("Audit", "Deny", "Warn")
_PATCHES = {"ApplyConfiguration": "applyConfiguration", "JSONPatch": "jsonPatch"}
_ANNOTATIONS_MAX = 20
_ANNOTATION_BYTES_MAX = 5 * 1024
_NOTHING_ASKED = "validations or auditAnnotations must be non-empty"
_TWICE = (
    "must not contain both Deny and Warn (repeating the same validation failure information in the API response and"
    " headers serves no purpose)"
)


def validate_validating_admission_policy(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    causes = _validate_policy(spec)
    if not spec.get("validations") and not spec.get("auditAnnotations"):
        causes += [required(f"spec.{key}", _NOTHING_ASKED) for key in ("validations", "auditAnnotations")]
    for at, validation in iterate_items(spec, "validations", "spec"):
        causes += _validate_validation(validation, at)
    return causes + _validate_annotations(spec, metadata_of(obj).get("name") or "")


def _validate_annotations(spec: Object, policy: str) -> list[Cause]:
    """Validates auditAnnotations. Their keys in the audit log begin with the name of the policy."""
    annotations = spec.get("auditAnnotations") or []
    causes: list[Cause] = []
    if len(annotations) > _ANNOTATIONS_MAX:
        message = f"must not have more than {_ANNOTATIONS_MAX} auditAnnotations"
        causes.append(invalid("spec.auditAnnotations", annotations, message))
    for at, annotation in iterate_items(spec, "auditAnnotations", "spec"):
        key, expression = f"{policy}/{annotation.get('key') or ''}", annotation.get("valueExpression") or ""
        causes += [invalid(f"{at}.key", key, problem) for problem in check_qualified_name(key)]
        if not expression.strip():
            causes.append(required(f"{at}.valueExpression", "valueExpression is not specified"))
        elif len(expression.encode()) > _ANNOTATION_BYTES_MAX:
            message = f"must not exceed {_ANNOTATION_BYTES_MAX} bytes in length"
            causes.append(required(f"{at}.valueExpression", message))
    return causes + find_duplicates(
        (f"{at}.key", annotation.get("key")) for at, annotation in iterate_items(spec, "auditAnnotations", "spec")
    )


def validate_mutating_admission_policy(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    causes = _validate_policy(spec)
    for at, matched in iterate_items(spec.get("matchConstraints") or {}, "resourceRules", "spec.matchConstraints"):
        if "DELETE" in (matched.get("operations") or ()):
            causes += check_enum(f"{at}.operations", "DELETE", ("*", "CONNECT", "CREATE", "UPDATE"))
    if not spec.get("mutations"):
        causes.append(required("spec.mutations", "mutations must contain at least one item"))
    for at, mutation in iterate_items(spec, "mutations", "spec"):
        causes += _validate_mutation(mutation, at)
    if not spec.get("reinvocationPolicy"):
        return [*causes, required("spec.reinvocationPolicy")]
    return causes + check_enum("spec.reinvocationPolicy", spec["reinvocationPolicy"], ("IfNeeded", "Never"))


def _validate_mutation(mutation: Object, at: str) -> list[Cause]:
    kind = mutation.get("patchType")
    if not kind:
        return [required(f"{at}.patchType")]
    if kind not in _PATCHES:
        return check_enum(f"{at}.patchType", kind, tuple(_PATCHES))
    causes: list[Cause] = []
    for patch, field in _PATCHES.items():
        if patch != kind:
            if mutation.get(field) is not None:
                causes.append(forbidden(f"{at}.{field}", f"must not be specified when patchType is {kind}"))
        elif mutation.get(field) is None:
            causes.append(required(f"{at}.{field}", f"must be specified when patchType is {kind}"))
        elif not (mutation[field].get("expression") or "").strip():
            causes.append(required(f"{at}.{field}.expression", "expression is not specified"))
    return causes


def _validate_policy(spec: Object) -> list[Cause]:
    """Validates the fields that both kinds of policies have."""
    causes = check_optional_enum("spec.failurePolicy", spec.get("failurePolicy"), ("Fail", "Ignore"))
    kind = spec.get("paramKind")
    if kind is not None:
        causes += _validate_param_kind(kind, "spec.paramKind")
    match_constraints = spec.get("matchConstraints")
    causes += (
        [required("spec.matchConstraints")]
        if match_constraints is None
        else _validate_match_resources(match_constraints, "spec.matchConstraints", rules_required=True)
    )
    causes += validate_conditions(spec, "spec")
    for at, variable in iterate_items(spec, "variables", "spec"):
        causes += _validate_variable(variable, at)
    causes += find_duplicates(
        (f"{at}.name", variable.get("name") or "") for at, variable in iterate_items(spec, "variables", "spec")
    )
    return causes


def _validate_param_kind(kind: Object, path: str) -> list[Cause]:
    at = f"{path}.apiVersion"
    group, _, version = (kind.get("apiVersion") or "").rpartition("/")
    causes = check_string(at, group, check_dns_subdomain) if group else []
    causes += check_required_string(at, version, check_dns_1035_label)
    return causes + check_required_string(f"{path}.kind", kind.get("kind"), _check_kind)


def _check_kind(kind: str) -> list[str]:
    return [f"may have mixed case, but should otherwise match: {why}" for why in check_dns_1035_label(kind.lower())]


def validate_mutating_admission_policy_binding(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    causes = check_required_string("spec.policyName", spec.get("policyName"), check_dns_subdomain)
    reference = spec.get("paramRef")
    if reference is not None:
        causes += _validate_param_ref(reference, "spec.paramRef")
    if spec.get("matchResources") is not None:
        causes += _validate_match_resources(spec["matchResources"], "spec.matchResources", rules_required=False)
    return causes


def validate_validating_admission_policy_binding(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    causes = validate_mutating_admission_policy_binding(obj)
    actions = spec.get("validationActions") or []
    if not actions:
        return [*causes, required("spec.validationActions")]
    for index, action in enumerate(actions):
        causes += check_enum(f"spec.validationActions[{index}]", action, _ACTIONS)
    if "Deny" in actions and "Warn" in actions:
        causes.append(invalid("spec.validationActions", actions, _TWICE))
    return causes + find_duplicates(
        (f"spec.validationActions[{index}]", action) for index, action in enumerate(actions)
    )


def _validate_match_resources(match_resources: Object, path: str, *, rules_required: bool) -> list[Cause]:
    causes = check_optional_enum(f"{path}.matchPolicy", match_resources.get("matchPolicy"), ("Equivalent", "Exact"))
    if rules_required and not match_resources.get("resourceRules"):
        causes.append(required(f"{path}.resourceRules"))
    for key in ("resourceRules", "excludeResourceRules"):
        for at, rule in iterate_items(match_resources, key, path):
            causes += validate_rule(rule, at)
            listed = list(iterate_items(rule, "resourceNames", at))
            causes += [
                cause for at_name, name in listed for cause in check_string(at_name, str(name), check_path_segment)
            ]
            causes += find_duplicates(listed)
    for key in ("namespaceSelector", "objectSelector"):
        causes += validate_label_selector(match_resources.get(key), f"{path}.{key}")
    return causes


def _validate_variable(variable: Object, at: str) -> list[Cause]:
    name, causes = variable.get("name") or "", []
    if not name:
        causes.append(required(f"{at}.name", "name is not specified"))
    elif _IDENTIFIER.fullmatch(name) is None:
        causes.append(invalid(f"{at}.name", name, "name is not a valid CEL identifier"))
    if not (variable.get("expression") or "").strip():
        causes.append(required(f"{at}.expression", "expression is not specified"))
    return causes


def _validate_validation(validation: Object, at: str) -> list[Cause]:
    causes = check_optional_enum(f"{at}.reason", validation.get("reason"), _REASONS)
    if not (validation.get("expression") or "").strip():
        causes.append(required(f"{at}.expression", "expression is not specified"))
    message = validation.get("message")
    if message is not None and not message.strip():
        causes.append(invalid(f"{at}.message", message, "message must be non-empty if specified"))
    if "\n" in (message or "").strip():
        causes.append(invalid(f"{at}.message", message, "message must not contain line breaks"))
    return causes


def _validate_param_ref(reference: Object, path: str) -> list[Cause]:
    name, selector = reference.get("name"), reference.get("selector")
    causes = validate_label_selector(selector, f"{path}.selector")
    causes += check_string(f"{path}.name", name or "", check_path_segment)
    if name and selector is not None:
        message = "name and selector are mutually exclusive"
        causes += [forbidden(f"{path}.name", message), forbidden(f"{path}.selector", message)]
    if not name and selector is None:
        causes += [
            required(f"{path}.{key}", "one of name or selector must be specified") for key in ("name", "selector")
        ]
    if not reference.get("parameterNotFoundAction"):
        return [*causes, required(f"{path}.parameterNotFoundAction")]
    return causes + check_enum(
        f"{path}.parameterNotFoundAction", reference["parameterNotFoundAction"], ("Allow", "Deny")
    )
