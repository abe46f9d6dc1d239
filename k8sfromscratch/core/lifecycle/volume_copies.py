"""The scheduled copies of local volumes: their record, the keys that protect them, their place, and when they expire.

Each volume has a repository of restic with its own password. A node learns a password only for the job that needs it.

    backup.secret ─────────► the folder of the repositories, and the password of each one. It never changes.
    backup-password.secret ► the key of each machine's agent ─► tickets for one repository. `rotate` replaces it.
"""

import hashlib
import hmac
import json
from collections.abc import Collection, Mapping
from typing import Literal, NamedTuple

from k8sfromscratch.api.objects import Object, annotations_of, controller_of

LAST_COPY = "k8sfromscratch.io/last-copy"
"""On a PersistentVolume: its latest `Copy`."""
COPY_ERROR = "k8sfromscratch.io/copy-error"
"""On a PersistentVolume: why its last backup has failed."""
RESTORE_FROM = "k8sfromscratch.io/restore-from"
"""On a PersistentVolume: the `Copy` with which the next deployment replaces its files."""
BEFORE_BACKUP = "k8sfromscratch.io/before-backup"
"""On a pod: a shell command that runs in its default container before the pause."""
SKIP_BACKUP = "k8sfromscratch.io/skip-backup"
"""On a claim: `true` leaves its volume out."""
SECRET = "backup.secret"
AGENTS_SECRET = "backup-password.secret"
ADMINISTRATOR = "admin"
ROOM_BYTES_MIN = 256 * 2**20
"""A machine with less room gets no further copies."""

Right = Literal["read", "append"]


class Copy(NamedTuple):
    """One snapshot in a volume's repository."""

    repository: str
    """FOLDER/VOLUME"""
    snapshot: str
    time_s: int
    holder: str
    """The machine that stores it. It is empty for a bucket."""
    used_bytes: int
    master: str = ""
    """The master that has ordered it."""

    @property
    def volume(self) -> str:
        return self.repository.partition("/")[2]

    def format(self) -> str:
        return json.dumps(self._asdict())


def read_copy(volume: Object, annotation: str = LAST_COPY) -> Copy | None:
    """Returns None if the annotation is missing or invalid."""
    try:
        found = Copy(**json.loads(annotations_of(volume)[annotation]))
    except (KeyError, ValueError, TypeError):
        return None
    return found if tuple(map(type, found)) == (str, str, int, str, int, str) else None


def _derive(secret: str, purpose: str) -> str:
    return hmac.new(secret.strip().encode(), purpose.encode(), hashlib.sha256).hexdigest()


def name_folder(secret: str) -> str:
    """Clusters with the same name and destination get different folders."""
    return f"volumes-{_derive(secret, 'folder')[:12]}"


def derive_password(secret: str, volume: str) -> str:
    return _derive(secret, f"volume {volume}")


def derive_agent_key(agents_secret: str, name: str, address: str) -> str:
    return _derive(agents_secret, f"machine {name} {address}")


def issue_ticket(agent_key: str, right: Right, repository: str, until_s: float) -> tuple[str, str]:
    """Returns a user and a password, with which an agent grants the right on this repository."""
    user = f"{right}-{int(until_s)}"
    return user, _derive(agent_key, f"{user} {repository}")


def find_right(agent_key: str, user: str, password: str, repository: str, now_s: float) -> str:
    """Returns `ADMINISTRATOR`, a `Right`, or an empty text if the login is not valid."""
    right, _, until_s = user.partition("-")
    expected = agent_key if user == ADMINISTRATOR else _derive(agent_key, f"{user} {repository}")
    if not hmac.compare_digest(password.encode(), expected.encode()):
        return ""
    return right if user == ADMINISTRATOR or int(until_s) > now_s else ""


def is_allowed(right: str, method: str, kind: str) -> bool:
    """`kind` is a folder of the repository, such as `data`. A node can add to its backups, and never remove one."""
    if right == ADMINISTRATOR:
        return True
    if method in ("GET", "HEAD") or kind == "locks":
        return bool(right)
    return right == "append" and method == "POST" and kind in ("data", "index", "snapshots")


def select_holder(source: str, earlier: str, rooms: Mapping[str, int]) -> str | None:
    """Returns the machine for a copy from `source`. `rooms` has the free bytes of those that respond.

    The `earlier` holder stays, because another one needs a complete copy. The source itself is the last choice.
    """
    usable = {name: room for name, room in rooms.items() if room >= ROOM_BYTES_MIN} or rooms
    others = {name: room for name, room in usable.items() if name != source} or usable
    return earlier if earlier in others else max(sorted(others), key=lambda name: others[name], default=None)


def select_needed(copies_s: Collection[int], backups_s: Collection[int]) -> set[int]:
    """Returns the times of the copies to which backups refer. Each backup has the last copy before it."""
    earlier = ([time_s for time_s in copies_s if time_s <= backup_s] for backup_s in backups_s)
    return {max(times_s) for times_s in earlier if times_s}


def describe_age(age_s: float) -> str:
    for unit, unit_s in (("days", 86400), ("h", 3600), ("min", 60)):
        if age_s >= 2 * unit_s:
            return f"{age_s // unit_s:.0f} {unit}"
    return f"{max(age_s, 0):.0f} s"


def is_ephemeral(claim: Object) -> bool:
    """The volume of a generic ephemeral claim ends with its pod, so no restore could use it."""
    return (controller_of(claim) or {}).get("kind") == "Pod"


def is_skipped(claim: Object) -> bool:
    return is_ephemeral(claim) or annotations_of(claim).get(SKIP_BACKUP) == "true"
