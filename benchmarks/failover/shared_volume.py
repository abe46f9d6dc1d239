"""Measures how soon PostgreSQL on a shared volume commits again after its machine has failed, with Ceph and `watch`.

Six machines: a master, two workers, and three servers of Ceph. The trials take turns with a cut of power, a partition and a
pause. A lost row, or a write of an earlier pod, ends the benchmark. It needs 10 GB of memory.
"""

import shlex
import statistics
import time
from contextlib import ExitStack
from itertools import cycle, islice
from pathlib import Path

from reporting.table import Row, fill

from failover import ceph
from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.base import Provider
from k8sfromscratch.provisioning.providers.faults import Faults
from k8sfromscratch.provisioning.providers.loader import load_spec
from k8sfromscratch.provisioning.providers.table import provider_for
from tests.support.programs.lab_commands import build_lab_command
from tests.support.provisioner.clusters.failures import list_actions, watching
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, Machines, run
from tests.support.provisioner.clusters.postgres import ensure_image
from tests.support.provisioner.clusters.shared_volumes import list_connected
from tests.support.provisioner.clusters.waiting import wait_until

NODES = ("master-1", "worker-1", "worker-2")
SERVERS = ("worker-3", "worker-4", "worker-5")
FAULTS = ("cut", "partition", "pause")
ROWS = [
    Row(
        f"{fault}_{kind}",
        f"{fault} of its machine: it commits again, {kind}",
        "s",
        limit=20 if fault == "cut" else None,
    )
    for fault in FAULTS
    for kind in ("median", "worst")
]
AGENT = """#!/bin/sh
eval "$(cat)"
case $action in
off) exec {stop} $plug ;;
on) exec {boot} $plug ;;
status) ip -o link show vb-{lab}-$plug | grep -q 'state UP' || exit 2 ;;
esac
"""


def build_fence(machines: Machines, name: str) -> dict[str, object]:
    variables = [f"{key}={value}" for key, value in machines.environment.items() if "LAB_" in key]
    stop, boot = (
        shlex.join(["env", *variables, *build_lab_command(*words)]) for words in (("stop", "--power-off"), ("boot",))
    )
    agent = machines.directory / "fence"
    agent.write_text(AGENT.format(stop=stop, boot=boot, lab=machines.environment["LAB_NAME"]))
    agent.chmod(0o755)
    add, remove = (
        machines.access(SERVERS[0]).argv(f"ceph osd blocklist {verb} {machines.addresses[name]}")
        for verb in ("add", "rm")
    )
    return {"agent": str(agent), "options": {"plug": name}, "after_off": [add], "before_on": [remove]}


def deploy(clusters: Clusters) -> tuple[Cluster, Provider]:
    machines = clusters.boot(workers=5)
    ceph.install(machines, SERVERS, NODES)
    workers = [machines.listed(name, fence=build_fence(machines, name)) for name in NODES[1:]]
    cluster = clusters.own(machines, workers=workers, shared_storage=ceph.MOUNT_POINT, backups=False)
    cluster.apply()
    for name in NODES:
        run(
            [
                "sh",
                "-c",
                '"$@" <"$0"',
                str(ensure_image()),
                *machines.access(name).argv("ctr -n k8s.io images import -; sync"),
            ]
        )
    cluster.kubectl("apply", f"--filename={Path(__file__).with_name('database.yaml')}")
    return cluster, provider_for(load_spec(environ=machines.environment), StateDirectory(machines.directory))


def list_committed(cluster: Cluster) -> list[str]:
    return cluster.kubectl("logs", "client", status=None).split()


def is_whole(cluster: Cluster) -> bool:
    nodes = cluster.get("nodes")["items"]
    return all(is_condition_true(node, "Ready") for node in nodes) and len(list_connected(cluster)) == len(NODES)


def run_trial(cluster: Cluster, provider: Provider, fault: str) -> float:
    """Each trial has a new `watch` without a journal, because that repairs a machine only three times in an hour."""
    (cluster.directory / "watch.json").unlink(missing_ok=True)
    with watching(cluster):
        count = len(list_committed(cluster))
        wait_until(lambda: len(list_committed(cluster)) > count + 30, 600)
        victim = cluster.get("pod", "db-0")["spec"]["nodeName"]
        with ExitStack() as undo:
            began_s = time.time()
            if fault == "cut":
                provider.stop(provider.spec.machine(victim), power_off=True)
            else:
                undo.enter_context(getattr(Faults(provider), fault)(victim))
            silent_s = time.time()
            wait_until(lambda: float(list_committed(cluster)[-1]) > silent_s + 1, 600)
        took_s = min(time_s for time_s in map(float, list_committed(cluster)) if time_s > silent_s + 1) - began_s
        wait_until(lambda: list_actions(cluster)[-1].name == "start" and is_whole(cluster), 600)
    steps = ", ".join(f"{action.name} after {action.time_s - began_s:.0f} s" for action in list_actions(cluster)[-3:])
    print(f"{fault} of {victim}: commits after {took_s:.1f} s; {steps}", flush=True)
    require_data(cluster)
    return took_s


def require_data(cluster: Cluster) -> None:
    committed = {*list_committed(cluster)}
    if lost := committed - {*cluster.kubectl("exec", "db-0", "--", "psql", "-tAc", "select time from rows").split()}:
        raise RuntimeError(f"committed rows are lost: {sorted(lost)}")
    writers = cluster.kubectl("exec", "db-0", "--", "busybox", "uniq", "/data/writers").replace("\0", "").split()
    if len(writers) != len({*writers}):
        raise RuntimeError(f"an earlier pod has written again: {writers}")


def measure(trials: int) -> list[Row]:
    times_s: dict[str, list[float]] = {}
    with ExitStack() as cleanup:
        cluster, provider = deploy(Clusters(cleanup))
        for fault in islice(cycle(FAULTS), trials):
            times_s.setdefault(fault, []).append(run_trial(cluster, provider, fault))
    figures = {f"{fault}_median": statistics.median(found) for fault, found in times_s.items()}
    return fill(ROWS, figures | {f"{fault}_worst": max(found) for fault, found in times_s.items()})
