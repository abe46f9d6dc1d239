"""Events of a deployment: `callbacks` sends them from pyinfra's process as lines of JSON, and `run` receives them.

    pyinfra ──events──► run ─┬─► progress: one line for each host and phase
                             └─► Timings: duration of each phase

A phase is the name of a role ("etcd") or a step before the roles: "Prepare", "Machine", "Look".
"""

import json
import time
from collections.abc import Iterable
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import IO, Literal

from k8sfromscratch.provisioning.codes import REMEDIES, find_codes
from k8sfromscratch.provisioning.long_steps import LongStep

EventKind = Literal[
    "begin", "start", "step", "wait", "done", "failed", "notice", "removal", "activity", "slow", "answered", "long step"
]
THIS_HOST = "this host"
EVENTS_VARIABLE = "KFS_EVENTS_FD"
"""Contains the file descriptor to which pyinfra writes the events."""


@dataclass(frozen=True)
class Event:
    """A change in the state of a host.

    begin     the host starts a phase
    start     the host starts an operation
    step      an operation has ended
    wait      other hosts run a phase that this host does not have
    done      the host has finished all operations
    failed    the host stops; for THIS_HOST, the whole run ends
    notice    a role has a message for the user, in `cause`
    removal   a role has kept what `cause` names, because `prune` is not set
    activity  a long step reports in `cause` what it does at the moment; a rollout has done `place` of `of` machines
    slow      a command on the machine that `cause` names takes long
    answered  this command has ended
    long step `cause` has the JSON of a `long_steps.LongStep`
    """

    what: EventKind
    host: str
    phase: str
    operation: str = ""
    changed: bool = False
    place: int = 0
    """Number of finished operations of this host."""
    of: int = 0
    """Number of all operations of this host."""
    cause: str = ""
    remedy: str = ""
    at_s: float = field(default_factory=time.monotonic)

    def line(self) -> str:
        return json.dumps(asdict(self))

    @classmethod
    def from_line(cls, line: str) -> "Event":
        return cls(**json.loads(line))


class EventWriter:
    """Writes events to a stream and flushes it after each."""

    def __init__(self, stream: IO[str]) -> None:
        self._stream = stream
        self._phases: dict[str, str] = {}

    def send(self, event: Event) -> None:
        self._stream.write(event.line() + "\n")
        self._stream.flush()

    def report(self, step: LongStep) -> None:
        self.send(Event("long step", THIS_HOST, "", cause=json.dumps(asdict(step))))

    def begin_phase(self, host: str, phase: str, place: int = 0, of: int = 0) -> None:
        """Sends `begin`, unless the host is already in this phase."""
        if self._phases.get(host) != phase:
            self._phases[host] = phase
            self.send(Event("begin", host, phase, place=place, of=of))

    def end_phase(self, host: str, next_phase: str) -> None:
        """Sends `wait` if the host is in another phase than the one that the other hosts begin."""
        if self._phases.get(host, next_phase) != next_phase:
            self.send(Event("wait", host, self._phases.pop(host)))


@dataclass(frozen=True)
class Span:
    host: str
    phase: str
    from_s: float
    took_s: float


class Timings:
    """Calculates from the events when each host was in which phase. Times are seconds since the start."""

    def __init__(self, began_s: float) -> None:
        self._began_s = began_s
        self._open: dict[str, tuple[str, float]] = {}
        self.spans: list[Span] = []

    def handle(self, event: Event) -> Span | None:
        """Processes an event. Returns the phase that it ended, if any."""
        ended = None
        if event.what in ("start", "step", "notice", "removal"):
            return None
        if event.host in self._open:
            phase, since_s = self._open.pop(event.host)
            ended = Span(event.host, phase, since_s - self._began_s, event.at_s - since_s)
            self.spans.append(ended)
        if event.what == "begin":
            self._open[event.host] = event.phase, event.at_s
        return ended

    def phases(self) -> dict[str, tuple[float, float]]:
        """Returns for each phase when its first host began it and when its last host ended it, ordered by the
        beginning.
        """
        found: dict[str, tuple[float, float]] = {}
        for span in sorted(self.spans, key=lambda span: span.from_s):
            first, last = found.get(span.phase, (span.from_s, 0.0))
            found[span.phase] = first, max(last, span.from_s + span.took_s)
        return found

    def save(self, file: Path, took_s: float) -> None:
        file.write_text(
            json.dumps({"took_s": round(took_s, 3), "spans": [_round_span(span) for span in self.spans]}, indent=1)
            + "\n"
        )


def _round_span(span: Span) -> dict[str, object]:
    return {"host": span.host, "phase": span.phase, "from_s": round(span.from_s, 3), "took_s": round(span.took_s, 3)}


CONNECT_REMEDY = "correct the problem, or check the machine's console; then run the command again"
SYSTEM_REMEDIES = (
    ("No space left on device", "free some space on its disk (`df -h` shows where), then run the command again"),
    ("Disk quota exceeded", "free some space on its disk, then run the command again"),
    (
        "Temporary failure resolving",
        "its name servers do not respond, or it has no network: check its /etc/resolv.conf and the host's firewall",
    ),
    ("Unable to locate package", "its package sources do not contain the package: check its /etc/apt/sources.list"),
    (
        "Could not get lock",
        "another program is installing packages there: wait until it has finished, then run the command again",
    ),
    ("Address already in use", "another program listens on this address: stop it, then run the command again"),
    ("Cannot allocate memory", "give the machine more memory, or stop other programs on it"),
)
"""For the messages of the kernel and of apt. The remedy for one of our own messages belongs to its code."""


def find_remedy(
    cause: Iterable[str], otherwise: str = "correct the problem, then run the command again to continue"
) -> str:
    text = "\n".join(cause)
    codes = find_codes(text)
    remedies = [remedy for sign, remedy in SYSTEM_REMEDIES if sign in text]
    remedies += [REMEDIES[code] for code in codes if code in REMEDIES]
    return next(iter(remedies), "correct the problem, then run the command again" if codes else otherwise)
