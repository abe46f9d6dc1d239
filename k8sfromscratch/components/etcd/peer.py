"""The connection to one other member: reconnects after failures and sends Raft messages.

    connect ─► probe: is it the right member of this cluster? ─► active: send messages without waiting for responses
       ▲            └─ no: log it once                         │ broken, silent, rejected
       └─────────── pause, twice as long each time ◄───────────┘

Messages that cannot be sent are dropped, and Raft learns that the member is unreachable. It repeats what is still
needed. The sender therefore never waits for a slow member, and no queue grows.
"""

import asyncio
import logging
from collections.abc import Sequence
from typing import Protocol

from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.component_base.telemetry.histogram import FastHistogram
from k8sfromscratch.components.etcd import peer_messages as wire
from k8sfromscratch.components.etcd.certificates import ClientTls
from k8sfromscratch.components.etcd.peer_link import PeerLink, PeerRefused, connect
from k8sfromscratch.components.etcd.raft import raftpb
from k8sfromscratch.components.etcd.raft.types import Message
from k8sfromscratch.core.backoff import backoff_s
from k8sfromscratch.storage.interface import Unavailable

log = logging.getLogger(__name__)

UNSENT_MAX_BYTES = 32 * 1024 * 1024
"""Unsent data after which messages are dropped: several times Raft's window of 8 MiB, for a member that reads slowly.
"""
PAUSE_FIRST_S, PAUSE_MAX_S = 0.02, 0.5
"""Pauses between connection attempts. An election needs connections, so the longest pause is shorter than most
election timeouts.
"""
PROBE_EVERY_S, PROBE_S = 2.0, 5.0
"""A member without a response to a probe for PROBE_S counts as disconnected, even if no connection was reset."""
_ROUND_TRIPS_S = tuple(0.0001 * 2**exponent for exponent in range(16))


class Listener(Protocol):
    """Receives reports about the connection to a peer. `Peers` implements it."""

    def unreachable(self, member: int) -> None:
        """Is called when messages to the member were dropped."""
        ...

    def report_removed(self) -> None:
        """Is called when the other member reports that this one was removed from the cluster."""
        ...

    def urls(self) -> Sequence[str]:
        """Returns the peer URLs of this member."""
        ...


class Peer:
    def __init__(
        self, caller: wire.Caller, urls: Sequence[str], tls: ClientTls, clock: Clock, listener: Listener
    ) -> None:
        self.id, self.urls = caller.to, tuple(urls)
        self._caller, self._tls = caller, tls
        self._clock, self._listener = clock, listener
        self._link: PeerLink | None = None
        self._stream = 0
        self._last_problem = ""
        """The last logged problem, so that each is logged only once."""
        self._retry = asyncio.Event()
        self._reported = False
        self.active_since_s: float | None = None
        """The time on the monotonic clock since which the peer is connected."""
        self.round_trips_s = FastHistogram(_ROUND_TRIPS_S)
        self.sent_bytes = self.dropped = self.disconnected = 0

    @property
    def metadata(self) -> list[tuple[str, str]]:
        return wire.metadata(self._caller, self._listener.urls())

    def send(self, messages: Sequence[Message]) -> None:
        """Sends all messages in order, or drops all of them."""
        link = self._link
        if link is None or link.unsent_bytes(self._stream) > UNSENT_MAX_BYTES:
            self._drop(len(messages))
            return
        for message in messages:
            raw = raftpb.encode_message(message)
            self.sent_bytes += len(raw)
            link.send(self._stream, raw)

    async def ask(self, method: str, message: bytes, timeout_s: float) -> bytes:
        """Sends a request and returns the response. Raises PeerRefused, Unavailable."""
        if self._link is None:
            raise Unavailable(f"member {self.id:x} cannot be reached")
        return await self._link.request(method, message, self.metadata, timeout_s)

    def retry_now(self) -> None:
        """Ends the pause before the next connection attempt, because the member has contacted this one."""
        self._retry.set()

    def set_urls(self, urls: Sequence[str]) -> None:
        """Sets new URLs for the next connection. An existing connection remains, because messages in it would be lost,
        and Raft does not repeat forwarded proposals.
        """
        self.urls = tuple(urls)

    async def run(self) -> None:
        """Keeps a connection open until it is canceled."""
        attempt, pause_s = 0, PAUSE_FIRST_S
        while True:
            url = self.urls[attempt % len(self.urls)]
            attempt += 1
            self._retry.clear()
            try:
                await self._connect_and_wait(url)
                pause_s = PAUSE_FIRST_S
            except Unavailable as error:
                self._log_once(str(error))
            except PeerRefused as error:
                self._log_once(f"{url} rejects this member: {error}")
                if str(error) == wire.REMOVED:
                    self._listener.report_removed()
            try:
                async with asyncio.timeout(pause_s):
                    await self._retry.wait()
            except TimeoutError:
                pause_s = backoff_s(pause_s, PAUSE_MAX_S)

    async def _connect_and_wait(self, url: str) -> None:
        """Connects and returns when the connection is lost. Raises Unavailable or PeerRefused if it never worked."""
        link = await connect(url, self._tls())
        try:
            await self._probe(link)
            self._link, self._stream = link, link.open(wire.MESSAGES, self.metadata)
            self.active_since_s, self._last_problem = self._clock.monotonic(), ""
            log.info("peer %x became active at %s", self.id, url)
            probing = asyncio.create_task(self._probe_periodically(link), name=f"probe {self.id:x}")
            try:
                reason = await asyncio.shield(link.lost)
            finally:
                probing.cancel()
                await asyncio.wait([probing])
            log.warning("peer %x became inactive: %s", self.id, reason)
            if reason == wire.REMOVED:
                self._listener.report_removed()
            self.disconnected += 1
        finally:
            self._link, self.active_since_s = None, None
            link.close()

    async def _probe(self, link: PeerLink) -> None:
        begun = self._clock.monotonic()
        await link.request(wire.PROBE, b"", self.metadata, PROBE_S)
        self.round_trips_s.observe(self._clock.monotonic() - begun)

    async def _probe_periodically(self, link: PeerLink) -> None:
        try:
            while True:
                await asyncio.sleep(PROBE_EVERY_S)
                await self._probe(link)
        except (Unavailable, PeerRefused) as error:
            link.abort(str(error))

    def _drop(self, count: int) -> None:
        """Counts dropped messages and reports them to Raft once, after its current call has returned."""
        self.dropped += count
        if not self._reported:
            self._reported = True
            asyncio.get_running_loop().call_soon(self._report)

    def _report(self) -> None:
        self._reported = False
        self._listener.unreachable(self.id)

    def _log_once(self, problem: str) -> None:
        if problem != self._last_problem:
            self._last_problem = problem
            log.warning("peer %x: %s", self.id, problem)
