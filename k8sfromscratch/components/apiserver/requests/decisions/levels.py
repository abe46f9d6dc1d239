"""Distributes the apiserver's seats for concurrent requests among priority levels (API Priority and Fairness).

    seats of the server  ├── system: nominal 88 ─────────────┤├── workload-low: nominal 293 ──────────┤ …
                         ├─ minimum 59 ─┤─ lendable 33 % ────┤├ 29 ┤──── lendable 90 % ──────────────┤

A level always gets its minimum. In addition, it can borrow seats up to its own limit, if no level uses them and they
are part of no minimum. A freed seat first goes to a level that uses less than its nominal share. Each level has its own
queues (`queues`).

Source: KEP-1040, flowcontrol.apiserver.k8s.io/v1.
"""

import math
from collections.abc import Iterable
from dataclasses import dataclass, field

from k8sfromscratch.api.objects import Object
from k8sfromscratch.components.apiserver.requests.decisions.queues import Queues, Ticket

UNLIMITED = 1 << 40
"""The number of seats of a server without a limit."""


@dataclass(slots=True, eq=False)
class Level:
    """A priority level. `seats` is the number of seats that its requests use now.

    If a level has no queues, it rejects requests that find no free seat.
    """

    name: str
    uid: str = ""
    is_exempt: bool = False
    nominal: int = 1
    minimum: int = 0
    maximum: int = UNLIMITED
    seats: int = 0
    queues: Queues = field(default_factory=Queues)

    @property
    def borrowed(self) -> int:
        return max(0, self.seats - self.minimum)


class Levels:
    """All priority levels of a server.

    invariant: `_borrowed` is the sum of `borrowed` of all levels that are not exempt. It is at most `_spare`, the
    number of seats that are part of no minimum, except after a change of the configuration.
    """

    def __init__(self, limit: int) -> None:
        """`limit` is the number of seats of the server. 0 means no limit."""
        self.limit = limit or UNLIMITED
        self.by_name: dict[str, Level] = {}
        self._borrowed = 0
        self._spare = 0
        self._waiting: set[Level] = set()

    def configure(self, objects: Iterable[Object]) -> list[Ticket]:
        """Applies PriorityLevelConfigurations. Returns the waiting requests that start now.

        Running and waiting requests keep their seats and queues.
        """
        levels: dict[str, Level] = {}
        shares = {each["metadata"]["name"]: _share(each["spec"]) for each in objects}
        total = sum(share for share, _, _ in shares.values()) or 1
        for each in objects:
            name, spec = each["metadata"]["name"], each["spec"]
            level = levels[name] = self.by_name.get(name) or Level(name)
            share, lendable, borrowing = shares[name]
            level.uid, level.is_exempt = each["metadata"].get("uid", ""), spec.get("type") == "Exempt"
            level.nominal = math.ceil(self.limit * share / total)
            level.minimum = level.nominal - round(level.nominal * lendable / 100)
            level.maximum = (
                self.limit if borrowing is None else max(1, level.nominal + round(level.nominal * borrowing / 100))
            )
            level.queues.configure((spec.get("limited") or {}).get("limitResponse") or {})
        for name, level in self.by_name.items():
            if name not in levels and (level.seats or level.queues.waiting):
                levels[name] = level  # its last requests keep its seats, and no new one belongs to it
        self.by_name = levels
        limited = [level for level in levels.values() if not level.is_exempt]
        self._borrowed = sum(level.borrowed for level in limited)
        self._spare = self.limit - sum(level.minimum for level in limited)
        return self._start_waiting()

    def admit(self, level: Level, schema: str, flow: str, seats: int = 1) -> Ticket | None:
        """Starts a request, or adds it to a queue if no seat is free. Returns None if the request must be rejected."""
        ticket = Ticket(level.name, seats)
        if level.is_exempt or (not level.queues.waiting and self._has_room(level, seats)):
            self._occupy(level, ticket)
            return ticket
        if not level.queues.add(ticket, schema, flow):
            return None
        self._waiting.add(level)
        return ticket

    def finish(self, ticket: Ticket, duration_s: float = 0.0) -> list[Ticket]:
        """Ends a running request. Returns the waiting requests that start now."""
        level, seats = self.by_name[ticket.level], ticket.seats
        ticket.is_running = False
        if level.is_exempt:
            level.seats -= seats
            return []
        borrowed = level.seats - level.minimum
        if borrowed > 0:
            self._borrowed -= min(borrowed, seats)
        level.seats -= seats
        if ticket.queue is not None:
            ticket.queue.finished(ticket, duration_s)
        return self._start_waiting() if self._waiting else []

    def give_up(self, ticket: Ticket) -> list[Ticket]:
        """Removes a waiting request from its queue. Returns the waiting requests that start now.

        Requests behind it can need fewer seats.
        """
        self.by_name[ticket.level].queues.remove(ticket)
        return self._start_waiting()

    def _has_room(self, level: Level, seats: int) -> bool:
        after = level.seats + seats
        if after <= level.minimum:
            return True
        if not level.seats:
            after = seats = min(seats, max(1, level.nominal))  # one wide request may have a small level for itself
        return after <= level.maximum and self._borrowed + min(seats, after - level.minimum) <= self._spare

    def _occupy(self, level: Level, ticket: Ticket) -> None:
        ticket.is_running = True
        level.seats += ticket.seats
        borrowed = level.seats - level.minimum
        if borrowed > 0 and not level.is_exempt:
            self._borrowed += min(borrowed, ticket.seats)

    def _start_waiting(self) -> list[Ticket]:
        started: list[Ticket] = []
        self._waiting = {level for level in self._waiting if level.queues.waiting}
        while able := [
            level for level in self._waiting if level.is_exempt or self._has_room(level, level.queues.next().seats)
        ]:
            level = min(
                able, key=lambda each: (each.seats >= each.nominal, each.seats / max(1, each.nominal), each.name)
            )
            ticket = level.queues.take()
            self._occupy(level, ticket)
            started.append(ticket)
            if not level.queues.waiting:
                self._waiting.discard(level)
        return started


def _share(spec: Object) -> tuple[int, int, int | None]:
    """Returns (shares, lendable percent, limit of borrowing in percent) of a PriorityLevelConfiguration."""
    settings = spec.get("exempt" if spec.get("type") == "Exempt" else "limited") or {}
    default = 0 if spec.get("type") == "Exempt" else 30
    shares = settings.get("nominalConcurrencyShares")
    return (
        default if shares is None else shares,
        settings.get("lendablePercent") or 0,
        settings.get("borrowingLimitPercent"),
    )
