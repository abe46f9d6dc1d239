"""Runs a program in a network of its own (Linux), and serves all its connections from outside.

    the program connects to …     this module connects it to …
    its name server               `name_server`, which asks the cluster or this computer's servers
    any other address             the cluster or the same address on this computer's network, as `Session.dial` decides
    localhost                     the same port of this computer; ports of the program appear on this computer too

`launcher` creates the namespaces.

In its own network, the program can send no pings and no UDP besides DNS, and reaches the internet only with IPv4. A
connection to a closed port opens and is then reset. The cluster's addresses are the /16 (IPv6: /48) around the agent
and around the Service `kubernetes`, and other private addresses that have a name in the cluster's DNS.
"""

import asyncio
import contextlib
import os
import socket
import sys
import tempfile
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from ipaddress import ip_address
from multiprocessing import Pipe
from pathlib import Path

from k8sfromscratch.core.network.families import format_host
from k8sfromscratch.linux.listeners import NETLINK_SOCK_DIAG, list_listeners
from k8sfromscratch.tools.develop import launcher
from k8sfromscratch.tools.develop.agent.streams import Stream, Tasks, Tcp, describe_failure, listen, splice
from k8sfromscratch.tools.develop.container import Container
from k8sfromscratch.tools.develop.mounted_files import Files
from k8sfromscratch.tools.develop.name_server import NameServer
from k8sfromscratch.tools.develop.session import Session, report

MIRROR_S = 0.2
"""A new listening port appears on the other side after at most this time."""
_SO_ORIGINAL_DST = 80
_LOOPBACKS = {"0.0.0.0": ("127.0.0.1",), "::": ("127.0.0.1", "::1"), "::ffff:127.0.0.1": ("127.0.0.1",)}

CreateSocket = Callable[[int, int, int], socket.socket]
"""Creates a socket of a family, type and protocol in one network."""


class Unavailable(Exception):
    """This computer cannot give the program its own network, for the reason in the message."""


async def start_in_private_network(
    stack: contextlib.AsyncExitStack, session: Session, command: Sequence[str], container: Container
) -> asyncio.subprocess.Process:
    """Starts the program. Its network works until `stack` ends. Raises Unavailable before the program starts."""
    tasks = await stack.enter_async_context(Tasks())
    names, ipv6_networks = NameServer(session, tasks), session.list_ipv6_networks()
    control, far_control = Pipe()
    sockets, far_sockets = socket.socketpair()
    stack.enter_context(sockets)
    create = partial(_create_inside, sockets)
    with control, tempfile.TemporaryDirectory(prefix="kfs-") as staging:
        with far_control, far_sockets:
            descriptors = far_control.fileno(), far_sockets.fileno()
            words = "-P", "-m", launcher.__name__, *map(str, descriptors)
            process = await asyncio.create_subprocess_exec(sys.executable, *words, pass_fds=descriptors)
        try:
            control.send((staging, ipv6_networks, {**container.mounts, **_build_resolver_files(names)}))
            if reason := await asyncio.to_thread(control.recv):
                raise OSError(reason)
            for address in ("127.0.0.1", "::1") if ipv6_networks else ("127.0.0.1",):
                redirected = _bind(create, address, launcher.REDIRECT_PORT)
                stack.callback((await listen(tasks, partial(_serve_redirected, session), sock=redirected)).close)
            await names.listen(stack, _bind(create, "127.0.0.1", 53, socket.SOCK_DGRAM), _bind(create, "127.0.0.1", 53))
            mirror = _Mirror(stack, tasks, create)
            await mirror.update()
            control.send((list(command), {**os.environ, **container.variables, "KFS_ROOT": ""}))
        except (OSError, EOFError) as error:
            control.close()
            await process.wait()
            raise Unavailable(str(error) or "the launcher has ended") from error
    tasks.start(mirror.run())
    session.dial_program = partial(_dial_localhost, create)
    return process


def _build_resolver_files(names: NameServer) -> dict[str, Files]:
    """Returns the mounts that send all questions to port 53, past mDNS, systemd-resolved and nscd."""
    texts = {"/etc/resolv.conf": f"nameserver 127.0.0.1\nsearch {' '.join(names.searches)}\noptions ndots:5\n"}
    if (switch := Path("/etc/nsswitch.conf")).exists():
        others = [line for line in switch.read_text().splitlines() if not line.startswith("hosts:")]
        texts[str(switch)] = "\n".join([*others, "hosts: files myhostname dns\n"])
    caches: dict[str, Files] = {"/var/run/nscd": {}} if Path("/var/run/nscd").is_dir() else {}
    return caches | {path: {"": (text.encode(), 0o644)} for path, text in texts.items()}


def _create_inside(sockets: socket.socket, family: int, kind: int, protocol: int) -> socket.socket:
    sockets.send(bytes((family, kind, protocol)))
    code, descriptors, _, _ = socket.recv_fds(sockets, 1, 1, socket.MSG_CMSG_CLOEXEC)
    if not descriptors:
        raise OSError(f"cannot create a socket in the program's network: {os.strerror(int.from_bytes(code))}")
    return socket.socket(family, kind, protocol, descriptors[0])


def _create_for(create: CreateSocket, address: str, kind: int = socket.SOCK_STREAM) -> socket.socket:
    # asyncio turns off Nagle's delay only if the protocol is named.
    protocol = socket.IPPROTO_TCP if kind == socket.SOCK_STREAM else 0
    created = create(socket.AF_INET6 if ":" in address else socket.AF_INET, kind, protocol)
    created.setblocking(False)
    return created


def _bind(create: CreateSocket, address: str, port: int, kind: int = socket.SOCK_STREAM) -> socket.socket:
    with contextlib.ExitStack() as on_error:
        bound = on_error.enter_context(_create_for(create, address, kind))
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        bound.bind((address, port))
        on_error.pop_all()
    return bound


async def _dial(create: CreateSocket, address: str, port: int) -> Stream:
    with contextlib.ExitStack() as on_error:
        client = on_error.enter_context(_create_for(create, address))
        await asyncio.get_running_loop().sock_connect(client, (address, port))
        on_error.pop_all()
    return Tcp(*await asyncio.open_connection(sock=client))


async def _dial_localhost(create: CreateSocket, port: int) -> Stream:
    try:
        return await _dial(create, "127.0.0.1", port)
    except ConnectionRefusedError:
        return await _dial(create, "::1", port)


async def _serve_redirected(session: Session, client: Tcp) -> None:
    is_ipv6 = client.socket.family == socket.AF_INET6
    original = client.socket.getsockopt(socket.IPPROTO_IPV6 if is_ipv6 else socket.IPPROTO_IP, _SO_ORIGINAL_DST, 28)
    address, port = str(ip_address(original[8:24] if is_ipv6 else original[4:8])), int.from_bytes(original[2:4])
    try:
        server = await session.dial(address, port)
    except OSError as error:
        # The program's `connect` has succeeded already, so it sees only a reset.
        report(f"cannot connect to {format_host(address, port)}: {describe_failure(error)}")
        raise
    await splice(client, server)


class _Mirror:
    """Makes the listening ports of localhost the same in both networks."""

    def __init__(self, stack: contextlib.AsyncExitStack, tasks: Tasks, create_inside: CreateSocket) -> None:
        self._tasks = tasks
        self._networks: Mapping[bool, CreateSocket] = {True: create_inside, False: socket.socket}
        self._netlinks = {
            is_inside: stack.enter_context(create(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_SOCK_DIAG))
            for is_inside, create in self._networks.items()
        }
        self._copies: dict[tuple[bool, str, int], asyncio.Server] = {}
        """Our listeners, by the network, address and port of their original."""
        stack.callback(self._close, self._copies)

    async def run(self) -> None:
        while True:
            await asyncio.sleep(MIRROR_S)
            await self.update()

    async def update(self) -> None:
        own = {os.fstat(server.sockets[0].fileno()).st_ino for server in self._copies.values()}
        originals = {
            (is_inside, loopback, port)
            for is_inside, netlink in self._netlinks.items()
            for address, port, inode in list(list_listeners(netlink))
            if inode not in own and port not in (launcher.REDIRECT_PORT, 53)
            for loopback in _LOOPBACKS.get(address) or ([address] if ip_address(address).is_loopback else [])
        }
        self._close(self._copies.keys() - originals)
        for key in originals - self._copies.keys():
            is_inside, address, port = key
            try:
                bound = _bind(self._networks[not is_inside], address, port)
            except OSError:
                continue  # both sides use the port, or it needs root
            self._copies[key] = await listen(self._tasks, partial(self._serve, *key), sock=bound)

    def _close(self, keys: Iterable[tuple[bool, str, int]]) -> None:
        for key in list(keys):
            self._copies.pop(key).close()

    async def _serve(self, is_inside: bool, address: str, port: int, client: Tcp) -> None:
        await splice(client, await _dial(self._networks[is_inside], address, port))
