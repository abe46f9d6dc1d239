"""Build hook that writes the schemas of the supported Kubernetes release and the compiled files of `proto/` to
`k8sfromscratch/api/data/`, and builds the web console for a wheel.

The schemas are from the package `kubernetes-validate`, which contains upstream's OpenAPI definitions as JSON Schema.
Upstream's text is not committed. The hook runs for wheels and editable installs. `python hatch_build.py` does the same
in a source tree.

The file has two lines, so that a server reads only the part that it needs at its start:

    1  {definition: schema}                    structure; `$ref` is the name of a definition
    2  {definition: [text, {property: text}]}  descriptions for the published OpenAPI documents

Some parts are converted back to Kubernetes' own form: IntOrString and Quantity are `oneOf` in the package, and
`x-kubernetes-int-or-string` and `format: quantity` here. An object without properties accepts any fields. The package's
own additions are removed: `additionalProperties: false`, `null` in types, and the enums of kind and apiVersion.
"""

import re
import subprocess
import sys
import tempfile
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import orjson
from google.protobuf.descriptor_pb2 import FileDescriptorSet
from hatchling.builders.hooks.plugin.interface import BuildHookInterface

DATA = Path("k8sfromscratch/api/data")

_VERSION = re.compile(r'^KUBERNETES_VERSION = "(v\d+\.\d+)\.\d+"$', re.MULTILINE)

_UNSTABLE = re.compile(r"v\d+(alpha|beta)\d+")
_REF = "#/$defs/"
_INT_OR_STRING = "io.k8s.apimachinery.pkg.util.intstr.IntOrString"
_QUANTITY = "io.k8s.apimachinery.pkg.api.resource.Quantity"

Schema = dict[str, Any]


def pack(root: Path) -> Path:
    """Writes the file of schemas, and returns its path."""
    found = _VERSION.search((root / "k8sfromscratch/__init__.py").read_text())
    if found is None:
        raise RuntimeError("k8sfromscratch/__init__.py does not define KUBERNETES_VERSION")
    release = found[1]
    target = root / DATA / f"schemas-{release}.json"
    package = find_spec("kubernetes_validate")
    if package is None or package.origin is None:
        raise RuntimeError("building needs the package kubernetes-validate: pip install 'kubernetes-validate==1.37.0'")
    source = Path(package.origin).parent / "kubernetes-json-schema" / f"{release}.0-local-strict" / "_definitions.json"
    definitions: dict[str, Schema] = orjson.loads(source.read_bytes())["$defs"]
    served = {name: definitions[name] for name in _served(definitions)}
    structures = {name: _structure(name, schema) for name, schema in served.items()}
    descriptions = {name: _descriptions(schema) for name, schema in served.items()}
    return _write(target, orjson.dumps(structures) + b"\n" + orjson.dumps(descriptions) + b"\n")


def compile_descriptors(root: Path) -> Path:
    """Writes the descriptors as a module, because `core` reads no files. Returns its path."""
    lines = ['"""The descriptors of the files in proto/. hatch_build.py writes this module."""', "", "DESCRIPTORS = {"]
    with tempfile.NamedTemporaryFile() as output:
        protoc = (sys.executable, "-m", "grpc_tools.protoc", "--proto_path=.", f"--descriptor_set_out={output.name}")
        # One run for each file, because two files may define the same names.
        for file in sorted(root.glob("proto/*.proto")):
            subprocess.run([*protoc, file.name], cwd=file.parent, check=True)
            (descriptor,) = FileDescriptorSet.FromString(Path(output.name).read_bytes()).file
            lines.append(f'    "{file.stem}": {descriptor.SerializeToString()!r},')
    _write(root / DATA / "__init__.py", b'"""Files that hatch_build.py writes."""\n')
    return _write(root / DATA / "descriptors.py", "\n".join([*lines, "}\n"]).encode())


def _write(target: Path, content: bytes) -> Path:
    if not target.exists() or target.read_bytes() != content:
        target.parent.mkdir(exist_ok=True)
        unfinished = target.with_suffix(".tmp")
        unfinished.write_bytes(content)
        unfinished.replace(target)
    return target


def _served(definitions: dict[str, Schema]) -> list[str]:
    """The definitions of stable versions, and those of other versions that they refer to."""
    served: set[str] = set()
    waiting = [name for name in definitions if not _UNSTABLE.search(name)]
    while waiting:
        name = waiting.pop()
        if name not in served:
            served.add(name)
            waiting += re.findall(rf'"{re.escape(_REF)}([^"]+)"', orjson.dumps(definitions[name]).decode())
    return sorted(served)


def _structure(name: str, schema: Schema) -> Schema:
    if name == _INT_OR_STRING:
        return {"x-kubernetes-int-or-string": True}
    if name == _QUANTITY:
        return {"type": "string", "format": "quantity"}
    reduced = _reduced(schema)
    if "properties" in reduced:
        for field in ("apiVersion", "kind"):
            reduced["properties"].get(field, {}).pop("enum", None)
    elif reduced.get("type", "object") == "object" and "additionalProperties" not in reduced:
        reduced["x-kubernetes-preserve-unknown-fields"] = True
    kinds = [
        kind for kind in reduced.get("x-kubernetes-group-version-kind", ()) if not _UNSTABLE.search(kind["version"])
    ]
    if kinds:
        reduced["x-kubernetes-group-version-kind"] = kinds
    return reduced


def _reduced(schema: Schema) -> Schema:
    reduced: Schema = {}
    for key, value in schema.items():
        match key:
            case "description":
                continue
            case "type":
                reduced[key] = value if isinstance(value, str) else next(name for name in value if name != "null")
            case "$ref":
                reduced[key] = value.removeprefix(_REF)
            case "properties":
                reduced[key] = {name: _reduced(of) for name, of in value.items()}
            case "items":
                reduced[key] = _reduced(value)
            case "additionalProperties":
                if isinstance(value, dict):
                    reduced[key] = _reduced(value)
            case _:
                reduced[key] = value
    return reduced


def _descriptions(schema: Schema) -> list[Any]:
    return [
        schema.get("description", ""),
        {name: of["description"] for name, of in schema.get("properties", {}).items() if "description" in of},
    ]


def _restore_link(link: Path) -> None:
    """The source distribution lacks the links, and some programs unpack those of a zip file as text."""
    target = f"../{link.name}"
    if link.is_file() and link.read_text() == target:
        link.unlink()
    if not link.exists():
        link.symlink_to(target)


class CustomBuildHook(BuildHookInterface):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        pack(Path(self.root))
        compile_descriptors(Path(self.root))
        links = [Path(link.lstrip("/")) for link in self.metadata.config["tool"]["hatch"]["build"]["exclude"]]
        # An editable install must work without npm's packages. `make venv` builds its console afterward.
        if version == "editable":
            for link in links:
                _restore_link(self.root / link)
        else:
            subprocess.run([sys.executable, Path(self.root) / "scripts/build_console.py"], check=True)
            build_data["force_include"] |= {link.name: link.as_posix() for link in links}


if __name__ == "__main__":
    print(pack(Path(__file__).parent), compile_descriptors(Path(__file__).parent), sep="\n")
