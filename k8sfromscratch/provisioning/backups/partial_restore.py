"""Restores a namespace or a claim, while the control plane and all other applications keep running.

The volumes come first, so that no pod starts with an empty one. Objects that exist stay as they are.
"""

from collections.abc import Collection
from pathlib import Path

from k8sfromscratch.api.objects import key_of
from k8sfromscratch.core.lifecycle.volume_copies import describe_age
from k8sfromscratch.provisioning.backups.claims import ClaimRefills, Refill
from k8sfromscratch.provisioning.backups.saved_parts import SavedClaim, SavedPart
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Procedure, run_on_all
from k8sfromscratch.provisioning.cluster.lock import hold_lock
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.volume_calls import Deleted
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.workloads import merge_records
from k8sfromscratch.provisioning.preflight.shared_storage import find_reader

NAMES_SHOWN = 8


def find_deleted(deployment: Deployment) -> list[tuple[Machine, Deleted]]:
    """Returns the deleted volumes of all machines that respond, and of the shared storage, the newest last."""
    found = run_on_all(lambda machine: machine.remote.list_deleted_volumes(), deployment.active)
    pairs = [(machine, volume) for machine, own in found.items() for volume in own]
    try:
        if deployment.shared_storage:
            reader = find_reader(deployment)
            pairs += [(reader, volume) for volume in reader.remote.list_deleted_volumes(are_shared=True)]
    except StepFailed as error:
        deployment.report.notify(f"Warning: the deleted shared volumes are unknown, because {error}")
    return sorted(pairs, key=lambda pair: pair[1].deleted_s)


def restore_part(file: Path, *, prefers_deleted: bool) -> Procedure:
    """`file` has a `SavedPart`. With `prefers_deleted`, a volume that its node still keeps returns with its last writes."""

    def run(deployment: Deployment) -> None:
        _restore(deployment, SavedPart.model_validate_json(file.read_bytes()), prefers_deleted)

    return Procedure("Restore | A part of the cluster", run, check=lambda machine: hold_lock(machine.deployment))


def _restore(deployment: Deployment, part: SavedPart, prefers_deleted: bool) -> None:
    deleted = (
        {volume.name: (machine, volume) for machine, volume in find_deleted(deployment)} if prefers_deleted else {}
    )
    wanted = [Refill(saved, deleted.get(key_of(saved.volume)), may_replace=not part.is_copy) for saved in part.claims]
    problems = part.problems + [_explain_absence(refill.saved) for refill in wanted if not _has_files(refill)]
    if problems and (part.objects is None or len(problems) > len(part.problems)):
        title = Code.BACKUP_INCOMPLETE.mark("the restore stops before any change:")
        raise StepFailed("\n  - ".join((title, *problems)))
    refills = ClaimRefills(deployment, wanted)
    refills.run(part.namespace, part.secret, part.placement)
    now_s = deployment.clock.now().timestamp()
    for refill in wanted:
        time_s = refill.saved.last.time_s if refill.saved.last else part.created.timestamp()
        source = "its deleted volume, with all writes" if refill.deleted else f"{describe_age(now_s - time_s)} ago"
        deployment.report.notify(f"The files of {refill.saved.target} are from {source}.")
    if part.objects is not None:
        result = refills.api.create_missing_objects(part.namespace, part.objects)
        problems += result["problems"]
        deployment.report.notify(f"New objects in the namespace {key_of(part.namespace)}: {len(result['created'])}.")
        if existing := result["existing"]:
            more = f" and {len(existing) - NAMES_SHOWN} more" if len(existing) > NAMES_SHOWN else ""
            deployment.report.notify(f"These exist, and stay as they are: {', '.join(existing[:NAMES_SHOWN])}{more}.")
    if problems:
        raise StepFailed("\n  - ".join((Code.RESTORE_INCOMPLETE.mark("all else is restored, but:"), *problems)))
    report_lost_nodes(deployment, refills.lost_nodes)
    if not refills.lost_nodes:
        deployment.disrupted = merge_records(deployment.disrupted, part.record)


def _has_files(refill: Refill) -> bool:
    return bool(refill.deleted or refill.saved.last or refill.saved.archive)


def _explain_absence(saved: SavedClaim) -> str:
    return f"the backup has no files of {saved.target}: choose another one with --at"


def report_lost_nodes(deployment: Deployment, names: Collection[str]) -> None:
    """Only the user knows that a machine is lost. If it is only cut off, its pods must not run twice."""
    for name in sorted(names):
        deployment.report.notify(
            f"The StatefulSets' pods of {name} start elsewhere when it returns, or after `kfs cluster apply --prune` with a"
            " file that does not list it."
        )
