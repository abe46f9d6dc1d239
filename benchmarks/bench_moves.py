"""Measures how long a pod stops while its volume of 1 GB moves from a node that leaves.

    python benchmarks/bench_moves.py [--size-mb 1000] [--kfs PROGRAM]

The pod appends the time to a file five times a second, and rewrites a random block of its data each second. The result is
the longest gap between two lines. `--kfs` names the program of another release. Needs root. The lab has its own name and
directory, and is removed at the end.
"""

import argparse
import itertools
import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tests.support.programs import clients

FILE = "name: kfsmov\nprovider: nspawn\nmachine_cidr: 10.86.3.0/24\nworkers: {workers}\n"
SCRIPT = """
trap exit TERM
[ -e table ] || { dd if=/dev/urandom of=new bs=1000000 count=SIZE && mv new table; }
while :; do
    for line in 1 2 3 4 5; do date +%s >>times; sleep 0.2; done
    dd if=/dev/urandom of=table bs=8k count=1 seek=$((RANDOM * SIZE / 300)) conv=notrunc status=none
done
"""
MANIFEST = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers:
      - name: db
        image: busybox
        imagePullPolicy: Never
        workingDir: /data
        command: [sh, -c, SCRIPT]
        readinessProbe: {exec: {command: [ls, times]}, periodSeconds: 1, timeoutSeconds: 10}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - {metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 2Gi}}}}
"""


def measure(directory: Path, program: list[str], size_mb: int) -> tuple[int, float]:
    """Returns the seconds for which the pod has stopped, and those of the whole removal."""
    kept = {
        name: value for name, value in os.environ.items() if not name.startswith(("LAB_", "KFS_LAB_", "PYTHONPATH"))
    }
    environment = kept | {"KFS_STATE_DIR": str(directory / "state")}
    environment["KUBECONFIG"] = str(directory / "state/clusters/kfsmov/admin.kubeconfig")

    def run(*words: str, stdin: str = "") -> str:
        return subprocess.check_output(words, cwd=directory, env=environment, input=stdin, text=True)

    def kubectl(*words: str, stdin: str = "") -> str:
        return run(str(clients.ensure()), *words, stdin=stdin)

    def deploy(workers: int) -> None:
        (directory / "cluster.yaml").write_text(FILE.format(workers=workers))
        run(*program, "cluster", "apply", "--prune")

    try:
        deploy(workers=2)
        kubectl("cordon", "worker-1")
        script = json.dumps(SCRIPT.replace("SIZE", str(size_mb)))
        kubectl("apply", "--filename=-", stdin=MANIFEST.replace("SCRIPT", script))
        kubectl("rollout", "status", "statefulset/db", "--timeout=600s")
        kubectl("uncordon", "worker-1")
        began_s = time.monotonic()
        deploy(workers=1)
        took_s = time.monotonic() - began_s
        kubectl("wait", "pod/db-0", "--for=condition=Ready", "--timeout=600s")
        times_s = map(int, kubectl("exec", "db-0", "--", "cat", "times").split())
        return max(later - earlier for earlier, later in itertools.pairwise(times_s)), took_s
    finally:
        run(*program, "cluster", "destroy", "--yes")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--size-mb", type=int, default=1000)
    parser.add_argument("--kfs", metavar="PROGRAM")
    arguments = parser.parse_args()
    if os.geteuid() != 0:
        print("bench_moves: needs root, for its machines", file=sys.stderr)
        return 2
    program = [arguments.kfs] if arguments.kfs else [sys.executable, "-m", "k8sfromscratch.cli"]
    with tempfile.TemporaryDirectory(prefix="kfs-bench-", dir="/var/tmp") as directory:
        stopped_s, took_s = measure(Path(directory), program, arguments.size_mb)
    print(f"{arguments.size_mb} MB: the pod stopped for {stopped_s} s; the removal took {took_s:.0f} s")
    return 0


if __name__ == "__main__":
    sys.exit(main())
