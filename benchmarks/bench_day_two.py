"""Compares the times of an upgrade and of a restore with that of creating the cluster: three masters and two workers.

    python benchmarks/bench_day_two.py [--runs 3] [--libvirt]
    python benchmarks/bench_day_two.py --fleet 3 10 30 [--earlier CHECKOUT] [--no-rollouts] [--runs 3]
    python benchmarks/bench_day_two.py --kubeadm [--runs 3]

With `--libvirt`, it compares the restore of a snapshot instead, until DNS answers on one master and one worker.

With `--fleet`, it measures runs without changes and rollouts on these numbers of machines instead (`fleet.changes`). Each
machine needs 400 MB of memory. The peer is an earlier checkout, in which `make venv` has run.

With `--kubeadm`, it compares the creation with kubeadm's (`fleet.kubeadm`). `kubeadm` must be in PATH, and its folder must
have upstream's other programs, CoreDNS, and etcd 3.5.11 or later.

Needs root. The lab has its own name and directory, and is removed at the end. The new version is a copy of the package
with another version number. Building its files is not counted, and neither is that for the first version. Exits with 1
if a median exceeds its target.
"""

import argparse
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from fleet import changes, kubeadm
from reporting.table import report

import k8sfromscratch
from k8sfromscratch.provisioning.paths import CACHE_DIR
from k8sfromscratch.provisioning.providers.libvirt import box

TARGETS = {"upgrade": 2.0, "restore": 1.5, "snapshot": 0.3}
"""Largest ratio to the time of creating the cluster."""
FILE = "name: kfsday\nprovider: nspawn\nmachine_cidr: 10.86.2.0/24\nmasters: 3\nworkers: 2\n"
LIBVIRT_FILE = "name: kfsday\nprovider: libvirt\nmachine_cidr: 10.86.2.0/24\nworkers: 1\ncpus: 1\n"


def measure(directory: Path, *, is_libvirt: bool) -> dict[str, float]:
    """Returns the elapsed seconds of each step."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith(("LAB_", "KFS_LAB_"))}
    environment = kept | {"KFS_STATE_DIR": str(directory / "state"), "KFS_CACHE_DIR": str(CACHE_DIR)}

    def run(*words: str) -> str:
        return subprocess.check_output([sys.executable, *words], cwd=directory, env=environment, text=True)

    def kfs(*words: str) -> float:
        began_s = time.monotonic()
        run("-m", "k8sfromscratch.cli", "cluster", *words)
        return time.monotonic() - began_s

    try:
        if is_libvirt:
            (directory / "cluster.yaml").write_text(LIBVIRT_FILE)
            box.ensure()  # fills the cache
            create_s = kfs("apply")
            kfs("snapshot", "save", "first")
            kfs("destroy", "--yes")
            return {"create": create_s, "snapshot": kfs("snapshot", "restore", "first")}
        (directory / "cluster.yaml").write_text(FILE.replace("masters: 3\nworkers: 2", "workers: 0"))
        kfs("apply")  # fills the cache
        kfs("destroy", "--yes")
        (directory / "cluster.yaml").write_text(FILE)
        times_s = {"create": kfs("apply")}
        package = shutil.copytree(Path(k8sfromscratch.__file__).parent, directory / "next" / "k8sfromscratch")
        with (package / "__init__.py").open("a") as file:
            file.write("# the next version\n")
        environment["PYTHONPATH"] = str(package.parent)
        run("-c", "from k8sfromscratch.provisioning.artifacts import build; build.ensure()")
        times_s["upgrade"] = kfs("apply")
        recipient = run("-m", "k8sfromscratch.cli", "cluster", "backup", "keygen", "key").strip()
        kfs("backup", "create", "backup.age", f"--recipient={recipient}")
        times_s["restore"] = kfs("restore", "backup.age", "--identity=key", "--yes")
        return times_s
    finally:
        kfs("destroy", "--yes")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--libvirt", action="store_true")
    parser.add_argument("--fleet", type=int, nargs="+", metavar="MACHINES")
    parser.add_argument("--earlier", type=lambda path: Path(path).resolve(), metavar="CHECKOUT")
    parser.add_argument("--no-rollouts", action="store_true")
    parser.add_argument("--kubeadm", action="store_true")
    arguments = parser.parse_args()
    if min(arguments.fleet or [3]) < 3:
        parser.error("--fleet: a fleet needs a master, an old worker and a new one")
    if os.geteuid() != 0:
        print("bench_day_two: needs root, for its machines", file=sys.stderr)
        return 2
    if arguments.kubeadm:
        programs = Path(shutil.which("kubeadm") or parser.error("--kubeadm: kubeadm is not in PATH")).absolute().parent
        return int(not report(kubeadm.compare(programs, arguments.runs), peer="kubeadm"))
    if arguments.fleet:
        rows = changes.compare(
            arguments.fleet, arguments.earlier, arguments.runs, with_rollouts=not arguments.no_rollouts
        )
        return int(not report(rows, peer="earlier"))
    runs = []
    for _ in range(arguments.runs):
        with tempfile.TemporaryDirectory(prefix="kfs-bench-", dir="/var/tmp") as directory:
            runs.append(measure(Path(directory), is_libvirt=arguments.libvirt))
    medians_s = {step: statistics.median(run[step] for run in runs) for step in runs[0]}
    print(f"create: {medians_s['create']:.1f} s")
    targets = {step: target for step, target in TARGETS.items() if step in medians_s}
    for step, target in targets.items():
        print(f"{step}: {medians_s[step]:.1f} s, ratio {medians_s[step] / medians_s['create']:.2f}, target {target}")
    return int(any(medians_s[step] > target * medians_s["create"] for step, target in targets.items()))


if __name__ == "__main__":
    sys.exit(main())
