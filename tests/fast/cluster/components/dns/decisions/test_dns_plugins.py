"""Rewrites, caches, hosts and templates of the DNS server."""

from collections.abc import Callable
from typing import Any

import pytest

from k8sfromscratch.components.dns.decisions.cache import CacheSettings, ResponseCache
from k8sfromscratch.components.dns.decisions.hosts import answer_from_hosts, build_table
from k8sfromscratch.components.dns.decisions.rewrite import rewrite_answer, rewrite_query
from k8sfromscratch.components.dns.decisions.settings import Server, read_configuration
from k8sfromscratch.components.dns.decisions.template import answer_from_templates
from k8sfromscratch.core.protocols.dns.encoded import decode_answer, encode_answer
from k8sfromscratch.core.protocols.dns.message import NXDOMAIN, SERVFAIL, Answer, Query
from k8sfromscratch.core.protocols.dns.names import format_name, parse_name
from k8sfromscratch.core.protocols.dns.records import CNAME, IN, PTR, SOA, A, ResourceRecord


def server(text: str) -> Server:
    read: Callable[..., Any] = lambda *_: []  # noqa: E731
    return read_configuration(f". {{\n{text}\n}}", "Corefile", read_files=read, read_nameservers=read).servers[0]


def query(name: str, kind: int = A) -> Query:
    return Query(1, parse_name(name), b"", kind, IN, True, 512, edns=False)


@pytest.mark.parametrize(
    ("rules", "name", "changed"),
    [
        ("rewrite name a.example b.example", "a.example", "b.example."),
        ("rewrite name a.example b.example", "x.a.example", "x.a.example."),
        ("rewrite name prefix foo. bar.", "foo.example", "bar.example."),
        (
            "rewrite name suffix .shop.example .default.svc.cluster.local",
            "a.shop.example",
            "a.default.svc.cluster.local.",
        ),
        ("rewrite name substring shop.example default.svc", "a.shop.example", "a.default.svc."),
        (r"rewrite name regex (.*)-(us|eu)\.example\.org {1}.{2}.consul", "ftp-eu.example.org", "ftp.eu.consul."),
        ("rewrite continue name a b\nrewrite name b c\nrewrite name c d", "a", "c."),
        ("rewrite name a b\nrewrite name b c", "a", "b."),
    ],
)
def test_names_of_queries(rules: str, name: str, changed: str) -> None:
    assert format_name(rewrite_query(server(rules).rewrites, query(name))[0].name) == changed


@pytest.mark.parametrize(
    ("options", "owner", "target"),
    [
        ("", "a.svc.", "b.svc."),
        ("answer auto", "a.shop.", "b.shop."),
        (r"answer name (.*)\.svc\. {1}.market", "a.market.", "b.svc."),
        (r"answer auto value b\.(.*)\. c.{1}", "a.shop.", "c.shop."),
    ],
)
def test_names_of_answers(options: str, owner: str, target: str) -> None:
    rules = server(f"rewrite name suffix .shop .svc {options}").rewrites
    changed, undo = rewrite_query(rules, query("a.shop"))
    answer = rewrite_answer(undo, Answer(records=[ResourceRecord(changed.name, CNAME, 5, ("b", "svc"))]))
    assert (format_name(answer.records[0].name), format_name(answer.records[0].data)) == (owner, target)


def test_ttls_of_answers() -> None:
    _, undo = rewrite_query(server("rewrite ttl suffix .example 30-60").rewrites, query("a.example"))
    records = [ResourceRecord(("a",), A, ttl_s, "192.0.2.1") for ttl_s in (5, 45, 300)]
    assert [record.ttl_s for record in rewrite_answer(undo, Answer(records=records)).records] == [30, 45, 60]


def put(cache: ResponseCache, name: str, answer: Answer, now_s: float) -> Answer:
    return decode_answer(cache.put(query(name), encode_answer(query(name), answer), now_s))


def test_cached_answers_age_and_expire() -> None:
    cache = ResponseCache(server("cache 20").cache)
    stored = Answer(records=[ResourceRecord(("a",), A, 300, "192.0.2.1")])
    assert put(cache, "a", stored, 100.0).records[0].ttl_s == 20
    found = cache.get(query("a"), 105.5)
    assert (decode_answer(found.answer).records[0].ttl_s, found.valid_s, found.kind) == (15, 0.5, "success")
    assert cache.get(query("a", PTR), 105.5) is None and cache.get(query("a"), 120.0) is None


@pytest.mark.parametrize("is_authoritative", [True, False])
def test_cached_answers_are_authoritative(is_authoritative: bool) -> None:
    cache = ResponseCache(CacheSettings())
    stored = Answer(records=[ResourceRecord(("a",), A, 300, "192.0.2.1")], authoritative=is_authoritative)
    assert put(cache, "a", stored, 0.0).authoritative == is_authoritative
    assert decode_answer(cache.get(query("a"), 1.0).answer).authoritative


def test_what_is_cached() -> None:
    def is_cached(answer: Answer, settings: CacheSettings, name: str = "a.example") -> bool:
        cache = ResponseCache(settings)
        put(cache, name, answer, 0.0)
        return cache.get(query(name), 1.0) is not None

    settings = server("cache {\n disable denial b.example\n servfail 0\n}").cache
    soa = ResourceRecord(("example",), SOA, 60, (("ns",), ("root",), 1, 2, 3, 4, 60))
    address = ResourceRecord(("a", "example"), A, 60, "192.0.2.1")
    assert is_cached(Answer(records=[address]), settings)
    assert is_cached(Answer(NXDOMAIN, authority=[soa]), settings)
    assert not is_cached(Answer(NXDOMAIN, authority=[soa]), settings, "x.b.example")
    assert not is_cached(Answer(NXDOMAIN), settings), "without an SOA record, the time is unknown"
    assert not is_cached(Answer(records=[address], truncated=True), settings)
    assert not is_cached(Answer(records=[ResourceRecord(("a",), A, 0, "192.0.2.1")]), settings)
    assert not is_cached(Answer(SERVFAIL), settings) and is_cached(Answer(SERVFAIL), CacheSettings())


def test_stale_answers_and_prefetches() -> None:
    cache = ResponseCache(server("cache 100 {\n serve_stale 1h\n prefetch 3 1m 20%\n success 1\n}").cache)
    put(cache, "a", Answer(records=[ResourceRecord(("a",), A, 100, "192.0.2.1")]), 0.0)
    assert [cache.get(query("a"), now_s).needs_prefetch for now_s in (70, 75, 85, 86)] == [False, False, True, False]
    stale = cache.get(query("a"), 200.0)
    assert stale.is_stale and decode_answer(stale.answer).records[0].ttl_s == 0
    put(cache, "b", Answer(records=[ResourceRecord(("b",), A, 100, "192.0.2.1")]), 200.0)
    assert cache.get(query("a"), 200.0) is None and cache.evictions["success"] == 1


def test_large_answers_fill_the_cache_before_its_capacity() -> None:
    cache = ResponseCache(server("cache 100 {\n success 100\n}").cache)
    for name in "abcdefgh":
        put(cache, name, Answer(records=[ResourceRecord((name,), A, 100, "192.0.2.1")] * 300), 0.0)
    assert len(cache.entries["success"]) <= 3 and cache.get(query("h"), 1.0) is not None
    put(cache, "i", Answer(records=[ResourceRecord(("i",), A, 100, "192.0.2.1")] * 401), 0.0)
    assert cache.get(query("i"), 1.0) is None


def test_hosts() -> None:
    settings = server("hosts /x example {\n 192.0.2.1 a.example *.w.example\n fallthrough b.example\n}").hosts
    table = build_table(settings, "192.0.2.9 a.example\n192.0.2.8 other.example c # comment\nnonsense\n")

    def ask(name: str, kind: int = A) -> Any:
        answer = answer_from_hosts(settings, table, query(name, kind))
        return None if answer is None else answer.rcode or [record.data for record in answer.records]

    assert ask("a.example") == ["192.0.2.1"] and ask("x.w.example") == ["192.0.2.1"]
    assert ask("other.example") == ["192.0.2.8"] and ask("8.2.0.192.in-addr.arpa", PTR)[0] == ("other", "example")
    assert ask("x.b.example") is None and ask("c") is None and ask("x.example") == SERVFAIL


def test_templates() -> None:
    templates = server(
        """
        template IN A example {
            match "^ip0a(?P<b>[a-f0-9]{2})[.]example[.]$"
            answer "{{ .Name }} 60 IN A 10.{{ parseInt .Group.b 16 8 }}.0.1"
            authority "{{ .Zone }} IN NS {{ index .Match 1 }}.{{ .Type }}.example."
            fallthrough
        }
        template ANY ANY ads.example {
            rcode NXDOMAIN
        }"""
    ).templates
    answer = answer_from_templates(templates, query("ip0aff.example"), "")
    assert answer.records == [ResourceRecord(("ip0aff", "example"), A, 60, "10.255.0.1")]
    assert answer.authority[0].data == ("ff", "a", "example")
    assert answer_from_templates(templates, query("x.ads.example"), "").rcode == NXDOMAIN
    assert answer_from_templates(templates, query("x.example"), "") is None
