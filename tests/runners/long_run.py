"""Runs the groups of `make nightly` or `make soak`, continues an interrupted run, and writes a report.

    groups of steps ─► run each (`tests.runners.steps`): log, JUnit, times ─► index.html, junit/*.xml, logs/*.log
                                                                     └► unfinished.json, finally results.json

`--group KEY` selects a group and can be repeated. Groups start in the given order, `--jobs` of them at a time. The
report is updated after each group. The exit code is 0 only if every step passed.

The next run of the same code keeps the results of the groups that an interrupted run has finished, also the failed
ones: a test is not repeated until it passes. It starts the interrupted groups again.
"""

import argparse
import hashlib
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Generator, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from contextlib import AbstractContextManager, closing
from datetime import UTC, datetime
from pathlib import Path

from jinja2 import Environment, FileSystemLoader, StrictUndefined
from pydantic import BaseModel, ValidationError

from k8sfromscratch import __version__
from k8sfromscratch.component_base.interrupts import raise_on_signals
from k8sfromscratch.provisioning.paths import ROOT
from tests.runners.steps import Group, Outcome, run

Prepare = Callable[[Sequence[str]], AbstractContextManager[Sequence[Group]]]
"""Receives the keys of the selected groups. Provides what they need while its block runs, and yields all groups."""


class Progress(BaseModel):
    """The results of a run so far."""

    version: str
    started: datetime
    keys: list[str]
    """The selected groups."""
    finished: dict[str, list[Outcome]] = {}

    @property
    def outcomes(self) -> list[Outcome]:
        return [outcome for outcomes in self.finished.values() for outcome in outcomes]

    @property
    def result(self) -> str:
        """`failed` if a step has not passed, otherwise `unfinished` until the last group has ended, then `passed`."""
        if any(outcome.outcome != "passed" for outcome in self.outcomes):
            return "failed"
        return "passed" if self.finished.keys() == set(self.keys) else "unfinished"


def report(name: str, progress: Progress) -> str:
    """Returns the report as a single HTML page."""
    templates = Environment(
        loader=FileSystemLoader(ROOT / "templates" / "nightly"),
        undefined=StrictUndefined,
        autoescape=True,
        trim_blocks=True,
    )
    return templates.get_template("report.html.j2").render(
        name=name.capitalize(),
        outcomes=progress.outcomes,
        started=progress.started,
        version=progress.version,
        result=progress.result,
    )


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


def load_progress(file: Path, version: str, keys: list[str]) -> Progress:
    """Returns the progress of an interrupted run of the same code and groups, or else that of a new run."""
    new = Progress(version=version, started=datetime.now(UTC), keys=keys)
    try:
        earlier = Progress.model_validate_json(file.read_bytes())
    except FileNotFoundError:
        return new
    except ValidationError:
        print(f"Starting from the beginning: {file} is not readable.", flush=True)
        return new
    if (earlier.version, earlier.keys) != (version, keys):
        print("Starting from the beginning: the interrupted run had other code or other groups.", flush=True)
        return new
    print(f"Continuing an interrupted run. Finished groups: {', '.join(earlier.finished) or 'none'}.", flush=True)
    return earlier


def _run_groups(
    groups: Sequence[Group], directory: Path, jobs: int
) -> Generator[tuple[str, list[Outcome]], None, None]:
    """Yields the key and the outcomes of each group when it has ended. If the caller is interrupted or closes the
    generator, the running groups stop and clean up.
    """
    waiting, running = list(groups), dict[Future[list[Outcome]], Group]()
    interrupt = os.eventfd(0)
    pool = ThreadPoolExecutor(jobs)
    try:
        while waiting or running:
            while waiting and len(running) < jobs:
                if running and any(each.runs_alone for each in (waiting[0], *running.values())):
                    break
                group = waiting.pop(0)
                running[pool.submit(run, [group], directory, interrupt=interrupt)] = group
            # The kernel may give a signal to another thread. Its handler then runs when this wait ends.
            for ended in wait(running, timeout=1, return_when=FIRST_COMPLETED).done:
                yield running.pop(ended).key, ended.result()
    finally:
        os.eventfd_write(interrupt, 1)
        pool.shutdown()
        os.close(interrupt)


def main(
    argv: Sequence[str], name: str, directory: Path, keys: Sequence[str], prepare: Prepare, max_jobs: int = 1
) -> int:
    """Runs `make NAME` and returns its exit code. `keys` names all of its groups, of which `max_jobs` can run at the
    same time.
    """
    parser = argparse.ArgumentParser(
        prog=f"python -m {__package__}.{name}",
        description=f"Run the tests of `make {name}` and write a report to {directory.name}.",
    )
    parser.add_argument(
        "--group",
        action="append",
        choices=keys,
        help="run only this group; can be repeated (default: all groups)",
        dest="groups",
    )
    parser.add_argument(
        "--jobs",
        type=int,
        choices=range(1, max_jobs + 1),
        default=min(max_jobs, len(os.sched_getaffinity(0))),
        help="number of groups that run at the same time (default: %(default)s)",
    )
    options, started_s = parser.parse_args(argv), time.monotonic()
    selected = list(dict.fromkeys(options.groups or keys))
    (directory / "logs").mkdir(parents=True, exist_ok=True)
    page, file = directory / "index.html", directory / "unfinished.json"
    progress = load_progress(file, read_version(), selected)
    page.write_text(report(name, progress))
    raise_on_signals()  # systemd stops a run with SIGTERM
    try:
        with prepare(selected) as all_groups:
            groups = {group.key: group for group in all_groups}
            remaining = [groups[key] for key in selected if key not in progress.finished]
            with closing(_run_groups(remaining, directory, options.jobs)) as results:
                for key, outcomes in results:
                    progress.finished[key] = outcomes
                    written = file.with_suffix(".new")
                    written.write_text(progress.model_dump_json())
                    written.replace(file)
                    page.write_text(report(name, progress))
    except KeyboardInterrupt:
        print("Interrupted. The cleanup steps have run. Run the same command again to continue.", file=sys.stderr)
        return 130
    file.replace(directory / "results.json")
    minutes = (time.monotonic() - started_s) / 60
    print(f"{name} {progress.result} in {minutes:.0f} minutes. Report: {page}")
    return 0 if progress.result == "passed" else 1
