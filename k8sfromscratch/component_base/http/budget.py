"""Limits the bytes that a server holds for its clients, in both directions, and shares them fairly between users.

Each connection, and each stream of HTTP/2, has an `Account`. It belongs to an owner: a user, or the address of a client
without credentials.

    reserve   for a large body, or for the pieces of a response  without room, the request waits, and then gets 429
    charge    for buffers that wait for the client               without room, the largest owner loses a connection
    hold      before a request that stays open, such as a watch  without room, the request gets 429

An owner can reserve only less than what then stays free. With 64 MiB, the first owner gets up to 32, the next 16, and
so on. Small bodies need no reservation, so leases and most other requests never wait. Each `Party` has a budget of its
own: strangers cannot displace users, and users cannot displace nodes or administrators.

A reservation may wait for its client for UNREAD_S in total, and for less while other requests wait.

The apiserver's own identities are nodes, kube-proxy, the control plane and the service accounts of `kube-system`. An
administrator is a user with all rights. A server reads a body above 32 KiB only after it has authorized the request.
While a request waits for room, the largest user loses its connections that make no progress for 5 s. If it has twice as
much as the waiting user, it also loses those that read slowly. A body counts with the size that was sent. While the
apiserver decodes a body or converts an object, it can need many times as much.

Of the open requests of `system:masters` and of the cluster's own identities, only upgrades count. Each of these
identities can have 5,000 watches, and `system:masters` any number. The budgets do not count the idle connections of
users. Until an upgrade, a connection receives at most 64 KiB in each round trip. Afterwards, each direction whose
receiver does not read counts as 1 MiB. For a kubelet, all streams belong to the apiserver, so any blocked stream can be
the one that it closes.
"""

import asyncio
import logging
import math
from collections.abc import Callable, Collection
from typing import Literal

from k8sfromscratch.api.errors import TooManyRequests

log = logging.getLogger(__name__)

Party = Literal["strangers", "users", "cluster", "administrators"]

SMALL_BYTES = 32 * 1024
"""A body of this size needs less memory than its connection."""
RESERVED_MAX_BYTES = 64 * 1024**2
"""Lets one user send nine bodies of the largest size at the same time."""
CHARGED_MAX_BYTES = 48 * 1024**2
"""Enough for the buffers of about 250 clients that do not read."""
OPEN_BYTES, RELAYED_BYTES = 12 * 1024, 120 * 1024
"""The memory of an idle watch, and of an upgraded or relayed request, which keeps the buffers of TLS on two sides."""
HELD_MAX_BYTES = 10_000 * OPEN_BYTES
"""One user gets half: 5,000 watches of an operator, or 500 commands of a runner of CI jobs."""
PARTS_MIN = 4
"""One connection counts as at most a quarter of a limit, so that the largest request gets room too."""
WAIT_S = 15.0
"""How long a request waits for room. It waits as long for a seat of priority and fairness."""
STALLED_S = 5.0
"""While requests wait, the largest owner loses each reservation whose client has made no progress for this time."""
UNREAD_S = 60.0
"""Upstream's time limit for a request, which includes sending the response."""
_PRECISION_S = 0.1
LOG_EVERY_S = 1.0
"""A client can lose thousands of streams in a second, and must not fill the log."""


class NoRoom(TooManyRequests):
    """The budget has no room for `size_bytes`."""

    def __init__(self, size_bytes: int) -> None:
        super().__init__("Too many bytes are in flight, please try again later.", retry_after_s=1)
        self.size_bytes = size_bytes


class _Ledger:
    """The bytes of accounts, by owner. An owner's accounts are in the order of their last entry."""

    def __init__(self, limit: int) -> None:
        self.free, self.part_max = limit, limit // PARTS_MIN
        self.sums: dict[str, int] = {}
        self.accounts: dict[str, dict[Account, int]] = {}

    def enter(self, account: "Account", size_bytes: int) -> None:
        """Replaces the bytes of an account."""
        owner, size_bytes = account.owner, min(size_bytes, self.part_max)
        accounts = self.accounts.setdefault(owner, {})
        change = size_bytes - accounts.pop(account, 0)
        self.free -= change
        self.sums[owner] = self.sums.get(owner, 0) + change
        if size_bytes:
            accounts[account] = size_bytes
        elif not accounts:
            del self.accounts[owner], self.sums[owner]

    def has_room(self, owner: str, size_bytes: int, replaced_bytes: int = 0) -> bool:
        added_bytes = min(size_bytes, self.part_max) - min(replaced_bytes, self.part_max)
        return self.sums.get(owner, 0) + 2 * added_bytes < self.free

    def find_largest(self) -> "Collection[Account]":
        """Returns the accounts of the owner with the most bytes."""
        return self.accounts[max(self.sums, key=self.sums.__getitem__)] if self.sums else ()

    def find_victim(self, preferred: "Collection[Account]") -> "Account":
        """Returns an account of the largest owner: a preferred one, or else the one that has stalled longest.

        That one has at least half of the owner's average. Behind a proxy, a new client shares its address with others.
        """
        owner = max(self.sums, key=self.sums.__getitem__)
        accounts = self.accounts[owner]
        min_bytes = self.sums[owner] // (2 * len(accounts))
        large = (account for account, size_bytes in accounts.items() if size_bytes >= min_bytes)
        return next(filter(accounts.__contains__, preferred), None) or next(large)


class Budget:
    """The reservations, charges and waiting requests of one party."""

    def __init__(self) -> None:
        self.reserved, self.charged = _Ledger(RESERVED_MAX_BYTES), _Ledger(CHARGED_MAX_BYTES)
        self.answered: dict[Account, None] = {}
        """The connections whose last response is sent. They are the first that their owner loses."""
        self.logged_at_s = -math.inf
        self.held = _Ledger(HELD_MAX_BYTES)
        self.waiting: dict[str, dict[Account, tuple[int, asyncio.Future[None]]]] = {}
        """The requests of each owner, the oldest first."""

    def grant(self) -> None:
        """Continues the waiting requests that fit. The owner with the fewest bytes is the first."""
        for owner in sorted(self.waiting, key=lambda owner: self.reserved.sums.get(owner, 0)):
            for account, (size_bytes, granted) in self.waiting[owner].items():
                if granted.done():
                    continue
                if not self.reserved.has_room(owner, size_bytes):
                    break
                account.set_reserved(size_bytes)
                granted.set_result(None)

    def make_room(self, owner: str, size_bytes: int) -> None:
        """Ends reservations of the largest owner that wait for their clients, because a request of `owner` waits.

        An owner with more than twice as much also loses clients that read slowly, until the request fits.
        """
        ledger, now_s = self.reserved, asyncio.get_running_loop().time()
        own_bytes = ledger.sums.get(owner, 0) + size_bytes
        for account in list(ledger.find_largest()):
            if not account.charged:
                continue
            if account.charged_at_s + STALLED_S <= now_s:
                account.evict("it makes no progress while other requests wait")
            elif (
                account.measure_unread_s() >= STALLED_S
                and ledger.sums[account.owner] > 2 * own_bytes
                and not ledger.has_room(owner, size_bytes)
            ):
                account.evict("it reads slowly while the requests of smaller users wait")
                account.set_reserved(0)  # its task ends in the next turn of the event loop
                self.grant()


class Account:
    """The bytes that a server holds for one connection, or for one stream of HTTP/2, which `abort` closes.

    The `parent` of a stream is the account of its connection. It moves to the same owner.
    """

    def __init__(
        self, budgets: dict[Party, Budget], address: str, abort: Callable[[], None], parent: "Account | None" = None
    ) -> None:
        self._budgets, self._budget, self._parent = budgets, budgets["strangers"], parent
        self._abort: Callable[[], None] | None = abort
        self.owner = address
        self.party: Party = "strangers"
        self.reserved = self.charged = self.held = 0
        self.charged_at_s = 0.0
        self._unread_s = 0.0
        """How long the reservation has waited for the client before `charged_at_s`."""
        self._unread_max_s = UNREAD_S
        self._deadline: asyncio.TimerHandle | None = None

    @property
    def is_stranger(self) -> bool:
        return self.party == "strangers"

    def identify(self, owner: str, party: Party = "users") -> None:
        """Moves the account to an authenticated owner. Call it before the request reserves anything."""
        if owner != self.owner or party != self.party:
            charged = self.charged
            self.charge(0)
            self.end_hold()
            self.owner, self.party, self._budget = owner, party, self._budgets[party]
            self.charge(charged)
            if self._parent is not None:
                self._parent.identify(owner, party)

    def require(self, size_bytes: int) -> None:
        """Raises the reservation to this size until the response is sent, or raises NoRoom at once.

        What the response sends beyond its reservation is charged.
        """
        if size_bytes <= SMALL_BYTES or size_bytes <= self.reserved:
            return
        budget = self._budget
        if self.owner in budget.waiting or not budget.reserved.has_room(self.owner, size_bytes, self.reserved):
            raise NoRoom(size_bytes)
        self.set_reserved(size_bytes)

    def extend(self, size_bytes: int) -> bool:
        """Adds bytes to a reservation, up to the size that the budget counts. Returns false if that is not possible."""
        if not self.reserved or self.reserved + size_bytes > self._budget.reserved.part_max:
            return False
        if not self._budget.reserved.has_room(self.owner, size_bytes):
            return False
        self.set_reserved(self.reserved + size_bytes)
        return True

    async def reserve(self, size_bytes: int) -> None:
        """Reserves bytes like `require`, but waits for room. Raises NoRoom after WAIT_S.

        Release an earlier reservation first. Otherwise, requests could wait for each other's bytes.
        """
        budget = self._budget
        try:
            return self.require(size_bytes)
        except NoRoom:
            if self.charged > SMALL_BYTES and not budget.charged.has_room(self.owner, self.charged):
                raise  # the buffers of a waiting upload need room too
        granted: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        waiting = budget.waiting.setdefault(self.owner, {})
        waiting[self] = size_bytes, granted
        try:
            for _ in range(round(WAIT_S / STALLED_S)):
                budget.make_room(self.owner, size_bytes)
                await asyncio.wait([granted], timeout=STALLED_S)
                if granted.done():
                    return
            raise NoRoom(size_bytes)
        finally:
            del waiting[self]
            if not waiting:
                del budget.waiting[self.owner]
            budget.grant()

    def hold(self, size_bytes: int) -> None:
        """Counts the memory of a request until it ends. Raises TooManyRequests if its owner has too many open."""
        if not self._budget.held.has_room(self.owner, size_bytes):
            raise TooManyRequests("Too many streams are open, please try again later.", retry_after_s=1)
        if self._abort is not None:
            self.held = size_bytes
            self._budget.held.enter(self, size_bytes)

    def end_hold(self) -> None:
        self.held = 0
        self._budget.held.enter(self, 0)

    def set_reserved(self, size_bytes: int) -> None:
        if not self.reserved:
            self._unread_s, self._unread_max_s = 0.0, UNREAD_S
            self.charged_at_s = asyncio.get_running_loop().time()
        elif not size_bytes and self._deadline is not None:
            self._deadline.cancel()
            self._deadline = None
        self.reserved = size_bytes
        self._budget.reserved.enter(self, size_bytes)

    def release(self) -> None:
        """Ends the reservation."""
        if self.reserved:
            self.set_reserved(0)
            self._budget.grant()

    def charge(self, size_bytes: int) -> None:
        """Sets the bytes that wait for the client, and notes its progress. Closes connections if there are too many."""
        if self._abort is None:
            return
        ledger = self._budget.charged
        if self.reserved:
            self._unread_s = self.measure_unread_s()
            if size_bytes and self._deadline is None:
                left_s = self._unread_max_s - self._unread_s
                self._deadline = asyncio.get_running_loop().call_later(left_s, self._check_deadline)
        self.charged, self.charged_at_s = size_bytes, asyncio.get_running_loop().time()
        ledger.enter(self, size_bytes)
        while size_bytes and ledger.free < 0:
            ledger.find_victim(self._budget.answered).evict("too many bytes wait for this client")

    def measure_unread_s(self) -> float:
        """Returns how long the reservation has waited for the client."""
        return self._unread_s + (asyncio.get_running_loop().time() - self.charged_at_s if self.charged else 0)

    def allow_waiting(self, time_s: float) -> None:
        """Lets the reservation wait for the client for this time from now on, instead of what is left of UNREAD_S."""
        self._unread_max_s = self.measure_unread_s() + time_s

    def _check_deadline(self) -> None:
        self._deadline = None
        left_s = self._unread_max_s - self.measure_unread_s()
        if self.charged and left_s <= _PRECISION_S:
            self.evict("its client has not read the response in time")
        elif self.charged:
            self._deadline = asyncio.get_running_loop().call_later(left_s, self._check_deadline)

    def mark_answered(self) -> None:
        if self._abort is not None:
            self._budget.answered[self] = None

    def evict(self, reason: str) -> None:
        """Closes the connection. Its task ends the reservation."""
        abort = self._abort
        self.close()
        if abort is not None:
            if (now_s := asyncio.get_running_loop().time()) >= self._budget.logged_at_s + LOG_EVERY_S:
                self._budget.logged_at_s = now_s
                log.info("closing a connection or stream of %s: %s", self.owner, reason)
            abort()

    def close(self) -> None:
        """Ends all charges."""
        self.charge(0)
        self.end_hold()
        self._budget.answered.pop(self, None)
        self._abort = None
