"""Sets of processors as text, in the kernel's list format: `0-3,8`."""

from collections.abc import Iterable

CpuSet = frozenset[int]


def parse_cpu_list(text: str) -> CpuSet:
    """Parses numbers and ranges. An empty text is an empty set. Raises ValueError."""
    found: set[int] = set()
    for part in text.split(",") if text.strip() else ():
        first, dash, last = part.strip().partition("-")
        if not first.isdecimal() or (dash and not last.isdecimal()) or int(last or first) < int(first):
            raise ValueError(f"{text!r} is not a list of processors such as 0-3,8")
        found.update(range(int(first), int(last or first) + 1))
    return frozenset(found)


def format_cpu_list(cpus: Iterable[int]) -> str:
    """Formats a set, with ranges for consecutive numbers."""
    ranges: list[list[int]] = []
    for cpu in sorted(set(cpus)):
        if ranges and ranges[-1][1] == cpu - 1:
            ranges[-1][1] = cpu
        else:
            ranges.append([cpu, cpu])
    return ",".join(str(first) if first == last else f"{first}-{last}" for first, last in ranges)
