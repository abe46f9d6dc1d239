"""`kfs cluster init`: writes a cluster file, and next to it the schema for editors."""

import argparse
import itertools
import json
import re
import sys
from pathlib import Path
from typing import Any

import yaml

from k8sfromscratch.provisioning.cluster import backup_keys
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.commands import selection, sources
from k8sfromscratch.provisioning.commands.schema import build_schema
from k8sfromscratch.provisioning.errors import MissingTool, ProvisioningError, SpecError
from k8sfromscratch.provisioning.model.cluster_file import OWN_PROVIDER, ClusterFile
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers import detection, loader
from k8sfromscratch.provisioning.providers.spec import ClusterSpec

SCHEMA_FILE = "cluster.schema.json"
HEADER = f"""# yaml-language-server: $schema={SCHEMA_FILE}
# `kfs cluster plan` shows what `kfs cluster apply` changes. {SCHEMA_FILE} describes all fields.
# Each node needs one /24 of pod_cidr, which cannot change later.
"""
POD_CIDR = "10.244.0.0/15"
"""It has ranges for 512 nodes. The default has 256, and must stay, because the range of a cluster cannot change."""
EXAMPLE_ADDRESSES = {"masters": "192.0.2.11", "workers": "192.0.2.21,192.0.2.22"}


def run(arguments: argparse.Namespace) -> int:
    file: Path = arguments.file
    if file.exists() and not arguments.force:
        raise ProvisioningError(
            f"{file} exists: change it, name another file with -f, or replace it with --force",
            code=Code.OUTPUT_PATH_UNUSABLE,
        )
    taken = sources.list_all_names()
    candidates = (f"kfs{number if number > 1 else ''}" for number in itertools.count(1))
    is_own = arguments.provider == OWN_PROVIDER or not (arguments.provider or (arguments.masters or "1").isdecimal())
    values = {
        "name": arguments.name or next(name for name in candidates if name not in taken),
        "provider": OWN_PROVIDER if is_own else arguments.provider or _choose_provider(),
        **(_list_machines(arguments) if is_own else _count_machines(arguments)),
    }
    draft = ClusterFile(file, values=values)
    try:
        loader.read_provider(draft)
        loader.parse_file(draft)
    except SpecError as error:
        raise SpecError(re.sub(rf"(?m)^{re.escape(str(file))}:1: ", "", str(error))) from error
    pod_cidr = _choose_pod_cidr(values["name"])
    key = None
    if is_own:
        identity = backup_keys.create_identity()
        key = backup_keys.keep_key(values["name"], identity)
        values["backups"] = {"recipients": [backup_keys.read_recipient(identity)]}
    values["pod_cidr"] = pod_cidr
    file.with_name(SCHEMA_FILE).write_text(json.dumps(build_schema(), indent=2) + "\n")
    lines = (
        yaml.safe_dump({key: value}, sort_keys=False, default_flow_style=None if isinstance(value, list) else False)
        for key, value in values.items()
    )
    file.write_text(HEADER + "".join(lines))
    if arguments.json:
        selection.print_json(
            {"name": values["name"], "succeeded": True, "file": str(file.absolute())}
            | ({"backup_key": str(key)} if key else {})
        )
        return 0
    option = "" if file == Path(selection.FILE_NAME) else f" -f {file}"
    print(f"Wrote {file} for the provider {values['provider']}. `kfs cluster apply{option}` creates the cluster.")
    if key:
        print(
            f"The cluster backs itself up each hour. Keep a copy of {key} and of {file} away from this computer: that key"
            " opens all backups, and no other one does."
        )
    if is_own and not arguments.masters:
        print("First replace the addresses in it with those of your machines.", file=sys.stderr)
    return 0


def _choose_pod_cidr(name: str) -> str:
    """An existing cluster keeps its range."""
    applied = StateDirectory.find(name).applied_file
    if not applied.exists():
        return POD_CIDR
    return str(ClusterFile.read(applied).values.get("pod_cidr") or ClusterSpec.model_fields["pod_cidr"].default)


def _choose_provider() -> str:
    if provider := detection.detect_provider():
        return provider
    raise MissingTool(f"{detection.advise_installation()}. --provider writes the file anyway")


def _list_machines(arguments: argparse.Namespace) -> dict[str, Any]:
    values: dict[str, Any] = {}
    for group, example in EXAMPLE_ADDRESSES.items():
        listed = getattr(arguments, group) or ("" if arguments.masters else example)
        if listed.isdecimal():
            raise SpecError(
                f"--{group}: your own machines need addresses, such as {example}, and not a number",
                code=Code.INVALID_ARGUMENTS,
            )
        addresses = filter(None, map(str.strip, listed.split(",")))
        values[group] = [{"name": f"{group[:-1]}-{n}", "address": address} for n, address in enumerate(addresses, 1)]
    ssh = {"user": arguments.ssh_user, "key": arguments.ssh_key and str(arguments.ssh_key.absolute())}
    return values | ({"ssh": {name: value for name, value in ssh.items() if value}} if any(ssh.values()) else {})


def _count_machines(arguments: argparse.Namespace) -> dict[str, Any]:
    """Returns the fields of a lab. Its addresses differ from those of the user's other labs."""
    if arguments.ssh_user or arguments.ssh_key:
        raise SpecError(
            "--ssh-user and --ssh-key are for your own machines: list their addresses in --masters",
            code=Code.INVALID_ARGUMENTS,
        )
    fields = ClusterSpec.model_fields
    values: dict[str, Any] = {}
    for group in ("masters", "workers"):
        count = getattr(arguments, group) or str(fields[group].default)
        values[group] = int(count) if count.isdecimal() else count
    copies = [ClusterFile.read_applied(StateDirectory.find(name).applied_file) for name in sources.list_names()]
    default = fields["machine_cidr"].default
    taken = {str(copy.values.get("machine_cidr", default)) for copy in copies if not copy.lists_own_machines}
    ranges = (f"{default.network_address + 256 * number}/24" for number in itertools.count())
    return values | {"machine_cidr": next(cidr for cidr in ranges if cidr not in taken)}
