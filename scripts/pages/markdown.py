"""Formats the Markdown of generated pages."""

import re
from collections.abc import Iterable, Sequence


def format_table(titles: Sequence[str], rows: Iterable[Iterable[str]]) -> str:
    lines = (titles, ["---"] * len(titles), *([cell.replace("|", r"\|") for cell in row] for row in rows))
    return "".join(f"| {' | '.join(line)} |\n" for line in lines)


def format_code(text: str) -> str:
    return f"`{text}`" if text else ""


def escape(text: str) -> str:
    """Returns Markdown that shows plain text as it is."""
    return re.sub(r"([\\*_<>\[\]{}$])", r"\\\1", text)
