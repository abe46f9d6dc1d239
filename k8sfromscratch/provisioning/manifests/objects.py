"""Reads the user's manifests with kubectl, also encrypted ones, and names their objects."""

import base64
import json
import os
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cache
from itertools import groupby
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from k8sfromscratch.api.encoding import yaml_body, yaml_limits
from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.machine_tool.api import Api, Object
from k8sfromscratch.provisioning import kubectl, sops
from k8sfromscratch.provisioning.errors import CommandFailed, ProvisioningError
from k8sfromscratch.provisioning.manifests.kustomizations import Parts, list_parts, open_decrypted
from k8sfromscratch.provisioning.model.sections.manifests import KUSTOMIZATION_FILES, Source, is_url
from k8sfromscratch.provisioning.plan import HIDDEN
from k8sfromscratch.provisioning.shell import attempt

MANAGER = "k8sfromscratch"
RELEASE = "HelmRelease"
"""The kind by which the record and the plan name a release."""
DEFINITION = "CustomResourceDefinition"
_FIRST = ("Namespace", DEFINITION)
"""Other objects of the same entry need these kinds, wherever they stand in the files."""
_TEXT_MAPS = ("labels", "annotations")
_SUFFIXES = (".json", ".yaml", ".yml")
"""kubectl reads these files of a directory."""
_KUSTOMIZE = "kustomize.config.k8s.io/"


@dataclass(frozen=True)
class Reference:
    """Identifies an object in all versions of its API. `namespace` is empty if its kind has none."""

    group: str
    kind: str
    namespace: str
    name: str
    version: str = field(default="v1", compare=False)

    def __str__(self) -> str:
        return f"{self.kind}/{self.name}" + (f" in {self.namespace}" if self.namespace else "")

    def build_stub(self) -> Object:
        """Returns the fields of a manifest that name the object."""
        metadata = {"name": self.name, **({"namespace": self.namespace} if self.namespace else {})}
        return {"apiVersion": f"{self.group}/{self.version}".lstrip("/"), "kind": self.kind, "metadata": metadata}


def refer_to(api: Api | None, manifest: Mapping[str, Any]) -> Reference:
    """Keeps the namespace if the cluster does not know the kind yet, or if there is no cluster."""
    group, _, version = manifest["apiVersion"].rpartition("/")
    collection = api.collection(manifest) if api else None
    is_global = manifest["kind"] in _FIRST or (collection is not None and "/namespaces/" not in collection)
    namespace = "" if is_global else manifest["metadata"].get("namespace", "")
    return Reference(group, manifest["kind"], namespace, manifest["metadata"]["name"], version)


def index_objects(api: Api | None, objects: Iterable[Object]) -> dict[Reference, Object]:
    return {refer_to(api, manifest): manifest for manifest in objects}


def run_program(
    name: kubectl.Program, *words: str, kubeconfig: Path | None = None, stdin: str = "", timeout_s: float = 300
) -> str:
    """Returns the output of kubectl or helm. Raises ProvisioningError with the program's own message.

    The user's variables apply, except those that would lead to another cluster than that of `kubeconfig`.
    """
    variables = {key: value for key, value in os.environ.items() if not key.startswith(("HELM_KUBE", "HELM_DRIVER"))}
    if kubeconfig:
        server = urlsplit(yaml_limits.load(kubeconfig.read_text())["clusters"][0]["cluster"]["server"]).hostname
        direct = ",".join(filter(None, (variables.get("NO_PROXY") or variables.get("no_proxy"), server)))
        variables |= {"KUBECONFIG": str(kubeconfig), "NO_PROXY": direct}
    done = attempt([kubectl.find(name), *words], stdin=stdin, timeout_s=timeout_s, env=variables)
    if done.returncode != 0:
        raise CommandFailed(f"{name}: {done.stderr.strip() or done.stdout.strip()}")
    return done.stdout


def read_source(source: Source) -> list[Object]:
    """Returns the objects of a file, a directory or a kustomization, in the order of their creation. Raises ProvisioningError."""
    if source.is_kustomization:
        objects = parse_objects(_kustomize(source.location), source.namespace)
    else:
        _refuse_other_formats(Path(source.path))
        objects = _complete(_read_manifests(source), source.namespace)
    if not objects:
        raise CommandFailed("it has no objects: add one, or remove the entry from `manifests`")
    for manifest in objects:
        _refuse_tokens(manifest)
        _check_fields(manifest)
    objects = [_convert_string_data(manifest) for manifest in objects]
    return sorted(objects, key=lambda manifest: (*_FIRST, manifest["kind"]).index(manifest["kind"]))


def list_source_files(source: Source) -> list[Path]:
    """Returns the local files of an entry that may be encrypted, in the order in which kubectl or helm reads them."""
    if source.chart or is_url(source.location):
        return list(map(Path, source.values_files))
    path = Path(source.location)
    if source.is_kustomization:
        return list_parts(path).files
    if not path.is_dir():
        return [path]
    return [file for file in sorted(path.rglob("*")) if file.suffix in _SUFFIXES and not file.is_dir()]


def learn_secrets(sources: Iterable[Source]) -> list[str]:
    """Decrypts the entries' files, so that `decrypted` can hide what pods repeat of them. Returns the problems."""
    problems = []
    for source in sources:
        try:
            for file in filter(sops.is_encrypted, list_source_files(source)):
                sops.read_plain(file, ("values",) if source.chart else ())
        except ProvisioningError as error:
            problems.append(f"the secrets of {source.location} are unknown: {str(error).splitlines()[0]}")
    return problems


def _read_manifests(source: Source) -> list[Object]:
    """kubectl reads an encrypted file from its standard input, and must skip the configuration of sops."""
    files = list_source_files(source)
    if not any(file.name == sops.CONFIGURATION or sops.is_encrypted(file) for file in files):
        return _convert("--recursive", f"--filename={source.path}")
    objects = []
    for is_encrypted, group in groupby((file for file in files if file.name != sops.CONFIGURATION), sops.is_encrypted):
        if is_encrypted:
            objects += [manifest for file in group for manifest in _read_encrypted(file)]
        else:  # the flag's value is a line of CSV
            objects += _convert(*('--filename="{}"'.format(str(file).replace('"', '""')) for file in group))
    return objects


def _read_encrypted(file: Path) -> list[Object]:
    text = sops.read_plain(file).decode(errors="replace")
    try:
        return parse_documents(text)
    except CommandFailed as error:
        raise CommandFailed(f"{file}: {_cut_quotation(error)}") from None


def _cut_quotation(error: CommandFailed) -> str:
    """kubectl repeats parts of an invalid document, in spellings that `decrypted.hide` does not know."""
    return re.sub(r"(?s)(\{|\[\]byte|map\[|`).*", HIDDEN, str(error))


def _check_fields(manifest: Object) -> None:
    """Finds the mistakes in a built-in kind before any change, also for a plan. The message has no value."""
    from k8sfromscratch.api.schema import decode, wording  # a cluster without manifests needs no schema

    kind = (manifest["apiVersion"], manifest["kind"])
    if decode.find_definition_name(*kind) is None:
        return
    result = decode.find_schema(kind).check(manifest)
    faults = [f"{wording.format_path(path)} is no field of this kind" for path in result.unknown]
    faults += [f"{wording.format_path(problem['loc'])} has a wrong type or format" for problem in result.problems]
    if faults:
        raise CommandFailed(
            f"{manifest['kind']}/{manifest['metadata']['name']}: {faults[0]}. Check its spelling, indentation and quotes;"
            " `kubectl explain` describes the fields"
        )


def _refuse_tokens(manifest: Object) -> None:
    """The cluster would accept the encrypted text as the password."""
    if manifest["kind"] != sops.OPERATORS_KIND and (keys := sops.find_token(manifest)):
        raise CommandFailed(
            f"{manifest['kind']}/{manifest['metadata']['name']}: {keys} is still encrypted: only local files with their"
            " section `sops` are decrypted"
        )


@cache
def _render_kustomization(location: str) -> str:
    parts = Parts() if is_url(location) else list_parts(Path(location))
    if not any(map(sops.is_encrypted, parts.files)):
        return run_program("kubectl", "kustomize", location)
    with open_decrypted(parts) as root:
        try:
            return run_program("kubectl", "kustomize", f"{root}{Path(location).resolve()}")
        except CommandFailed as error:
            raise CommandFailed(_cut_quotation(error).replace(str(root), "")) from None


def _kustomize(location: str) -> str:
    try:
        return _render_kustomization(location)
    except CommandFailed as error:
        if "--enable-helm" not in str(error):
            raise
        raise CommandFailed(
            "this kustomization or one of its bases has `helmCharts`, which is not supported: move each chart to its own"
            " entry of `manifests`, with `chart`, `release`, `repository`, `version` and `values`"
        ) from error


def _refuse_other_formats(path: Path) -> None:
    """kubectl would read the files of a kustomization or a chart below `path` as manifests, and skip some documents."""
    files = sorted([*path.rglob("*.y*ml"), *path.rglob("Kustomization")]) if path.is_dir() else [path]
    for file in filter(Path.is_file, files):
        try:
            content = file.read_bytes()
        except OSError:
            continue  # kubectl reports it
        if b"\r---" in content:
            raise CommandFailed(f"{file} ends lines with CR alone, so kubectl misses its documents: save it with LF")
        if file.name == "Chart.yaml":
            raise CommandFailed(
                f"{file} belongs to a Helm chart: list {file.parent} in its own entry, with `chart` and `release`, and"
                " the other files in further entries"
            )
        if file.name in KUSTOMIZATION_FILES and _is_kustomization(content):
            raise CommandFailed(
                f"{file} is a kustomization: list the directory {file.parent} as its own entry of `manifests`, and the"
                " other files in further entries"
            )


def _is_kustomization(content: bytes) -> bool:
    """Flux has a kind of object with the same name, which is often in a file with this name."""
    try:
        document = yaml_body.parse(content)[0]
    except BadRequest:
        return False  # kubectl reports it
    return isinstance(document, dict) and str(document.get("apiVersion", _KUSTOMIZE)).startswith(_KUSTOMIZE)


def parse_objects(text: str, namespace: str) -> list[Object]:
    """Returns the objects in YAML documents. Those without a namespace get `namespace`. Raises ProvisioningError."""
    return _complete(parse_documents(text), namespace)


def parse_documents(text: str) -> list[Object]:
    """Returns the objects as they are, also those without a name, such as some hooks. Raises ProvisioningError."""
    return _convert("--filename=-", stdin=text)


def _convert(*inputs: str, stdin: str = "") -> list[Object]:
    """Lets kubectl read manifests without a cluster. An empty patch is the only command that changes no field."""
    words = ("patch", "--local", "--kubeconfig=/dev/null", "--output=json", "--type=merge", "--patch={}")
    try:
        return list(_split(_render(*words, *inputs, stdin=stdin)))
    except CommandFailed as error:
        if str(error).endswith("no objects passed to patch"):
            return []
        raise


@cache
def _render(*words: str, stdin: str = "") -> str:
    """Runs kubectl once in each run, so that the plan and its execution have the same objects."""
    return run_program("kubectl", *words, stdin=stdin)


def _split(text: str) -> Iterator[Object]:
    decoder = json.JSONDecoder()
    position = 0
    while (position := text.find("{", position)) >= 0:
        manifest, position = decoder.raw_decode(text, position)
        yield manifest


def _complete(objects: list[Object], namespace: str) -> list[Object]:
    for manifest in objects:
        metadata = manifest.get("metadata")
        if not isinstance(metadata, dict) or not metadata.get("name") or not manifest.get("apiVersion"):
            raise CommandFailed(f"a {manifest['kind']} lacks apiVersion or metadata.name: add it")
        _check_texts(f"{manifest['kind']}/{metadata['name']}", metadata)
        metadata["namespace"] = metadata.get("namespace") or namespace
        for name in _TEXT_MAPS:
            # The apiserver stores an empty text for a key without a value.
            if texts := metadata.pop(name, None):
                metadata[name] = {key: value or "" for key, value in texts.items()}
    return objects


def _check_texts(subject: str, metadata: Object) -> None:
    """kubectl checks these types itself, except in the items of a List."""
    values = {"name": metadata["name"]}
    for name in _TEXT_MAPS:
        if not isinstance(metadata.get(name), dict | None):
            raise CommandFailed(f"{subject}: metadata.{name} must be a mapping of keys to texts")
        values |= {f"{name}.{key}": value for key, value in (metadata.get(name) or {}).items()}
    for name, value in values.items():
        if not isinstance(value, str | None):
            raise CommandFailed(f"{subject}: metadata.{name} must be a text: put its value in quotes")


def _convert_string_data(manifest: Object) -> Object:
    """Returns a Secret with all its keys in `data`, and other objects as they are. No error contains a value.

    The apiserver copies `stringData` to `data`. Server-side apply would never remove such a key.
    """
    if (manifest["apiVersion"], manifest["kind"]) != ("v1", "Secret"):
        return manifest
    converted = dict(manifest)
    name = manifest["metadata"]["name"]
    data = manifest.get("data") or {}
    texts = converted.pop("stringData", None) or {}
    if not (isinstance(data, dict) and isinstance(texts, dict)):
        raise CommandFailed(f"Secret/{name}: data and stringData must be maps of keys and values")
    for key, text in texts.items():
        if not isinstance(text, str | None):
            raise CommandFailed(f"Secret/{name}: stringData.{key} is not a text: put its value in quotes")
    encoded = {key: base64.b64encode((text or "").encode()).decode() for key, text in texts.items()}
    return converted | {"data": data | encoded}
