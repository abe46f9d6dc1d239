"""Measures how soon a waiting pod is released, and what workloads without the annotations pay for both features.

    python benchmarks/bench_start_order.py [--pods 100]

The release is the time from the request that makes a Service's endpoint ready until a watch shows the pod without its
gate. The cost is the share of the functions of start order and configuration history in all function calls while a
Deployment starts. Unlike a time, this count does not depend on the machine.
"""

import argparse
import asyncio
import cProfile
import re
import statistics
import sys
import time
from typing import Any

from k8sfromscratch import Cluster
from k8sfromscratch.core.pods.needs import NEEDS, is_waiting
from k8sfromscratch.embedded.python_api import AsyncCluster

RELEASE_MAX_S = 0.2
SHARE_MAX = 0.01
ROUNDS = 20
FEATURES = re.compile(r"/(needs|start_order|config_history|config_copies|workload_annotations|watches_on_demand)\.py$")
POD = {"containers": [{"name": "app", "image": "app"}]}


async def measure_release_s(cluster: AsyncCluster, name: str) -> tuple[float, float]:
    """Returns the elapsed time, and the processor time of the whole cluster."""
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": {"ports": [{"port": 80}]}}
    metadata = {"name": name, "annotations": {NEEDS: f"service/{name}"}}
    await cluster.apply([service, {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": POD}])
    await asyncio.sleep(0.2)
    endpoints = {
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {"name": name, "namespace": "default", "labels": {"kubernetes.io/service-name": name}},
        "addressType": "IPv4",
        "endpoints": [{"addresses": ["192.0.2.1"]}],
    }
    started_s, used_s = time.perf_counter(), time.process_time()
    await cluster.apply(endpoints)
    await cluster.wait_for(f"pod/{name}", lambda pod: not is_waiting(pod))
    return time.perf_counter() - started_s, time.process_time() - used_s


async def measure_share(cluster: AsyncCluster, pods: int) -> float:
    labels = {"app": "plain"}
    spec = {
        "replicas": pods,
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": POD},
    }
    with cProfile.Profile() as profile:
        await cluster.apply(
            {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "plain"}, "spec": spec}
        )
        await cluster.wait_for(
            "deployment/plain", lambda obj: obj["status"].get("readyReplicas") == pods, timeout_s=300
        )

    def is_feature(entry: Any) -> bool:
        return bool(FEATURES.search(getattr(entry.code, "co_filename", "")))

    entries: list[Any] = profile.getstats()
    own = [entry for entry in entries if is_feature(entry)]
    called = [call for entry in own for call in entry.calls or () if not is_feature(call)]
    return sum(entry.callcount for entry in (*own, *called)) / sum(entry.callcount for entry in entries)


async def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--pods", type=int, default=100)
    pods = parser.parse_args().pods
    async with Cluster(nodes=3) as cluster:
        await cluster.wait_for("serviceaccount/default")
        share = await measure_share(cluster, pods)
        results = [await measure_release_s(cluster, f"need-{number}") for number in range(ROUNDS)]
    times_s, used_s = zip(*results, strict=True)
    median_s = statistics.median(times_s)
    print(f"release: median {median_s * 1000:.1f} ms, longest {max(times_s) * 1000:.1f} ms, goal ≤ {RELEASE_MAX_S:g} s")
    print(f"processor time of a release: median {statistics.median(used_s) * 1000:.1f} ms")
    print(f"share of all calls for {pods} pods without annotations: {share:.2%}, goal ≤ {SHARE_MAX:.0%}")
    return 0 if median_s <= RELEASE_MAX_S and share <= SHARE_MAX else 1


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
