"""Keeps the size that `kfs cluster watch` has chosen for a pool with `max`. The applied file stores it as the pool's count."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any

from pydantic import ValidationError

from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.settings import ClusterSettings
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.machine_settings import MachineSettings
from k8sfromscratch.provisioning.providers.pools import move_counts


def set_size(values: Mapping[str, Any], pool: str, size: int) -> dict[str, Any]:
    """Returns a file's values with another count. The file must have the pool."""
    moved = move_counts(values)
    if pool == "worker":
        return moved | {"workers": size}
    return moved | {"pools": moved["pools"] | {pool: moved["pools"][pool] | {"count": size}}}


def keep_sizes(file: ClusterFile, state_directory: StateDirectory) -> ClusterFile:
    """Returns the file with the present sizes of its pools that have `max`. Raises SpecError if the applied file is damaged."""
    pools = file.values.get("pools")
    if not isinstance(pools, dict) or not state_directory.applied_file.exists():
        return file
    elastic = [name for name, pool in pools.items() if isinstance(pool, dict) and pool.get("max") is not None]
    if not elastic:
        return file
    wanted = _read_sizes(file)
    present = _read_sizes(ClusterFile.read_applied(state_directory.applied_file))
    for name in elastic:
        if name in wanted and present.get(name, wanted[name]) != wanted[name]:
            file = replace(file, values=set_size(file.values, name, present[name]), is_resized=True)
    return file


def _read_sizes(file: ClusterFile) -> dict[str, int]:
    """Returns nothing for invalid pools, which the file's validation reports. Its other settings may be invalid."""
    fields = MachineSettings.model_fields.keys() - ClusterSettings.model_fields.keys()
    values = {name: value for name, value in file.values.items() if name in fields}
    with suppress(ValidationError):
        return replace(file, values=values).validate(MachineSettings, file.directories).list_sizes()
    return {}
