"""Measures what a control plane needs for a Deployment with 1,000 pods and for 500 Jobs: as separate services, as one
process, and upstream's.

    python benchmarks/bench_control_plane.py [--pods 1000] [--jobs 500] [--only single]

Starts our etcd and the control plane as processes. Another process simulates 20 nodes and is not counted. Each figure is the
processor time of apiserver, controller manager and scheduler together, without etcd. During the rollout, a client reads
one object 20 times per second; the table contains the 99th percentile of its response times.

Upstream's programs are measured if `kube-apiserver`, `kube-controller-manager` and `kube-scheduler` are in PATH.
"""

import argparse
import asyncio
import shutil
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, aclosing
from dataclasses import dataclass
from pathlib import Path
from subprocess import Popen

from measuring import cpu_s, process, rss_mb, server_python, total_memory_mb
from peers.apiservers import NAMESPACE, QUICK, Cluster, Peer, client_flags, running, write_kubeconfig

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import DEPLOYMENTS, JOBS, NODES, SERVICE_ACCOUNTS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import Client, client_from_kubeconfig
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.simulated.kubelet import run_simulated_nodes

NODE_COUNT = 20
WITHIN_S = 600.0
READ_EVERY_S = 0.05
UPSTREAM = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
MODES = {"separate": Peer.OURS, "single": Peer.OURS_IN_ONE, "upstream": Peer.UPSTREAM}


@dataclass(frozen=True)
class Figures:
    """Processor time and elapsed time in seconds; memory with etcd in MB before the first pod; response time in milliseconds."""

    deployment_cpu_s: float
    deployment_s: float
    jobs_cpu_s: float
    jobs_s: float
    idle_mb: float
    """The sum of the processes' resident memory."""
    idle_once_mb: float
    """The same, but shared libraries count once."""
    read_ms: float

    def row(self, name: str) -> str:
        return (
            f"| {name} | {self.deployment_cpu_s:.1f} | {self.deployment_s:.1f} | {self.jobs_cpu_s:.1f} |"
            f" {self.jobs_s:.1f} | {self.idle_mb:.0f} | {self.idle_once_mb:.0f} | {self.read_ms:.0f} |"
        )


def start_clients(mode: str, folder: Path, kubeconfig: Path, stack: ExitStack) -> Iterator[Popen[bytes]]:
    """Starts the controller manager and the scheduler, if they are separate processes. Yields the processes."""
    if mode == "single":
        return
    for program, module in (("kube-controller-manager", "controller_manager"), ("kube-scheduler", "scheduler")):
        command = [program] if mode == "upstream" else [*server_python(), "-m", f"k8sfromscratch.components.{module}"]
        log = stack.enter_context((folder / f"{program}.log").open("wb"))
        yield stack.enter_context(
            process([*command, *client_flags(kubeconfig), *(QUICK if mode == "upstream" else ())], log)
        )


async def read_again_and_again(client: Client, times_s: list[float]) -> None:
    while True:
        start_s = time.monotonic()
        await client.get(SERVICE_ACCOUNTS, "default", NAMESPACE)
        times_s.append(time.monotonic() - start_s)
        await asyncio.sleep(READ_EVERY_S)


async def wait_for(client: Client, resource: Resource, is_done: Callable[[dict[str, Object]], bool]) -> None:
    """Watches the objects of the benchmark's namespace until `is_done` accepts them."""
    found: dict[str, Object] = {}
    async with asyncio.timeout(WITHIN_S), aclosing(client.watch(resource, NAMESPACE, resource_version="0")) as events:
        async for event in events:
            if event.type != "BOOKMARK":
                found[event.object["metadata"]["name"]] = event.object
            if is_done(found):
                return


def pod_template(**spec: object) -> Object:
    resources = {"requests": {"cpu": "1m", "memory": "1Mi"}}
    container = {"name": "c", "image": "app:v1", "resources": resources}
    return {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [container], **spec}}


async def measure(kubeconfig: Path, pids: Sequence[int], etcd_pid: int, pods: int, jobs: int) -> Figures:
    client = client_from_kubeconfig(kubeconfig)

    def spent_s() -> float:
        return sum(cpu_s(pid) for pid in pids)

    try:
        async with asyncio.timeout(WITHIN_S):
            while len((await client.list(NODES))["items"]) < NODE_COUNT:
                await asyncio.sleep(0.2)
        await asyncio.sleep(3)  # the informers of all controllers are complete
        idle_mb = sum(rss_mb(pid) for pid in (*pids, etcd_pid))
        idle_once_mb = total_memory_mb((*pids, etcd_pid))
        times_s: list[float] = []
        reading = asyncio.create_task(read_again_and_again(client, times_s))
        selector = {"matchLabels": {"app": "web"}}
        spec = {"replicas": pods, "selector": selector, "template": pod_template()}
        cpu, start = spent_s(), time.monotonic()
        await client.create(DEPLOYMENTS, {"metadata": {"name": "web", "namespace": NAMESPACE}, "spec": spec})
        await wait_for(
            client,
            DEPLOYMENTS,
            lambda found: bool(found) and found["web"].get("status", {}).get("readyReplicas") == pods,
        )
        deployment_s, deployment_cpu_s = time.monotonic() - start, spent_s() - cpu
        reading.cancel()
        await asyncio.gather(reading, return_exceptions=True)
        cpu, start = spent_s(), time.monotonic()
        job = {"spec": {"template": pod_template(restartPolicy="Never")}}
        waiting = iter(range(jobs))

        async def create_some() -> None:
            for number in waiting:
                await client.create(JOBS, {**job, "metadata": {"name": f"job-{number}", "namespace": NAMESPACE}})

        await asyncio.gather(*(create_some() for _ in range(16)))
        await wait_for(
            client,
            JOBS,
            lambda found: sum(job.get("status", {}).get("succeeded", 0) for job in found.values()) == jobs,
        )
        p99_ms = statistics.quantiles(times_s, n=100)[98] * 1000
        jobs_cpu_s, jobs_s = spent_s() - cpu, time.monotonic() - start
        return Figures(deployment_cpu_s, deployment_s, jobs_cpu_s, jobs_s, idle_mb, idle_once_mb, p99_ms)
    finally:
        await client.close()


def run_mode(mode: str, pods: int, jobs: int) -> Figures:
    with tempfile.TemporaryDirectory(prefix="kfs-bench-") as name, ExitStack() as stack:
        folder = Path(name)
        own = client_flags(write_kubeconfig(folder / "own.kubeconfig", 1, None))
        more = ("kube-controller-manager", *own, "kube-scheduler", *own) if mode == "single" else ()
        servers: Cluster = stack.enter_context(running(MODES[mode], folder, more, our_etcd=True))
        kubeconfig = write_kubeconfig(folder / "kubeconfig", servers.port, servers.ca_file)
        pids = [servers.apiserver.pid, *(each.pid for each in start_clients(mode, folder, kubeconfig, stack))]
        log = stack.enter_context((folder / "nodes.log").open("wb"))
        stack.enter_context(process([sys.executable, __file__, "--nodes-of", str(kubeconfig)], log))
        return asyncio.run(measure(kubeconfig, pids, servers.etcd.pid, pods, jobs))


async def run_nodes(kubeconfig: str) -> None:
    client = client_from_kubeconfig(kubeconfig)
    await run_simulated_nodes(client, Env(), count=NODE_COUNT)


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n\n")[0])
    parser.add_argument("--pods", type=int, default=1000)
    parser.add_argument("--jobs", type=int, default=500)
    parser.add_argument("--only", choices=MODES)
    parser.add_argument("--nodes-of", help=argparse.SUPPRESS)
    given = parser.parse_args()
    if given.nodes_of:
        asyncio.run(run_nodes(given.nodes_of))
        return
    has_upstream = all(shutil.which(program) for program in UPSTREAM)
    modes = [mode for mode in MODES if given.only in (None, mode) and (mode != "upstream" or has_upstream)]
    print(
        f"| control plane | {given.pods:,} pods: processor s | elapsed s | {given.jobs:,} Jobs: processor s | elapsed s |"
        " idle, with etcd: MB | shared libraries once: MB | read: ms |"
    )
    for mode in modes:
        print(run_mode(mode, given.pods, given.jobs).row(mode), flush=True)


if __name__ == "__main__":
    main()
