"""Loads the schemas of the built-in kinds, and the list of disabled fields.

`hatch_build.py` creates the file of schemas and describes its two lines. All servers need the first line, which
contains the structure. Only the published OpenAPI documents need the second one, which contains the descriptions.
"""

from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any

import orjson

from k8sfromscratch import KUBERNETES_VERSION

_RELEASE = KUBERNETES_VERSION.rpartition(".")[0]
_FILE = Path(__file__).parents[1] / "data" / f"schemas-{_RELEASE}.json"
_DISABLED = Path(__file__).parents[1] / "disabled_fields.txt"
BETA_TYPES = "io.k8s.api.resource.v1beta"
"""The start of the names of definitions in `beta_versions`."""


@cache
def load_structures() -> Mapping[str, dict[str, Any]]:
    """Returns the schemas by the name of the definition, for example `io.k8s.api.core.v1.Pod`."""
    return orjson.loads(_read_lines()[0])


@cache
def load_descriptions() -> Mapping[str, tuple[str, Mapping[str, str]]]:
    """Returns (description, descriptions of the properties) by the name of the definition."""
    return {name: (text, fields) for name, (text, fields) in orjson.loads(_read_lines()[1]).items()}


@cache
def load_definition_names() -> Mapping[tuple[str, str], str]:
    """Returns the names of definitions by (apiVersion, kind)."""
    return {
        (f"{kind['group']}/{kind['version']}" if kind["group"] else kind["version"], kind["kind"]): name
        for name, schema in load_structures().items()
        for kind in schema.get("x-kubernetes-group-version-kind", ())
    }


@cache
def load_disabled_fields() -> Mapping[str, tuple[str, ...]]:
    """Returns the fields whose feature gate is off by default, by their type, for example `core.v1.PodSpec`.

    The server accepts these fields and drops them. Each line of the file contains a field and its gate.
    """
    fields: dict[str, tuple[str, ...]] = {}
    for line in _DISABLED.read_text().splitlines():
        type_name, _, field = line.partition(" ")[0].rpartition(".")
        fields[type_name] = (*fields.get(type_name, ()), field)
    return fields


def find_listed_type(definition: str) -> str:
    """Returns the type with which `json_fields.txt` and `disabled_fields.txt` describe a definition.

    For `io.k8s.api.core.v1.Pod`, this is `core.v1.Pod`. The types of beta versions are described by those of v1, except
    DeviceRequest.
    """
    package, version, name = definition.rsplit(".", 3)[1:]
    if definition.startswith(BETA_TYPES) and (version, name) != ("v1beta1", "DeviceRequest"):
        return f"{package}.v1.{'Device' if name == 'BasicDevice' else name}"
    return f"{package}.{version}.{name}"


def _read_lines() -> list[bytes]:
    try:
        return _FILE.read_bytes().splitlines()
    except FileNotFoundError:
        raise RuntimeError(
            f"{_FILE} is missing: the package was not installed; run `make schemas` in the source tree"
        ) from None
