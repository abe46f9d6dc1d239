"""The result of a master's scheduled backups. The master keeps it in a file, and in an annotation of its Node."""

import json
from typing import NamedTuple

from k8sfromscratch.api.objects import Object, annotations_of

ANNOTATION = "k8sfromscratch.io/backup"
FILE = "/var/lib/k8sfromscratch/backup-status.json"
LATE_S = 3600
"""A backup that has not ended this long after its time is overdue."""


class BackupStatus(NamedTuple):
    """Times are seconds since 1970, or 0 if there is no such time."""

    schedule: str = ""
    succeeded_s: float = 0
    due_s: float = 0
    error: str = ""
    """Why the last backup has failed."""

    def is_overdue(self, now_s: float) -> bool:
        return 0 < self.due_s < now_s - LATE_S

    def format(self) -> str:
        return json.dumps(self._asdict())


def parse_status(text: str) -> BackupStatus | None:
    """Returns None if the text is empty or invalid."""
    try:
        found = json.loads(text)
        succeeded_s, due_s = (int(float(found[name])) for name in ("succeeded_s", "due_s"))
        return BackupStatus(str(found["schedule"]), succeeded_s, due_s, str(found["error"]))
    except (ValueError, KeyError, TypeError, OverflowError, RecursionError):
        return None


def read_status(node: Object) -> BackupStatus | None:
    return parse_status(annotations_of(node).get(ANNOTATION, ""))
