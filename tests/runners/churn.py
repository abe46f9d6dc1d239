"""Runs the cluster of `kfs up` for hours of virtual time with steady churn, and checks that it stops growing.

    python -m tests.runners.churn --minutes=120 --period-s=60

The apiserver has the audit log and the encryption of the roles, and the garbage collector has the settings of a service.
The cluster grows in the first 70 minutes, because Events
exist for an hour. In the last half hour, the resident memory must grow by less than 2 %, and the number of metric series
must stay the same. The check compares the highest memory with that of the half hour before, because full caches drop all
their entries at once. If it fails, `tests/search/cluster/embedded/test_churn.py` names the attribute that grows.
"""

import argparse
import asyncio
import logging
import os
import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import pytest

from k8sfromscratch.component_base import memory
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.temporary_folder import temporary_folder
from k8sfromscratch.component_base.virtual_time.network import NetworkedLoop
from tests.support.faults.virtual import run_virtual
from tests.support.growth.churn import run_churn

SAMPLE_S = 300
JUDGED_S = 1800
GROWTH_MAX = 0.02


@dataclass(frozen=True)
class Sample:
    resident_bytes: int
    series: int


def read_resident_bytes() -> int:
    return int(Path("/proc/self/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")


async def take_samples(duration_s: int, period_s: int, env: Env) -> list[Sample]:
    """Starts a round in each period. Returns a sample for each SAMPLE_S, all at the same point of a round."""
    samples = []
    with pytest.MonkeyPatch.context() as monkeypatch, temporary_folder() as folder:
        async with run_churn(env, monkeypatch, folder) as churn, asyncio.TaskGroup() as rounds:
            memory.tune()
            print("minute  rounds  resident MiB  Python's blocks  series  processor s")
            for end_s in range(period_s, duration_s + 1, period_s):
                rounds.create_task(churn.play_round())
                await asyncio.sleep(end_s - env.clock.monotonic())
                if end_s % SAMPLE_S == 0:
                    samples.append(sample := Sample(read_resident_bytes(), len(await churn.list_series())))
                    print(
                        f"{end_s // 60:6}  {churn.rounds:6}  {sample.resident_bytes / 1024**2:12.1f} "
                        f" {sys.getallocatedblocks():15}  {sample.series:6}  {time.process_time():11.0f}",
                        flush=True,
                    )
    return samples


def main(argv: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=int, default=120, help="virtual duration, at least 35")
    parser.add_argument(
        "--period-s", type=int, default=60, choices=(20, 30, 60, 100, 150, 300), help="time between two rounds"
    )
    arguments = parser.parse_args(argv)
    if arguments.minutes * 60 < JUDGED_S + SAMPLE_S:
        parser.error("--minutes must be at least 35")
    logging.disable(logging.WARNING)  # the components log each rejected request
    run = partial(take_samples, arguments.minutes * 60, arguments.period_s)
    samples, judged = run_virtual(run, new_event_loop=partial(NetworkedLoop, 0)), JUDGED_S // SAMPLE_S
    resident = [sample.resident_bytes for sample in samples]
    growth = max(resident[-judged:]) / max(resident[-2 * judged : -judged]) - 1
    series = sorted({sample.series for sample in samples[-judged - 1 :]})
    print(f"last half hour: the memory grew by {growth:.2%}; numbers of series: {series}")
    return 0 if growth < GROWTH_MAX and len(series) == 1 else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
