"""Measures a control plane with many nodes, and with pods of a realistic size (7 kB of JSON).

    python benchmarks/bench_scale.py [--nodes 500] [--pods 10000] [--runs 1] [--only separate|single|upstream]

Starts etcd and the control plane as processes. Another process simulates the nodes and is not counted. Each Deployment has
50 pods and a Service, and each namespace has 5 Deployments. The program creates them, waits, lists all pods in three
ways, and then updates every tenth Deployment. Meanwhile, a client reads one object 20 times per second.

Upstream's programs are measured if `etcd`, `kube-apiserver`, `kube-controller-manager` and `kube-scheduler` are in PATH.
The figures of each run go to stderr, and the table of the medians to stdout. The exit code is 1 if a ratio is missed.
"""

import argparse
import asyncio
import shutil
import sys
import tempfile
import time
from collections.abc import Awaitable, Mapping
from contextlib import ExitStack
from pathlib import Path

from apiserver_peers import client_flags, running, write_kubeconfig
from bench_control_plane import MODES, UPSTREAM, read_again_and_again, start_clients
from measuring import Figures, Wanted, cpu_s, figure, medians_of, process, rss_mb

from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.registry import DEPLOYMENTS, NAMESPACES, NODES, SERVICES
from k8sfromscratch.client import Client, client_from_kubeconfig
from k8sfromscratch.client.transport import Query
from k8sfromscratch.component_base import memory
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.simulated.kubelet import run_simulated_nodes

REPLICAS = 50
DEPLOYMENTS_PER_NAMESPACE = 5
WITHIN_S = 3600.0
POLL_S = 2.0
SETTLE_S = 8.0
IDLE_S = 20.0
LISTS: dict[str, tuple[Query, str]] = {
    "table": ((), "application/json;as=Table;v=v1;g=meta.k8s.io"),
    "field": ((("fieldSelector", "status.phase=Failed"),), "application/json"),
    "protobuf": ((), "application/vnd.kubernetes.protobuf"),
}
"""The query and the header Accept of each list of all pods."""

WANTED = (
    Wanted("fill.cpu_s", "create all pods: processor time", 0.25, False, "s"),
    Wanted("fill.elapsed_s", "… elapsed", 0.3, False, "s"),
    Wanted("roll.cpu_s", "rolling update of a tenth: processor time", 0.25, False, "s"),
    Wanted("idle.cpu_s", f"{IDLE_S:.0f} idle seconds: processor time", 0.35, False, "s"),
    Wanted("memory_mb", "memory", 0.25, False, "MB"),
    Wanted("memory_mb.controllers", "… of the controller manager", 0.45, False, "MB"),
    Wanted("memory_mb.scheduler", "… of the scheduler", 0.45, False, "MB"),
    Wanted("table.get_max_ms", "longest GET while all pods are listed as a Table", 2.0, False, "ms"),
)


def build_template(name: str) -> Object:
    labels = {"app.kubernetes.io/name": name, "app.kubernetes.io/instance": "shop", "tier": "backend"}
    container = {
        "name": "app",
        "image": "registry.example.org/shop/app:1",
        "ports": [{"name": "http", "containerPort": 8080}],
        "env": [{"name": f"SETTING_{number}", "value": f"value-of-setting-{number}"} for number in range(8)],
        "resources": {"requests": {"cpu": "10m", "memory": "16Mi"}, "limits": {"memory": "64Mi"}},
        "livenessProbe": {"httpGet": {"path": "/healthz", "port": "http"}, "periodSeconds": 10},
        "volumeMounts": [{"name": "cache", "mountPath": "/cache"}],
        "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
    }
    spec = {"containers": [container], "volumes": [{"name": "cache", "emptyDir": {}}]}
    return {"metadata": {"labels": labels}, "spec": spec}


def is_rolled_out(deployment: Object) -> bool:
    status = status_of(deployment)
    return status.get("observedGeneration") == deployment["metadata"]["generation"] and all(
        status.get(count) == REPLICAS for count in ("replicas", "updatedReplicas", "availableReplicas")
    )


class Run:
    """The phases of one run. `pids` are the process IDs of the measured programs, by name."""

    def __init__(self, client: Client, pids: Mapping[str, int], pods: int) -> None:
        self._client, self._pids = client, pids
        self._names = [
            (f"team-{number // DEPLOYMENTS_PER_NAMESPACE}", f"app-{number}") for number in range(pods // REPLICAS)
        ]
        self._figures: Figures = {}

    async def measure(self, nodes: int) -> Figures:
        """Returns `PHASE.elapsed_s`, `PHASE.get_p99_ms`, `PHASE.get_max_ms`, `PHASE.cpu_s` and `memory_mb`. The last two
        also exist for each program, as in `memory_mb.etcd`.
        """
        async with asyncio.timeout(WITHIN_S):
            while len((await self._client.for_metadata().list(NODES))["items"]) < nodes:
                await asyncio.sleep(POLL_S)
        await asyncio.sleep(SETTLE_S)
        await self._measure_phase("fill", self._fill())
        await asyncio.sleep(SETTLE_S)
        await self._measure_phase("idle", asyncio.sleep(IDLE_S))
        self._record_programs("memory_mb", {program: rss_mb(pid) for program, pid in self._pids.items()})
        for phase in LISTS:
            await self._measure_phase(phase, self._list_pods(phase))
        await self._measure_phase("roll", self._roll())
        return self._figures

    async def _measure_phase(self, phase: str, work: Awaitable[None]) -> None:
        times_s: list[float] = []
        before_s, start_s = {program: cpu_s(pid) for program, pid in self._pids.items()}, time.monotonic()
        async with asyncio.timeout(WITHIN_S), asyncio.TaskGroup() as tasks:
            reading = tasks.create_task(read_again_and_again(self._client, times_s))
            await work
            self._record(f"{phase}.elapsed_s", time.monotonic() - start_s)
            count = len(times_s)
            while len(times_s) == count:  # the read that has waited for the work must count
                await asyncio.sleep(0.01)
            reading.cancel()
        spent_s = {program: cpu_s(pid) - before_s[program] for program, pid in self._pids.items()}
        self._record_programs(f"{phase}.cpu_s", spent_s)
        self._record(f"{phase}.get_p99_ms", sorted(times_s)[len(times_s) * 99 // 100] * 1000)
        self._record(f"{phase}.get_max_ms", max(times_s) * 1000)

    def _record_programs(self, name: str, by_program: Mapping[str, float]) -> None:
        self._record(name, sum(by_program.values()))
        for program, value in by_program.items():
            self._record(f"{name}.{program}", value)

    def _record(self, name: str, value: float) -> None:
        self._figures[name] = value
        print(f"  {name}: {value:.2f}", file=sys.stderr, flush=True)

    async def _fill(self) -> None:
        for namespace in dict.fromkeys(namespace for namespace, _ in self._names):
            await self._client.create(NAMESPACES, {"metadata": {"name": namespace}})
        for namespace, name in self._names:
            template, metadata = build_template(name), {"name": name, "namespace": namespace}
            labels = template["metadata"]["labels"]
            service = {"selector": labels, "ports": [{"port": 80, "targetPort": "http"}]}
            deployment = {"replicas": REPLICAS, "selector": {"matchLabels": labels}, "template": template}
            await self._client.create(SERVICES, {"metadata": metadata, "spec": service})
            await self._client.create(DEPLOYMENTS, {"metadata": metadata, "spec": deployment})
        await self._wait_for_rollouts()

    async def _roll(self) -> None:
        patch = {"spec": {"template": {"metadata": {"annotations": {"release": "2"}}}}}
        for namespace, name in self._names[::10]:
            await self._client.patch(DEPLOYMENTS, name, patch, namespace=namespace)
        await self._wait_for_rollouts()

    async def _wait_for_rollouts(self) -> None:
        """Reads one Deployment at a time, because lists of all would add to the measured work."""
        for namespace, name in self._names:
            while not is_rolled_out(await self._client.get(DEPLOYMENTS, name, namespace)):
                await asyncio.sleep(POLL_S / 10)

    async def _list_pods(self, phase: str) -> None:
        query, accept = LISTS[phase]
        listing = self._client.transport.stream("GET", "/api/v1/pods", query=query, headers={"Accept": accept})
        async with listing as reply:
            if reply.status != 200:
                raise SystemExit(f"the list of pods ({phase}) failed with HTTP {reply.status}")
            async for _ in reply.chunks:
                pass


async def measure(kubeconfig: Path, pids: Mapping[str, int], nodes: int, pods: int) -> Figures:
    client = client_from_kubeconfig(kubeconfig)
    try:
        return await Run(client, pids, pods).measure(nodes)
    finally:
        await client.close()


def run_mode(mode: str, nodes: int, pods: int) -> Figures:
    print(f"{mode}:", file=sys.stderr, flush=True)
    with tempfile.TemporaryDirectory(prefix="kfs-bench-") as name, ExitStack() as stack:
        folder = Path(name)
        own = client_flags(write_kubeconfig(folder / "own.kubeconfig", 1, None))
        more = ("kube-controller-manager", *own, "kube-scheduler", *own) if mode == "single" else ()
        servers = stack.enter_context(running(MODES[mode], folder, more, our_etcd=mode != "upstream"))
        kubeconfig = write_kubeconfig(folder / "kubeconfig", servers.port, servers.ca_file)
        pids = {"etcd": servers.etcd.pid, "apiserver": servers.apiserver.pid}
        pids |= zip(("controllers", "scheduler"), start_clients(mode, folder, kubeconfig, stack), strict=False)
        log = stack.enter_context((folder / "nodes.log").open("wb"))
        stack.enter_context(process([sys.executable, __file__, f"--nodes={nodes}", f"--nodes-of={kubeconfig}"], log))
        return asyncio.run(measure(kubeconfig, pids, nodes, pods))


async def run_nodes(kubeconfig: str, count: int) -> None:
    memory.tune()
    await run_simulated_nodes(client_from_kubeconfig(kubeconfig), Env(), count=count)


def print_table(title: str, ours: Figures, upstream: Figures | None) -> bool:
    """Prints the comparison. Returns false if a ratio is missed."""
    measured = [wanted for wanted in WANTED if wanted.figure in ours]  # one process has no figures for its components
    print(f"| {title} | ours | upstream | ratio | target |\n|---|---|---|---|---|")
    for wanted in measured:
        values = (figure(ours, wanted.figure), figure(upstream, wanted.figure), *wanted.columns(ours, upstream))
        print(f"| {wanted.text}, {wanted.unit} | {' | '.join(values)} |")
    return upstream is None or all(wanted.judge(ours, upstream)[1] for wanted in measured)


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n\n")[0])
    parser.add_argument("--nodes", type=int, default=500)
    parser.add_argument("--pods", type=int, default=10_000, help=f"a multiple of {REPLICAS}")
    parser.add_argument("--runs", type=int, default=1)
    parser.add_argument("--only", choices=MODES, action="append", help="default: separate, and upstream if it exists")
    parser.add_argument("--nodes-of", help=argparse.SUPPRESS)
    given = parser.parse_args()
    if given.nodes_of:
        asyncio.run(run_nodes(given.nodes_of, given.nodes))
        return
    if given.pods % REPLICAS or not 0 < given.pods <= given.nodes * 100:
        parser.error(f"--pods must be a multiple of {REPLICAS}, and at most 100 for each node")
    has_upstream = all(shutil.which(program) for program in ("etcd", *UPSTREAM))
    runs: dict[str, list[Figures]] = {mode: [] for mode in given.only or ("separate", "upstream")[: 1 + has_upstream]}
    for _ in range(given.runs):
        for mode, figures in runs.items():
            figures.append(run_mode(mode, given.nodes, given.pods))
    medians = {mode: medians_of(figures) for mode, figures in runs.items()}
    upstream, size = medians.pop("upstream", None), f"{given.nodes:,} nodes, {given.pods:,} pods"
    met = [print_table(f"{mode}, {size}", ours, upstream) for mode, ours in medians.items()]
    if not all(met):
        sys.exit(1)


if __name__ == "__main__":
    main()
