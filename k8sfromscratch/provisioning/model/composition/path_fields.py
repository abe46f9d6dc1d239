"""The fields of a cluster file that contain a path of the control host.

The paths of an extended file are relative to that file. `move_paths` makes them relative to the file that the user has
named. They stay relative, so that two checkouts have the same result, and a backup's file works in any of them.
"""

import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from typing import Any

from k8sfromscratch.provisioning.model.sections.section import parse_yaml

_MACHINES = ("masters.*", "workers.*")
_NODES = ("", "nodes.*.", "masters.*.", "workers.*.")

INPUTS = (
    *(
        "manifests.*",
        "manifests.*.path",
        "manifests.*.kustomization",
        "manifests.*.chart",
        "manifests.*.values_files.*",
    ),
    *("hooks.*.deploy", "registries", "authentication_config", "scheduler_config"),
    *("alerts.webhook", "alerts.heartbeat", "alerts.ca_file", "alerts.mail.password_file"),
    *("backups.s3.credentials_file", "backups.s3.ca_file"),
    *("external_etcd.ca_file", "external_etcd.cert_file", "external_etcd.key_file"),
    *(f"{node}programs.*{form}" for node in _NODES for form in ("", ".path")),
)
"""The files and directories whose content a deployment applies. `*` is any key or item."""
OTHERS = (
    *("directory", "bundle", "image", "pools.*.image", "terraform.directory"),
    *(f"{owner}ssh.{name}" for owner in ("", "masters.*.", "workers.*.") for name in ("key", "known_hosts", "config")),
)
COMMANDS = tuple(
    f"{machine}.fence.{name}"
    for machine in _MACHINES
    for name in ("agent", "after_off.*.0", "before_on.*.0", "options.password_script")
)
"""Without a slash, they name a program on PATH."""


def move_paths(values: Mapping[str, Any], directory: str) -> dict[str, Any]:
    """Returns the values with `directory` before each relative path."""

    def move(path: str) -> str:
        return path if directory == os.curdir or path.startswith("~") else os.path.join(directory, path)

    moved = dict(values)
    for pattern in (*INPUTS, *OTHERS):
        moved = _convert_field(moved, pattern, move)
    for pattern in COMMANDS:
        moved = _convert_field(
            moved, pattern, lambda command: move(command) if "/" in command.split(" ")[0] else command
        )
    return moved


def list_inputs(values: Mapping[str, Any]) -> Iterator[str]:
    """Yields the paths in the fields `INPUTS`, as they are written."""
    found: list[str] = []

    def note(path: str) -> str:
        found.append(path)
        return path

    for pattern in INPUTS:
        _convert_field(dict(values), pattern, note)
    yield from found


def _convert_field(values: dict[str, Any], pattern: str, convert: Callable[[str], str]) -> dict[str, Any]:
    name, *keys = pattern.split(".")
    if name not in values:
        return values
    value = values[name]
    with suppress(ValueError):  # the validation reports it
        if keys and isinstance(section := parse_yaml(value, (name,)), dict | list):  # a section can be YAML text
            value = section
    return values | {name: _convert(value, keys, convert)}


def _convert(value: Any, keys: list[str], convert: Callable[[str], str]) -> Any:
    if not keys:
        return convert(value) if isinstance(value, str) and value and "://" not in value else value
    wanted, *rest = keys
    if isinstance(value, list):
        return [_convert(item, rest, convert) if wanted in ("*", str(n)) else item for n, item in enumerate(value)]
    if isinstance(value, dict) and not (wanted == "chart" and value.get("repository")):
        return {key: _convert(item, rest, convert) if wanted in ("*", key) else item for key, item in value.items()}
    return value
