"""Draws ratios as bars that begin at 1. The scale is logarithmic, so that half and double have the same length."""

from pathlib import Path

from matplotlib import pyplot


def draw(file: Path, title: str, ratios: dict[str, float]) -> None:
    pyplot.rcParams.update({"svg.fonttype": "none", "svg.hashsalt": "ratios", "font.size": 9})
    figure, axes = pyplot.subplots(figsize=(9, 0.9 + 0.22 * len(ratios)), layout="constrained")
    values = list(ratios.values())
    bars = axes.barh(list(ratios), [value - 1 for value in values], left=1, height=0.65)
    axes.bar_label(bars, [f"{value:.2f}" for value in values], padding=3)
    axes.axvline(1, color="black", linewidth=1)
    axes.set_xscale("log", base=2)
    axes.set(title=title, xlabel="ours divided by the peer's", ylim=(len(values) - 0.4, -0.6))
    axes.set_xlim(min(1, *values) / 2, max(1, *values) * 2)
    axes.xaxis.set_major_formatter(lambda value, _: f"{value:g}" if value >= 1 else f"1/{1 / value:g}")
    axes.spines[["top", "right"]].set_visible(False)
    figure.savefig(file, metadata={"Date": None, "Creator": None})
