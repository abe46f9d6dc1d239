"""Announces load balancer addresses on the node's network: answers questions for their hardware address.

    heartbeats of other nodes (UDP broadcast) ──► core.network.load_balancers.announcer ──► the addresses that this node holds
    ARP or NDP question for such an address ──► this node's hardware address ──► kube-proxy's rules ──► endpoint

The speaker has its own thread, because an update of many rules would delay heartbeats, and other nodes would take the
addresses. No interface has the addresses. So a node whose kube-proxy has ended does not answer for them any more.

Heartbeats are IPv4 broadcasts, also for IPv6 addresses. The node's interface therefore needs an IPv4 address.
"""

import asyncio
import contextlib
import logging
import select
import socket
import threading
import time
from collections.abc import Callable, Collection
from contextlib import closing

from k8sfromscratch.components.proxy.responders import ArpResponder, NdpResponder, Responder
from k8sfromscratch.core.network.families import get_version
from k8sfromscratch.core.network.load_balancers.announcer import Announcer, Heartbeat
from k8sfromscratch.linux.broadcasts import EVERYONE, open_receiver, open_sender, receive

log = logging.getLogger(__name__)

PORT = 7947
"""UDP port of the heartbeats. MetalLB uses the previous one."""


class Speaker:
    """The speaker of one node. `on_change` is called in the event loop with the addresses that it has taken and lost."""

    def __init__(self, node: str, interface: str, on_change: Callable[[list[str], list[str]], None]) -> None:
        self._node, self._interface, self._on_change = node, interface, on_change
        self._lock = threading.Lock()
        self._eligible: frozenset[str] = frozenset()
        self._is_stopping = False
        self._wake_reader, self._wake_writer = socket.socketpair()
        for end in (self._wake_reader, self._wake_writer):
            end.setblocking(False)

    def set_eligible(self, addresses: Collection[str]) -> None:
        """Replaces the addresses that this node may announce."""
        with self._lock:
            if self._eligible == frozenset(addresses):
                return
            self._eligible = frozenset(addresses)
        self._wake()

    async def run(self) -> None:
        """Announces addresses until canceled, and then releases them. Raises OSError. Can be called only once."""
        loop = asyncio.get_running_loop()
        ended: asyncio.Future[None] = loop.create_future()

        def report(error: Exception | None) -> None:
            if not ended.done():
                if error is None:
                    ended.set_result(None)
                else:
                    ended.set_exception(error)

        def pass_on(taken: list[str], lost: list[str]) -> None:
            loop.call_soon_threadsafe(self._on_change, taken, lost)

        def work() -> None:
            try:
                self._speak(pass_on)
            except Exception as error:
                loop.call_soon_threadsafe(report, error)
            else:
                loop.call_soon_threadsafe(report, None)

        thread = threading.Thread(target=work, name="load balancer speaker", daemon=True)
        thread.start()
        try:
            await asyncio.shield(ended)
        finally:
            self._is_stopping = True
            self._wake()
            with contextlib.suppress(Exception):  # the caller gets it from the first `await`
                await ended
            self._wake_reader.close()
            self._wake_writer.close()

    def _wake(self) -> None:
        with contextlib.suppress(BlockingIOError):  # the thread has not read the last wake-up yet
            self._wake_writer.send(b"\0")

    def _speak(self, on_change: Callable[[list[str], list[str]], None]) -> None:
        with contextlib.ExitStack() as stack:
            responders: dict[int, Responder] = {4: stack.enter_context(closing(ArpResponder(self._interface)))}
            receiver = stack.enter_context(open_receiver(self._interface, PORT))
            sender = stack.enter_context(open_sender(self._interface))
            announcer = Announcer(self._node, time.monotonic())
            poll = select.poll()
            for source in (responders[4], receiver, self._wake_reader):
                poll.register(source, select.POLLIN)
            next_s: float | None = None
            while not self._is_stopping:
                poll.poll(None if next_s is None else max(0.0, next_s - time.monotonic()) * 1000)
                for _ in receive(self._wake_reader):
                    pass
                with self._lock:
                    eligible = self._eligible
                announcer.set_eligible(eligible, time.monotonic())
                if 6 not in responders and any(get_version(address) == 6 for address in eligible):
                    responders[6] = stack.enter_context(closing(NdpResponder(self._interface)))
                    poll.register(responders[6], select.POLLIN)
                # Before the answers to clients: another node may have taken an address.
                for packet in receive(receiver):
                    with contextlib.suppress(ValueError):
                        announcer.receive(Heartbeat.decode(packet), time.monotonic())
                output = announcer.step(time.monotonic())
                next_s = output.next_s
                for heartbeat in output.heartbeats:
                    sender.sendto(heartbeat.encode(), (EVERYONE, PORT))
                for responder in responders.values():
                    responder.hold(announcer.held)
                for address in output.announced:
                    responders[get_version(address)].announce(address)
                if output.taken or output.lost:
                    on_change(output.taken, output.lost)
                for responder in responders.values():
                    responder.answer()
            for heartbeat in announcer.release_all():
                sender.sendto(heartbeat.encode(), (EVERYONE, PORT))
