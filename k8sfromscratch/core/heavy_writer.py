"""The Event in which an apiserver names the user and the object that fill etcd. `kfs cluster check` reads it."""

import zlib
from collections.abc import Iterable
from datetime import datetime
from typing import NamedTuple

from k8sfromscratch.api.objects import Object, annotations_of
from k8sfromscratch.api.times import format_time, parse_time

NAMESPACE = "kube-system"
REASON = "HeavyWriter"
SELECTOR = f"reason={REASON}"
CURRENT_S = 600
"""The time for which a report counts. An apiserver repeats it while the writer continues."""
_KEY_MAX = 320
"""Enough for a namespace and a DNS name. The names of roles have no limit."""
_WRITTEN_BYTES = "k8sfromscratch.io/written-bytes"


class HeavyWriter(NamedTuple):
    user: str
    resource: str
    key: str
    written_bytes: int
    occupied_bytes: int
    quota_bytes: int

    def describe(self) -> str:
        return _keep_printable(
            f"the user {self.user} writes most to etcd (recently {self.written_bytes / 1e6:.0f} MB), above all to"
            f" {self.resource} {self.key[:_KEY_MAX]}. etcd has {self.occupied_bytes / 1e6:.0f} of {self.quota_bytes / 1e6:.0f} MB"
        )

    def build_event(self, now: datetime) -> Object:
        """Each user has one Event, which later reports replace."""
        return {
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {
                "name": f"heavy-writer.{zlib.crc32(self.user.encode()):08x}",
                "namespace": NAMESPACE,
                "annotations": {_WRITTEN_BYTES: str(self.written_bytes)},
            },
            "involvedObject": {"apiVersion": "v1", "kind": "ComponentStatus", "name": "etcd-0", "namespace": NAMESPACE},
            "type": "Warning",
            "reason": REASON,
            "message": self.describe(),
            "source": {"component": "kube-apiserver"},
            "lastTimestamp": format_time(now),
        }


def describe_heaviest(events: Iterable[Object], now_s: float) -> str:
    """Returns the message of the current report with the most bytes, or "". Ignores Events in another format."""
    reports = []
    for event in events:
        try:
            if parse_time(event["lastTimestamp"]).timestamp() >= now_s - CURRENT_S:
                reports.append((int(annotations_of(event)[_WRITTEN_BYTES]), str(event["message"])))
        except (KeyError, TypeError, ValueError):
            continue
    return _keep_printable(max(reports, default=(0, ""))[1])


def _keep_printable(text: str) -> str:
    """A tenant chooses the names of its objects, and those of roles can contain control sequences for terminals."""
    return "".join(filter(str.isprintable, text))
