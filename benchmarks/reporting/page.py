"""Writes docs/benchmarks.md and its plots from the result files."""

import json
import textwrap
from pathlib import Path
from typing import Any

from measuring import REPOSITORY

from reporting.run import RESULTS, find_commit
from reporting.sections import SECTIONS
from reporting.table import Row, drop_goals, format_table

Results = dict[str, dict[str, Any]]

HEAD = """\
# Benchmarks

<!-- `make bench` writes this page from benchmarks/results. Do not edit it. -->

A ratio is our figure divided by the peer's. For rates (/s), more is better; for all other figures, less.
[Performance](explanation/performance.md) explains the method, and what limits each figure.
[Choose the size of masters](howto/clusters/sizing.md) covers larger clusters."""
PLOTS = {
    "memory": ("Memory: less is better", ("MB",)),
    "time": ("Time: less is better", ("s", "ms", "µs", "% of a core")),
    "rates": ("Rates: more is better", ("/s",)),
}
"""The title of each plot, and the units of its rows."""


def load_results(root: Path) -> Results:
    """Exits if the results are of different commits or machines."""
    files = {name: root / RESULTS / f"{name}.json" for name in SECTIONS}
    results = {name: json.loads(file.read_text()) for name, file in files.items() if file.exists()}
    if len({(result["commit"], result["machine"]) for result in results.values()}) > 1:
        raise SystemExit("The results are of different commits or machines. Run `make bench`.")
    return {name: result | {"rows": [Row(**row) for row in result["rows"]]} for name, result in results.items()}


def list_plots(results: Results) -> list[tuple[str, str, dict[str, float]]]:
    """Returns the path below docs/, the title and the labeled ratios of each plot."""
    rows = [(SECTIONS[name].heading.removeprefix("The "), row) for name in results for row in results[name]["rows"]]
    plots = []
    for name, (title, units) in PLOTS.items():
        ratios = {f"{part}: {row.label}": row.ours / row.peer for part, row in rows if row.peer and row.unit in units}
        if ratios:
            plots.append((f"images/benchmarks-{name}.svg", title, ratios))
    return plots


def render(results: Results) -> str:
    parts = [HEAD]
    if results:
        last = max(results.values(), key=lambda result: result["date"])
        versions = sorted({" ".join(pair) for result in results.values() for pair in result["versions"].items()})
        origin = f"We measured commit {last['commit'][:8]} on {last['date']}, with {last['machine']}."
        origin += f" Other programs: {', '.join(versions)}." if versions else ""
        parts.append(textwrap.fill(origin, 120, break_on_hyphens=False))
    parts += [f"![{title}. The tables contain the same ratios.]({path})" for path, title, _ in list_plots(results)]
    for name, section in SECTIONS.items():
        rows = drop_goals(results[name]["rows"]) if name in results else []
        table = format_table(rows, section.conditions, section.peer) if rows else ""
        parts += [f"## {section.heading}", table or "Not measured."]
    return "\n\n".join(parts) + "\n"


def write(root: Path) -> None:
    """Exits if the product has changed since the measurement."""
    results = load_results(root)
    if any(result["commit"] != find_commit(root) for result in results.values()):
        raise SystemExit("The product has changed since these results. Run `make bench`.")
    for path, title, ratios in list_plots(results):
        from reporting.plots import draw  # the tests have no matplotlib

        draw(root / "docs" / path, title, ratios)
    (root / "docs/benchmarks.md").write_text(render(results))


if __name__ == "__main__":
    write(REPOSITORY)
