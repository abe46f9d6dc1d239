"""The settings with a structure of their own, as checked values. The host's data contain them as JSON or as text.

All functions raise DeployError for invalid data. pyinfra prepares all roles first, so no machine has changed by then.
"""

from collections.abc import Sequence
from functools import cache
from typing import Annotated, Any

from pydantic import TypeAdapter, ValidationError
from pyinfra.api import DeployError, Host
from pyinfra.context import host

from k8sfromscratch.provisioning.cluster.sections.flags import COMPONENTS, merge_flags
from k8sfromscratch.provisioning.cluster.sections.nodes import MASTER_ROLE, NodeSettings, parse_taints
from k8sfromscratch.provisioning.cluster.sections.programs import Program
from k8sfromscratch.provisioning.cluster.settings import ClusterSettings, describe_problem


def read_setting(name: str, machine: Host = host) -> Any:
    """Returns a setting with the type of its field in `ClusterSettings`."""
    value = getattr(machine.data, name, None)
    if value is None:
        return ClusterSettings.model_fields[name].get_default(call_default_factory=True)
    try:
        return _build_adapter(name).validate_python(value)
    except ValidationError as error:
        raise DeployError(f"{name}: {'; '.join(map(describe_problem, error.errors()))}") from None


@cache
def _build_adapter(name: str) -> TypeAdapter[Any]:
    field = ClusterSettings.model_fields[name]
    return TypeAdapter(Annotated[field.annotation, *field.metadata, None])


def _read_own_settings(machine: Host) -> NodeSettings:
    return read_setting("nodes", machine).get(getattr(machine.data, "node_name", None)) or NodeSettings()


def add_user_flags(package: str, argv: Sequence[str]) -> list[str]:
    """Returns the command line of a package of `components` with the user's flags for the current host."""
    for setting, component in COMPONENTS.items():
        if component.package == package:
            try:
                return merge_flags(setting, argv, [read_setting(setting), getattr(_read_own_settings(host), setting)])
            except ValueError as error:
                raise DeployError(f"{setting} of {host.data.node_name}: {error}") from None
    return list(argv)


def find_program(service: str, machine: Host = host) -> Program | None:
    """Returns upstream's program for a service of a machine, such as `kubelet`, or None if ours runs."""
    program: Program | None = (read_setting("programs", machine) | _read_own_settings(machine).programs).get(service)
    return program


def list_labels(machine: Host) -> dict[str, str]:
    """Returns the labels that the settings and the group `masters` give to a node."""
    role = {MASTER_ROLE: ""} if "masters" in machine.groups else {}
    return role | read_setting("node_labels", machine) | _read_own_settings(machine).labels


def list_taints(machine: Host) -> list[dict[str, str]]:
    """Returns the taints that the settings and the group `masters` give to a node, in the API's form."""
    role = [f"{MASTER_ROLE}:NoSchedule"] if "masters" in machine.groups else []
    return parse_taints([*role, *read_setting("node_taints", machine), *_read_own_settings(machine).taints])


def uses_flannel() -> bool:
    """Returns False if the user installs the network plugin. Nodes are then not Ready until it runs."""
    return read_setting("cni") == "flannel"
