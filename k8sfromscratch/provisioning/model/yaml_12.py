"""Parses the YAML of a cluster file, or of a variable that overrides one of its fields.

    text         our fields (YAML 1.2)    `values` of a chart (as Helm reads them)
    yes, n       text                     true, false
    22:30        text                     text
    010          text                     8

`010` is 8 in YAML 1.1 and 10 in YAML 1.2. It stays a text, so that a numeric field can refuse it. libyaml parses the text,
and yamlcore has the types of YAML 1.2. Merge keys (`<<`) of YAML 1.1 also work.
"""

import re
from collections.abc import Iterator
from typing import Any

import yaml
import yamlcore
from yaml.composer import Composer, ComposerError
from yaml.constructor import BaseConstructor, ConstructorError, SafeConstructor

from k8sfromscratch.api.encoding import yaml_body
from k8sfromscratch.api.encoding.yaml_limits import Meter
from k8sfromscratch.api.errors import BadRequest

Location = tuple[str, ...]
"""The keys and indexes that lead to a value."""

LEADING_ZERO = re.compile(r"[-+]?0[0-9_]+")
_TEXT = "tag:yaml.org,2002:str"
_HELM_VALUES = "!values"
_QUOTE = "put a text that begins with `*`, `&` or `!` in quotes"
_UNFINISHED = {
    "could not find expected ':'": "a field needs a colon and a space after its name",
    "found unexpected end of stream": "the quote that begins in this line has no end",
}
"""The parser notices these problems only in a later line."""


class _Types:
    def resolve(self, kind: type, value: Any, implicit: Any) -> str:
        if kind is yaml.ScalarNode and implicit[0]:
            if value == "<<":
                return "tag:yaml.org,2002:merge"
            if LEADING_ZERO.fullmatch(value):
                return _TEXT
        return str(super().resolve(kind, value, implicit))  # type: ignore[misc]


class _Dumper(_Types, yamlcore.CoreDumper):  # type: ignore[misc]
    pass


class _Loader(_Types, Composer, yamlcore.CCoreLoader):  # type: ignore[misc]
    """Python's composer replaces that of libyaml, so that `Meter` sees each event."""

    flatten_mapping = SafeConstructor.flatten_mapping

    def __init__(self, text: str) -> None:
        yamlcore.CCoreLoader.__init__(self, text)
        Composer.__init__(self)
        self._meter = Meter()

    def get_event(self) -> Any:
        return self._meter.count(super().get_event())

    def compose_scalar_node(self, anchor: Any) -> yaml.ScalarNode:
        event = self.peek_event()
        if (event.tag or "").startswith("!") or (event.anchor and not event.value and not event.style):
            raise ComposerError(
                problem=f"a value has an unknown tag, or only an anchor: {_QUOTE}", problem_mark=event.start_mark
            )
        is_tagged_text = event.tag == _TEXT
        node = super().compose_scalar_node(anchor)
        node.style = '"' if is_tagged_text else node.style  # otherwise, Helm would get `!!str yes` without its tag
        return node

    def construct_mapping(self, node: Any, deep: bool = False) -> Any:
        self.flatten_mapping(node)
        return BaseConstructor.construct_mapping(self, node, deep)


def _construct_helm_values(_: _Loader, node: yaml.ScalarNode) -> Any:
    try:
        return yaml_body.parse(node.value.encode())[0]
    except BadRequest as error:
        raise ConstructorError(
            problem=f"Helm cannot read these values: {error}", problem_mark=node.start_mark
        ) from error


_Loader.add_constructor(_HELM_VALUES, _construct_helm_values)


def compose(text: str) -> yaml.Node | None:
    """Returns the nodes of the only document with their lines, or None for an empty text. Raises yaml.YAMLError."""
    return _Loader(text).get_single_node()


def load(text: str, at: Location = ()) -> Any:
    """Returns the value of a whole file, or of the field `at`. Raises yaml.YAMLError, also for a repeated key."""
    loader = _Loader(text)
    root = loader.get_single_node()
    if root is None:
        return None
    _refuse_repeated_keys(root)
    for location, _, node in list(walk(root, at)):
        if isinstance(node, yaml.MappingNode) and location[:1] == ("manifests",) and len(location) == 2:
            loader.flatten_mapping(node)
            node.value = [(key, _mark_for_helm(value) if key.value == "values" else value) for key, value in node.value]
    try:
        return loader.construct_document(root)
    except (KeyError, IndexError, ValueError, TypeError) as error:
        raise yaml.YAMLError("a value does not have the type that its tag names") from error


def _mark_for_helm(node: yaml.Node) -> yaml.Node:
    if node.tag == _HELM_VALUES:
        return node
    return yaml.ScalarNode(_HELM_VALUES, yaml.serialize(node, Dumper=_Dumper), node.start_mark, node.end_mark)


def walk(node: yaml.Node, at: Location = (), line: int = 1) -> Iterator[tuple[Location, int, yaml.Node]]:
    """Yields each node with its location and the line of its key."""
    yield at, line, node
    if isinstance(node, yaml.MappingNode):
        for key, value in node.value:
            yield from walk(value, (*at, str(key.value)), key.start_mark.line + 1)
    elif isinstance(node, yaml.SequenceNode):
        for position, item in enumerate(node.value):
            yield from walk(item, (*at, str(position)), item.start_mark.line + 1)


class RepeatedKey(yaml.MarkedYAMLError):
    """PyYAML would silently drop the first of two equal keys."""


def _refuse_repeated_keys(root: yaml.Node) -> None:
    for _, _, node in walk(root):
        lines: dict[str, int] = {}
        for key, _ in node.value if isinstance(node, yaml.MappingNode) else ():
            if (name := str(key.value)) in lines:
                raise RepeatedKey(problem=f"{name} is already set in line {lines[name]}", problem_mark=key.start_mark)
            lines[name] = key.start_mark.line + 1


def explain(error: Exception, text: str) -> tuple[int, str]:
    """Returns the line and the cause of an error. It quotes no value, because that can be a secret."""
    if isinstance(error, yaml.reader.ReaderError):
        line = text.encode()[: error.position].count(b"\n") + 1
        return line, f"this is not valid YAML: it contains the control character {error.character:#04x}"
    mark = (error.problem_mark or error.context_mark) if isinstance(error, yaml.MarkedYAMLError) else None
    if not isinstance(error, yaml.MarkedYAMLError) or mark is None:
        return 1, f"this is not valid YAML: {error}"
    reason = ", ".join(filter(None, (error.context, error.problem)))
    if isinstance(error, RepeatedKey):
        return mark.line + 1, reason
    if re.search(r"undefined alias|duplicate anchor|constructor for the tag", reason):  # these repeat the name
        reason = f"an alias, an anchor or a tag is unknown or repeated: {_QUOTE}"
    elif error.context_mark and error.problem in _UNFINISHED:
        mark = error.context_mark
        reason = _UNFINISHED[str(error.problem)]
    lines = text.split("\n")[: mark.line + 1]
    if "\t" in lines[-1][: mark.column + 1]:
        reason += "; replace the tabs in this line with spaces"
    elif numbers := [number for number, line in enumerate(lines, 1) if "\N{NO-BREAK SPACE}" in line]:
        reason += f"; replace the no-break space in line {numbers[-1]} with a space"
    return mark.line + 1, f"this is not valid YAML: {reason}"
