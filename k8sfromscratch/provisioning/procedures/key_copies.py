"""The masters' copies of the cluster's keys. All functions raise StepFailed.

With them, the masters renew certificates and write backups, and another administrator takes over. The role `pki` writes
the control host's keys to the masters. Before that, the preflight replaces these keys if a master has newer ones.
"""

import json
from collections.abc import Iterable

from k8sfromscratch.core.lifecycle.keys import EXPOSED, REVOCATIONS, is_outdated
from k8sfromscratch.core.lifecycle.revocations import Entries, merge_revocations, read_revocations
from k8sfromscratch.core.lifecycle.rotation import is_exposed_by
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, run_on_all
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.notices import logger
from k8sfromscratch.provisioning.plan import THIS_HOST


def take_newer_keys(deployment: Deployment, masters: Iterable[Machine]) -> None:
    """Replaces the control host's keys if a master has newer ones of the same cluster."""
    store = deployment.key_store
    for master, other in run_on_all(lambda each: each.remote.read_keys(), masters).items():
        if other and (own := store.read()) and is_outdated(own, other):
            store.replace(other)
            master.announce("update", str(store.directory), f"{master.name} has newer keys", place=THIS_HOST)
            if not deployment.is_dry:
                logger.info(f"{master.name} has newer keys: {store.directory} now contains them")


def update_copies(deployment: Deployment, files: dict[str, str]) -> None:
    """Adds files to the keys, and writes all changes since the role `pki` to the masters of this run."""
    keys = deployment.key_store.record(files)
    deployment.has_changed = True
    for master in deployment.active_masters:
        master.remote.write_keys(keys)


def record_revocations(deployment: Deployment, entries: Entries) -> None:
    """Stores revocations of nodes with the keys, so that a restore keeps them."""
    if entries and (keys := deployment.key_store.read()):
        try:
            stored = read_revocations(keys.files)
        except ValueError as error:
            raise StepFailed(str(error)) from error
        if (merged := merge_revocations(stored, entries)) != stored:
            update_copies(deployment, {REVOCATIONS: json.dumps(merged, indent=1)})


def record_departure(deployment: Deployment, *, is_master: bool) -> None:
    """Records that the rotation in progress must be repeated. Call it before a machine leaves."""
    keys = deployment.key_store.read()
    if keys and is_exposed_by(keys.rotation, is_master=is_master):
        update_copies(deployment, {EXPOSED: ""})
