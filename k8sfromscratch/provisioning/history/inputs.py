"""Describes all that a deployment applies as *items*, and computes their digests.

    version, setting NAME, machine NAME, user NAME, Kind/NAME in NAMESPACE   ─►   the item's content

A setting includes the files that it names. An object is what kubectl has read, so it includes the bases of a kustomization.
The contents can be secrets, so only digests leave this module. These are HMACs: without the key, no guess can be tested.
"""

import hashlib
import hmac
import json
import secrets
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from k8sfromscratch import __version__
from k8sfromscratch.core.lifecycle.keys import KeySet
from k8sfromscratch.machine_tool.api import Api
from k8sfromscratch.provisioning import paths
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import CommandFailed, ProvisioningError
from k8sfromscratch.provisioning.history.decisions.review import MACHINE, SETTING, USER, VERSION
from k8sfromscratch.provisioning.manifests import releases
from k8sfromscratch.provisioning.manifests.objects import index_objects, read_source
from k8sfromscratch.provisioning.model.sections.manifests import Source
from k8sfromscratch.provisioning.model.settings import ClusterSettings
from k8sfromscratch.provisioning.permissions import write_private
from k8sfromscratch.provisioning.users.decisions.bindings import describe_roles

OF_THE_HOST = ("ssh", "directory", "bundle")
"""These fields only lead to the machines and to the keys, and can differ between control hosts."""
GROUPS = ("masters", "workers")
LOCAL_KEY = "plan.key"


@dataclass(frozen=True)
class Inputs:
    """`values` are the fields of the cluster file, or None for an inventory. Methods raise ProvisioningError and OSError."""

    values: Mapping[str, Any] | None
    settings: ClusterSettings
    machines: Sequence[str]
    sources: Sequence[Source]
    """The entries of `manifests`, in which a bundle has replaced downloads."""

    def list_paths(self) -> list[Path]:
        """Returns the files and directories of this host that the settings name."""
        texts = [text for source in self.settings.manifests for text in (source.location, *source.values_files)]
        return [*_list_paths(self._dump_settings()), *_list_paths(texts)]

    def _dump_settings(self) -> dict[str, Any]:
        """`backups.destination` is a path of the masters."""
        dumped = self.settings.model_dump(mode="json", exclude_defaults=True)
        found = {name: value for name, value in dumped.items() if name in ClusterSettings.model_fields}
        found.pop("manifests", None)
        found["backups"] = (found.get("backups") or {}).get("s3")
        for group in GROUPS:
            if isinstance(dumped.get(group), list):
                found[group] = [machine.get("programs") for machine in dumped[group]]
        return found

    def _list_settings(self) -> Iterator[tuple[str, Any]]:
        dumped = self._dump_settings()
        values = self.values
        if values is None:
            values = _drop_paths(self.settings.model_dump(mode="json", exclude_defaults=True))
        for name, value in values.items():
            if name in GROUPS and isinstance(value, list):
                value = [
                    {field: item for field, item in machine.items() if field not in OF_THE_HOST} for machine in value
                ]
            if name not in OF_THE_HOST:
                yield f"{SETTING}{name}", [value, list(map(_hash_path, _list_paths(dumped.get(name))))]

    def _list_objects(self, api: Api | None) -> Iterator[tuple[str, Any]]:
        for source, located in zip(self.settings.manifests, self.sources, strict=True):
            try:
                if source.chart:
                    yield str(releases.refer_to_release(source)), releases.describe_inputs(source)
                else:
                    objects = index_objects(api, read_source(located))
                    yield from ((str(reference), manifest) for reference, manifest in objects.items())
            except ProvisioningError as error:
                raise CommandFailed(f"{source.location}: {error}", code=Code.MANIFEST_INVALID) from error

    def _list_items(self, api: Api | None) -> dict[str, Any]:
        users = self.settings.users
        return {
            **dict(self._list_settings()),
            **{f"{MACHINE}{name}": "" for name in self.machines},
            **{f"{USER}{user.name}": describe_roles(users, user.name) for user in users},
            **dict(self._list_objects(api)),
        }

    def compute_digest(self, key: str) -> str:
        """Returns one digest of all items but the version, which has its own guard against a downgrade."""
        return sign(key, self._list_items(None))

    def compute_item_digests(self, key: str, api: Api) -> dict[str, str]:
        """Also has the names of the charts' objects. Their contents can be random, so they do not count."""
        charts = [releases.render_without_cluster(source) or () for source in self.sources if source.chart]
        parts = {str(reference): "" for objects in charts for reference in index_objects(api, objects)}
        items = {VERSION: __version__} | parts | self._list_items(api)
        return {subject: sign(key, [subject, content]) for subject, content in items.items()}


def sign(key: str, content: Any) -> str:
    text = json.dumps(_sort(content), default=str)
    return hmac.new(key.encode(), text.encode(), "sha256").hexdigest()[:32]


def derive_key(keys: KeySet) -> str:
    """Returns the key of the digests. The cluster's keys cannot be computed from it, and a rotation replaces it."""
    return sign(keys.files.get("sa.key", ""), "the inputs of deployments")


def ensure_local_key() -> str:
    """Returns the key for the plan of a cluster that has no keys yet. Only this computer can apply such a plan."""
    file = paths.STATE_DIR / LOCAL_KEY
    if not file.exists():
        file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        write_private(file, secrets.token_hex())
    return file.read_text()


def _sort(value: Any) -> Any:
    """The keys of a mapping in YAML can have several types, which `json` does not sort."""
    if isinstance(value, Mapping):
        return {str(key): _sort(value[key]) for key in sorted(value, key=str)}
    return list(map(_sort, value)) if isinstance(value, list) else value


def _is_path(value: Any) -> bool:
    return isinstance(value, str) and value.startswith("/") and Path(value).exists()


def _list_paths(value: Any) -> Iterator[Path]:
    if _is_path(value):
        yield Path(value)
    elif isinstance(value, dict | list):
        items: Iterable[Any] = _sort(value).values() if isinstance(value, dict) else value
        for item in items:
            yield from _list_paths(item)


def _drop_paths(value: Any) -> Any:
    """An inventory has absolute paths, which differ between checkouts."""
    if isinstance(value, dict):
        return {key: _drop_paths(item) for key, item in value.items()}
    if isinstance(value, list):
        return list(map(_drop_paths, value))
    return "" if _is_path(value) else value


def _hash_path(path: Path) -> dict[str, str]:
    hashes = {}
    for file in filter(Path.is_file, (path, *path.rglob("*"))):
        with file.open("rb") as content:
            hashes[str(file.relative_to(path))] = hashlib.file_digest(content, "sha256").hexdigest()
    return hashes
