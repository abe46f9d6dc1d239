"""Measures how long pods with new persistent volumes take to start, in a lab of nspawn machines.

    python benchmarks/bench_volumes.py [--runs 10] [--claims 100] [--kubeconfig FILE]

    alone     one pod with a new claim, compared with the same pod without one
    together  many claims with their pods, from the first request until all pods are Running; then without claims

Creates a separate lab and removes it at the end, or uses the cluster of a kubeconfig file. Exits with 1 if a result
misses its target.
"""

import argparse
import asyncio
import statistics
import sys
import time
from pathlib import Path
from typing import Any

from lab_pods import POLL_MANY_S, build_metadata, build_pod, clean, run_in_lab, use_namespace, wait_until_running

from k8sfromscratch.api.registry import PERSISTENT_VOLUME_CLAIMS, PODS
from k8sfromscratch.client import Client

RATIO_MAX, TOGETHER_MAX_S = 1.3, 30.0


def build_claim(name: str) -> dict[str, Any]:
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
    return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": build_metadata(name), "spec": spec}


async def start(client: Client, name: str, *, has_claim: bool) -> None:
    """Creates a pod, and its claim if it has one."""
    if has_claim:
        await client.create(PERSISTENT_VOLUME_CLAIMS, build_claim(name))
    await client.create(PODS, build_pod(name, has_claim=has_claim))


async def measure_alone(client: Client, runs: int) -> dict[bool, list[float]]:
    """Returns the times with and without a claim. They alternate, so that other load affects both."""
    times: dict[bool, list[float]] = {False: [], True: []}
    for number in range(runs):
        for has_claim, found in times.items():
            began_s = time.monotonic()
            await start(client, f"alone-{number}", has_claim=has_claim)
            await wait_until_running(client, 1)
            found.append(time.monotonic() - began_s)
            await clean(client)
    return times


async def measure_together(client: Client, count: int, *, has_claim: bool) -> float:
    began_s = time.monotonic()
    await asyncio.gather(*(start(client, f"pod-{number}", has_claim=has_claim) for number in range(count)))
    await wait_until_running(client, count, POLL_MANY_S)
    took_s = time.monotonic() - began_s
    await clean(client)
    return took_s


async def measure(kubeconfig: Path, runs: int, count: int) -> bool:
    """Prints the results. Returns whether they reach their targets."""
    async with use_namespace(kubeconfig) as client:
        times = await measure_alone(client, runs)
        without_s, with_s = (statistics.median(times[has_claim]) for has_claim in (False, True))
        ratio = with_s / without_s
        print(f"one pod: {without_s:.2f} s, with a new claim {with_s:.2f} s: {ratio:.2f} ×, at most {RATIO_MAX} ×")
        together_s = await measure_together(client, count, has_claim=True)
        print(f"{count} claims with pods: {together_s:.1f} s, at most {TOGETHER_MAX_S:.0f} s")
        print(f"{count} pods without claims: {await measure_together(client, count, has_claim=False):.1f} s")
        return ratio <= RATIO_MAX and together_s <= TOGETHER_MAX_S


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=10)
    parser.add_argument("--claims", type=int, default=100)
    parser.add_argument("--kubeconfig", type=Path, help="an existing cluster with a default StorageClass")
    arguments = parser.parse_args()
    return run_in_lab(arguments.kubeconfig, lambda file: measure(file, arguments.runs, arguments.claims))


if __name__ == "__main__":
    sys.exit(main())
