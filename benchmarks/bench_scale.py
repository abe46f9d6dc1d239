"""Measures a control plane with many nodes, and with pods of a realistic size (7 kB of JSON).

    python benchmarks/bench_scale.py [--nodes 500] [--pods 10000] [--runs 1] [--only separate|single|upstream]
                                     [--restarts] [--record FILE]

Starts etcd and the control plane as processes. Another process simulates the nodes and is not counted. Each Deployment has
50 pods and a Service, and each namespace has 5 Deployments. The program creates them, waits, lists all pods in three
ways, and then updates every tenth Deployment. Meanwhile, a client reads one object 20 times per second, and another
starts single pods. `--restarts` then kills the apiserver, the controller manager and etcd, one after another. The run
fails if this changes a node's condition Ready or replaces a pod.

Upstream's programs are measured if `etcd`, `kube-apiserver`, `kube-controller-manager` and `kube-scheduler` are in PATH.
The figures of each run go to stderr, and the table of the medians to stdout. The exit code is 1 if a ratio is missed.

From profiles: a pod needs four writes, and three processes decode each of its three states. The apiserver needs half of
the time, and no single function dominates. The memory includes etcd's mapped database. Our longest GET takes 4 to 18 ms
in different runs, and upstream's 4 to 8 ms. Cached pods share their equal parts, and need 3 kB each instead of 40 kB.
In a large idle cluster, the nodes' Leases cost most.
"""

import argparse
import asyncio
import itertools
import shutil
import sys
import tempfile
import time
from collections.abc import Awaitable, Coroutine, Mapping
from contextlib import ExitStack, suppress
from pathlib import Path
from subprocess import Popen
from typing import BinaryIO, cast

import uvloop
from bench_control_plane import MODES, READ_EVERY_S, UPSTREAM, read_again_and_again, start_clients
from measuring import Figures, cpu_s, medians_of, process, rss_mb
from peers.apiservers import NAMESPACE, client_flags, running, write_kubeconfig
from reporting.table import Row, drop_goals, fill, report

from k8sfromscratch.api.conditions import condition_of, is_condition_true
from k8sfromscratch.api.errors import ApiError, NotFound
from k8sfromscratch.api.objects import Object, is_deleting, status_of
from k8sfromscratch.api.registry import DEPLOYMENTS, EVENTS, NAMESPACES, NODES, PODS, SERVICES
from k8sfromscratch.client import Client, client_from_kubeconfig
from k8sfromscratch.client.transport import Query, TransportError
from k8sfromscratch.component_base import memory
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.simulated.kubelet import run_simulated_nodes

NODE_COUNT, POD_COUNT = 500, 10_000
"""The goals apply only to this size."""
REPLICAS = 50
DEPLOYMENTS_PER_NAMESPACE = 5
WITHIN_S = 3600.0
POLL_S = 2.0
SETTLE_S = 8.0
IDLE_S = 20.0
START_EVERY_S = 2.0
QUOTA = f"--quota-backend-bytes={8 * 1024**3}"
"""etcd's default of 2 GiB is too small for 150,000 pods and their history."""
RESTARTED = ("apiserver", "controllers", "etcd")
GRACE_S = 60.0
"""Longer than the time after which the controller manager marks a silent node."""
LISTS: dict[str, tuple[Query, str]] = {
    "table": ((), "application/json;as=Table;v=v1;g=meta.k8s.io"),
    "field": ((("fieldSelector", "status.phase=Failed"),), "application/json"),
    "protobuf": ((), "application/vnd.kubernetes.protobuf"),
}
"""The query and the header Accept of each list of all pods."""
RECORDED = ("fill.cpu_s", "idle.cpu_s", "memory_mb", "anonymous_mb")

ROWS = (
    Row("fill.cpu_s", "processor time to start all pods", "s", ratio=0.25),
    Row("fill.elapsed_s", "elapsed time to start all pods", "s", ratio=0.3),
    Row("roll.cpu_s", "processor time to update a tenth", "s", ratio=0.25),
    Row("idle.cpu_s", f"processor time of {IDLE_S:.0f} idle seconds", "s", ratio=0.35),
    Row("memory_mb", "memory", "MB", ratio=0.25),
    Row("memory_mb.controllers", "memory of the controller manager", "MB", ratio=0.45),
    Row("memory_mb.scheduler", "memory of the scheduler", "MB", ratio=0.45),
    Row("table.get_max_ms", "longest GET during a list of all pods", "ms", ratio=2.0),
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


def _place(name: str) -> Object:
    return {"name": name, "namespace": NAMESPACE}


def _find_p99(times_s: list[float]) -> float:
    return sorted(times_s)[len(times_s) * 99 // 100]


def is_rolled_out(deployment: Object) -> bool:
    status = status_of(deployment)
    return status.get("observedGeneration") == deployment["metadata"]["generation"] and all(
        status.get(count) == REPLICAS for count in ("replicas", "updatedReplicas", "availableReplicas")
    )


class Programs:
    """The measured processes. `pids` has their IDs by name."""

    def __init__(self, processes: Mapping[str, Popen[bytes]], stack: ExitStack, log: BinaryIO) -> None:
        self._processes, self._stack, self._log = dict(processes), stack, log

    @property
    def pids(self) -> dict[str, int]:
        return {name: running.pid for name, running in self._processes.items()}

    def restart(self, name: str) -> None:
        """Kills a program, and starts it with the same arguments."""
        killed = self._processes[name]
        killed.kill()
        killed.wait()
        self._processes[name] = self._stack.enter_context(process(cast(list[str], killed.args), self._log))


class Run:
    """The phases of one run."""

    def __init__(self, client: Client, programs: Programs, pods: int) -> None:
        self._client, self._programs, self._numbers = client, programs, itertools.count()
        self._names = [
            (f"team-{number // DEPLOYMENTS_PER_NAMESPACE}", f"app-{number}") for number in range(pods // REPLICAS)
        ]
        self._figures: Figures = {}

    async def measure(self, nodes: int, has_restarts: bool) -> Figures:
        """Returns `PHASE.elapsed_s`, `PHASE.get_p99_ms`, `PHASE.get_max_ms`, `PHASE.cpu_s` and `memory_mb`. The last two
        also exist for each program, as in `memory_mb.etcd`. Further figures are `anonymous_mb` (the memory without
        mapped files), `events`, `LIST.status`,
        `PHASE.start_p99_s` and `restart_s.PROGRAM`.
        """
        async with asyncio.timeout(WITHIN_S):
            while len((await self._client.for_metadata().list(NODES))["items"]) < nodes:
                await asyncio.sleep(POLL_S)
        await asyncio.sleep(SETTLE_S)
        await self._measure_phase("fill", self._start_pods_during("fill", self._fill()))
        await asyncio.sleep(SETTLE_S)
        self._record("events", await self._count_events())
        await self._measure_phase("idle", asyncio.sleep(IDLE_S))
        self._record_programs("memory_mb", {program: rss_mb(pid) for program, pid in self._programs.pids.items()})
        self._record_programs(
            "anonymous_mb", {name: rss_mb(pid, "RssAnon") for name, pid in self._programs.pids.items()}
        )
        for phase in LISTS:
            await self._measure_phase(phase, self._list_pods(phase))
        await self._measure_phase("roll", self._start_pods_during("roll", self._roll()))
        if has_restarts:
            await self._restart_all()
        return self._figures

    async def _count_events(self) -> int:
        """Programs drop events if they cannot write them in time, and would then seem to be faster."""
        page = await self._client.for_metadata().list(EVENTS, limit=1)
        return len(page["items"]) + int(page["metadata"].get("remainingItemCount", 0))

    async def _start_pods_during(self, phase: str, work: Coroutine[None, None, None]) -> None:
        """Measures the time from the creation of a pod until it is ready, for one pod at a time."""
        times_s: list[float] = []
        async with asyncio.TaskGroup() as tasks:
            working = tasks.create_task(work)
            while not working.done():
                start_s, name = time.monotonic(), f"single-{next(self._numbers)}"
                pod = await self._client.create(PODS, {**build_template(name), "metadata": _place(name)})
                while not is_condition_true(pod, "Ready"):
                    await asyncio.sleep(READ_EVERY_S)
                    pod = await self._client.get(PODS, name, NAMESPACE)
                times_s.append(time.monotonic() - start_s)
                await self._client.delete(PODS, name, NAMESPACE, grace_period_s=0)
                await asyncio.wait([working], timeout=START_EVERY_S)
        self._record(f"{phase}.start_p99_s", _find_p99(times_s))

    async def _restart_all(self) -> None:
        """Measures the time from each kill until a new Deployment is available, which needs all programs."""
        await asyncio.sleep(SETTLE_S)
        before = await self._read_identities()
        for program in RESTARTED:
            start_s = time.monotonic()
            self._programs.restart(program)
            async with asyncio.timeout(WITHIN_S):
                await self._deploy_one(f"after-{program}")
            self._record(f"restart_s.{program}", time.monotonic() - start_s)
            await asyncio.sleep(GRACE_S)
            if lost := before - await self._read_identities():
                raise SystemExit(
                    f"the restart of {program} has changed {len(lost)} nodes and pods, such as {min(lost)}"
                )

    async def _deploy_one(self, name: str) -> None:
        template = build_template(name)
        spec = {"selector": {"matchLabels": template["metadata"]["labels"]}, "template": template}
        while True:
            with suppress(ApiError, TransportError):
                try:
                    if status_of(await self._client.get(DEPLOYMENTS, name, NAMESPACE)).get("availableReplicas"):
                        return
                except NotFound:
                    await self._client.create(DEPLOYMENTS, {"metadata": _place(name), "spec": spec})
            await asyncio.sleep(POLL_S / 10)

    async def _read_identities(self) -> set[str]:
        """Returns texts that change if a node's condition Ready changes, or if a pod is deleted."""

        def identify(obj: Object) -> Object:
            ready, metadata = condition_of(obj, "Ready") or {}, obj["metadata"]
            return {
                "text": f"{metadata['name']} {metadata['uid']} {ready.get('lastTransitionTime')} {is_deleting(obj)}"
            }

        nodes = await self._client.list(NODES, transform=identify)
        pods = await self._client.for_metadata().list(PODS, transform=identify)
        return {item["text"] for item in (*nodes["items"], *pods["items"])}

    async def _measure_phase(self, phase: str, work: Awaitable[None]) -> None:
        times_s: list[float] = []
        before_s, start_s = {program: cpu_s(pid) for program, pid in self._programs.pids.items()}, time.monotonic()
        async with asyncio.timeout(WITHIN_S), asyncio.TaskGroup() as tasks:
            reading = tasks.create_task(read_again_and_again(self._client, times_s))
            await work
            self._record(f"{phase}.elapsed_s", time.monotonic() - start_s)
            count = len(times_s)
            while len(times_s) == count:  # the read that has waited for the work must count
                await asyncio.sleep(0.01)
            reading.cancel()
        spent_s = {program: cpu_s(pid) - before_s[program] for program, pid in self._programs.pids.items()}
        self._record_programs(f"{phase}.cpu_s", spent_s)
        self._record(f"{phase}.get_p99_ms", _find_p99(times_s) * 1000)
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
            self._record(f"{phase}.status", reply.status)
            if reply.status not in (200, 504):  # a list without pages can exceed the time limit of a request
                raise SystemExit(f"the list of pods ({phase}) failed with HTTP {reply.status}")
            async for _ in reply.chunks:
                pass


async def measure(kubeconfig: Path, programs: Programs, given: argparse.Namespace) -> Figures:
    client = client_from_kubeconfig(kubeconfig)
    try:
        return await Run(client, programs, given.pods).measure(given.nodes, given.restarts)
    finally:
        await client.close()


def run_mode(mode: str, given: argparse.Namespace) -> Figures:
    print(f"{mode}:", file=sys.stderr, flush=True)
    with tempfile.TemporaryDirectory(prefix="kfs-bench-") as name, ExitStack() as stack:
        folder = Path(name)
        own = client_flags(write_kubeconfig(folder / "own.kubeconfig", 1, None))
        more = ("kube-controller-manager", *own, "kube-scheduler", *own) if mode == "single" else ()
        servers = stack.enter_context(
            running(MODES[mode], folder, more, our_etcd=mode != "upstream", etcd_flags=[QUOTA])
        )
        kubeconfig = write_kubeconfig(folder / "kubeconfig", servers.port, servers.ca_file)
        processes = {"etcd": servers.etcd, "apiserver": servers.apiserver}
        processes |= zip(("controllers", "scheduler"), start_clients(mode, folder, kubeconfig, stack), strict=False)
        log = stack.enter_context((folder / "nodes.log").open("wb"))
        stack.enter_context(
            process([sys.executable, __file__, f"--nodes={given.nodes}", f"--nodes-of={kubeconfig}"], log)
        )
        return uvloop.run(measure(kubeconfig, Programs(processes, stack, log), given))


async def run_nodes(kubeconfig: str, count: int) -> None:
    memory.tune()
    await run_simulated_nodes(client_from_kubeconfig(kubeconfig), Env(), count=count)


def append_rows(path: Path, given: argparse.Namespace, medians: Mapping[str, Figures]) -> None:
    with path.open("a") as file:
        if not file.tell():
            print("mode", "nodes", "pods", *RECORDED, sep=",", file=file)
        for mode, figures in medians.items():
            print(mode, given.nodes, given.pods, *(f"{figures[name]:.1f}" for name in RECORDED), sep=",", file=file)


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n\n")[0])
    parser.add_argument("--nodes", type=int, default=NODE_COUNT)
    parser.add_argument("--pods", type=int, default=POD_COUNT, help=f"a multiple of {REPLICAS}")
    parser.add_argument("--runs", type=int, default=1)
    parser.add_argument("--only", choices=MODES, action="append", help="default: separate, and upstream if it exists")
    parser.add_argument("--restarts", action="store_true", help="kill and restart the programs at the end")
    parser.add_argument("--record", type=Path, help="append the medians to this file, for reporting.plot_sizes")
    parser.add_argument("--nodes-of", help=argparse.SUPPRESS)
    given = parser.parse_args()
    if given.nodes_of:
        uvloop.run(run_nodes(given.nodes_of, given.nodes))
        return
    if given.pods % REPLICAS or not 0 < given.pods <= given.nodes * 100:
        parser.error(f"--pods must be a multiple of {REPLICAS}, and at most 100 for each node")
    if given.restarts and "single" in (given.only or ()):
        parser.error("--restarts needs separate programs")
    has_upstream = all(shutil.which(program) for program in ("etcd", *UPSTREAM))
    runs: dict[str, list[Figures]] = {mode: [] for mode in given.only or ("separate", "upstream")[: 1 + has_upstream]}
    for _ in range(given.runs):
        for mode, figures in runs.items():
            figures.append(run_mode(mode, given))
    medians = {mode: medians_of(figures) for mode, figures in runs.items()}
    if given.record:
        append_rows(given.record, given, medians)
    upstream, size = medians.pop("upstream", None), f"{given.nodes:,} nodes, {given.pods:,} pods"
    rows = ROWS if (given.nodes, given.pods) == (NODE_COUNT, POD_COUNT) else drop_goals(ROWS)
    met = [report(fill(rows, ours, upstream), f"{mode}, {size}") for mode, ours in medians.items()]
    if not all(met):
        sys.exit(1)


if __name__ == "__main__":
    main()
