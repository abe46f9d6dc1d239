"""Compares our apiserver with upstream's kube-apiserver on this machine. Both alternately do the same work, and the
medians are compared.

    python benchmarks/bench_apiserver.py [--rounds 3] [--pods 5000] [--short] [--our-etcd] [--only-memory]

Upstream's apiserver comes from $KFS_UPSTREAM_APISERVER or PATH, and its etcd from PATH. If a phase fails for it, the
row has only our figure. Both apiservers use upstream's etcd, unless ours gets `--our-etcd`. wrk sends the GETs and `http_load` all other
requests. A second table contains the apiserver's processor time for each request, because other programs on the machine
influence it least. Exits with 1 if a goal is missed.

The last rows show by how much one list of 100 MB raises the peak of our apiserver's memory, with our etcd. Each has the
larger figure of two runs, with objects of 1 MB and of 5.5 kB (YAML: only the first). What the apiserver caches for later
lists counts too.
"""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from loads.http_load import WATCHERS
from measuring import Figures, children_cpu_s, medians_of
from peers.apiservers import CLIENT_TOKEN, Cluster, Peer, running, upstream_apiserver
from reporting.table import Row, fill, format_table, report

from tests.support.response_memory.cases import SHAPES, parse_case
from tests.support.response_memory.dataset import Dataset
from tests.support.response_memory.process import WITH_TRIM, reset_peak
from tests.support.response_memory.trial import STREAMING_MB
from tests.support.slow_clients.servers import run_apiserver

HERE = Path(__file__).parent
CONNECTIONS = 32

ROWS = (
    Row("get_per_s", "GET of a pod, 32 connections", "/s", ratio=2.5),
    Row("list_p50_ms", "LIST of all pods", "ms", ratio=1 / 6),
    Row("create_per_s", "create pods, 32 connections", "/s", ratio=2.0),
    Row("patch_per_s", "patch pods, 32 connections", "/s", ratio=2.5),
    Row("watch_per_s", "events to 200 watchers", "/s", ratio=1.5),
    Row("watch_p99_ms", "lag of events, 99th percentile", "ms", ratio=1.0),
    Row("serial_create_p50_ms", "one create after the other", "ms", ratio=0.6),
    Row("serial_get_p50_ms", "one GET after the other", "ms", ratio=0.6),
    Row("rss_mb", "memory after the run", "MB", ratio=1 / 3),
)
COSTS = ("create", "patch", "get", "list", "watch", "serial_create", "serial_get")
"""Phases whose processor time is displayed for each request (for `watch`: each event)."""
LIST_BYTES = 100_000_000
OBJECT_BYTES = {"strings": 1_000_000, "small": 5_500}
"""The size of an object, by its shape in `response_memory`."""
LISTS = {
    "JSON": "list.json.{shape}.http1.fast.one",
    "JSON with gzip": "list.json.{shape}.http1.fast.one.gzip",
    "indented JSON": "list.json.{shape}.http1.fast.one.pretty",
    "JSON at an old revision": "list-exact.json.{shape}.http1.fast.one",
    "Table with objects": "list.table-object.{shape}.http1.fast.one",
    "YAML": "list.yaml.{shape}.http1.fast.one",
    "protobuf": "list.protobuf.{shape}.http1.fast.one",
}
LIST_ROWS = tuple(Row(label, f"memory for a LIST of 100 MB, {label}", "MB", limit=STREAMING_MB) for label in LISTS)


@dataclass(frozen=True, slots=True)
class Size:
    pods: int
    serial: int
    patches: int
    lists: int
    seconds: int
    events: int


class PhaseFailed(Exception):
    """The load has ended with an error, for example because the apiserver has ended its watches."""


def measure(cluster: Cluster, size: Size, *, may_fail: bool = False) -> Figures:
    """With `may_fail`, a failed phase is reported and has no figures. Otherwise, raises PhaseFailed."""
    load = partial(generate_load, cluster, pods=size.pods)
    phases: dict[str, Callable[[], Figures]] = {
        "create": partial(load, "create", size.pods),
        "serial_create": partial(load, "serial-create", size.serial),
        "serial_get": partial(load, "serial-get", size.serial),
        "patch": partial(load, "patch", size.patches),
        "list": partial(load, "list", size.lists),
        "get": partial(_wrk, cluster, size),
        "watch": partial(load, "watch", size.events),
    }
    figures: Figures = {}
    for name, run_phase in phases.items():
        before = cluster.cpu_s()
        try:
            found = run_phase()
        except PhaseFailed as error:
            if not may_fail:
                raise
            print(f"Left out, because the peer has failed: {error}", file=sys.stderr)
            continue
        own_s, etcd_s = (after - first for after, first in zip(cluster.cpu_s(), before, strict=True))
        found |= {"cpu_us": own_s / found["count"] * 1e6, "etcd_cpu_us": etcd_s / found["count"] * 1e6}
        figures |= {f"{name}_{figure}": value for figure, value in found.items()}
    return figures | ({"rss_mb": cluster.rss_mb()} if cluster.is_running() else {})


def generate_load(cluster: Cluster, phase: str, count: int, pods: int) -> Figures:
    """The result's `count` is the number of requests or events. Raises PhaseFailed."""
    argv = [
        sys.executable,
        str(HERE / "loads/http_load.py"),
        phase,
        f"--port={cluster.port}",
        f"--ca-file={cluster.ca_file}",
        f"--token={CLIENT_TOKEN}",
    ]
    run = subprocess.run([*argv, f"--count={count}", f"--pods={pods}"], capture_output=True, text=True)
    if run.returncode:
        reason = run.stderr.strip().rpartition("\n")[2]
        raise PhaseFailed(f"{phase}: {reason}\n{(cluster.folder / 'log').read_text()[-1000:]}")
    found: Figures = json.loads(run.stdout)
    return found | {"count": count * WATCHERS if phase == "watch" else count}


def _wrk(cluster: Cluster, size: Size) -> Figures:
    """Returns the figures of `generate_load` for GETs. Raises PhaseFailed."""
    script = ["-s", str(HERE / "get_pods.lua"), f"https://127.0.0.1:{cluster.port}", "--", str(size.pods), CLIENT_TOKEN]
    before_s = children_cpu_s()
    shown = subprocess.run(
        ["wrk", "-t1", f"-c{CONNECTIONS}", f"-d{size.seconds}s", *script], capture_output=True, text=True
    ).stdout
    spent_s = children_cpu_s() - before_s
    per_s, requests = re.search(r"Requests/sec:\s+([\d.]+)", shown), re.search(r"(\d+) requests in", shown)
    if not (per_s and requests and int(requests[1])) or "Non-2xx" in shown or "Socket errors" in shown:
        raise PhaseFailed(f"get: {shown}")
    count = int(requests[1])
    return {"per_s": float(per_s[1]), "count": count, "generator_cpu_us": spent_s / count * 1e6}


def measure_list_memory(list_bytes: int, checkout: Path | None) -> Figures:
    """Returns the largest growth in MB for each of LISTS, and prints that of each shape."""
    figures = dict.fromkeys(LISTS, 0.0)
    for shape, object_bytes in OBJECT_BYTES.items():
        with (
            tempfile.TemporaryDirectory(prefix="kfs-bench-") as folder,
            run_apiserver(Path(folder), WITH_TRIM, checkout) as server,
        ):
            dataset = Dataset(server, replace(SHAPES[shape], count=list_bytes // object_bytes))
            dataset.prepare()
            for label, pattern in LISTS.items():
                if (label, shape) == ("YAML", "small"):
                    continue  # it takes minutes
                grown_mb = _measure_growth_mb(dataset, pattern.format(shape=shape))
                print(f"objects of {object_bytes:,} bytes, {label}: {grown_mb:.0f} MB", file=sys.stderr, flush=True)
                figures[label] = max(figures[label], grown_mb)
    return figures


def _measure_growth_mb(dataset: Dataset, case_name: str) -> float:
    server = dataset.server
    request = dataset.build_request(parse_case(case_name))
    before_mb = reset_peak(server)
    with closing(server.connect()) as connection:
        connection.timeout = 600  # the apiserver can need a minute before it sends YAML
        connection.request("GET", request.target, headers={**request.headers, "authorization": "Bearer tenant-0"})
        response = connection.getresponse()
        if response.status != 200:
            raise SystemExit(f"{case_name}: {response.status} {response.read(200)!r}")
        while response.read(2**20):
            pass
    return server.read_mb("VmHWM") - before_mb


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n")[0])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--pods", type=int, default=5000)
    parser.add_argument(
        "--short", action="store_true", help="run one round with a fifth of the pods, to check that the benchmark works"
    )
    parser.add_argument("--our-etcd", action="store_true", help="run our apiserver with our etcd")
    known = [Peer.OURS, Peer.UPSTREAM]
    parser.add_argument("--only", choices=[peer.name.lower() for peer in known], help="measure only this one")
    parser.add_argument("--only-memory", action="store_true", help="measure only the memory for large lists")
    parser.add_argument("--checkout", type=Path, help="with --only-memory: a checkout with its own .venv to measure")
    given = parser.parse_args()
    list_bytes = LIST_BYTES // 5 if given.short else LIST_BYTES
    if given.only_memory:
        figures = measure_list_memory(list_bytes, given.checkout and given.checkout.resolve())
        raise SystemExit(0 if report(fill(LIST_ROWS, figures)) else 1)
    for program, package in (("wrk", "wrk"), ("etcd", "etcd-server")):
        if shutil.which(program) is None:
            print(f"Skipped: {program} is not installed (apt-get install {package})")
            return
    peers = known if given.only is None else [Peer[given.only.upper()]]
    if Peer.UPSTREAM in peers and upstream_apiserver() is None:
        print("Upstream's kube-apiserver is not in PATH: measuring only ours")
        peers.remove(Peer.UPSTREAM)
    size = Size(given.pods // 5, 200, 500, 5, 2, 100) if given.short else Size(given.pods, 500, 3000, 9, 5, 400)
    rounds = 1 if given.short else given.rounds
    runs: dict[Peer, list[Figures]] = {peer: [] for peer in peers}
    for turn in range(rounds):
        for peer in peers if turn % 2 == 0 else reversed(peers):
            print(f"round {turn + 1} of {rounds}: {peer.value}", file=sys.stderr, flush=True)
            our_etcd = given.our_etcd and peer is Peer.OURS
            with (
                tempfile.TemporaryDirectory(prefix="kfs-bench-") as folder,
                running(peer, Path(folder), our_etcd=our_etcd) as cluster,
            ):
                runs[peer].append(measure(cluster, size, may_fail=peer is Peer.UPSTREAM))
    medians = {peer: medians_of(each) for peer, each in runs.items()}
    print(
        json.dumps(
            {
                "runs": {peer.name: each for peer, each in runs.items()},
                "cpus": os.cpu_count(),
                "load_average": round(os.getloadavg()[0], 1),
            }
        )
    )
    ours, upstream = medians.get(Peer.OURS, {}), medians.get(Peer.UPSTREAM)
    costs = [Row(f"{cost}_cpu_us", cost.replace("_", " "), "µs") for cost in COSTS]
    print(format_table(fill(costs, ours, upstream), "processor time for each request"))
    if Peer.OURS in peers:
        ours |= measure_list_memory(list_bytes, None)
    if not report(fill((*ROWS, *LIST_ROWS), ours, upstream)):
        raise SystemExit(1)


if __name__ == "__main__":
    try:
        main()
    except PhaseFailed as failure:
        raise SystemExit(f"Our apiserver has failed in the phase {failure}") from None
