"""Caches keep a limited number of bytes, whatever clients send."""

import tracemalloc
from collections.abc import Callable
from contextlib import suppress

import pytest

from k8sfromscratch.api import names, quantity, regexes, urls
from k8sfromscratch.api.defaults.images import choose_pull_policy
from k8sfromscratch.common.bounded_cache import BoundedCache, RecentCache, cached
from k8sfromscratch.common.records import record


@record
class Wrapped:
    texts: tuple[str, ...]


def test_a_recent_cache_drops_its_oldest_entries_by_number_and_by_size() -> None:
    dropped: list[str] = []
    cache = RecentCache[str, int](3, 1000, dropped.append)
    for number, key in enumerate("aabc"):
        cache.put(key, number)
    assert (cache.use("a"), cache.get("b")) == (1, 2)
    cache.put("d", 4)
    assert dropped == ["b"]
    cache.put("e", 5, 850)
    assert dropped == ["b", "c", "a"] and cache.values() == [4, 5]
    cache.put("f" * 2000, 6)
    assert cache.values() == [6] and cache.pop("f" * 2000) == 6
    cache.put("g", 7)
    cache.put("h", 8)
    assert cache.values() == [7, 8]


def test_a_function_runs_once_for_equal_arguments() -> None:
    calls = []

    @cached()
    def note(text: str, *, times: int = 1) -> None:
        calls.append(text * times)

    for _ in range(2):
        note("a")
        note("a", times=2)
    assert calls == ["a", "aa"]


@pytest.mark.parametrize("wrap", [str, str.encode, lambda text: (1, (text,)), lambda text: (Wrapped((text,)),)])
def test_the_limit_counts_the_bytes_of_keys(wrap: Callable[[str], object]) -> None:
    cache = BoundedCache[object, int](10_000)
    for number in range(100):
        cache.put(key := wrap(f"{number:1000}"), number)
        assert cache[key] == number and len(cache) < 10
    cache.put(huge := wrap("x" * 10_000), 0)
    assert huge not in cache and key in cache, "a key that is too large displaces no other"


@pytest.mark.parametrize(
    "check",
    [
        names.check_label_value,
        names.check_qualified_name,
        choose_pull_policy,
        lambda text: quantity.parse_milli(f"0.{text}"),
        lambda text: urls.urlsplit(f"https://example.com/{text}"),
        lambda text: regexes.compile_pattern(f"[{text}]"),
    ],
)
def test_long_texts_of_clients_are_not_kept(check: Callable[[str], object]) -> None:
    tracemalloc.start()
    try:
        for number in range(40):
            with suppress(ValueError):
                check(f"{number:0100000}")
        kept_bytes, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert kept_bytes < 3_000_000, "the texts have 4 MB"
