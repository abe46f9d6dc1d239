"""Runs specs of `e2e.test`, several at a time, and records each result as soon as it is known (`make conformance`).

    specs without [Serial] ─► N at a time ─┐
    specs with [Serial]    ─► one by one  ─┴─► failures once more, one by one

The specs are those with the tag [Conformance], and those of `tests/runners/conformance/more_specs.txt`. The folder
`.conformance/COMMIT` contains `results.jsonl` and the logs. An interrupted run of the same commit continues with the specs
that have not passed yet.
"""

import argparse
import asyncio
import hashlib
import os
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from k8sfromscratch import __version__
from k8sfromscratch.client.kubeconfig import client_from_kubeconfig
from k8sfromscratch.provisioning.paths import ROOT
from tests.runners.conformance import suite
from tests.runners.conformance.junit import read_junit
from tests.runners.conformance.suite import Result
from tests.runners.conformance.token_secrets import provide_token_secrets
from tests.runners.conformance.web_proxy import serve_web_proxy

DIRECTORY = ROOT / ".conformance"
MORE_SPECS = ROOT / "tests/runners/conformance/more_specs.txt"
REPORT = "junit_01.xml"
GRACE_S = 60.0
"""Time in which an interrupted spec removes its namespace."""
LISTING_S = 300.0


@dataclass(frozen=True)
class Program:
    """An `e2e.test` with the flags for a cluster."""

    file: Path
    flags: tuple[str, ...]

    @classmethod
    def find(cls, file: Path, kubeconfig: Path, kubectl: str, more: Sequence[str]) -> "Program":
        usage = subprocess.run([file, "--help"], capture_output=True, text=True, timeout=LISTING_S, check=False)
        return cls(
            file,
            (
                "--provider=skeleton",
                f"--kubeconfig={kubeconfig}",
                f"--kubectl-path={kubectl}",
                "--minStartupPods=0",
                "--non-blocking-taints=node-role.kubernetes.io/control-plane,node-role.kubernetes.io/master",
                "--ginkgo.noColor",
                *suite.optional_flags(usage.stdout + usage.stderr),
                *more,
            ),
        )

    @property
    def needs_token_secrets(self) -> bool:
        """Whether the release expects that each ServiceAccount has a Secret."""
        return any(flag.startswith(f"--{suite.TOKEN_SECRETS_FLAG}=") for flag in self.flags)

    def specs(self) -> list[str]:
        """Returns the names of the specs to run. The program needs no cluster for this."""
        with tempfile.TemporaryDirectory() as reports:
            subprocess.run(
                [self.file, *self.flags, "--ginkgo.dryRun", f"--report-dir={reports}"],
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                timeout=LISTING_S,
                check=True,
            )
            return suite.select_specs(read_junit(Path(reports) / REPORT), MORE_SPECS.read_text().splitlines())


@dataclass(frozen=True)
class Runner:
    program: Program
    directory: Path
    limit_s: float
    grace_s: float = GRACE_S
    variables: Mapping[str, str] = field(default_factory=dict)
    """Additions to the environment of the specs that request a public web page."""

    async def run_all(self, names: Sequence[str], at_once: int) -> list[Result]:
        """Runs all specs, and those that fail once more alone. Returns the last result of each spec."""
        mixed = [name for name in names if not suite.is_serial(name)]
        # Neighbors in the list need the same controllers and images. A fixed order mixes them for an even load.
        random.Random(1).shuffle(mixed)
        results = await self._run_some(mixed, at_once)
        results += await self._run_some([name for name in names if suite.is_serial(name)], 1)
        failed = [result.name for result in results if result.outcome not in ("passed", "skipped")]
        again = {result.name: result for result in await self._run_some(failed, 1)}
        return [again.get(result.name, result) for result in results]

    async def _run_some(self, names: Sequence[str], at_once: int) -> list[Result]:
        slots = asyncio.Semaphore(at_once)

        async def run_one(name: str) -> Result:
            async with slots:
                result = await self.run_spec(name)
                with (self.directory / "results.jsonl").open("a") as file:
                    file.write(result.line())
                print(f"{result.outcome:9} {result.seconds:4.0f} s  {name}", flush=True)
                return result

        async with asyncio.TaskGroup() as tasks:
            running = [tasks.create_task(run_one(name)) for name in names]
        return [task.result() for task in running]

    async def run_spec(self, name: str) -> Result:
        """Runs one spec in its own process group. Ends it after the time limit: first with SIGINT, so that the spec
        removes its objects.
        """
        logs = self.directory / "logs"
        logs.mkdir(parents=True, exist_ok=True)
        label = "-".join(re.findall(r"[a-z0-9]+", name.lower()))[-100:]
        started_s, is_late = time.monotonic(), False
        with tempfile.TemporaryDirectory() as reports:
            log = logs / f"{label}-{time.strftime('%H%M%S')}.log"
            with log.open("wb") as output:
                process = await asyncio.create_subprocess_exec(
                    self.program.file,
                    *self.program.flags,
                    f"--ginkgo.focus={suite.focus(name)}",
                    f"--report-dir={reports}",
                    cwd=reports,
                    env={**os.environ, **(self.variables if " Networking " in name else {})},
                    stdin=asyncio.subprocess.DEVNULL,
                    stdout=output,
                    stderr=asyncio.subprocess.STDOUT,
                    start_new_session=True,
                )
            try:
                is_late = not await _ends(process, self.limit_s)
            finally:
                await self._end(process)
            outcome, reason = suite.judge(name, read_junit(Path(reports) / REPORT), is_late)
        return Result(name, outcome, round(time.monotonic() - started_s, 1), log.name, reason)

    async def _end(self, process: asyncio.subprocess.Process) -> None:
        """Ends all processes of a spec. Some, such as `kubectl proxy`, can outlive the spec."""
        if process.returncode is None:
            os.killpg(process.pid, signal.SIGINT)
            await _ends(process, self.grace_s)
        try:
            os.killpg(process.pid, signal.SIGKILL)
        except ProcessLookupError:
            pass  # all processes have ended
        await process.wait()


async def _ends(process: asyncio.subprocess.Process, within_s: float) -> bool:
    try:
        async with asyncio.timeout(within_s):
            await process.wait()
    except TimeoutError:
        return False
    return True


async def run(runner: Runner, names: Sequence[str], at_once: int, kubeconfig: Path) -> list[Result]:
    """Runs the specs. SIGTERM cancels the run, as SIGINT does, and the running specs remove their objects."""
    this = asyncio.current_task()
    assert this is not None
    for which in (signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(which, this.cancel)
    if not runner.program.needs_token_secrets:
        return await runner.run_all(names, at_once)
    client = client_from_kubeconfig(kubeconfig)
    try:
        async with asyncio.TaskGroup() as tasks:
            providing = tasks.create_task(provide_token_secrets(client))
            results = await runner.run_all(names, at_once)
            providing.cancel()
    finally:
        await client.close()
    return results


def read_version() -> str:
    """Returns the checkout's commit, followed by a hash of the changes if files differ from it.

    Without git, as in an unpacked archive, changes are unknown. The result then differs in each process.
    """
    if not (shutil.which("git") and (ROOT / ".git").exists()):
        return f"{__version__}+{os.getpid()}"

    def git(*words: str) -> bytes:
        return subprocess.run(["git", *words], cwd=ROOT, capture_output=True, check=False).stdout

    commit, changes = git("rev-parse", "--short", "HEAD").decode().strip(), git("diff", "HEAD")
    return f"{commit}+{hashlib.sha256(changes).hexdigest()[:8]}" if changes else commit


def main(argv: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tests.runners.conformance",
        description="Run the conformance specs of an e2e.test. Unknown flags are passed on to it.",
    )
    parser.add_argument("program", type=Path, help="path of the e2e.test")
    parser.add_argument(
        "--kubeconfig", type=Path, default=ROOT / ".lab" / "admin.kubeconfig", help="default: that of the lab"
    )
    parser.add_argument(
        "--kubectl", default="kubectl", help="a kubectl of the suite's release; the specs read its output"
    )
    parser.add_argument("--jobs", type=int, default=3, help="specs at a time, except serial ones (default: 3)")
    parser.add_argument("--limit-s", type=float, default=900.0, help="time limit of a spec (default: 900)")
    parser.add_argument("--only", default="", metavar="REGEX", help="run only specs whose name contains this")
    parser.add_argument("--directory", type=Path, default=DIRECTORY, help="results by commit (default: .conformance)")
    chosen, more = parser.parse_known_args(argv)
    program = Program.find(chosen.program.absolute(), chosen.kubeconfig.absolute(), chosen.kubectl, more)
    listed = program.specs()
    directory = chosen.directory.absolute() / read_version()
    directory.mkdir(parents=True, exist_ok=True)
    (directory / "specs.txt").write_text("".join(f"{name}\n" for name in listed))
    names = [name for name in listed if re.search(chosen.only, name)]
    past = directory / "results.jsonl"
    known = suite.read_results(past.read_text().splitlines()) if past.exists() else []
    missing = suite.still_missing(names, known)
    print(f"{len(names)} specs, {len(names) - len(missing)} are done already. Results: {directory}")
    try:
        with serve_web_proxy() as variables:
            runner = Runner(program, directory, chosen.limit_s, variables=variables)
            results = asyncio.run(run(runner, missing, chosen.jobs, chosen.kubeconfig))
    except (KeyboardInterrupt, asyncio.CancelledError):
        print("Interrupted. Run the command again to continue.", file=sys.stderr)
        return 130
    bad = [result for result in results if result.outcome not in ("passed", "skipped")]
    print(f"{len(results) - len(bad)} of {len(results)} passed or were skipped")
    return 1 if bad else 0
