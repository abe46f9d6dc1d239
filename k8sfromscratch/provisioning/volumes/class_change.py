"""`kfs cluster volume move --class`: moves the files of one claim between a node and the shared storage.

    copy ─► close the volume, evict its pods ─► send the last changes, compare ─► use the copy ─► replace the claim

The class of a claim cannot change, so the last step creates the claim again. Until then, the earlier volume is the valid
one, and the command can be repeated. Afterwards, it is kept like that of any deleted claim.
"""

import uuid
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.objects import Object, annotations_of, key_of, labels_of, spec_of
from k8sfromscratch.core.lifecycle.backups import format_time
from k8sfromscratch.core.lifecycle.volume_copies import RESTORE_FROM, is_ephemeral
from k8sfromscratch.core.volumes.provisioning import FINALIZER, build_name
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Procedure
from k8sfromscratch.provisioning.cluster.lock import hold_lock
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.remote import Remote
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.local_volumes import (
    BINDING_ANNOTATIONS,
    LocalVolume,
    build_place,
    list_claimed_volumes,
    qualify_claim,
)
from k8sfromscratch.provisioning.plan import Change
from k8sfromscratch.provisioning.preflight.observed_cluster import observe_cluster
from k8sfromscratch.provisioning.preflight.shared_storage import find_reader
from k8sfromscratch.provisioning.volumes.closing import closing, evict, list_scheduled_users, require_stoppable
from k8sfromscratch.provisioning.volumes.copies import complete_copy, copy_while_running
from k8sfromscratch.provisioning.volumes.requested import get_api, refuse


@dataclass(frozen=True)
class _Move:
    volume: LocalVolume
    persistent: Object
    claim: Object
    source: Remote
    target: Machine
    node: str
    """That of the new volume. It is empty for a shared one."""


def change_class(claim: str, class_name: str, node: str) -> Procedure:
    """`k8sfromscratch.tasks.move_volume` describes the arguments."""
    claim = qualify_claim(claim)

    def choose(deployment: Deployment) -> _Move | None:
        return deployment.remember(change_class, partial(_choose, deployment, claim, class_name, node))

    def plan(machine: Machine) -> Iterator[Change]:
        if move := choose(machine.deployment):
            detail = f"to the class {class_name}; its pods stop for the last changes"
            yield Change(move.target.name, "move", str(move.volume), detail)

    def run(deployment: Deployment) -> None:
        if move := choose(deployment):
            _move(deployment, move, class_name)
        else:
            deployment.report.notify(f"The volume of {claim} is in the storage of the class {class_name} already")

    return Procedure("Volumes | Move", run, plan, lambda machine: choose(machine.deployment))


def _choose(deployment: Deployment, key: str, class_name: str, node: str) -> _Move | None:
    hold_lock(deployment)
    cluster = observe_cluster(deployment)
    api = get_api(cluster)
    objects = api.list_volume_objects()
    volumes = {key_of(volume): volume for volume in objects["persistentvolumes"]}
    own = {volume.claim: volume for volume in list_claimed_volumes([*volumes.values()], with_shared=True)}
    claim = next((claim for claim in objects["persistentvolumeclaims"] if key_of(claim) == key), None)
    if claim is None or key not in own or is_ephemeral(claim):
        known = ", ".join(sorted(own)) or "no claim"
        raise refuse(f"{key} has no lasting volume of our classes. These have one: {known}", Code.INVALID_ARGUMENTS)
    volume = own[key]
    is_wanted_shared = class_name == volume_fields.SHARED_CLASS
    if is_wanted_shared and node:
        raise refuse("a shared volume is on no node: omit NODE", Code.INVALID_ARGUMENTS)
    if is_wanted_shared == (not volume.node):
        return None
    if objects["moving"] or RESTORE_FROM in annotations_of(volumes[volume.name]):
        raise refuse("a move or a restore is unfinished: run `kfs cluster apply`", Code.VOLUME_MOVE_INTERRUPTED)
    if volume_fields.is_multi_node(claim):
        raise refuse(f"several nodes may use {key}, which local-path cannot serve", Code.INVALID_ARGUMENTS)
    users = list_scheduled_users(api, [volume])
    require_stoppable(cluster, users)
    name = volume.node or node or next((spec_of(pod)["nodeName"] for pod in users), "")
    if not name:
        raise refuse(f"no pod uses {key}: name the NODE for its volume", Code.INVALID_ARGUMENTS)
    machine = next((machine for machine in deployment.active if machine.name == name), None)
    if machine is None:
        raise refuse(f"it does not reach {name}: start {name}", Code.MACHINES_MISSING)
    reader = find_reader(deployment)
    source, target = (machine, reader) if is_wanted_shared else (reader, machine)
    return _Move(volume, volumes[volume.name], claim, source.remote, target, "" if is_wanted_shared else name)


def _move(deployment: Deployment, move: _Move, class_name: str) -> None:
    cluster = observe_cluster(deployment)
    api = get_api(cluster)
    volume = move.volume
    # The same in a repeated command, which continues with the earlier copy.
    name = build_name(uuid.uuid5(uuid.UUID(move.claim["metadata"]["uid"]), move.node), is_shared=not move.node)
    claim, persistent = build_objects(move.claim, move.persistent, name, class_name, move.node)
    copy_while_running(volume, move.source, move.target, name)
    with closing(cluster, api, [volume]):
        complete_copy(volume, move.source, move.target, name)
        move.target.remote.use_uploaded_volume(name, f"before-{format_time(deployment.clock.now())}")
        try:
            api.replace_claim(move.claim["metadata"]["uid"], claim, persistent)
        except StepFailed as error:
            advice = (
                f"Repeat the command. If the claim is gone, create it: the volume {name} waits for it with all files"
            )
            raise StepFailed(f"{error}\n{advice}", code=Code.VOLUME_MOVE_INTERRUPTED) from error
    nodes = api.list_volume_objects()["nodes"]
    suitable = (
        [move.node] if move.node else [key_of(node) for node in nodes if volume_fields.SHARED_LABEL in labels_of(node)]
    )
    evict(api, [pod for pod in list_scheduled_users(api, [volume]) if spec_of(pod)["nodeName"] not in suitable])
    deployment.report.notify(
        f"The claim {volume.claim} now has the class {class_name}: set that in its manifest. Its earlier volume"
        f" {volume.name} is kept like that of a deleted claim"
    )


def build_objects(claim: Object, volume: Object, name: str, class_name: str, node: str) -> tuple[Object, Object]:
    """Returns the claim and the PersistentVolume that replace these. A shared one has no `node`."""
    annotations, place = build_place(name, node)
    reference = {key: spec_of(volume)["claimRef"][key] for key in ("namespace", "name")}
    spec = {field: spec_of(volume)[field] for field in ("capacity", "persistentVolumeReclaimPolicy")}
    spec |= {"accessModes": spec_of(claim)["accessModes"], "storageClassName": class_name, "claimRef": reference}
    finalizers = [FINALIZER] if spec["persistentVolumeReclaimPolicy"] == "Delete" else []
    metadata = {"name": name, "annotations": annotations, "finalizers": finalizers}
    new_volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec | place}
    kept = claim["metadata"].keys() & {"name", "namespace", "labels", "ownerReferences", "finalizers"}
    dropped = (*BINDING_ANNOTATIONS, volume_fields.CLASS)
    own = {key: value for key, value in annotations_of(claim).items() if not key.startswith(dropped)}
    new_claim = {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {key: claim["metadata"][key] for key in kept} | {"annotations": own},
        "spec": spec_of(claim) | {"storageClassName": class_name, "volumeName": name},
    }
    return new_claim, new_volume
