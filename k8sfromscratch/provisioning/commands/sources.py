"""Decides which cluster file a subcommand uses: the user's file, the copy of the last applied one, or both.

`providers.loader` reads the files. All functions raise SpecError.
"""

import os
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from pydantic import ValidationError

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.commands import processes
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.settings import ClusterSettings
from k8sfromscratch.provisioning.model.state_directory import FILE_NAME, LAB_VARIABLE, StateDirectory, find_default_file
from k8sfromscratch.provisioning.model.state_directory import list_names as list_names
from k8sfromscratch.provisioning.model.yaml_12 import LEADING_ZERO
from k8sfromscratch.provisioning.paths import CLUSTERS_DIR
from k8sfromscratch.provisioning.providers import loader
from k8sfromscratch.provisioning.providers.pool_sizes import keep_sizes
from k8sfromscratch.provisioning.providers.pools import ROLES, move_counts
from k8sfromscratch.provisioning.providers.spec import ClusterSpec, parse_spec

GROUPS = ("masters", "workers")


def list_all_names() -> list[str]:
    """Returns the names of the clusters on machines, and of those of `kfs up`."""
    return sorted([*list_names(), *processes.list_names()])


def read(path: Path | None) -> ClusterFile:
    """Returns the file of `-f`, or the one in the working directory."""
    if path is None and not find_default_file().exists():
        names = list_all_names()
        others = f", or choose a cluster with --name: {', '.join(names)}" if names else ""
        raise SpecError(
            f"there is no {FILE_NAME} here: write one with `kfs cluster init`, "
            f"name one with -f directly after the subcommand{others}",
            code=Code.FILE_MISSING,
        )
    return loader.load_file(path or find_default_file(), os.environ)


def find_by_path(path: Path | None, *, is_existing: bool = False) -> tuple[ClusterFile, StateDirectory]:
    """Returns the file of `-f` with the state directory of its cluster.

    `is_existing` is for commands that only need existing machines. They find the checkout's lab also if its file or a
    variable is invalid.
    """
    try:
        file = read(path)
        state_directory = loader.find_state_directory(file, os.environ)
    except SpecError:
        state_directory = StateDirectory.of_lab(os.environ)
        has_lab = state_directory.is_lab and not state_directory.list_foreign_entries()
        if is_existing and path is not None and is_lab_file(path) and has_lab:
            return ClusterFile(path), state_directory
        raise
    _refuse_redirection(file, state_directory)
    return file, state_directory


def is_lab_file(path: Path | None) -> bool:
    """Returns whether `-f` names the file of `make lab`."""
    return path is not None and loader.is_lab_file(path, os.environ)


def _refuse_redirection(file: ClusterFile, state_directory: StateDirectory) -> None:
    """Refuses a file that the variables of another lab lead to that lab. Users export them for `make lab`."""
    if file.lists_own_machines or is_lab_file(file.path):
        return
    variables = " and ".join(name for name in ("LAB_NAME", LAB_VARIABLE) if os.environ.get(name))
    if variables and (other := loader.find_other_file(file, state_directory, os.environ)):
        raise SpecError(
            f"with {variables}, {file.path} selects the cluster that was applied from {other}: unset {variables}, or"
            " select that cluster with --name",
            code=Code.OTHER_FILE,
        )


def find_by_name(name: str, *, is_existing: bool = False) -> tuple[ClusterFile, StateDirectory]:
    """Returns the file from which the cluster of `--name` was applied, and its state directory.

    The overrides of the last deployment apply, and then the variables, unless LAB_NAME assigns them to another lab.
    `is_existing` is for commands that only need existing machines. They work without Terraform and the extended files.
    """
    if name not in list_names():
        raise SpecError(
            f"there is no cluster {name!r} in {CLUSTERS_DIR}: `kfs cluster list` shows the clusters. If the"
            " directory was lost, name the cluster's file with -f",
            code=Code.UNKNOWN_CLUSTER,
        )
    state_directory = StateDirectory.find(name)
    file = loader.read_last_applied(
        ClusterFile.read_applied(state_directory.applied_file), needs_inputs=not is_existing
    )
    if os.environ.get("LAB_NAME", name) == name:
        file = loader.apply_variables(file, os.environ)
    return keep_sizes(loader.keep_range(file, state_directory), state_directory), state_directory


def refuse_namesake(path: Path | None) -> None:
    """Refuses a file if its cluster was applied from another file with other values.

    The lab's file is exempt: it selects its cluster by a path, and not by a name that another project may have.
    """
    if is_lab_file(path):
        return
    file, state_directory = find_by_path(path)
    other = loader.find_other_file(file, state_directory, os.environ)
    copy = loader.read_copy(state_directory)
    if other and copy and copy.values != file.values:
        name = loader.read_name(copy)
        raise SpecError(
            f"the cluster {name} was applied from another file, {other}, which differs from {file.path}: to select that"
            f" cluster, use --name {name}",
            code=Code.OTHER_FILE,
        )


def is_applied(file: Path) -> bool:
    """Returns whether a cluster was applied from this file. It does not read the file."""
    copies = (ClusterFile(StateDirectory.find(name).applied_file) for name in list_names())
    return file.exists() and any(copy.original.resolve() == file.resolve() for copy in copies)


def check_provider(file: ClusterFile, state_directory: StateDirectory) -> None:
    """Refuses a file if its cluster exists with another provider. Both would use the same keys."""
    provider = loader.read_provider(file)
    copy = loader.read_copy(state_directory)
    if copy is not None and loader.read_provider(copy) != provider:
        raise SpecError(
            f"{file.locate_field('provider')}: provider: the cluster {loader.read_name(copy)} exists with"
            f" {loader.read_provider(copy)}: {state_directory.advise_on_conflict()}",
            code=Code.IMMUTABLE_SETTING,
        )


def build_applied(file: ClusterFile, state_directory: StateDirectory) -> ClusterFile:
    """Returns a temporary file for the cluster as it exists, which may differ from the user's file.

    It has the last applied settings, without those that are no longer valid: a deleted manifest must not prevent
    `destroy`. It has the machines of both files, because a deployment may have ended after it added some.
    """
    copy = loader.read_copy(state_directory)
    if copy and copy.locked:
        return copy  # a lab's record is enough to remove it
    base = (copy or file).adopt_secrets(file)
    provider = loader.read_provider(base)
    values = move_counts(base.values)
    if copy is not None and loader.read_provider(file) == provider:
        merged = values | (_merge_own_machines(copy, file) if copy.lists_own_machines else _merge_counts(copy, file))
        if _find_invalid_fields(base, merged) <= ClusterSettings.model_fields.keys():
            values = merged
    for field in _find_invalid_fields(base, values) & ClusterSettings.model_fields.keys():
        del values[field]
    if _find_invalid_fields(base, values):
        return replace(base, values=values)  # its validation reports the lines
    temporary = ClusterFile.read(base.save_temporarily(values))
    return replace(temporary, origins=base.origins)


def _merge_counts(copy: ClusterFile, file: ClusterFile) -> dict[str, Any]:
    """Returns the fields of a lab with the larger number of machines of both files."""
    merged: dict[str, Any] = {}
    for group in GROUPS:
        default = ClusterSpec.model_fields[group].default
        counts = [str(move_counts(source.values).get(group, default)) for source in (copy, file)]
        if all(count.isdecimal() and not LEADING_ZERO.fullmatch(count) for count in counts):
            merged[group] = max(map(int, counts))
    return merged | _merge_pools(copy, file)


def _merge_pools(copy: ClusterFile, file: ClusterFile) -> dict[str, Any]:
    """Returns the field `pools` with the further machines of the user's file, if it has any."""
    if "pools" not in file.values:
        return {}
    try:
        old = parse_spec(copy).pools
        new = parse_spec(file).pools
    except SpecError:
        return {}
    larger = {
        name: old.get(name, pool).model_copy(update={"count": pool.count})
        for name, pool in new.items()
        if name not in ROLES and (name not in old or pool.count > old[name].count)
    }
    pools = {name: pool.model_dump(mode="json", exclude_unset=True) for name, pool in (old | larger).items()}
    return {"pools": pools} if larger else {}


def _merge_own_machines(copy: ClusterFile, file: ClusterFile) -> dict[str, Any]:
    """Returns the fields for the machines of both files. The user's file has the current way to reach them."""
    if file.original.resolve() != copy.original.resolve():
        return {}
    if _find_invalid_fields(file, file.values) & {*GROUPS, ""}:
        return {}
    machines = {group: list(file.values.get(group) or ()) for group in GROUPS}
    listed = [*machines["masters"], *machines["workers"]]
    for earlier in (*copy.values["masters"], *(copy.values.get("workers") or ())):
        if not any(earlier["name"] == entry["name"] or earlier["address"] == entry["address"] for entry in listed):
            machines["workers"].append(earlier)
    return {**machines, "ssh": file.values.get("ssh", {})}


def refuse_unknown_fields(file: ClusterFile) -> None:
    """Refuses a misspelled field. The values may be invalid."""
    for problem in _list_problems(file, file.values):
        if problem["type"] == "extra_forbidden":
            raise SpecError(file.explain(problem, loader.get_model(file).model_fields))


def _find_invalid_fields(file: ClusterFile, values: Mapping[str, Any]) -> set[str]:
    """Returns the fields with errors. An error that concerns several fields counts as the field ""."""
    return {str(problem["loc"][0]) if problem["loc"] else "" for problem in _list_problems(file, values)}


def _list_problems(file: ClusterFile, values: Mapping[str, Any]) -> list[Any]:
    try:
        replace(file, values=values).validate(loader.get_model(file), file.directories)
    except ValidationError as error:
        return error.errors()
    return []
