"""Answers the queries of one server block. A query passes the directives in CoreDNS's order:

    errors, log ─► rewrite ─► cache ─► template ─► hosts ─► kubernetes ─► loop ─► forward
                                                     └─ a CNAME record: its target is resolved like a new query

`loadbalance` takes effect when the response is built (see `reuse`).
"""

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial
from typing import Any

from prometheus_client import Counter, Gauge

from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.long_work import run_sized
from k8sfromscratch.components.dns.decisions.cache import CachedAnswer, ResponseCache, is_cached_zone
from k8sfromscratch.components.dns.decisions.hosts import answer_from_hosts
from k8sfromscratch.components.dns.decisions.rewrite import rewrite_answer, rewrite_query
from k8sfromscratch.components.dns.decisions.settings import Server
from k8sfromscratch.components.dns.decisions.template import answer_from_templates
from k8sfromscratch.components.dns.decisions.zone import Zone
from k8sfromscratch.components.dns.forward import Forwarder, ForwardError, LimitExceeded
from k8sfromscratch.components.dns.hosts_file import HostsFile
from k8sfromscratch.components.dns.loop import LoopDetector
from k8sfromscratch.components.dns.metrics import DnsMetrics
from k8sfromscratch.components.dns.query_log import ErrorLog
from k8sfromscratch.core.protocols.dns.encoded import Encoded, decode_answer, encode_answer
from k8sfromscratch.core.protocols.dns.message import NOERROR, REFUSED, SERVFAIL, Answer, Query
from k8sfromscratch.core.protocols.dns.names import Name, format_name
from k8sfromscratch.core.protocols.dns.records import ANY, CNAME

log = logging.getLogger(__name__)

ALIASES_MAX = 10
"""Maximum length of a chain of CNAME records."""
NAME_EXPANSION = 16
"""How many times larger a record becomes if its name is a pointer to the longest one."""


@record
class Client:
    """The sender of a query."""

    address: str
    port: int
    tcp: bool


@record
class Reply:
    """An answer, and how long the same question has the same answer."""

    answer: Encoded
    plugin: str = ""
    """The directive that answered."""
    valid_s: float = 0.0
    """Infinite for data of the cluster: a change of the data clears all stored responses."""
    cache_kind: str = ""
    """`success` or `denial`, if the answer was in the cache."""


def build_failure(rcode: int, plugin: str = "") -> Reply:
    return Reply(Encoded(rcode, 0, b"", ()), plugin)


async def _change(query: Query, encoded: Encoded, change: Callable[[Answer], Answer]) -> Encoded:
    """Turns the answer to another question into one for `query`. Raises ValueError."""
    size_bytes = len(encoded.packet) * NAME_EXPANSION
    return await run_sized(size_bytes, lambda: encode_answer(query, change(decode_answer(encoded))))


Resolve = Callable[[Query, Client, tuple[Name, ...]], Awaitable[Reply]]
"""Finds the server block for a query and answers it. The last argument contains the names that led to this one."""


class Chain:
    """Answers the queries of one server block."""

    def __init__(
        self,
        server: Server,
        env: Env,
        metrics: DnsMetrics,
        *,
        label: str,
        zone: Zone | None,
        hosts: HostsFile | None,
        loops: LoopDetector,
        resolve: Resolve,
    ) -> None:
        """`label` is the label `server` of the metrics: `dns://:53`. Raises OSError if a file cannot be read."""
        self.server, self.label = server, label
        self._env, self._metrics, self._zone, self._hosts, self._loops = env, metrics, zone, hosts, loops
        self._resolve = resolve
        self._errors = ErrorLog(server, env)
        self.forwarders = [Forwarder(settings, env, metrics) for settings in server.forwards]
        self._cache = ResponseCache(server.cache) if server.cache else None
        self._cache_labels = (label, ",".join(map(format_name, server.cache.zones)) if server.cache else "", "")
        self._series: dict[tuple[Counter | Gauge, tuple[str, ...]], Any] = {}
        self._refreshes: set[asyncio.Task[None]] = set()
        self._requests = self._misses = 0

    def close(self) -> None:
        self.count()
        for forwarder in self.forwarders:
            forwarder.close()
        for task in self._refreshes:
            task.cancel()

    async def answer(self, query: Query, client: Client, aliases: tuple[Name, ...] = ()) -> Reply:
        """Answers a query. `aliases` are the names whose CNAME records led to it."""
        try:
            changed, undo = rewrite_query(self.server.rewrites, query)
            reply = await self._answer_from_cache(changed, client, aliases)
            if changed is query and not undo:
                return reply
            return replace(reply, answer=await _change(query, reply.answer, partial(rewrite_answer, undo)))
        except LimitExceeded as error:
            self._errors.add(query, str(error))
            return build_failure(REFUSED, "forward")
        except (ForwardError, ValueError) as error:
            self._errors.add(query, str(error))
            return build_failure(SERVFAIL, "forward" if isinstance(error, ForwardError) else "")

    async def _answer_from_cache(self, query: Query, client: Client, aliases: tuple[Name, ...]) -> Reply:
        cache = self._cache
        if cache is None or not is_cached_zone(cache.settings, query.name):
            return await self._answer_from_plugins(query, client, aliases)
        self._requests += 1
        found = cache.get(query, self._env.clock.monotonic())
        if found is None or (found.is_stale and cache.settings.verifies_stale):
            self._misses += 1
            return await self._fill_cache(cache, query, client, aliases, found)
        if found.is_stale or found.needs_prefetch:
            counter = self._metrics.cache_stale if found.is_stale else self._metrics.cache_prefetches
            self._select(counter).inc()
            task = asyncio.create_task(self._refresh(cache, query, client, aliases), name="refresh of a cached answer")
            self._refreshes.add(task)
            task.add_done_callback(self._refreshes.discard)
        self.count_hits(found.kind)
        return Reply(found.answer, "cache", found.valid_s, found.kind)

    def count(self) -> None:
        """Adds the cache's work since the last call to the metrics."""
        cache, metrics = self._cache, self._metrics
        if cache is None:
            return
        self._select(metrics.cache_requests).inc(self._requests)
        self._select(metrics.cache_misses).inc(self._misses)
        self._requests = self._misses = 0
        for kind, entries in cache.entries.items():
            self._select(metrics.cache_entries, kind).set(len(entries))
            self._select(metrics.cache_evictions, kind).inc(cache.evictions[kind])
            cache.evictions[kind] = 0

    def count_hits(self, kind: str, count: int = 1) -> None:
        """Counts answers from the cache."""
        self._select(self._metrics.cache_hits, kind).inc(count)

    def _select(self, metric: Counter | Gauge, *kind: str) -> Any:
        """Returns this cache's series of a metric, and keeps it, because `labels` is slow."""
        if (metric, kind) not in self._series:
            server, *zone = self._cache_labels
            self._series[metric, kind] = metric.labels(server, *kind, *zone)
        return self._series[metric, kind]

    async def _fill_cache(
        self, cache: ResponseCache, query: Query, client: Client, aliases: tuple[Name, ...], stale: CachedAnswer | None
    ) -> Reply:
        """Returns the answer of the other plugins, or the stale one if they fail."""
        try:
            reply = await self._answer_from_plugins(query, client, aliases)
        except ForwardError:
            if stale is None:
                raise
            reply = build_failure(SERVFAIL)
        if stale is not None and reply.answer.rcode == SERVFAIL:
            self._select(self._metrics.cache_stale).inc()
            return Reply(stale.answer, "cache")
        answer = cache.put(query, reply.answer, self._env.clock.monotonic())
        # The cached answer can differ from the one that a change of the cluster's data would give.
        return reply if answer is reply.answer else Reply(answer, reply.plugin)

    async def _refresh(self, cache: ResponseCache, query: Query, client: Client, aliases: tuple[Name, ...]) -> None:
        try:
            reply = await self._answer_from_plugins(query, client, aliases)
        except (ForwardError, ValueError) as error:
            self._errors.add(query, str(error))
            return
        if reply.answer.rcode != SERVFAIL:
            cache.put(query, reply.answer, self._env.clock.monotonic())

    async def _answer_from_plugins(self, query: Query, client: Client, aliases: tuple[Name, ...]) -> Reply:
        """Raises ForwardError or ValueError."""
        server = self.server
        if server.templates:
            answer = answer_from_templates(server.templates, query, client.address)
            if answer is not None:
                valid_s = 0.0 if any(template.uses_remote for template in server.templates) else math.inf
                return await self._follow_alias(answer, "template", valid_s, query, client, aliases)
        if self._hosts is not None:
            answer = answer_from_hosts(self._hosts.settings, self._hosts.table, query)
            if answer is not None:
                return Reply(encode_answer(query, answer), "hosts", math.inf)
        if self._zone is not None:
            answer = self._zone.answer(query)
            if answer is not None:
                return await self._follow_alias(answer, "kubernetes", math.inf, query, client, aliases)
        return await self._forward(query, client)

    async def _follow_alias(
        self, answer: Answer, plugin: str, valid_s: float, query: Query, client: Client, aliases: tuple[Name, ...]
    ) -> Reply:
        """Adds the records of a CNAME record's target. The client expects a complete answer."""
        records = answer.records
        if not records or records[-1].type != CNAME or query.type in (CNAME, ANY):
            return Reply(encode_answer(query, answer), plugin, valid_s)
        target = records[-1].data
        assert isinstance(target, tuple)
        if target in (query.name, *aliases) or len(aliases) >= ALIASES_MAX:
            raise ValueError(f"the CNAME records of {format_name(query.name)} form a loop")
        name = tuple(label.lower() for label in target)
        rest = await self._resolve(replace(query, name=name), client, (*aliases, query.name))

        def add_aliases(found: Answer) -> Answer:
            is_authoritative = found.authoritative and found.rcode == NOERROR
            return replace(found, records=[*records, *found.records], authoritative=is_authoritative)

        return Reply(await _change(query, rest.answer, add_aliases), plugin, min(valid_s, rest.valid_s))

    async def _forward(self, query: Query, client: Client) -> Reply:
        server = self.server
        if server.has_loop and self._loops.is_loop(query):
            raise ForwardError(self._loops.message)
        forwarders = [forwarder for forwarder in self.forwarders if forwarder.settings.accepts(query.name)]
        for i, forwarder in enumerate(forwarders):
            answer = await forwarder.forward(query, tcp=client.tcp)
            if answer.rcode not in forwarder.settings.next_codes or i == len(forwarders) - 1:
                return Reply(answer, "forward")
        if not (server.forwards or server.kubernetes or server.hosts or server.templates):
            return build_failure(REFUSED)
        raise ForwardError("no next plugin found")
