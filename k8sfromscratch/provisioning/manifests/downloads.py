"""Downloads the entries of `manifests` that need a network for a bundle, and finds the images that all entries name.

A download is named by a hash of its inputs. So a changed entry never gets the download of the earlier one.
"""

import hashlib
import json
import os
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import yaml

from k8sfromscratch import KUBERNETES_VERSION
from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.api.objects import spec_of
from k8sfromscratch.api.registry import RESOURCES
from k8sfromscratch.components.ingress.decisions.gateways.definitions import build_definitions
from k8sfromscratch.machine_tool.api import Object
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.manifests.objects import (
    DEFINITION,
    parse_documents,
    read_source,
    run_program,
)
from k8sfromscratch.provisioning.manifests.releases import build_origin_flags, build_values_flags, dump_values
from k8sfromscratch.provisioning.model.sections.manifests import KUSTOMIZATION_FILES, Source, is_url

_PLUGINS = ("generators", "transformers", "validators")
"""The fields of a kustomization whose files can name further files."""
_BASES = ("resources", "bases", "components", *_PLUGINS)
"""The fields that can name a Git repository, also without a scheme."""
_FILES = ("crds", "configurations", "patchesStrategicMerge", "path", "paths", "files", "envs", "env")
"""The fields that can name a file or a URL. A label may have such a name too."""


def name_download(source: Source) -> str | None:
    """Returns the name of the entry's file in a bundle, or None if it needs only local files. Raises ProvisioningError."""
    inputs = [source.repository, source.location, source.version]
    if not (source.repository or is_url(source.location)):
        parts = [] if source.chart else list(_list_parts(Path(source.location).resolve(), set()))
        if all(isinstance(part, Path) for part in parts):
            return None
        inputs = [hashlib.sha256(part.read_bytes()).hexdigest() for part in parts if isinstance(part, Path)]
    if not source.chart:
        inputs = [source.namespace, *inputs]
    digest = hashlib.sha256(json.dumps(inputs).encode()).hexdigest()[:16]
    return f"chart-{digest}.tgz" if source.chart else f"manifests-{digest}.json"


def _list_parts(directory: Path, seen: set[Path], *, has_plugins: bool = False) -> Iterator[Path | str]:
    """Yields the local files of a kustomization and its bases as paths, and the other locations as texts."""
    seen.add(directory)
    for file in filter(Path.is_file, (directory / name for name in KUSTOMIZATION_FILES)):
        yield file
        yield from _follow(file.read_bytes(), directory, seen, has_plugins=has_plugins)


def _follow(text: str | bytes, directory: Path, seen: set[Path], *, has_plugins: bool = False) -> Iterator[Path | str]:
    """Yields the parts that a kustomization or the configuration of one of its plugins names."""
    try:
        documents = yaml_limits.load_all(text)
    except (yaml.YAMLError, ValueError) as error:
        raise CommandFailed(
            f"the kustomization in {directory} is not valid YAML: {error}", code=Code.MANIFEST_INVALID
        ) from error
    for field, value in _walk(documents):
        if field not in (*_BASES, *_FILES) or not isinstance(value, str):
            continue
        is_plugin = field in (_BASES if has_plugins else _PLUGINS)
        if "\n" in value or value.startswith("{"):
            if is_plugin:
                yield from _follow(value, directory, seen)
            continue
        path = (directory / (value.split("=", 1)[-1] if field == "files" else value)).resolve()
        if path in seen:
            continue
        if os.path.isfile(path):
            seen.add(path)
            yield path
            if is_plugin:
                yield from _follow(path.read_bytes(), directory, seen)
        elif os.path.isdir(path):
            if field in _BASES:
                yield from _list_parts(path, seen, has_plugins=is_plugin)
        elif field in _BASES or is_url(value):
            yield value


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
    """Writes the archive of a chart, or the objects of another entry. Raises ProvisioningError."""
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


def list_images(objects: list[Object]) -> Iterator[tuple[str, str]]:
    """Yields the name and the pull policy, which may be empty, of each container and image volume.

    Includes pod templates in custom resources.
    """
    for field, value in _walk(objects):
        image = value.get("image") if isinstance(value, dict) else None
        if field in ("containers", "initContainers") and image and isinstance(image, str):
            yield image, value.get("imagePullPolicy") or ""
        elif field == "volumes" and isinstance(image, dict) and image.get("reference"):
            yield str(image["reference"]), image.get("pullPolicy") or ""


def render_entry(source: Source, earlier: Sequence[Object]) -> list[Object]:
    """Returns the objects of a local entry without a cluster, with the hooks of a chart. Raises ProvisioningError.

    A chart sees the built-in kinds, and those that the objects of the `earlier` entries define.
    """
    if not source.chart:
        return read_source(source)
    kinds = {f"{resource.api_version}/{resource.kind}" for resource in RESOURCES}
    definitions = [manifest for manifest in (*build_definitions(), *earlier) if manifest["kind"] == DEFINITION]
    for spec in map(spec_of, definitions):
        with suppress(KeyError, TypeError):  # the apiserver will report an invalid definition
            kinds |= {f"{spec['group']}/{version['name']}/{spec['names']['kind']}" for version in spec["versions"]}
    words = (
        *("template", source.release, source.chart, f"--namespace={source.namespace}", *build_values_flags(source)),
        *("--skip-tests", "--include-crds", f"--kube-version={KUBERNETES_VERSION}"),
        *(f"--api-versions={kind},{kind.rpartition('/')[0]}" for kind in sorted(kinds)),
    )
    text = run_program("helm", *words, stdin=dump_values(source))
    with suppress(CommandFailed):  # many charts refuse an upgrade without the passwords of the installed release
        text += "\n---\n" + run_program("helm", *words, "--is-upgrade", stdin=dump_values(source))
    return parse_documents(text)
