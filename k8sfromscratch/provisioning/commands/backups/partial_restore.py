"""`kfs cluster restore --namespace` and `--claim`: finds a backup that has this part, and restores it."""

import argparse
import logging
import re
import sys
from contextlib import closing

from k8sfromscratch.component_base.temporary_folder import temporary_folder
from k8sfromscratch.provisioning.backups.opening import open_backup
from k8sfromscratch.provisioning.backups.saved_parts import SavedPart, read_part
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.commands import selection
from k8sfromscratch.provisioning.commands.backups.backup import ask_passphrase
from k8sfromscratch.provisioning.commands.backups.choice import fetch_backups
from k8sfromscratch.provisioning.errors import ProvisioningError, SpecError
from k8sfromscratch.provisioning.model.decisions.local_volumes import qualify_claim
from k8sfromscratch.provisioning.permissions import write_private
from k8sfromscratch.provisioning.runner.managed_cluster import ManagedCluster

RESTORE_PART = "k8sfromscratch.tasks.restore_part"
_NAMESPACE = r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?"
_CLAIM = rf"{_NAMESPACE}/[a-z0-9](?:[a-z0-9.-]{{0,251}}[a-z0-9])?"


def check_claim(text: str, namespace: str = "default") -> str:
    """Returns NAMESPACE/NAME. Raises SpecError."""
    claim = qualify_claim(text, namespace)
    if not re.fullmatch(_CLAIM, claim):
        raise SpecError(f"{text!r} is no claim: write NAMESPACE/NAME", code=Code.INVALID_ARGUMENTS)
    return claim


def _read_names(arguments: argparse.Namespace) -> tuple[str, str]:
    """Returns what the backup has, and what it becomes."""
    if arguments.keep_volumes or arguments.replace_keys or arguments.ignore_address:
        raise SpecError(
            "--keep-volumes, --replace-keys and --ignore-address belong to a restore of the whole cluster",
            code=Code.INVALID_ARGUMENTS,
        )
    if arguments.claim is not None:
        source = check_claim(arguments.claim, arguments.namespace or "default")
        return source, check_claim(arguments.new_name or source, source.partition("/")[0])
    names = arguments.namespace, arguments.new_name or arguments.namespace
    if invalid := [name for name in names if not re.fullmatch(_NAMESPACE, name)]:
        raise SpecError(f"{invalid[0]!r} is not the name of a namespace", code=Code.INVALID_ARGUMENTS)
    return names


def run(arguments: argparse.Namespace) -> int:
    source, target = _read_names(arguments)
    subject = f"the {'claim' if '/' in source else 'namespace'} {source}"
    cluster = selection.select(arguments)
    cluster.require_machines()
    logging.getLogger("k8sfromscratch.components").addHandler(logging.NullHandler())  # those of the backup's apiserver
    named = (file for file in [arguments.backup])
    with closing(named if arguments.backup else fetch_backups(cluster, arguments.at)) as files:
        for file in files:
            with open_backup(file, arguments.identity, ask_passphrase(file)) as backup:
                if part := read_part(backup, source, target):
                    return _restore(cluster, part, subject, source, target, arguments)
            print(f"{file.name} does not have {subject}.", file=sys.stderr)
    raise ProvisioningError(f"no backup has {subject}: check its name", code=Code.BACKUP_NOT_FOUND)


def _restore(
    cluster: ManagedCluster, part: SavedPart, subject: str, source: str, target: str, arguments: argparse.Namespace
) -> int:
    is_copy = target != source
    prefers_deleted = not (arguments.at or arguments.backup or is_copy)
    subject += f" as {target}" if is_copy else ""
    question = f"Restore {subject} from the backup of {part.created:%Y-%m-%d %H:%M:%S %Z}?"
    if part.claims and not is_copy:
        claims = ", ".join(saved.target for saved in part.claims)
        question += f" If a claim exists ({claims}), its pods restart, and its present files are kept aside."
    if part.claims and prefers_deleted:
        question += " A deleted volume that its node still keeps is used instead of its backup."
    if not selection.confirm(question, arguments):
        return selection.NOT_CONFIRMED
    with temporary_folder() as folder:
        write_private(folder / "part.json", part.model_dump_json())
        status = cluster.run_on_running(RESTORE_PART, file=folder / "part.json", prefers_deleted=prefers_deleted)
    if status == 0:
        print(f"Restored {subject}.")
    return status
