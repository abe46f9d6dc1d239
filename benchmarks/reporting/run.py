"""Runs the short benchmarks of the page that have no current result, or those that the arguments name.

A result is current if the product's commit, the benchmark's file and arguments, the machine and the peers are the same.
Exits with 1 if a benchmark has failed. A missed goal is a result, not a failure.
"""

import hashlib
import json
import os
import platform
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from datetime import date
from pathlib import Path
from typing import Any

from measuring import REPOSITORY, server_python

from reporting.sections import SECTIONS
from reporting.table import ROWS_VARIABLE

RESULTS = "benchmarks/results"
PRODUCT = ("k8sfromscratch", "roles", "templates", "images", "proto", "inventories", "deploy.py", "development.lock")
WITHIN_S = 900
"""Ends a benchmark that hangs. The longest of the short ones needs half of this."""
LONG_WITHIN_S = 7200
"""The same for the long benchmarks."""


def find_commit(root: Path) -> str:
    """Returns the last commit that has changed the product. Exits if the product or a benchmark has uncommitted changes."""

    def git(*words: str) -> str:
        return subprocess.check_output(["git", *words], cwd=root, text=True).rstrip()

    if changed := git("status", "--short", "--", *PRODUCT, "benchmarks", f":!{RESULTS}"):
        raise SystemExit(f"Results belong to a commit. Commit these changes first:\n{changed}")
    return git("log", "-1", "--format=%H", "--", *PRODUCT)


def read_version(*command: str) -> str:
    flag = "-v" if command == ("nginx",) else "--version"
    found = re.search(r"\d+\.\d+\.\d+", subprocess.check_output([*command, flag], stderr=subprocess.STDOUT, text=True))
    return found[0] if found else "of an unknown version"


def describe_machine() -> str:
    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    memory_gb = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    return (
        f"{os.cpu_count()} cores of {model[1] if model else platform.machine()}, {memory_gb:.0f} GB,"
        f" Python {read_version(*server_python())}"
    )


def measure(program: Path, arguments: str, within_s: float) -> list[dict[str, Any]]:
    """Returns the rows, or an empty list after a failure."""
    with tempfile.NamedTemporaryFile() as rows:
        # The peers come from PATH, as their recorded versions do.
        command = ["env", "--default-signal=INT", "--unset=KFS_UPSTREAM_APISERVER", f"{ROWS_VARIABLE}={rows.name}"]
        running = subprocess.Popen([*command, sys.executable, str(program), *arguments.split()])
        try:
            running.wait(within_s)
        except subprocess.TimeoutExpired:
            running.send_signal(signal.SIGINT)
        finally:
            running.wait()  # it removes its lab
        return list(json.loads(rows.read() or "[]"))


def update(root: Path, name: str, *, is_forced: bool = False) -> bool:
    """Returns whether the benchmark has a current result afterwards."""
    section, file = SECTIONS[name], root / RESULTS / f"{name}.json"
    program = root / f"benchmarks/bench_{section.benchmark or name}.py"
    origin = {
        "commit": find_commit(root),
        "benchmark_sha256": hashlib.sha256(program.read_bytes()).hexdigest(),
        "arguments": section.arguments,
        "machine": describe_machine(),
        "versions": {each: read_version(each) for each in section.programs.split() if shutil.which(each)},
    }
    if not is_forced and file.exists() and origin.items() <= json.loads(file.read_text()).items():
        print(f"== {name}: keeping the result", flush=True)
        return True
    print(f"== {name} {section.arguments}", flush=True)
    file.unlink(missing_ok=True)
    rows = measure(program, section.arguments, LONG_WITHIN_S if section.is_long else WITHIN_S)
    if find_commit(root) != origin["commit"]:
        raise SystemExit("The product has changed during the run.")
    if rows:
        file.parent.mkdir(exist_ok=True)
        file.write_text(json.dumps({**origin, "date": str(date.today()), "rows": rows}, indent=1) + "\n")
    return bool(rows)


def main(names: list[str]) -> None:
    if not SECTIONS.keys() >= set(names):
        raise SystemExit(f"Choose from: {' '.join(SECTIONS)}")
    programs = {each for section in SECTIONS.values() for each in section.programs.split()}
    if missing := sorted(each for each in programs if not shutil.which(each)):
        print(f"Not in PATH, and therefore not compared: {', '.join(missing)}", flush=True)
    short = [name for name, section in SECTIONS.items() if not section.is_long]
    if failed := [name for name in names or short if not update(REPOSITORY, name, is_forced=bool(names))]:
        raise SystemExit(f"These benchmarks have failed, and `make bench` repeats them: {', '.join(failed)}")


if __name__ == "__main__":
    main(sys.argv[1:])
