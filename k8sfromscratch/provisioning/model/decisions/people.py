"""The record of a cluster's people, and what happens if one leaves the setting `users`.

The record is stored with the keys, so the masters, the backups and each control host have it, and a restore keeps it.

    users     {"alice": true, "carol": false}     the last deployed names, and whether they administer the whole cluster
    holders   ["alice", "dan@laptop"]             the names under which computers have had the keys, and `has_keys`
    revoked   {"bob": "2027-03-01T12:00:00Z"}     the time at which each name has last left
"""

import json
from collections.abc import Collection, Iterable, Mapping
from dataclasses import asdict, dataclass, field, replace
from itertools import count

from k8sfromscratch.core.lifecycle.keys import PEOPLE, Files

FORMAT = 1
WATCH = "kfs-watch"
"""The name under which `kfs cluster watch` deploys."""
ALL = "all"
"""The entry of `components.apiserver.decisions.authn.revocation` that revokes each certificate with a name."""


@dataclass(frozen=True)
class People:
    users: Mapping[str, bool] = field(default_factory=dict)
    holders: tuple[str, ...] = ()
    revoked: Mapping[str, str] = field(default_factory=dict)

    def add_holders(self, names: Iterable[str]) -> "People":
        return replace(self, holders=tuple(sorted({*self.holders, *names})))

    def list_revocations(self) -> dict[str, str]:
        """Returns the entries for the apiserver. A name that has returned can use later certificates."""
        return {name: time if name in self.users else ALL for name, time in self.revoked.items()}


@dataclass(frozen=True)
class Transition:
    """`with_keys` are the users that have had the keys, and leave or no longer administer the cluster."""

    people: People
    leaving: tuple[str, ...]
    with_keys: tuple[str, ...]


def read_people(files: Files) -> People:
    """Returns the record among the keys. Those of earlier releases have an empty one. Raises ValueError."""
    if PEOPLE not in files:
        return People()
    try:
        found = json.loads(files[PEOPLE])
        if found["format"] > FORMAT:
            raise ValueError("a newer release has written it")
        return People(dict(found["users"]), tuple(found["holders"]), dict(found["revoked"]))
    except (ValueError, KeyError, TypeError) as error:
        raise ValueError(f"{PEOPLE} in the directory of the keys cannot be read ({error})") from error


def format_people(people: People) -> str:
    return json.dumps({"format": FORMAT, **asdict(people)}, sort_keys=True)


def change_users(people: People, wanted: Mapping[str, bool], declared: Collection[str], now: str) -> Transition:
    """`wanted` is the new value of `People.users`, and `declared` are its names with `has_keys`."""
    leaving = tuple(name for name in people.users if name not in wanted)
    demoted = [name for name, was_admin in people.users.items() if was_admin and wanted.get(name) is False]
    losing = {*leaving, *demoted} - {*declared}
    owners = {holder: _find_owner(holder, people.users) for holder in people.holders}
    lost = {holder: owner for holder, owner in owners.items() if owner in losing}
    revoked = {**people.revoked, **dict.fromkeys((*leaving, *lost), now)}
    holders = tuple(holder for holder in people.holders if holder not in lost)
    following = People(dict(wanted), holders, revoked).add_holders(declared)
    return Transition(following, leaving, tuple(sorted({*lost.values()})))


def _find_owner(holder: str, users: Collection[str]) -> str:
    """A control host without a chosen name is `LOGIN@HOST`. It belongs to the user with the name of this login."""
    return holder if holder in users else holder.rpartition("@")[0]


def list_unknown_holders(people: People) -> list[str]:
    return [holder for holder in people.holders if _find_owner(holder, people.users) not in people.users]


def find_name_problem(name: str, people: People) -> str | None:
    """Returns why a control host cannot act under this name, or None."""
    if people.users.get(name) is False:
        return f"{name} is no `admin` of the whole cluster in `users`"
    if name in people.revoked and name not in people.users:
        return f"{name} has left `users`, or leaves with this file"
    return None


def choose_unused_name(name: str, people: People) -> str:
    """Returns the name, with a number if another control host has or had it."""
    candidates = (name if number == 1 else f"{name}-{number}" for number in count(1))
    return next(candidate for candidate in candidates if candidate not in (*people.holders, *people.revoked))
