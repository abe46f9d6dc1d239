"""The table of a benchmark: our figures, those of a peer, and the goals."""

import json
import os
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path

ROWS_VARIABLE = "KFS_BENCH_ROWS"
"""Names the file for the rows. Only `make bench` sets it, so a trial with other sizes does not reach the page."""


@dataclass(frozen=True)
class Row:
    """`figure` is the key of the measured value. The goal is a `ratio` to the peer's value, or a `limit` in the unit. It is
    a minimum if the unit ends with "/s", otherwise a maximum.
    """

    figure: str
    label: str
    unit: str
    ratio: float | None = None
    limit: float | None = None
    ours: float = 0.0
    peer: float | None = None

    @property
    def is_rate(self) -> bool:
        return self.unit.endswith("/s")

    @property
    def is_missed(self) -> bool:
        limit = self.ratio * self.peer if self.ratio and self.peer else self.limit
        return limit is not None and (self.ours < limit if self.is_rate else self.ours > limit)

    def describe_goal(self) -> str:
        sign, verdict = "≥" if self.is_rate else "≤", ", missed" if self.is_missed else ""
        if self.ratio and self.peer:
            return f"ratio {sign} {self.ratio:.2f}{verdict}"
        return f"{sign} {format_number(self.limit)}{verdict}" if self.limit else ""


def format_number(value: float | None) -> str:
    return "" if value is None else f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def fill(rows: Iterable[Row], ours: Mapping[str, float], peer: Mapping[str, float] | None = None) -> list[Row]:
    """Returns the rows that were measured, with their values."""
    return [
        replace(row, ours=ours[row.figure], peer=(peer or {}).get(row.figure)) for row in rows if row.figure in ours
    ]


def drop_goals(rows: Iterable[Row]) -> list[Row]:
    return [replace(row, ratio=None, limit=None) for row in rows]


def format_table(rows: Sequence[Row], title: str = "", peer: str = "upstream") -> str:
    """Returns Markdown without empty columns."""
    columns = [
        [title, *(f"{row.label}, {row.unit}" for row in rows)],
        ["ours", *(format_number(row.ours) for row in rows)],
        [peer, *(format_number(row.peer) for row in rows)],
        ["ratio", *(f"{row.ours / row.peer:.2f}" if row.peer else "" for row in rows)],
        ["goal", *(row.describe_goal() for row in rows)],
    ]
    used = [[head, "---", *cells] for head, *cells in columns if any(cells)]
    return "\n".join(f"| {' | '.join(line)} |" for line in zip(*used, strict=True))


def report(rows: Sequence[Row], title: str = "", peer: str = "upstream") -> bool:
    """Prints the table, and passes its rows to `make bench`. Returns whether all goals are met.

    A benchmark of the page calls it once, after its last measurement: the rows are the sign of a complete run.
    """
    print(f"\n{format_table(rows, title, peer)}", flush=True)
    if file := os.environ.get(ROWS_VARIABLE):
        Path(file).write_text(json.dumps([asdict(row) for row in rows]))
    return not any(row.is_missed for row in rows)
