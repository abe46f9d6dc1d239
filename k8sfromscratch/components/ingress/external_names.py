"""Resolves the names of Services of the type ExternalName, and again when the TTL of their addresses ends."""

import asyncio
import contextlib
import logging
import socket
from collections.abc import Callable, Iterator, Sequence, Set
from ipaddress import ip_address
from pathlib import Path

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.dns_exchange import exchange_by_udp
from k8sfromscratch.core.containers.names import parse_resolv_conf
from k8sfromscratch.core.protocols.dns.forwarding import Upstream
from k8sfromscratch.core.protocols.dns.message import NOERROR, NXDOMAIN, RCODE_NAMES, Answer, Query, build_query
from k8sfromscratch.core.protocols.dns.names import parse_name
from k8sfromscratch.core.protocols.dns.records import AAAA, IN, A

log = logging.getLogger(__name__)

RESOLV_CONF = Path("/etc/resolv.conf")
ANSWER_S = 2.0
"""Time for the response of one server."""
PASSES = 2
"""Each server is asked at most this often for one query."""
RETRY_S = 5.0
"""Time until the next query for a name without an address."""
TTL_MIN_S, TTL_MAX_S = 1, 3600
START_S = 5.0
"""Time that a new pod waits for the first addresses."""


class ExternalNames:
    """The present addresses. `list_names` returns the names to resolve. `on_change` is called if an address changes.

    `servers` are the DNS servers, by default those in /etc/resolv.conf.
    """

    def __init__(
        self,
        env: Env,
        list_names: Callable[[], Set[str]],
        on_change: Callable[[], None],
        servers: Sequence[Upstream] = (),
    ) -> None:
        self._env, self._list_names, self._on_change, self._servers = env, list_names, on_change, servers
        self._addresses: dict[str, tuple[str, ...]] = {}
        self._is_outdated, self._resolved = asyncio.Event(), asyncio.Event()

    def find(self, name: str) -> tuple[str, ...] | None:
        """Returns the sorted IP addresses, none if the name has none, or None if it is not resolved yet."""
        return self._addresses.get(name)

    def refresh(self) -> None:
        """Resolves new names now, and forgets those that `list_names` no longer returns."""
        self._is_outdated.set()

    async def wait_resolved(self) -> None:
        """Returns when all names have been resolved once, or after START_S, because other backends must not wait."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(START_S):
                await self._resolved.wait()

    async def run(self) -> None:
        """Resolves the names until canceled."""
        watching: dict[str, asyncio.Task[None]] = {}
        async with asyncio.TaskGroup() as tasks:
            while True:
                self._is_outdated.clear()
                names = self._list_names()
                for name in watching.keys() - names:
                    watching.pop(name).cancel()
                    self._addresses.pop(name, None)
                for name in names - watching.keys():
                    watching[name] = tasks.create_task(self._watch(name))
                self._check_resolved()
                await self._is_outdated.wait()

    def _check_resolved(self) -> None:
        if not self._resolved.is_set() and self._list_names() <= self._addresses.keys():
            self._resolved.set()

    async def _watch(self, name: str) -> None:
        """Keeps the known addresses if no DNS server answers."""
        while True:
            try:
                found, ttl_s = await self._resolve(name)
            except (OSError, ValueError) as error:  # includes TimeoutError
                log.warning("cannot resolve the external name %s: %s", name, error or "no DNS server answers")
                found, ttl_s = self._addresses.get(name, ()), RETRY_S
            if found != self._addresses.get(name):
                self._addresses[name] = found
                self._on_change()
            self._check_resolved()
            await asyncio.sleep(ttl_s)

    async def _resolve(self, name: str) -> tuple[tuple[str, ...], float]:
        """Returns the addresses and their TTL in seconds. Raises OSError or ValueError if the answer is missing."""
        with contextlib.suppress(ValueError):
            return (str(ip_address(name)),), TTL_MAX_S
        for kind in _list_types():
            answer = await self._ask(Query(0, parse_name(name), b"", kind, IN, True, 512, edns=False))
            if found := sorted({str(record.data) for record in answer.records if record.type == kind}):
                ttl_s = min(record.ttl_s for record in answer.records)
                return tuple(found), min(max(ttl_s, TTL_MIN_S), TTL_MAX_S)
        return (), RETRY_S

    async def _ask(self, query: Query) -> Answer:
        """Returns the first usable answer. Raises the last error if no server has one."""
        from k8sfromscratch.core.protocols.dns.encoded import parse_answer  # most clusters have no such Service

        last: Exception = OSError("no DNS server is configured")
        for server in [*(self._servers or _read_servers())] * PASSES:
            packet = build_query(query, self._env.rng.getrandbits(16))
            try:
                answer = parse_answer(await exchange_by_udp(server, packet, ANSWER_S), query)
            except (OSError, ValueError) as error:
                last = error
                continue
            if answer.rcode in (NOERROR, NXDOMAIN):
                return answer
            last = OSError(f"{server.address} answers {RCODE_NAMES.get(answer.rcode, answer.rcode)}")
        raise last


def _read_servers() -> Iterator[Upstream]:
    """Reads the file for each query, because it can change."""
    yield from (Upstream(address) for address in parse_resolv_conf(RESOLV_CONF.read_text()).servers)


def _list_types() -> tuple[int, int]:
    """Returns the types of address records, first that of the family with a route out of the pod."""
    with contextlib.suppress(OSError), socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        probe.connect(("192.0.2.1", 9))  # sends nothing
        return A, AAAA
    return AAAA, A
