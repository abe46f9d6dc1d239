"""Measures the time of `make lab` until the cluster's DNS works, for nspawn machines with cached images and wheels.
Measures the first deployment, a second one without changes, and the restore of a snapshot until DNS answers on
each machine.

    python benchmarks/bench_lab.py [--workers 2] [--runs 3] [--many-workers 20] [--json FILE]

`--many-workers` also measures runs without changes in a larger lab, in which each machine needs 400 MB of memory.

Needs root. It creates a separate lab (LAB_NAME, LAB_MACHINE_CIDR) and removes it at the end. An additional first run
fills the caches and is not counted. Exits with 1 if a goal is missed.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from dataclasses import asdict, dataclass
from pathlib import Path

from reporting.table import Row, fill, report
from rich.console import Console
from rich.table import Table

ROOT = Path(__file__).resolve().parents[1]
ROWS = (
    Row("first", "new lab, until DNS answers", "s", limit=20),
    Row("again", "second run, without changes", "s", limit=10),
    Row("restored", "restore of a snapshot", "s"),
)
MANY_RATIO_MAX = 4.0
"""The largest time of a run without changes with many workers, relative to the small lab."""
OWN = {
    "LAB_NAME": os.environ.get("LAB_NAME", "kfsben"),
    "LAB_MACHINE_CIDR": os.environ.get("LAB_MACHINE_CIDR", "10.86.0.0/24"),
    "LAB_PROVIDER": "nspawn",
}
CPUACCT = Path("/sys/fs/cgroup/cpuacct")


@dataclass(frozen=True)
class Run:
    """One run of `up` or of a restore: elapsed time, processor time on the host and in the machines, and for each phase the time from
    its first host's start to its last host's end.
    """

    what: str
    took_s: float
    host_cpu_s: float
    machines_cpu_s: float
    phases: dict[str, tuple[float, float]]


class Lab:
    """A lab in its own directory, so that the checkout's lab is not changed."""

    def __init__(self, directory: Path, workers: int) -> None:
        self.directory = directory
        self.environment = {
            **os.environ,
            **OWN,
            "LAB_MASTERS": "1",
            "LAB_WORKERS": str(workers),
            "KFS_LAB_DIR": str(directory),
            "KFS_STATE_DIR": str(directory.parents[1]),
        }

    def command(self, *words: str) -> None:
        """Runs `kfs cluster` on the lab's file."""
        subprocess.run(
            [sys.executable, "-m", "k8sfromscratch.cli", "cluster", *words, "--file=inventories/lab.yaml"],
            cwd=ROOT,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            check=True,
        )

    def snapshot(self, action: str) -> None:
        self.command("snapshot", action, "bench")

    def apply(self) -> None:
        self.command("apply", "--prune")

    def destroy(self) -> None:
        self.command("destroy", "--yes", "--if-exists")

    def up(self, what: str) -> Run:
        children, machines = os.times(), self._machines_cpu_s()
        began_s = time.monotonic()
        if what == "restored":
            self.snapshot("restore")
        else:
            self.apply()
        took_s = time.monotonic() - began_s
        after = os.times()
        host_cpu_s = after.children_user + after.children_system - children.children_user - children.children_system
        file = self.directory / "logs" / "phases.json"
        spans = [] if what == "restored" else json.loads(file.read_text())["spans"]
        phases: dict[str, tuple[float, float]] = {}
        for span in sorted(spans, key=lambda span: float(span["from_s"])):
            first, last = phases.get(span["phase"], (span["from_s"], 0.0))
            phases[span["phase"]] = first, max(last, span["from_s"] + span["took_s"])
        return Run(what, took_s, host_cpu_s, self._machines_cpu_s() - machines, phases)

    def _machines_cpu_s(self) -> float:
        """Returns the machines' processor time from their cgroups. It is 0 on hosts without the v1 controller that
        counts it.
        """
        return sum(int((group / "cpuacct.usage").read_text()) for group in CPUACCT.glob(f"{OWN['LAB_NAME']}-*")) / 1e9


def table(run: Run) -> Table:
    shown = Table(
        title=(
            f"{run.what}: {run.took_s:.1f} s (processor: here {run.host_cpu_s:.1f} s, machines"
            f" {run.machines_cpu_s:.1f} s)"
        ),
        title_justify="left",
        box=None,
    )
    for title in ("phase", "from", "to"):
        shown.add_column(title, justify="left" if title == "phase" else "right")
    for phase, (from_s, to_s) in run.phases.items():
        shown.add_row(phase, f"{from_s:.1f} s", f"{to_s:.1f} s")
    return shown


def measure(directory: Path, arguments: argparse.Namespace) -> dict[str, list[Run]]:
    """Returns the runs of each kind. All labs have the same name, so only one exists at a time."""
    lab = Lab(directory / "clusters" / OWN["LAB_NAME"], arguments.workers)
    runs: dict[str, list[Run]] = defaultdict(list)
    try:
        lab.apply()
        lab.snapshot("save")
        for _ in range(arguments.runs):
            lab.destroy()
            runs["first"].append(lab.up("first"))
            runs["again"].append(lab.up("again"))
            lab.destroy()
            runs["restored"].append(lab.up("restored"))
    finally:
        lab.destroy()
    if arguments.many_workers:
        lab = Lab(directory / "lab", arguments.many_workers)
        try:
            lab.apply()
            runs["many again"] = [lab.up(f"again with {arguments.many_workers} workers") for _ in range(arguments.runs)]
        finally:
            lab.destroy()
    return runs


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--workers", type=int, default=2)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--many-workers", type=int)
    parser.add_argument("--json", type=Path)
    arguments = parser.parse_args()
    if os.geteuid() != 0:
        print("bench_lab: needs root, for nspawn machines", file=sys.stderr)
        return 2
    console = Console(width=100, highlight=False)
    with tempfile.TemporaryDirectory(prefix="kfs-bench-", dir="/var/tmp") as directory:
        runs = measure(Path(directory), arguments)
    if arguments.json is not None:
        arguments.json.write_text(
            json.dumps({what: [asdict(run) for run in times] for what, times in runs.items()}, indent=1) + "\n"
        )
    medians_s = {}
    for what, times in runs.items():
        times.sort(key=lambda run: run.took_s)
        middle = times[len(times) // 2]
        medians_s[what] = middle.took_s
        console.print(table(middle))
        console.print(f"median of {', '.join(f'{run.took_s:.1f}' for run in times)} s\n")
    is_met = report(fill(ROWS, medians_s))
    if "many again" in medians_s:
        ratio = medians_s["many again"] / medians_s["again"]
        console.print(f"many again / again: {ratio:.2f}; target at most {MANY_RATIO_MAX:g}")
        is_met = is_met and ratio <= MANY_RATIO_MAX
    return 0 if is_met else 1


if __name__ == "__main__":
    sys.exit(main())
