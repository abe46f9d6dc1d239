"""Decodes and checks objects of built-in kinds, and provides their schemas.

    decode(PODS, body)            bytes → (object, warnings); raises BadRequest with upstream's messages
    check(PODS, obj)              the same for a parsed object
    field_schema(PODS)            the tree that strategic merge patch and server-side apply use

The validator of a kind is compiled when it is first needed; this takes a few milliseconds for Pods. Decoded objects
have quantities and times in canonical form, and no null fields.

`api.custom_resources.decode` decodes custom resources, `api.defaults` adds default values, and `api.validation` checks the
meaning of fields.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import cache, cached_property
from typing import Any, Literal, NamedTuple

from pydantic_core import SchemaValidator, ValidationError

from k8sfromscratch.api import registry
from k8sfromscratch.api.encoding import json_body
from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.schema import data as schema_data
from k8sfromscratch.api.schema.compile import ALTERNATIVE_KEYWORD, SCHEMA_ALTERNATIVES, compile_validator
from k8sfromscratch.api.schema.json_fields import compile_omitter
from k8sfromscratch.api.schema.known_specs import KnownSpecs, encode_spec
from k8sfromscratch.api.schema.node import SchemaNode
from k8sfromscratch.api.schema.wording import Location, build_decode_message, format_path, sort_by_position

FieldValidation = Literal["Strict", "Warn", "Ignore"]
Kind = Resource | tuple[str, str]
"""A resource, or (apiVersion, kind) for kinds without one: Scale, Eviction, DeleteOptions, TokenRequest and others.
"""

OBJECT_META = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"
STRICT_ERRORS_MAX = 100
"""The maximum number of unknown fields in an error or warning. Upstream has the same limit."""


class CheckResult(NamedTuple):
    """The result of `Schema.check`.

    `unknown` are the paths of removed fields. `problems` are pydantic-core's errors. If there are any, `value` is the
    unchanged input.
    """

    value: Any
    unknown: tuple[Location, ...] = ()
    problems: tuple[Mapping[str, Any], ...] = ()


class Schema:
    def __init__(self, root: SchemaNode) -> None:
        self.root = root

    @cached_property
    def _validator(self) -> SchemaValidator:
        return compile_validator(self.root)

    @cached_property
    def _complete(self) -> Callable[[Any], Any]:
        """Returns a function that checks a value and completes its fields. It checks equal specs only once."""
        validate, omit = compile_validator(self.root, complete=True).validate_python, compile_omitter(self.root)
        known = KnownSpecs()

        def complete(value: Any) -> Any:
            key = encode_spec(value)
            spec = known.find(key)
            if spec is not None:
                return {**omit(validate({**value, "spec": {}})), "spec": spec}
            completed = omit(validate(value))
            known.store(key, completed.get("spec"))
            return completed

        return complete

    def check(self, value: Any, *, complete: bool = False) -> CheckResult:
        """Checks the types and removes unknown fields. Does not change the given value.

        With `complete`, the result has the fields that Go's JSON encoder would write (`json_fields`).
        """
        validate = self._complete if complete else self._validator.validate_python
        try:
            return CheckResult(validate(value))
        except ValidationError as error:
            errors = error.errors(include_url=False)
        if any(e["input"] is None for e in errors):
            without = remove_nulls(self.root, value)
            if without != value:
                return self.check(without, complete=complete)
        unknown = tuple(sort_by_position((e["loc"] for e in errors if e["type"] == "extra_forbidden"), value))
        problems = tuple(e for e in errors if e["type"] != "extra_forbidden")
        if problems:
            return CheckResult(value, unknown, problems)
        return CheckResult(validate(_prune(value, unknown)), unknown)


def decode(
    kind: Kind, body: bytes, *, field_validation: FieldValidation = "Warn", complete: bool = False
) -> tuple[Object, list[str]]:
    """Decodes the body of a request. Returns the object and warnings for the client. Raises BadRequest.

    With `complete`, the object has the fields that Go's JSON encoder would write.
    """
    try:
        value, duplicates = json_body.parse(body)
    except BadRequest as error:
        raise BadRequest(
            f"the object provided is unrecognized (must be of type {_get_names(kind)[1]}): {error.message}"
        ) from None
    return _check(kind, value, duplicates, field_validation, complete)


def check(
    kind: Kind,
    obj: Any,
    *,
    duplicates: Sequence[str] = (),
    field_validation: FieldValidation = "Warn",
    complete: bool = False,
) -> tuple[Object, list[str]]:
    """Does the same as `decode` for a parsed object, for example after a patch.

    `duplicates` are the parser's messages about duplicate keys. Raises BadRequest.
    """
    return _check(kind, obj, duplicates, field_validation, complete)


def find_schema(kind: Kind) -> Schema:
    """Returns the schema of a built-in kind. Raises KeyError for other kinds."""
    return _load_schema(*_get_names(kind))


def field_schema(kind: Kind) -> SchemaNode:
    return find_schema(kind).root


def find_definition_name(api_version: str, kind: str) -> str | None:
    """Returns the name of a definition in a stable version or in one of `beta_versions`."""
    if not api_version.startswith("resource.k8s.io/v1beta"):
        return schema_data.load_definition_names().get((api_version, kind))
    from k8sfromscratch.api.schema import beta_versions

    return beta_versions.load_definition_names().get((api_version, kind))


def find_structure(definition: str) -> Mapping[str, Any]:
    """Returns the schema of a definition, also of a beta version. Raises KeyError."""
    if not definition.startswith(schema_data.BETA_TYPES):
        return schema_data.load_structures()[definition]
    from k8sfromscratch.api.schema import beta_versions

    return beta_versions.load_structures()[definition]


def find_descriptions(definition: str) -> tuple[str, Mapping[str, str]]:
    """Returns the description of a definition and those of its properties, also of a beta version. Raises KeyError."""
    if not definition.startswith(schema_data.BETA_TYPES):
        return schema_data.load_descriptions()[definition]
    from k8sfromscratch.api.schema import beta_versions

    return beta_versions.load_descriptions()[definition]


@cache
def find_definition(name: str) -> SchemaNode:
    """Returns the schema of a definition by its full name, for example `io.k8s.api.core.v1.Pod`. Raises KeyError."""
    package, _, short = name.rpartition(".")
    if short in SCHEMA_ALTERNATIVES:
        # The published definition has no type, because the value can also have another type than a schema.
        name = f"{package}.JSONSchemaProps"
        return SchemaNode({**find_structure(name), ALTERNATIVE_KEYWORD: short}, find_definition, name)
    return SchemaNode(find_structure(name), find_definition, name)


@cache
def _load_schema(api_version: str, kind: str) -> Schema:
    name = find_definition_name(api_version, kind)
    if name is None:
        raise KeyError((api_version, kind))
    return Schema(find_definition(name))


def _get_names(kind: Kind) -> tuple[str, str]:
    return (kind.api_version, kind.kind) if isinstance(kind, Resource) else kind


def _check(
    kind: Kind, value: Any, duplicates: Sequence[str], field_validation: FieldValidation, complete: bool
) -> tuple[Object, list[str]]:
    api_version, name = _get_names(kind)
    if not isinstance(value, dict):
        raise BadRequest(
            f"the object provided is unrecognized (must be of type {name}): couldn't get version/kind; json parse"
            " error: not an object"
        )
    check_kind(value, api_version, name)
    schema = _load_schema(api_version, name)
    result = schema.check(value, complete=complete)
    if result.problems:
        raise _build_error(api_version, name, _describe_first_problem(schema.root, result, value))
    warnings = [f'unknown field "{format_path(location)}"' for location in result.unknown[:STRICT_ERRORS_MAX]]
    warnings += duplicates[: STRICT_ERRORS_MAX - len(warnings)]
    if warnings and field_validation == "Strict":
        raise _build_error(api_version, name, f"strict decoding error: {', '.join(warnings)}")
    obj: Object = {"apiVersion": api_version, "kind": name, **result.value}
    obj["apiVersion"], obj["kind"] = api_version, name
    return obj, warnings if field_validation == "Warn" else []


def check_kind(value: Mapping[str, Any], api_version: str, name: str) -> None:
    """Checks that `apiVersion` and `kind` of a body are missing or equal to those of the request's path.

    Raises BadRequest.
    """
    for field in ("apiVersion", "kind"):
        if not isinstance(value.get(field) or "", str):
            message = (
                f"couldn't get version/kind; json parse error: json: cannot unmarshal into Go struct field .{field} of"
                " type string"
            )
            raise BadRequest(f"the object provided is unrecognized (must be of type {name}): {message}")
    given_version, given_kind = value.get("apiVersion") or api_version, value.get("kind") or name
    if given_version != api_version:
        raise BadRequest(
            f"the API version in the data ({given_version}) does not match the expected API version ({api_version})"
        )
    if given_kind == name:
        return
    version = api_version.rsplit("/", 1)[-1]
    if registry.find_kind(given_version, given_kind) is None:
        raise BadRequest(
            f'{given_kind} in version "{version}" cannot be handled as a {name}: no kind "{given_kind}" is registered'
            f' for version "{given_version}"'
        )
    raise BadRequest(
        f'{given_kind} in version "{version}" cannot be handled as a {name}: converting ({version}.{given_kind}) to'
        f" ({version}.{name}): unknown conversion"
    )


def _describe_first_problem(root: SchemaNode, result: CheckResult, document: Any) -> str:
    by_location = {tuple(problem["loc"]): problem for problem in reversed(result.problems)}
    return build_decode_message(root, by_location[sort_by_position(by_location, document)[0]])


def _build_error(api_version: str, kind: str, reason: str) -> BadRequest:
    return BadRequest(f'{kind} in version "{api_version.rsplit("/", 1)[-1]}" cannot be handled as a {kind}: {reason}')


def _prune(value: Any, unknown: tuple[Location, ...]) -> Any:
    """Returns the value without the fields at the paths `unknown`.

    Copies only the objects and lists that contain them.
    """
    by_step: dict[str | int, list[Location]] = {}
    for location in unknown:
        by_step.setdefault(location[0], []).append(location[1:])
    copy = value.copy()
    for step, remainders in by_step.items():
        if () in remainders:
            del copy[step]
        else:
            copy[step] = _prune(value[step], tuple(remainders))
    return copy


_ZERO: Mapping[str, Any] = {"string": "", "integer": 0, "number": 0, "boolean": False}


def remove_nulls(node: SchemaNode | None, value: Any) -> Any:
    """Removes nulls as Go's decoder does: null fields are absent, and nulls in lists and maps become zero values.

    Free-form JSON keeps its nulls.
    """
    if node is None or not (node.properties or node.items or node.additional):
        return value
    if isinstance(value, dict):
        if not node.is_struct:
            return {name: _replace_null(node.additional, child) for name, child in value.items()}
        return {
            name: remove_nulls(node.properties.get(name), child)
            for name, child in value.items()
            if child is not None or node.properties.get(name) is None
        }
    if isinstance(value, list):
        return [_replace_null(node.items, child) for child in value]
    return value


def _replace_null(node: SchemaNode | None, value: Any) -> Any:
    if value is not None or node is None:
        return remove_nulls(node, value)
    if node.type == "array":
        return []
    if node.type == "object":
        return {}
    return "0" if node.format == "quantity" else _ZERO.get(node.type)
