"""Installs, upgrades and removes Helm releases with the real helm. Its refusals become our errors.

A release is upgraded if helm renders something else than it has installed, or if one of its objects is missing or
changed. Each upgrade is a new revision, and runs the chart's hooks.

Charts with random passwords render something else each time. So the description of a release contains a hash of its
chart and values, and helm renders the chart only if this hash differs.

Helm stores each revision in a Secret, which this module only reads. `steps` chooses the objects that Helm must keep.
"""

import base64
import gzip
import hashlib
import json
import re
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from k8sfromscratch import KUBERNETES_VERSION
from k8sfromscratch.api.encoding import yaml_text
from k8sfromscratch.api.objects import annotations_of, is_deleting, labels_of
from k8sfromscratch.api.schema import decode
from k8sfromscratch.machine_tool import apply
from k8sfromscratch.machine_tool.api import Api, Object
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.manifests.chart_values import build_values_flags, dump_values
from k8sfromscratch.provisioning.manifests.objects import (
    RELEASE,
    Reference,
    index_objects,
    parse_documents,
    parse_objects,
    run_program,
)
from k8sfromscratch.provisioning.model.sections.manifests import Source, is_url

POLICY = "helm.sh/resource-policy"
"""With the value `keep` on the live object, an upgrade does not delete it."""
_SERVER_SIDE = ("--server-side=true", "--force-conflicts")
_CLIENT_SIDE = ("--server-side=false",)
_DOWNLOAD_REPORT = re.compile(r"^(Pulled|Digest): .*\n", re.MULTILINE)
"""What helm prints before its result for a chart from a registry."""
_COMPLETED = ("deployed", "superseded", "uninstalling", "uninstalled")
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
    def is_server_side(self) -> bool:
        return self.content.get("apply_method") == "ssa"

    def list_objects(self) -> list[Object]:
        return parse_objects(self.content.get("manifest", ""), self.content["namespace"])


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
        objects = index_objects(api, revision.list_objects()) | objects
        if revision.status in _COMPLETED:
            break
    return objects


def describe_inputs(source: Source) -> str:
    """Returns the description for a release of this chart with these values. Local paths are no part of it."""
    is_local = not (source.repository or is_url(source.chart))
    chart = Path(source.chart)
    files = []
    if is_local:
        files = list(list_files(chart)) if chart.is_dir() else [chart]
    inputs = {
        "remote": None if is_local else [source.repository, source.chart, source.version],
        "files": {str(file.relative_to(chart)): _hash(file.read_bytes()) for file in files},
        "values": [*(_hash(Path(file).read_bytes()) for file in source.values_files), source.values],
    }
    return f"k8sfromscratch {_hash(json.dumps(inputs, sort_keys=True).encode())}"


def list_files(directory: Path, above: tuple[Path, ...] = ()) -> Iterator[Path]:
    """Yields the files of a chart. Like helm, it follows links to directories. It skips links that form a cycle."""
    if (real := directory.resolve()) not in above:
        for path in directory.glob("*"):
            if path.name != ".git" and path.is_dir():
                yield from list_files(path, (*above, real))
            elif path.name != ".git" and path.is_file():
                yield path


def _hash(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()[:16]


def find_change(api: Api, kubeconfig: Path, source: Source) -> tuple[str, str] | None:
    """Returns `create` or `update` with the reason for the plan, or None if the release is as wanted."""
    revision = read_revision(api, refer_to_release(source))
    if revision is None or revision.status == "uninstalled":
        return "create", ""
    if revision.status != "deployed":
        return "update", f"its last revision is {revision.status}"
    installed = index_objects(api, revision.list_objects())
    if revision.content["info"].get("description") != describe_inputs(source):
        rendered = _render_upgrade(kubeconfig, source, revision)
        if rendered is None:
            return "update", ""
        if _select_rendering(rendered) != _select_rendering(revision.content):
            objects = parse_objects(rendered.get("manifest", ""), source.namespace)
            return "update", _describe_upgrade(installed, index_objects(api, objects))
    changed = [
        str(reference)
        for reference, manifest in installed.items()
        if apply.retry_conflicts(partial(_needs_repair, api, manifest, revision))
    ]
    return ("update", f"restores {', '.join(changed)}") if changed else None


def _select_rendering(release: Object) -> list[object]:
    hooks = [hook["manifest"] for hook in release.get("hooks") or ()]
    return [release.get("manifest"), hooks, release.get("config"), release["chart"]["metadata"]]


def _describe_upgrade(installed: dict[Reference, Object], rendered: dict[Reference, Object]) -> str:
    """Returns a text such as `adds Service/web in shop; changes Deployment/web in shop`."""
    groups = {
        "adds": [reference for reference in rendered if reference not in installed],
        "changes": [reference for reference in rendered if installed.get(reference) not in (None, rendered[reference])],
        "no longer has": [reference for reference in installed if reference not in rendered],
    }
    return "; ".join(f"{verb} {', '.join(map(str, found))}" for verb, found in groups.items() if found)


def _needs_repair(api: Api, manifest: Object, revision: Revision) -> bool:
    """Returns whether an upgrade would restore the object. Helm's own patches ignore the changes of a custom resource."""
    live = api.get(manifest)
    if live is None or is_deleting(live):
        return True
    if not (revision.is_server_side or decode.find_definition_name(manifest["apiVersion"], manifest["kind"])):
        return False
    metadata = manifest["metadata"] | {"labels": labels_of(manifest) | {"app.kubernetes.io/managed-by": "Helm"}}
    try:
        # A new manager owns no fields, so the comparison removes none.
        return bool(apply.compare(api, manifest | {"metadata": metadata}, "comparison", live).fields)
    except ApiFailure as error:
        if error.code == 409:
            raise
        return True  # an earlier entry may remove the cause; otherwise Helm reports it


def _render_upgrade(kubeconfig: Path, source: Source, revision: Revision) -> Object | None:
    """Returns Helm's record of the revision that an upgrade would create, or None if it would fail now."""
    try:
        output = _upgrade(kubeconfig, source, revision, "--dry-run=server", "--output=json")
    except CommandFailed:
        return None  # an earlier entry may remove the cause; otherwise the upgrade reports it
    # The lines before the last one report the download of a chart.
    return dict(json.loads(output.rstrip().rpartition("\n")[2]))


def render_without_cluster(source: Source) -> list[Object] | None:
    """Returns the objects for a new cluster, without hooks. Returns None if the chart renders only with a cluster."""
    words = ("template", source.release, source.chart, *build_origin_flags(source), *build_values_flags(source))
    options = (f"--namespace={source.namespace}", f"--kube-version={KUBERNETES_VERSION}", "--no-hooks")
    try:
        text = run_program("helm", *words, *options, stdin=dump_values(source))
    except CommandFailed:
        return None
    return parse_objects(_DOWNLOAD_REPORT.sub("", text), source.namespace)


def install(api: Api, kubeconfig: Path, source: Source) -> None:
    """Installs or upgrades the release. Raises ProvisioningError."""
    revision = read_revision(api, refer_to_release(source))
    if revision is None or revision.status == "uninstalled":
        _deploy(kubeconfig, source, "install", "--replace", *_select_install_flags(api, source))
    else:
        _upgrade(kubeconfig, source, revision)


def build_origin_flags(source: Source) -> list[str]:
    return [f"--{name}={value}" for name, value in (("repo", source.repository), ("version", source.version)) if value]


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
    if revision.status.startswith("pending"):
        secret = f"--namespace {source.namespace} secret/{revision.secret['metadata']['name']}"
        raise CommandFailed(
            f"Helm refuses to change the release {source.release}, because its last revision is {revision.status}. If"
            f" no helm is running, discard this revision with `kubectl delete {secret}`, then deploy again",
            code=Code.MANIFEST_REJECTED,
        )
    method = _SERVER_SIDE if revision.is_server_side else _CLIENT_SIDE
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


def uninstall(kubeconfig: Path, revision: Revision, timeout_s: int, *, keeps_objects: bool) -> None:
    """Removes a release and runs its hooks. With `keeps_objects`, those with `POLICY` stay. Raises ProvisioningError.

    `helm uninstall` reads `POLICY` only from the chart, but an upgrade reads it from the live objects. So an upgrade to
    an empty chart deletes the others.
    """
    name = revision.content["name"]
    namespace = revision.content["namespace"]
    if keeps_objects:
        with tempfile.TemporaryDirectory(prefix="kfs-") as chart:
            _write_empty_chart(Path(chart), revision)
            source = Source(chart=chart, release=name, namespace=namespace, timeout_s=timeout_s)
            _upgrade(kubeconfig, source, revision)
    _run_helm(kubeconfig, namespace, timeout_s, "uninstall", name, *(["--no-hooks"] if keeps_objects else []))


def _write_empty_chart(directory: Path, revision: Revision) -> None:
    """The hooks of the release's deletion become those of the upgrade. They are no templates, so Helm leaves their text."""
    hooks = []
    for hook in revision.content.get("hooks") or ():
        events = [event for event in hook["events"] if event.endswith("-delete")]
        for manifest in parse_documents(hook["manifest"]) if events else ():
            # If the upgrade fails, the next attempt finds the events of the deletion again.
            annotations_of(manifest)["helm.sh/hook"] = ",".join(
                [*events, ",".join(events).replace("delete", "upgrade")]
            )
            hooks.append(manifest)
    (directory / "templates").mkdir()
    (directory / "Chart.yaml").write_text("{apiVersion: v2, name: removed, version: 0.0.0}")
    (directory / "hooks.txt").write_text("---\n".join(yaml_text.to_yaml(hook).decode() for hook in hooks))
    (directory / "templates" / "hooks.yaml").write_text('{{ .Files.Get "hooks.txt" }}')


def _run_helm(kubeconfig: Path, namespace: str, timeout_s: int, *words: str, stdin: str = "") -> str:
    access = (f"--namespace={namespace}", f"--timeout={timeout_s}s")
    # The limit applies to each hook and to the wait on its own.
    return run_program("helm", *words, *access, kubeconfig=kubeconfig, stdin=stdin, timeout_s=3 * timeout_s + _START_S)
