"""Measures how many more requests an apiserver serves with `--workers`.

    python benchmarks/bench_workers.py [--workers 2] [--rounds 3] [--pods 3000]

One worker and several alternately serve the same creates and patches on 32 connections, with our etcd. The load generator
and etcd share the cores with them. The table contains medians.

On two cores, two workers create and patch about a fifth more pods than one, and need twice the memory.
"""

import argparse
import tempfile
from pathlib import Path

from bench_apiserver import generate_load
from measuring import Figures, cpu_s, medians_of, rss_mb
from peers.apiservers import Peer, running

PHASES = ("create", "patch")


def measure(workers: int, pods: int) -> Figures:
    figures: Figures = {}
    with (
        tempfile.TemporaryDirectory(prefix="kfs-bench-") as folder,
        running(Peer.OURS_ALL, Path(folder), [f"--workers={workers}"]) as cluster,
    ):
        first = cluster.apiserver.pid
        pids = [first, *map(int, Path(f"/proc/{first}/task/{first}/children").read_text().split())]
        for phase in PHASES:
            before_s = sum(map(cpu_s, pids))
            figures[f"{phase}_per_s"] = generate_load(cluster, phase, pods, pods)["per_s"]
            figures[f"{phase}_cpu_ms"] = (sum(map(cpu_s, pids)) - before_s) / pods * 1000
        figures["memory_mb"] = sum(map(rss_mb, pids))
    return figures


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n\n")[0])
    parser.add_argument("--workers", type=int, default=2)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--pods", type=int, default=3000)
    given = parser.parse_args()
    runs: dict[int, list[Figures]] = {1: [], given.workers: []}
    for _ in range(given.rounds):
        for workers, figures in runs.items():
            figures.append(measure(workers, given.pods))
    print("| workers | creates/s | processor time of one, ms | patches/s | processor time of one, ms | memory, MB |")
    print("|---" * 6 + "|")
    for workers, figures in runs.items():
        print(f"| {workers} | {' | '.join(f'{value:.4g}' for value in medians_of(figures).values())} |")


if __name__ == "__main__":
    main()
