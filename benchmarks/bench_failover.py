"""Measures what the failure of one machine costs, in a lab with three masters, two workers and default settings.

    python benchmarks/bench_failover.py [--only worker,leader] [--faults cut] [--runs 3] [--upstream [FOLDER]]
    python benchmarks/bench_failover.py --shared-volume TRIALS

    worker    the last failed call to a Service, the Ingress or DNS, and the time until a Deployment has all replicas
    leader    the last failed write through the Service `kubernetes`, after etcd's leader has failed
    patroni   the time until examples/applications/patroni.yaml commits again, after its leader has lost its power
    alert     the time until a webhook has an alert about a worker without power; with `alerts`
    watch     the time until that worker is ready again; with `kfs cluster watch`

The first two parts run for each fault: a cut of power, a partition, and a pause. A pod makes ten calls a second. A call
fails if it needs more than 1 s, and counts by the time at which it began. A lost write ends the benchmark. The table has
the worst of all runs.

With `--upstream`, a second lab repeats the first two parts with the five programs in FOLDER or in PATH, which takes
half an hour. With `--shared-volume`, it measures PostgreSQL on Ceph instead (`failover.shared_volume`).

Needs root and an idle host. Exits with 1 if a goal is missed.
"""

import argparse
import os
import shutil
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from failover import shared_volume, trials
from failover.site import FAULTS, Site
from measuring import Figures
from reporting.table import Row, fill, report

from k8sfromscratch.provisioning.model.sections.programs import FLAG_SETTINGS
from tests.support.provisioner.clusters.fixtures import Clusters

PARTS = ("worker", "leader", "patroni", "alert", "watch")
ROWS = (
    *(
        row
        for fault in FAULTS
        for row in (
            Row(f"calls_{fault}", f"{fault} of a worker: last failed call", "s", limit=5),
            Row(f"writes_{fault}", f"{fault} of etcd's leader: last failed write", "s", limit=5),
            Row(f"replicas_{fault}", f"{fault} of a worker: a Deployment has all replicas", "s", limit=20),
        )
    ),
    Row("commits", "cut of PostgreSQL's leader: it commits again", "s", limit=25),
    Row("alert", "cut of a worker: the alert has arrived", "s", limit=60),
    Row("machines", "cut of a worker: the lab has all machines", "s", limit=90),
)
UPSTREAM_DEFAULTS = {"fast_failover": False}


def run_trials(site: Site, parts: Sequence[str], faults: Sequence[str], runs: int) -> Iterator[Figures]:
    """The part that changes the settings is the last one."""
    for _ in range(runs):
        if "worker" in parts:
            yield from (trials.lose_worker(site, fault) for fault in faults)
        if "leader" in parts:
            yield from (trials.lose_leader(site, fault) for fault in faults)
        if "patroni" in parts:
            yield trials.lose_database(site)
        if "watch" in parts:
            yield trials.repair_worker(site)
    if "alert" in parts:
        yield from trials.await_alerts(site, runs)


def measure(parts: Sequence[str], arguments: argparse.Namespace, **settings: Any) -> Figures:
    worst: Figures = {}
    with ExitStack() as cleanup:
        site = Site(Clusters(cleanup).lab(masters=3, workers=2, **settings))
        site.deploy()
        for figures in run_trials(site, parts, arguments.faults, arguments.runs):
            worst |= {name: max(value, worst.get(name, 0)) for name, value in figures.items()}
    return worst


def choose_from(names: Sequence[str]) -> Callable[[str], list[str]]:
    def parse(text: str) -> list[str]:
        if not {*text.split(",")} <= {*names}:
            raise argparse.ArgumentTypeError(f"choose from {', '.join(names)}")
        return text.split(",")

    return parse


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", type=choose_from(PARTS), default=PARTS, metavar="PARTS")
    parser.add_argument("--faults", type=choose_from(FAULTS), default=FAULTS, help=", ".join(FAULTS))
    parser.add_argument("--runs", type=int, default=1)
    parser.add_argument("--shared-volume", type=int, metavar="TRIALS")
    in_path = shutil.which("kube-apiserver")
    parser.add_argument("--upstream", type=Path, nargs="?", const=in_path and Path(in_path).parent, metavar="FOLDER")
    arguments = parser.parse_args()
    programs = {name: arguments.upstream.resolve() / name for name in FLAG_SETTINGS} if arguments.upstream else {}
    if not all(program.exists() for program in programs.values()):
        parser.error(f"{arguments.upstream} must contain {', '.join(programs)}")
    if os.geteuid() != 0:
        print("bench_failover: needs root, for nspawn machines", file=sys.stderr)
        return 2
    if arguments.shared_volume:
        return 0 if report(shared_volume.measure(arguments.shared_volume)) else 1
    ours, theirs = measure(arguments.only, arguments), None
    if programs and (parts := [part for part in arguments.only if part in PARTS[:2]]):
        paths = {name: str(program) for name, program in programs.items()}
        theirs = measure(parts, arguments, programs=paths, **UPSTREAM_DEFAULTS)
    return 0 if report(fill(ROWS, ours, theirs)) else 1


if __name__ == "__main__":
    sys.exit(main())
