"""Deleted objects leave no entries, tasks or metric series in any component of a cluster.

The test compares the idle cluster after one round of `tests.support.growth.churn` and after further rounds.
`KFS_CHURN_ROUNDS` sets their number. `tests.runners.churn` measures the resident memory for hours.
"""

import asyncio
import logging
import os
from collections import Counter
from functools import partial
from pathlib import Path

import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.virtual_time.network import NetworkedLoop
from k8sfromscratch.components.apiserver import embedded
from k8sfromscratch.components.apiserver.server import ApiServerOptions
from k8sfromscratch.components.apiserver.store import cache, feed
from k8sfromscratch.components.controller_manager.decisions.volumes import attach_detach
from k8sfromscratch.components.controller_manager.runner import Runner
from tests.support.faults.virtual import run_virtual
from tests.support.growth.churn import run_churn
from tests.support.growth.reachable import count_entries_of_process

ROUNDS = int(os.environ.get("KFS_CHURN_ROUNDS", "1"))
PERIOD_S = 240
"""The time for a round and for the removal of its history. It is a multiple of the periods of the components."""

BOUNDED = {
    "BoundedCache",
    "RecentCache",
    "NetworkedLoop._scheduled",  # contains canceled timers
    "Request.answer_headers",  # open watches share them by chance
    "RequestMetrics._counts",  # by status code, which can depend on a race. The series show all other labels.
    "TemplateCache._changes",
    "WorkQueue._delayed",  # at most twice as long as `_ready_at`
    "daemonset_controller.failures",
}
"""Collections with a limit of their own, in size or in time, which a few rounds do not reach."""


def shorten_history(monkeypatch: pytest.MonkeyPatch) -> None:
    """Lets Events, old revisions and unused attachments expire within a period."""
    options = partial(ApiServerOptions, event_ttl_s=10, compaction_interval_s=20)
    monkeypatch.setattr(embedded, "ApiServerOptions", options)
    monkeypatch.setattr(feed, "WINDOW_S", 20)
    monkeypatch.setattr(cache, "OLD_EVENTS_MAX", 0)
    monkeypatch.setattr(attach_detach, "FORCE_DETACH_S", 20)


def plant_leak(monkeypatch: pytest.MonkeyPatch) -> None:
    """Lets the controllers remember all keys in `Runner.planted`."""
    enqueue = Runner.enqueue

    def remember(runner: Runner, key: str) -> None:
        vars(runner).setdefault("planted", set()).add(key)
        enqueue(runner, key)

    monkeypatch.setattr(Runner, "enqueue", remember)


def test_only_a_planted_leak_grows_with_the_rounds(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.ERROR)
    shorten_history(monkeypatch)
    plant_leak(monkeypatch)

    async def main(env: Env) -> list[tuple[set[str], Counter[str]]]:
        measured = []
        async with run_churn(env, monkeypatch, tmp_path) as churn:
            for rounds in (1, ROUNDS):
                for _ in range(rounds):
                    await churn.play_round()
                    await asyncio.sleep(churn.rounds * PERIOD_S + 7.5 - env.clock.monotonic())
                measured.append((await churn.list_series(), count_entries_of_process(BOUNDED)))
        return measured

    (first_series, first), (last_series, last) = run_virtual(main, new_event_loop=partial(NetworkedLoop, 0))
    assert not last_series ^ first_series, "\n".join(last_series ^ first_series)
    grown = last - first
    assert grown.pop("Runner.planted") >= ROUNDS
    assert not grown, str(dict(grown))
    assert not caplog.records
