"""Judges whether the data of each bound claim would survive the loss of its machine."""

from collections.abc import Collection, Iterator, Mapping, Sequence

from k8sfromscratch.api.objects import Object, annotations_of, key_of, spec_of
from k8sfromscratch.api.volume_fields import MOVED_FROM
from k8sfromscratch.core.lifecycle.volume_copies import COPY_ERROR, RESTORE_FROM, describe_age, is_skipped, read_copy
from k8sfromscratch.provisioning.model.decisions.findings import APPLY, Finding
from k8sfromscratch.provisioning.model.decisions.local_volumes import LocalVolume, list_claimed_volumes

Objects = Mapping[str, Sequence[Object]]


def _list_protected(objects: Objects) -> Iterator[tuple[LocalVolume, Object]]:
    skipped = {key_of(claim) for claim in objects["persistentvolumeclaims"] if is_skipped(claim)}
    for volume in objects["persistentvolumes"]:
        yield from (
            (local, volume) for local in list_claimed_volumes([volume], with_shared=True) if local.claim not in skipped
        )


def describe_copies(objects: Objects, now_s: float) -> str:
    """Returns the age and the place of each claim's latest copy."""
    parts = []
    for local, volume in _list_protected(objects):
        if copy := read_copy(volume):
            place = f"on {copy.holder}" if copy.holder else "in the bucket"
            parts.append(f"{local.claim}: {describe_age(now_s - copy.time_s)} old, {place}")
    return "; ".join(sorted(parts))


def judge_copies(objects: Objects, machines: Collection[str], master: str, now_s: float) -> Iterator[Finding]:
    """`machines` are those of the file. The masters' own reports show whether the schedule works."""
    repeat = f"run `systemctl start kfs-backup` on {master}"
    for local, volume in _list_protected(objects):
        copy = read_copy(volume)
        subject = f"the claim {local.claim}"
        if RESTORE_FROM in annotations_of(volume):
            yield Finding("backups", "", f"the restore of {subject} is unfinished", APPLY)
        elif error := annotations_of(volume).get(COPY_ERROR):
            age = f"its latest copy is {describe_age(now_s - copy.time_s)} old" if copy else "it has no copy"
            yield Finding(
                "backups",
                "",
                f"the last backup of {subject} has failed ({error}), and {age}",
                f"correct that, and {repeat}",
            )
        elif copy is None:
            yield Finding(
                "backups", "", f"{subject} has no copy yet", f"wait for the next backup, or {repeat}", is_warning=True
            )
        elif copy.holder and copy.holder not in machines:
            yield Finding(
                "backups", "", f"the copy of {subject} was on {copy.holder}, which has left", repeat, is_warning=True
            )
        elif local.node and copy.holder == local.node:
            remedy = "add a machine with free space, or set `backups.destination` to a bucket"
            cause = f"the latest copy of {subject} is on its own machine {local.node}"
            yield Finding(
                "backups", "", cause, repeat if len(machines) > 1 and _has_moved(volume) else remedy, is_warning=True
            )
    local_names = {local.name for local in list_claimed_volumes(objects["persistentvolumes"], with_shared=True)}
    for claim in objects["persistentvolumeclaims"]:
        if spec_of(claim).get("volumeName") not in (None, "", *local_names) and not is_skipped(claim):
            cause = f"backups do not contain the files of the claim {key_of(claim)}, which has no local volume"
            remedy = "back up its storage, and annotate the claim with k8sfromscratch.io/skip-backup=true"
            yield Finding("backups", "", cause, remedy, is_warning=True)


def _has_moved(volume: Object) -> bool:
    return MOVED_FROM in annotations_of(volume)


def judge_size(volume: LocalVolume, used_bytes: int) -> Iterator[Finding]:
    """Finds a plain directory that has outgrown its claim."""
    if used_bytes > volume.claim_bytes > 0:
        cause = (
            f"the {volume} has no limit, and uses {used_bytes // 2**20} MiB of its {volume.claim_bytes // 2**20} MiB"
        )
        remedy = f"raise the claim's request. `kfs cluster volume move {volume.claim}` gives it a limit"
        yield Finding("volumes", volume.node, cause, remedy, is_warning=True, is_isolated=True)
