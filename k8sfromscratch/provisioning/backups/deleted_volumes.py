"""`kfs cluster volume deleted`, `recover` and `erase`. A node keeps a deleted volume as `volume_store.deleted` describes."""

import json
from collections.abc import Sequence
from pathlib import Path

from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.api.volume_fields import LOCAL_NODE
from k8sfromscratch.provisioning.backups.claims import ClaimRefills, Refill
from k8sfromscratch.provisioning.backups.decisions.parts import build_namespace
from k8sfromscratch.provisioning.backups.partial_restore import find_deleted, report_lost_nodes
from k8sfromscratch.provisioning.backups.saved_parts import SavedClaim
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Procedure
from k8sfromscratch.provisioning.cluster.lock import hold_lock
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.volume_calls import Deleted
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.local_volumes import qualify_claim
from k8sfromscratch.volume_store.shared import is_shared

UNKNOWN: Object = {
    "capacity": {"storage": "1Gi"},
    "accessModes": ["ReadWriteOnce"],
    "storageClassName": "local-path",
    "persistentVolumeReclaimPolicy": "Delete",
}
"""The spec of a volume whose link was deleted by hand. Its image keeps its own limit."""


def list_deleted_volumes(file: Path) -> Procedure:
    """Writes them to the file as JSON, the newest last."""

    def run(deployment: Deployment) -> None:
        rows = [
            {
                "claim": volume.claim,
                "volume": volume.name,
                "node": _name_place(machine, volume),
                "deleted_s": volume.deleted_s,
            }
            | {"size": spec_of(volume.volume).get("capacity", {}).get("storage", "")}
            for machine, volume in find_deleted(deployment)
        ]
        missed = [machine.name for machine in deployment.machines if not machine.is_active]
        file.write_text(json.dumps({"volumes": rows, "not_reached": missed}))

    return Procedure("Volumes | List the deleted ones", run)


def _name_place(machine: Machine, volume: Deleted) -> str:
    return "(shared)" if is_shared(volume.name) else machine.name


def _select(deployment: Deployment, name: str) -> Sequence[tuple[Machine, Deleted]]:
    """`name` is that of a volume or of its claim. Returns the newest last."""
    matching = [
        pair for pair in find_deleted(deployment) if name == pair[1].name or qualify_claim(name) == pair[1].claim
    ]
    if not matching:
        raise StepFailed(
            f"no reachable node has a deleted volume {name}: see `kfs cluster volume deleted`, or restore a backup with"
            " `kfs cluster restore --claim`",
            code=Code.VOLUME_NOT_FOUND,
        )
    return matching


def recover_volume(name: str, claim: str) -> Procedure:
    """`k8sfromscratch.tasks.recover_volume` describes the arguments."""

    def run(deployment: Deployment) -> None:
        machine, found = _select(deployment, name)[-1]
        if not (claim or found.claim):
            raise StepFailed(f"the claim of {name} is unknown: name one with --as", code=Code.INVALID_ARGUMENTS)
        target = qualify_claim(claim or found.claim)
        volume = {"metadata": {"annotations": {LOCAL_NODE: machine.name}}, "spec": UNKNOWN | spec_of(found.volume)}
        saved = SavedClaim(target=target, claim=None, volume=volume)
        refills = ClaimRefills(deployment, [Refill(saved, (machine, found), may_replace=target == found.claim)])
        refills.run(build_namespace(target.partition("/")[0]), "", {})
        report_lost_nodes(deployment, refills.lost_nodes)

    return Procedure("Volumes | Recover", run, check=lambda machine: hold_lock(machine.deployment))


def erase_volume(name: str) -> Procedure:
    def run(deployment: Deployment) -> None:
        (machine, found), *others = _select(deployment, name)
        if others:
            names = ", ".join(volume.name for _, volume in ((machine, found), *others))
            if any(volume.name != found.name for _, volume in others):
                raise StepFailed(f"{name} had several volumes: name one of {names}", code=Code.INVALID_ARGUMENTS)
        for holder, volume in ((machine, found), *others):
            holder.remote.erase_deleted_volume(volume.entry)
            deployment.report.notify(
                f"Erased the volume {volume.name} on {_name_place(holder, volume)}. Its backups expire as usual."
            )

    return Procedure("Volumes | Erase", run, check=lambda machine: hold_lock(machine.deployment))
