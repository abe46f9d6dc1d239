"""Reads the number, name and type of each field of Kubernetes' protobuf messages.

Each line of protobuf_fields.txt is a message: `MESSAGE NUMBER:JSON NAME:TYPE …`. Its types:

    T      a scalar or a message
    []T    a list
    {}T    a map with string keys
    *T     a pointer: if it is present, its zero means zero
    T?     a field that JSON omits when it is zero, although Go writes the zero in protobuf

A field without a name is embedded: JSON has the fields of its message in the parent object.
`protobuf_body` decodes these messages and `protobuf_encode` encodes them. `scripts/protobuf_fields.py` generates the
file from Kubernetes' source code.
"""

from collections.abc import Mapping
from functools import cache
from pathlib import Path

from k8sfromscratch.api import registry
from k8sfromscratch.common.records import record

MEDIA_TYPE = "application/vnd.kubernetes.protobuf"
MAGIC = b"k8s\0"

_FILE = Path(__file__).parents[1] / "protobuf_fields.txt"
_SAME_MESSAGES = {("policy/v1beta1", "Eviction"): "policy/v1"}
"""Kinds of removed versions that the apiserver still accepts as bodies, with the version that has the same fields."""


@record
class Field:
    """A field of a message. `shape` is `one`, `list` or `map`. `keeps_zero` is false if JSON omits the value zero."""

    name: str
    type: str
    shape: str = "one"
    keeps_zero: bool = True


def find_message(api_version: str, kind: str) -> str | None:
    """Returns the name of a kind's message: `apps/v1` and `Deployment` give `apps.v1.Deployment`.

    DeleteOptions and similar kinds belong to every group. Kinds without a message, such as custom resources, give None.
    """
    api_version = _SAME_MESSAGES.get((api_version, kind), api_version)
    group, slash, version = api_version.rpartition("/")
    package = group.split(".", 1)[0] if slash else "core"
    own = f"{package}.{version}.{kind}" if group in _collect_groups() else ""
    return next((name for name in (own, f"meta.v1.{kind}") if name in _load_messages()), None)


@cache
def _collect_groups() -> frozenset[str]:
    return frozenset(resource.group for resource in registry.RESOURCES) | {"apidiscovery.k8s.io"}


@cache
def _load_messages() -> Mapping[str, str]:
    """Returns the line of each message. `get_fields` parses a line when it first needs the message."""
    return dict(line.partition(" ")[::2] for line in _FILE.read_text().splitlines())


@cache
def get_fields(message: str) -> Mapping[int, Field]:
    fields: dict[int, Field] = {}
    for text in _load_messages()[message].split():
        number, name, kind = text.split(":")
        shape = "list" if kind.startswith("[]") else "map" if kind.startswith("{}") else "one"
        keeps_zero = not kind.endswith("?") and shape == "one"
        fields[int(number)] = Field(
            name, kind.removeprefix("[]").removeprefix("{}").removeprefix("*").removesuffix("?"), shape, keeps_zero
        )
    return fields
