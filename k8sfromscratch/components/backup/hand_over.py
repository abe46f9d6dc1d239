"""Copies the repositories of a machine that leaves the cluster to machines that stay. It runs on a master.

    python -m k8sfromscratch.components.backup.hand_over <request.json

The files stay encrypted, and a restore finds them by their snapshots. It deletes no copy, and continues after an
interruption. It prints the new holder of each volume's copies as JSON.
"""

import json
import sys
from collections.abc import Mapping
from pathlib import Path

from k8sfromscratch.components.backup.agents import Agent, survey
from k8sfromscratch.components.backup.config import HandOver
from k8sfromscratch.components.backup.errors import BackupError
from k8sfromscratch.core.lifecycle import volume_copies
from k8sfromscratch.core.lifecycle.keys import parse_key_set

KINDS = ("snapshots", "index", "data", "keys")
"""Each file needs only files of the later kinds. So they are listed in this order, and written in the opposite one."""


def hand_over(source: Agent, holders: Mapping[str, Agent], folder: str, nodes: Mapping[str, str]) -> dict[str, str]:
    """`nodes` has the node of each volume. Returns the new holder of each one. Raises BackupError."""
    moved = {}
    for repository in source.read_status().repositories:
        own_folder, _, volume = repository.partition("/")
        if own_folder == folder and source.has_files(repository, "snapshots"):
            config = source.read_part(repository, "config")
            files = {kind: source.list_parts(repository, kind) for kind in KINDS}
            size_bytes = sum(sum(sizes.values()) for sizes in files.values())
            target = _select_target(holders, repository, config, size_bytes, nodes.get(volume, ""))
            _copy(source, target, repository, config, files)
            moved[volume] = target.name
    return moved


def _select_target(holders: Mapping[str, Agent], repository: str, config: bytes, size_bytes: int, node: str) -> Agent:
    """An earlier holder can have another repository of this name, with other keys. Only its `config` shows that."""
    statuses, errors = survey(holders.values())
    rooms = {}
    for name, status in statuses.items():
        holder = holders[name]
        if holder.has_repository(repository):
            if holder.read_part(repository, "config") == config:
                return holder
            errors[name] = f"{name} has other copies of this volume"
        elif status.room_bytes < size_bytes:
            errors[name] = f"{name} has no room for {size_bytes / 2**20:,.0f} MiB"
        else:
            rooms[name] = status.room_bytes
    if selected := volume_copies.select_holder(node, "", rooms):
        return holders[selected]
    raise BackupError(f"no machine accepts those of {repository.partition('/')[2]}: {'; '.join(errors.values())}")


def _copy(source: Agent, target: Agent, repository: str, config: bytes, files: Mapping[str, Mapping[str, int]]) -> None:
    if not target.has_repository(repository) and not target.has_files(repository, "data"):
        target.delete_repository(repository)  # restic would refuse the key of an interrupted attempt
    for kind in reversed(KINDS):
        for name in files[kind].keys() - target.list_parts(repository, kind).keys():
            target.write_part(repository, f"{kind}/{name}", source.read_part(repository, f"{kind}/{name}"))
        if kind == "keys":
            target.write_part(repository, "config", config)


def main() -> None:
    request = HandOver.model_validate_json(sys.stdin.read())
    keys = parse_key_set(Path(request.keys_file).read_text()).files

    def connect(name: str, address: str, key: str = "") -> Agent:
        key = key or volume_copies.derive_agent_key(keys[volume_copies.AGENTS_SECRET], name, address)
        return Agent(name, address, request.port, request.ca_file, key)

    source = connect(request.name, request.address, request.key)
    holders = {name: connect(name, address) for name, address in request.holders.items()}
    try:
        print(
            json.dumps(hand_over(source, holders, volume_copies.name_folder(keys[volume_copies.SECRET]), request.nodes))
        )
    except BackupError as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
