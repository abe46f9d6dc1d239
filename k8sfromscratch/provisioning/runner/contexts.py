"""Adds a cluster's context to the user's kubeconfig, keeps it current, and removes it.

The context, its cluster and its user are named `kfs-NAME`. The file `merged` in the state directory lists the changed
kubeconfigs, so that later commands find them also with another $KUBECONFIG.

Another cluster can have the same name, for example one of another computer. Entries therefore belong to a cluster only
if they have its CA or its address. One of both remains after a rotation, a new port, or the loss of the state directory.
"""

import os
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, Protocol

from k8sfromscratch.api.encoding import yaml_body
from k8sfromscratch.api.encoding.yaml_text import to_yaml
from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.permissions import ensure_private_directory, write_private

LISTS = ("clusters", "users", "contexts")
IDENTIFYING = ("server", "certificate-authority-data")


class AnyCluster(Protocol):
    """A cluster on machines, or one of `kfs up`."""

    context: str
    state_directory: StateDirectory

    @property
    def kubeconfig(self) -> Path: ...

    @property
    def api_url(self) -> str | None: ...

    def require_kubeconfig(self) -> Path: ...


def list_user_files(cluster: AnyCluster) -> list[Path]:
    """Returns the files in $KUBECONFIG without the administrator's kubeconfig of any cluster, or ~/.kube/config.

    Commands for that cluster use the current context of its file, so they would reach another cluster after a merge.
    """
    own = cluster.kubeconfig.resolve()

    def is_of_a_cluster(file: Path) -> bool:
        return file == own or (file.name == own.name and file.with_name("pki").is_dir())

    return [file for file in _list_named_files() if not is_of_a_cluster(file)] or [
        (Path.home() / ".kube/config").resolve()
    ]


def _list_named_files() -> list[Path]:
    return [Path(name).resolve() for name in os.environ.get("KUBECONFIG", "").split(os.pathsep) if name]


def list_merged_files(cluster: AnyCluster) -> list[Path]:
    record = cluster.state_directory.path / "merged"
    return [Path(line) for line in record.read_text().splitlines()] if record.exists() else []


def merge_context(cluster: AnyCluster) -> Path:
    """Adds the context to the user's first kubeconfig and makes it the current one. Returns the file.

    Raises ProvisioningError if this would replace or hide the entries of another cluster.
    """
    cluster.require_kubeconfig()
    files = list_user_files(cluster)
    name = cluster.context
    for user_file in filter(Path.is_file, files):
        if _list_entries(config := _read(user_file), name) and not _has_own_entries(config, cluster):
            raise ProvisioningError(
                f"{user_file} already has entries named {name}, which belong to another cluster: rename or delete its"
                f" context, cluster and user, or use this cluster with: export KUBECONFIG={cluster.kubeconfig}",
                code=Code.NAME_TAKEN,
            )
    file = files[0]
    config = _replace_entries(_read(file), name, _build_entries(cluster)) | {"current-context": name}
    ensure_private_directory(cluster.state_directory.path)
    write_private(
        cluster.state_directory.path / "merged", "".join(f"{path}\n" for path in {*list_merged_files(cluster), file})
    )
    file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    _write(file, config)
    return file


def describe_merge(cluster: AnyCluster, file: Path) -> str:
    """Returns the result of `merge_context` for the user, with a remedy if kubectl still reads another file first."""
    text = f"The current context of {file} is {cluster.context}."
    if _list_named_files()[:1] in ([], [file], [cluster.kubeconfig.resolve()]):
        return text
    return f"{text} KUBECONFIG still selects another cluster. Run: export KUBECONFIG={file}"


def refresh_contexts(cluster: AnyCluster) -> None:
    """Copies renewed credentials to the files that still have the context."""
    name = cluster.context
    if cluster.kubeconfig.exists():
        for file in list_merged_files(cluster):
            config = _read(file)
            wanted = _replace_entries(config, name, _build_entries(cluster))
            if wanted != config and _has_own_entries(config, cluster):
                _write(file, wanted)


def find_files_with_context(cluster: AnyCluster) -> list[Path]:
    """A file that cannot be read counts only if the context was added to it."""
    merged = list_merged_files(cluster)
    found = []
    for file in dict.fromkeys((*merged, *list_user_files(cluster))):
        try:
            if _has_own_entries(_read(file), cluster):
                found.append(file)
        except (ProvisioningError, OSError):
            if file in merged:
                raise
    return found


def remove_context(cluster: AnyCluster, file: Path) -> None:
    config = _replace_entries(_read(file), cluster.context, {})
    if config.get("current-context") == cluster.context:
        config["current-context"] = ""
    _write(file, config)


def _build_entries(cluster: AnyCluster) -> dict[str, Any]:
    """Returns an entry for each list. The first entries of the administrator's kubeconfig are the current ones."""
    admin = _read(cluster.kubeconfig)
    name = cluster.context
    return {
        "clusters": admin["clusters"][0] | {"name": name},
        "users": admin["users"][0] | {"name": name},
        "contexts": {"name": name, "context": {"cluster": name, "user": name}},
    }


def _list_entries(config: Mapping[str, Any], name: str) -> dict[str, dict[str, Any]]:
    """Returns the fields of the entries with this name, by their kind: `cluster`, `user` and `context`."""
    found = {
        listed[:-1]: entry.get(listed[:-1])
        for listed in LISTS
        for entry in config.get(listed) or ()
        if entry.get("name") == name
    }
    return {kind: fields if isinstance(fields, dict) else {} for kind, fields in found.items()}


def _has_own_entries(config: Mapping[str, Any], cluster: AnyCluster) -> bool:
    entries = _list_entries(config, cluster.context)
    if "cluster" not in entries or entries.get("context", {}).get("cluster", cluster.context) != cluster.context:
        return False
    own = {"server": cluster.api_url} if cluster.api_url else {}
    with suppress(ProvisioningError, LookupError):  # the administrator's kubeconfig is lost or damaged
        own = _read(cluster.kubeconfig)["clusters"][0]["cluster"]
    return any(key in own and own[key] == entries["cluster"].get(key) for key in IDENTIFYING)


def _replace_entries(config: Mapping[str, Any], name: str, entries: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the kubeconfig with other entries of this name. An existing context keeps the user's namespace."""
    changed = dict(config)
    for listed in LISTS:
        present = config.get(listed) or []
        if listed not in entries:
            changed[listed] = [entry for entry in present if entry.get("name") != name]
        elif not any(entry.get("name") == name for entry in present):
            changed[listed] = [*present, entries[listed]]
        elif listed != "contexts":
            changed[listed] = [entries[listed] if entry.get("name") == name else entry for entry in present]
    return changed


def _read(file: Path) -> dict[str, Any]:
    """Uses kubectl's rules for YAML, so that names such as `"1e3"` and `"n"` stay texts when the file is written again."""
    if file.exists() and not file.is_file():
        raise ProvisioningError(
            f"{file} is not a regular file: name another one in KUBECONFIG", code=Code.KUBECONFIG_UNUSABLE
        )
    try:
        config = (yaml_body.parse(file.read_bytes())[0] if file.exists() else None) or {}
    except BadRequest as error:
        # The parser's message would quote a line, which may contain a key.
        raise ProvisioningError(
            f"{file} is not valid YAML: correct it, or name another file in KUBECONFIG", code=Code.KUBECONFIG_UNUSABLE
        ) from error
    lists = [config.get(listed) or [] for listed in LISTS] if isinstance(config, dict) else [None]
    if not all(isinstance(section, list) and all(isinstance(entry, dict) for entry in section) for section in lists):
        raise ProvisioningError(
            f"{file} is not a kubeconfig: correct it, or name another file in KUBECONFIG", code=Code.KUBECONFIG_UNUSABLE
        )
    return {"apiVersion": "v1", "kind": "Config", **config}


def _write(file: Path, config: Mapping[str, Any]) -> None:
    """The file keeps its owner, because a command with sudo can change the kubeconfig of another user."""
    before = file.stat() if file.exists() else None
    write_private(file, to_yaml(config).decode())
    if before is not None and os.geteuid() == 0:
        os.chown(file, before.st_uid, before.st_gid)
