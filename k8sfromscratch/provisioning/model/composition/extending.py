"""The field `extends`: a cluster file has the values of other files, unless it sets them itself.

Mappings merge key by key, `null` removes a key, and each other value replaces the earlier one, also a list.

    base.yaml                      staging.yaml                 result
    addons: {ingress: false}       addons: {metrics: false}     addons: {ingress: false, metrics: false}
    manifests: [a, b]              manifests: [c]               manifests: [c]
    monitoring: true               monitoring: null

A file comes after all files that it extends. One that several files extend counts once, at its first position.
"""

import os
from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from k8sfromscratch.provisioning.errors import InputUnavailable, SpecError
from k8sfromscratch.provisioning.model.composition.documents import Document, read_document
from k8sfromscratch.provisioning.model.composition.path_fields import move_paths
from k8sfromscratch.provisioning.model.yaml_12 import Location
from k8sfromscratch.provisioning.paths import paths_relative_to, resolve_path

EXTENDS = "extends"
IDENTITY = ("name", "directory")
"""Two files with the same value would change or destroy each other's cluster."""


def merge_bases(document: Document) -> Document:
    """Returns the document with the values of the files that it extends. Raises InputUnavailable."""
    if EXTENDS not in document.values:
        return document
    try:
        layers = list(_list_layers(document, (), set()))
        merged = Document(document.path, document.text, bases=tuple(layer.path for layer in layers[:-1]))
        for layer in layers:
            merged = _add_layer(merged, layer)
    except SpecError as error:
        raise InputUnavailable(str(error)) from error
    for name in IDENTITY:
        if name in merged.values and name not in document.values:
            raise InputUnavailable(
                f"{document.locate(EXTENDS)}: this file needs its own `{name}`. With that of {merged.locate(name)}, both"
                " files would change the same cluster"
            )
    return replace(merged, is_composed=True)


def _list_layers(document: Document, extending: tuple[Path, ...], seen: set[Path]) -> Iterator[Document]:
    """Yields the files in the order of their merge. `extending` are the files that have led to this one."""
    chain = (*extending, document.path)
    for place, path in _list_bases(document):
        if any(path.resolve() == earlier.resolve() for earlier in chain):
            raise SpecError(f"{place}: {EXTENDS}: the files form a cycle: {' extends '.join(map(str, (*chain, path)))}")
        if path.resolve() not in seen:
            seen.add(path.resolve())
            base = read_document(path)
            if base.is_empty:
                raise SpecError(
                    f"{place}: {EXTENDS}: {path} is empty or has only comments: write `{{}}` if that is right"
                )
            yield from _list_layers(base, chain, seen)
    yield document


def _list_bases(document: Document) -> Iterator[tuple[str, Path]]:
    """Yields the place of each entry of `extends`, and its file."""
    named = document.values.get(EXTENDS, [])
    for index, text in enumerate(named if isinstance(named, list) else [named]):
        place = document.locate(EXTENDS, str(index))
        if not isinstance(text, str) or not text or "://" in text:
            raise SpecError(f"{place}: {EXTENDS}: the path of a file is needed, or a list of such paths")
        try:
            with paths_relative_to(document.path.parent):
                path = resolve_path(text)
        except ValueError as error:
            raise SpecError(f"{place}: {EXTENDS}: {error}") from error
        if not os.path.isfile(path):
            raise SpecError(f"{place}: {EXTENDS}: there is no file {path}")
        yield place, _shorten(path, is_relative=not document.path.is_absolute())


def _shorten(path: Path, *, is_relative: bool) -> Path:
    """Returns the same file without needless `..`, for messages."""
    whole = path.parent.resolve() / path.name
    return Path(os.path.relpath(whole)) if is_relative else whole


def _add_layer(merged: Document, layer: Document) -> Document:
    directory = os.path.relpath(layer.path.parent.resolve(), merged.path.parent.resolve())
    own = move_paths({name: value for name, value in layer.values.items() if name != EXTENDS}, directory)
    for name, text in layer.values.items():
        if layer.encryption.find_token((name,), text) and isinstance(own.get(name), dict | list):
            raise SpecError(f"{layer.locate(name)}: {name}: write this encrypted section as YAML, and not as one text")
    values = _merge(_drop_other_counts(merged.values, own), own, layer, ())
    kept = {location: place for location, place in merged.places.items() if _is_inherited(own, location)}
    return replace(
        merged,
        values=values,
        places=kept | dict(layer.places),
        word_places={**merged.word_places, **layer.word_places},
        encryption=merged.encryption | layer.encryption,
    )


def _merge(inherited: Any, own: Any, layer: Document, location: Location) -> Any:
    if not isinstance(inherited, dict) or not isinstance(own, dict):
        return own
    result = dict(inherited)
    for key, value in own.items():
        inner = (*location, str(key))
        if value is not None or inherited.get(key) is None:
            result[key] = _merge(inherited.get(key), value, layer, inner)
        elif inner in layer.blanks:
            raise SpecError(
                f"{layer.locate(*inner)}: {'.'.join(inner)} has no value: delete the line to keep the value of the"
                " extended file, or write `null` to remove that value"
            )
        else:
            del result[key]
    return result


def _is_inherited(own: Any, location: Location) -> bool:
    """Returns whether a layer with the values `own` leaves the earlier value at this location."""
    if not location or not isinstance(own, dict):
        return False
    return location[0] not in own or _is_inherited(own[location[0]], location[1:])


def _drop_other_counts(inherited: Mapping[str, Any], own: Mapping[str, Any]) -> dict[str, Any]:
    """`workers` and `pools.worker.count` are two spellings of one value, so each replaces the other."""
    values = dict(inherited)
    for role in ("master", "worker"):
        if "count" in _get_pool(own, role):
            values.pop(f"{role}s", None)
        if f"{role}s" in own and "count" in (pool := _get_pool(values, role)):
            values["pools"] = values["pools"] | {role: {name: pool[name] for name in pool if name != "count"}}
    return values


def _get_pool(values: Mapping[str, Any], name: str) -> Mapping[str, Any]:
    match values.get("pools"):
        case dict(pools) if isinstance(pools.get(name), dict):
            return dict(pools[name])
    return {}
