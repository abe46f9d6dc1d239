"""Moves the local volumes of machines that leave the cluster to those that stay, and continues interrupted moves.

`hand_over` has the steps of one move. A node leaves only when the API shows no volume on it
(`model.decisions.departures`).

GNU tar copies the files through the directory `TMPDIR` of the control host, with owners, modes, links, extended
attributes and sparse files. If the source is lost after an interruption, using the earlier copy needs
`--discard-volumes`.
"""

from collections.abc import Iterator, Sequence

from k8sfromscratch.api.objects import Object, annotations_of, key_of
from k8sfromscratch.api.volume_fields import LOCAL_NODE
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Procedure
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.keys.key_copies import record_moved_volume
from k8sfromscratch.provisioning.model.decisions.findings import advise_on_lost
from k8sfromscratch.provisioning.model.decisions.local_volumes import (
    DIRECTORY,
    InterruptedMove,
    LocalVolume,
    MoveFiles,
    Recovery,
    build_moved,
    check_loss,
    describe_move,
    group_volumes,
    plan_recovery,
)
from k8sfromscratch.provisioning.plan import AFTER_CONFIRMATION, Change
from k8sfromscratch.provisioning.preflight.observed_cluster import ObservedCluster, observe_cluster
from k8sfromscratch.provisioning.preflight.volume_placement import plan_moves
from k8sfromscratch.provisioning.volumes.hand_over import HandOver


def _plan(machine: Machine) -> Iterator[Change]:
    cluster = observe_cluster(machine.deployment)
    for name, moved in cluster.unfinished_moves.items():
        target = annotations_of(moved)[LOCAL_NODE]
        yield Change(target, "move", f"volume {name}", "an interrupted deployment has copied it")
    for volume, target in cluster.moves.targets.items():
        if cluster.topology.may_prune:
            yield Change(volume.node, "move", str(volume), f"to {target}; its pods stop for the last changes")
        elif machine.deployment.is_dry:
            yield Change(volume.node, "move", str(volume), f"to {target}; {AFTER_CONFIRMATION}")


def _move_all(deployment: Deployment) -> None:
    cluster = observe_cluster(deployment)
    api = deployment.leading_master.remote
    if cluster.unfinished_moves:
        _continue_moves(cluster, api)
    if cluster.topology.may_prune and cluster.moves.targets:
        _begin_moves(cluster, api)


def _list_closed(cluster: ObservedCluster) -> list[str]:
    return [*cluster.leaving] if cluster.topology.may_prune else []


def _begin_moves(cluster: ObservedCluster, api: MasterRemote) -> None:
    """Chooses the targets again, because the nodes have changed since the preflight."""
    deployment = cluster.deployment
    machines = {machine.name: machine for machine in deployment.machines}
    if failed := [name for name in cluster.moves.targets.values() if not machines[name].is_active]:
        raise StepFailed(
            f"no volume moves, because the deployment has failed on {failed[0]}", code=Code.MACHINES_MISSING
        )
    objects = api.list_placement_objects()
    placement = plan_moves(deployment, objects, cluster.leaving)
    for volume, reason in placement.obstacles.items():
        if volume in cluster.moves.targets:
            raise StepFailed(
                f"no volume has moved, and no machine has left. The {volume} cannot move, because {reason}: make"
                " room on another node, and repeat the command",
                code=Code.VOLUME_HAS_NO_NODE,
            )
    for volumes in group_volumes([*placement.targets], objects["pods"]):
        target = machines[placement.targets[volumes[0]]]
        HandOver(cluster, api, volumes[0].node, target, _list_closed(cluster)).move(volumes)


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
    """Completes interrupted moves. A copy that pods cannot use yet is updated first."""
    recoveries = {move.source: _plan_recovery(cluster, move, target) for move, target in moves}
    outdated: dict[tuple[str, Machine], dict[LocalVolume, Object]] = {}
    for move, target in moves:
        if recoveries[move.source].needs_update:
            outdated.setdefault((move.source.node, target), {})[move.source] = move.moved
        else:
            hand_over = HandOver(cluster, api, move.source.node, target, _list_closed(cluster))
            hand_over.switch([move.moved], has_files=recoveries[move.source].has_files)
    for (node, target), moved in outdated.items():
        HandOver(cluster, api, node, target, _list_closed(cluster)).resume(moved)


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


def _has_source(cluster: ObservedCluster, volume: LocalVolume) -> bool:
    """Returns whether the volume's node responds and has the files. No other machine is asked."""
    remote = cluster.responding.get(volume.node)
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


move_volumes = Procedure("Members | Volumes of machines that leave", _move_all, _plan, needs_changes=True)
"""It precedes the removal of machines."""
