"""Measures runs without changes, a new worker, a restart of all kubelets and a reboot, on fleets of several sizes.

    all workers but one ─► the last one joins ─► apply, plan ─► Deployments ─► other kubelet flags ─► reboot

A worker's SSH server counts its own sessions. A fleet has 100 Deployments of two replicas for each 30 machines. A workload
counts as interrupted if one of the readings, once a second, finds it without a ready pod.
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from measuring import REPOSITORY, Figures, medians_of
from reporting.table import Row, drop_goals, fill

from fleet.machines import TIMEOUT_FACTOR, Cluster, Cost, boot, repeating
from k8sfromscratch.machine_tool.api import Api
from k8sfromscratch.machine_tool.errors import ToolError
from k8sfromscratch.machine_tool.waiting import wait_until

FULL_SIZE = 30
"""The ratios are goals only for this number of machines."""
DEPLOYMENTS = 100
PATH = "/apis/apps/v1/namespaces/default/deployments"
READY_S = 900
POLL_S = 1
SESSIONS = "/run/ssh-sessions"
SETTINGS: dict[str, Any] = {"control_plane": "compact", "timeout_factor": TIMEOUT_FACTOR}
ROWS = (
    Row("apply_s", "`apply` without changes", "s"),
    Row("apply_cpu_s", "its processor time on the control host", "s", ratio=0.33),
    Row("plan_cpu_s", "that of `plan`, beside the peer's `apply`", "s", ratio=0.33),
    Row("apply_commands", "`apply` without changes, on a worker", "SSH commands", limit=2),
    Row("plan_commands", "`plan`, on a worker", "SSH commands", limit=2),
    Row("join_commands", "a new worker, on an old one", "SSH commands", limit=2),
    Row("restart_s", "a change that restarts all kubelets", "s", ratio=0.25),
    Row("restart_interrupted", "without a ready pod meanwhile", "workloads", limit=0),
    Row("reboot_s", "a reboot of all machines", "s", ratio=0.25),
    Row("reboot_interrupted", "without a ready pod meanwhile", "workloads", limit=0),
)


def _count_commands(cluster: Cluster, command: str) -> tuple[int, Cost]:
    """Returns the number of the command's sessions on the first worker. sshd runs the file `sshrc` before each one."""
    machines = cluster.machines
    worker = machines.workers[0]
    machines.run(worker, f"echo 'echo >>{SESSIONS}' >/etc/ssh/sshrc && : >{SESSIONS}")
    cost = cluster.run(command)
    return int(machines.run(worker, f"rm /etc/ssh/sshrc && wc -l <{SESSIONS}")) - 1, cost


def _build_deployment(name: str) -> dict[str, Any]:
    container = {"name": "app", "image": "localhost/kfs-busybox:1", "command": ["sleep", "86400"]}
    pod = {
        "metadata": {"labels": {"app": name}},
        "spec": {"containers": [container], "terminationGracePeriodSeconds": 1},
    }
    return {
        "metadata": {"name": name},
        "spec": {"replicas": 2, "selector": {"matchLabels": {"app": name}}, "template": pod},
    }


def _count_ready(api: Api) -> dict[str, int]:
    return {found["metadata"]["name"]: found["status"].get("readyReplicas", 0) for found in api.list_items(PATH)}


@contextmanager
def _noting_interruptions(api: Api) -> Iterator[set[str]]:
    """Waits until all replicas are ready. Yields the names of the workloads that the block leaves without any."""
    if not wait_until(lambda: {*_count_ready(api).values()} == {2}, READY_S, POLL_S):
        raise SystemExit(f"the Deployments are not ready after {READY_S} s")
    interrupted = set[str]()

    def read() -> None:
        with suppress(OSError, ToolError):  # the master reboots too
            interrupted.update(name for name, ready in _count_ready(api).items() if not ready)

    with repeating(read, POLL_S):
        yield interrupted


def _measure_unchanged(cluster: Cluster) -> Figures:
    figures: Figures = {}
    for command in ("apply", "plan"):
        count, cost = _count_commands(cluster, command)
        figures |= {f"{command}_commands": count, f"{command}_s": cost.took_s, f"{command}_cpu_s": cost.cpu_s}
    return figures


def _measure_rollouts(cluster: Cluster, api: Api, number: int) -> Figures:
    figures: Figures = {}
    cluster.write_file(cluster.machines.workers, kubelet_flags=f"--max-pods={111 + number}", **SETTINGS)
    for name, words in (("restart", ["apply"]), ("reboot", ["reboot", "--yes"])):
        with _noting_interruptions(api) as interrupted, repeating(cluster.machines.start_stopped, POLL_S):
            figures[f"{name}_s"] = cluster.run(*words).took_s
        figures[f"{name}_interrupted"] = len(interrupted)
    return figures


def measure(checkout: Path, size: int, runs: int, *, with_rollouts: bool) -> Figures:
    """Returns the medians for a fleet of `size` machines, but the sums of the interruptions. The last worker joins once."""
    with boot(size - 1) as machines:
        cluster = Cluster(checkout, machines)
        cluster.write_file(machines.workers[:-1], **SETTINGS)
        cluster.run("apply")
        cluster.write_file(machines.workers, **SETTINGS)
        figures: Figures = {"join_commands": _count_commands(cluster, "apply")[0]}
        figures |= medians_of([_measure_unchanged(cluster) for _ in range(runs)])
        if with_rollouts:
            api = Api(cluster.kubeconfig)
            for number in range(round(DEPLOYMENTS * size / FULL_SIZE)):
                api.request("POST", PATH, _build_deployment(f"app-{number}"))
            rollouts = [_measure_rollouts(cluster, api, number) for number in range(runs)]
            figures |= medians_of(rollouts)
            figures |= {name: sum(run[name] for run in rollouts) for name in rollouts[0] if "interrupted" in name}
        return figures


def _build_rows(size: int, ours: Figures, earlier: Mapping[str, float]) -> list[Row]:
    peer = {**earlier, "plan_cpu_s": earlier["apply_cpu_s"]} if earlier else {}
    rows = [row if size == FULL_SIZE or not row.ratio else drop_goals([row])[0] for row in fill(ROWS, ours, peer)]
    return [replace(row, label=f"{size} machines: {row.label}") for row in rows]


def compare(sizes: Sequence[int], earlier: Path | None, runs: int, *, with_rollouts: bool) -> list[Row]:
    """Each checkout gets new machines of each size."""
    rows = []
    for size in sizes:
        results = []
        for checkout in filter(None, (REPOSITORY, earlier)):
            results.append(measure(checkout, size, runs, with_rollouts=with_rollouts))
            print(
                f"{size} machines, {checkout}: { ({name: round(value, 2) for name, value in results[-1].items()}) }",
                flush=True,
            )
        rows += _build_rows(size, results[0], results[1] if earlier else {})
    return rows
