"""The field `terraform`: reads `masters` and `workers` from an output of Terraform or OpenTofu.

The output is an object with these two groups. A group lists machines as the cluster file does, or as pyinfra's connector
`@terraform` expects them. It can also map names to machines, as a loop over resources produces them:

    masters = [{ name = "master-1", address = "192.0.2.11" }]
    workers = { a = "192.0.2.21", b = { ssh_hostname = "192.0.2.22", ssh_user = "admin" } }

The connector itself does not fit. It runs only `terraform`, only in the working directory, and only inside pyinfra, but
all commands and each copy of the cluster file need the machines.
"""

import json
import os
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any, Literal

from pydantic import Field, ValidationError

from k8sfromscratch.core.network.families import is_ip
from k8sfromscratch.provisioning import shell
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import InputUnavailable, ProvisioningError
from k8sfromscratch.provisioning.model.composition.documents import Document
from k8sfromscratch.provisioning.model.composition.path_fields import move_paths
from k8sfromscratch.provisioning.model.sections.section import LocalPath, Section
from k8sfromscratch.provisioning.model.settings import describe_problem
from k8sfromscratch.provisioning.paths import paths_relative_to

TERRAFORM = "terraform"
GROUPS = ("masters", "workers")
PROGRAMS = ("tofu", "terraform")
SSH_FIELDS = {"host": "ssh_hostname", "port": "ssh_port", "user": "ssh_user"}
SSH_FILES = {"key": "ssh_key", "known_hosts": "ssh_known_hosts_file", "config": "ssh_config_file"}
"""The fields of `ssh` with their names in pyinfra's host data."""


class Terraform(Section):
    """An output of Terraform or OpenTofu that contains `masters` and `workers`."""

    directory: LocalPath = Field(description="directory of the configuration")
    output: str = Field("machines", pattern=r"^[A-Za-z_][\w-]*$", description="name of the output")
    workspace: str = Field("", pattern=r"^[\w.-]*$", description="by default the selected one")
    program: Literal["tofu", "terraform"] | None = Field(None, description="by default the first of them on PATH")


def add_machines(document: Document) -> Document:
    """Returns the document with the machines instead of the field `terraform`. Raises InputUnavailable."""
    if TERRAFORM not in document.values:
        return document
    setting = _parse_setting(document)
    place = f"{document.locate(TERRAFORM)} (output {setting.output})"
    try:
        groups = convert_output(_read_output(setting))
    except (ProvisioningError, ValueError) as error:
        raise InputUnavailable(f"{place}: {error}", code=Code.TERRAFORM_FAILED) from None
    for group in groups:
        if document.values.get(group) is not None:
            raise InputUnavailable(
                f"{document.locate(group)}: {group}: Terraform's output also has them: remove this field, or write"
                f" `{group}: null` in the file that extends this one"
            )
    groups = move_paths(groups, document.values[TERRAFORM]["directory"])
    values = {name: value for name, value in document.values.items() if name != TERRAFORM}
    places = {location: text for location, text in document.places.items() if not groups.keys() & location[:1]}
    places |= {(group,): place for group in groups}
    words = [machine.get(key) for machines in groups.values() for machine in machines for key in ("name", "address")]
    word_places = {**document.word_places, **dict.fromkeys(map(str, (*groups, *words)), place)}
    return replace(document, values=values | groups, places=places, word_places=word_places, is_composed=True)


def _parse_setting(document: Document) -> Terraform:
    if document.values.get("provider", "ssh") != "ssh":
        raise InputUnavailable(f"{document.locate('provider')}: provider: machines from Terraform need `provider: ssh`")
    if not isinstance(document.values[TERRAFORM], dict):
        raise InputUnavailable(
            f"{document.locate(TERRAFORM)}: terraform: a section such as {{directory: infra}} is needed"
        )
    try:
        with paths_relative_to(document.path.parent):
            return Terraform.model_validate(document.values[TERRAFORM])
    except ValidationError as error:
        lines = [
            f"{document.locate(TERRAFORM, *map(str, problem['loc']))}: terraform.{describe_problem(problem)}"
            for problem in error.errors()
        ]
        raise InputUnavailable("\n".join(lines)) from None


@cache
def _read_output(setting: Terraform) -> Any:
    """Asks only for this output, because others can be secrets. Raises ProvisioningError and ValueError."""
    installed = next(filter(shell.is_installed, PROGRAMS), None)
    program = setting.program or installed
    if program is None:
        raise ValueError("neither tofu nor terraform is on PATH: install one of them")
    variables = {**os.environ, "CHECKPOINT_DISABLE": "1"}  # no check for updates
    if setting.workspace:
        variables["TF_WORKSPACE"] = setting.workspace
    argv = [program, "output", "-no-color", "-json", setting.output]
    done = shell.attempt(argv, cwd=Path(setting.directory), env=variables)
    if done.returncode != 0 or not done.stdout.lstrip().startswith(("{", "[", '"')):
        raise ValueError(
            f"{program} finds no machines in {setting.directory}: check the output's name, and run `{program} init` with the"
            f" backend that has the state. Only if the machines do not exist yet, run `{program} apply`."
            f" Commands for an existing cluster also work with --name\n{done.stderr.strip()}".rstrip()
        )
    return json.loads(done.stdout)


def convert_output(output: Any) -> dict[str, Any]:
    """Returns the fields of a cluster file. Raises ValueError. No message has a value, because outputs can be sensitive."""
    if not isinstance(output, dict) or "masters" not in output:
        raise ValueError("it must be an object with `masters`, and optionally `workers`")
    if unknown := sorted(output.keys() - {*GROUPS}):
        raise ValueError(f"it has the group {unknown[0]}, but only `masters` and `workers` are known")
    return {group: _convert_group(group, output[group]) for group in GROUPS if group in output}


def _convert_group(group: str, machines: Any) -> list[dict[str, Any]]:
    if isinstance(machines, dict):
        return [_convert_machine(f"{group}.{name}", machine, name) for name, machine in machines.items()]
    if not isinstance(machines, list):
        raise ValueError(f"{group} must be a list of machines, or a map of their names")
    return [_convert_machine(f"{group}.{index}", machine, "") for index, machine in enumerate(machines)]


def _convert_machine(subject: str, machine: Any, name: str) -> dict[str, Any]:
    if isinstance(machine, str):
        machine = {"address": machine}
    if not isinstance(machine, dict):
        raise ValueError(f"{subject} must be an address, or an object with `name` and `address`")
    fields = {key: value for key, value in machine.items() if value is not None}  # an optional attribute is null
    ssh = {field: fields.pop(key) for field, key in (SSH_FIELDS | SSH_FILES).items() if key in fields}
    address = fields.pop("address") if "address" in fields else ssh.pop("host", "")
    if not address or not isinstance(address, str):
        raise ValueError(
            f"{subject} has no address: give it the field `address`. If it has one, the machine may be off"
        )
    if isinstance(own := fields.pop("ssh", {}), dict):
        own = ssh | {key: value for key, value in own.items() if value is not None}
    return {"name": name or _derive_name(address), "address": address, **fields, **({"ssh": own} if own else {})}


def _derive_name(address: str) -> str:
    """A name from the position in the list would move to another machine if an earlier one leaves."""
    return f"ip-{address.replace('.', '-')}" if is_ip(address) else address.partition(".")[0].lower()
