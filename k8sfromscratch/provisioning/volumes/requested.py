"""`kfs cluster volume move`: moves the volume of one claim, with the other volumes of its pods."""

from collections.abc import Iterator
from functools import partial

from k8sfromscratch.api.objects import controller_of, key_of
from k8sfromscratch.machine_tool.nodes import is_ready
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Procedure
from k8sfromscratch.provisioning.cluster.lock import hold_lock
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.disruption.disruption import note_interruptions
from k8sfromscratch.provisioning.disruption.drain import refuse_returning_pods
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.local_volumes import (
    DIRECTORY,
    LocalVolume,
    group_volumes,
    list_claimed_volumes,
    list_users,
    qualify_claim,
)
from k8sfromscratch.provisioning.plan import Change
from k8sfromscratch.provisioning.preflight.observed_cluster import ObservedCluster, observe_cluster
from k8sfromscratch.provisioning.preflight.volume_placement import Objects, measure_needs, place
from k8sfromscratch.provisioning.volumes.hand_over import HandOver


def move_claim(claim: str, node: str) -> Procedure:
    """`k8sfromscratch.tasks.move_volume` describes the arguments."""
    claim = qualify_claim(claim)

    def choose(deployment: Deployment) -> dict[LocalVolume, str]:
        return deployment.remember(move_claim, partial(_choose, deployment, claim, node))

    def plan(machine: Machine) -> Iterator[Change]:
        for volume, target in choose(machine.deployment).items():
            yield Change(volume.node, "move", str(volume), f"to {target}; its pods stop for the last changes")

    def run(deployment: Deployment) -> None:
        if targets := choose(deployment):
            _move(observe_cluster(deployment), targets)
        else:
            deployment.report.notify(f"The volume of {claim} is on {node} already")

    return Procedure("Volumes | Move", run, plan, lambda machine: choose(machine.deployment))


def refuse(problem: str, code: Code) -> StepFailed:
    return StepFailed(f"the move stops before any change: {problem}", code=code)


def get_api(cluster: ObservedCluster) -> MasterRemote:
    if (api := cluster.find_apiserver()) is None:
        raise refuse("no apiserver responds: run `kfs cluster check`", Code.NO_APISERVER)
    return api


def _choose(deployment: Deployment, claim: str, node: str) -> dict[LocalVolume, str]:
    """Returns the target of each volume that moves."""
    hold_lock(deployment)
    cluster = observe_cluster(deployment)
    objects = get_api(cluster).list_placement_objects()
    if cluster.unfinished_moves:
        raise refuse("an earlier move is unfinished: run `kfs cluster apply`", Code.VOLUME_MOVE_INTERRUPTED)
    volumes = _find_group(objects, claim)
    source = volumes[0].node
    if source == node:
        return {}
    _require_machines(cluster, objects, source, node)
    users = list_users(volumes, objects["pods"])
    if bare := [key_of(pod) for pod in users if not controller_of(pod)]:
        raise refuse(f"no controller would start the pods {', '.join(bare)} again: delete them", Code.UNMANAGED_PODS)
    refuse_returning_pods(users)
    needs = measure_needs(cluster.responding[source], volumes)
    if missing := [volume for volume in volumes if volume not in needs]:
        raise refuse(f"{source} has no files of the {missing[0]}: run `kfs cluster check`", Code.VOLUME_AT_RISK)
    candidates = [node] if node else _list_ready(objects) - {source}
    placement = place(deployment, objects, needs, {}, candidates)
    for volume, reason in placement.obstacles.items():
        raise refuse(
            f"the {volume} cannot move, because {reason}: make room on another node, or add one",
            Code.VOLUME_HAS_NO_NODE,
        )
    note_interruptions(deployment, source, "the move", [key_of(pod) for pod in users])
    return placement.targets


def _find_group(objects: Objects, claim: str) -> list[LocalVolume]:
    local = list_claimed_volumes(objects["persistentvolumes"])
    for group in group_volumes(local, objects["pods"]):
        if any(volume.claim == claim for volume in group):
            return group
    known = ", ".join(sorted(volume.claim for volume in local)) or "no claim"
    raise refuse(
        f"{claim} is no claim with a volume of the class local-path. These have one: {known}", Code.INVALID_ARGUMENTS
    )


def _require_machines(cluster: ObservedCluster, objects: Objects, source: str, node: str) -> None:
    if node and all(machine.name != node for machine in cluster.deployment.machines):
        raise refuse(f"the cluster has no machine {node}", Code.UNKNOWN_MACHINE)
    if down := [name for name in (source, node) if name and name not in cluster.responding]:
        raise refuse(f"it does not reach {down[0]}: start {down[0]}", Code.MACHINES_MISSING)
    if node and node not in _list_ready(objects):
        raise refuse(f"the node {node} is not ready: run `kfs cluster check`", Code.MACHINES_MISSING)


def _list_ready(objects: Objects) -> set[str]:
    return {key_of(node) for node in objects["nodes"] if is_ready(node)}


def _move(cluster: ObservedCluster, targets: dict[LocalVolume, str]) -> None:
    volume, name = next(iter(targets.items()))
    target = next(machine for machine in cluster.deployment.machines if machine.name == name)
    HandOver(cluster, get_api(cluster), volume.node, target).move([*targets])
    cluster.deployment.report.notify(
        f"{volume.node} keeps the earlier files in {DIRECTORY}/.before-*. Delete them to free their space"
    )
