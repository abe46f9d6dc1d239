"""The queues of one priority level: shuffle sharding separates flows, and fair queuing selects the next request.

A hash of the flow's name selects `handSize` of the queues. Each request of the flow joins the one of them with the
least work. A busy flow therefore fills only its own queues, and it is improbable that another flow has the same ones:

    queues   0  1  2  3  4  5  6  7
    noisy       █        █     █          hand {1, 4, 6}
    quiet    ·           █  ·             hand {0, 4, 5}: joins 0 or 5

The next request comes from the queue that has received the least service so far, measured in seats times seconds. This
is start-time fair queuing (Goyal, Vin, Cheng 1996). Until a request ends, its duration is an estimate.

Source: KEP-1040.
"""

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, field
from hashlib import sha256

from k8sfromscratch.api.objects import Object
from k8sfromscratch.common.bounded_cache import cached

ESTIMATED_S = 0.003
"""The estimated duration of a request that has not ended."""


@dataclass(slots=True, eq=False)
class Ticket:
    """A request. `level` is the name of its priority level. `queue` is set if the request had to wait."""

    level: str
    seats: int
    is_running: bool = False
    queue: "Queue | None" = None
    number: int = 0


@dataclass(slots=True, eq=False)
class Queue:
    """One queue.

    `service` is the virtual time at which the next request starts. `work` is the number of seats of its waiting and
    running requests.
    """

    tickets: deque[Ticket] = field(default_factory=deque)
    service: float = 0.0
    work: int = 0

    def finished(self, ticket: Ticket, duration_s: float) -> None:
        self.work -= ticket.seats
        self.service += ticket.seats * (duration_s - ESTIMATED_S)


class Queues:
    def __init__(self) -> None:
        self._queues: list[Queue] = []
        self._hand_size = 0
        self._length_max = 0
        self._filled: set[Queue] = set()
        self._now = 0.0
        """The virtual time: the start of the last request that left a queue."""
        self._numbers = 0
        self.waiting = 0

    def __iter__(self) -> Iterator[Queue]:
        return iter(self._queues)

    def configure(self, response: Object) -> None:
        """Applies the limitResponse of a PriorityLevelConfiguration. Waiting requests stay in their queues."""
        settings = response.get("queuing") or {} if response.get("type") == "Queue" else {}
        count = (settings.get("queues") or 64) if response.get("type") == "Queue" else 0
        if count != len(self._queues):
            self._queues = [Queue(service=self._now) for _ in range(count)]
        self._hand_size, self._length_max = settings.get("handSize") or 8, settings.get("queueLengthLimit") or 50

    def add(self, ticket: Ticket, schema: str, flow: str) -> bool:
        """Adds a request to the flow's queue with the least work.

        Returns false if this queue is full, or if there are no queues.
        """
        if not self._queues:
            return False
        chosen = min(
            (self._queues[index] for index in hand(schema, flow, len(self._queues), self._hand_size)), key=_work
        )
        if len(chosen.tickets) >= self._length_max:
            return False
        if not chosen.tickets:
            # A queue saves nothing up while it is empty.
            chosen.service = max(chosen.service, self._now)
            self._filled.add(chosen)
        self._numbers += 1
        ticket.queue, ticket.number = chosen, self._numbers
        chosen.tickets.append(ticket)
        chosen.work += ticket.seats
        self.waiting += 1
        return True

    def next(self) -> Ticket:
        """Returns the request that leaves the queues next, without removing it."""
        return min(self._filled, key=lambda queue: (queue.service, queue.tickets[0].number)).tickets[0]

    def take(self) -> Ticket:
        ticket = self.next()
        assert ticket.queue is not None
        queue = ticket.queue
        self._now = max(self._now, queue.service)
        self._take_out(queue, ticket)
        queue.service += ticket.seats * ESTIMATED_S
        return ticket

    def remove(self, ticket: Ticket) -> None:
        """Removes a request that no longer waits, for example because its client has disconnected."""
        assert ticket.queue is not None
        ticket.queue.work -= ticket.seats
        self._take_out(ticket.queue, ticket)

    def _take_out(self, queue: Queue, ticket: Ticket) -> None:
        queue.tickets.remove(ticket)
        self.waiting -= 1
        if not queue.tickets:
            self._filled.discard(queue)


def _work(queue: Queue) -> int:
    return queue.work


@cached()
def hand(schema: str, flow: str, queues: int, size: int) -> tuple[int, ...]:
    """Returns the indexes of the flow's queues: `size` different ones. Each combination has the same probability."""
    digest = int.from_bytes(sha256(f"{schema}\0{flow}".encode()).digest()[:16], "big")
    cards = list(range(queues))
    dealt = []
    for _ in range(min(size, queues)):
        digest, index = divmod(digest, len(cards))
        dealt.append(cards.pop(index))
    return tuple(dealt)
