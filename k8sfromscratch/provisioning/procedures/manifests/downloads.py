"""Downloads the entries of `manifests` that need a network for a bundle, and finds the images that all entries name.

A download is named by a hash of its inputs. So a changed entry never gets the download of the earlier one.
"""

import hashlib
import json
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

from k8sfromscratch import KUBERNETES_VERSION
from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.machine_tool.api import Object
from k8sfromscratch.provisioning.cluster.sections.manifests import KUSTOMIZATION_FILES, Source, is_url
from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.procedures.manifests.objects import parse_objects, read_source, run_program
from k8sfromscratch.provisioning.procedures.manifests.releases import build_origin_flags, build_values_flags

_FILE_FIELDS = {
    *("resources", "bases", "components", "crds", "configurations", "generators", "transformers", "validators"),
    *("patchesStrategicMerge", "path", "files", "envs", "env"),
}
"""The fields of a kustomization that name files, directories or URLs. Some may contain YAML instead."""


def name_download(source: Source) -> str | None:
    """Returns the name of the entry's file in a bundle, or None if it needs only local files. Raises LabError."""
    inputs = [source.repository, source.location, source.version]
    if not (source.repository or is_url(source.location)):
        parts = [] if source.chart else list(_list_parts(Path(source.location).resolve(), set()))
        if all(isinstance(part, Path) for part in parts):
            return None
        inputs = [hashlib.sha256(part.read_bytes()).hexdigest() for part in parts if isinstance(part, Path)]
    digest = hashlib.sha256(json.dumps([source.namespace, *inputs]).encode()).hexdigest()[:16]
    return f"chart-{digest}.tgz" if source.chart else f"manifests-{digest}.json"


def _list_parts(directory: Path, seen: set[Path]) -> Iterator[Path | str]:
    """Yields the local files of a kustomization and its bases as paths, and the other locations as texts."""
    seen.add(directory)
    for file in filter(Path.is_file, (directory / name for name in KUSTOMIZATION_FILES)):
        yield file
        try:
            content = yaml_limits.load(file.read_text())
        except (yaml.YAMLError, ValueError) as error:
            raise CommandFailed(f"{file}: this is not valid YAML: {error}") from error
        for field, value in _walk(content):
            if field in _FILE_FIELDS and isinstance(value, str) and "\n" not in value and not value.startswith("{"):
                path = (directory / (value.split("=", 1)[-1] if field == "files" else value)).resolve()
                if not path.is_dir():
                    yield path if path.exists() else value
                elif path not in seen:
                    yield from _list_parts(path, seen)


def _walk(value: object, field: str = "") -> Iterator[tuple[str, Any]]:
    """Yields all values with the names of their fields. Items have the name of their list."""
    yield field, value
    if isinstance(value, dict):
        for name, inner in value.items():
            yield from _walk(inner, name)
    elif isinstance(value, list):
        for item in value:
            yield from _walk(item, field)


def download(source: Source, file: Path) -> None:
    """Writes the archive of a chart, or the objects of another entry. Raises LabError."""
    if not source.chart:
        file.write_text("\n".join(map(json.dumps, read_source(source))))
        return
    with tempfile.TemporaryDirectory(dir=file.parent) as folder:
        run_program("helm", "pull", source.chart, *build_origin_flags(source), f"--destination={folder}")
        next(Path(folder).iterdir()).replace(file)


def use_download(source: Source, file: Path) -> Source:
    """Returns the entry with the file of `download` as its location."""
    remote = dict.fromkeys(("repository", "version", "kustomization"), "")
    return source.model_copy(update=remote | {"chart" if source.chart else "path": str(file)})


def list_images(source: Source) -> Iterator[tuple[str, str]]:
    """Yields the name and the pull policy, which may be empty, of each container and image volume in a local entry.

    Includes hooks, and pod templates in custom resources. Raises LabError.
    """
    for field, value in _walk(_render_chart(source) if source.chart else read_source(source)):
        image = value.get("image") if isinstance(value, dict) else None
        if field in ("containers", "initContainers") and image and isinstance(image, str):
            yield image, value.get("imagePullPolicy") or ""
        elif field == "volumes" and isinstance(image, dict) and image.get("reference"):
            yield str(image["reference"]), image.get("pullPolicy") or ""


def _render_chart(source: Source) -> list[Object]:
    flags = (f"--namespace={source.namespace}", f"--kube-version={KUBERNETES_VERSION}", *build_values_flags(source))
    words = ("template", source.release, source.chart, "--skip-tests", *flags)
    return parse_objects(run_program("helm", *words, stdin=json.dumps(source.values)), source.namespace)
