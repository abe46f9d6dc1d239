"""Finds the server block for each query, and builds the response."""

import logging
from collections.abc import Mapping
from dataclasses import replace

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.dns.chain import Chain, Client, Reply, build_failure
from k8sfromscratch.components.dns.metrics import DROPPED, DnsMetrics, ResponseLabels
from k8sfromscratch.components.dns.query_log import LoggedQuery, log_query
from k8sfromscratch.components.dns.reuse import VERSIONS_MAX, ResponseStore, StoredResponse
from k8sfromscratch.core.protocols.dns.encoded import build_response
from k8sfromscratch.core.protocols.dns.message import (
    BADVERS,
    RCODE_NAMES,
    REFUSED,
    SERVFAIL,
    TCP_SIZE_BYTES,
    Query,
    build_error,
    parse_query,
)
from k8sfromscratch.core.protocols.dns.names import Name, format_name
from k8sfromscratch.core.protocols.dns.records import IN, TYPE_NAMES, FormatError

log = logging.getLogger(__name__)


class Router:
    """Answers the queries that arrive at one port."""

    def __init__(self, port: int, env: Env, metrics: DnsMetrics) -> None:
        self.label = f"dns://:{port}"
        self.chains: Mapping[Name, Chain] = {}
        """The server blocks by zone. A new Corefile replaces them."""
        self.store = ResponseStore()
        self._env, self._metrics = env, metrics
        metrics.before_read.append(self.store.count)

    def close(self) -> None:
        self.store.clear()
        self._metrics.before_read.remove(self.store.count)

    async def respond(self, packet: bytes, client: Client) -> bytes | None:
        """Returns the response to a packet, or None if the packet is too damaged for a response."""
        began_s, generation = self._env.clock.monotonic(), self.store.generation
        try:
            query = parse_query(packet)
        except FormatError as error:
            return build_error(error.ident, error.rcode) if error.ident is not None else None
        zone, chain = self._find_chain(query.name)
        reply = await self._answer(query, client, chain)
        size_max = TCP_SIZE_BYTES if client.tcp else query.udp_size_bytes
        answer = reply.answer
        is_balanced = chain is not None and chain.server.has_loadbalance and len(answer.places) > 1
        addresses = answer.list_addresses(VERSIONS_MAX) if is_balanced else ()
        if len(addresses) > 1:
            answer = answer.rotate(addresses, self._env.rng.randrange(len(addresses)))
        response = build_response(query, answer, size_max)
        tally = self._metrics.tally(
            ResponseLabels(
                self.label,
                DROPPED if zone is None else format_name(zone),
                "tcp" if client.tcp else "udp",
                "2" if ":" in client.address else "1",
                TYPE_NAMES.get(query.type, "other"),
                RCODE_NAMES.get(answer.rcode, str(answer.rcode)),
                reply.plugin,
            )
        )
        duration_s = self._env.clock.monotonic() - began_s
        tally.count += 1
        tally.dnssec += query.dnssec_ok
        tally.durations.observe(duration_s)
        tally.request_sizes.observe(len(packet))
        tally.response_sizes.observe(len(response))
        if chain is not None and chain.server.logs:
            proto = "tcp" if client.tcp else "udp"
            sizes = len(packet), len(response)
            entry = LoggedQuery(query, answer, client.address, client.port, proto, *sizes, duration_s)
            log_query(chain.server.logs, entry)
        elif chain is not None and reply.valid_s > 0 and not client.tcp and not query.dnssec_ok:
            stored = StoredResponse(
                [response[2:]],
                len(addresses) or 1,
                lambda turn: build_response(query, answer.rotate(addresses, turn), size_max)[2:],
                self._env.clock.monotonic() + reply.valid_s,
                tally,
                len(packet),
                lambda hits: chain.count_hits(reply.cache_kind, hits) if reply.cache_kind else None,
            )
            self.store.put(packet, stored, generation, len(answer.places))
        return response

    async def resolve(self, query: Query, client: Client, aliases: tuple[Name, ...]) -> Reply:
        """Answers a query for the target of a CNAME record."""
        _, chain = self._find_chain(query.name)
        return build_failure(REFUSED) if chain is None else await chain.answer(query, client, aliases)

    async def _answer(self, query: Query, client: Client, chain: Chain | None) -> Reply:
        if query.edns_version:
            return build_failure(BADVERS)
        if query.klass != IN or chain is None:
            return build_failure(REFUSED)
        try:
            return await chain.answer(query, client)
        except Exception:
            self._metrics.panics.inc()
            log.exception("answering %s failed", replace(query, asked=b""))
            return build_failure(SERVFAIL)

    def _find_chain(self, name: Name) -> tuple[Name | None, Chain | None]:
        """Returns the longest zone that contains the name, with its server block."""
        for i in range(len(name) + 1):
            chain = self.chains.get(name[i:])
            if chain is not None:
                return name[i:], chain
        return None, None
