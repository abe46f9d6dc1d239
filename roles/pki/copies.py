"""The masters' copies of the cluster's keys, which only root can read.

With them, the masters renew certificates and write backups, and another administrator takes over. Each deployment
writes the control host's keys to the masters. Before that, its preflight replaces them if a master has newer ones.
"""

import json
from pathlib import Path

from pyinfra import logger
from pyinfra.api import Host
from pyinfra.context import ctx_host, host, inventory, state

from k8sfromscratch.core.lifecycle.keys import EXPOSED, REVOCATIONS, KeySet, format_key_set, is_outdated, parse_key_set
from k8sfromscratch.core.lifecycle.revocations import Entries, merge_revocations, read_revocations
from k8sfromscratch.core.lifecycle.rotation import is_exposed_by
from k8sfromscratch.provisioning.errors import LabError
from k8sfromscratch.provisioning.keys import record_changes
from k8sfromscratch.provisioning.permissions import write_private
from k8sfromscratch.roles.lib.commands import FRESH, File
from k8sfromscratch.roles.lib.plan import THIS_HOST, announce, is_dry_run
from k8sfromscratch.roles.lib.remote import StepFailed, run_on
from k8sfromscratch.roles.pki.directory import read_keys, replace_keys

COPY = "/etc/kubernetes/keys.json"


def build_copy(keys: KeySet) -> File:
    return File(COPY, format_key_set(keys))


def write_copy(master: Host, keys: KeySet) -> None:
    """Replaces the copy of a connected master at once. Raises StepFailed."""
    write = f"umask 077 && cat >{COPY}{FRESH} && sync {COPY}{FRESH} && mv {COPY}{FRESH} {COPY}"
    run_on(master, write, stdin=build_copy(keys).content, timeout_s=60)


def list_active_masters() -> list[Host]:
    return [each for each in inventory.get_group("masters") if each in state.active_hosts]


def update_copies() -> None:
    """Writes keys that have changed after the role `pki` to the masters of this run. Raises StepFailed."""
    try:
        keys = record_changes(Path(host.data.pki_directory))
    except (LabError, OSError) as error:
        raise StepFailed(str(error)) from error
    for master in list_active_masters():
        write_copy(master, keys)


def record_revocations(entries: Entries) -> None:
    """Stores revocations of nodes with the keys, so that a restore keeps them. Raises StepFailed."""
    if entries and (keys := read_keys(host.data.pki_directory)):
        try:
            stored = read_revocations(keys.files)
        except ValueError as error:
            raise StepFailed(str(error)) from error
        if (merged := merge_revocations(stored, entries)) != stored:
            _store(REVOCATIONS, json.dumps(merged, indent=1))


def record_departure(*, is_master: bool) -> None:
    """Records that the rotation in progress must be repeated. Call it before a machine leaves. Raises StepFailed."""
    keys = read_keys(host.data.pki_directory)
    if keys and is_exposed_by(keys.rotation, is_master=is_master):
        _store(EXPOSED, "")


def _store(name: str, text: str) -> None:
    try:
        write_private(Path(host.data.pki_directory, name), text)
    except OSError as error:
        raise StepFailed(f"the cluster's keys cannot be written: {error}") from error
    update_copies()


def read_masters_keys(master: Host) -> KeySet | None:
    """Returns the copy of a connected master, or None if it has none or a damaged one. Raises StepFailed."""
    result = run_on(master, f"[ ! -e {COPY} ] || cat {COPY}", timeout_s=60, check=False)
    if not result.succeeded:  # the output may contain a part of the keys
        raise StepFailed(f"{master.name}: {COPY} cannot be read: {result.stderr}")
    try:
        return parse_key_set(result.stdout)
    except ValueError:
        return None


def take_newer_keys(master: Host) -> None:
    """Replaces the control host's keys if the master has newer ones of the same cluster.

    Raises StepFailed if the master cannot be read, and PyinfraError if the control host's keys cannot be written.
    """
    directory, other = master.data.pki_directory, read_masters_keys(master)
    own = read_keys(directory) if other else None
    if own and other and is_outdated(own, other):
        replace_keys(directory, other)
        reason = f"{master.data.node_name} has newer keys"
        with ctx_host.use(master):  # the preflight reads the machines outside of any host's context
            announce("update", directory, reason, machine=THIS_HOST)
        if not is_dry_run():
            logger.info(f"{reason}: {directory} now contains them")
