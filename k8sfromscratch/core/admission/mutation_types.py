"""The CEL types that the expressions of MutatingAdmissionPolicies return.

    Object{spec: Object.spec{replicas: 3}}                              an apply configuration
    [JSONPatch{op: "add", path: "/metadata/labels/a", value: "b"}]      a JSON patch

`Object` and all names that begin with `Object.` are types with any field. The name must match the path of the value, so
that a field cannot receive a value for another field.

Source: apiserver/pkg/cel/mutation.
"""

from collections.abc import Iterator, Mapping

from k8sfromscratch.common.bounded_cache import cached
from k8sfromscratch.core.cel import DYN, STRING, CelEvaluationError, CelType, Overload, list_of, object_of
from k8sfromscratch.core.cel.parser import parse
from k8sfromscratch.core.cel.syntax import ListLiteral, MessageLiteral, Node, Ternary, list_children
from k8sfromscratch.core.cel.types import Field

_ROOT = "Object"
_EXPRESSIONS_BYTES_MAX = 1024**2
"""Limits the cache. It is enough for several thousand usual expressions."""


class _AnyField(Mapping[str, Field]):
    def __getitem__(self, name: str) -> Field:
        return Field(name, DYN)

    def __iter__(self) -> Iterator[str]:
        return iter(())

    def __len__(self) -> int:
        return 0


class _Types(Mapping[str, CelType]):
    """The types by name. Their number is unlimited, so they cannot be listed."""

    def __getitem__(self, name: str) -> CelType:
        if name == _PATCH.name:
            return _PATCH
        if name == _ROOT or name.startswith(f"{_ROOT}."):
            return CelType("object", name=name, fields=_AnyField())
        raise KeyError(name)

    def __iter__(self) -> Iterator[str]:
        return iter(())

    def __len__(self) -> int:
        return 0


_PATCH = object_of("JSONPatch", {"op": STRING, "path": STRING, "from": STRING, "value": DYN})
TYPES: Mapping[str, CelType] = _Types()
OBJECT = TYPES[_ROOT]
PATCH = list_of(_PATCH)


def _escape_key(key: str) -> str:
    """Escapes a key for a JSON Pointer (RFC 6901)."""
    return key.replace("~", "~0").replace("/", "~1")


FUNCTIONS = (Overload("jsonpatch.escapeKey", (STRING,), STRING, _escape_key),)


@cached(_EXPRESSIONS_BYTES_MAX)
def check_names(expression: str) -> None:
    """Raises CelEvaluationError if an object has the type of another path: `Object.spec{selector: Object.spec.x{}}`."""
    waiting: list[Node] = [parse(expression)]
    while waiting:
        node = waiting.pop()
        waiting += list_children(node)
        if not isinstance(node, MessageLiteral) or node.name == _PATCH.name:
            continue
        for _, field, value, _ in node.entries:
            expected = f"{node.name}.{field}"
            for literal in _list_objects(value):
                if literal.name != expected:
                    raise CelEvaluationError(
                        f'type mismatch: unexpected type name "{literal.name}", expected "{expected}", which matches field'
                        " name path from root Object type"
                    )


def _list_objects(value: Node) -> Iterator[MessageLiteral]:
    """Yields the objects in the value of a field, or in its items."""
    match value:
        case MessageLiteral():
            yield value
        case ListLiteral(items=items):
            for item in items:
                yield from _list_objects(item)
        case Ternary(then=then, otherwise=otherwise):
            yield from _list_objects(then)
            yield from _list_objects(otherwise)
