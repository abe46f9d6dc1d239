"""The command that the docstring of the package describes."""

import argparse
import asyncio
import hashlib
import json
import os
import ssl
import sys
import tempfile
from pathlib import Path

import yaml

from k8sfromscratch.api.registry import CONFIG_MAPS, SECRETS, SERVICES
from tests.runners.pod_scenarios import node
from tests.runners.pod_scenarios.generated.observe import TIMED_OUT, Observer
from tests.runners.pod_scenarios.generated.pods import CONFIG_MAP, SECRET, SERVICE, draw_case
from tests.runners.pod_scenarios.isolation import run_isolated
from tests.runners.pod_scenarios.summary import apply_rules
from tests.support.oracle.upstream import find_programs
from tests.support.seeds import list_seeds

RESULTS = Path(__file__).parents[4] / ".cache" / "generated-pods"
DIFFERENCES = Path(__file__).with_name("differences.yaml")
SEEDS = list_seeds(230)
"""These pods have about 800 probes and hooks."""
RUNNING_MAX = 20
"""A pod waits for its probes most of the time."""


def locate_result(seed: int, side: str) -> Path:
    """The name changes with the pod, so a changed generator does not use old results."""
    return RESULTS / side / f"{seed}-{hashlib.sha256(repr(draw_case(seed)).encode()).hexdigest()[:12]}.json"


async def observe_all(seeds: list[int], side: str) -> None:
    """Writes the result of each pod, and the kubelet's log."""
    directory = Path(tempfile.mkdtemp())
    (directory / "kubelet.log").symlink_to(RESULTS / side / "kubelet.log")
    async with node.started(directory, find_programs() / "kubelet" if side == "upstream" else None) as started:
        for resource, body in ((CONFIG_MAPS, CONFIG_MAP), (SECRETS, SECRET), (SERVICES, SERVICE)):
            await started.client.create(resource, {"metadata": {"name": "data", "namespace": "default"}, **body})
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(directory / "tls.crt", directory / "tls.key")
        running = asyncio.Semaphore(RUNNING_MAX)

        async def observe(seed: int) -> None:
            observer = Observer(started, draw_case(seed), tls)
            async with running:
                await observer.run()
            locate_result(seed, side).write_text(json.dumps(await observer.report(), indent=0))

        await asyncio.gather(*map(observe, seeds))


def compare(seeds: list[int]) -> int:
    """Prints the differences. Returns 1 if there are any."""
    rules, different, handlers = yaml.safe_load(DIFFERENCES.read_text()), [], 0
    for seed in seeds:
        upstream, ours = (
            set(apply_rules(json.loads(locate_result(seed, side).read_text()), rules, side, str(seed)))
            for side in ("upstream", "ours")
        )
        handlers += sum(" verdict for " in line for line in ours)
        if lines := sorted(upstream ^ ours | ours & {TIMED_OUT}):
            print(seed, *(f"{'+' if line in ours else '-'}{line}" for line in lines), sep="\n    ")
            different.append(seed)
    print(f"{len(seeds)} pods, {handlers} probes and hooks. {len(different)} differ (- upstream, + ours):", *different)
    return 1 if different else 0


def main() -> int:
    parser = argparse.ArgumentParser(prog=f"python -m {__package__}")
    parser.add_argument("seeds", nargs="*", type=int, default=list(SEEDS))
    parser.add_argument("--inside", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.inside:
        asyncio.run(observe_all(options.seeds, options.inside))
        return 0
    find_programs()  # the isolated process has no network
    missing = [seed for seed in options.seeds if not locate_result(seed, "upstream").exists()]
    for side, seeds in (("upstream", missing), ("ours", options.seeds)):
        (RESULTS / side).mkdir(parents=True, exist_ok=True)
        command = [sys.executable, "-m", __package__, f"--inside={side}", *map(str, seeds)]
        with tempfile.TemporaryDirectory() as os.environ["TMPDIR"]:
            if seeds and (code := run_isolated(command)):
                return code
    return compare(options.seeds)


if __name__ == "__main__":
    sys.exit(main())
