"""Installs, upgrades and removes Helm releases with the real helm.

A release is upgraded if helm renders something else than it has installed, or if one of its objects is missing or
changed. Each upgrade is a new revision, and runs the chart's hooks.

Charts with random passwords render something else each time. So the description of a release contains a hash of its
chart and values, and helm renders the chart only if this hash differs.

Helm stores each revision in a Secret. This module reads it, and edits it if helm has no command for a case. `charts`
decides what an upgrade needs besides.
"""

import base64
import gzip
import hashlib
import json
import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import yaml

from k8sfromscratch import KUBERNETES_VERSION
from k8sfromscratch.api.encoding import yaml_text
from k8sfromscratch.machine_tool.api import Api, Object
from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.manifests import secret_keys
from k8sfromscratch.provisioning.manifests.decisions import fields
from k8sfromscratch.provisioning.manifests.objects import (
    RELEASE,
    Reference,
    index_objects,
    is_applied,
    parse_objects,
    refer_to,
    run_program,
)
from k8sfromscratch.provisioning.model.sections.manifests import Source, is_url

KEEP = {"helm.sh/resource-policy": "keep"}
HELM_MANAGER = "helm"
_SERVER_SIDE = ("--server-side=true", "--force-conflicts")
_CLIENT_SIDE = ("--server-side=false",)
_DOWNLOAD_REPORT = re.compile(r"^(Pulled|Digest): .*\n", re.MULTILINE)
"""What helm prints before its result for a chart from a registry."""
_DECLARED = "# k8sfromscratch has edited the objects of this revision.\n"
_COMPLETED = ("deployed", "superseded", "uninstalled")
_START_S = 60
"""Time for helm in addition to its own limit, in which it downloads the chart."""


@dataclass(frozen=True)
class Revision:
    """A revision of a release. `content` is Helm's record of it."""

    secret: Object
    content: Object

    @property
    def status(self) -> str:
        return str(self.content["info"]["status"])

    @property
    def is_declared(self) -> bool:
        return bool(self.content.get("manifest", "").startswith(_DECLARED))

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
    return next(_read_history(api, release), None)


def _read_history(api: Api, release: Reference) -> Iterator[Revision]:
    """Yields the revisions that Helm still stores, the newest first."""
    path = f"/api/v1/namespaces/{release.namespace}/secrets?labelSelector=owner%3Dhelm,name%3D{release.name}"
    secrets = api.request("GET", path)["items"] or []
    for secret in sorted(secrets, key=lambda secret: int(secret["metadata"]["labels"]["version"]), reverse=True):
        content = json.loads(gzip.decompress(base64.b64decode(base64.b64decode(secret["data"]["release"]))))
        yield Revision(secret, content)


def read_installed(api: Api, release: Reference) -> dict[Reference, Object]:
    """Returns the objects of the last completed revision, and what failed upgrades may have added since."""
    objects: dict[Reference, Object] = {}
    for revision in _read_history(api, release):
        if revision.status == "uninstalled":
            break
        for reference, manifest in index_objects(api, revision.list_objects()).items():
            objects[reference] = fields.combine(manifest, objects[reference]) if reference in objects else manifest
        if revision.status in _COMPLETED or revision.is_declared:
            break
    return objects


def declare(api: Api, release: Reference, objects: Sequence[Object]) -> None:
    """Makes Helm take the objects for the installed ones. Its next upgrade removes those that the chart lacks.

    After a failed upgrade, Helm would start from the last deployed revision, and leave what the failed one has added.
    """
    latest, *earlier = _read_history(api, release)
    latest.content["manifest"] = _DECLARED + yaml.safe_dump_all(objects, explicit_start=True)
    latest.save(api)
    for revision in earlier:
        if revision.status == "deployed":
            revision.content["info"]["status"] = "superseded"
            revision.save(api)


@contextmanager
def declaring(api: Api, release: Reference, objects: Sequence[Object]) -> Iterator[None]:
    """Calls `declare` if Helm has other objects. Restores the revision at the end, because `helm rollback` reads it."""
    before = read_revision(api, release)
    if (
        before is None
        or before.status == "uninstalled"
        or (before.status == "deployed" and objects == before.list_objects())
    ):
        yield
    else:
        declare(api, release, objects)
        try:
            yield
        finally:
            for revision in _read_history(api, release):
                if revision.secret["metadata"]["name"] == before.secret["metadata"]["name"]:
                    revision.content["manifest"] = before.content.get("manifest", "")
                    revision.save(api)


def describe_inputs(source: Source) -> str:
    """Returns the description for a release of this chart with these values. Local paths are no part of it."""
    is_local = not (source.repository or is_url(source.chart))
    chart = Path(source.chart)
    files = []
    if is_local:
        files = list(_list_files(chart)) if chart.is_dir() else [chart]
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
    if revision.status != "deployed" or revision.is_declared:
        return "update"
    if not _has_same_inputs(revision, source) and not _has_same_rendering(kubeconfig, source, revision):
        return "update"
    for manifest in revision.list_objects():
        metadata = manifest["metadata"]
        metadata["labels"] = (metadata.get("labels") or {}) | {"app.kubernetes.io/managed-by": "Helm"}
        if not is_applied(api, manifest):
            return "update"
    return None


def is_current(api: Api, source: Source) -> bool:
    """Returns whether Helm has deployed this chart with these values. Its objects may have changed since."""
    revision = read_revision(api, refer_to_release(source))
    if revision is None or revision.status != "deployed" or revision.is_declared:
        return False
    return _has_same_inputs(revision, source)


def _has_same_inputs(revision: Revision, source: Source) -> bool:
    return bool(revision.content["info"].get("description") == describe_inputs(source))


def _has_same_rendering(kubeconfig: Path, source: Source, revision: Revision) -> bool:
    def select(release: Object) -> list[object]:
        hooks = [hook["manifest"] for hook in release.get("hooks") or ()]
        return [release.get("manifest"), hooks, release.get("config"), release["chart"]["metadata"]]

    rendered = _render_upgrade(kubeconfig, source, revision)
    return rendered is not None and select(rendered) == select(revision.content)


def _render_upgrade(kubeconfig: Path, source: Source, revision: Revision | None, *flags: str) -> Object | None:
    """Returns Helm's record of the revision that `install` would create, or None if it would fail now."""
    words = ("--dry-run=server", "--output=json", *flags)
    try:
        if revision is None or revision.status == "uninstalled":
            output = _deploy(kubeconfig, source, "install", "--replace", *words)
        else:
            output = _upgrade(kubeconfig, source, revision, *words)
    except CommandFailed as error:
        if "invalid ownership metadata" in str(error) and not flags:
            # An object may move into the chart. Helm has this flag since 3.17, and gets it only in a dry run.
            return _render_upgrade(kubeconfig, source, revision, "--take-ownership")
        return None  # an earlier entry may remove the cause; otherwise the upgrade reports it
    # The lines before the last one report the download of a chart.
    return dict(json.loads(output.rstrip().rpartition("\n")[2]))


def render(api: Api, kubeconfig: Path, source: Source) -> list[Object] | None:
    """Returns the objects that `install` would write, or None if it would fail now."""
    rendered = _render_upgrade(kubeconfig, source, read_revision(api, refer_to_release(source)))
    return None if rendered is None else parse_objects(rendered.get("manifest", ""), source.namespace)


def render_without_cluster(source: Source, *flags: str) -> list[Object] | None:
    """Returns the objects for a new cluster, without hooks. Returns None if the chart renders only with a cluster."""
    words = ("template", source.release, source.chart, *build_origin_flags(source), *build_values_flags(source))
    options = (f"--namespace={source.namespace}", f"--kube-version={KUBERNETES_VERSION}", "--no-hooks", *flags)
    try:
        text = run_program("helm", *words, *options, stdin=dump_values(source))
    except CommandFailed:
        return None
    return parse_objects(_DOWNLOAD_REPORT.sub("", text), source.namespace)


def find_old_keys(api: Api, kubeconfig: Path, source: Source, *, after_upgrade: bool) -> dict[Reference, list[str]]:
    """Returns the keys that the release's Secrets had in a revision, and that have left the chart but not the cluster.

    Helm does not remove those of `stringData`. A key stays if another client has written it, or if the chart renders it
    only for an installation, because it may be the only copy of a generated password.
    """
    release = refer_to_release(source)
    revision = read_revision(api, release)
    if revision is None:
        return {}
    objects = revision.list_objects()
    if after_upgrade and any(map(secret_keys.is_secret, objects)):
        rendered = _render_upgrade(kubeconfig, source, revision) or {}
        objects = parse_objects(rendered.get("manifest", ""), source.namespace)
    found = {}
    for manifest in filter(secret_keys.is_secret, objects):
        reference = refer_to(api, manifest)
        live = api.get(manifest) or manifest
        absent = secret_keys.list_keys(live) - secret_keys.list_keys(manifest)
        candidates = {key for key in absent if secret_keys.list_owners(live, key) <= {HELM_MANAGER}}
        if candidates:
            candidates &= _list_earlier_keys(api, release, reference)
        if candidates:
            candidates -= _list_installation_keys(api, source, reference)
        if candidates:
            found[reference] = sorted(candidates)
    return found


def _list_installation_keys(api: Api, source: Source, secret: Reference) -> set[str]:
    """Returns the keys that the chart gives the Secret in a new cluster, or no key if it renders only with a cluster."""
    secrets = filter(secret_keys.is_secret, render_without_cluster(source) or ())
    return {key for manifest in secrets if refer_to(api, manifest) == secret for key in secret_keys.list_keys(manifest)}


def _list_earlier_keys(api: Api, release: Reference, secret: Reference) -> set[str]:
    return {
        key
        for revision in _read_history(api, release)
        for manifest in filter(secret_keys.is_secret, revision.list_objects())
        if refer_to(api, manifest) == secret
        for key in secret_keys.list_keys(manifest)
    }


def remove_old_keys(api: Api, kubeconfig: Path, source: Source) -> None:
    """Removes the result of `find_old_keys` from the installed release. Raises ApiFailure."""
    for reference, keys in find_old_keys(api, kubeconfig, source, after_upgrade=False).items():
        api.request("PATCH", str(api.locate(reference.build_stub())), {"data": dict.fromkeys(keys)})


def end_interrupted(api: Api, release: Reference) -> None:
    """Marks the revision that a killed helm has left as failed. Otherwise, helm refuses to continue."""
    revision = read_revision(api, release)
    if revision and revision.status.startswith(("pending", "uninstalling")):
        revision.content["info"]["status"] = "failed"
        revision.save(api)


def install(api: Api, kubeconfig: Path, source: Source) -> None:
    """Installs or upgrades the release. Raises ProvisioningError."""
    revision = read_revision(api, refer_to_release(source))
    if revision is None or revision.status == "uninstalled":
        _deploy(kubeconfig, source, "install", "--replace", *_select_install_flags(api, source))
    else:
        _upgrade(kubeconfig, source, revision)


def build_origin_flags(source: Source) -> list[str]:
    return [f"--{name}={value}" for name, value in (("repo", source.repository), ("version", source.version)) if value]


def build_values_flags(source: Source) -> list[str]:
    """helm then reads `source.values` from its standard input, because they can be secrets."""
    return [*(f"--values={file}" for file in source.values_files), "--values=-"]


def dump_values(source: Source) -> str:
    """Returns `source.values` as YAML. Helm would refuse JSON's escapes for characters such as emoji."""
    return yaml_text.to_yaml(source.values).decode()


def _is_helm_3() -> bool:
    return run_program("helm", "version", "--short").startswith("v3.")


def _select_install_flags(api: Api, source: Source) -> list[str]:
    """Helm 4 would apply the directory crds/ over existing definitions, and their objects could lose fields.

    Only Helm knows which subcharts are turned on, so it must create the missing definitions. Without server-side apply,
    it leaves the others alone, as Helm 3 does. An upgrade never reads crds/.
    """
    if _is_helm_3():
        return []
    text = run_program("helm", "show", "crds", source.chart, *build_origin_flags(source))
    definitions = parse_objects(_DOWNLOAD_REPORT.sub("", text), source.namespace)
    existing = [definition for definition in definitions if api.get(definition)]
    if not existing:
        return [*_SERVER_SIDE]
    return [*_SERVER_SIDE, "--skip-crds"] if existing == definitions else [*_CLIENT_SIDE]


def _upgrade(kubeconfig: Path, source: Source, revision: Revision, *flags: str) -> str:
    """A release keeps its method, because a change to server-side apply can remove fields that are immutable."""
    method = _SERVER_SIDE if revision.content.get("apply_method") == "ssa" else _CLIENT_SIDE
    return _deploy(kubeconfig, source, "upgrade", "--reset-values", *(() if _is_helm_3() else method), *flags)


def _deploy(kubeconfig: Path, source: Source, command: str, *flags: str) -> str:
    options = [
        f"--description={describe_inputs(source)}",
        *build_origin_flags(source),
        *(["--wait", "--wait-for-jobs"] if source.wait else []),
        *build_values_flags(source),
    ]
    words = (command, source.release, source.chart, *options, *flags)
    return _run_helm(kubeconfig, source.namespace, source.timeout_s, *words, stdin=dump_values(source))


def uninstall(api: Api, kubeconfig: Path, revision: Revision, deleted: list[Object], timeout_s: int) -> None:
    """Removes a release and runs its hooks. Of its objects, helm deletes only those in `deleted`. Raises ProvisioningError."""
    if deleted != revision.list_objects():
        # `helm uninstall` reads the annotation in KEEP only from its record, not from the live objects.
        revision.content["manifest"] = yaml.safe_dump_all(deleted, explicit_start=True)
        revision.save(api)
    _run_helm(kubeconfig, revision.content["namespace"], timeout_s, "uninstall", revision.content["name"])


def _run_helm(kubeconfig: Path, namespace: str, timeout_s: int, *words: str, stdin: str = "") -> str:
    access = (f"--namespace={namespace}", f"--timeout={timeout_s}s")
    # The limit applies to each hook and to the wait on its own.
    return run_program("helm", *words, *access, kubeconfig=kubeconfig, stdin=stdin, timeout_s=3 * timeout_s + _START_S)
