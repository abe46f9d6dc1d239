"""Measures our scheduler's processor time per pod on a large cluster, and the time that preemption takes on a full one.

    python benchmarks/bench_scheduler.py [--nodes 5000] [--pods 500] [--only deployment]

Starts our etcd, our apiserver and our scheduler as processes. The nodes are only objects: this program deletes evicted pods
in place of their kubelets. Each kind of pod is created at once; "whole process" is the scheduler's processor time until
the last one is bound (or reported as unschedulable), divided by the number of pods. "Decision" is the part that selects
a node, measured in this process on an equal cluster. Exits with 1 if a decision misses its target.

Upstream's preemption is measured too if `kube-apiserver` and `kube-scheduler` are in PATH.
"""

import argparse
import asyncio
import random
import shutil
import tempfile
import time
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from measuring import Figures, cpu_s, process, server_python
from peers.apiservers import NAMESPACE, QUICK, Peer, client_flags, running, upstream_apiserver, write_kubeconfig
from reporting.table import Row, fill, report

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import NODES, PODS, PRIORITY_CLASSES, REPLICA_SETS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import Client, Informer, client_from_kubeconfig
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.scheduler.decisions.algorithm import Placed
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState
from k8sfromscratch.components.scheduler.decisions.nominations import Nominations
from k8sfromscratch.components.scheduler.decisions.topology_spread import default_constraints
from k8sfromscratch.core.scheduling.pod import read_pod

CONNECTIONS = 32
SETTLE_S = 200.0
PREEMPTION_NODES, PREEMPTION_PODS = 500, 100
NODE_CPU = "32"
CPU_OF = {"nowhere": "1000"}
DECISIONS = (
    Row("deployment", "decision for a pod of a Deployment", "ms", limit=0.4),
    Row("affinity", "decision with pod affinity", "ms", limit=1),
    Row("anti-affinity", "decision with pod anti-affinity", "ms", limit=1),
    Row("spread", "decision with topology spread", "ms", limit=1),
    Row("nowhere", "decision for a pod that fits nowhere", "ms", limit=3),
)
ROWS = (
    *DECISIONS,
    Row("deployment.whole", "whole process for a pod of a Deployment", "ms"),
    Row("preemption_s", f"preemption for {PREEMPTION_PODS} pods on {PREEMPTION_NODES} full nodes", "s"),
    Row("preemption_cpu_s", "processor time of the preemption", "s"),
)


@dataclass(frozen=True)
class Cluster:
    client: Client
    scheduler_pid: int
    changes: asyncio.Condition
    pods: dict[str, Object]
    """The last state of each pod, by name."""

    async def settled(self, names: Iterable[str], is_done: Callable[[Object], bool]) -> None:
        left = set(names)
        async with asyncio.timeout(SETTLE_S), self.changes:
            while left := {name for name in left if name not in self.pods or not is_done(self.pods[name])}:
                await self.changes.wait()


def a_node(number: int, cpu: str) -> Object:
    name = f"node-{number}"
    labels = {"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": f"zone-{number % 3}"}
    capacity = {"cpu": cpu, "memory": "256Gi", "pods": "110"}
    status = {"capacity": capacity, "allocatable": capacity, "conditions": [{"type": "Ready", "status": "True"}]}
    return {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": labels}, "status": status}


def a_pod(app: str, number: int, cpu: str = "100m", **spec: Any) -> Object:
    container = {"name": "c", "image": "app:v1", "resources": {"requests": {"cpu": cpu, "memory": "64Mi"}}}
    metadata = {"name": f"{app}-{number}", "namespace": NAMESPACE, "labels": {"app": app}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"containers": [container], **spec}}


def a_replica_set(app: str) -> Object:
    """Returns a ReplicaSet, so that the scheduler spreads the pods that its selector matches. No controller runs, so it
    creates no pods.
    """
    labels = {"app": app}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "c", "image": "app:v1"}]}}
    spec = {"replicas": 0, "selector": {"matchLabels": labels}, "template": template}
    return {
        "apiVersion": "apps/v1",
        "kind": "ReplicaSet",
        "metadata": {"name": app, "namespace": NAMESPACE},
        "spec": spec,
    }


def extra_spec(kind: str) -> Object:
    selector = {"matchLabels": {"app": kind}}
    term = {
        "topologyKey": "kubernetes.io/hostname" if kind == "anti-affinity" else "topology.kubernetes.io/zone",
        "labelSelector": selector,
    }
    required = {"requiredDuringSchedulingIgnoredDuringExecution": [term]}
    zones = {
        "maxSkew": 1,
        "topologyKey": "topology.kubernetes.io/zone",
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": selector,
    }
    specs: dict[str, Object] = {
        "affinity": {"affinity": {"podAffinity": required}},
        "anti-affinity": {"affinity": {"podAntiAffinity": required}},
        "spread": {"topologySpreadConstraints": [zones]},
    }
    return specs.get(kind, {})


async def create_all(client: Client, resource: Resource, objects: Iterable[Object]) -> None:
    waiting = iter(objects)

    async def create_some() -> None:
        for obj in waiting:
            await client.create(resource, obj)
            if resource is NODES:
                # Admission taints new nodes as not ready, and no controller runs here that removes the taint.
                await client.patch(NODES, obj["metadata"]["name"], {"spec": {"taints": None}})

    await asyncio.gather(*(create_some() for _ in range(CONNECTIONS)))


def is_bound(pod: Object) -> bool:
    return bool(pod["spec"].get("nodeName"))


def is_refused(pod: Object) -> bool:
    return any(c["type"] == "PodScheduled" and c["status"] == "False" for c in pod["status"].get("conditions") or ())


def decision_ms(kind: str, nodes: int, count: int) -> float:
    """Returns the processor time of one decision, including the update of the selected node."""
    cluster = ClusterState()
    for number in range(nodes):
        cluster.set_node(a_node(number, NODE_CPU))
    nominations = Nominations(cluster)
    pods = [read_pod(a_pod(kind, number, CPU_OF.get(kind, "100m"), **extra_spec(kind))) for number in range(count)]
    soft_spread = () if pods[0].spread else default_constraints({"matchLabels": {"app": kind}})
    before_s = time.process_time()
    for pod in pods:
        result = nominations.decide(pod, tie=random.randrange, soft_spread=soft_spread)
        if isinstance(result, Placed):
            cluster.add_pod(pod, result.node)
        else:
            result.failure.message()
    return (time.process_time() - before_s) / count * 1000


async def process_ms(cluster: Cluster, kind: str, count: int) -> float:
    """Returns the scheduler's processor time for each of `count` new pods."""
    await cluster.client.create(REPLICA_SETS, a_replica_set(kind))
    is_done = is_refused if kind == "nowhere" else is_bound
    pods = [a_pod(kind, number, CPU_OF.get(kind, "100m"), **extra_spec(kind)) for number in range(count)]
    before_s = cpu_s(cluster.scheduler_pid)
    await create_all(cluster.client, PODS, pods)
    await cluster.settled((pod["metadata"]["name"] for pod in pods), is_done)
    spent_ms = (cpu_s(cluster.scheduler_pid) - before_s) / count * 1000
    await asyncio.gather(
        *(cluster.client.delete(PODS, pod["metadata"]["name"], NAMESPACE, grace_period_s=0) for pod in pods)
    )
    return spent_ms


async def preemption(cluster: Cluster) -> tuple[float, float]:
    """Returns the seconds until all urgent pods are bound, and the scheduler's processor time. Each node is full with
    one pod.
    """
    await cluster.client.create(PRIORITY_CLASSES, {"metadata": {"name": "urgent"}, "value": 1000})
    fillers = [a_pod("filler", number, "3500m") for number in range(PREEMPTION_NODES)]
    await create_all(cluster.client, PODS, fillers)
    await cluster.settled((pod["metadata"]["name"] for pod in fillers), is_bound)
    urgent = [a_pod("urgent", number, "3", priorityClassName="urgent") for number in range(PREEMPTION_PODS)]
    before_s, started_s = cpu_s(cluster.scheduler_pid), time.monotonic()
    await create_all(cluster.client, PODS, urgent)
    try:
        await cluster.settled((pod["metadata"]["name"] for pod in urgent), is_bound)
    except TimeoutError:
        bound = sum(is_bound(pod) for name, pod in cluster.pods.items() if name.startswith("urgent"))
        raise SystemExit(f"only {bound} of {len(urgent)} urgent pods were bound after {SETTLE_S:.0f} s") from None
    return time.monotonic() - started_s, cpu_s(cluster.scheduler_pid) - before_s


async def follow(cluster: Cluster) -> None:
    """Keeps the cluster's `pods` up to date and deletes evicted pods in place of their kubelets."""
    informer, changes = Informer(cluster.client, PODS, Env(), namespace=NAMESPACE), asyncio.Queue[Object]()
    informer.add_handler(lambda old, new: changes.put_nowait(new) if new else None)
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(informer.run())
        while True:
            pod = await changes.get()
            async with cluster.changes:
                cluster.pods[pod["metadata"]["name"]] = pod
                cluster.changes.notify_all()
            if pod["metadata"].get("deletionTimestamp"):
                with suppress(NotFound):
                    await cluster.client.delete(PODS, pod["metadata"]["name"], NAMESPACE, grace_period_s=0)


async def measure(kubeconfig: Path, pid: int, nodes: int, cpu: str, work: Callable[[Cluster], Awaitable[None]]) -> None:
    client = client_from_kubeconfig(kubeconfig)
    cluster = Cluster(client, pid, asyncio.Condition(), {})
    try:
        await create_all(client, NODES, (a_node(number, cpu) for number in range(nodes)))
        follower = asyncio.create_task(follow(cluster))
        await create_all(client, PODS, [a_pod("first", 0)])
        await cluster.settled(["first-0"], is_bound)  # the scheduler has started and knows the nodes
        await client.delete(PODS, "first-0", NAMESPACE, grace_period_s=0)
        await work(cluster)
        follower.cancel()
        await asyncio.gather(follower, return_exceptions=True)
    finally:
        await client.close()


def with_scheduler(peer: Peer, nodes: int, cpu: str, work: Callable[[Cluster], Awaitable[None]]) -> None:
    ours = [*server_python(), "-m", "k8sfromscratch.components.scheduler"]
    program = ["kube-scheduler", *QUICK] if peer is Peer.UPSTREAM else ours
    with (
        tempfile.TemporaryDirectory(prefix="kfs-bench-") as folder,
        running(peer, Path(folder), our_etcd=True) as servers,
    ):
        kubeconfig = write_kubeconfig(Path(folder) / "scheduler.kubeconfig", servers.port, servers.ca_file)
        argv = [*program, *client_flags(kubeconfig)]
        with (Path(folder) / "scheduler.log").open("wb") as log, process(argv, log) as scheduler:
            asyncio.run(measure(kubeconfig, scheduler.pid, nodes, cpu, work))


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n")[0])
    parser.add_argument("--nodes", type=int, default=5000)
    parser.add_argument("--pods", type=int, default=500)
    parser.add_argument("--only", choices=[*(row.figure for row in DECISIONS), "preemption"])
    given = parser.parse_args()
    kinds = [row.figure for row in DECISIONS if given.only in (None, row.figure)]
    ours: Figures = {}
    upstream: Figures = {}

    async def costs(cluster: Cluster) -> None:
        for kind in kinds:
            ours[kind] = decision_ms(kind, given.nodes, given.pods)
            ours[f"{kind}.whole"] = whole_ms = await process_ms(cluster, kind, given.pods)
            print(f"{kind}, whole process: {whole_ms:.2f} ms", flush=True)

    async def evictions(figures: Figures, cluster: Cluster) -> None:
        figures["preemption_s"], figures["preemption_cpu_s"] = await preemption(cluster)

    if kinds:
        with_scheduler(Peer.OURS, given.nodes, NODE_CPU, costs)
    if given.only in (None, "preemption"):
        with_scheduler(Peer.OURS, PREEMPTION_NODES, "4", partial(evictions, ours))
        if upstream_apiserver() and shutil.which("kube-scheduler"):
            with_scheduler(Peer.UPSTREAM, PREEMPTION_NODES, "4", partial(evictions, upstream))
    if not report(fill(ROWS, ours, upstream)):
        raise SystemExit(1)


if __name__ == "__main__":
    main()
