"""Saves the files of local volumes in a backup, and restores them. All functions raise StepFailed and OSError."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

from k8sfromscratch.api.objects import controller_of, key_of
from k8sfromscratch.components.backup import archive
from k8sfromscratch.components.backup.archive import SavedVolume
from k8sfromscratch.core.lifecycle.local_volumes import LocalVolume, list_local_volumes, list_users
from k8sfromscratch.core.lifecycle.restored_volumes import RestoredVolumes
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, run_on_all
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.procedures.drain import drain
from k8sfromscratch.provisioning.procedures.preflight.volume_placement import Objects, place
from k8sfromscratch.provisioning.procedures.volumes.moves import require_unused


def save_volumes(master: Machine, objects: Objects, folder: Path, *, stops_pods: bool) -> dict[str, SavedVolume]:
    """Writes an archive of each local volume among the `objects` into the backup's folder, one node after the other."""
    deployment, volumes = master.deployment, list_local_volumes(objects["persistentvolumes"])
    machines = {each.name: each for each in deployment.machines}
    for volume in [each for each in volumes if each.node not in machines]:
        if volume.node in map(key_of, objects["nodes"]):
            raise StepFailed(f"the backup would lack the {volume}: list {volume.node} in the file, or omit --volumes")
        deployment.report.notify(f"The backup lacks the {volume}, because {volume.node} has left the cluster")
        volumes.remove(volume)
    if others := {*map(key_of, objects["persistentvolumes"])} - {each.name for each in volumes}:
        deployment.report.notify(f"The backup does not contain the files of {', '.join(sorted(others))}")
    if down := sorted({each.node for each in volumes if not machines[each.node].is_active}):
        raise StepFailed(
            f"the backup would lack the volumes of {', '.join(down)}: start {', '.join(down)}, or omit --volumes"
        )
    if bare := [key_of(pod) for pod in list_users(volumes, objects["pods"]) if stops_pods and not controller_of(pod)]:
        raise StepFailed(
            f"no controller would start the pods {', '.join(bare)} again: delete them, or omit --stop-pods"
        )
    saved: dict[str, SavedVolume] = {}
    for node in sorted({each.node for each in volumes}):
        own = [each for each in volumes if each.node == node]
        with _stopping_pods(master, node, [*map(key_of, list_users(own, objects["pods"]))] if stops_pods else []):
            saved |= _save(machines[node], own, folder, must_be_unused=stops_pods)
    if used := [each.claim for each in saved.values() if not each.is_consistent]:
        deployment.report.notify(
            f"Pods have used the volumes of {', '.join(used)} during the backup, so their files are from different moments."
            " A database may not start with them: use --stop-pods"
        )
    return saved


@contextmanager
def _stopping_pods(master: Machine, node: str, pods: Sequence[str]) -> Iterator[None]:
    """The new pods wait as long as the only node with their volumes is cordoned."""
    try:
        if pods:
            drain(master.remote, node, only=pods)
        yield
    finally:
        if pods:
            master.remote.uncordon(node)


def _save(
    machine: Machine, volumes: Sequence[LocalVolume], folder: Path, *, must_be_unused: bool
) -> dict[str, SavedVolume]:
    remote, saved = machine.remote, {}
    sizes_bytes = remote.measure_volumes([each.name for each in volumes]).sizes_bytes
    require_unused(remote, volumes if must_be_unused else [])
    for volume in volumes:
        if volume.name not in sizes_bytes:
            machine.deployment.report.notify(f"The backup lacks the {volume}, which has no files on {volume.node}")
            continue
        is_used = remote.is_volume_used(volume.name)
        with archive.create_file(folder / archive.name_volume(volume.name)) as output:
            is_used |= remote.download_volume(volume.name, output) or remote.is_volume_used(volume.name)
        saved[volume.name] = SavedVolume(
            claim=volume.claim, size_bytes=sizes_bytes[volume.name], is_consistent=not is_used
        )
    return saved


def plan_restore(
    plan: RestoredVolumes, deployment: Deployment, saved: Mapping[str, SavedVolume], objects: Objects
) -> dict[str, str]:
    """Fills the plan for the snapshot's objects, and returns its `nodes`."""
    volumes = list_local_volumes(objects["persistentvolumes"])
    names, listed = [each.name for each in volumes], {each.name for each in deployment.machines}
    measured = run_on_all(lambda each: each.remote.measure_volumes(names), deployment.active if names else [])
    storages = {each.name: storage for each, storage in measured.items()}
    waiting = plan.locate(volumes, {name: each.size_bytes for name, each in saved.items()}, listed, storages)
    plan.add_placement(place(deployment, objects, waiting, plan.taken_bytes))
    return plan.nodes
