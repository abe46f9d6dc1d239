"""Moves the local volumes of machines that leave the cluster to those that stay, through the control host.

    drain ─► stop the kubelet ─► copy ─► compare the hashes ─► replace the PersistentVolume ─► use the copy

No step deletes the source. It moves into a hidden folder, so that no restore takes it for the present data.
Its node leaves only when the API shows no volume on it (`core.lifecycle.departures`).
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress

from k8sfromscratch.api.objects import Object, annotations_of, key_of
from k8sfromscratch.api.volume_fields import LOCAL_NODE
from k8sfromscratch.component_base.temporary_folder import temporary_folder
from k8sfromscratch.core.diagnosis.machines import advise_on_lost
from k8sfromscratch.core.lifecycle.backups import format_time
from k8sfromscratch.core.lifecycle.local_volumes import DIRECTORY, LocalVolume, build_moved, list_local_volumes
from k8sfromscratch.provisioning.backup.opening import explaining
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Procedure
from k8sfromscratch.provisioning.connections.remote import Remote
from k8sfromscratch.provisioning.errors import LabError, StepFailed
from k8sfromscratch.provisioning.plan import AFTER_CONFIRMATION, Change
from k8sfromscratch.provisioning.procedures.drain import drain
from k8sfromscratch.provisioning.procedures.preflight.survey import Survey, get_survey


def _plan(machine: Machine) -> Iterator[Change]:
    survey = get_survey(machine.deployment)
    for name, volume in survey.unfinished_moves.items():
        yield Change(
            annotations_of(volume)[LOCAL_NODE], "move", f"volume {name}", "an interrupted deployment has copied it"
        )
    for each, target in survey.moves.targets.items():
        if survey.topology.may_prune:
            yield Change(each.node, "move", str(each), f"to {target}; its pods stop meanwhile")
        elif machine.deployment.is_dry:
            yield Change(each.node, "move", str(each), f"to {target}; {AFTER_CONFIRMATION}")


def _move_all(deployment: Deployment) -> None:
    survey = get_survey(deployment)
    api, machines = deployment.leading_master.remote, {each.name: each for each in deployment.machines}
    lost = {}
    for name, volume in survey.unfinished_moves.items():
        node = annotations_of(volume)[LOCAL_NODE]
        if node in machines and machines[node].is_active:
            _complete(api, volume, machines[node])
        elif node not in {*machines, *survey.leaving} and survey.topology.may_prune and not deployment.is_limited:
            lost[name] = volume
        else:
            raise StepFailed(
                f"the volume {name} is on its way to {node}, so no machine leaves: list and"
                f" {advise_on_lost(node, is_master=False)}"
            )
    if lost:  # the preflight has planned with other places
        raise StepFailed(
            "\n".join((*_cancel(survey, api, lost), "No machine has left: run `kfs cluster apply --prune`"))
        )
    moves = {each: machines[name] for each, name in survey.moves.targets.items() if survey.topology.may_prune}
    sources = {each.node: survey.leaving[each.node] for each in moves}
    if not moves:
        return
    if failed := [target.name for target in moves.values() if not target.is_active]:
        raise StepFailed(f"no volume moves, because the deployment has failed on {failed[0]}")
    drain(api, *sources)
    try:
        remaining = list_local_volumes(api.list_volume_objects()["persistentvolumes"])
        moves = {
            each: target for each, target in moves.items() if each in remaining
        }  # ephemeral ones end with their pods
        _copy_all(moves, sources)
    except LabError as error:
        for name, source in sources.items():
            with suppress(StepFailed):
                source.restart_service("kubelet")
                api.uncordon(name)
        raise StepFailed(
            f"{error}\nNo volume has moved, and no machine has left. Repair this and deploy again"
        ) from error
    objects = {key_of(each): each for each in api.list_volume_objects()["persistentvolumes"]}
    moved = {each: build_moved(objects[each.name], moves[each].name) for each in moves if each.name in objects}
    if moved:
        api.begin_volume_moves([*moved.values()])
    for each, volume in moved.items():
        _complete(api, volume, moves[each])
        deployment.report.notify(f"The {each} has moved from {each.node} to {moves[each].name}")


def _cancel(survey: Survey, api: Remote, volumes: Mapping[str, Object]) -> list[str]:
    """Ends the moves to lost machines. A volume returns to its source if that still has it. Returns the results."""
    remotes = survey.leaving | {each.name: each.remote for each in survey.deployment.active}
    sources = {
        name: node for node, remote in remotes.items() for name in remote.measure_volumes([*volumes]).sizes_bytes
    }
    live, results = {key_of(each): each for each in api.list_volume_objects()["persistentvolumes"]}, []
    for name, volume in volumes.items():
        target = annotations_of(volume)[LOCAL_NODE]
        if name in sources:
            api.rebind_volume(build_moved(live.get(name, volume), sources[name]), sources[name])
            results.append(f"the volume {name} is on {sources[name]} again, because {target} was lost during its move")
        else:
            if name not in live:
                api.rebind_volume(volume, target)
            results.append(
                f"{target} was lost during the move of the volume {name}. Its source has a copy in {DIRECTORY}"
            )
        api.end_volume_move(name)
    return results


def require_unused(remote: Remote, volumes: Sequence[LocalVolume]) -> None:
    for volume in volumes:
        if remote.is_volume_used(volume.name):
            raise StepFailed(
                f"a pod still uses the {volume} after its eviction from {volume.node}. It may belong to a DaemonSet, or"
                " tolerate a cordon, or its kubelet does not run: stop this workload"
            )


def _copy_all(moves: Mapping[LocalVolume, Machine], sources: Mapping[str, Remote]) -> None:
    for source in sources.values():
        source.stop_services(["kubelet"])  # no pod can start and write from now on
    for volume, target in moves.items():
        source = sources[volume.node]
        require_unused(source, [volume])
        with explaining(), temporary_folder() as folder:
            with (folder / "volume").open("wb") as output:
                source.download_volume(volume.name, output)
            target.remote.upload_volume(volume.name, folder / "volume")
        if source.hash_volume(volume.name, is_uploaded=False) != target.remote.hash_volume(
            volume.name, is_uploaded=True
        ):
            raise StepFailed(
                f"the copy of the {volume} on {target.name} differs from it: stop the program that writes to it, or use"
                " a file system with ACLs and extended attributes"
            )


def _complete(api: Remote, volume: Object, target: Machine) -> None:
    """The copy gets its name last, because the provisioner deletes an empty directory that belongs to another node."""
    api.rebind_volume(volume, target.name)
    deployment, aside = target.deployment, f"before-{format_time(target.deployment.clock.now())}"
    target.remote.use_uploaded_volume(key_of(volume), aside)
    # After an interruption, the source may be in the file again.
    for other in (
        *get_survey(deployment).leaving.values(),
        *(each.remote for each in deployment.active if each is not target),
    ):
        other.set_volume_aside(key_of(volume), aside)
    api.end_volume_move(key_of(volume))


move_volumes = Procedure("Members | Volumes of machines that leave", _move_all, _plan, needs_changes=True)
"""It precedes the removal of machines."""
