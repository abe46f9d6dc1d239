"""Compares our etcd with upstream's on this machine and disk, both with fsync. Both alternately handle the same
requests, and the medians are compared.

    python benchmarks/bench_etcd.py [--rounds 3] [--short] [--only ours|upstream] [--parts one three filled]

h2load (package nghttp2-client) sends identical Puts. It is written in C, so it does not limit the result.
`etcd_load` sends Puts and Ranges of different keys, and watches. h2load counts every response with HTTP status 200 as a
success, even if it contains a gRPC error. Therefore the benchmark also checks that each Put has increased the store's
revision, and that the responses to Ranges have the expected size.

A second table contains the server's processor time for each request, because other programs on the machine influence it
least. A rate is left out if the load generator was its limit. Exits with 1 in that case, or if a goal is missed.

From profiles: with many Puts, sockets take nearly half of our thread's time. The log and the database file have their
own threads, which use a second core. Small writes overwrite padding at the end of the log, so their syncs do not wait
for the file system's journal.
"""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from loads.etcd_load import CONNECTIONS, PACED, READ_KEYS, STREAMS
from measuring import Figures, children_cpu_s, medians_of
from peers.etcd_servers import Cluster, Peer, running
from reporting.table import Row, fill, format_table, report

from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.core.protocols.rpc.grpc import frame_message

HERE = Path(__file__).parent
KEYS, VALUE_BYTES = 100, 1024
WATCHERS = 1000
BUSY_MAX = 0.9
"""If the load generator is busy for a larger share of the time, it may limit the result."""

ROWS = (
    Row("put_per_s", "Put of 1 KiB, 8 connections × 32 streams", "/s", ratio=1.0),
    Row("serial_put_ms", "one Put after the other", "ms", ratio=1.3),
    Row("range_per_s", "Range of one key, linearizable", "/s", ratio=1.0),
    Row("serializable_range_per_s", "Range of one key, serializable", "/s", ratio=1.0),
    Row("range_100_per_s", "Range of 100 keys, linearizable", "/s", ratio=1.0),
    Row("serializable_range_100_per_s", "Range of 100 keys, serializable", "/s", ratio=1.0),
    Row("watch_per_s", "events to 1,000 watchers of a key", "/s", ratio=1.0),
    Row("watch_p99_ms", "lag of events at 40 Puts/s, 99th percentile", "ms", ratio=1.0),
    Row("watched_put_per_s", "Put of 1 KiB beside 1,000 watchers of other keys", "/s", ratio=1.0),
    Row("three_put_per_s", "Put of 1 KiB, three members", "/s", ratio=0.8),
    Row("rss_mb", "memory with 100,000 keys of 1 KiB", "MB", ratio=1.5),
    Row("start_s", "start with 100,000 keys", "s", limit=2),
)
COSTS = (
    "put",
    "serial_put",
    "range",
    "serializable_range",
    "range_100",
    "serializable_range_100",
    "watch",
    "watched_put",
    "three_put",
)
"""Phases whose processor time is displayed for each request (for `watch`: each event)."""

PARTS = ("one", "three", "filled")
"""A single member, a cluster of three members, and a member with many keys."""


@dataclass(frozen=True, slots=True)
class Size:
    puts: int
    serial: int
    ranges: int
    long_ranges: int
    storm: int
    fill: int


class Measurement:
    """One round of measurements of one peer."""

    def __init__(self, peer: Peer, folder: Path, size: Size) -> None:
        self._peer, self._folder, self._size = peer, folder, size
        self.figures: Figures = {}
        key, value = b"bench/key", b"x" * VALUE_BYTES
        self._put = self._body("put", m.PutRequest(key=key, value=value))

    def run(self, parts: Sequence[str]) -> Figures:
        for part in parts:
            getattr(self, f"_{part}")()
        return self.figures

    def _three(self) -> None:
        with running(self._peer, self._folder / "three", members=3) as cluster:
            self._puts("three_put", cluster, self._size.puts // 2)

    def _filled(self) -> None:
        with running(self._peer, self._folder / "filled") as cluster:
            self._generate(cluster, "fill", self._size.fill)
            self.figures["rss_mb"] = cluster.rss_mb()
        began_s = time.monotonic()
        with running(self._peer, self._folder / "filled") as cluster:
            self.figures["start_s"] = time.monotonic() - began_s
            self.figures["rss_after_start_mb"] = cluster.rss_mb()

    def _one(self) -> None:
        with running(self._peer, self._folder / "one") as cluster:
            self._requests(cluster)
            self._watches(cluster)

    def _requests(self, cluster: Cluster) -> None:
        size = self._size
        self._puts("put", cluster, size.puts)
        self._puts("serial_put", cluster, size.serial, connections=1, streams=1)
        self.figures["serial_put_ms"] = 1000 / self.figures.pop("serial_put_per_s")
        self._generate(cluster, "fill", READ_KEYS)
        self._ranges("range", cluster, size.ranges)
        self._ranges("serializable_range", cluster, size.ranges, "--serializable")
        self._ranges("range_100", cluster, size.long_ranges, f"--keys={KEYS}")
        self._ranges("serializable_range_100", cluster, size.long_ranges, f"--keys={KEYS}", "--serializable")

    def _watches(self, cluster: Cluster) -> None:
        size, before_s = self._size, cluster.cpu_s()
        found = self._generate(cluster, "fan-out", size.storm)
        self.figures["watch_per_s"], self.figures["watch_p50_ms"], self.figures["watch_p99_ms"] = (
            found["per_s"],
            found["lag_p50_ms"],
            found["lag_p99_ms"],
        )
        self.figures["watch_cpu_us"] = (cluster.cpu_s() - before_s) / ((size.storm + PACED) * WATCHERS) * 1e6
        self.figures["watch_generator_cpu_us"], self.figures["watch_generator_busy"] = (
            found["generator_cpu_us"],
            found["generator_busy"],
        )
        with subprocess.Popen(
            self._load_argv(cluster, "hold", 0), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        ) as held:
            assert held.stdout
            if held.stdout.readline() != "held\n":
                raise SystemExit("the watches were not created")
            self._puts("watched_put", cluster, size.puts // 2)
            held.communicate("")

    def _puts(
        self, name: str, cluster: Cluster, count: int, *, connections: int = CONNECTIONS, streams: int = STREAMS
    ) -> None:
        before = cluster.revision()
        self._load(name, cluster, "KV/Put", self._put, count, connections, streams)
        if (done := cluster.revision() - before) != count:
            raise SystemExit(f"{name}: {count} Puts were answered, but only {done} were executed")

    def _ranges(self, name: str, cluster: Cluster, count: int, *options: str) -> None:
        before_s = cluster.cpu_s()
        found = self._generate(cluster, "ranges", count, *options)
        self.figures |= {f"{name}_{figure}": value for figure, value in found.items()}
        self.figures[f"{name}_cpu_us"] = (cluster.cpu_s() - before_s) / count * 1e6

    def _load(
        self, name: str, cluster: Cluster, method: str, body: Path, count: int, connections: int, streams: int
    ) -> None:
        argv = ["h2load", f"-n{count}", f"-c{connections}", f"-m{streams}", "-t1", "-w24", "-W24", f"-d{body}"]
        headers = ["-H", "content-type: application/grpc", "-H", "te: trailers"]
        before_s, generator_before_s = cluster.cpu_s(), children_cpu_s()
        shown = subprocess.run(
            [*argv, *headers, f"http://127.0.0.1:{cluster.leader()}/etcdserverpb.{method}"],
            capture_output=True,
            text=True,
            check=True,
        ).stdout
        generator_s = children_cpu_s() - generator_before_s
        found = re.search(r"finished in .*?, ([\d.]+) req/s", shown)
        if found is None or f" {count} succeeded" not in shown:
            raise SystemExit(f"{name}: {shown}")
        per_s = float(found[1])
        self.figures[f"{name}_per_s"] = per_s
        self.figures[f"{name}_cpu_us"] = (cluster.cpu_s() - before_s) / count * 1e6
        self.figures[f"{name}_generator_cpu_us"] = generator_s / count * 1e6
        self.figures[f"{name}_generator_busy"] = generator_s / (count / per_s)

    def _generate(self, cluster: Cluster, phase: str, count: int, *options: str) -> dict[str, float]:
        run = subprocess.run([*self._load_argv(cluster, phase, count), *options], capture_output=True, text=True)
        if run.returncode:
            raise SystemExit(f"{phase}: {run.stderr}\n{(cluster.folder / 'log').read_text()[-4000:]}")
        found: dict[str, float] = json.loads(run.stdout)
        return found

    def _load_argv(self, cluster: Cluster, phase: str, count: int) -> list[str]:
        return [
            sys.executable,
            str(HERE / "loads/etcd_load.py"),
            phase,
            f"--port={cluster.leader()}",
            f"--count={count}",
        ]

    def _body(self, name: str, message: object) -> Path:
        path = self._folder / f"{name}.bin"
        path.write_bytes(frame_message(message.SerializeToString()))  # type: ignore[attr-defined]
        return path


def compare(ours: Figures, upstream: Figures | None = None) -> bool:
    """Prints the tables. Returns whether all figures are valid and all goals are met."""
    costs = [Row(f"{cost}_cpu_us", cost.replace("_", " "), "µs") for cost in COSTS]
    print(format_table(fill(costs, ours, upstream), "processor time for each request"))
    invalid = {
        f"{cost}_per_s"
        for cost in COSTS
        for each in (ours, upstream or {})
        if each.get(f"{cost}_generator_busy", 0) > BUSY_MAX
    }
    if invalid:
        print(f"Left out, because the load generator was the limit: {', '.join(invalid)}", file=sys.stderr)
    return report(fill((row for row in ROWS if row.figure not in invalid), ours, upstream)) and not invalid


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n")[0])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument(
        "--short",
        action="store_true",
        help="run one round with a tenth of the requests, to check that the benchmark works",
    )
    parser.add_argument("--only", choices=[peer.name.lower() for peer in Peer], help="measure only this one")
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=PARTS, help="run only these measurements")
    given = parser.parse_args()
    for program, package in (("h2load", "nghttp2-client"), ("etcd", "etcd-server")):
        if shutil.which(program) is None:
            print(f"Skipped: {program} is not installed (apt-get install {package})")
            return
    peers = list(Peer) if given.only is None else [Peer[given.only.upper()]]
    size = Size(4000, 300, 4000, 300, 30, 10_000) if given.short else Size(40_000, 3000, 60_000, 4000, 300, 100_000)
    rounds = 1 if given.short else given.rounds
    runs: dict[Peer, list[Figures]] = {peer: [] for peer in peers}
    for turn in range(rounds):
        for peer in peers if turn % 2 == 0 else reversed(peers):
            print(f"round {turn + 1} of {rounds}: {peer.value}", file=sys.stderr, flush=True)
            with tempfile.TemporaryDirectory(prefix="kfs-bench-") as folder:
                runs[peer].append(Measurement(peer, Path(folder), size).run(given.parts))
    print(
        json.dumps(
            {
                "runs": {peer.name: each for peer, each in runs.items()},
                "cpus": os.cpu_count(),
                "load_average": round(os.getloadavg()[0], 1),
            }
        )
    )
    if Peer.OURS in runs and not compare(*map(medians_of, runs.values())):
        raise SystemExit(1)


if __name__ == "__main__":
    main()
