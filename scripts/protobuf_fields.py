"""Prints the protobuf field numbers of the API's types: the lines of api/protobuf_fields.txt.

    python scripts/protobuf_fields.py FOLDER > k8sfromscratch/api/protobuf_fields.txt

FOLDER contains the Go sources of the modules api, apimachinery, apiextensions-apiserver and kube-aggregator, e.g.
staging/src/k8s.io of Kubernetes' repository. `api.encoding.protobuf_messages` explains the lines.

The list contains the stable types and the types that they refer to.
"""

import re
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

_FILES = (
    "api/*/v*/*.go",
    "apimachinery/pkg/apis/meta/v1/*.go",
    "apiextensions-apiserver/pkg/apis/*/v*/*.go",
    "kube-aggregator/pkg/apis/*/v*/*.go",
)
_STRUCT = re.compile(r"^type (\w+) struct ?\{(\}|.*?^\})", re.MULTILINE | re.DOTALL)
_OTHER_TYPE = re.compile(r"^type (\w+) (?:= )?((?:\*|\[\]|map\[[\w.]+\])*[\w.]+)$", re.MULTILINE)
_IMPORT = re.compile(r'^(?:import)?\s+(?:(\w+) )?"[\w./-]*?(\w+(?:/v\d\w*)?)"$', re.MULTILINE)
_FIELD = re.compile(r'^\s+(?:\w+\s+)?([\w.\[\]*]+)\s+`.*json:"([^"]*)".*protobuf:"\w+,(\d+),')
_STABLE = re.compile(r"\w+\.v\d+\.\w+")

_SCALARS: Mapping[str, str] = {
    "string": "string",
    "bool": "bool",
    "int": "int",
    "int32": "int",
    "int64": "int",
    "uint8": "int",
    "uint32": "int",
    "float64": "double",
    "[]byte": "bytes",
    "types.UID": "string",
    "types.NodeName": "string",
}
_MESSAGES: Mapping[str, str] = {
    "meta.v1.Time": "Time",
    "meta.v1.MicroTime": "MicroTime",
    "meta.v1.Duration": "Duration",
    "meta.v1.FieldsV1": "FieldsV1",
    "runtime.RawExtension": "RawExtension",
    "resource.Quantity": "Quantity",
    "intstr.IntOrString": "IntOrString",
    "apiextensions.v1.JSON": "JSON",
    "apiextensions.v1.JSONSchemaPropsOrArray": "JSONSchemaPropsOrArray",
    "apiextensions.v1.JSONSchemaPropsOrBool": "JSONSchemaPropsOrBool",
    "apiextensions.v1.JSONSchemaPropsOrStringArray": "JSONSchemaPropsOrStringArray",
}
"""Messages that need functions of their own in `api.encoding.protobuf_body`, if a field has their type."""
_STRINGS = "Strings"


class Package(NamedTuple):
    """`imports` contains the package (`core.v1`) of each import's alias."""

    name: str
    imports: Mapping[str, str]


class Types(NamedTuple):
    """The structs by full name (`core.v1.Pod`), and the types that are another name for something else."""

    structs: dict[str, tuple[Package, str]]
    others: dict[str, tuple[Package, str]]


def main(folder: Path) -> None:
    types = _read(folder)
    messages = {name: list(_fields(types, package, body)) for name, (package, body) in types.structs.items()}
    waiting = [name for name in messages if _STABLE.fullmatch(name) and messages[name]]
    reached: set[str] = set()
    while waiting:
        name = waiting.pop()
        if name not in reached:
            reached.add(name)
            waiting += [used for _, _, kind in messages[name] if (used := kind.lstrip("[]{}")) in messages]
    for name in sorted(reached):
        print(name, *(f"{number}:{field}:{kind}" for number, field, kind in sorted(messages[name])))


def _read(folder: Path) -> Types:
    types = Types({}, {})
    for pattern in _FILES:
        for path in sorted(folder.glob(pattern)):
            if path.name.startswith(("generated", "zz_generated")) or path.name.endswith("_test.go"):
                continue
            text = path.read_text()
            imports = {alias or name: name.replace("/", ".") for alias, name in _IMPORT.findall(text)}
            package = Package(f"{path.parent.parent.name}.{path.parent.name}", imports)
            types.structs.update({f"{package.name}.{name}": (package, body) for name, body in _STRUCT.findall(text)})
            types.others.update({f"{package.name}.{name}": (package, of) for name, of in _OTHER_TYPE.findall(text)})
    return types


def _fields(types: Types, package: Package, body: str) -> Iterator[tuple[int, str, str]]:
    for line in body.splitlines():
        if match := _FIELD.match(line):
            name, *options = match[2].split(",")
            if name == "-":
                continue  # only `_MESSAGES` have such fields
            yield int(match[3]), name, _kind(types, package, match[1], "omitempty" in options)


def _kind(types: Types, package: Package, go_type: str, may_omit: bool) -> str:
    """The type in the notation of protobuf_fields.txt; `may_omit` is false for items of a list or map."""
    pointer, go_type = go_type.startswith("*"), go_type.lstrip("*")
    alias, dot, short = go_type.rpartition(".")
    name = f"{package.imports.get(alias, alias)}.{short}" if dot else f"{package.name}.{go_type}"
    for known in (go_type, name):
        if known in _SCALARS:
            return f"*{_SCALARS[known]}" if pointer else _SCALARS[known] + "?" * may_omit
    if name in _MESSAGES:
        return _MESSAGES[name]
    if go_type.startswith("[]"):
        return "[]" + _kind(types, package, go_type.removeprefix("[]"), False)
    if go_type.startswith("map["):
        return "{}" + _kind(types, package, go_type.partition("]")[2], False)
    if name in types.structs:
        return name
    if name not in types.others:
        raise SystemExit(f"the type {name} is neither in the sources nor in this program's tables")
    used, of = types.others[name]
    return _STRINGS if of == "[]string" else _kind(types, used, "*" * pointer + of, may_omit)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
