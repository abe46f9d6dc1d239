"""Finds volumes that are mounted on two machines at the same time, from repeated readings of their mount tables.

The tables cannot be read at the same moment, and a volume can move in between. Two readings of one machine with the same
mount prove that it existed all the time. A reading of another machine between them must not contain the volume:

    machine-1   mounted ─────────── mounted        the volume was on both machines
    machine-2            mounted
"""

from collections.abc import Iterable
from dataclasses import dataclass, field

Mount = tuple[str, str]
"""Name of the volume, and a path that no later mount has."""


@dataclass
class _Reading:
    mounts: frozenset[Mount]
    elsewhere: dict[str, str] = field(default_factory=dict)
    """Volumes that other machines have had since: volume -> machine."""


class MountChecker:
    def __init__(self) -> None:
        self._last: dict[str, _Reading] = {}
        self.volumes: set[str] = set()
        """All volumes that have been seen."""
        self.overlaps: list[str] = []
        """A description of each fault."""

    def add(self, machine: str, mounts: Iterable[Mount]) -> None:
        """Adds a reading of the machine's mount table."""
        reading = _Reading(frozenset(mounts))
        last = self._last.get(machine, _Reading(frozenset()))
        for volume, _ in reading.mounts & last.mounts:
            if volume in last.elsewhere:
                self.overlaps.append(f"{volume} was mounted on {machine} and {last.elsewhere[volume]}")
        self._last[machine] = reading
        found = {volume for volume, _ in reading.mounts}
        self.volumes |= found
        for other, earlier in self._last.items():
            if other != machine:
                earlier.elsewhere.update(dict.fromkeys(found, machine))
