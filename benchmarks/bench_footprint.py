"""Measures what the default lab costs: its start, an idle minute, its memory, the start of 40 pods, and a worker's files.

    python benchmarks/bench_footprint.py [--runs 3] [--upstream FOLDER] [--labs default,floor]

These labs of three machines take turns. `runc` and `floor` run only if `--labs` names them:

    default, compact   this checkout, with each layout
    runc               the default layout with runc instead of crun
    floor              no cluster: only systemd, sshd and containerd
    upstream           the five programs in FOLDER, or in PATH, instead of ours

Private memory is memory that no file backs. A program's processor time includes its ended children. Needs root and an idle
host. The first start fills the caches and is not counted.

From profiles: the three add-ons of the lab `upstream` need 170 MB. The start needs about 22 s of processor time. There
are 15 Python processes. The smallest needs 27 MB, mostly for the interpreter, asyncio, TLS and aiohttp. The compact
layout runs only 7.
"""

import argparse
import json
import os
import re
import shutil
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from bench_lab import OWN, Lab
from measuring import Figures, cpu_s, medians_of
from reporting.table import Row, fill, format_number, report

from k8sfromscratch.machine_tool.layout import RUNTIME, VENV
from k8sfromscratch.provisioning.model.sections.programs import FLAG_SETTINGS
from k8sfromscratch.provisioning.providers.base import Access
from k8sfromscratch.provisioning.providers.loader import load_spec
from k8sfromscratch.provisioning.providers.nspawn import cgroups
from k8sfromscratch.provisioning.shell import run
from tests.support.programs import clients
from tests.support.programs.upstream_kubelet import PREPARE_CONTAINER

PODS, SETTLE_S, IDLE_S = 40, 20, 60
MACHINES = {each.name: str(each.address) for each in load_spec(environ=OWN | {"LAB_WORKERS": "2"}).machines}
ROWS = (
    Row("idle_percent", "idle", "% of a core"),
    Row("private_mb", "private memory", "MB"),
    Row("compact_mb", "private memory, ours in the compact layout", "MB"),
    Row("pods_s", f"processor time to start {PODS} pods", "s"),
)
RUNC = 'plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options.BinaryName = "runc"'
PREPARATIONS = {"floor": f"systemd-run --property=Type=notify {RUNTIME}/bin/containerd", "upstream": PREPARE_CONTAINER}
"""Commands for each machine before the deployment. They count for the start."""
CREATE = "create --validate=false --filename=-"
CONTAINERS = "containers: [{name: a, image: busybox, imagePullPolicy: Never, command: [sleep, '9999']}]"
DEPLOYMENT = f"""
apiVersion: apps/v1
kind: Deployment
metadata: {{name: a}}
spec:
  replicas: {PODS}
  selector: {{matchLabels: {{app: a}}}}
  template: {{metadata: {{labels: {{app: a}}}}, spec: {{{CONTAINERS}}}}}
"""
INGRESS = """
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: a}
spec: {defaultBackend: {service: {name: a, port: {number: 80}}}}
"""
CLAIM = f"""
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {{name: a}}
spec: {{accessModes: [ReadWriteOnce], resources: {{requests: {{storage: 1Mi}}}}}}
---
apiVersion: v1
kind: Pod
metadata: {{name: a}}
spec: {{{CONTAINERS}, volumes: [{{name: a, persistentVolumeClaim: {{claimName: a}}}}]}}
"""


def ssh(lab: Lab, machine: str, command: str) -> str:
    keys = lab.directory / "ssh"
    return run(Access(MACHINES[machine], keys / "id_ed25519", keys / "known_hosts").argv(command))


def sum_by_program(read: Callable[[int], float]) -> Figures:
    sums: Figures = defaultdict(float)
    for pid in (pid for machine in MACHINES for pid in cgroups.processes(f"{OWN['LAB_NAME']}-{machine}")):
        with suppress(OSError, IndexError):  # it has ended
            words = Path(f"/proc/{pid}/cmdline").read_text().replace("\0", " ").split()
            sums[words[2].rpartition(".")[2] if words[1:2] == ["-m"] else Path(words[0]).name] += read(pid)
    return sums


def read_private_mb(pid: int) -> float:
    return int(re.findall(r"Pss_Anon:\s+(\d+)", Path(f"/proc/{pid}/smaps_rollup").read_text())[0]) / 1024


def read_times_s(since: Figures | None = None) -> Figures:
    times_s = sum_by_program(lambda pid: cpu_s(pid, with_children=True))
    return {name: spent_s - (since or {}).get(name, 0) for name, spent_s in times_s.items()}


def read_host_s() -> float:
    user, nice, system, _, _, hard, soft = map(int, Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + hard + soft) / os.sysconf("SC_CLK_TCK")


def call(lab: Lab, command: str, stdin: str = "") -> None:
    run(
        [clients.ensure(), f"--kubeconfig={lab.directory / 'admin.kubeconfig'}", *command.split()],
        stdin=stdin,
        timeout_s=600,
    )


def start_addons(lab: Lab) -> Figures:
    """Returns the times from the first Ingress to a ready controller, and from the first claim to its volume."""
    times_s = {}
    for name, manifest, awaited in (
        (
            "ingress_s",
            INGRESS,
            "-n kube-system deployment/ingress-nginx-controller --for=jsonpath={.status.readyReplicas}",
        ),
        ("volume_s", CLAIM, "pvc/a --for=jsonpath={.status.phase}=Bound"),
    ):
        call(lab, CREATE, manifest)
        began_s = time.monotonic()
        call(lab, f"wait --timeout=300s {awaited}")
        times_s[name] = time.monotonic() - began_s
    return times_s


def measure(name: str, lab: Lab) -> Figures:
    """Creates the lab, prints the budget of its programs, and returns the totals."""
    began_s = time.monotonic()
    if command := PREPARATIONS.get(name):
        for machine in MACHINES:
            lab.command("boot", machine)
            ssh(lab, machine, command)
    if name != "floor":
        lab.apply()
    totals, budget = {"start_s": time.monotonic() - began_s}, {"start_cpu_s": read_times_s()}
    time.sleep(SETTLE_S)
    before = read_times_s()
    time.sleep(IDLE_S)
    budget["idle_percent"] = {program: 100 * spent_s / IDLE_S for program, spent_s in read_times_s(before).items()}
    budget["private_mb"] = sum_by_program(read_private_mb)
    if name != "floor":
        before, host_s = read_times_s(), read_host_s()
        call(lab, CREATE, DEPLOYMENT)
        call(lab, "rollout status deployment/a")
        totals["pods_s"], budget["pods_cpu_s"] = read_host_s() - host_s, read_times_s(before)
        totals["files_mb"] = int(ssh(lab, "worker-1", f"du -sk {VENV}").split()[0]) / 1024
        totals |= start_addons(lab)
    print(f"\n{name:28}" + "".join(f"{column:>14}" for column in budget))
    for program in sorted({program for column in budget.values() for program in column}):
        print(f"  {program:26}" + "".join(f"{column.get(program, 0):14.2f}" for column in budget.values()), flush=True)
    return totals | {column: sum(values.values()) for column, values in budget.items()}


def describe_labs(directory: Path, arguments: argparse.Namespace) -> dict[str, Lab]:
    """All labs have the same name, so only one can exist at a time."""
    variables = {"default": {}, "compact": {"LAB_CONTROL_PLANE": "compact"}, "floor": {}}
    variables["runc"] = {"LAB_CONTAINERD_CONFIG": RUNC}
    folder = arguments.upstream and arguments.upstream.resolve()
    programs = {name: shutil.which(name, path=folder) for name in FLAG_SETTINGS}
    if folder and not all(programs.values()):
        raise SystemExit(f"bench_footprint: {folder} must contain {', '.join(programs)}")
    if all(programs.values()):
        variables["upstream"] = {"LAB_PROGRAMS": json.dumps(programs)}
    labs = {}
    for name in arguments.labs.split(",") if arguments.labs else sorted(variables.keys() - {"runc", "floor"}):
        if name not in variables:
            raise SystemExit(f"bench_footprint: --labs: with these options, choose from {', '.join(variables)}")
        labs[name] = Lab(directory / "clusters" / OWN["LAB_NAME"], 2)
        labs[name].environment |= variables[name]
    return labs


def compare(medians: dict[str, Figures]) -> None:
    """Prints the totals."""
    for name, totals in medians.items():
        print(f"{name}: " + ", ".join(f"{column} {format_number(totals[column])}" for column in totals))
    ours = medians.get("default", {}) | (
        {"compact_mb": medians["compact"]["private_mb"]} if "compact" in medians else {}
    )
    peers = {name: totals | {"compact_mb": totals["private_mb"]} for name, totals in medians.items()}
    report(fill(ROWS, ours, peers.get("upstream")))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--upstream", type=Path)
    parser.add_argument("--labs", default="")
    arguments = parser.parse_args()
    if os.geteuid() != 0:
        print("bench_footprint: needs root, for nspawn machines", file=sys.stderr)
        return 2
    runs: dict[str, list[Figures]] = defaultdict(list)
    with tempfile.TemporaryDirectory(prefix="kfs-bench-", dir="/var/tmp") as directory:
        labs = describe_labs(Path(directory), arguments)
        first = ("", next(iter(labs.values())))
        for name, lab in (first, *[*labs.items()] * arguments.runs):
            try:
                if name:
                    runs[name].append(measure(name, lab))
                else:
                    lab.command("boot", "master-1")
            finally:
                lab.destroy()
    compare({name: medians_of(figures) for name, figures in runs.items()})
    return 0


if __name__ == "__main__":
    sys.exit(main())
