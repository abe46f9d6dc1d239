"""Deploy that gives this control host the keys and the kubeconfig of a running cluster. It changes no machine.

pyinfra INVENTORY k8sfromscratch.roles.backup.take_over.take_over [backup=cluster.age identity=backup.key]
"""

from functools import partial
from pathlib import Path

from pyinfra.context import host

from k8sfromscratch.core.lifecycle.keys import KeySet, is_outdated
from k8sfromscratch.core.lifecycle.restored_keys import list_other_keys, select_newest
from k8sfromscratch.provisioning.backup.authorities import has_common_authority
from k8sfromscratch.provisioning.backup.opening import open_backup
from k8sfromscratch.provisioning.keys import install_key_set, read_key_set
from k8sfromscratch.provisioning.notices import notify
from k8sfromscratch.roles.lib import tasks
from k8sfromscratch.roles.lib.cluster import node_of
from k8sfromscratch.roles.lib.files import write_on_control_host
from k8sfromscratch.roles.lib.lock import hold_lock
from k8sfromscratch.roles.lib.remote import StepFailed, run_on_all
from k8sfromscratch.roles.lib.role import role
from k8sfromscratch.roles.lib.tasks import DEFAULTS
from k8sfromscratch.roles.pki import REMOTE, administrators_kubeconfig
from k8sfromscratch.roles.pki.copies import read_masters_keys


@role("Take over", data_defaults=DEFAULTS)
def take_over(backup: str = "", identity: str = "") -> None:
    """Takes the keys from the masters, or from the file `backup`. `identity` is the file of its private key; a
    passphrase is in the variable KFS_BACKUP_PASSPHRASE.
    """
    hold_lock()
    tasks.run_task("Install the keys on this host", partial(_take_over, backup, identity))


def _take_over(backup: str, identity: str) -> None:
    directory, connected = Path(host.data.pki_directory), tasks.list_connected("masters")
    copies = [keys for keys in run_on_all(read_masters_keys, connected).values() if keys]
    if len({keys.cluster for keys in copies}) > 1:
        raise StepFailed("the masters belong to different clusters: correct the list of masters")
    keys = _read_backup(backup, identity, copies) if backup else select_newest(copies)
    if keys is None:
        raise StepFailed(
            "no master that was reached has a copy of the keys: name a backup with --backup, or deploy once from the"
            " computer that has the keys"
        )
    for master in connected:
        authority = tasks.read_text(master, f"{REMOTE}/ca.crt")
        if authority and not has_common_authority(authority, keys.files["ca.crt"]):
            raise StepFailed(f"{node_of(master).name} has another CA: the keys are outdated, or of another cluster")
    present = read_key_set(directory)
    if present and present.cluster != keys.cluster:
        raise StepFailed(
            f"{directory} contains the keys of another cluster: choose another name or directory for this one"
        )
    if not (present and is_outdated(keys, present)):
        install_key_set(directory, keys)
    kubeconfig = administrators_kubeconfig()
    write_on_control_host(None, None, kubeconfig)
    notify(f"This computer now has the cluster's keys. Use it with: kubectl --kubeconfig {kubeconfig.path} get nodes")


def _read_backup(file: str, identity: str, copies: list[KeySet]) -> KeySet:
    with open_backup(Path(file).expanduser(), identity) as backup:
        if other := list_other_keys(select_newest(copies), backup.keys):
            raise StepFailed(
                f"the masters have other keys than {file} ({', '.join(other)}): take theirs, without the backup"
            )
        return backup.keys
