"""Saves the files of local and shared volumes in a backup, and restores them. All functions raise StepFailed and OSError."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from k8sfromscratch.api.objects import controller_of, key_of
from k8sfromscratch.components.backup import archive
from k8sfromscratch.components.backup.archive import Manifest, SavedVolume
from k8sfromscratch.provisioning.backups.opening import Backup
from k8sfromscratch.provisioning.backups.volume_archives import find_archive_problem
from k8sfromscratch.provisioning.check.decisions.objects import describe_missing_volume
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Master, run_on_all
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.remote import Remote
from k8sfromscratch.provisioning.disruption.disruption import Disruption
from k8sfromscratch.provisioning.disruption.drain import require_unused
from k8sfromscratch.provisioning.errors import StepFailed, Unreachable
from k8sfromscratch.provisioning.model.decisions.local_volumes import (
    LocalVolume,
    Space,
    group_volumes,
    list_claimed_volumes,
    list_local_volumes,
    list_users,
)
from k8sfromscratch.provisioning.model.decisions.restored_volumes import RestoredVolumes
from k8sfromscratch.provisioning.preflight.observed_cluster import observe_cluster
from k8sfromscratch.provisioning.preflight.shared_storage import find_reader
from k8sfromscratch.provisioning.preflight.volume_placement import Objects, measure_room, place
from k8sfromscratch.provisioning.volumes.closing import closing
from k8sfromscratch.volume_store.shared import is_shared


def save_volumes(master: Master, objects: Objects, folder: Path, manifest: Manifest, *, stops_pods: bool) -> list[str]:
    """Writes an archive of each local volume among the `objects` into the backup's folder, one node after the other.

    Lists the volumes in the manifest. One that cannot be read stops no other. Returns the causes, with their remedies.
    """
    deployment = master.deployment
    volumes = list_local_volumes(objects["persistentvolumes"])
    bound = list_claimed_volumes(objects["persistentvolumes"])
    machines = {machine.name: machine for machine in deployment.machines}
    for volume in [volume for volume in volumes if volume.node not in machines]:
        if volume.node in map(key_of, objects["nodes"]):
            raise StepFailed(
                f"the backup would lack the {volume}: list {volume.node} in the file, or omit --volumes",
                code=Code.BACKUP_INCOMPLETE,
            )
        deployment.report.notify(f"The backup lacks the {volume}, because {volume.node} has left the cluster")
        volumes.remove(volume)
    shared = [
        volume for volume in list_claimed_volumes(objects["persistentvolumes"], with_shared=True) if not volume.node
    ]
    if others := {*map(key_of, objects["persistentvolumes"])} - {volume.name for volume in (*volumes, *shared)}:
        deployment.report.notify(f"The backup does not contain the files of {', '.join(sorted(others))}")
    if down := sorted({volume.node for volume in volumes if not machines[volume.node].is_active}):
        raise StepFailed(
            f"the backup would lack the volumes of {', '.join(down)}: start {', '.join(down)}, or omit --volumes",
            code=Code.BACKUP_INCOMPLETE,
        )
    if bare := [key_of(pod) for pod in list_users(volumes, objects["pods"]) if stops_pods and not controller_of(pod)]:
        raise StepFailed(
            f"no controller would start the pods {', '.join(bare)} again: delete them, or omit --stop-pods",
            code=Code.UNMANAGED_PODS,
        )
    causes = []
    for node in sorted({volume.node for volume in volumes}):
        own = [volume for volume in volumes if volume.node == node]
        remote = machines[node].remote
        with _stopping_pods(master, node, [*map(key_of, list_users(own, objects["pods"]))] if stops_pods else []):
            sizes_bytes = remote.measure_volumes([volume.name for volume in own]).sizes_bytes
            require_unused(remote, own if stops_pods else [])
            for volume in [volume for volume in own if volume.name not in sizes_bytes]:
                if volume in bound:
                    manifest.missing_volumes[volume.name] = volume.claim
                    causes.append(str(describe_missing_volume(volume)))
                else:
                    deployment.report.notify(f"The backup lacks the {volume}, which has no files and no claim any more")
            for group in group_volumes([volume for volume in own if volume.name in sizes_bytes], objects["pods"]):
                causes += _save_group(remote, group, sizes_bytes, folder, manifest)
    if shared:
        causes += _save_shared(master, shared, objects, folder, manifest, stops_pods=stops_pods)
    if used := [saved.claim for saved in manifest.volumes.values() if not saved.is_consistent]:
        deployment.report.notify(
            f"Pods have used the plain directories of {', '.join(used)} during the backup, so their files are from different moments."
            " A database may not start with them: use --stop-pods"
        )
    return causes


def _save_shared(
    master: Master,
    volumes: Sequence[LocalVolume],
    objects: Objects,
    folder: Path,
    manifest: Manifest,
    *,
    stops_pods: bool,
) -> list[str]:
    """Returns the causes for the volumes that cannot be read."""
    causes = []
    try:
        remote = find_reader(master.deployment).remote
        sizes_bytes = remote.measure_volumes([volume.name for volume in volumes]).sizes_bytes
        for group in group_volumes([volume for volume in volumes if volume.name in sizes_bytes], objects["pods"]):
            with closing(observe_cluster(master.deployment), master.remote, group if stops_pods else []):
                causes += _save_group(remote, group, sizes_bytes, folder, manifest)
        causes += [f"the shared storage lacks the {volume}" for volume in volumes if volume.name not in sizes_bytes]
    except StepFailed as error:
        causes.append(str(error))
    for volume in volumes:
        if volume.name not in manifest.volumes:
            manifest.missing_volumes[volume.name] = volume.claim
        elif not stops_pods and list_users([volume], objects["pods"]):  # they can be on any node
            manifest.volumes[volume.name] = manifest.volumes[volume.name].model_copy(update={"is_consistent": False})
    return causes


@contextmanager
def _stopping_pods(master: Master, node: str, pods: Sequence[str]) -> Iterator[None]:
    """The new pods wait as long as the only node with their volumes is cordoned."""
    if not pods:
        yield
        return
    disruption = Disruption(master.deployment, master.remote, node, only=pods)
    disruption.evict()
    try:
        yield
    finally:
        master.remote.uncordon(node)
    disruption.wait()


def _save_group(
    remote: Remote, volumes: Sequence[LocalVolume], sizes_bytes: Mapping[str, int], folder: Path, manifest: Manifest
) -> list[str]:
    """Adds the volumes that pods use together to the backup. Returns the causes for those that cannot be read."""
    names = [volume.name for volume in volumes]
    causes = []
    try:
        snapshots = remote.take_volume_snapshots(names)
        for volume in volumes:
            try:
                is_consistent = _download(remote, volume.name, folder, from_snapshot=volume.name in snapshots)
            except Unreachable:
                raise
            except StepFailed as error:
                manifest.missing_volumes[volume.name] = volume.claim
                causes.append(f"the {volume} cannot be read: {error}")
                continue
            size_bytes = sizes_bytes[volume.name]
            manifest.volumes[volume.name] = SavedVolume(
                claim=volume.claim, size_bytes=size_bytes, is_consistent=is_consistent
            )
    finally:
        with suppress(StepFailed):  # the kubelet deletes them after a day
            remote.drop_volume_snapshots(names)
    return causes


def _download(remote: Remote, name: str, folder: Path, *, from_snapshot: bool) -> bool:
    """Returns true if all files are of one moment."""
    is_used = remote.is_volume_used(name)
    with archive.create_file(folder / archive.name_volume(name)) as output:
        has_changed = remote.download_volume(name, output, from_snapshot=from_snapshot)
    return from_snapshot or not (is_used or has_changed or remote.is_volume_used(name))


def upload_volumes(backup: Backup, uploads: Mapping[str, Machine]) -> dict[str, str]:
    """Unpacks the backup's volumes beside the present ones. Returns the error of each one that has failed, by its name."""
    failures = {}
    for name, machine in uploads.items():
        machine.remote.remember_state()
        file = backup.folder / archive.name_volume(name)
        try:
            machine.remote.upload_volume(name, file)
        except Unreachable:
            raise
        except StepFailed as error:
            cause = find_archive_problem(file) or f"tar has failed: {error}"
            failures[name] = f"the volume {name} of the claim {backup.manifest.volumes[name].claim}, because {cause}"
    return failures


def upload_shared_volumes(deployment: Deployment, backup: Backup, uploads: dict[str, Machine]) -> dict[str, str]:
    """Does the same for the shared volumes, and adds them to `uploads`. New machines do not reach their storage yet."""
    claims = {name: saved.claim for name, saved in backup.manifest.volumes.items() if is_shared(name)}
    try:
        own = dict.fromkeys(claims, find_reader(deployment)) if claims else {}
    except StepFailed as error:
        return {
            name: f"the volume {name}, because {error}. Then run `kfs cluster restore --claim {claim}`"
            for name, claim in claims.items()
        }
    uploads |= own
    return upload_volumes(backup, own)


def plan_restore(
    plan: RestoredVolumes, deployment: Deployment, saved_bytes: Mapping[str, int], objects: Objects
) -> dict[str, str]:
    """Fills the plan for the snapshot's objects, and returns its `nodes`."""
    volumes = list_local_volumes(objects["persistentvolumes"])
    names = [volume.name for volume in volumes]
    listed = {machine.name for machine in deployment.machines}
    measured = run_on_all(lambda machine: measure_room(machine, names), deployment.active if names else [])
    storages = {machine.name: storage for machine, storage in measured.items()}
    waiting = plan.locate(volumes, saved_bytes, listed, storages)
    needs = {volume: Space(size_bytes) for volume, size_bytes in waiting.items()}
    plan.add_placement(place(deployment, objects, needs, plan.taken_bytes))
    return plan.nodes
