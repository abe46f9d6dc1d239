"""Metrics of the DNS server, with CoreDNS's names and labels.

A response that is sent again unchanged (see `reuse`) only increases a number. `DnsMetrics` adds these numbers to the
metrics when a client reads them.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple

from prometheus_client import CollectorRegistry, Counter, Gauge
from prometheus_client.core import CounterMetricFamily, HistogramMetricFamily, Metric
from prometheus_client.registry import Collector

from k8sfromscratch import __version__
from k8sfromscratch.component_base.telemetry.histogram import FastHistogram
from k8sfromscratch.core.protocols.dns.message import RCODE_NAMES

TIME_BUCKETS_S = tuple(0.00025 * 2**i for i in range(16))
SIZE_BUCKETS_BYTES = (0, 100, 200, 300, 400, 511, 1023, 2047, 4095, 8291, 16e3, 32e3, 48e3, 64e3)
DROPPED = "dropped"
"""The label `zone` of queries that no server accepts."""


class ResponseLabels(NamedTuple):
    server: str
    zone: str
    proto: str
    family: str
    """`1` for IPv4, `2` for IPv6."""
    type: str
    rcode: str
    plugin: str


@dataclass(slots=True)
class ResponseTally:
    """Responses with the same labels."""

    count: int = 0
    dnssec: int = 0
    durations: FastHistogram = field(default_factory=lambda: FastHistogram(TIME_BUCKETS_S))
    request_sizes: FastHistogram = field(default_factory=lambda: FastHistogram(SIZE_BUCKETS_BYTES))
    response_sizes: FastHistogram = field(default_factory=lambda: FastHistogram(SIZE_BUCKETS_BYTES))


class DnsMetrics(Collector):
    """All metrics of one process."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self.responses: dict[ResponseLabels, ResponseTally] = {}
        self.proxy_durations = defaultdict[tuple[str, int], FastHistogram](partial(FastHistogram, TIME_BUCKETS_S))
        """By the other name server and the code of its response."""
        self.before_read: list[Callable[[], None]] = []
        """Functions that add counted responses."""
        counter, gauge = partial(Counter, registry=registry), partial(Gauge, registry=registry)
        cache = ["server", "zones", "view"]
        typed_cache = ["server", "type", "zones", "view"]
        proxy = ["proxy_name", "to"]
        self.panics = counter("coredns_panics_total", "Queries that an unexpected error has ended.")
        self.cache_hits = counter("coredns_cache_hits_total", "Answers from the cache.", typed_cache)
        self.cache_requests = counter("coredns_cache_requests_total", "Queries that the cache could answer.", cache)
        self.cache_misses = counter("coredns_cache_misses_total", "Queries whose answer was not in the cache.", cache)
        self.cache_prefetches = counter("coredns_cache_prefetch_total", "Answers that were renewed early.", cache)
        self.cache_stale = counter("coredns_cache_served_stale_total", "Answers that were sent after their end.", cache)
        self.cache_entries = gauge("coredns_cache_entries", "Answers in the cache.", typed_cache)
        self.cache_evictions = counter(
            "coredns_cache_evictions_total", "Answers removed from a full cache.", typed_cache
        )
        self.proxy_failed_checks = counter(
            "coredns_proxy_healthcheck_failures_total", "Failed health checks of another name server.", proxy
        )
        self.proxy_reused = counter(
            "coredns_proxy_conn_cache_hits_total", "Queries that used an open connection.", [*proxy, "proto"]
        )
        self.proxy_opened = counter(
            "coredns_proxy_conn_cache_misses_total", "Queries that needed a new connection.", [*proxy, "proto"]
        )
        self.forward_broken = counter(
            "coredns_forward_healthcheck_broken_total",
            "Queries that arrived while all other name servers were unhealthy.",
        )
        self.forward_rejects = counter(
            "coredns_forward_max_concurrent_rejects_total",
            "Queries that were rejected because too many were under way.",
        )
        self.hosts_entries = gauge("coredns_hosts_entries", "Names in host files and in the Corefile.", ["hostsfile"])
        self.reload_failures = counter("coredns_reload_failed_total", "Corefiles that were not loaded.")
        self.reload_version = gauge(
            "coredns_reload_version_info", "1 with the hash of the Corefile as a label.", ["hash", "value"]
        )
        self.plugins = gauge("coredns_plugin_enabled", "1 for each plugin in use.", ["server", "zone", "view", "name"])
        build = gauge("coredns_build_info", "1 with the version as a label.", ["version", "revision", "goversion"])
        build.labels(__version__, "", "").set(1)
        registry.register(self)

    def tally(self, labels: ResponseLabels) -> ResponseTally:
        found = self.responses.get(labels)
        if found is None:
            found = self.responses[labels] = ResponseTally()
        return found

    def describe(self) -> Iterable[Metric]:
        """The registry would call `collect` without it."""
        return ()

    def collect(self) -> Iterable[Metric]:
        for add in self.before_read:
            add()
        by_zone = ["server", "zone", "view"]
        requests = CounterMetricFamily(
            "coredns_dns_requests_total",
            "Queries, by protocol, IP family and type.",
            labels=[*by_zone, "proto", "family", "type"],
        )
        responses = CounterMetricFamily(
            "coredns_dns_responses_total",
            "Responses, by code and the plugin that created them.",
            labels=[*by_zone, "rcode", "plugin"],
        )
        dnssec = CounterMetricFamily(
            "coredns_dns_do_requests_total", "Queries of clients that accept DNSSEC records.", labels=by_zone
        )
        durations = HistogramMetricFamily(
            "coredns_dns_request_duration_seconds",
            "Time between a query and its response.",
            labels=by_zone,
        )
        request_sizes = HistogramMetricFamily(
            "coredns_dns_request_size_bytes",
            "Size of queries.",
            labels=[*by_zone, "proto"],
        )
        response_sizes = HistogramMetricFamily(
            "coredns_dns_response_size_bytes", "Size of responses.", labels=[*by_zone, "proto"]
        )
        items = [(labels, (labels.server, labels.zone, ""), tally) for labels, tally in self.responses.items()]
        _add_counts(requests, (((*zone, x.proto, x.family, x.type), tally.count) for x, zone, tally in items))
        _add_counts(responses, (((*zone, x.rcode, x.plugin), tally.count) for x, zone, tally in items))
        _add_counts(dnssec, ((zone, tally.dnssec) for _, zone, tally in items if tally.dnssec))
        _add_histograms(durations, ((zone, tally.durations) for _, zone, tally in items))
        _add_histograms(request_sizes, (((*zone, x.proto), tally.request_sizes) for x, zone, tally in items))
        _add_histograms(response_sizes, (((*zone, x.proto), tally.response_sizes) for x, zone, tally in items))
        return requests, responses, dnssec, durations, request_sizes, response_sizes, self._collect_proxy_durations()

    def _collect_proxy_durations(self) -> Metric:
        family = HistogramMetricFamily(
            "coredns_proxy_request_duration_seconds",
            "Time until another name server has answered.",
            labels=["proxy_name", "to", "rcode"],
        )
        for (upstream, rcode), durations in self.proxy_durations.items():
            labels = ("forward", upstream, RCODE_NAMES.get(rcode, str(rcode)))
            family.add_metric(labels, durations.accumulate(), durations.total)
        return family


def _add_counts(family: CounterMetricFamily, values: Iterable[tuple[tuple[str, ...], int]]) -> None:
    sums: dict[tuple[str, ...], int] = {}
    for labels, count in values:
        sums[labels] = sums.get(labels, 0) + count
    for labels, count in sums.items():
        family.add_metric(labels, count)


def _add_histograms(family: HistogramMetricFamily, values: Iterable[tuple[tuple[str, ...], FastHistogram]]) -> None:
    sums: dict[tuple[str, ...], FastHistogram] = {}
    for labels, distribution in values:
        sums.setdefault(labels, FastHistogram(distribution.bounds)).add(distribution)
    for labels, distribution in sums.items():
        family.add_metric(labels, distribution.accumulate(), distribution.total)
