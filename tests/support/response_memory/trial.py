"""Runs cases against an apiserver, and judges them.

    the tenant's clients start ─► the apiserver has no more work ─► the peak of its memory is read
        ─► the administrator and the neighbor send requests ─► all clients leave except the first, which reads its rest

No verdict depends on the speed of the machine.
"""

import http.client
import os
import select
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from pathlib import Path

from tests.support.response_memory.answers import WrongAnswer, list_received_names
from tests.support.response_memory.cases import OBJECT_VERBS, SHAPES, Case
from tests.support.response_memory.dataset import NEIGHBORS_MAPS, Dataset
from tests.support.response_memory.links import Answer, Link, open_link
from tests.support.response_memory.process import WITH_TRIM, read_activity, reset_peak
from tests.support.slow_clients.cases import TENANTS
from tests.support.slow_clients.servers import run_apiserver

STREAMING_MB = 20
"""What a response may cost while its client keeps up. The benchmark has the same goal for a list of 100 MB."""
PROTOBUF_MB = 8
"""The conversion frees large blocks, which the heap reuses in no fixed order: one list has taken 11 to 22 MB."""
SHARE_MB = {"one": 84, "many": 84, "users": 118}
"""docs/security.md, "Bytes in flight": 48 MiB of buffers, and 64 MiB of bodies, of which one user gets less than half."""
ABORT_MB = 600
"""A case ends at this growth, to protect the machine."""
OBJECT_CLIENTS, COLLECTION_CLIENTS, REPLACING_CLIENTS = 100, 24, 8
"""Enough to exceed the limit if each client keeps a few copies of its object, or a part of its collection."""
STREAMS_PER_CONNECTION = 8
USERS = 4
TICK_S = 0.02
QUIET_TICKS = 4
"""The apiserver has finished its work if it is almost idle in this many successive ticks."""
WORK_MAX_S = 2.5
"""The processor time for which the test observes clients that keep the apiserver busy."""
IDLE_WAIT_MAX_S = 2.0
"""How long a request may be open while no process has work. Waits for the budget last 5 s or more."""
PATIENCE_S = 20.0
"""How long a client waits for the rest of its response while the apiserver has no work."""
SERVER_AGE_MAX_S = 120.0
"""Cases share an apiserver for this time. After five minutes, it would forget their old revisions."""


@dataclass
class Outcome:
    case: Case
    grown_mb: float = 0.0
    ending: str = "not read"
    """What became of the first client's response."""
    faults: list[str] = field(default_factory=list)

    def describe(self) -> str:
        figures = f"{self.grown_mb:.0f} of {compute_limit_mb(self.case)} MB, {self.ending}"
        return "; ".join((f"{'FAILED ' if self.faults else ''}{self.case.name}: {figures}", *self.faults))


def compute_limit_mb(case: Case) -> int:
    """Returns by how much the apiserver may grow: the work on one response, and the share of clients that are behind."""
    # A write has the old object, the new one and their managed fields.
    decoded_copies = 3 if case.verb in ("create", "update", "patch", "deletecollection") else 1
    working_mb = STREAMING_MB + decoded_copies * SHAPES[case.shape].decoded_mb
    working_mb += PROTOBUF_MB if case.format == "protobuf" else 0
    return working_mb if case.is_single_fast_reader and not case.is_writing else working_mb + SHARE_MB[case.crowd]


def run_cases(cases: Iterable[Case], folder: Path, checkout: Path | None = None) -> Iterator[Outcome]:
    """Yields the outcome of each case. Successive cases that only read the same shape share an apiserver."""
    with ExitStack() as stack:
        shared: Dataset | None = None
        end_s = 0.0
        for case in cases:
            if shared is None or shared.shape != SHAPES[case.shape] or case.is_writing or time.monotonic() > end_s:
                stack.close()
                shared = Dataset(stack.enter_context(run_apiserver(folder, WITH_TRIM, checkout)), SHAPES[case.shape])
                end_s = time.monotonic() + SERVER_AGE_MAX_S
                shared.prepare_neighbor(fills_log=case.is_writing)
                shared.prepare()
            with closing(Trial(case, shared)) as trial:
                trial.run()
            if case.is_writing or not trial.is_server_reusable:
                shared = None
            yield trial.outcome


class Trial:
    """One case on a prepared apiserver."""

    def __init__(self, case: Case, dataset: Dataset) -> None:
        self.outcome = Outcome(case)
        self.is_server_reusable = False
        self._case = case
        self._dataset = dataset
        self._server = dataset.server
        self._pids = (self._server.pid, *self._server.store_pids)
        self._links: list[Link] = []
        self._before_mb = 0.0

    def run(self) -> None:
        self._before_mb = reset_peak(self._server)
        try:
            self._start_clients()
            self.outcome.grown_mb = self._read_growth_mb()
            if self.outcome.grown_mb > compute_limit_mb(self._case):
                self.outcome.faults.append("memory")
            if self.outcome.grown_mb < ABORT_MB:
                self._check_others()
                self._check_first_answer()
                self.close()
                self.is_server_reusable = self._drive_until_quiet(WORK_MAX_S / 2)
        except (OSError, http.client.HTTPException, WrongAnswer) as error:
            self.outcome.grown_mb = self.outcome.grown_mb or self._read_growth_mb()
            self.outcome.faults.append(f"{type(error).__name__}: {error}")
        if traceback := "".join(self._server.read_log().partition("Traceback")[1:]):
            self.outcome.faults.append(traceback[:3000])
            self.is_server_reusable = False

    def close(self) -> None:
        for link in self._links:
            link.close()

    def _start_clients(self) -> None:
        """Starts the clients, and returns when the apiserver has done for them what it can."""
        case = self._case
        if "replaced" in case.options:
            for number in range(REPLACING_CLIENTS):
                self._connect([1])
                self._drive_until_quiet(WORK_MAX_S / 4)
                if self._read_growth_mb() > ABORT_MB:
                    return
                self._drive_during(self._replace_objects, number)
        else:
            self._connect(_plan_connections(case))
        self._drive_until_quiet(WORK_MAX_S)
        if case.is_single_fast_reader:
            self._read_first_answer()

    def _connect(self, stream_counts: list[int]) -> None:
        case = self._case
        request = self._dataset.build_request(case)
        for stream_count in stream_counts:
            user = TENANTS[len(self._links) % USERS if case.crowd == "users" else 0]
            answers = [Answer(is_kept=not self._links) for _ in range(stream_count)]
            self._links.append(open_link(self._server, case.protocol, request, case.speed, user, answers))

    def _replace_objects(self, number: int) -> None:
        if self._case.is_deleting:
            self._server.send("DELETE", self._dataset.path)  # the tenant's request can be waiting
            self._dataset.create_objects()
        else:
            self._dataset.replace_objects(number)

    def _check_others(self) -> None:
        """Several users together may delay another user, but not an administrator."""
        users = ["admin"] if self._case.crowd == "users" else ["admin", "neighbor"]
        for user in users:
            self._drive_during(self._request_as, user)

    def _request_as(self, user: str) -> None:
        """Reads an object of 1 MB and a large list. Notes a fault after an error or a wait."""
        for what, path in (("object", f"{NEIGHBORS_MAPS}/large-0"), ("list", NEIGHBORS_MAPS)):
            before_s = self._read_idle_s()
            try:
                self._server.send("GET", path, user=user)
            except (OSError, http.client.HTTPException) as error:
                self.outcome.faults.append(f"the {what} of {user} failed: {error!s:.80}")
                return
            if (waited_s := self._read_idle_s() - before_s) > IDLE_WAIT_MAX_S:
                self.outcome.faults.append(f"the {what} of {user} waited for {waited_s:.0f} s")

    def _check_first_answer(self) -> None:
        """The apiserver may reject or abort the requests of a crowd or of a slow client, and may end their watches."""
        first, *others = self._links
        for link in others:
            link.close()
        first.speed = "fast"
        names = self._read_first_answer()
        (answer,) = first.answers
        expected = first.request.names
        # With `replaced`, the administrator can delete some objects before the tenant does.
        can_be_partial = self._case.is_watch or (self._case.is_deleting and "replaced" in self._case.options)
        if answer.status == 429 or answer.is_aborted:
            self.outcome.ending = "aborted" if answer.is_aborted else "rejected"
        elif answer.status >= 300:
            raise WrongAnswer(f"status {answer.status}: {b''.join(answer.parts)[:200]!r}")
        elif answer.is_open and not self._case.is_watch:
            raise WrongAnswer("the response does not end")
        elif (sorted(names[: len(expected)]) if self._case.is_watch else names) == expected:
            self.outcome.ending = "complete"
        elif can_be_partial and answer.is_complete and len(set(names)) == len(names) and set(names) < set(expected):
            self.outcome.ending = "ended early"
        else:
            raise WrongAnswer(f"expected {len(expected)} objects, and received {len(names)}: {names[:3]}…")
        if self._case.is_single_fast_reader and self.outcome.ending != "complete":
            raise WrongAnswer("a single fast client has not received its response")

    def _read_first_answer(self) -> list[str]:
        """Reads until the response ends, or until a watch has sent all objects. Returns their names."""
        first = self._links[0]
        (answer,) = first.answers
        end_s = self._read_idle_s() + PATIENCE_S
        while answer.is_open and self._read_idle_s() < end_s and self._read_growth_mb() < 2 * ABORT_MB:
            if self._drive_until_quiet(WORK_MAX_S) and self._case.is_watch and answer.status == 200:
                names = list_received_names(self._case, answer, self._dataset)
                if len(names) >= len(first.request.names):
                    return names
        has_content = answer.status in (200, 201) and (answer.is_complete or self._case.is_watch)
        return list_received_names(self._case, answer, self._dataset) if has_content else []

    def _drive_until_quiet(self, work_max_s: float) -> bool:
        """Lets the clients run. Returns true if the servers have no more work, and false if they have worked too long."""
        first = previous = read_activity(*self._pids)
        quiet_ticks = 0
        while quiet_ticks < QUIET_TICKS:
            is_client_busy = self._tick()
            activity = read_activity(*self._pids)
            is_server_busy = activity.has_work or activity.running_s - previous.running_s > TICK_S / 4
            quiet_ticks = 0 if is_client_busy or is_server_busy else quiet_ticks + 1
            previous = activity
            if activity.running_s - first.running_s > work_max_s or self._read_growth_mb() > 2 * ABORT_MB:
                return False
        return True

    def _drive_during(self, function: Callable[..., None], argument: object) -> None:
        with ThreadPoolExecutor(1) as thread:
            call = thread.submit(function, argument)
            while not call.done():
                self._tick()
            call.result()

    def _tick(self) -> bool:
        """Lets the clients run for TICK_S. Returns true if a client that does not trickle has moved bytes."""
        end_s = time.monotonic() + TICK_S
        is_busy = False
        is_tick = True
        while is_tick or time.monotonic() < end_s:
            moved = [link for link in self._links if link.advance(is_tick=is_tick)]
            is_busy |= any(link.speed != "trickle" for link in moved)
            is_tick = False
            if not moved:
                listening = [link for link in self._links if link.is_listening()]
                select.select(listening, [], [], max(0, end_s - time.monotonic()))
        return is_busy

    def _read_growth_mb(self) -> float:
        return self._server.read_mb("VmHWM") - self._before_mb

    def _read_idle_s(self) -> float:
        """Returns a clock that stops while a thread of the servers or of the test works or waits for a processor."""
        activity = read_activity(*self._pids, os.getpid())
        return time.monotonic() - activity.running_s - activity.queued_s


def _plan_connections(case: Case) -> list[int]:
    """Returns the number of requests on each connection. The first has one, whose response the test checks."""
    if case.crowd == "one":
        return [1]
    client_count = OBJECT_CLIENTS if case.verb in OBJECT_VERBS else COLLECTION_CLIENTS
    stream_count = STREAMS_PER_CONNECTION if case.protocol.startswith("http2") else 1
    return [1] + [stream_count] * (client_count // stream_count)
