"""Divides the room in etcd between the writers, so that the writer that fills it is the first that must wait.

A write needs room for itself, and must leave room for others. The more its writer has used, the more it must leave:

    occupied + 3 × (size + the writer's writes in flight) + margin + debt  ≤  limit

    debt      the history that the writer has caused. It shrinks at a constant rate, which is thus the writer's speed.
    margin    for a write that adds data, it grows with the data that the writer has added in the last hours:
              0.5 % of the quota for 0.1 %, 4.5 % for 10 %, and 12 % for 80 %. A busy writer also leaves up to
              14 times the size of its write, until a compaction has deleted the history.

A writer without debt and margin therefore finds room, however many others use all that they can. Each apiserver has its
own accounts. The rule still holds with several, because `occupied` contains the writes of all.

Source: Choudhury and Hahne, Dynamic queue length thresholds for shared-memory packet switches (1998).
"""

import math
from dataclasses import field
from typing import Literal, NamedTuple

from k8sfromscratch.common.records import mutable_record

_IN_FLIGHT_FACTOR = 3
"""An apiserver does not know which writes the others have in flight. etcd also needs room to copy the changed pages."""
_RATE_BYTES_PER_S = 2_000_000
_QUOTA_S_MIN = 10
_QUOTA_S_MAX = 240
"""The rate at which debt shrinks, and the limits of the time in which that amounts to the quota. 2 GiB have 9 MB/s."""
_SMALL_BYTES = 16 * 1024
"""A write of this size fits into the gaps between large objects."""
_MARGIN_DIVISOR = 7
_COPIES = 14
"""Upstream's etcd keeps several objects in one page, and copies the page for each change. With many objects of 1 MB, the
file of version 3.4 was up to 15 MB larger than the data. Our file also needs new pages before it can reuse old ones."""
_GROWTH_HALF_LIFE_S = 3600
"""Added data must fade, because an account does not learn that another user has deleted its objects."""
_WRITTEN_HALF_LIFE_S = 300
_IDLE_S = 60
_NEGLIGIBLE = 0.001
"""An account ends if it is idle and has less than this part of the quota."""
ACCOUNTS_MAX = 10_000
"""Twice the nodes of the largest cluster. With more accounts, the lighter half ends."""
_TARGETS_MAX = 8
"""An account finds each object that has received more than an eighth of its bytes."""
_MARKS_BYTES = 1024
"""Enough for a deletionTimestamp, a finalizer and a condition."""
_MARKED_MAX = 0.02
"""The part of the quota that the steps of a writer's deletions may add. Further steps are ordinary writes."""
_CLUSTER_NAMESPACES = ("", "kube-system", "kube-node-lease")

Verdict = Literal["fits", "too fast", "no room"]


class Writer(NamedTuple):
    user: str
    owner: str
    """`UserInfo.owner`."""
    is_part_of_cluster: bool


APISERVER = Writer("system:apiserver", "system:apiserver", is_part_of_cluster=True)


class Charge(NamedTuple):
    """A write or a deletion. `written_bytes` is 0 for a deletion, and `replaced_bytes` is 0 for a new object."""

    writer: Writer
    resource: str
    key: str
    """`namespace/name`, or only the name."""
    written_bytes: int
    replaced_bytes: int

    @property
    def account_key(self) -> tuple[str, str]:
        """A controller has an account for each namespace. Its work for one tenant thus cannot stop that for others."""
        return self.writer.owner, self.key.rpartition("/")[0] if self.writer.is_part_of_cluster else ""

    @property
    def is_for_cluster(self) -> bool:
        """Whether it may use the room that users cannot. The objects that controllers create for tenants may not."""
        if not self.writer.is_part_of_cluster:
            return False
        return self.replaced_bytes > 0 or self.key.rpartition("/")[0] in _CLUSTER_NAMESPACES

    @property
    def adds_only_marks(self) -> bool:
        """Whether it adds no more than a step of a deletion needs."""
        return self.written_bytes <= self.replaced_bytes + _MARKS_BYTES


class Room(NamedTuple):
    """The state of the store, from `core.protocols.etcd.space.Usage`."""

    free_bytes: float
    """The limit less the occupied bytes."""
    quota_bytes: int
    is_file_limited: bool = False
    history_bytes: int = 0
    gaps_bytes: int = 0


class Target(NamedTuple):
    """A user, and an object that it writes."""

    user: str
    resource: str
    key: str


@mutable_record
class Account:
    changed_s: float
    """The time at which `debt_bytes` was exact."""
    debt_bytes: float = 0
    grown_bytes: float = 0
    written_bytes: float = 0
    marked_bytes: float = 0
    """What steps of deletions have added to objects, less what the writer has removed."""
    in_flight_bytes: int = 0
    targets: dict[Target, float] = field(default_factory=dict)

    @property
    def weight_bytes(self) -> float:
        return max(self.written_bytes, self.grown_bytes)

    def find_debt_bytes(self, quota_bytes: int, now_s: float) -> float:
        rate_bytes_per_s = min(max(_RATE_BYTES_PER_S, quota_bytes / _QUOTA_S_MAX), quota_bytes / _QUOTA_S_MIN)
        return max(self.debt_bytes - (now_s - self.changed_s) * rate_bytes_per_s, 0)

    def claim_marks(self, charge: Charge, quota_bytes: int) -> bool:
        """Counts a step of a deletion. Returns false if the writer seems to store data under this pretext."""
        added_bytes = max(charge.written_bytes - charge.replaced_bytes, 0)
        if added_bytes and self.marked_bytes >= _MARKED_MAX * quota_bytes:
            return False
        self.marked_bytes += added_bytes
        return True

    def judge(self, charge: Charge, room: Room, now_s: float) -> Verdict:
        """Applies the module's rule."""
        free_bytes = room.free_bytes - _IN_FLIGHT_FACTOR * charge.written_bytes - self._find_margin_bytes(charge, room)
        if charge.written_bytes <= _SMALL_BYTES:
            free_bytes += room.gaps_bytes
        if free_bytes < 0:
            return "no room"
        if free_bytes < _IN_FLIGHT_FACTOR * self.in_flight_bytes + self.find_debt_bytes(room.quota_bytes, now_s):
            return "too fast"
        return "fits"

    def _find_margin_bytes(self, charge: Charge, room: Room) -> float:
        grown_bytes = self.grown_bytes if charge.written_bytes > charge.replaced_bytes else 0
        uncompacted_bytes = min(self.written_bytes, room.history_bytes)
        copied_bytes = max(uncompacted_bytes, grown_bytes if room.is_file_limited else 0)
        for_copies_bytes = min(copied_bytes, _COPIES * charge.written_bytes)
        return math.sqrt(grown_bytes * room.quota_bytes) / _MARGIN_DIVISOR + for_copies_bytes

    def add(self, charge: Charge, quota_bytes: int, now_s: float) -> None:
        """A deletion causes debt only for data that the same writer has added. To clean up after others is free."""
        history_bytes = charge.replaced_bytes if charge.written_bytes else min(charge.replaced_bytes, self.grown_bytes)
        self.debt_bytes = self.find_debt_bytes(quota_bytes, now_s) + history_bytes
        self.changed_s = now_s
        self.grown_bytes = max(self.grown_bytes + charge.written_bytes - charge.replaced_bytes, 0)
        self.written_bytes += charge.written_bytes
        if not charge.written_bytes:
            self.marked_bytes = max(self.marked_bytes - charge.replaced_bytes, 0)
        self._count_target(Target(charge.writer.user, charge.resource, charge.key), charge.written_bytes)

    def _count_target(self, target: Target, size_bytes: int) -> None:
        """A new target replaces the lightest one and inherits its bytes (Metwally's algorithm Space-Saving)."""
        targets = self.targets
        if target not in targets and len(targets) == _TARGETS_MAX:
            targets[target] = targets.pop(min(targets, key=targets.__getitem__))
        targets[target] = targets.get(target, 0) + size_bytes

    def find_main_target(self) -> Target:
        return max(self.targets, key=self.targets.__getitem__)


class Accounts:
    def __init__(self) -> None:
        self._accounts: dict[tuple[str, str], Account] = {}

    def __len__(self) -> int:
        return len(self._accounts)

    def open(self, charge: Charge, now_s: float) -> Account:
        """Returns the account that pays for a change. Creates it if necessary."""
        key = charge.account_key
        account = self._accounts.get(key)
        if account is None:
            if len(self._accounts) >= ACCOUNTS_MAX:
                by_weight = sorted(self._accounts.items(), key=lambda item: item[1].weight_bytes)
                self._accounts = dict(by_weight[ACCOUNTS_MAX // 2 :])
            account = self._accounts[key] = Account(now_s)
        return account

    def age(self, elapsed_s: float, quota_bytes: int, now_s: float) -> None:
        """Lets earlier writes fade, and ends the accounts that no longer matter."""
        growth_factor = 0.5 ** (elapsed_s / _GROWTH_HALF_LIFE_S)
        written_factor = 0.5 ** (elapsed_s / _WRITTEN_HALF_LIFE_S)
        for key, account in list(self._accounts.items()):
            account.grown_bytes *= growth_factor
            account.marked_bytes *= growth_factor
            account.written_bytes *= written_factor
            for target in account.targets:
                account.targets[target] *= written_factor
            is_idle = now_s - account.changed_s >= _IDLE_S and not account.in_flight_bytes
            if is_idle and account.weight_bytes <= _NEGLIGIBLE * quota_bytes:
                del self._accounts[key]

    def find_heaviest(self) -> Account | None:
        charged = (account for account in self._accounts.values() if account.targets)
        return max(charged, key=lambda account: account.weight_bytes, default=None)
