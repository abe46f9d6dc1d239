"""Forwards queries to other name servers: the Corefile's directive `forward`.

A server that fails is checked every half second until it answers. While it is down, queries go to the others. If all are
down, one of them is asked anyway, because the checks can be wrong.
"""

import asyncio
import logging
import ssl
from dataclasses import dataclass

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.dns_exchange import DatagramPool
from k8sfromscratch.component_base.long_work import run_sized
from k8sfromscratch.components.dns.exchange import ConnectionPool, build_tls_context
from k8sfromscratch.components.dns.metrics import DnsMetrics
from k8sfromscratch.core.protocols.dns.encoded import Encoded, scan_answer
from k8sfromscratch.core.protocols.dns.forwarding import ForwardSettings, Upstream, order_upstreams
from k8sfromscratch.core.protocols.dns.message import TRUNCATED, Query, build_query
from k8sfromscratch.core.protocols.dns.records import IN, NS

log = logging.getLogger(__name__)

DEADLINE_S = 5.0
"""Time for all attempts of one query. Clients repeat a query after 5 s."""
PASSES = 2
"""Each server is asked at most this often for one query."""
CHECK_S = 1.0


class ForwardError(Exception):
    """No name server returned a usable response, or the configuration names no server."""


class LimitExceeded(ForwardError):
    """Too many queries are waiting for other name servers."""


@dataclass(slots=True)
class _Server:
    upstream: Upstream
    pool: ConnectionPool
    datagrams: DatagramPool
    fails: int = 0
    check: asyncio.Task[None] | None = None


class Forwarder:
    """Forwards the queries of one `forward` directive."""

    def __init__(self, settings: ForwardSettings, env: Env, metrics: DnsMetrics) -> None:
        """Raises OSError if a TLS file cannot be read."""
        self.settings, self._env, self._metrics = settings, env, metrics
        self._running = self._turn = 0
        has_tls = any(upstream.is_tls for upstream in settings.upstreams)
        context = build_tls_context(settings.tls_files) if has_tls else None
        self._servers = [
            _Server(upstream, self._build_pool(upstream, context), DatagramPool(upstream))
            for upstream in settings.upstreams
        ]

    def _build_pool(self, upstream: Upstream, context: ssl.SSLContext | None) -> ConnectionPool:
        name = upstream.server_name or self.settings.tls_server_name
        return ConnectionPool(upstream, self._env, context if upstream.is_tls else None, name)

    def close(self) -> None:
        for server in self._servers:
            server.pool.close()
            server.datagrams.close()
            if server.check is not None:
                server.check.cancel()

    async def forward(self, query: Query, *, tcp: bool) -> Encoded:
        """Returns the answer of the first server that has a usable one. Raises ForwardError."""
        settings = self.settings
        if not self._servers:
            raise ForwardError("no upstream name server is configured")
        if settings.max_concurrent and self._running >= settings.max_concurrent:
            self._metrics.forward_rejects.inc()
            raise LimitExceeded(f"concurrent queries exceeded maximum {settings.max_concurrent}")
        self._running += 1
        self._turn += 1
        try:
            return await self._ask_servers(query, tcp)
        finally:
            self._running -= 1

    async def _ask_servers(self, query: Query, tcp: bool) -> Encoded:
        settings = self.settings
        healthy = [s for s in self._servers if not settings.max_fails or s.fails < settings.max_fails]
        if not healthy:
            self._metrics.forward_broken.inc()
            if settings.fails_fast:
                raise ForwardError("no healthy proxies")
        ordered = order_upstreams(settings.policy, healthy or self._servers, self._turn, self._env.rng.shuffle)
        errors, last = list[str](), None
        end_s = self._env.clock.monotonic() + DEADLINE_S
        for server in ordered * PASSES:
            left_s = end_s - self._env.clock.monotonic()
            if left_s <= 0:
                break
            try:
                answer = await self._ask(server, query, tcp, min(settings.read_timeout_s, left_s))
            except (OSError, ValueError, asyncio.IncompleteReadError) as error:  # includes TimeoutError
                errors.append(f"{server.upstream}: {str(error) or 'i/o timeout'}")
                self._start_check(server)
                continue
            if answer.rcode not in settings.failover_codes:
                return answer
            last = answer
        if last is not None:
            return last
        raise ForwardError("; ".join(dict.fromkeys(errors)))

    async def _ask(self, server: _Server, query: Query, tcp: bool, timeout_s: float) -> Encoded:
        """Raises OSError, ValueError or asyncio.IncompleteReadError."""
        settings, upstream = self.settings, server.upstream
        packet = build_query(query, self._env.rng.getrandbits(16))
        began_s = self._env.clock.monotonic()
        if upstream.is_tls or settings.uses_tcp or (tcp and not settings.prefers_udp):
            answer = await self._ask_by_stream(server, packet, query, timeout_s)
        else:
            answer = scan_answer(await server.datagrams.exchange(packet, timeout_s), query)
            if tcp and answer.flags & TRUNCATED:
                answer = await self._ask_by_stream(server, packet, query, timeout_s)
        self._metrics.proxy_durations[str(upstream), answer.rcode].observe(self._env.clock.monotonic() - began_s)
        return answer

    async def _ask_by_stream(self, server: _Server, packet: bytes, query: Query, timeout_s: float) -> Encoded:
        async with asyncio.timeout(timeout_s):
            response, is_reused = await server.pool.exchange(packet)
        counter = self._metrics.proxy_reused if is_reused else self._metrics.proxy_opened
        counter.labels("forward", str(server.upstream), "tcp-tls" if server.upstream.is_tls else "tcp").inc()
        return await run_sized(len(response), scan_answer, response, query)

    def _start_check(self, server: _Server) -> None:
        if self.settings.max_fails and (server.check is None or server.check.done()):
            server.check = asyncio.create_task(self._check_until_healthy(server), name=f"check {server.upstream}")

    async def _check_until_healthy(self, server: _Server) -> None:
        """Any response shows that the server works."""
        settings = self.settings
        query = Query(0, settings.health_name, b"", NS, IN, settings.health_recursion, 512, edns=False)
        while True:
            packet = build_query(query, self._env.rng.getrandbits(16))
            try:
                if server.upstream.is_tls or settings.uses_tcp:
                    await asyncio.wait_for(server.pool.exchange(packet), CHECK_S)
                else:
                    await server.datagrams.exchange(packet, CHECK_S)
            except (OSError, ValueError, asyncio.IncompleteReadError):
                server.fails += 1
                self._metrics.proxy_failed_checks.labels("forward", str(server.upstream)).inc()
                if server.fails == settings.max_fails:
                    log.warning("the name server %s does not answer; others are asked instead", server.upstream)
            else:
                if server.fails >= settings.max_fails:
                    log.info("the name server %s answers again", server.upstream)
                server.fails = 0
                return
            await asyncio.sleep(settings.health_check_s)
