"""Prints which fields of the API's types appear in JSON although they are zero: the lines of api/json_fields.txt.

    python scripts/json_fields.py FOLDER > k8sfromscratch/api/json_fields.txt

FOLDER contains the Go sources of the modules api, apimachinery, apiextensions-apiserver and kube-aggregator, e.g.
usr/share/gocode/src/k8s.io of Debian's packages golang-k8s-*-dev. `api.schema.json_fields` explains the lines.

The list contains the stable types and the types that they refer to.

Go's encoder omits a zero number, string, list or map only if the field's tag contains `omitempty`. It never omits a
struct for that reason, and omits a pointer only if it is nil and has this tag.
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

_MODULES = ("api", "apimachinery/pkg/apis", "apiextensions-apiserver/pkg/apis", "kube-aggregator/pkg/apis")
_TYPE = re.compile(r"^type (\w+) struct \{\n(.*?)^\}", re.MULTILINE | re.DOTALL)
_FIELD = re.compile(r'^\s+(?:(\w+)\s+)?([\w.\[\]*]+)\s+`[^`]*json:"([^"]*)"')
_IMPORT = re.compile(r'^(?:import)?\s+(\w+) "k8s\.io/(?:api|apimachinery/pkg/apis)/([\w/]+)"', re.MULTILINE)
_STABLE = re.compile(r"\w+\.v\d+\.\w+")
_BETA = frozenset({"resource.v1beta1.DeviceRequest"})
"""Types of beta versions that differ from all stable types (`api.schema.beta_versions`)."""
_SCALAR_STRUCTS = frozenset({"resource.Quantity", "intstr.IntOrString", "metav1.Time", "metav1.MicroTime", "v1.Time"})


class Field(NamedTuple):
    name: str
    type: str
    is_pointer: bool
    options: tuple[str, ...]


class Struct(NamedTuple):
    """`imports` contains the package (`core.v1`) of each import's alias."""

    package: str
    imports: dict[str, str]
    body: str


def main(folder: Path) -> None:
    structs = dict(_structs(folder))
    waiting = [name for name in structs if _STABLE.fullmatch(name)]
    reached: set[str] = set()
    while waiting:
        name = waiting.pop()
        if name in structs and name not in reached:
            reached.add(name)
            waiting += [_referred(structs[name], _element(field.type)) for field in _fields(structs[name])]
    for name in sorted(reached | _BETA & structs.keys()):
        print(" ".join((name, *_kept(name, structs))))


def _structs(folder: Path) -> Iterator[tuple[str, Struct]]:
    for module in _MODULES:
        for path in sorted((folder / module).glob("*/v*/*.go")):
            if path.name.startswith(("generated", "zz_generated")):
                continue
            package, text = f"{path.parent.parent.name}.{path.parent.name}", path.read_text()
            imports = {alias: name.replace("/", ".") for alias, name in _IMPORT.findall(text)}
            for name, body in _TYPE.findall(text):
                yield f"{package}.{name}", Struct(package, imports, body)


def _kept(name: str, structs: dict[str, Struct]) -> list[str]:
    """`name` of a field that is always written, `*name` of one that is written if it is set, `?name` if else as null."""
    kept = []
    for field in _fields(structs[name]):
        referred = _referred(structs[name], field.type)
        if "inline" in field.options or (not field.name and not field.is_pointer):
            kept += _kept(referred, structs) if referred in structs else []
        elif field.is_pointer and not {"omitempty", "omitzero"} & {*field.options}:
            kept.append(f"?{field.name}")
        elif field.is_pointer:
            kept += [] if referred in structs else [f"*{field.name}"]
        elif "omitzero" not in field.options:
            is_struct = referred in structs or field.type in _SCALAR_STRUCTS or field.type in ("Time", "MicroTime")
            kept += [field.name] if is_struct or "omitempty" not in field.options else []
    return kept


def _fields(struct: Struct) -> Iterator[Field]:
    for line in struct.body.splitlines():
        match = _FIELD.match(line)
        if match is None or match[3] == "-":
            continue
        name, *options = match[3].split(",")
        yield Field(name, match[2].lstrip("*"), match[2].startswith("*"), tuple(options))


def _element(type_name: str) -> str:
    return re.sub(r"^(\[\]|map\[[\w.]+\]|\*)+", "", type_name)


def _referred(struct: Struct, type_name: str) -> str:
    alias, dot, name = type_name.rpartition(".")
    return f"{struct.imports.get(alias, alias)}.{name}" if dot else f"{struct.package}.{name}"


if __name__ == "__main__":
    main(Path(sys.argv[1]))
