"""Gives this control host the keys and the kubeconfig of a running cluster. The masters only record its name."""

from pathlib import Path

from k8sfromscratch.core.lifecycle.keys import KeySet, is_outdated
from k8sfromscratch.machine_tool.layout import PKI
from k8sfromscratch.provisioning.backups.opening import open_backup
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Procedure, run_on_all
from k8sfromscratch.provisioning.cluster.lock import hold_lock
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.history.origin import adopt_deployed
from k8sfromscratch.provisioning.model.decisions.restored_keys import list_other_keys, select_newest
from k8sfromscratch.provisioning.model.fingerprints import has_common_authority
from k8sfromscratch.provisioning.users.users import add_holder, check_own_name


def take_keys(backup: Path | None, identity: str) -> Procedure:
    """`k8sfromscratch.tasks.take_over` describes the arguments."""
    return Procedure(
        "Take over | Install the keys on this host",
        lambda deployment: _take_over(deployment, backup, identity),
        check=lambda machine: hold_lock(machine.deployment),
    )


def _take_over(deployment: Deployment, backup: Path | None, identity: str) -> None:
    store = deployment.key_store
    masters = deployment.active_masters
    holders = {
        master: keys for master, keys in run_on_all(lambda master: master.remote.read_keys(), masters).items() if keys
    }
    copies = list(holders.values())
    if len({keys.cluster for keys in copies}) > 1:
        raise StepFailed(
            "the masters belong to different clusters: correct the list of masters", code=Code.OTHER_CLUSTER
        )
    keys = _read_backup(backup, identity, copies) if backup else select_newest(copies)
    if keys is None:
        raise StepFailed(
            "no master that was reached has a copy of the keys: name a backup with --backup, or deploy once from the"
            " computer that has the keys. `kfs cluster check` shows whether a master is down or half restored",
            code=Code.KEYS_MISSING,
        )
    for master in masters:
        authority = master.remote.read_text(f"{PKI}/ca.crt")
        if authority and not has_common_authority(authority, keys.files["ca.crt"]):
            raise StepFailed(
                f"{master.name} has another CA: the keys are outdated, or of another cluster", code=Code.KEYS_DIFFER
            )
    present = store.read()
    if present and present.cluster != keys.cluster:
        raise StepFailed(
            f"{store.directory} contains the keys of another cluster: choose another name or directory for this one",
            code=Code.OTHER_CLUSTER,
        )
    keys = select_newest([keys, *copies]) or keys  # the records of a backup are older
    check_own_name(deployment, keys)
    if not (present and is_outdated(keys, present)):
        store.replace(keys)
    files = add_holder(deployment)
    if files:
        # Without a copy on the masters, the next deployment writes the name there.
        recorded = store.record(files)
        for master in holders:
            master.remote.write_keys(recorded)
    adopt_deployed(deployment, store.read() or keys)
    kubeconfig = deployment.pki.administrators_kubeconfig()
    kubeconfig.write_on_control_host()
    deployment.report.notify(
        f"This computer now has the cluster's keys, and acts as {deployment.user}."
        f" Use it with: kubectl --kubeconfig {kubeconfig.path} get nodes"
    )


def _read_backup(file: Path, identity: str, copies: list[KeySet]) -> KeySet:
    with open_backup(file, identity) as backup:
        if other := list_other_keys(select_newest(copies), backup.keys):
            raise StepFailed(
                f"the masters have other keys than {file} ({', '.join(other)}): take theirs, without the backup",
                code=Code.KEYS_DIFFER,
            )
        return backup.keys
