"""The one loader of the cluster file. `kfs cluster`, the inventories and the Vagrantfile all read the file with it.

    the file ─► `load_file` adds LAB_* ─► `parse_file` ─► `ClusterSpec` (a lab) or `OwnMachines`
                                      └► `find_state_directory`  ─► the directory with the cluster's keys and records

The variable LAB_<FIELD> overrides a field of a lab's file: LAB_WORKERS=3. A file with the provider `ssh` has no
overrides, so that the variables for a lab cannot change the user's own machines.

The *lab's file* is the file of `make lab`, `vagrant up` and `inventories/lab.py`. Its cluster keeps its state in the
checkout. Nothing here has side effects, because pyinfra evaluates inventories twice. All functions raise SpecError.
"""

import os
import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from difflib import get_close_matches
from pathlib import Path
from typing import Any

from k8sfromscratch.provisioning import paths
from k8sfromscratch.provisioning.cluster.own_machines import OwnMachines, parse_machines
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import InputUnavailable, ProvisioningError, SpecError
from k8sfromscratch.provisioning.model.cluster_file import LAB_FILE, OWN_PROVIDER, ClusterFile, suggest_field
from k8sfromscratch.provisioning.model.sections.section import parse_yaml
from k8sfromscratch.provisioning.model.settings import ClusterSettings
from k8sfromscratch.provisioning.model.state_directory import LAB_VARIABLE, StateDirectory
from k8sfromscratch.provisioning.providers.detection import detect_provider
from k8sfromscratch.provisioning.providers.pool_sizes import keep_sizes
from k8sfromscratch.provisioning.providers.pools import move_counts
from k8sfromscratch.provisioning.providers.record import LabRecord
from k8sfromscratch.provisioning.providers.spec import ClusterSpec, parse_spec
from k8sfromscratch.provisioning.providers.traits import DEFAULT_PROVIDER, PROVIDERS

FILE_VARIABLE = "KFS_LAB_FILE"
"""Names another file than LAB_FILE as the lab's file."""
VARIABLES = {f"LAB_{field.upper()}": field for field in ClusterSpec.model_fields}
"""The field that each variable overrides."""
TYPO_SIMILARITY = 0.8
"""Similarity of two names, from 0 to 1, at which one is a mistyped other one."""

Environment = Mapping[str, str]


def find_lab_file(environ: Environment = os.environ) -> Path:
    return Path(environ.get(FILE_VARIABLE) or LAB_FILE)


def is_lab_file(path: Path, environ: Environment = os.environ) -> bool:
    return path.resolve() == find_lab_file(environ).resolve()


def load_file(path: Path | None = None, environ: Environment = os.environ) -> ClusterFile:
    """Returns a cluster file with its overrides, by default the lab's file. Its values are not validated yet."""
    path = path or find_lab_file(environ)
    if path.exists() and not path.is_file():
        raise SpecError(
            f"{path} is not a regular file: the deployment and later commands read the cluster file again",
            code=Code.INVALID_ARGUMENTS,
        )
    is_left_out = path == LAB_FILE and not paths.IS_CHECKOUT  # the wheel has no inventories
    file = ClusterFile(path) if is_left_out else ClusterFile.read(path)
    file = _add_provider(apply_variables(file, environ), environ)
    with suppress(ProvisioningError, OSError):  # the command that reads the name reports this
        state_directory = find_state_directory(file, environ)
        file = keep_range(file, state_directory)
        return keep_sizes(file, state_directory)
    return file


def load_spec(path: Path | None = None, environ: Environment = os.environ) -> ClusterSpec:
    """Returns the validated settings of a lab."""
    return parse_spec(load_file(path, environ))


def parse_file(file: ClusterFile) -> ClusterSpec | OwnMachines:
    read_provider(file)
    return parse_machines(file) if file.lists_own_machines else parse_spec(file)


def get_model(file: ClusterFile) -> type[ClusterSettings]:
    return OwnMachines if file.lists_own_machines else ClusterSpec


# -- overrides


def apply_variables(file: ClusterFile, environ: Environment) -> ClusterFile:
    if file.lists_own_machines:
        return file
    _refuse_typos(environ)
    if environ.get("LAB_PROVIDER") == OWN_PROVIDER:
        raise SpecError(
            f"LAB_PROVIDER: a lab cannot have the provider {OWN_PROVIDER}: own machines need their own cluster file",
            code=Code.WRONG_KIND_OF_CLUSTER,
        )
    values = {field: environ[variable] for variable, field in VARIABLES.items() if variable in environ}
    if "pools" in values:
        with suppress(ValueError):  # the validation reports it
            values["pools"] = parse_yaml(values["pools"])
    for field, value in move_counts(values).items():
        variable = f"LAB_{field.upper()}" if field in values else "LAB_POOLS"
        file = override(replace(file, is_copy=False), {field: value}, variable)
    return file


def _add_provider(file: ClusterFile, environ: Environment) -> ClusterFile:
    """If the file names no provider, an existing lab keeps its own, and a new lab gets one that this host can run."""
    if file.lists_own_machines or "provider" in file.values:
        return file
    try:
        existing = LabRecord.load(find_state_directory(file, environ)).provider
    except (ProvisioningError, OSError):
        return file  # the command that reads the name or the record reports this
    provider = existing or detect_provider(environ) or DEFAULT_PROVIDER
    return file if provider == DEFAULT_PROVIDER else override(file, {"provider": provider}, "this host")


def keep_range(file: ClusterFile, state_directory: StateDirectory) -> ClusterFile:
    """If the file names no `machine_cidr`, an existing lab keeps its own. A snapshot or an earlier default can have set it."""
    if file.lists_own_machines or "machine_cidr" in file.values:
        return file
    try:
        existing = LabRecord.load(state_directory).made_with.get("machine_cidr")
    except (ProvisioningError, OSError):
        return file  # the command that reads the record reports this
    if existing in (None, str(ClusterSpec.model_fields["machine_cidr"].default)):
        return file
    return override(file, {"machine_cidr": existing}, "the existing lab")


def apply_host_data(file: ClusterFile, data: Mapping[str, Any]) -> ClusterFile:
    """Adds the settings in pyinfra's `--data`."""
    settings = {field: value for field, value in data.items() if field in ClusterSpec.model_fields}
    for field in settings:
        if field not in ClusterSettings.model_fields or field == "ip_families":
            raise SpecError(
                f"--data {field}: the inventory needs it to list the machines: set LAB_{field.upper()} instead",
                code=Code.INVALID_ARGUMENTS,
            )
    return override(file, settings, "--data")


def override(file: ClusterFile, values: Mapping[str, Any], origin: str) -> ClusterFile:
    """Returns a lab's file with other values. `origin` names their source in messages.

    `workers` also overrides its other spelling in the file, `pools.worker.count`.
    """
    if not values:
        return file
    return replace(file, values=move_counts(file.values)).override(values, origin)


def resolve_overrides(file: ClusterFile, spec: ClusterSpec) -> ClusterFile:
    """Replaces the text of each override with its validated value, whose paths are valid in any working directory."""
    resolved = spec.model_dump(mode="json", include=set(file.origins), exclude_unset=True)
    return replace(file, values={**file.values, **resolved})


def _refuse_typos(environ: Environment) -> None:
    """Refuses a variable such as LAB_MEMORY, which is almost that of a field. Others belong to other tools."""
    for name in environ:
        if name.startswith("LAB_") and name not in VARIABLES:
            for similar in get_close_matches(name, VARIABLES, 1, TYPO_SIMILARITY):
                raise SpecError(
                    f"the variable {name} has no effect: do you mean {similar}?", code=Code.VARIABLE_MISSPELLED
                )


# -- the cluster of a file. Its other fields may be invalid.


def read_provider(file: ClusterFile) -> str:
    provider = file.values.get("provider", OWN_PROVIDER if file.lists_own_machines else DEFAULT_PROVIDER)
    known = [*PROVIDERS, OWN_PROVIDER]
    if provider not in known:
        raise SpecError(f"{file.locate_field('provider')}: provider: {provider!r} is none of {', '.join(known)}")
    return str(provider)


def read_name(file: ClusterFile) -> str:
    """Returns the cluster's name, which is safe as the name of a folder.

    Refuses a misspelled field `name`, because the default name can belong to another cluster.
    """
    fields = get_model(file).model_fields
    for field in file.values.keys() - fields.keys() if "name" not in file.values else ():
        if suggest_field(str(field), fields) == "name":
            raise SpecError(f"{file.locate_field(field)}: {field}: Extra inputs are not permitted: do you mean name?")
    name = file.values.get("name", fields["name"].default)
    if not isinstance(name, str) or not re.fullmatch(r"[a-z0-9][-a-z0-9]{0,62}", name):
        place = file.locate_field("name")
        raise SpecError(f"{place}: name: must be a text of lowercase letters and digits (got {name!r})")
    return name


def find_state_directory(file: ClusterFile, environ: Environment = os.environ) -> StateDirectory:
    """Returns the state directory of the file's cluster, which need not exist.

    a lab with KFS_LAB_DIR   this directory, except for Vagrant's machines
    the lab's file           `.lab`, or `.vagrant/cluster` for Vagrant's machines
    all others               the place of the cluster's name
    """
    by_name = StateDirectory.find(read_name(file))
    if file.lists_own_machines:
        return by_name
    uses_vagrant = PROVIDERS[read_provider(file)].uses_vagrants_directory
    if environ.get(LAB_VARIABLE) and not uses_vagrant:
        return _require_own_directory(StateDirectory.of_lab(environ))
    if not is_lab_file(file.path, environ):
        return by_name
    in_checkout = StateDirectory.of_vagrant(environ) if uses_vagrant else StateDirectory.of_lab(environ)
    if environ.get(LAB_VARIABLE) or in_checkout.path.exists():
        return in_checkout
    # `kfs cluster apply` has created this cluster before its file became the lab's file.
    is_applied = ClusterFile(by_name.applied_file).original.resolve() == file.path.resolve()
    return by_name if is_applied and by_name.is_in_default_place else in_checkout


def _require_own_directory(state_directory: StateDirectory) -> StateDirectory:
    if foreign := state_directory.list_foreign_entries():
        raise SpecError(
            f"{LAB_VARIABLE}: {state_directory.path} contains other files, such as {foreign[0]}, and the removal of the"
            " lab would delete them: name a new or empty directory",
            code=Code.INVALID_ARGUMENTS,
        )
    return state_directory


def parse_existing_spec(file: ClusterFile, state_directory: StateDirectory) -> ClusterSpec:
    """Returns the settings of an existing lab, with the values of `fixed_fields` that it was created with.

    The record is enough to find the machines, so an invalid file does not keep a lab from its removal.
    """
    made_with = LabRecord.load(state_directory).made_with
    fixed = {field: value for field, value in made_with.items() if field in ClusterSpec.model_fields}
    try:
        return parse_spec(override(file, fixed, "the existing lab"))
    except SpecError:
        if not fixed:
            raise
    # Ports and addresses on a bridge are valid only with the file's pools.
    unused = ("ports", "_cidr") if fixed.get("libvirt_bridge") else ("ports",)
    needed = {field: value for field, value in fixed.items() if not field.endswith(unused)}
    return parse_spec(override(ClusterFile(file.path), needed, "the existing lab"))


# -- the file of the last deployment


def read_copy(state_directory: StateDirectory) -> ClusterFile | None:
    if not state_directory.applied_file.exists():
        return None
    return keep_range(ClusterFile.read_applied(state_directory.applied_file), state_directory)


def read_last_applied(copy: ClusterFile, *, needs_inputs: bool = False) -> ClusterFile:
    """Returns the file from which a cluster was applied, as it is now, and with the overrides of that deployment.

    Returns the values of the copy if that file is gone, or no longer describes this cluster. With `needs_inputs`, it
    raises InputUnavailable if only a part of the file is missing: a deployment of the copy would ignore all changes.
    """
    origin = "the last deployment"
    try:
        original = override(ClusterFile.read(copy.original), copy.saved_overrides, origin)
        if read_name(original) == read_name(copy):
            return original
    except SpecError as error:
        if needs_inputs and isinstance(error, InputUnavailable):
            raise
    return override(copy, copy.saved_overrides, origin)


def find_other_file(
    file: ClusterFile, state_directory: StateDirectory, environ: Environment = os.environ
) -> Path | None:
    """Returns the file from which the cluster was applied, if that is another one that still exists.

    Two projects can have the same name by accident. A command for the second would then change the first cluster.
    """
    copy = read_copy(state_directory)
    if copy is None or copy.original.resolve() == file.original.resolve():
        return None
    try:
        last = read_last_applied(copy, needs_inputs=True)
    except InputUnavailable:
        return copy.original.resolve()
    last_path = last.path.resolve()
    if last_path != last.original.resolve() or last_path == file.original.resolve():
        return None
    # Plain pyinfra, and `make lab` of release 0.37.1, write a file of their own instead of a copy.
    is_recorded = last_path == state_directory.applied_file.resolve()
    if is_recorded and (is_lab_file(file.path, environ) or _list_addresses(last) & _list_addresses(file)):
        return None
    return last_path


def _list_addresses(file: ClusterFile) -> set[str]:
    """Returns the addresses of the masters that the file lists."""
    masters = file.values.get("masters")
    listed = masters if isinstance(masters, list) else []
    return {str(master.get("address")) for master in listed if isinstance(master, dict)}
