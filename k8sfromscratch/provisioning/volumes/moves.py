"""Moves the local volumes of machines that leave the cluster to those that stay, through the control host.

    drain ─► stop the kubelet ─► copy ─► compare the hashes ─► replace the PersistentVolume ─► use the copy

A PersistentVolume is replaced only directly after the comparison. An interrupted move therefore begins with the drain
again, because pods may have written to the source since.

No step deletes the source. It moves into a hidden folder, so that no restore takes it for the present data.
Its node leaves only when the API shows no volume on it (`provisioning.members.decisions.departures`).
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress

from k8sfromscratch.api.objects import Object, annotations_of, key_of
from k8sfromscratch.api.volume_fields import LOCAL_NODE
from k8sfromscratch.component_base.temporary_folder import temporary_folder
from k8sfromscratch.core.lifecycle.backups import format_time
from k8sfromscratch.provisioning.backups.opening import converting_errors
from k8sfromscratch.provisioning.check.decisions.machines import advise_on_lost
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Procedure
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.connections.remote import Remote
from k8sfromscratch.provisioning.drain import drain, require_unused
from k8sfromscratch.provisioning.errors import ProvisioningError, StepFailed
from k8sfromscratch.provisioning.keys.key_copies import record_moved_volume
from k8sfromscratch.provisioning.plan import AFTER_CONFIRMATION, Change
from k8sfromscratch.provisioning.preflight.observed_cluster import ObservedCluster, observe_cluster
from k8sfromscratch.provisioning.volumes.decisions.local_volumes import (
    DIRECTORY,
    InterruptedMove,
    LocalVolume,
    MoveFiles,
    Recovery,
    build_moved,
    check_loss,
    describe_move,
    list_local_volumes,
    list_users,
    plan_recovery,
)

Targets = Mapping[LocalVolume, Machine]
Sources = Mapping[str, Remote]
"""By the name of the node."""


def _plan(machine: Machine) -> Iterator[Change]:
    cluster = observe_cluster(machine.deployment)
    for name, moved in cluster.unfinished_moves.items():
        target = annotations_of(moved)[LOCAL_NODE]
        yield Change(target, "move", f"volume {name}", "an interrupted deployment has copied it")
    for volume, target in cluster.moves.targets.items():
        if cluster.topology.may_prune:
            yield Change(volume.node, "move", str(volume), f"to {target}; its pods stop meanwhile")
        elif machine.deployment.is_dry:
            yield Change(volume.node, "move", str(volume), f"to {target}; {AFTER_CONFIRMATION}")


def _move_all(deployment: Deployment) -> None:
    cluster = observe_cluster(deployment)
    api = deployment.leading_master.remote
    if cluster.unfinished_moves:
        _continue_moves(cluster, api)
    if cluster.topology.may_prune and cluster.moves.targets:
        _begin_moves(cluster, api)


def _begin_moves(cluster: ObservedCluster, api: MasterRemote) -> None:
    machines = {machine.name: machine for machine in cluster.deployment.machines}
    remaining = list_local_volumes(api.list_volume_objects()["persistentvolumes"])
    targets = {volume: machines[name] for volume, name in cluster.moves.targets.items() if volume in remaining}
    if not targets:
        return
    if failed := [target.name for target in targets.values() if not target.is_active]:
        raise StepFailed(
            f"no volume moves, because the deployment has failed on {failed[0]}", code=Code.MACHINES_MISSING
        )
    sources = {volume.node: cluster.leaving[volume.node] for volume in targets}
    drain(api, *sources)
    with _serving_after_failure(api, sources):
        # Ephemeral volumes end with their pods.
        remaining = list_local_volumes(api.list_volume_objects()["persistentvolumes"])
        targets = {volume: target for volume, target in targets.items() if volume in remaining}
        _update_copies(targets, sources)
    objects = {key_of(found): found for found in api.list_volume_objects()["persistentvolumes"]}
    moved = {
        volume: build_moved(objects[volume.name], target.name)
        for volume, target in targets.items()
        if volume.name in objects
    }
    if moved:
        api.begin_volume_moves([*moved.values()])
    for volume, new_object in moved.items():
        _complete(api, new_object, targets[volume])
        cluster.deployment.report.notify(f"The {volume} has moved from {volume.node} to {targets[volume].name}")


def _continue_moves(cluster: ObservedCluster, api: MasterRemote) -> None:
    deployment = cluster.deployment
    machines = {machine.name: machine for machine in deployment.machines}
    volumes = api.list_volume_objects()["persistentvolumes"]
    possible = []
    lost = []
    for moved in cluster.unfinished_moves.values():
        move = describe_move(moved, volumes)
        if move.target in machines and machines[move.target].is_active:
            possible.append(move)
        elif move.target not in {*machines, *cluster.leaving} and cluster.topology.may_prune:
            lost.append(move)
        else:
            raise StepFailed(
                f"the volume {move.source.name} is on its way to {move.target}, so no machine leaves: list and"
                f" {advise_on_lost(move.target, is_master=False)}",
                code=Code.VOLUME_MOVE_INTERRUPTED,
            )
    _finish(cluster, api, [(move, machines[move.target]) for move in possible])
    if lost:  # the preflight has planned with other places
        results = [_cancel(cluster, api, move) for move in lost]
        raise StepFailed(
            "\n".join((*results, "No machine has left: run `kfs cluster apply --prune`")),
            code=Code.VOLUME_MOVE_CANCELED,
        )


def _finish(cluster: ObservedCluster, api: MasterRemote, moves: Sequence[tuple[InterruptedMove, Machine]]) -> None:
    """Completes interrupted moves. First updates each copy that pods cannot use yet."""
    recoveries = {move.source: _plan_recovery(cluster, move, target) for move, target in moves}
    targets = {move.source: target for move, target in moves if recoveries[move.source].needs_update}
    remotes = _list_remotes(cluster)
    sources = {volume.node: remotes[volume.node] for volume in targets}
    # The nodes that stay keep their other pods.
    staying = {
        node: source
        for node, source in sources.items()
        if node not in cluster.leaving or not cluster.topology.may_prune
    }
    if leaving := [node for node in sources if node not in staying]:
        drain(api, *leaving)
    if staying:
        users = list_users([*targets], api.list_volume_objects()["pods"])
        drain(api, *staying, only=[key_of(pod) for pod in users])
    with _serving_after_failure(api, sources):
        _update_copies(targets, sources)
    for move, target in moves:
        _complete(api, move.moved, target, has_files=recoveries[move.source].has_files)
    for node, source in staying.items():
        _serve_again(api, node, source)


def _plan_recovery(cluster: ObservedCluster, move: InterruptedMove, target: Machine) -> Recovery:
    """Looks for the volume's files, and reports a loss. Raises StepFailed unless the user has agreed to it."""
    name = move.source.name
    files = MoveFiles(
        on_source=_has_source(cluster, move.source),
        on_target=bool(target.remote.list_volumes([name])),
        uploaded=target.remote.has_uploaded_volume(name),
    )
    recovery = plan_recovery(move, files)
    if recovery.loss:
        listed = {machine.name for machine in cluster.deployment.machines}
        if problem := check_loss(move, recovery.loss, listed, may_discard=cluster.topology.may_discard_volumes):
            raise StepFailed(problem)
        cluster.deployment.report.notify(f"Warning: {recovery.loss}")
    return recovery


def _list_remotes(cluster: ObservedCluster) -> Sources:
    """Returns the machines that respond, also those that have left the file."""
    return cluster.leaving | {machine.name: machine.remote for machine in cluster.deployment.active}


def _has_source(cluster: ObservedCluster, volume: LocalVolume) -> bool:
    """Returns whether the volume's node responds and has the files. No other machine is asked."""
    remote = _list_remotes(cluster).get(volume.node)
    return remote is not None and bool(remote.list_volumes([volume.name]))


def _cancel(cluster: ObservedCluster, api: MasterRemote, move: InterruptedMove) -> str:
    """Ends a move to a lost machine. The volume returns to its source if that still has it. Returns the result."""
    name = move.source.name
    node = move.source.node
    if _has_source(cluster, move.source):
        present = {key_of(volume): volume for volume in api.list_volume_objects()["persistentvolumes"]}
        api.rebind_volume(build_moved(present.get(name, move.moved), node), node)
        record_moved_volume(cluster.deployment, name, node)
        result = f"the volume {name} is on {node} again, because {move.target} was lost during its move"
    else:
        if move.bound_to is None:
            api.rebind_volume(move.moved, move.target)
        result = f"{move.target} was lost during the move of the volume {name}. Its source has a copy in {DIRECTORY}"
    api.end_volume_move(name)
    return result


@contextmanager
def _serving_after_failure(api: MasterRemote, sources: Sources) -> Iterator[None]:
    try:
        yield
    except ProvisioningError as error:
        for node, source in sources.items():
            with suppress(StepFailed):
                _serve_again(api, node, source)
        raise StepFailed(
            f"{error}\nNo volume has moved, and no machine has left. Repair this and deploy again"
        ) from error


def _serve_again(api: MasterRemote, node: str, source: Remote) -> None:
    source.restart_service("kubelet")
    api.uncordon(node)


def _update_copies(targets: Targets, sources: Sources) -> None:
    """Makes each copy equal to its source. The last step compares all of them, because a copy can take hours."""
    for source in sources.values():
        source.stop_services(["kubelet"])  # no pod can start and write from now on
    outdated = _list_outdated(targets, sources)
    for volume in outdated:
        try:
            _copy(volume.name, sources[volume.node], targets[volume].remote)
        except StepFailed as error:
            raise StepFailed(f"the {volume} cannot be copied: {error}", code=Code.VOLUME_COPY_FAILED) from error
    if outdated and (differing := _list_outdated(targets, sources)):
        raise StepFailed(
            f"the copy of the {differing[0]} on {targets[differing[0]].name} differs from it: stop the program that"
            " writes to it, or use a file system with ACLs and extended attributes",
            code=Code.VOLUME_COPY_FAILED,
        )


def _list_outdated(targets: Targets, sources: Sources) -> list[LocalVolume]:
    """Returns the volumes whose copy is missing or differs. Raises StepFailed if a pod could still change one."""
    outdated = []
    for volume, target in targets.items():
        source = sources[volume.node]
        if not _has_equal_copy(volume.name, source, target.remote):
            outdated.append(volume)
        require_unused(source, [volume])
    return outdated


def _has_equal_copy(name: str, source: Remote, target: Remote) -> bool:
    if not target.has_uploaded_volume(name):
        return False
    return target.hash_volume(name, is_uploaded=True) == source.hash_volume(name, is_uploaded=False)


def _copy(name: str, source: Remote, target: Remote) -> None:
    with converting_errors(), temporary_folder() as folder:
        with (folder / "volume").open("wb") as output:
            source.download_volume(name, output)
        target.upload_volume(name, folder / "volume")


def _complete(api: MasterRemote, volume: Object, target: Machine, *, has_files: bool = True) -> None:
    """The copy gets its name last, because the provisioner deletes an empty directory that belongs to another node."""
    api.rebind_volume(volume, target.name)
    deployment = target.deployment
    aside = f"before-{format_time(target.deployment.clock.now())}"
    record_moved_volume(deployment, key_of(volume), target.name)
    if has_files:
        target.remote.use_uploaded_volume(key_of(volume), aside)
    # After an interruption, the source may be in the file again.
    for other in (
        *observe_cluster(deployment).leaving.values(),
        *(machine.remote for machine in deployment.active if machine is not target),
    ):
        other.set_volume_aside(key_of(volume), aside)
    api.end_volume_move(key_of(volume))


move_volumes = Procedure("Members | Volumes of machines that leave", _move_all, _plan, needs_changes=True)
"""It precedes the removal of machines."""
