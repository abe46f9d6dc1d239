"""Decides which cluster file a subcommand reads: the user's file, the copy of the last applied one, or both."""

import atexit
import re
import shutil
import tempfile
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from pydantic import ValidationError

from k8sfromscratch.provisioning.cluster.cluster_file import OWN_PROVIDER, ClusterFile
from k8sfromscratch.provisioning.cluster.home import FILE_NAME, ClusterHome
from k8sfromscratch.provisioning.cluster.home import list_names as list_names
from k8sfromscratch.provisioning.cluster.own_machines import OwnMachines
from k8sfromscratch.provisioning.cluster.settings import ClusterSettings
from k8sfromscratch.provisioning.commands import processes
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.paths import CLUSTERS_DIR, paths_relative_to
from k8sfromscratch.provisioning.providers.pools import ROLES, move_counts
from k8sfromscratch.provisioning.providers.spec import ClusterSpec, parse_spec
from k8sfromscratch.provisioning.providers.traits import DEFAULT_PROVIDER, PROVIDERS


def read(file: Path | None) -> ClusterFile:
    if file is None and not Path(FILE_NAME).exists():
        names = sorted([*list_names(), *processes.list_names()])
        others = f", or choose a cluster with --name: {', '.join(names)}" if names else ""
        raise SpecError(f"there is no {FILE_NAME} here: write one with `kfs cluster init`, name one with -f{others}")
    if file is not None and file.exists() and not file.is_file():
        raise SpecError(f"{file} is not a regular file: the deployment and later commands read the cluster file again")
    return ClusterFile.read(file or Path(FILE_NAME))


def read_copy(name: str) -> ClusterFile | None:
    copy = ClusterHome.find(name).applied_file
    return ClusterFile.read(copy) if copy.exists() else None


def find_by_name(name: str) -> ClusterFile:
    """Returns the file from which the cluster was applied, or its copy if it no longer describes this cluster."""
    copy = read_copy(name) if name in list_names() else None
    if copy is None:
        raise SpecError(
            f"there is no cluster {name!r} in {CLUSTERS_DIR}: `kfs cluster list` shows the clusters. If the"
            " directory was lost, name the cluster's file with -f"
        )
    try:
        original = ClusterFile.read(copy.original)
        return original if read_name(original) == name else copy
    except SpecError:
        return copy


def find_other_file(file: ClusterFile) -> Path | None:
    """Returns the file from which a cluster with this file's name was applied, if that is another one that still exists.

    Two projects can have the same name by accident. A command for the second would then change the first cluster.
    """
    if (name := read_name(file)) not in list_names():
        return None
    found = find_by_name(name)
    is_gone = found.path.resolve() != found.original.resolve()
    # A deployment with plain pyinfra may have read this file, and recorded another one.
    is_recorded = found.path.resolve() == ClusterHome.find(name).applied_file.resolve()
    has_same_masters = is_recorded and _list_addresses(found) & _list_addresses(file)
    return (
        None if is_gone or has_same_masters or found.path.resolve() == file.original.resolve() else found.path.resolve()
    )


def _list_addresses(file: ClusterFile) -> set[str]:
    """Returns the addresses of the masters that the file lists. The file may be invalid."""
    masters = file.values.get("masters")
    listed = masters if isinstance(masters, list) else []
    return {str(each.get("address")) for each in listed if isinstance(each, dict)}


def refuse_namesake(file: ClusterFile) -> None:
    """Raises SpecError if the cluster with this file's name was applied from another file with other values."""
    name = read_name(file)
    if (other := find_other_file(file)) and (copy := read_copy(name)) and copy.values != file.values:
        raise SpecError(
            f"the cluster {name} was applied from another file, {other}, which differs from {file.path}: to select that"
            f" cluster, use --name {name}"
        )


def is_applied(file: Path) -> bool:
    """Returns whether a cluster was applied from this file. It does not read the file."""
    copies = (ClusterFile(ClusterHome.find(name).applied_file) for name in list_names())
    return file.exists() and any(copy.original.resolve() == file.resolve() for copy in copies)


def read_provider(file: ClusterFile) -> str:
    provider = file.values.get("provider", OWN_PROVIDER if file.lists_own_machines else DEFAULT_PROVIDER)
    if provider not in (known := [*PROVIDERS, OWN_PROVIDER]):
        raise SpecError(f"{file.locate({'loc': ['provider']})}: provider: {provider!r} is none of {', '.join(known)}")
    return str(provider)


def read_name(file: ClusterFile) -> str:
    """Returns the cluster's name, which is safe as the name of a folder. The other fields may be invalid."""
    name = file.values.get("name", _get_model(file).model_fields["name"].default)
    if not isinstance(name, str) or not re.fullmatch(r"[a-z0-9][-a-z0-9]{0,62}", name):
        place = file.locate({"loc": ["name"]})
        raise SpecError(f"{place}: name: must be a text of lowercase letters and digits (got {name!r})")
    return name


def check_provider(file: ClusterFile, name: str) -> None:
    """Raises SpecError if a cluster of this name exists with another provider. Both would use the same keys."""
    provider, copy = read_provider(file), read_copy(name)
    if copy is not None and read_provider(copy) != provider:
        raise SpecError(
            f"{file.locate({'loc': ['provider']})}: provider: the cluster {name} exists with {read_provider(copy)}:"
            f" choose another name, or run `kfs cluster destroy --name {name}`"
        )


def build_applied(file: ClusterFile, name: str) -> ClusterFile:
    """Returns a temporary file for the cluster as it exists, which may differ from the user's file.

    It has the last applied settings, without those that are no longer valid: a deleted manifest must not prevent
    `destroy`. It has the machines of both files, because a deployment may have ended after it added some.
    """
    copy = read_copy(name)
    base = copy or file
    values = move_counts(base.values)
    if copy is not None and read_provider(copy) == read_provider(file):
        merged = values | _merge_machines(copy, file)
        values = merged if not _find_invalid_fields(base, merged) - ClusterSettings.model_fields.keys() else values
    read_provider(base)
    for field in _find_invalid_fields(base, values) & ClusterSettings.model_fields.keys():
        del values[field]
    if _find_invalid_fields(base, values):
        return replace(base, values=values)  # its validation reports the lines
    directory = Path(tempfile.mkdtemp(prefix="kfs-"))
    atexit.register(shutil.rmtree, directory, ignore_errors=True)
    base.save(directory / FILE_NAME, values)
    return ClusterFile.read(directory / FILE_NAME)


def _merge_pools(copy: ClusterFile, file: ClusterFile) -> dict[str, Any]:
    """Returns the field `pools` with the further machines of the user's file, if it has any."""
    try:
        old, new = (parse_spec(each, {}).pools for each in (copy, file)) if "pools" in file.values else ({}, {})
    except SpecError:
        return {}
    larger = {
        name: old.get(name, pool).model_copy(update={"count": pool.count})
        for name, pool in new.items()
        if name not in ROLES and (name not in old or pool.count > old[name].count)
    }
    pools = {name: pool.model_dump(mode="json", exclude_unset=True) for name, pool in (old | larger).items()}
    return {"pools": pools} if larger else {}


def _merge_machines(copy: ClusterFile, file: ClusterFile) -> dict[str, Any]:
    """Returns the fields for the machines of both files. The user's file has the current way to reach them."""
    if not copy.lists_own_machines:
        counts = {
            group: [
                move_counts(each.values).get(group, ClusterSpec.model_fields[group].default) for each in (copy, file)
            ]
            for group in ("masters", "workers")
        }
        merged = {group: max(both) for group, both in counts.items() if all(isinstance(each, int) for each in both)}
        return merged | _merge_pools(copy, file)
    if file.original.resolve() != copy.original.resolve() or _find_invalid_fields(file, dict(file.values)) & {
        "masters",
        "workers",
        "",
    }:
        return {}
    machines = {group: list(file.values.get(group, ())) for group in ("masters", "workers")}
    listed = [machine for group in machines.values() for machine in group]
    for machine in (*copy.values["masters"], *copy.values.get("workers", ())):
        if not any(machine["name"] == each["name"] or machine["address"] == each["address"] for each in listed):
            machines["workers"].append(machine)
    return {**machines, "ssh": file.values.get("ssh", {})}


def refuse_unknown_fields(file: ClusterFile) -> None:
    """Raises SpecError for a misspelled field. The values may be invalid."""
    for problem in _list_problems(file, file.values):
        if problem["type"] == "extra_forbidden":
            raise SpecError(file.explain(problem, _get_model(file).model_fields))


def _find_invalid_fields(file: ClusterFile, values: dict[str, Any]) -> set[str]:
    """Returns the fields with errors. An error that concerns several fields counts as the field ""."""
    return {str(problem["loc"][0]) if problem["loc"] else "" for problem in _list_problems(file, values)}


def _list_problems(file: ClusterFile, values: Mapping[str, Any]) -> list[Any]:
    try:
        with paths_relative_to(file.original.parent):
            _get_model(file).model_validate(values)
    except ValidationError as error:
        return error.errors()
    return []


def _get_model(file: ClusterFile) -> type[ClusterSettings]:
    return OwnMachines if file.lists_own_machines else ClusterSpec
