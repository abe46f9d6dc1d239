"""Runs specs in batches, several at a time, and records the results of each batch as soon as they are known.

most specs           ─► N batches at a time    ─┐
specs of autoscaling ─► two for each processor ─┤
specs with [Serial]  ─► one batch at a time    ─┴─► failures once more, each in its own process
"""

import asyncio
import os
import random
import signal
import tempfile
import uuid
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from tests.runners.conformance import suite
from tests.runners.conformance.junit import read_junit
from tests.runners.conformance.program import REPORT, Program
from tests.runners.conformance.suite import Result

RESULTS = "results.jsonl"
BATCH_SIZE = 5
"""Each process needs two seconds of processor time for its start, which is more than most specs need."""
GRACE_S = 60.0
"""Time in which an interrupted spec removes its namespace."""


@dataclass(frozen=True)
class Runner:
    program: Program
    directory: Path
    limit_s: float
    """For each process."""

    async def run_all(self, names: Sequence[str], at_once: int, *, repeats_failures: bool = True) -> list[Result]:
        """Returns the last result of each spec."""
        mixed = [name for name in names if not suite.is_serial(name)]
        # Neighbors in the list need the same controllers and images. A fixed order mixes them for an even load.
        random.Random(1).shuffle(mixed)
        loading = [name for name in mixed if suite.needs_processors(name)]
        results = await self._run_some([name for name in mixed if name not in loading], BATCH_SIZE, at_once)
        results += await self._run_some(loading, 1, min(at_once, 2 * len(os.sched_getaffinity(0))))
        results += await self._run_some([name for name in names if suite.is_serial(name)], BATCH_SIZE, 1)
        failed = [result.name for result in results if result.outcome not in suite.DONE and repeats_failures]
        again = {result.name: result for result in await self._run_some(failed, 1, 1)}
        return [again.get(result.name, result) for result in results]

    async def _run_some(self, names: Sequence[str], batch_size: int, at_once: int) -> list[Result]:
        slots = asyncio.Semaphore(at_once)

        async def run_and_record(batch: Sequence[str]) -> list[Result]:
            async with slots:
                results = await self.run_batch(batch)
            with (self.directory / RESULTS).open("a") as file:
                for result in results:
                    file.write(result.line())
                    print(f"{result.outcome:8} {result.seconds:4.0f} s  {result.name}", flush=True)
            return results

        starts = range(0, len(names), batch_size)
        async with asyncio.TaskGroup() as tasks:
            running = [tasks.create_task(run_and_record(names[start : start + batch_size])) for start in starts]
        return [result for task in running for result in task.result()]

    async def run_batch(self, names: Sequence[str]) -> list[Result]:
        """Runs the specs in one process group. After the time limit, it gets SIGINT, so that a spec removes its objects."""
        log = self.directory / "logs" / f"{uuid.uuid4().hex[:8]}.log"
        log.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory() as reports:
            with log.open("wb") as output:
                process = await asyncio.create_subprocess_exec(
                    self.program.file,
                    *self.program.flags,
                    *(f"--ginkgo.focus={suite.focus(name)}" for name in names),
                    f"--report-dir={reports}",
                    cwd=reports,
                    stdin=asyncio.subprocess.DEVNULL,
                    stdout=output,
                    stderr=asyncio.subprocess.STDOUT,
                    start_new_session=True,
                )
            try:
                await _wait(process, self.limit_s)
            finally:
                await _end(process)
            cases = suite.index_specs(read_junit(Path(reports) / REPORT))
        return [suite.judge(name, cases.get(name), log.name) for name in names]


async def _end(process: asyncio.subprocess.Process) -> None:
    """Ends all processes of a batch. Some, such as `kubectl proxy`, can outlive their spec."""
    if process.returncode is None:
        os.killpg(process.pid, signal.SIGINT)
        await _wait(process, GRACE_S)
    with suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    await process.wait()


async def _wait(process: asyncio.subprocess.Process, within_s: float) -> None:
    with suppress(TimeoutError):
        async with asyncio.timeout(within_s):
            await process.wait()
