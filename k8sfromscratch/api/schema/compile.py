"""Compiles a `SchemaNode` to a validator of pydantic-core. It checks types, adds defaults and finds unknown fields.

The validator follows Go's decoder for structs: no field is required, integers have a size, times and quantities are
normalized. `decode` removes nulls before the validation. Validation of custom resources reports all wrong values, so
they have a different validator: `structural`.

By default, pydantic-core converts values to the expected type. All schemas in this module are therefore strict.
Numbers, IntOrString and times have no strict schema, so functions check them.
"""

from collections.abc import Callable, Mapping
from copy import deepcopy
from functools import partial
from typing import Any

from pydantic_core import CoreSchema, PydanticCustomError, SchemaValidator, core_schema

from k8sfromscratch.api.schema import data as schema_data
from k8sfromscratch.api.schema import scalars
from k8sfromscratch.api.schema.json_fields import build_zero_value, find_kept_fields
from k8sfromscratch.api.schema.node import SchemaNode

SCALAR_ERROR = "scalar"
"""The type of errors that already contain upstream's message."""

SCHEMA_ALTERNATIVES: Mapping[str, type] = {
    "JSONSchemaPropsOrArray": list,
    "JSONSchemaPropsOrBool": bool,
    "JSONSchemaPropsOrStringArray": list,
}
"""Definitions whose values are a schema or have this other type."""
ALTERNATIVE_KEYWORD = "x-or"
"""The keyword that marks the node of such a definition. Its value is the name of the definition."""

_MICRO_TIME = "io.k8s.apimachinery.pkg.apis.meta.v1.MicroTime"
_FLOAT_WITH_EXPONENT = 1e21
_BOUNDS = {"int32": (-(2**31), 2**31 - 1), "int64": (-(2**63), 2**63 - 1)}


def compile_validator(root: SchemaNode, *, complete: bool = False) -> SchemaValidator:
    """Returns the validator for a schema.

    With `complete`, it adds the fields that upstream always writes (`json_fields`).
    """
    compiler = _Compiler(complete)
    schema = compiler.build_schema(root)
    return SchemaValidator(core_schema.definitions_schema(schema, compiler.definitions))


def _build_scalar_schema(read: Callable[[Any], Any], *types: type) -> CoreSchema:
    """Returns the schema for a scalar. `read` normalizes the value or raises ValueError.

    `types` are the accepted JSON types.
    """

    def validate(value: Any) -> Any:
        if type(value) not in types:
            raise PydanticCustomError("string_type", "")
        try:
            return read(value)
        except ValueError as error:
            raise PydanticCustomError(SCALAR_ERROR, "{why}", {"why": str(error)}) from None

    return core_schema.no_info_plain_validator_function(validate)


def _check_number(value: Any) -> Any:
    if type(value) is not int and type(value) is not float:
        raise PydanticCustomError("float_type", "")
    # Go writes 1.0 as 1.
    return int(value) if type(value) is float and value.is_integer() and abs(value) < _FLOAT_WITH_EXPONENT else value


def _check_int_or_string(value: Any) -> Any:
    if type(value) is str or (type(value) is int and -(2**31) <= value < 2**31):
        return value
    raise PydanticCustomError("int_or_string", "")


def _check_schema_or(other_type: type, value: Any, check_schema: Callable[[Any], Any]) -> Any:
    return value if type(value) is other_type else check_schema(value)


def _drop_fields(fields: tuple[str, ...], value: dict[str, Any]) -> dict[str, Any]:
    """Removes disabled fields. Changes `value`, which is the validator's copy."""
    for field in fields:
        value.pop(field, None)
    return value


_STRING = core_schema.str_schema(strict=True)
_BOOLEAN = core_schema.bool_schema(strict=True)
_ANY = core_schema.any_schema()
_INT_OR_STRING = core_schema.no_info_plain_validator_function(_check_int_or_string)
_NUMBER = core_schema.no_info_plain_validator_function(_check_number)
_TIME = _build_scalar_schema(scalars.normalize_time, str)
_MICRO = _build_scalar_schema(scalars.normalize_micro_time, str)
_BASE64 = _build_scalar_schema(scalars.check_base64, str)
_QUANTITY = _build_scalar_schema(scalars.normalize_quantity, str, int, float, bool, dict, list)


class _Compiler:
    def __init__(self, complete: bool) -> None:
        self._complete = complete
        self._started: set[str] = set()
        self.definitions: list[CoreSchema] = []

    def build_schema(self, node: SchemaNode) -> CoreSchema:
        if not node.is_struct or not node.ref:
            return self._build_inline(node)
        if node.ref not in self._started:
            self._started.add(node.ref)
            self.definitions.append({**self._build_struct(node), "ref": node.ref})
        reference = core_schema.definition_reference_schema(node.ref)
        if ALTERNATIVE_KEYWORD in node.raw:
            return core_schema.no_info_wrap_validator_function(
                partial(_check_schema_or, SCHEMA_ALTERNATIVES[node.raw[ALTERNATIVE_KEYWORD]]), reference
            )
        return reference

    def _build_inline(self, node: SchemaNode) -> CoreSchema:
        if node.is_int_or_string:
            return _INT_OR_STRING
        match node.type:
            case "string":
                return self._build_string(node)
            case "integer":
                lowest, highest = _BOUNDS.get(node.format, _BOUNDS["int64"])
                return core_schema.int_schema(strict=True, ge=lowest, le=highest)
            case "number":
                return _NUMBER
            case "boolean":
                return _BOOLEAN
            case "array":
                return core_schema.list_schema(self.build_schema(node.items) if node.items else _ANY, strict=True)
            case "object" if node.is_struct:
                return self._build_struct(node)
            case "object":
                return core_schema.dict_schema(
                    _STRING, self.build_schema(node.additional) if node.additional else _ANY, strict=True
                )
            case _:
                return _ANY

    def _build_struct(self, node: SchemaNode) -> CoreSchema:
        always = find_kept_fields(node.ref).always if self._complete else frozenset()
        fields = {
            name: core_schema.typed_dict_field(self._build_field(child, is_added=name in always), required=False)
            for name, child in node.properties.items()
        }
        if node.is_free_form:
            return core_schema.typed_dict_schema(fields, extra_behavior="allow", extras_schema=_ANY, strict=True)
        struct = core_schema.typed_dict_schema(fields, extra_behavior="forbid", strict=True)
        disabled = schema_data.load_disabled_fields().get(schema_data.find_listed_type(node.ref))
        return (
            core_schema.no_info_after_validator_function(partial(_drop_fields, disabled), struct)
            if disabled
            else struct
        )

    def _build_field(self, node: SchemaNode, *, is_added: bool) -> CoreSchema:
        schema = self.build_schema(node)
        if not is_added:
            return schema
        if (default := build_zero_value(node)) is None:
            return core_schema.nullable_schema(schema)  # clients send these nulls back, and the omitter removes them
        if not isinstance(default, dict | list):
            return core_schema.with_default_schema(schema, default=default)
        # Without a factory, pydantic-core calls copy.deepcopy.
        return core_schema.with_default_schema(
            schema, default_factory=partial(deepcopy, default) if default else type(default)
        )

    def _build_string(self, node: SchemaNode) -> CoreSchema:
        match node.format:
            case "date-time":
                return _MICRO if node.ref == _MICRO_TIME else _TIME
            case "byte":
                return _BASE64
            case "quantity":
                return _QUANTITY
            case _:
                return _STRING
