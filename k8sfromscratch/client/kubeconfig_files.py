"""Finds and reads the files of $KUBECONFIG, and merges them as kubectl does.

KUBECONFIG=work.yaml:home.yaml     The first file that contains an entry has precedence. A missing file is ignored.
"""

import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import yaml

from k8sfromscratch.api.encoding import yaml_limits
from k8sfromscratch.core.configuration import ConfigurationError

PATHS = {
    "clusters": ("cluster", "certificate-authority"),
    "users": ("user", "client-certificate", "client-key", "tokenFile"),
}
"""The fields of each list that contain paths, after the name of its entries. Paths are relative to their file."""


def find_kubeconfig() -> Sequence[Path]:
    """Returns the user's kubeconfig files: those in $KUBECONFIG, the lab's, or ~/.kube/config."""
    named = [Path(name) for name in os.environ.get("KUBECONFIG", "").split(os.pathsep) if name]
    lab = Path(".lab/admin.kubeconfig")
    return named or [lab if lab.exists() else Path.home() / ".kube" / "config"]


def read_kubeconfig(files: Sequence[Path]) -> dict[str, Any]:
    """Returns the merged content with absolute paths. Raises ConfigurationError."""
    merged: dict[str, Any] = {"current-context": None, "contexts": [], "clusters": [], "users": []}
    existing = [file for file in files if file.exists()] or files
    for file in existing:
        config = _read_file(file)
        merged["current-context"] = merged["current-context"] or config.get("current-context")
        merged["contexts"] += config.get("contexts") or ()
        for listed, (kind, *fields) in PATHS.items():
            merged[listed] += [_resolve_paths(file, entry, kind, fields) for entry in config.get(listed) or ()]
    return merged


def _read_file(file: Path) -> Mapping[str, Any]:
    try:
        config = yaml_limits.load(file.read_text())
    except OSError as error:
        raise ConfigurationError(f"{file} cannot be read: {error.strerror}") from error
    except yaml.YAMLError as error:
        raise ConfigurationError(f"{file} is not YAML: {error}") from error
    if not isinstance(config, dict):
        raise ConfigurationError(f"{file} is not a mapping")
    return config


def _resolve_paths(file: Path, entry: Any, kind: str, fields: Sequence[str]) -> Any:
    section = entry.get(kind) if isinstance(entry, dict) else None
    if not isinstance(section, dict):
        return entry
    resolved = {**section, **{name: str(file.parent / section[name]) for name in fields if section.get(name)}}
    plugin = section.get("exec")
    # A command without a slash is on PATH. Path("x").parent / "./plugin" has none, so the folder must be absolute.
    if isinstance(plugin, dict) and "/" in str(plugin.get("command")):
        resolved["exec"] = {**plugin, "command": str(file.absolute().parent / plugin["command"])}
    return {**entry, kind: resolved}
