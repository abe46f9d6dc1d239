"""Measures the kubelet in a lab of nspawn machines: its part of the start of 30 pods, and its cost with 110 idle pods.

    python benchmarks/bench_kubelet.py [--pods 30] [--rounds 3] [--idle-s 120] [--kubeconfig FILE]

    bound ─► kubelet ─► RunPodSandbox ─► kubelet ─► CreateContainer ─► StartContainer ─► kubelet ─► Running

A watch provides the first and the last time, and containerd's journal the duration of the three calls. All other time
counts for the kubelet, also its other requests to containerd and to the apiserver.

Creates a separate lab and removes it at the end, or uses the cluster of a kubeconfig file, which needs two workers with
containerd. Exits with 1 if a result misses its target.
"""

import argparse
import asyncio
import re
import statistics
import sys
import time
from contextlib import aclosing
from datetime import datetime
from pathlib import Path

from lab_pods import NAMESPACE, build_pod, clean, run_in_lab, use_namespace, wait_until_running
from prometheus_client.parser import text_string_to_metric_families
from reporting.table import Row, fill, report

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import NODES, PODS
from k8sfromscratch.client import Client

PODS_MAX = 110
ROWS = (
    Row("whole_s", "from the binding to Running, median", "s"),
    Row("own_s", "the part outside of containerd's calls", "s", limit=0.3),
    Row("percent", f"{PODS_MAX} idle pods", "% of a core", limit=3),
    Row("memory_mb", f"memory with {PODS_MAX} pods", "MB", limit=120),
)
SETTLE_S = 20
_ENTRY = re.compile(r'time="(\S+)" level=info msg="(RunPodSandbox|CreateContainer|StartContainer) (.*)')
_ID = re.compile(r"[0-9a-f]{64}")


async def read_from_node(client: Client, node: str, path: str, *query: tuple[str, str]) -> list[str]:
    lines = client.stream_lines(f"{NODES.path(None, node, 'proxy')}/{path}", query=query)
    return [line.decode() async for line in lines]


def sum_runtime_s(journal: list[str]) -> dict[str, float]:
    """Returns the time in the three calls by the UID of the pod. containerd logs each call and its return."""
    owners: dict[str, str] = {}
    """The pod of each sandbox and container."""
    spent_s: dict[str, float] = {}
    for entry in filter(None, map(_ENTRY.search, journal)):
        ids, uid = _ID.findall(entry[3]), re.search(r"[Uu]id:\W*([0-9a-f-]{32,36})", entry[3])
        pod = uid[1] if uid else owners.get(ids[0], "")
        owners |= dict.fromkeys(ids, pod)
        moment_s = datetime.fromisoformat(entry[1]).timestamp()
        spent_s[pod] = spent_s.get(pod, 0.0) + (moment_s if " returns " in entry[3] else -moment_s)
    return spent_s


async def measure_start(client: Client, workers: list[str], count: int) -> tuple[float, float]:
    """Returns the medians of the time from the binding to Running, and of the kubelet's part."""
    version = (await client.list(PODS, NAMESPACE))["metadata"]["resourceVersion"]
    bound_s: dict[str, float] = {}
    took_s: dict[str, float] = {}

    async def watch() -> None:
        async with aclosing(client.watch(PODS, NAMESPACE, resource_version=version)) as events:
            async for event in events:
                pod, now_s = event.object, time.monotonic()
                if pod.get("spec", {}).get("nodeName"):
                    began_s = bound_s.setdefault(pod["metadata"]["uid"], now_s)
                    if pod["status"].get("phase") == "Running":
                        took_s.setdefault(pod["metadata"]["uid"], now_s - began_s)
                if len(took_s) == count:
                    return

    pods = [build_pod(f"pod-{number}", has_claim=False) for number in range(count)]
    await asyncio.gather(watch(), *(client.create(PODS, pod) for pod in pods))
    runtime_s: dict[str, float] = {}
    for worker in workers:
        runtime_s |= sum_runtime_s(await read_from_node(client, worker, "logs/", ("query", "containerd")))
    await clean(client)
    assert all(0 < runtime_s[uid] < whole_s for uid, whole_s in took_s.items()), "containerd's journal is incomplete"
    return statistics.median(took_s.values()), statistics.median(s - runtime_s[uid] for uid, s in took_s.items())


async def measure_idle(client: Client, node: str, idle_s: float) -> tuple[float, float]:
    """Fills the node. Returns the kubelet's share of a core, and its memory in MB."""

    async def read_metrics() -> dict[str, float]:
        families = text_string_to_metric_families("\n".join(await read_from_node(client, node, "metrics")) + "\n")
        return {sample.name: sample.value for family in families for sample in family.samples}

    count = PODS_MAX - len((await client.list(PODS, field_selector=f"spec.nodeName={node}"))["items"])
    for number in range(count):
        pod: Object = build_pod(f"idle-{number}", has_claim=False)
        pod["spec"]["nodeName"] = node
        await client.create(PODS, pod)
    await wait_until_running(client, count, 1.0)
    await asyncio.sleep(SETTLE_S)
    before = await read_metrics()
    await asyncio.sleep(idle_s)
    after = await read_metrics()
    await clean(client)
    used_s = after["process_cpu_seconds_total"] - before["process_cpu_seconds_total"]
    return used_s / idle_s, after["process_resident_memory_bytes"] / 2**20


async def measure(kubeconfig: Path, count: int, rounds: int, idle_s: float) -> bool:
    """Prints the results. Returns whether they reach their targets."""
    async with use_namespace(kubeconfig) as client:
        names = [node["metadata"]["name"] for node in (await client.list(NODES))["items"]]
        workers = [name for name in names if name.startswith("worker")]
        starts = [await measure_start(client, workers, count) for _ in range(rounds)]
        whole_s, own_s = (statistics.median(column) for column in zip(*starts, strict=True))
        core, memory_mb = await measure_idle(client, workers[0], idle_s)
        return report(fill(ROWS, {"whole_s": whole_s, "own_s": own_s, "percent": 100 * core, "memory_mb": memory_mb}))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--pods", type=int, default=30)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--idle-s", type=float, default=120)
    parser.add_argument("--kubeconfig", type=Path, help="an existing lab")
    wanted = parser.parse_args()
    return run_in_lab(wanted.kubeconfig, lambda file: measure(file, wanted.pods, wanted.rounds, wanted.idle_s))


if __name__ == "__main__":
    sys.exit(main())
