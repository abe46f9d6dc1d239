"""Writes a backup to a file of the control host, and lists or fetches the scheduled ones. Both work without a quorum."""

import json
from collections.abc import Sequence
from functools import partial
from pathlib import Path

from k8sfromscratch.api.objects import key_of
from k8sfromscratch.component_base.temporary_folder import temporary_folder
from k8sfromscratch.components.backup import archive
from k8sfromscratch.components.backup.archive import Manifest
from k8sfromscratch.components.etcd.engine.snapshot import read_revision
from k8sfromscratch.core.lifecycle.backups import sort_backups
from k8sfromscratch.core.lifecycle.keys import KeySet, format_key_set, list_encryption_keys
from k8sfromscratch.provisioning.backups.copies import locate_destination
from k8sfromscratch.provisioning.backups.opening import converting_errors, select_cipher
from k8sfromscratch.provisioning.backups.stored import Stored, list_bucket, report_stored
from k8sfromscratch.provisioning.backups.volume_archives import list_damaged_volumes
from k8sfromscratch.provisioning.backups.volumes import save_volumes
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Master, Procedure, run_on_all
from k8sfromscratch.provisioning.cluster.lock import hold_lock
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.master_remote import StoreMember
from k8sfromscratch.provisioning.disruption.disruption import confirm
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.preflight.volume_placement import Objects

SERVICE = "kfs-backup"
INCOMPLETE = ".incomplete"
"""Ends the name of a backup that lacks a volume, so that neither `fetch` nor a script takes it for the newest one."""


def create_backup(
    file: Path, recipients: Sequence[str], *, is_final: bool, has_volumes: bool = False, stops_pods: bool = False
) -> Procedure:
    """`k8sfromscratch.tasks.backup` describes the arguments."""

    def run(deployment: Deployment) -> None:
        if stops_pods and not has_volumes:
            raise StepFailed("--stop-pods needs --volumes", code=Code.INVALID_ARGUMENTS)
        if stops_pods and is_final:
            raise StepFailed(
                "--stop-pods needs an API that runs. For --final, scale the workloads to 0 first",
                code=Code.INVALID_ARGUMENTS,
            )
        scheduled = deployment.backups
        _create(
            deployment,
            file,
            recipients or (scheduled.recipients if scheduled else ()),
            is_final,
            has_volumes,
            stops_pods,
        )

    return Procedure("Backup | Write the file", run, check=lambda machine: hold_lock(machine.deployment))


def _create(
    deployment: Deployment, file: Path, recipients: Sequence[str], is_final: bool, has_volumes: bool, stops_pods: bool
) -> None:
    cipher = select_cipher(recipients)
    notify = deployment.report.notify
    if file.exists():
        raise StepFailed(f"{file} exists already: choose another name", code=Code.OUTPUT_PATH_UNUSABLE)
    if not file.parent.is_dir():
        raise StepFailed(f"{file.parent} is missing", code=Code.OUTPUT_PATH_UNUSABLE)
    master, member = _select_source(deployment)
    objects = _list_volumes(master) if has_volumes else None
    if is_final:
        _stop_apiservers(deployment, member)
        notify("The apiservers are stopped. `kfs cluster apply` or `kfs cluster restore` starts them again.")
        master, member = _select_source(deployment)
    if (release := master.remote.read_release().current) is None:
        raise StepFailed(
            f"the installation of {master.name} is incomplete: deploy again, or exclude it with --limit",
            code=Code.INSTALLATION_INCOMPLETE,
        )
    with converting_errors(), temporary_folder() as folder:
        manifest = Manifest(created=deployment.clock.now(), version=release.version, **deployment.describe())
        with archive.create_file(folder / archive.SNAPSHOT) as output:
            encryption = master.remote.download_snapshot(member.endpoint, output)
        revision = read_revision(folder / archive.SNAPSHOT)
        texts = {
            archive.KEYS: format_key_set(_select_keys(master, encryption)),
            archive.ENCRYPTION: encryption,
            archive.CLUSTER_FILE: deployment.read_cluster_file(),
        }
        for name, text in texts.items():
            if text:
                (folder / name).write_text(text)
        causes = save_volumes(master, objects, folder, manifest, stops_pods=stops_pods) if objects else []
        if problems := [*causes, *list_damaged_volumes(folder, manifest)]:
            incomplete = file.with_name(file.name + INCOMPLETE)
            archive.write_backup(folder, manifest, incomplete, cipher)
            title = Code.BACKUP_INCOMPLETE.mark(
                f"{file} was not written. {incomplete} contains the objects and the other volumes:"
            )
            raise StepFailed("\n  - ".join((title, *problems)))
        archive.write_backup(folder, manifest, file, cipher)
    volumes = (
        f"contains {len(manifest.volumes)} local volumes" if objects else "does not contain the contents of volumes"
    )
    notify(f"Wrote {file} at revision {revision}. It {volumes}.")
    if deployment.disrupted:
        confirm(deployment)
    if not member.has_quorum:
        notify(f"etcd has no quorum. The snapshot is from {member.endpoint}, and may lack the last writes.")


def _list_volumes(master: Master) -> Objects:
    try:
        objects = master.remote.list_volume_objects()
    except StepFailed as error:
        raise StepFailed(
            f"only the API knows the volumes ({error}): run `kfs cluster check`, or omit --volumes",
            code=Code.NO_APISERVER,
        ) from error
    if moving := [key_of(volume) for volume in objects["moving"]]:
        raise StepFailed(
            f"the move of the volumes {', '.join(moving)} was interrupted: run `kfs cluster apply`, or omit --volumes",
            code=Code.VOLUME_MOVE_INTERRUPTED,
        )
    return objects


def _select_source(deployment: Deployment) -> tuple[Master, StoreMember]:
    """Returns a master, and the best member of etcd that it reaches."""
    found = []
    problems = []
    for master in deployment.active_masters:
        try:
            member = master.remote.select_store_member()
        except StepFailed as error:
            problems.append(str(error))
            continue
        if member.has_quorum:
            return master, member
        found.append((master, member))
    if not found:
        raise StepFailed(
            "\n".join(("no master can read from etcd: start the cluster, or run `kfs cluster check`", *problems)),
            code=Code.NO_QUORUM,
        )
    return max(found, key=lambda pair: pair[1].revision)


def _stop_apiservers(deployment: Deployment, member: StoreMember) -> None:
    if missing := sorted(master.name for master in deployment.masters if not master.is_active):
        raise StepFailed(
            f"a final backup stops all apiservers, but {', '.join(missing)} is not reached", code=Code.MACHINES_MISSING
        )
    if not member.has_quorum:
        raise StepFailed("a final backup must contain all writes, but etcd has no quorum", code=Code.NO_QUORUM)
    run_on_all(lambda master: master.remote.disable_service("kube-apiserver"), deployment.masters)


def _select_keys(master: Master, encryption: str) -> KeySet:
    """Returns the master's keys, which are always current. If it has no copy, returns those of this host."""
    if keys := master.remote.read_keys():
        return keys
    keys = master.deployment.key_store.read()
    if keys and all(secret in encryption for _, secret in list_encryption_keys(keys.files)):
        return keys
    raise StepFailed(
        f"{master.name} has no copy of the keys, and {master.data.pki_directory} does not contain them: make the backup"
        " on the computer that deployed the cluster",
        code=Code.KEYS_MISSING,
    )


def read_stored_backups(fetch: str, directory: Path, names_file: Path | None = None) -> Procedure:
    """`k8sfromscratch.tasks.stored_backups` describes the arguments."""

    def run(deployment: Deployment) -> None:
        setting = deployment.backups
        if setting is None:
            raise StepFailed("the cluster has no scheduled backups: set `backups: true`", code=Code.BACKUP_NOT_FOUND)
        found = list_bucket(setting.model_dump()) if setting.is_bucket else _list_on_machines(deployment)
        lines = report_stored(found, deployment.data.cluster_name, fetch, directory)
        if names_file is not None:
            names_file.write_text(json.dumps(sort_backups(found, deployment.data.cluster_name)))
            return
        for line in lines:
            deployment.report.notify(line)
        for master in deployment.active_masters:
            if master.remote.has_failed(SERVICE):
                deployment.report.notify(
                    f"The last backup of {master.name} failed: see `journalctl -u {SERVICE}.service` there."
                )

    return Procedure("Stored backups | Read the destination", run)


def _list_on_machines(deployment: Deployment) -> dict[str, Stored]:
    """Anybody with the public key can write a backup. So those on workers count only if no master has any."""
    for machines in (deployment.active_masters, [machine for machine in deployment.active if not machine.is_master]):
        listed = run_on_all(lambda machine: machine.remote.list_files(locate_destination(machine)), machines)
        found = {
            name: Stored(size_bytes, partial(machine.remote.download, f"{locate_destination(machine)}/{name}"))
            for machine, files in listed.items()
            for name, size_bytes in files.items()
        }
        if sort_backups(found, deployment.data.cluster_name):
            return found
    return {}
