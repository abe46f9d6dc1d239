"""Draws the plot "Larger clusters" of docs/benchmarks.md from the figures of `bench_scale.py --record benchmarks/sizes.csv`.

pip install matplotlib && PYTHONPATH=benchmarks python -m reporting.plot_sizes

Further observations of those runs: etcd's file had 1.6 GB with 50,000 pods, and about 3 GB with 150,000. One request
for 150,000 pods took 47 s as a Table. As protobuf, it exceeded the limit of 60 s and failed with 504. With 30,000 pods,
a new Deployment was available 45 s after the apiserver was killed, 18 s after the controller manager, and 2.4 s after
etcd. No node became NotReady, and no pod was replaced.
"""

import csv

from matplotlib import pyplot, ticker
from measuring import REPOSITORY

MODES = {"separate": "k8sfromscratch", "upstream": "upstream 1.34.3"}
PANELS = {"fill.cpu_s": "processor time to start all pods, s", "memory_mb": "memory, MB"}


def main() -> None:
    with (REPOSITORY / "benchmarks" / "sizes.csv").open() as file:
        rows = sorted(csv.DictReader(file), key=lambda row: int(row["pods"]))
    pyplot.rcParams.update({"svg.fonttype": "none", "svg.hashsalt": "sizes", "font.family": "sans-serif"})
    figure, panels = pyplot.subplots(1, len(PANELS), figsize=(9, 3.6), layout="constrained")
    for axes, (column, title) in zip(panels, PANELS.items(), strict=True):
        for mode, label in MODES.items():
            own = [row for row in rows if row["mode"] == mode]
            axes.loglog([int(row["pods"]) for row in own], [float(row[column]) for row in own], "o-", label=label)
        axes.set(title=title, xlabel="pods")
        axes.grid(alpha=0.3)
        for axis in (axes.xaxis, axes.yaxis):
            axis.set_major_locator(ticker.LogLocator(subs=(1, 3)))
            axis.set_major_formatter("{x:,.0f}")
            axis.set_minor_formatter(ticker.NullFormatter())
    panels[0].legend()
    figure.savefig(REPOSITORY / "docs" / "images" / "sizes.svg", metadata={"Date": None, "Creator": None})


if __name__ == "__main__":
    main()
