"""The commands `compare` and `record`. The docstring of the package describes them."""

import argparse
import asyncio
import json
import os
import subprocess
import sys
import tempfile
from operator import itemgetter
from pathlib import Path

import yaml

from k8sfromscratch.api.objects import Object
from tests.runners.pod_scenarios import node
from tests.runners.pod_scenarios.isolation import run_isolated
from tests.runners.pod_scenarios.play import Play
from tests.runners.pod_scenarios.summary import list_differences, summarize
from tests.support.programs.kubelet_files import NODE

SCENARIOS = Path(__file__).with_name("scenarios.yaml")
RECORD = SCENARIOS.with_name("upstream.json")
DIFFERENCES = SCENARIOS.with_name("differences.yaml")
STARTING_MAX = 8
"""Pods that start at the same time. With more, the runtime of a small machine exceeds the kubelet's timeouts."""


async def play_all(scenarios: Object, directory: Path, upstream: Path | None) -> Object:
    """Returns what the kubelet has reported in each scenario, and about its node."""
    async with node.started(directory, upstream) as started:
        starting = asyncio.Semaphore(STARTING_MAX)
        results = await asyncio.gather(*(Play(started, *each).run(starting) for each in scenarios.items()))
        of_node = {"checkpoints": [], "versions": [], "events": sorted(started.events[NODE], key=itemgetter("reason"))}
        return {"node": of_node, **dict(zip(scenarios, results, strict=True))}


def record(found: dict[str, list[str]], upstream: Path) -> int:
    """Writes the summaries, and keeps those of the other scenarios."""
    known = json.loads(RECORD.read_text())["scenarios"] if RECORD.exists() else {}
    programs = [subprocess.check_output([name, "--version"], text=True).strip() for name in (upstream, "containerd")]
    names = ("node", *yaml.safe_load(SCENARIOS.read_text()))
    scenarios = {name: lines for name in names if (lines := (known | found).get(name))}
    RECORD.write_text(json.dumps({"programs": programs, "scenarios": scenarios}, indent=0) + "\n")
    return 0


def compare(found: dict[str, list[str]]) -> int:
    """Prints the differences from the record. Returns 1 if there are any."""
    recorded, rules = json.loads(RECORD.read_text())["scenarios"], yaml.safe_load(DIFFERENCES.read_text())
    differences = {name: list_differences(recorded[name], lines, rules, name) for name, lines in found.items()}
    different = [name for name, lines in differences.items() if lines]
    for name in different:
        print(name, *differences[name], sep="\n    ")
    print(f"{len(different)} of {len(found)} scenarios differ (- upstream, + ours)")
    return 1 if different else 0


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.runners.pod_scenarios")
    commands = parser.add_subparsers(required=True)
    commands.add_parser("compare").set_defaults(upstream=None)
    commands.add_parser("record").add_argument("upstream", type=Path, help="upstream's kubelet")
    parser.add_argument("--only", action="append", metavar="SCENARIO")
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    scenarios = yaml.safe_load(SCENARIOS.read_text())
    scenarios = {name: scenarios[name] for name in options.only or scenarios}
    if options.inside:
        results = asyncio.run(play_all(scenarios, options.inside, options.upstream))
        (options.inside / "results.json").write_text(json.dumps(results))
        return 0
    directory = Path(tempfile.mkdtemp(prefix="kfs-pod-scenarios-"))
    print(f"the kubelet's log and all its reports are in {directory}", flush=True)
    with tempfile.TemporaryDirectory() as os.environ["TMPDIR"]:
        if code := run_isolated([sys.executable, "-m", __package__, f"--inside={directory}", *sys.argv[1:]]):
            return code
    found = {name: summarize(result) for name, result in json.loads((directory / "results.json").read_text()).items()}
    return compare(found) if options.upstream is None else record(found, options.upstream)


if __name__ == "__main__":
    sys.exit(main())
