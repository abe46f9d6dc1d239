"""Caches answers: the Corefile's directive `cache`.

There are two caches, each with its own capacity and limits of the time to live (TTL):

    success    answers with records of the requested type
    denial     the name does not exist, or has no records of this type. The SOA record limits the time (RFC 2308).

Truncated answers and answers with other errors than SERVFAIL are not cached. The caller passes the time in seconds.
"""

from dataclasses import replace
from functools import partial

from k8sfromscratch.common.bounded_cache import RecentCache
from k8sfromscratch.common.records import mutable_record, record
from k8sfromscratch.core.protocols.dns.corefile import Directive, Line
from k8sfromscratch.core.protocols.dns.encoded import ANSWER, AUTHORITY, Encoded
from k8sfromscratch.core.protocols.dns.message import (
    AUTHORITATIVE,
    NOERROR,
    NXDOMAIN,
    SERVFAIL,
    TRUNCATED,
    Query,
)
from k8sfromscratch.core.protocols.dns.names import Name, find_zone
from k8sfromscratch.core.protocols.dns.options import (
    parse_integer,
    parse_seconds,
    parse_zone_list,
    take_args,
    unknown_option,
)
from k8sfromscratch.core.protocols.dns.records import ANY, CNAME, SOA

SUCCESS, DENIAL = "success", "denial"
SERVFAIL_MAX_S = 300
ANSWER_BYTES = 2048
"""The size for which each place of the capacity has room. A tenant's server can send answers of 64 KiB."""
RECORD_BYTES = 200
"""The memory of a record's place."""
RECORDS_MAX = 400
"""Larger answers are not cached. Storing and copying the 5,000 records of a tenant's answer would block the server."""


@record
class CacheLimits:
    ttl_max_s: int
    capacity: int = 9984
    ttl_min_s: int = 5
    disabled: tuple[Name, ...] = ()
    """Answers for names in these zones are not cached."""


@record
class CacheSettings:
    zones: tuple[Name, ...] = ((),)
    success: CacheLimits = CacheLimits(3600)
    denial: CacheLimits = CacheLimits(1800)
    servfail_s: float = 5.0
    prefetch_hits: int = 0
    """Answers with this many requests are renewed before they expire. 0 turns it off."""
    prefetch_pause_s: float = 60.0
    """A longer pause between two requests resets their number."""
    prefetch_percent: int = 10
    """Remaining part of the TTL at which an answer is renewed."""
    stale_s: float = 0.0
    """Expired answers are served for this time, while they are renewed."""
    verifies_stale: bool = False
    """An expired answer is served only if its renewal fails."""
    keeps_ttl: bool = False


@mutable_record
class _Entry:
    answer: Encoded
    stored_s: float
    ttl_s: float
    hits: int = 0
    last_hit_s: float = 0.0


@record
class CachedAnswer:
    answer: Encoded
    """Its records have the remaining TTL."""
    kind: str
    """`success` or `denial`."""
    is_stale: bool = False
    needs_prefetch: bool = False
    valid_s: float = 0.0
    """Seconds for which the answer does not change."""


class ResponseCache:
    def __init__(self, settings: CacheSettings) -> None:
        self.settings = settings
        self.entries = {
            kind: RecentCache[object, _Entry](
                limits.capacity, limits.capacity * ANSWER_BYTES, partial(self._count_eviction, kind)
            )
            for kind, limits in ((SUCCESS, settings.success), (DENIAL, settings.denial))
        }
        self.evictions = {SUCCESS: 0, DENIAL: 0}

    def _count_eviction(self, kind: str, key: object) -> None:
        self.evictions[kind] += 1

    def get(self, query: Query, now_s: float) -> CachedAnswer | None:
        key, settings = _key(query), self.settings
        for kind, entries in self.entries.items():
            entry = entries.get(key)
            if entry is None:
                continue
            left_s = entry.stored_s + entry.ttl_s - now_s
            if left_s <= 0:
                if left_s > -settings.stale_s:
                    return CachedAnswer(entry.answer.with_ttl(0), kind, is_stale=True)
                continue
            if now_s - entry.last_hit_s > settings.prefetch_pause_s:
                entry.hits = 0
            entry.hits, entry.last_hit_s = entry.hits + 1, now_s
            needs_prefetch = 0 < settings.prefetch_hits <= entry.hits and left_s <= max(
                entry.ttl_s * settings.prefetch_percent / 100, 1.0
            )
            if needs_prefetch:
                entry.hits = 0  # one renewal is enough
            ttl_s = -int(-left_s // 1)  # rounded up: a new answer has its whole TTL
            answer = entry.answer if settings.keeps_ttl else entry.answer.with_ttl(ttl_s)
            valid_s = 0.0 if settings.prefetch_hits else left_s - (ttl_s - 1)
            return CachedAnswer(answer, kind, needs_prefetch=needs_prefetch, valid_s=valid_s)
        return None

    def put(self, query: Query, answer: Encoded, now_s: float) -> Encoded:
        """Stores the answer, if it can be cached. Returns it with the TTL that the client sees."""
        found = self._classify(query, answer)
        if found is None:
            return answer
        kind, ttl_s = found
        entries, key = self.entries[kind], _key(query)
        for other in self.entries.values():
            other.pop(key)
        # CoreDNS marks all cached answers as authoritative, because old C libraries discard others.
        stored = Encoded(answer.rcode, answer.flags | AUTHORITATIVE, answer.packet, answer.places)
        size_bytes = len(answer.packet) + RECORD_BYTES * len(answer.places)
        entries.put(key, _Entry(stored, now_s, ttl_s, 0, now_s), size_bytes)
        return answer if self.settings.keeps_ttl else answer.with_ttl(int(ttl_s))

    def _classify(self, query: Query, answer: Encoded) -> tuple[str, float] | None:
        """Returns the cache for an answer and its TTL, or None if it cannot be cached."""
        settings = self.settings
        if answer.flags & TRUNCATED or answer.rcode not in (NOERROR, NXDOMAIN, SERVFAIL):
            return None
        if answer.rcode == SERVFAIL:
            return (DENIAL, settings.servfail_s) if settings.servfail_s else None
        if len(answer.places) > RECORDS_MAX:
            return None
        kinds = {place.type for place in answer.places if place.section == ANSWER}
        is_success = answer.rcode == NOERROR and bool(kinds & {query.type} or (kinds and query.type in (ANY, CNAME)))
        limits = settings.success if is_success else settings.denial
        if find_zone(query.name, limits.disabled) is not None:
            return None
        ttls = [answer.read_ttl_s(place) for place in answer.places]
        if not is_success:
            soa = next((place for place in answer.places if (place.section, place.type) == (AUTHORITY, SOA)), None)
            if soa is None:
                return None  # nothing limits the time
            ttls.append(int.from_bytes(answer.packet[soa.end - 4 : soa.end]))  # its field MINIMUM
        if min(ttls) == 0:
            return None
        return (SUCCESS if is_success else DENIAL), min(max(min(ttls), limits.ttl_min_s), limits.ttl_max_s)


def _key(query: Query) -> str:
    """The cache measures a text much faster than a tuple."""
    return repr((query.name, query.type, query.klass, query.dnssec_ok, query.checking_disabled))


def is_cached_zone(settings: CacheSettings, name: Name) -> bool:
    return find_zone(name, settings.zones) is not None


def parse_cache(directive: Directive, zones: tuple[Name, ...]) -> CacheSettings:
    """Reads the directive. `zones` are those of the server block. Raises CorefileError."""
    line = directive.line
    args = list(line.args)
    settings = CacheSettings()
    if args and args[0].removeprefix("-").isdecimal():
        ttl_s = parse_integer(line, args.pop(0), 1)
        settings = replace(settings, success=CacheLimits(ttl_s), denial=CacheLimits(ttl_s))
    settings = replace(settings, zones=parse_zone_list(line, args, zones))
    for option in directive.options:
        settings = _read_option(settings, option)
    return settings


def _read_option(settings: CacheSettings, option: Line) -> CacheSettings:
    match option.name:
        case "success":
            return replace(settings, success=_read_limits(settings.success, option))
        case "denial":
            return replace(settings, denial=_read_limits(settings.denial, option))
        case "disable":
            kind, *texts = take_args(option, 1, 100)
            zones = parse_zone_list(option, texts)
            if kind == SUCCESS:
                return replace(settings, success=replace(settings.success, disabled=zones))
            if kind == DENIAL:
                return replace(settings, denial=replace(settings.denial, disabled=zones))
            raise option.error(f"cache type '{kind}' is neither success nor denial")
        case "prefetch":
            hits, *more = take_args(option, 1, 3)
            percent = more[1].removesuffix("%") if len(more) > 1 else "10"
            return replace(
                settings,
                prefetch_hits=parse_integer(option, hits),
                prefetch_pause_s=parse_seconds(option, more[0]) if more else 60.0,
                prefetch_percent=parse_integer(option, percent, 10, 90),
            )
        case "serve_stale":
            args = tuple(arg.lower() for arg in take_args(option, 0, 2))
            if args[1:] not in ((), ("immediate",), ("verify",)):
                raise option.error(f"serve_stale mode '{args[1]}' is neither immediate nor verify")
            stale_s = parse_seconds(option, args[0]) if args else 3600.0
            return replace(settings, stale_s=stale_s, verifies_stale=args[1:] == ("verify",))
        case "servfail":
            seconds = parse_seconds(option, *take_args(option, 1))
            if seconds > SERVFAIL_MAX_S:
                raise option.error("caching SERVFAIL responses over 5 minutes is not permitted")
            return replace(settings, servfail_s=seconds)
        case "keepttl":
            take_args(option, 0)
            return replace(settings, keeps_ttl=True)
    raise unknown_option(option)


def _read_limits(limits: CacheLimits, option: Line) -> CacheLimits:
    """Reads `CAPACITY [TTL] [MINTTL]`."""
    capacity, *times = take_args(option, 1, 3)
    return replace(
        limits,
        capacity=max(parse_integer(option, capacity), 1),
        ttl_max_s=parse_integer(option, times[0], 1) if times else limits.ttl_max_s,
        ttl_min_s=parse_integer(option, times[1]) if len(times) > 1 else limits.ttl_min_s,
    )
