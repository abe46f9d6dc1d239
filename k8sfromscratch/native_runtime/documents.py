"""Parses the documents of an image into checked values: index, manifest and configuration (OCI image specification).

A stranger writes these documents, and root uses their values in paths and URLs. So registries, archives and the store
read them only through this module. It omits all fields that they do not use, for example the `urls` of foreign layers.

All functions raise InvalidDocument.
"""

import hashlib
import json
import re
from dataclasses import dataclass
from typing import Any, Self, TypeVar

INDEX_TYPES = ("application/vnd.oci.image.index.v1+json", "application/vnd.docker.distribution.manifest.list.v2+json")
INDEX_DEPTH_MAX = 8
"""An index can contain indexes. Real images have at most two levels."""
LAYERS_MAX = 500
"""overlayfs combines no more, so no runtime can use a larger image."""
SIZE_BYTES_MAX = 1 << 44
"""Larger than any layer, and small enough that the sum of all images fits into the 64 bits of CRI."""
_TEXTS, _LISTS = ("User", "WorkingDir", "StopSignal"), ("Entrypoint", "Cmd", "Env")
_JSON_NAMES = {dict: "an object", list: "a list", str: "a string", int: "a whole number"}
_T = TypeVar("_T")


class InvalidDocument(ValueError):
    """A document or a digest is not valid. The message names the field."""


class Digest(str):
    """`sha256:` and 64 lowercase hexadecimal digits. It is safe in a path and in a URL."""

    __slots__ = ()

    def __new__(cls, value: object, field: str = "the digest") -> Self:
        if not isinstance(value, str) or not re.fullmatch(r"sha256:[0-9a-f]{64}", value):
            raise InvalidDocument(f"{field} must be sha256: and 64 hexadecimal digits, not {value!r:.100}")
        return super().__new__(cls, value)

    @classmethod
    def of(cls, content: bytes) -> Self:
        return cls(f"sha256:{hashlib.sha256(content).hexdigest()}")

    @property
    def hex(self) -> str:
        return self.removeprefix("sha256:")


@dataclass(frozen=True)
class Descriptor:
    """A reference to a layer."""

    digest: Digest
    size_bytes: int


@dataclass(frozen=True)
class Manifest:
    """The parts of one image. The lowest layer is the first."""

    config: Digest
    layers: tuple[Descriptor, ...]


@dataclass(frozen=True)
class Index:
    """The manifests of an image, by operating system and architecture: `linux/amd64`."""

    manifests: dict[str, Digest]


@dataclass(frozen=True)
class Configuration:
    """`diff_ids` are the digests of the uncompressed layers. `defaults` has the command, the variables and the user."""

    diff_ids: tuple[Digest, ...]
    defaults: dict[str, Any]


def parse_manifest(content: bytes) -> Manifest | Index:
    """Parses what a registry returns for a tag or a digest."""
    document = parse_object(content, "the manifest")
    if document.get("mediaType") in INDEX_TYPES or "manifests" in document:
        manifests: dict[str, Digest] = {}
        for entry in _read_objects(document, "manifests"):
            platform = _expect(entry.get("platform") or {}, dict, "manifests.platform")
            digest = Digest(entry.get("digest"), "manifests.digest")
            manifests.setdefault(f"{platform.get('os')}/{platform.get('architecture')}", digest)
        return Index(manifests)
    config = Digest(_expect(document.get("config"), dict, "config").get("digest"), "config.digest")
    return Manifest(config, tuple(_parse_layer(layer) for layer in _read_objects(document, "layers")))


def parse_configuration(content: bytes) -> Configuration:
    document = parse_object(content, "the configuration")
    diff_ids = _expect(_expect(document.get("rootfs"), dict, "rootfs").get("diff_ids") or [], list, "rootfs.diff_ids")
    if len(diff_ids) > LAYERS_MAX:
        raise InvalidDocument(f"rootfs.diff_ids must have at most {LAYERS_MAX} layers")
    return Configuration(
        tuple(Digest(diff_id, "rootfs.diff_ids") for diff_id in diff_ids), check_defaults(document.get("config") or {})
    )


def check_defaults(value: object) -> dict[str, Any]:
    """Returns the values that a container uses, from the field `config` of a configuration."""
    defaults = _expect(value, dict, "config")
    texts = [(name, defaults.get(name) or "") for name in _TEXTS]
    texts += [(name, text) for name in _LISTS for text in _expect(defaults.get(name) or [], list, f"config.{name}")]
    for name, text in texts:
        if re.search("[\0\ud800-\udfff]", _expect(text, str, f"config.{name}")):
            raise InvalidDocument(f"config.{name} must be Unicode text without null characters")
    return {name: defaults[name] for name in (*_TEXTS, *_LISTS) if name in defaults}


def parse_object(content: bytes, name: str) -> dict[str, Any]:
    """Returns a JSON object. `name` is for the error."""
    try:
        document = json.loads(content)
    except (ValueError, RecursionError) as error:
        raise InvalidDocument(f"{name} is not valid JSON: {error}") from error
    return _expect(document, dict, name)


def _parse_layer(layer: dict[str, Any]) -> Descriptor:
    size_bytes = _expect(layer.get("size"), int, "layers.size")
    if not 0 <= size_bytes <= SIZE_BYTES_MAX:
        raise InvalidDocument(f"layers.size must be between 0 and {SIZE_BYTES_MAX}")
    return Descriptor(Digest(layer.get("digest"), "layers.digest"), size_bytes)


def _read_objects(document: dict[str, Any], field: str) -> list[dict[str, Any]]:
    return [_expect(entry, dict, f"each entry of {field}") for entry in _expect(document.get(field) or [], list, field)]


def _expect(value: object, kind: type[_T], field: str) -> _T:
    if not isinstance(value, kind):
        raise InvalidDocument(f"{field} must be {_JSON_NAMES[kind]}, not {value!r:.100}")
    return value
