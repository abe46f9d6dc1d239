"""Downloads the entries of `manifests` that need a network for a bundle, and finds the images that all entries name.

A download is named by a hash of its inputs. So a changed entry never gets the download of the earlier one.
"""

import hashlib
import json
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from k8sfromscratch import KUBERNETES_VERSION
from k8sfromscratch.api.objects import spec_of
from k8sfromscratch.api.registry import RESOURCES
from k8sfromscratch.components.ingress.decisions.gateways.definitions import build_definitions
from k8sfromscratch.machine_tool.api import Object
from k8sfromscratch.provisioning import sops
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.manifests.chart_values import build_values_flags, dump_values
from k8sfromscratch.provisioning.manifests.kustomizations import Parts, list_parts, walk
from k8sfromscratch.provisioning.manifests.objects import (
    DEFINITION,
    list_source_files,
    parse_documents,
    read_source,
    run_program,
)
from k8sfromscratch.provisioning.manifests.releases import build_origin_flags
from k8sfromscratch.provisioning.model.sections.manifests import Source, is_url


def name_download(source: Source) -> str | None:
    """Returns the name of the entry's file in a bundle, or None if it needs only local files. Raises ProvisioningError."""
    inputs = [source.repository, source.location, source.version]
    if not (source.repository or is_url(source.location)):
        parts = Parts() if source.chart else list_parts(Path(source.location))
        if not parts.remote:
            return None
        inputs = [hashlib.sha256(file.read_bytes()).hexdigest() for file in parts.files]
    if not source.chart:
        inputs = [source.namespace, *inputs]
    digest = hashlib.sha256(json.dumps(inputs).encode()).hexdigest()[:16]
    return f"chart-{digest}.tgz" if source.chart else f"manifests-{digest}.json"


def download(source: Source, file: Path) -> None:
    """Writes the archive of a chart, or the objects of another entry. Raises ProvisioningError."""
    if not source.chart:
        if encrypted := next(filter(sops.is_encrypted, list_source_files(source)), None):
            raise CommandFailed(
                f"the bundle would contain the plain text of {encrypted}: move it to an entry that needs no download",
                code=Code.MANIFEST_INVALID,
            )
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
    for field, value in walk(objects):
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
