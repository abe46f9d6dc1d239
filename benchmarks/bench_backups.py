"""Measures the backup, the restore and the move of a volume, and PostgreSQL on it, in a lab of nspawn machines.

    python benchmarks/bench_backups.py [--only large many pgbench] [--large-mb 3000] [--files 300000]

    large, many   a volume with three large files, or with many of 1 KiB. 1 % of it changes before the second backup.
    pgbench       transactions per second with 8 clients, on a new volume and in a plain directory of the same disk, in turns

Processor time is that of the whole host. Memory is the peak of the largest process that works on the files. Needs root.
"""

import argparse
import json
import os
import re
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from measuring import Figures
from reporting.table import Row, fill, report

from tests.support.applications.images import find_reference, save_image
from tests.support.programs import clients

FILE = (
    "{name: kfsbak, provider: nspawn, machine_cidr: 10.86.4.0/24, workers: 2, disk_gb: 30, backups: {schedule: yearly}}"
)
COPY_FIGURES = (
    ("pause_s", "pause of the pod", "s"),
    ("first_s", "first backup", "s"),
    ("first_mb", "first backup", "MB"),
    ("bytes_percent", "bytes of a later backup", "% of the first"),
    ("cpu_percent", "processor time of a later backup", "% of the first"),
    ("restore_s", "restore", "s"),
    ("restore_mb", "restore", "MB"),
    ("move_s", "move", "s"),
    ("move_mb", "move", "MB"),
)
ROWS = (
    Row("volume_tps", "pgbench on a volume", "/s"),
    Row("plain_tps", "pgbench in a plain directory", "/s"),
    *(
        Row(f"{part}_{figure}", f"{part} files: {label}", unit)
        for part in ("large", "many")
        for figure, label, unit in COPY_FIGURES
    ),
)
WORKERS = re.compile(r"/restic|components\.backup|k8sfromscratch-tool|tasks\.(move_volume|restore_part)")
FILL = """
import os, sys
count, size = int(sys.argv[1]), int(sys.argv[2])
for number in range(count):
    os.makedirs(str(number // 1000), exist_ok=True)
    with open(f"{number // 1000}/{number}", "wb") as file:
        for start in range(0, size, 2**20):
            file.write(os.urandom(min(size - start, 2**20)))
"""
CHANGE = """
import os, sys
count, size = int(sys.argv[1]), int(sys.argv[2])
for number in range(0, count, 100 if count > 100 else 1):
    with open(f"{number // 1000}/{number}", "r+b") as file:
        file.seek(0 if count > 100 else size // 2)
        file.write(os.urandom(size if count > 100 else size // 100))
"""
POSTGRES = "initdb --no-sync $D >/dev/null 2>&1 && pg_ctl --silent -D $D -l $D/log -o '-k /tmp -p $P' start && pgbench -h /tmp -p $P -qi -s 10"


@dataclass
class Usage:
    cpu_s: float = 0
    took_s: float = 0
    memory_mb: float = 0


def read_busy_s() -> float:
    user, nice, system = map(int, Path("/proc/stat").read_text().split()[1:4])
    return (user + nice + system) / os.sysconf("SC_CLK_TCK")


@contextmanager
def measuring() -> Iterator[Usage]:
    usage, ended = Usage(-read_busy_s(), -time.monotonic()), threading.Event()

    def watch() -> None:
        while not ended.wait(0.5):
            for process in Path("/proc").glob("[0-9]*"):
                with suppress(OSError, IndexError):
                    if WORKERS.search((process / "cmdline").read_text(errors="replace")):
                        peak_kb = re.findall(r"VmHWM:\s+(\d+)", (process / "status").read_text())[0]
                        usage.memory_mb = max(usage.memory_mb, int(peak_kb) / 1000)

    watcher = threading.Thread(target=watch)
    watcher.start()
    try:
        yield usage
    finally:
        ended.set()
        watcher.join()
    usage.cpu_s += read_busy_s()
    usage.took_s += time.monotonic()


class Lab:
    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.environment = {
            name: value for name, value in os.environ.items() if not name.startswith(("LAB_", "KFS_LAB_"))
        }
        self.environment["KFS_STATE_DIR"] = str(directory / "state")
        self.environment["KUBECONFIG"] = str(directory / "state/clusters/kfsbak/admin.kubeconfig")
        (directory / "cluster.yaml").write_text(FILE)

    def run(self, *words: str, stdin: str = "") -> str:
        return subprocess.check_output(words, cwd=self.directory, env=self.environment, input=stdin, text=True)

    def kfs(self, *words: str, stdin: str = "") -> str:
        return self.run(sys.executable, "-m", "k8sfromscratch.cli", "cluster", *words, stdin=stdin)

    def kubectl(self, *words: str, stdin: str = "") -> str:
        return self.run(str(clients.ensure()), *words, stdin=stdin)

    @contextmanager
    def running(self, image: str) -> Iterator[str]:
        """Runs a pod on worker-1 with a new volume in /data and a plain directory in /plain. Yields the volume's path."""
        mounts = [{"name": name, "mountPath": f"/{name}"} for name in ("data", "plain")]
        container = {
            "name": "c",
            "image": image,
            "imagePullPolicy": "Never",
            "command": ["sleep", "1d"],
            "volumeMounts": mounts,
        }
        pod = {
            "containers": [container],
            "volumes": [{"name": "plain", "emptyDir": {}}],
            "terminationGracePeriodSeconds": 1,
        }
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "4Gi"}}}
        spec = {
            "selector": {"matchLabels": {"app": "db"}},
            "template": {"metadata": {"labels": {"app": "db"}}, "spec": pod | {"securityContext": {"runAsUser": 999}}},
            "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
        }
        self.kubectl("cordon", "worker-2")
        manifest = {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"}, "spec": spec}
        self.kubectl("apply", "--filename=-", stdin=json.dumps(manifest))
        self.kubectl("rollout", "status", "statefulset/db", "--timeout=600s")
        self.kubectl("uncordon", "worker-2")
        yield "/var/lib/k8sfromscratch/volumes/" + self.kubectl(
            "get", "pvc/data-db-0", "--output=jsonpath={.spec.volumeName}"
        )
        self.kubectl("delete", "statefulset,pvc", "--all")

    def back_up(self) -> tuple[Usage, int, float]:
        """Also returns the bytes that were sent, and the pause."""
        with measuring() as usage:
            log = self.kfs("ssh", "master-1", "systemctl start kfs-backup && journalctl -u kfs-backup -o cat")
        sent_bytes, pause_s = re.findall(r"(\d+) bytes, pause ([\d.]+) s", log)[-1]
        return usage, int(sent_bytes), float(pause_s)


def measure_copies(lab: Lab, part: str, count: int, size_bytes: int) -> Figures:
    with lab.running("busybox") as volume:
        python = f"cd {volume} && /opt/k8sfromscratch/bin/python - {count} {size_bytes}"
        lab.kfs("ssh", "worker-1", python, stdin=FILL)
        first, first_bytes, _ = lab.back_up()
        lab.kfs("ssh", "worker-1", python, stdin=CHANGE)
        later, later_bytes, pause_s = lab.back_up()
        with measuring() as restore:
            lab.kfs("restore", "--claim=data-db-0", "--as=copy", "--yes")
        with measuring() as move:
            lab.kfs("volume", "move", "data-db-0", "worker-2", "--yes")
    figures = {
        "pause_s": pause_s,
        "bytes_percent": 100 * later_bytes / first_bytes,
        "cpu_percent": 100 * later.cpu_s / first.cpu_s,
    }
    for name, usage in {"first": first, "later": later, "restore": restore, "move": move}.items():
        print(f"{part}, {name}: {usage.took_s:.0f} s, processor {usage.cpu_s:.0f} s", flush=True)
        figures |= {f"{name}_s": usage.took_s, f"{name}_mb": usage.memory_mb}
    return {f"{part}_{name}": value for name, value in figures.items()}


def measure_pgbench(lab: Lab) -> Figures:
    save_image("patroni", lab.directory / "image.tar")
    lab.run(sys.executable, "-m", "k8sfromscratch.cli", "image", "load", "image.tar")
    ports = {"/data/db": 5432, "/plain/db": 5433}
    rates: dict[str, list[float]] = {folder: [] for folder in ports}
    with lab.running(find_reference("patroni")):
        execute = ("exec", "db-0", "--", "env", "PGDATABASE=postgres", "sh", "-c")
        for folder, port in ports.items():
            lab.kubectl(*execute, POSTGRES.replace("$D", folder).replace("$P", str(port)) + " 2>&1 && sync")
        for folder, port in [*ports.items()] * 3:
            printed = lab.kubectl(*execute, f"pgbench -h /tmp -p {port} --client=8 --time=6 2>&1")
            rates[folder].append(float(re.findall(r"tps = ([\d.]+)", printed)[0]))
    volume, plain = map(statistics.median, rates.values())
    return {"volume_tps": volume, "plain_tps": plain}


def main() -> int:
    parts = ("pgbench", "large", "many")
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=parts, default=parts)
    parser.add_argument("--large-mb", type=int, default=3000)
    parser.add_argument("--files", type=int, default=300_000)
    arguments = parser.parse_args()
    if os.geteuid() != 0:
        print("bench_backups: needs root, for its machines", file=sys.stderr)
        return 2
    figures: Figures = {}
    with tempfile.TemporaryDirectory(prefix="kfs-bench-", dir="/var/tmp") as directory:
        lab = Lab(Path(directory))
        try:
            lab.kfs("apply")
            if "pgbench" in arguments.only:
                figures |= measure_pgbench(lab)
            if "large" in arguments.only:
                figures |= measure_copies(lab, "large", 3, arguments.large_mb * 10**6 // 3)
            if "many" in arguments.only:
                figures |= measure_copies(lab, "many", arguments.files, 1024)
        finally:
            lab.kfs("destroy", "--yes")
    report(fill(ROWS, figures))
    return 0


if __name__ == "__main__":
    sys.exit(main())
