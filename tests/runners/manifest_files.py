"""Reads Kubernetes objects from a folder of published manifests, as `kubectl apply -R -f` and `helm template` do.

    deploy/web.yaml          each document that has an apiVersion and a kind; the items of a List
    charts/web/Chart.yaml    the objects that Helm renders with the chart's default values, and the chart's CRDs

Other files, such as values of charts and configurations of programs, contain no objects and are skipped.
"""

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from k8sfromscratch.api.encoding import yaml_body
from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.api.objects import Object

_SUFFIXES = {".yaml", ".yml", ".json"}
_SEPARATOR = re.compile(rb"^---.*$", re.MULTILINE)
_RENDER_TIMEOUT_S = 120


class Manifest(NamedTuple):
    file: str
    """Path below the folder."""
    object: Object


class Unreadable(NamedTuple):
    """A file that is no YAML, for example a template, or a chart that Helm cannot render."""

    file: str
    message: str


def read_folder(folder: Path, helm: Path | None = None) -> Iterator[Manifest | Unreadable]:
    """Yields all objects below a folder. Without `helm`, charts are skipped."""
    charts = {file.parent for file in folder.rglob("Chart.yaml")}
    charts = {chart for chart in charts if charts.isdisjoint(chart.parents)}
    for file in sorted(folder.rglob("*")):
        if file.suffix in _SUFFIXES and file.is_file() and charts.isdisjoint(file.parents):
            yield from _parse(str(file.relative_to(folder)), file.read_bytes())
    for chart in sorted(charts) if helm else ():
        yield from _render(str(chart.relative_to(folder)), chart, helm)


def _render(name: str, chart: Path, helm: Path | None) -> Iterator[Manifest | Unreadable]:
    command = [str(helm), "template", "release", str(chart), "--include-crds"]
    try:
        done = subprocess.run(command, capture_output=True, timeout=_RENDER_TIMEOUT_S, check=False)
    except subprocess.TimeoutExpired:
        yield Unreadable(name, f"helm did not end within {_RENDER_TIMEOUT_S} s")
        return
    if done.returncode:
        yield Unreadable(name, done.stderr.decode(errors="replace").strip())
    else:
        yield from _parse(name, done.stdout)


def _parse(name: str, text: bytes) -> Iterator[Manifest | Unreadable]:
    for document in _SEPARATOR.split(text):
        if b"apiVersion" not in document:
            continue
        try:
            value, _duplicates = yaml_body.parse(document)
        except BadRequest as error:
            yield Unreadable(name, str(error))
            continue
        for obj in _flatten(value):
            yield Manifest(name, obj)


def _flatten(value: object) -> Iterator[Object]:
    if not isinstance(value, dict) or not all(isinstance(value.get(key), str) for key in ("apiVersion", "kind")):
        return
    if value["kind"].endswith("List") and isinstance(value.get("items"), list):
        for item in value["items"]:
            yield from _flatten(item)
    else:
        yield value
