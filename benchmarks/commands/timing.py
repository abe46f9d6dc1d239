"""Times each command of `kfs` and each fixture of pytest once, in a small lab and in one with ten times its contents.

    cd benchmarks && python -m commands.timing [--sizes 1,10] [--only REGEX]

`inputs` defines the size 1. A command that needs more than ten times as long in the large lab does not scale. Left out:
`box` and `update`, which wait for Debian's mirror, `backup list`, which needs a schedule, and `run`, `watch` and `console`.
Needs root and an idle host.
"""

import argparse
import re
import shlex
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from xml.etree import ElementTree

import yaml
from measuring import Figures
from reporting.table import format_number

from commands import inputs
from tests.support.programs import clients
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, run
from tests.support.provisioner.clusters.versions import NEXT, using_version

READING = """
version; completion bash; envtest --dir=envtest; cluster init -f new.yaml --force; cluster schema; cluster show
cluster list; cluster plan; cluster history; cluster check; cluster kubeconfig; cluster ssh worker-1 true
cluster kubectl get pods -A; cluster packages; cluster support support.tar.gz; cluster take-over
status; why -n shop deployment/web-0; what-if -f new-pod.yaml; history -n shop deployment/web-0
logs -n shop -l part-of=shop; trace -- KUBECTL -n shop scale deployment/web-1 --replicas=2
connect -n shop -- curl -fsS web-0:8080; intercept -n shop service/web-2 --port 8080 -- true
image load image.tar; image list; cluster bundle cluster.bundle --skip-image=busybox
"""
CHANGING = """
cluster backup create backup.age --volumes --recipient=RECIPIENT; cluster backup verify backup.age -i backup.key
cluster restore backup.age -i backup.key -y -n shop --as=copy
cluster volume move shop/data --class=shared -y; cluster rotate certificates -y; cluster reboot -y
cluster snapshot save saved; cluster snapshot export saved saved.snapshot; cluster snapshot restore saved -y
cluster snapshot delete saved -y; cluster stop; cluster start; cluster restore backup.age -i backup.key -y
"""


def split_commands(text: str) -> Iterator[str]:
    return (command.strip() for command in re.split(r"[;\n]", text) if command.strip())


class Timer:
    def __init__(self, cluster: Cluster, only: str) -> None:
        self.times_s: Figures = {}
        self._cluster, self._only = cluster, only
        self.words = {"KUBECTL": str(clients.ensure())}

    def run_all(self, text: str) -> None:
        for command in split_commands(text):
            if re.search(self._only, command):
                self.run(command)

    def run(self, command: str, label: str = "") -> None:
        cluster, label = self._cluster, label or f"`{command}`"
        words = shlex.split(re.sub("|".join(self.words), lambda found: self.words[found[0]], command))
        environment = cluster.environment | {"KUBECONFIG": str(cluster.kubeconfig)}
        began_s = time.monotonic()
        done = run([*cluster.program, *words], status=None, cwd=cluster.file.parent, env=environment)
        self._record(label, time.monotonic() - began_s, done.stdout + done.stderr if done.returncode else "")

    def run_tests(self) -> None:
        """A test's time includes its fixtures, which undo each fault and wait for the node."""
        folder = self._cluster.file.parent
        (folder / "test_fixtures.py").write_text(inputs.TESTS)
        words = [sys.executable, "-m", "pytest", "--kfs-cluster=cluster.yaml", "--junit-xml=report.xml"]
        run([*words, "test_fixtures.py"], status=None, cwd=folder, env=self._cluster.environment)
        for case in ElementTree.parse(folder / "report.xml").iter("testcase"):
            failure = "".join(ElementTree.tostring(part, "unicode") for part in case)
            self._record(
                f"a test with `{case.attrib['name'].removeprefix('test_')}`", float(case.attrib["time"]), failure
            )

    def _record(self, label: str, time_s: float, failure: str) -> None:
        print(f"{time_s:8.2f} s  {label}" + (f" has failed:\n{failure[-1500:]}" if failure else ""), flush=True)
        self.times_s[label] = float("nan") if failure else time_s


def measure(clusters: Clusters, size: int, only: str) -> Figures:
    cluster = clusters.lab(workers=size, manifests=["shop.yaml"], memory_mb=1500)
    folder = cluster.file.parent
    for name in ("backup.key", "backup.age", "saved.snapshot", "support.tar.gz", "cluster.bundle"):
        with suppress(FileNotFoundError):
            (folder / name).unlink()
    inputs.write_manifest(folder / "shop.yaml", size)
    inputs.write_image(folder / "image.tar", size)
    (folder / "new-pod.yaml").write_text(yaml.safe_dump(inputs.build_deployment("new")))
    timer = Timer(cluster, only)
    timer.words["RECIPIENT"] = cluster.kfs("backup", "keygen", "backup.key").stdout.strip()
    timer.run("cluster apply", "`cluster apply`, new")
    timer.run("cluster apply", "`cluster apply`, unchanged")
    timer.run_all(READING)
    if re.search(only, "tests"):
        timer.run_tests()
    timer.run_all(CHANGING)
    if re.search(only, "upgrade"):
        with using_version(cluster, folder / "versions", NEXT):
            timer.run("cluster apply", "`cluster apply`, upgrade")
            timer.run("cluster rollback -y")
    timer.run("cluster destroy -y")
    timer.run(f"up --name=timed --detach --nodes={10 * size}", "`up` with ten nodes for each worker")
    cluster.kfs("destroy", "--yes", "--name=timed")
    return timer.times_s


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--sizes", default="1,10")
    parser.add_argument("--only", default="", help="time only the matching commands, `tests`, and `upgrade`")
    arguments = parser.parse_args()
    with ExitStack() as cleanup:
        clusters = Clusters(cleanup)
        found = {size: measure(clusters, int(size), arguments.only) for size in arguments.sizes.split(",")}
    print(f"\n| seconds | {' | '.join(f'size {size}' for size in found)} |\n|{' --- |' * (len(found) + 1)}")
    for label in next(iter(found.values())):
        print(f"| {label} | {' | '.join(format_number(times_s[label]) for times_s in found.values())} |")
    return int(any(time_s != time_s for times_s in found.values() for time_s in times_s.values()))


if __name__ == "__main__":
    sys.exit(main())
