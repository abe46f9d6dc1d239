"""Limits the size and depth that a YAML document has after its aliases are expanded.

An alias repeats the value of its anchor, so a text of a few kilobytes can stand for gigabytes. `Meter` adds up the parser's
events and fails before anything is expanded. Requests pass it in `yaml_body`. All other YAML passes it in `load` or
`load_all`, which follow PyYAML's rules for scalars.
"""

from dataclasses import dataclass
from typing import Any

import yaml

from k8sfromscratch.api.encoding.json_body import DEPTH_MAX

ALIASED_BYTES_MAX = 3 * 1024**2
"""The size of all values that aliases repeat. It equals the largest request, so a client could not send more as JSON."""
_NODE_BYTES = 3
"""The quotation marks or brackets of a value in JSON, and its comma."""


class LimitError(yaml.YAMLError):
    """A document is too large or too deep. The message quotes none of its values."""


@dataclass(slots=True)
class _Extent:
    """The size of a value, and the number of levels below it."""

    size_bytes: int = _NODE_BYTES
    height: int = 0
    is_complete: bool = False


class Meter:
    """Measures one stream of events."""

    def __init__(self) -> None:
        self._open = [_Extent()]
        """The stream, and the lists and maps that contain the next event."""
        self._anchors: dict[str, _Extent] = {}
        self._aliased_bytes = 0

    def count(self, event: Any) -> Any:
        """Returns the event. Raises LimitError."""
        if isinstance(event, yaml.AliasEvent):
            self._repeat(event.anchor or "")
        elif isinstance(event, yaml.CollectionEndEvent):
            self._add(self._open.pop())
        elif isinstance(event, yaml.NodeEvent):
            extent = _Extent()
            self._check_depth(extent)
            if event.anchor is not None:
                self._anchors[event.anchor] = extent
            if isinstance(event, yaml.ScalarEvent):
                extent.size_bytes += len(event.value.encode(errors="replace"))
                self._add(extent)
            else:
                self._open.append(extent)
        return event

    def _repeat(self, anchor: str) -> None:
        extent = self._anchors.get(anchor)
        if extent is None:
            return  # the caller reports unknown anchors
        if not extent.is_complete:
            raise LimitError(f"anchor '{anchor}' value contains itself")
        self._aliased_bytes += extent.size_bytes
        if self._aliased_bytes > ALIASED_BYTES_MAX:
            raise LimitError(
                f"document contains excessive aliasing: aliases repeat more than {ALIASED_BYTES_MAX} bytes"
            )
        self._check_depth(extent)
        self._add(extent)

    def _check_depth(self, extent: _Extent) -> None:
        if len(self._open) - 1 + extent.height > DEPTH_MAX:
            raise LimitError(f"exceeded max depth of {DEPTH_MAX}")

    def _add(self, extent: _Extent) -> None:
        extent.is_complete = True
        parent = self._open[-1]
        parent.size_bytes += extent.size_bytes
        parent.height = max(parent.height, extent.height + 1)


class _Loader(yaml.SafeLoader):
    def __init__(self, text: str | bytes) -> None:
        super().__init__(text)
        self._meter = Meter()

    def get_event(self) -> Any:
        return self._meter.count(super().get_event())  # type: ignore[no-untyped-call]


class _LibyamlLoader(yaml.composer.Composer, yaml.CSafeLoader):
    """Python's composer replaces that of libyaml, so that `Meter` sees each event."""

    def __init__(self, text: str | bytes) -> None:
        yaml.CSafeLoader.__init__(self, text)
        yaml.composer.Composer.__init__(self)
        self._meter = Meter()

    def get_event(self) -> Any:
        return self._meter.count(super().get_event())


def load_with_libyaml(text: str | bytes) -> Any:
    """Works like `load`, with the syntax of Go's parser, which allows tabs between values."""
    return yaml.load(text, Loader=_LibyamlLoader)


def load(text: str | bytes) -> Any:
    """Returns the value of the only document. Raises yaml.YAMLError, and ValueError for an impossible date."""
    return yaml.load(text, Loader=_Loader)


def load_all(text: str | bytes) -> list[Any]:
    """Returns the values of all documents. Raises the same errors as `load`."""
    return list(yaml.load_all(text, Loader=_Loader))


def compose(text: str | bytes) -> yaml.Node:
    """Returns the nodes of the only document, which know their lines. It must not be empty. Raises yaml.YAMLError."""
    node: yaml.Node | None = yaml.compose(text, Loader=_Loader)
    if node is None:
        raise yaml.YAMLError("the document is empty")
    return node
