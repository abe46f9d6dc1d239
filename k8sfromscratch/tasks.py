"""The deploys for the tasks of an operator. `kfs cluster` runs them, and so can plain pyinfra:

    pyinfra INVENTORY k8sfromscratch.tasks.backup file=cluster.age recipients=age1…

`k8sfromscratch.deploy` installs and updates the cluster. A passphrase for a backup is in KFS_BACKUP_PASSPHRASE.
"""

from collections.abc import Sequence
from pathlib import Path

from pyinfra.context import inventory

from k8sfromscratch.deploy import cluster
from k8sfromscratch.provisioning.backups import backups, partial_restore
from k8sfromscratch.provisioning.backups import deleted_volumes as deleted
from k8sfromscratch.provisioning.backups.restore import restore_backup
from k8sfromscratch.provisioning.backups.take_over import take_keys
from k8sfromscratch.provisioning.check.check import check_cluster
from k8sfromscratch.provisioning.disruption.disruption import confirm_workloads
from k8sfromscratch.provisioning.history.history import export_history, record_command
from k8sfromscratch.provisioning.keys import rotation
from k8sfromscratch.provisioning.members.changes import label_nodes, remove_dead, remove_departed
from k8sfromscratch.provisioning.members.reset import reset_machines
from k8sfromscratch.provisioning.operations.decorators import checks_only, procedure
from k8sfromscratch.provisioning.preflight.checks import preflight
from k8sfromscratch.provisioning.rollout.addon_pods import settle_addons
from k8sfromscratch.provisioning.rollout.reboot import reboot_machines
from k8sfromscratch.provisioning.rollout.rollback import go_back
from k8sfromscratch.provisioning.support.support import collect_support
from k8sfromscratch.provisioning.volumes.class_change import change_class
from k8sfromscratch.provisioning.volumes.requested import move_claim
from k8sfromscratch.roles.checks import checks, node_ready


def wait_until_ready() -> None:
    """Waits until the nodes, the add-ons and the cluster's DNS work, for example after the machines have started."""
    node_ready()
    procedure(settle_addons)
    checks()


def check(file: str = "", test_alert: bool = False) -> None:
    """Tests the cluster from end to end, and fails with the causes. With `file`, it writes them there as JSON instead.

    `test_alert` also sends an alert to the receivers of the setting `alerts`.
    """
    procedure(check_cluster(_locate(file) if file else None, with_alert=test_alert))


def reboot(nodes: str | Sequence[str] = (), update: bool = False) -> None:
    """Reboots the machines `nodes`, by default all, in batches. `update` installs the system's updates before."""
    procedure(reboot_machines(_split(nodes), has_update=update))


def move_volume(claim: str, node: str = "", storage_class: str = "") -> None:
    """Moves the local volume of the claim `NAMESPACE/NAME` to `node`, by default to the most suitable other node.

    With `storage_class`, `shared` or `local-path`, it moves the volume to that class. `node` is then by default its pod's.
    """
    procedure(change_class(claim, storage_class, node) if storage_class else move_claim(claim, node))
    procedure(confirm_workloads)


def add_machines() -> None:
    """Deploys the machines in `--limit`, with the labels of their nodes. It never applies the setting `manifests`."""
    cluster(with_manifests=False)
    procedure(label_nodes)


def remove_machines() -> None:
    """With the host data `prune`, removes the workers that have left the inventory, and deploys nothing."""
    procedure(preflight)
    procedure(remove_dead)
    procedure(remove_departed)
    procedure(confirm_workloads)
    procedure(record_command("remove"))


def rollback() -> None:
    """Returns the cluster to the version before its last upgrade, or takes an interrupted deployment back."""
    procedure(go_back)
    procedure(record_command("rollback"))


def history(file: str) -> None:
    """Writes the history of the cluster's deployments to `file`, as JSON."""
    procedure(export_history(_locate(file)))


def rotate(parts: str | Sequence[str] = ()) -> None:
    """Deploys the present stage of a rotation and stores the next one. Run it until the rotation is complete.

    `parts` are some of certificates, authorities, service-account and encryption, separated by commas.
    """
    procedure(rotation.begin_stage)
    cluster()
    procedure(rotation.end_stage(_split(parts)))


def backup(
    file: str, recipients: str | Sequence[str] = (), final: bool = False, volumes: bool = False, stop_pods: bool = False
) -> None:
    """Writes a backup to `file`, which must not exist.

    `recipients` are public keys, by default those of the setting `backups`. Without any, the passphrase encrypts the file.
    With `final`, the apiservers stop before the snapshot, and stay stopped until the next deployment.
    `volumes` adds the files of local volumes. With `stop_pods`, their pods stop while the files are read.
    """
    procedure(
        backups.create_backup(
            _locate(file), _split(recipients), is_final=final, has_volumes=volumes, stops_pods=stop_pods
        )
    )


def stored_backups(fetch: str = "", directory: str = ".", names_file: str = "") -> None:
    """Lists the scheduled backups. With `fetch`, the name of one or `latest`, copies it into `directory` instead.

    With `names_file`, it prints nothing, and writes their names there as JSON.
    """
    procedure(backups.read_stored_backups(fetch, _locate(directory), _locate(names_file) if names_file else None))


def restore(
    file: str,
    identity: str = "",
    replace_keys: bool = False,
    ignore_addresses: str | Sequence[str] = (),
    keep_volumes: bool = False,
    problems_file: str = "",
) -> None:
    """Replaces the cluster's state by that of the backup `file`. `deploy.py` then starts the cluster.

    `identity` is the file of the private key. `replace_keys` allows a backup whose keys differ from the machines'.
    `ignore_addresses` are those of earlier masters that another cluster now uses.
    With `keep_volumes`, the files of volumes stay as they are, although the backup has some.
    If a volume cannot be restored, the task restores the rest and then fails. With `problems_file`, it writes the message
    there instead.
    """
    with checks_only():  # all checks of that deployment come before the first destructive step
        cluster()
    ignored = _split(ignore_addresses)
    procedure(
        restore_backup(
            _locate(file),
            identity,
            may_replace_keys=replace_keys,
            ignored_addresses=ignored,
            keeps_volumes=keep_volumes,
            problems_file=_locate(problems_file) if problems_file else None,
        )
    )


def restore_part(file: str, prefers_deleted: bool = False) -> None:
    """Restores a namespace or a claim. Only `kfs cluster restore` can write `file`, from a backup."""
    procedure(partial_restore.restore_part(_locate(file), prefers_deleted=prefers_deleted))
    procedure(confirm_workloads)


def deleted_volumes(file: str) -> None:
    """Writes the deleted volumes that the nodes still keep to `file`, as JSON."""
    procedure(deleted.list_deleted_volumes(_locate(file)))


def recover_volume(volume: str, claim: str = "") -> None:
    """Brings a deleted volume back to `claim`, by default to its own. `volume` is its name, or that of its claim."""
    procedure(deleted.recover_volume(volume, claim))
    procedure(confirm_workloads)


def erase_volume(volume: str) -> None:
    """Erases a deleted volume now. `volume` is its name, or that of its claim."""
    procedure(deleted.erase_volume(volume))


def take_over(backup: str = "", identity: str = "") -> None:
    """Gives this host the cluster's keys from the masters, or from the file `backup`, which `identity` opens."""
    procedure(take_keys(_locate(backup) if backup else None, identity))


def support(file: str, logs: str = "") -> None:
    """Writes a bug report without secrets to `file`, which must not exist. `logs` is a directory with logs of deployments."""
    passwords = [str(other.data.get("_sudo_password")) for other in inventory if other.data.get("_sudo_password")]
    procedure(collect_support(_locate(file), _locate(logs) if logs else None, passwords))


def reset() -> None:
    """Removes our software, its pods and its data from all machines."""
    procedure(reset_machines)


def _locate(path: str) -> Path:
    return Path(path).expanduser().absolute()


def _split(words: str | Sequence[str]) -> list[str]:
    return [word for word in (words.split(",") if isinstance(words, str) else words) if word]
