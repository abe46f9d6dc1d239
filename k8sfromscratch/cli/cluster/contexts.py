"""Adds a cluster's context to the user's kubeconfig, keeps it current, and removes it.

The context, its cluster and its user are named `kfs-NAME`. The file `merged` in the cluster's home lists the changed
kubeconfigs, so that later commands find them also with another $KUBECONFIG.
"""

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import yaml

from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.cli.cluster.selection import AnyCluster
from k8sfromscratch.provisioning.errors import LabError
from k8sfromscratch.provisioning.permissions import ensure_private_directory, write_private

LISTS = ("clusters", "users", "contexts")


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
    record = cluster.home / "merged"
    return [Path(line) for line in record.read_text().splitlines()] if record.exists() else []


def merge_context(cluster: AnyCluster) -> Path:
    """Adds the context to the user's first kubeconfig and makes it the current one. Returns the file."""
    cluster.require_kubeconfig()
    file, name = list_user_files(cluster)[0], cluster.context
    config = _replace_entries(_read(file), name, _build_entries(cluster)) | {"current-context": name}
    ensure_private_directory(cluster.home)
    write_private(cluster.home / "merged", "".join(f"{each}\n" for each in {*list_merged_files(cluster), file}))
    file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    write_private(file, yaml.safe_dump(config))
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
    for file in list_merged_files(cluster) if cluster.kubeconfig.exists() else ():
        config = _read(file)
        if _has_entry(config, name) and (wanted := _replace_entries(config, name, _build_entries(cluster))) != config:
            write_private(file, yaml.safe_dump(wanted))


def find_files_with_context(cluster: AnyCluster) -> list[Path]:
    """A file that cannot be read counts only if the context was added to it."""
    merged, found = list_merged_files(cluster), []
    for file in dict.fromkeys((*merged, *list_user_files(cluster))):
        try:
            if _has_entry(_read(file), cluster.context):
                found.append(file)
        except (LabError, OSError):
            if file in merged:
                raise
    return found


def remove_context(cluster: AnyCluster, file: Path) -> None:
    config = _replace_entries(_read(file), cluster.context, {})
    if config.get("current-context") == cluster.context:
        config["current-context"] = ""
    write_private(file, yaml.safe_dump(config))


def _build_entries(cluster: AnyCluster) -> dict[str, Any]:
    """Returns an entry for each list. The first entries of the administrator's kubeconfig are the current ones."""
    admin, name = _read(cluster.kubeconfig), cluster.context
    return {
        "clusters": admin["clusters"][0] | {"name": name},
        "users": admin["users"][0] | {"name": name},
        "contexts": {"name": name, "context": {"cluster": name, "user": name}},
    }


def _has_entry(config: Mapping[str, Any], name: str) -> bool:
    return any(entry.get("name") == name for listed in LISTS for entry in config.get(listed) or ())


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
    try:
        config = (yaml_limits.load(file.read_bytes()) if file.exists() else None) or {}
    except (yaml.YAMLError, ValueError) as error:
        # The parser's message would quote a line, which may contain a key.
        raise LabError(f"{file} is not valid YAML: correct it, or name another file in KUBECONFIG") from error
    lists = [config.get(listed) or [] for listed in LISTS] if isinstance(config, dict) else [None]
    if not all(isinstance(each, list) and all(isinstance(entry, dict) for entry in each) for each in lists):
        raise LabError(f"{file} is not a kubeconfig: correct it, or name another file in KUBECONFIG")
    return {"apiVersion": "v1", "kind": "Config", **config}
