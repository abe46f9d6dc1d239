"""Counts the instructions for a sample of the hostile tenant's images, answers, logs and packets.

`make soak` measures the processor time of all of them.
"""

import asyncio
import selectors
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from tests.runners.hostile_node import list_cases
from tests.support.checks.instructions import InstructionCounter
from tests.support.hostile_node.cases import Case, Cost, Work, compare_costs, find_memory_faults, measure

TURN_INSTRUCTIONS_MAX = 300_000
"""About 5 ms. The sizes here are small, so that work without a pause needs a low limit to be found."""


class CountingSelector(selectors.DefaultSelector):
    """Counts the instructions of the loop's thread. The loop calls `select` once in each turn."""

    def __init__(self) -> None:
        super().__init__()
        self._counter = InstructionCounter()
        self._turn_start = self._longest = 0

    def select(self, timeout: float | None = None) -> Any:
        count = self._counter.count
        self._longest, self._turn_start = max(self._longest, count - self._turn_start), count
        return super().select(timeout)

    async def measure(self, work: Work) -> Cost:
        self._turn_start = self._longest = 0
        with self._counter:
            await work()
            await asyncio.sleep(0)
        return Cost(self._counter.count, self._longest)


@cache
def index_cases() -> dict[str, Case]:
    return {case.name: case for case in list_cases()}


def find_faults(case: Case, size_bytes: int) -> list[str]:
    selector = CountingSelector()

    async def main() -> list[str]:
        await measure(case, 64, run_once)  # imports and caches would hide the growth
        small, large = [await measure(case, size, selector.measure) for size in (size_bytes // 4, size_bytes)]
        return compare_costs(case, small, large, total_min=0, turn_max=TURN_INSTRUCTIONS_MAX)

    with asyncio.Runner(loop_factory=lambda: asyncio.SelectorEventLoop(selector)) as runner:
        return runner.run(main())


async def run_once(work: Work) -> Cost:
    await work()
    return Cost(0, 0)


@pytest.mark.parametrize(
    "name, size_bytes",
    [
        ("pull: index.manifests (items)", 16_000),
        ("pull: configuration.config.Env (items)", 4000),
        ("pull: layer (deep path)", 16_000),
        ("pull: layer (many whiteouts)", 16_000),
        ("proxy: answer (page of brackets)", 30_000),
        ("logs since: output (short lines)", 4000),
        ("dns: TCP query (many pointers)", 4000),
        ("dns: TCP query (short)", 4000),
    ],
)
def test_the_work_grows_in_proportion_and_lets_other_work_run(name: str, size_bytes: int) -> None:
    assert find_faults(index_cases()[name], size_bytes) == []


@pytest.mark.parametrize(
    "name, size_bytes",
    [
        # A regular expression is one instruction. If it takes quadratic time, this case needs hours.
        ("pull: WWW-Authenticate (letters)", 5_000_000),
        ("node: layer (long name)", 20_000),
        ("docker: image (many tags)", 20_000),
        ("docker: image (long host)", 20_000),
        ("docker: image (large size)", 0),
        ("docker: image (negative size)", 0),
        ("probe: answer (redirect without UTF-8)", 0),
        ("probe: answer (no HTTP)", 100_000),
        ("grpc: answer (damaged message)", 10),
        ("proxy: answer (header without UTF-8)", 0),
        ("proxy: answer (link of digits)", 5000),
        ("termination: output (no UTF-8)", 20_000),
    ],
)
def test_an_odd_value_fails_at_most_its_own_pod(name: str, size_bytes: int) -> None:
    asyncio.run(measure(index_cases()[name], size_bytes, run_once))


@pytest.mark.parametrize(
    "name",
    [
        "pull: answer for tag (endless redirect)",
        "pull: answer for layer (endless chunk)",
    ],
)
def test_endless_input_is_not_held_in_memory(name: str) -> None:
    assert asyncio.run(find_memory_faults(index_cases()[name], 30_000, peak_bytes=4 << 20)) == []


def build_case(function: Callable[[int], object]) -> Case:
    @asynccontextmanager
    async def prepare(size_bytes: int, _: Path) -> AsyncIterator[Work]:
        async def work() -> None:
            function(size_bytes)

        yield work

    return Case("faulty", prepare)


def test_quadratic_work_a_long_turn_and_kept_memory_are_found() -> None:
    growth, turn = find_faults(build_case(lambda size: [None for _ in range(size) for _ in range(size)]), 300)
    assert "the cost grows" in growth and "one turn takes" in turn
    kept = list[bytes]()
    peak, rest = asyncio.run(find_memory_faults(build_case(lambda _: kept.append(bytes(2 << 20))), 1, peak_bytes=0))
    assert "in use at once" in peak and "remain" in rest
