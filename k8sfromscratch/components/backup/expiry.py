"""Deletes the copies of volumes that no backup needs, and verifies a sample of the others."""

from collections.abc import Collection, Iterator, Mapping

from k8sfromscratch.components.backup.agents import Agent
from k8sfromscratch.components.backup.decisions.maintenance import is_due
from k8sfromscratch.components.backup.destinations import Destinations
from k8sfromscratch.components.backup.errors import BackupError
from k8sfromscratch.components.backup.restic import Locked
from k8sfromscratch.core.lifecycle.backups import select_kept
from k8sfromscratch.core.lifecycle.volume_copies import Copy, select_needed

STEP_S = 20 * 60


def maintain(
    destinations: Destinations,
    holder: Agent,
    volume: str,
    last: Copy | None,
    backups_s: Collection[int],
    has_failed: bool,
) -> str:
    """Returns the problem of a repository, or an empty text. `backups_s` are the times of the stored backups.

    The copies also follow the schedule's own rule, because the backups of a master that is down are unknown.
    """
    flags = destinations.flags
    restic = destinations.open_repository(holder, volume)
    try:
        snapshots = restic.list_snapshots(STEP_S)
        if not snapshots:  # the first copy has failed
            return ""
        times_s = [snapshot.time_s for snapshot in snapshots if not snapshot.is_draft]
        kept_s = select_kept(times_s, flags.keep, flags.keep_daily) | select_needed(times_s, backups_s)
        expired = {snapshot.id for snapshot in snapshots if snapshot.is_draft or snapshot.time_s not in kept_s}
        expired -= {last.snapshot if last else ""}
        if not is_due(times_s, len(expired), flags.keep, last.used_bytes if last else 0, has_failed=has_failed):
            return ""
        restic.verify_sample(STEP_S)  # nothing is deleted from a damaged repository
        if expired:
            restic.forget(sorted(expired), STEP_S)
    except Locked:
        print(f"the repository of {volume} is in use, so its old copies stay until the next backup")
    except OSError as error:
        return f"its copies on {holder.name} cannot be verified or expired: {error}"
    return ""


def delete_abandoned(destinations: Destinations, copies: Mapping[str, Copy | None], oldest_s: int) -> Iterator[str]:
    """Deletes each repository that no backup refers to: that of a deleted volume, or on an earlier holder.

    `copies` has the last copy of each existing volume, and `oldest_s` is the time of the oldest backup. Yields problems.
    """
    for name, status in destinations.statuses.items():
        for repository in status.repositories:
            folder, _, volume = repository.partition("/")
            last = copies.get(volume)
            is_replaced = last is not None and last.holder not in ("", name)
            if folder == destinations.folder and (volume not in copies or is_replaced):
                try:
                    _delete_if_old(destinations, destinations.agents[name], volume, last, oldest_s)
                except (BackupError, OSError) as error:
                    yield f"the copies of {volume} on {name} cannot be expired: {error}"


def _delete_if_old(destinations: Destinations, holder: Agent, volume: str, last: Copy | None, oldest_s: int) -> None:
    """A backup can refer to a copy from long before it, if the volume's later copies have failed. So one more day passes."""
    repository = f"{destinations.folder}/{volume}"
    snapshots = (
        destinations.open_repository(holder, volume).list_snapshots(STEP_S) if holder.has_repository(repository) else []
    )
    if last is not None and any(snapshot.id == last.snapshot for snapshot in snapshots):
        return  # both machines have mounted the same directory
    if all(snapshot.time_s < oldest_s - 86400 for snapshot in snapshots):
        holder.delete_repository(repository)
        print(f"deleted the copies of {volume} on {holder.name}")
