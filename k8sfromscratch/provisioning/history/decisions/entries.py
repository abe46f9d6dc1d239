"""The entries of the history, their stored form, and the rule that refuses an outdated file.

The history is a record among the keys. The masters, the backups and each control host therefore have it, also while the
API is unavailable. It contains names of objects and files, and no values. Its digests need the cluster's keys.
"""

import json
from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass, fields, replace
from typing import Any, Literal

from k8sfromscratch.core.lifecycle.keys import HISTORY, Files

FORMAT = 1
ENTRIES_MAX = 100
CHANGES_MAX = 50
"""Each deployment sends the keys to all masters, so an entry only counts further changes, unless they are deletions."""
DELETIONS_MAX = 1000
DELETING = ("delete", "replace")

Result = Literal["unfinished", "failed", "succeeded"]
Step = tuple[str, str, str]
"""The place, the action and the subject of a change."""


@dataclass(frozen=True)
class Origin:
    """What a deployment has applied. All fields are empty for a command that applies no file of a user."""

    inputs: str = ""
    """The digest of the cluster file, and of all that it names."""
    commit: str = ""
    uncommitted: tuple[str, ...] = ()
    """A digest of each input file that differs from the commit."""


@dataclass(frozen=True)
class Entry:
    number: int
    time: str
    user: str
    command: str
    origin: Origin
    is_partial: bool = False
    """True if `--limit` has excluded machines, or if the command applies no file."""
    result: Result = "unfinished"
    changes: tuple[Step, ...] = ()
    omitted: int = 0
    """The number of further changes."""

    def describe(self) -> str:
        return f"deployment {self.number} by {self.user} at {self.time}"


def read_entries(files: Files) -> list[Entry]:
    """Returns the history among the keys, oldest first. Earlier releases have stored no history. Raises ValueError."""
    if HISTORY not in files:
        return []
    try:
        found = json.loads(files[HISTORY])
        if found["format"] > FORMAT:
            raise ValueError("a newer release has written it")
        return [_parse_entry(entry) for entry in found["deployments"]]
    except (ValueError, KeyError, TypeError) as error:
        raise ValueError(f"{HISTORY} in the directory of the keys cannot be read ({error})") from error


def _parse_entry(found: dict[str, Any]) -> Entry:
    values = {field.name: found[field.name] for field in fields(Entry)}
    stored = values["origin"]
    origin = Origin(stored["inputs"], stored["commit"], tuple(stored["uncommitted"]))
    values |= {"origin": origin, "changes": tuple(map(tuple, values["changes"]))}
    return Entry(**values)


def format_entries(entries: Sequence[Entry]) -> str:
    """Keeps the last entries, and always the one that `find_deployed` returns."""
    deployed = find_deployed(entries)
    kept = [entry for entry in entries[:-ENTRIES_MAX] if entry is deployed] + [*entries[-ENTRIES_MAX:]]
    return json.dumps({"format": FORMAT, "deployments": list(map(asdict, kept))})


def count_deployments(entries: Sequence[Entry]) -> int:
    return entries[-1].number if entries else 0


def find_deployed(entries: Sequence[Entry]) -> Entry | None:
    """Returns the last deployment of a file. It may have failed after some of its changes."""
    return next((entry for entry in reversed(entries) if entry.origin.inputs), None)


def find_last_complete(entries: Sequence[Entry]) -> int:
    """Returns the number of the last deployment that has brought the whole cluster to its file, or 0."""
    return max((entry.number for entry in entries if entry.result == "succeeded" and not entry.is_partial), default=0)


def close_entry(entry: Entry, result: Result, changes: Iterable[Step], first_place: str) -> Entry:
    """Adds the changes: the deletions, then those of `first_place`, then the others."""
    distinct = sorted({*changes}, key=lambda step: (step[0] != first_place, step))
    deletions = [step for step in distinct if step[1] in DELETING]
    others = [step for step in distinct if step[1] not in DELETING]
    kept = (*deletions[:DELETIONS_MAX], *others[:CHANGES_MAX])
    return replace(entry, result=result, changes=kept, omitted=len(distinct) - len(kept))


@dataclass(frozen=True)
class Standing:
    """How the files on this computer relate to the deployed ones."""

    origin: Origin
    is_based: bool
    """Whether this computer has deployed those files, or has had the same ones."""
    has_commit: bool = False
    """Whether its commit contains the deployed one."""
    versions: frozenset[str] = frozenset()
    """The digests of all files that have changed since the deployed commit, in each later commit and as they are now."""
    may_lack_git: bool = False
    """True for a file that users do not keep in Git, such as the recorded one of an inventory."""


def explain_outdated(deployed: Entry, own: Standing) -> str | None:
    """Returns why the files could undo a part of the deployment, with the remedy, or None."""
    theirs = deployed.origin
    is_same = own.origin.inputs == theirs.inputs
    commit = theirs.commit[:12]
    if theirs.commit and own.origin.commit:
        if not own.has_commit:
            return (
                f"this checkout ({own.origin.commit[:12]}) does not contain the commit {commit} of"
                f" {deployed.describe()}. Pull or merge that commit; a shallow clone needs `git fetch --unshallow`"
            )
        if not (is_same or own.is_based or own.versions.issuperset(theirs.uncommitted)):
            return (
                f"{deployed.describe()} had changes that were not committed, and this checkout lacks them. Ask"
                f" {deployed.user} to commit them, and pull"
            )
        return None
    if is_same or (own.is_based and (own.may_lack_git or not theirs.commit)):
        return None
    if theirs.commit:
        return (
            f"{deployed.describe()} came from the commit {commit}, but this file differs, and Git does not know it."
            " Deploy from a checkout in which `git status` works"
        )
    return (
        f"this computer has not based its file on {deployed.describe()}. Get the files of {deployed.user}, apply them"
        " unchanged, and then make your change"
    )
