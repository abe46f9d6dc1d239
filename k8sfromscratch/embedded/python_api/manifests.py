"""Reads manifests from files, folders, YAML or JSON text, and Python dicts."""

from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path

import yaml

from k8sfromscratch.api.objects import Object
from k8sfromscratch.components.apiserver.requests.negotiation import decode_yaml

Manifest = str | Path | Mapping[str, object] | Iterable[Mapping[str, object]]
SUFFIXES = (".json", ".yaml", ".yml")


def read_manifest(manifest: Manifest) -> list[Object]:
    """Returns the objects in their order. Lists (`kind: List`) are replaced by their items.

    A `str` that contains a line break or a colon followed by a space is text; any other `str` is a path. Of a folder,
    all .json, .yaml and .yml files are read in the order of their names. Raises OSError, ValueError and BadRequest.
    """
    if isinstance(manifest, str) and ("\n" in manifest or ": " in manifest):
        return list(_objects(_documents(manifest), "the text"))
    if isinstance(manifest, str | Path):
        path = Path(manifest)
        files = sorted(f for f in path.iterdir() if f.suffix in SUFFIXES) if path.is_dir() else [path]
        if not files:
            raise ValueError(f"{path} contains no manifests (files with the suffix {', '.join(SUFFIXES)})")
        return [obj for file in files for obj in _objects(_documents(file.read_text("utf-8")), str(file))]
    return list(_objects([manifest] if isinstance(manifest, Mapping) else manifest, "the manifest"))


def _documents(text: str) -> Iterator[object]:
    # The YAML parser finds the ends of documents: "---" may also occur inside a block of text.
    start = 0
    for event in yaml.parse(text, Loader=yaml.CSafeLoader):
        if isinstance(event, yaml.DocumentEndEvent) and event.end_mark is not None:
            yield decode_yaml(text[start : event.end_mark.index].encode())[0]
            start = event.end_mark.index


def _objects(documents: Iterable[object], source: str) -> Iterator[Object]:
    for number, document in enumerate(documents, 1):
        if document is None:
            continue
        if not isinstance(document, Mapping) or not document.get("kind") or not document.get("apiVersion"):
            raise ValueError(f"document {number} of {source} is not a Kubernetes object: it needs apiVersion and kind")
        obj = dict(document)
        if obj["kind"] == "List" and isinstance(obj.get("items"), list):
            yield from _objects(obj["items"], source)
        else:
            yield obj
