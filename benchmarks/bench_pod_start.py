"""Measures what the start of pods costs the whole host, and how soon one pod answers through its Service.

    python benchmarks/bench_pod_start.py [--rounds 3] [--kubeconfig FILE]

Each of the pods has its own Deployment and template, so that no cache of a component serves several of them. Without
`--kubeconfig`, it creates a lab. The lab's machines must share this host's kernel, and the host must be idle.

From profiles: containerd with its shims, crun and the CNI plugins needs more than half of the time, and the apiserver
and the kubelets a tenth each. With runc, the start needs about 1.4 times as much.

- A pod without host ports and bandwidth limits starts three CNI programs: `loopback`, `bridge` and `host-local`.
- The kubelet writes one status for a pod that starts within a second, and two for one that needs up to five more.
- Six of a pod's writes are Events, and seven are the statuses of its Deployment and ReplicaSet.
- flanneld receives no events of pods until the cluster has a NetworkPolicy.
"""

import argparse
import asyncio
import re
import sys
import time
from functools import partial
from pathlib import Path
from typing import Any

from bench_footprint import read_host_s
from lab_pods import NAMESPACE, build_metadata, build_pod, clean, run_in_lab, use_namespace
from measuring import Figures, medians_of
from reporting.table import Row, fill, report

from k8sfromscratch.api.registry import DEPLOYMENTS, NODES, PODS, SERVICES
from k8sfromscratch.client import Client

COUNT, SINGLE_PODS = 40, 9
SETTLE_S, ANSWER_S, POLL_S = 2.0, 60.0, 0.01
ROWS = (
    Row("host_s", f"processor time of the host for {COUNT} pods", "s"),
    Row("elapsed_s", f"until {COUNT} pods are available", "s"),
    Row("started", "processes and threads that are started", "for each pod"),
    Row("writes", "writes to the store", "for each pod"),
    Row("answer_s", "one pod, until it answers through its Service", "s"),
)


def build_server(name: str) -> dict[str, Any]:
    pod = build_pod(name, has_claim=False)
    pod["metadata"]["labels"] = {"app": name}
    pod["spec"]["containers"][0] |= {"command": ["httpd", "-f", "-p", "8080"], "env": [{"name": "APP", "value": name}]}
    return pod


def build_deployment(name: str) -> dict[str, Any]:
    template = {"metadata": {"labels": {"app": name}}, "spec": build_server(name)["spec"]}
    spec = {"selector": {"matchLabels": {"app": name}}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": build_metadata(name), "spec": spec}


async def read_counters(client: Client) -> Figures:
    return {
        "host_s": read_host_s(),
        "elapsed_s": time.monotonic(),
        "started": int(re.findall(r"processes (\d+)", Path("/proc/stat").read_text())[0]) / COUNT,
        "writes": int((await client.list(SERVICES, NAMESPACE))["metadata"]["resourceVersion"]) / COUNT,
    }


async def measure_many(client: Client, turn: int) -> Figures:
    names = [f"app-{turn}-{index}" for index in range(COUNT)]
    before = await read_counters(client)
    for name in names:
        await client.create(DEPLOYMENTS, build_deployment(name))
    for name in names:
        while not (await client.get(DEPLOYMENTS, name, NAMESPACE))["status"].get("availableReplicas"):
            await asyncio.sleep(0.2)
    after = await read_counters(client)
    for name in names:
        await client.delete(DEPLOYMENTS, name, NAMESPACE)
    return {figure: after[figure] - before[figure] for figure in after}


async def is_answering(address: str, port: int) -> bool:
    try:
        async with asyncio.timeout(POLL_S):
            _, writer = await asyncio.open_connection(address, port)
    except OSError:
        return False
    writer.close()
    return True


async def measure_one(client: Client, name: str) -> Figures:
    """Connects to a node port, because this host has no route to the other addresses of a Service."""
    address = (await client.list(NODES))["items"][-1]["status"]["addresses"][0]["address"]
    spec = {"type": "NodePort", "selector": {"app": name}, "ports": [{"port": 8080}]}
    service = await client.create(SERVICES, {"metadata": build_metadata(name), "spec": spec})
    await asyncio.sleep(SETTLE_S)
    began_s = time.monotonic()
    await client.create(PODS, build_server(name))
    async with asyncio.timeout(ANSWER_S):
        while not await is_answering(address, service["spec"]["ports"][0]["nodePort"]):
            await asyncio.sleep(POLL_S)
    return {"answer_s": time.monotonic() - began_s}


async def measure(rounds: int, kubeconfig: Path) -> bool:
    many: list[Figures] = []
    async with use_namespace(kubeconfig) as client:
        single = [await measure_one(client, f"single-{index}") for index in range(SINGLE_PODS)]
        for turn in range(rounds):
            await clean(client)
            await asyncio.sleep(SETTLE_S)
            many.append(await measure_many(client, turn))
    return report(fill(ROWS, medians_of(many) | medians_of(single)))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--kubeconfig", type=Path)
    arguments = parser.parse_args()
    return run_in_lab(arguments.kubeconfig, partial(measure, arguments.rounds))


if __name__ == "__main__":
    sys.exit(main())
