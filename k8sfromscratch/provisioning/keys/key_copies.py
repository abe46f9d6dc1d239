"""The masters' copies of the cluster's keys. All functions raise StepFailed.

With them, the masters renew certificates and write backups, and another administrator takes over. The role `pki` writes
the control host's keys to the masters. Before that, the preflight replaces these keys if a master has newer ones.
"""

import json
from collections.abc import Iterable

from k8sfromscratch.core.lifecycle.keys import (
    DUE,
    EXPOSED,
    MACHINES,
    PARTS,
    REVOCATIONS,
    has_other_keys,
    has_other_records,
    is_outdated,
)
from k8sfromscratch.core.lifecycle.rotation import is_exposed_by
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Master, run_on_all
from k8sfromscratch.provisioning.cluster.known_machines import KnownMachine
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.machine_list import Entry, format_machine_list, read_machine_list
from k8sfromscratch.provisioning.model.decisions.restored_volumes import add_moved_volumes
from k8sfromscratch.provisioning.model.decisions.revocations import Entries, merge_revocations, read_revocations
from k8sfromscratch.provisioning.notices import logger
from k8sfromscratch.provisioning.plan import THIS_HOST


def take_newer_keys(deployment: Deployment, masters: Iterable[Master]) -> None:
    """Replaces the control host's keys if a master has newer ones of the same cluster."""
    store = deployment.key_store
    for master, other in run_on_all(lambda master: master.remote.read_keys(), masters).items():
        if other and (own := store.read()) and (is_outdated(own, other) or has_other_records(own, other)):
            store.replace(other)
            if not has_other_keys(own, other):
                continue  # each deployment of a colleague adds to the history
            master.announce("update", str(store.directory), f"{master.name} has newer keys", place=THIS_HOST)
            if not deployment.is_dry:
                logger.info(f"{master.name} has newer keys: {store.directory} now contains them")


def update_copies(deployment: Deployment, files: dict[str, str]) -> None:
    """Adds files to the keys, and writes all changes since the role `pki` to the masters of this run."""
    keys = deployment.key_store.record(files)
    deployment.note_change(*deployment.masters)
    for master in deployment.active_masters:
        master.remote.write_keys(keys)


def record_revocations(deployment: Deployment, entries: Entries) -> None:
    """Stores revocations of nodes with the keys, so that a restore keeps them."""
    if entries and (keys := deployment.key_store.read()):
        try:
            stored = read_revocations(keys.files)
        except ValueError as error:
            raise StepFailed(str(error), code=Code.KEYS_DAMAGED) from error
        if (merged := merge_revocations(stored, entries)) != stored:
            update_copies(deployment, {REVOCATIONS: json.dumps(merged, indent=1)})


def record_moved_volume(deployment: Deployment, name: str, node: str) -> None:
    """Stores a volume's new node with the keys, so that the restore of an earlier backup finds it."""
    if keys := deployment.key_store.read():
        update_copies(deployment, add_moved_volumes(keys.files, {name: node}))


def record_departure(deployment: Deployment, *, is_master: bool) -> None:
    """Records that a rotation is due, or that the one in progress must be repeated. Call it before a machine leaves."""
    keys = deployment.key_store.read()
    files = {DUE: " ".join(PARTS)} if is_master else {}
    if keys and is_exposed_by(keys.rotation, is_master=is_master):
        files[EXPOSED] = ""
    if keys and files:
        update_copies(deployment, files)


def record_machines(deployment: Deployment, machines: Iterable[KnownMachine]) -> None:
    """Stores the list of machines with the keys."""
    if (keys := deployment.key_store.read()) is None:
        return
    skipped = {entry.name for entry in read_machine_list(keys.files) if entry.was_skipped}
    skipped |= {machine.name for machine in deployment.machines if machine.is_unreachable}
    skipped -= {machine.name for machine in deployment.active}
    text = format_machine_list(
        Entry(machine.name, machine.address, machine.was_master, machine.name in skipped) for machine in machines
    )
    if keys.files.get(MACHINES) != text:
        share_with_masters(deployment, {MACHINES: text})


def share_with_masters(deployment: Deployment, files: dict[str, str]) -> None:
    """The same as `update_copies`. If `--limit` excludes all masters, they still get the files."""
    update_copies(deployment, files)
    if deployment.active_masters:
        return
    for master in deployment.masters:
        if master.installation.keys:
            theirs = master.remote.read_keys()
            ours = deployment.key_store.read()
            if theirs and ours and is_outdated(theirs, ours):
                master.remote.write_keys(ours)
