"""The machines that belong to a cluster. The list is stored with the keys, so each master and administrator has it."""

import json
from collections.abc import Iterable
from typing import NamedTuple

from k8sfromscratch.core.lifecycle.keys import MACHINES, Files


class Entry(NamedTuple):
    name: str
    address: str
    was_master: bool
    was_skipped: bool = False
    """True if a deployment has continued without it, and no later one has reached it."""


def read_machine_list(files: Files) -> list[Entry]:
    """A missing or damaged list is empty. The next deployment writes it again."""
    try:
        return [Entry(*(entry[name] for name in Entry._fields)) for entry in json.loads(files.get(MACHINES, "[]"))]
    except (ValueError, KeyError, TypeError):
        return []


def format_machine_list(entries: Iterable[Entry]) -> str:
    return json.dumps([entry._asdict() for entry in sorted(entries)], indent=1) + "\n"
