"""api-address: keeps one IP address on a master whose apiserver is ready, so that clients need to know no master.

    GET /readyz of the own apiserver ──► core.network.load_balancers.announcer ◄──► heartbeats (UDP broadcast)
                                                         │
                                 the address on the network interface, and ARP announcements

The masters agree without etcd and without the API. An apiserver that stops fails /readyz first, and continues to serve
for its `--shutdown-delay-duration`. The address moves in this time. If a master is lost, another one takes the address
after the announcer's `SILENCE_S`.

The address has a short lifetime in the kernel. It therefore also disappears if this process is killed or hangs.
"""

import asyncio
import contextlib
import logging
import socket
import time

from k8sfromscratch.client.https import HttpsTransport
from k8sfromscratch.client.transport import NotConnected, TransportError
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.tls.contexts import TlsError, client_context
from k8sfromscratch.components.api_address.config import ApiAddressFlags
from k8sfromscratch.core.network.apiserver_balancer import (
    Backend,
    CheckResult,
    State,
    record_check,
    record_failed_connection,
)
from k8sfromscratch.core.network.load_balancers import arp
from k8sfromscratch.core.network.load_balancers.announcer import Announcer, Heartbeat
from k8sfromscratch.linux.broadcasts import EVERYONE, open_receiver, open_sender, receive
from k8sfromscratch.linux.command import CommandError
from k8sfromscratch.linux.interfaces import find_interface, lease_address, remove_address

log = logging.getLogger(__name__)

LIFETIME_S = 4
RENEWAL_S = 1.0
"""A busy machine can miss two renewals without losing the address."""


class AddressKeeper:
    """Takes and releases the address on one master."""

    def __init__(self, flags: ApiAddressFlags, interface: str) -> None:
        self._flags, self._interface, self._address = flags, interface, str(flags.address)
        self._apiserver = Backend(flags.apiserver)
        self._announcer = Announcer(flags.node_name, time.monotonic())
        self._wake = asyncio.Event()

    async def check(self, transport: HttpsTransport) -> None:
        """Checks the apiserver until canceled."""
        while True:
            try:
                reply = await transport.request("GET", "/readyz", timeout_s=self._flags.check_timeout)
                result = CheckResult.READY if reply.status == 200 else CheckResult.NOT_READY
                has_changed = record_check(self._apiserver, result)
            except NotConnected:
                has_changed = record_failed_connection(self._apiserver)
            except TransportError:
                has_changed = record_check(self._apiserver, CheckResult.NONE)
            if has_changed:
                log.info("the apiserver is %s", self._apiserver.state.value)
                self._wake.set()
            await asyncio.sleep(self._flags.check_interval)

    async def keep(self) -> None:
        """Holds the address whenever the announcer selects this master. Releases it when canceled. Raises OSError."""
        loop, others = asyncio.get_running_loop(), (EVERYONE, self._flags.port)
        with (
            open_receiver(self._interface, self._flags.port) as receiver,
            open_sender(self._interface) as sender,
            socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0) as frames,
        ):
            frames.bind((self._interface, 0))
            await remove_address(self._address, self._interface)  # a killed process has left it
            loop.add_reader(receiver.fileno(), self._receive, receiver)
            try:
                await self._follow_announcer(sender, frames)
            finally:
                loop.remove_reader(receiver.fileno())
                await remove_address(self._address, self._interface)
                for heartbeat in self._announcer.release_all():
                    sender.sendto(heartbeat.encode(), others)

    def _receive(self, receiver: socket.socket) -> None:
        for packet in receive(receiver):
            with contextlib.suppress(ValueError):
                self._announcer.receive(Heartbeat.decode(packet), time.monotonic())
        self._wake.set()

    async def _follow_announcer(self, sender: socket.socket, frames: socket.socket) -> None:
        renewal_s = 0.0
        while True:
            self._wake.clear()
            now_s = time.monotonic()
            self._announcer.set_eligible([self._address] if self._apiserver.state is State.READY else [], now_s)
            output = self._announcer.step(now_s)
            for heartbeat in output.heartbeats:
                sender.sendto(heartbeat.encode(), (EVERYONE, self._flags.port))
            if output.lost:
                log.info("releasing %s", self._address)
                await remove_address(self._address, self._interface)
            if output.taken:
                log.info("taking %s", self._address)
            if output.taken or (self._announcer.held and now_s >= renewal_s):
                await lease_address(self._address, self._interface, LIFETIME_S)
                renewal_s = now_s + RENEWAL_S
            if output.announced:
                for frame in arp.build_announcements(self._address, frames.getsockname()[4]):
                    frames.send(frame)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(None if output.next_s is None else output.next_s - time.monotonic()):
                    await self._wake.wait()


async def run(flags: ApiAddressFlags, env: Env) -> None:
    """Runs the process."""
    try:
        tls = client_context(ca_file=flags.certificate_authority)
        keeper = AddressKeeper(flags, await find_interface(str(flags.node_ip)))
    except (TlsError, CommandError) as error:
        raise StartError(str(error)) from error
    transport = HttpsTransport(flags.apiserver, tls=tls)
    try:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(keeper.check(transport))
            tasks.create_task(keeper.keep())
    finally:
        await transport.close()
