"""The recorded history of a run: operations with their times, responses of watches, and leases.

Times are seconds of the checker's monotonic clock.
"""

from dataclasses import dataclass, field
from enum import Enum
from typing import Any


class Outcome(Enum):
    OK = "ok"
    FAILED = "failed"
    """An error proves that the operation was not applied."""
    UNKNOWN = "unknown"
    """There is no response or an ambiguous error: the operation may have been applied, or may be applied later."""


@dataclass(slots=True)
class Operation:
    """A request and its result. An operation with the outcome OK took effect between `called` and `returned`. Every
    written value is unique and identifies its operation.
    """

    client: str
    method: str
    """`Range`, `Put`, `DeleteRange` or `Txn`."""
    request: Any
    called: float
    returned: float = 0.0
    outcome: Outcome = Outcome.UNKNOWN
    answer: Any = None
    linearizable: bool = True
    """False for a serializable read, which may return an older state."""
    member: int = 0

    def __str__(self) -> str:
        request = " ".join(str(self.request).split())
        answer = " ".join(str(self.answer).split()) if self.answer is not None else self.outcome.value
        return (
            f"{self.client} at m{self.member} [{self.called:.4f}..{self.returned:.4f}] {self.method}({request}) ->"
            f" {answer}"
        )


@dataclass(frozen=True, slots=True)
class Resumed:
    """The watch was created again from this revision on."""

    start_revision: int
    member: int


@dataclass(frozen=True, slots=True)
class Batch:
    """A response with events."""

    revision: int
    """The revision in the response's header."""
    events: tuple[Any, ...]
    at: float


@dataclass(frozen=True, slots=True)
class Progress:
    """A progress notification: the watch has received all events up to this revision."""

    revision: int


@dataclass(frozen=True, slots=True)
class Compacted:
    """The watch was canceled because its revision is compacted. It may continue at this revision."""

    revision: int


@dataclass(slots=True)
class Watch:
    name: str
    key: bytes
    range_end: bytes
    prev_kv: bool = True
    no_puts: bool = False
    bookmarks: bool = True
    """Whether progress notifications are checked."""
    log: list[Resumed | Batch | Progress | Compacted] = field(default_factory=list)
    position: int = 0
    """The revision up to which the watch has received all events. It resumes after it."""
    whole: bool = False
    """Whether it watches all keys, so that its events are a complete history of the store."""


@dataclass(slots=True)
class LeaseLife:
    """A lease. `alive_from` contains the start times of the acknowledged calls that granted or renewed it."""

    id: int
    ttl: int
    keys: list[bytes] = field(default_factory=list)
    alive_from: list[float] = field(default_factory=list)
    revoked: bool = False
    """Whether the client tried to revoke it."""


@dataclass(slots=True)
class History:
    operations: list[Operation] = field(default_factory=list)
    watches: list[Watch] = field(default_factory=list)
    leases: list[LeaseLife] = field(default_factory=list)
    end_revision: int = 0
    """The revision of the last write, which every watch has received."""
