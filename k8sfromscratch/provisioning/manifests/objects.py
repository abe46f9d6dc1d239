"""Reads the user's manifests with kubectl, and compares and writes objects with server-side apply."""

import json
import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.machine_tool.api import Api, Object
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.provisioning import kubectl
from k8sfromscratch.provisioning.cluster.sections.manifests import Source
from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.manifests import secret_keys
from k8sfromscratch.provisioning.shell import attempt

MANAGER = "k8sfromscratch"
RELEASE = "HelmRelease"
"""The kind by which the record and the plan name a release."""
DEFINITION = "CustomResourceDefinition"
_FIRST = ("Namespace", DEFINITION)
"""Other objects of the same entry need these kinds, wherever they stand in the files."""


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


def fit_to_scope(api: Api, manifest: Object) -> Object:
    """Returns the manifest without a namespace if its kind has none."""
    if refer_to(api, manifest).namespace:
        return manifest
    return manifest | {"metadata": _omit(manifest["metadata"], ["namespace"])}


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
        objects = parse_objects(_render("kustomize", source.location), source.namespace)
    else:
        objects = _decode(_render(*_CONVERT, "--recursive", f"--filename={source.path}"), source.namespace)
    objects = [secret_keys.convert_string_data(manifest) for manifest in objects]
    return sorted(objects, key=lambda manifest: (*_FIRST, manifest["kind"]).index(manifest["kind"]))


def parse_objects(text: str, namespace: str) -> list[Object]:
    """Returns the objects in YAML documents. Those without a namespace get `namespace`. Raises ProvisioningError."""
    return _decode(_render(*_CONVERT, "--filename=-", stdin=text), namespace)


_CONVERT = ("annotate", "--local", "--kubeconfig=/dev/null", "--output=json", "k8sfromscratch.io/none-")
"""Removes an annotation that does not exist. kubectl thereby converts manifests to JSON without a cluster."""


@cache
def _render(*words: str, stdin: str = "") -> str:
    """Runs kubectl once in each run, so that the plan and its execution have the same objects."""
    return run_program("kubectl", *words, stdin=stdin)


def parse_documents(text: str) -> list[Object]:
    """Returns the objects as they are, also those without a name, such as some hooks. Raises ProvisioningError."""
    return list(_split(_render(*_CONVERT, "--filename=-", stdin=text)))


def _split(text: str) -> Iterator[Object]:
    decoder = json.JSONDecoder()
    position = 0
    while (position := text.find("{", position)) >= 0:
        manifest, position = decoder.raw_decode(text, position)
        yield manifest


def _decode(text: str, namespace: str) -> list[Object]:
    objects = []
    for manifest in _split(text):
        metadata = manifest.setdefault("metadata", {})
        if not metadata.get("name") or not manifest.get("apiVersion"):
            raise CommandFailed(f"a {manifest['kind']} lacks apiVersion or metadata.name: add it")
        metadata["namespace"] = metadata.get("namespace") or namespace
        if not metadata.get("annotations"):
            metadata.pop("annotations", None)
        objects.append(manifest)
    return objects


def apply_object(api: Api, manifest: Object, *, is_dry: bool = False, manager: str = MANAGER) -> Object | None:
    """Does what `kubectl apply --server-side --force-conflicts` does, and returns the resulting object.

    Returns None if the kind or the namespace does not exist. Raises ApiFailure.
    """
    path = api.locate(manifest)
    if path is None:
        return None
    manifest = fit_to_scope(api, manifest)
    query = f"fieldManager={manager}&force=true&fieldValidation=Strict" + ("&dryRun=All" if is_dry else "")
    written: Object | None = api.request("PATCH", f"{path}?{query}", manifest, "application/apply-patch+yaml")
    return written


def write_object(api: Api, manifest: Object) -> Object | None:
    """Calls `apply_object`. Of a Secret, it also removes the keys that an earlier release has applied as `stringData`.

    A first request makes the manager their owner in `data`, so that the apiserver removes them in the second.
    """
    live = api.get(manifest) if secret_keys.is_secret(manifest) else None
    if live:
        leaving = secret_keys.list_leaving_keys(manifest, live, MANAGER)
        unowned = {key: live["data"][key] for key in leaving if not secret_keys.list_owners(live, key, ["data"])}
        if unowned:
            apply_object(api, manifest | {"data": manifest["data"] | unowned})
    return apply_object(api, manifest)


def is_applied(api: Api, manifest: Object) -> bool:
    """Returns whether the live object has all fields of the manifest. The apiserver decides in a dry run."""
    live = api.get(manifest)
    if live is None or "deletionTimestamp" in live["metadata"]:
        return False
    try:
        # A new manager owns no fields, so the comparison removes none.
        result = apply_object(api, manifest, is_dry=True, manager="comparison")
    except ApiFailure:
        return False  # an earlier entry may remove the cause; otherwise the deployment reports it
    return result is not None and select_content(result) == select_content(live)


def select_content(live: Object) -> Object:
    """Omits what controllers and the apiserver change between two requests."""
    metadata = _omit(live["metadata"], ["managedFields", "resourceVersion", "generation"])
    return _omit(live, ["status"]) | {"metadata": metadata}


def _omit(mapping: Mapping[str, Any], keys: Sequence[str]) -> Object:
    return {key: value for key, value in mapping.items() if key not in keys}
