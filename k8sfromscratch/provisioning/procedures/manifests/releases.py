"""Installs, upgrades and removes Helm releases with the real helm.

A release is upgraded if helm renders something else than it has installed, or if one of its objects is missing or
changed. Each upgrade is a new revision, and runs the chart's hooks.

Charts with random passwords render something else each time. So the description of a release contains a hash of its
chart and values, and helm renders the chart only if this hash differs.

Helm stores each revision in a Secret. This module reads it, and edits it in two cases for which helm has no command.
"""

import base64
import gzip
import hashlib
import json
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import yaml

from k8sfromscratch.machine_tool.api import Api, Object
from k8sfromscratch.provisioning.cluster.sections.manifests import Source, is_url
from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.procedures.manifests.objects import (
    RELEASE,
    Reference,
    find_action,
    parse_objects,
    run_program,
)

KEEP = {"helm.sh/resource-policy": "keep"}
_START_S = 60
"""Time for helm in addition to its own limit, in which it downloads the chart."""


@dataclass(frozen=True)
class Revision:
    """The newest revision of a release. `content` is Helm's record of it."""

    secret: Object
    content: Object

    @property
    def status(self) -> str:
        return str(self.content["info"]["status"])

    def list_objects(self) -> list[Object]:
        return parse_objects(self.content.get("manifest", ""), self.content["namespace"])

    def save(self, api: Api) -> None:
        metadata = self.secret["metadata"]
        text = base64.b64encode(base64.b64encode(gzip.compress(json.dumps(self.content).encode()))).decode()
        patch = {"metadata": {"labels": {"status": self.status}}, "data": {"release": text}}
        api.request("PATCH", f"/api/v1/namespaces/{metadata['namespace']}/secrets/{metadata['name']}", patch)


def refer_to_release(source: Source) -> Reference:
    return Reference("helm.sh", RELEASE, source.namespace, source.release)


def read_revision(api: Api, release: Reference) -> Revision | None:
    """Returns None if the release is not installed."""
    path = f"/api/v1/namespaces/{release.namespace}/secrets?labelSelector=owner%3Dhelm,name%3D{release.name}"
    secrets = api.request("GET", path)["items"]
    if not secrets:
        return None
    secret = max(secrets, key=lambda each: int(each["metadata"]["labels"]["version"]))
    content = json.loads(gzip.decompress(base64.b64decode(base64.b64decode(secret["data"]["release"]))))
    return Revision(secret, content)


def describe_inputs(source: Source) -> str:
    """Returns the description for a release of this chart with these values. Local paths are no part of it."""
    is_local = not (source.repository or is_url(source.chart))
    chart = Path(source.chart)
    files = (_list_files(chart) if chart.is_dir() else [chart]) if is_local else []
    inputs = {
        "remote": None if is_local else [source.repository, source.chart, source.version],
        "files": {str(file.relative_to(chart)): _hash(file.read_bytes()) for file in files},
        "values": [*(_hash(Path(file).read_bytes()) for file in source.values_files), source.values],
    }
    return f"k8sfromscratch {_hash(json.dumps(inputs, sort_keys=True).encode())}"


def _list_files(directory: Path, above: tuple[Path, ...] = ()) -> Iterator[Path]:
    """Yields the files of a chart. Like helm, it follows links to directories. It skips links that form a cycle."""
    if (real := directory.resolve()) not in above:
        for path in directory.glob("*"):
            if path.name != ".git" and path.is_dir():
                yield from _list_files(path, (*above, real))
            elif path.name != ".git" and path.is_file():
                yield path


def _hash(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()[:16]


def find_release_action(api: Api, kubeconfig: Path, source: Source) -> str | None:
    """Returns `create` or `update`, or None if the release is as wanted."""
    revision = read_revision(api, refer_to_release(source))
    if revision is None or revision.status == "uninstalled":
        return "create"
    if revision.status != "deployed":
        return "update"
    has_same_inputs = revision.content["info"].get("description") == describe_inputs(source)
    if not has_same_inputs and not _has_same_rendering(kubeconfig, source, revision):
        return "update"
    for manifest in revision.list_objects():
        metadata = manifest["metadata"]
        metadata["labels"] = (metadata.get("labels") or {}) | {"app.kubernetes.io/managed-by": "Helm"}
        # A new manager owns no fields, so the comparison removes none.
        if find_action(api, manifest, manager="comparison"):
            return "update"
    return None


def _has_same_rendering(kubeconfig: Path, source: Source, revision: Revision) -> bool:
    def select(release: Object) -> list[object]:
        hooks = [hook["manifest"] for hook in release.get("hooks") or ()]
        return [release.get("manifest"), hooks, release.get("config"), release["chart"]["metadata"]]

    try:
        output = _upgrade(kubeconfig, source, "--dry-run=server", "--output=json")
    except CommandFailed:
        return False  # an earlier entry may remove the cause; otherwise the upgrade reports it
    # The lines before the last one report the download of a chart.
    return select(json.loads(output.rstrip().rpartition("\n")[2])) == select(revision.content)


def install(api: Api, kubeconfig: Path, source: Source) -> None:
    """Installs or upgrades the release. Raises LabError."""
    revision = read_revision(api, refer_to_release(source))
    if revision and revision.status.startswith(("pending", "uninstalling")):
        # A killed helm has left this status, and helm refuses to continue from it.
        revision.content["info"]["status"] = "failed"
        revision.save(api)
    _upgrade(kubeconfig, source)


def build_origin_flags(source: Source) -> list[str]:
    return [f"--{name}={value}" for name, value in (("repo", source.repository), ("version", source.version)) if value]


def build_values_flags(source: Source) -> list[str]:
    """helm then reads `source.values` from its standard input, because they can be secrets."""
    return [*(f"--values={file}" for file in source.values_files), "--values=-"]


def _upgrade(kubeconfig: Path, source: Source, *flags: str) -> str:
    is_helm_3 = run_program("helm", "version", "--short").startswith("v3.")
    options = [
        f"--description={describe_inputs(source)}",
        *build_origin_flags(source),
        *(["--wait", "--wait-for-jobs"] if source.wait else []),
        *([] if is_helm_3 else ["--force-conflicts"]),
        *build_values_flags(source),
    ]
    words = ("upgrade", "--install", "--reset-values", source.release, source.chart, *options, *flags)
    return _run_helm(kubeconfig, source.namespace, source.timeout_s, *words, stdin=json.dumps(source.values))


def uninstall(api: Api, kubeconfig: Path, revision: Revision, deleted: list[Object], timeout_s: int) -> None:
    """Removes a release and runs its hooks. Of its objects, helm deletes only those in `deleted`. Raises LabError."""
    if deleted != revision.list_objects():
        # `helm uninstall` reads the annotation in KEEP only from its record, not from the live objects.
        revision.content["manifest"] = yaml.safe_dump_all(deleted, explicit_start=True)
        revision.save(api)
    _run_helm(kubeconfig, revision.content["namespace"], timeout_s, "uninstall", revision.content["name"])


def _run_helm(kubeconfig: Path, namespace: str, timeout_s: int, *words: str, stdin: str = "") -> str:
    access = (f"--namespace={namespace}", f"--timeout={timeout_s}s")
    # The limit applies to each hook and to the wait on its own.
    return run_program("helm", *words, *access, kubeconfig=kubeconfig, stdin=stdin, timeout_s=3 * timeout_s + _START_S)
