"""Deploy that writes a backup to a file of the control host. It also works without a quorum, and with release 0.37.0.

pyinfra INVENTORY k8sfromscratch.roles.backup.create.create file=cluster.age recipients=age1…
"""

from collections.abc import Sequence
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any

from pyinfra.api import Host
from pyinfra.context import host

from k8sfromscratch.core.lifecycle.keys import KeySet, format_key_set, list_encryption_keys
from k8sfromscratch.provisioning.backup.opening import (
    Manifest,
    archive,
    explaining,
    read_revision,
    select_cipher,
    temporary_folder,
)
from k8sfromscratch.provisioning.keys import read_key_set
from k8sfromscratch.provisioning.notices import notify
from k8sfromscratch.roles.lib import tasks
from k8sfromscratch.roles.lib.cluster import get_setting, masters, node_of
from k8sfromscratch.roles.lib.component import PYTHON
from k8sfromscratch.roles.lib.lock import hold_lock
from k8sfromscratch.roles.lib.remote import StepFailed, run_on, run_on_all
from k8sfromscratch.roles.lib.role import role
from k8sfromscratch.roles.lib.tasks import DEFAULTS
from k8sfromscratch.roles.pki.copies import read_masters_keys

SNAPSHOT = "/var/lib/k8sfromscratch/snapshot.db"
"""On a master. The lock keeps a second command away from it."""


@role("Backup", data_defaults=DEFAULTS)
def create(file: str, recipients: str | Sequence[str] = (), final: bool = False) -> None:
    """Writes `file`, which must not exist.

    `recipients` are public keys, by default those of the setting `backups`. Without any, the variable
    KFS_BACKUP_PASSPHRASE encrypts the file. With `final`, the apiservers stop before the snapshot, and stay stopped
    until the next deployment.
    """
    hold_lock()
    listed = [recipients] if isinstance(recipients, str) else list(recipients)
    listed = listed or (get_setting("backups") or {}).get("recipients", [])
    tasks.run_task("Write the file", partial(_create, Path(file).expanduser().absolute(), listed, final))


def _create(file: Path, recipients: Sequence[str], is_final: bool) -> None:
    cipher = select_cipher(recipients)
    if file.exists() or not file.parent.is_dir():
        raise StepFailed(
            f"{file} exists already: choose another name" if file.exists() else f"{file.parent} is missing"
        )
    master, member = _select_source()
    if is_final:
        _stop_apiservers(member)
        notify("The apiservers are stopped. `kfs cluster apply` or `kfs cluster restore` starts them again.")
        master, member = _select_source()
    with explaining(), temporary_folder() as folder:
        version = run_on(master, f"{PYTHON} -c 'import k8sfromscratch as k; print(k.__version__)'").stdout
        manifest = Manifest(created=datetime.now(UTC), version=version, **tasks.describe_cluster())
        try:
            run_on(master, f"mkdir -p {Path(SNAPSHOT).parent}")
            path = tasks.run_etcd_tool(master, "snapshot", SNAPSHOT, member["endpoint"])["encryption_file"]
            with archive.create_file(folder / archive.SNAPSHOT) as output:
                tasks.download(master, SNAPSHOT, output)
        finally:
            run_on(master, f"rm -f {SNAPSHOT}", check=False)
        revision = read_revision(folder / archive.SNAPSHOT)
        encryption = tasks.read_text(master, path) if path else ""
        texts = {
            archive.KEYS: format_key_set(_select_keys(master, encryption)),
            archive.ENCRYPTION: encryption,
            archive.CLUSTER_FILE: tasks.read_cluster_file(),
        }
        for name, text in texts.items():
            if text:
                (folder / name).write_text(text)
        archive.write_backup(folder, manifest, file, cipher)
    notify(f"Wrote {file} at revision {revision}. It does not contain the contents of volumes.")
    if not member["has_quorum"]:
        notify(f"etcd has no quorum. The snapshot is from {member['endpoint']}, and may lack the last writes.")


def _select_source() -> tuple[Host, dict[str, Any]]:
    """Returns a master, and the best member of etcd that it reaches."""
    found, problems = [], []
    for master in tasks.list_connected("masters"):
        try:
            member = tasks.run_etcd_tool(master, "status")[0]
        except StepFailed as error:
            problems.append(str(error))
            continue
        if member["has_quorum"]:
            return master, member
        found.append((master, member))
    if not found:
        raise StepFailed("\n".join(("no master can read from etcd: start the cluster", *problems)))
    return max(found, key=lambda pair: pair[1]["revision"])


def _stop_apiservers(member: dict[str, Any]) -> None:
    connected = tasks.list_connected("masters")
    if missing := {node.name for node in masters()} - {node_of(each).name for each in connected}:
        raise StepFailed(f"a final backup stops all apiservers, but {', '.join(sorted(missing))} is not reached")
    if not member["has_quorum"]:
        raise StepFailed("a final backup must contain all writes, but etcd has no quorum")
    run_on_all(lambda each: run_on(each, "systemctl --quiet disable --now kube-apiserver"), connected)


def _select_keys(master: Host, encryption: str) -> KeySet:
    """Returns the master's keys, which are always current. If it has no copy, returns those of this host."""
    if keys := read_masters_keys(master):
        return keys
    directory = Path(host.data.pki_directory)
    keys = read_key_set(directory)
    if keys and all(secret in encryption for _, secret in list_encryption_keys(keys.files)):
        return keys
    raise StepFailed(
        f"{node_of(master).name} has no copy of the keys, and {directory} does not contain them: make the backup on the"
        " computer that deployed the cluster"
    )
