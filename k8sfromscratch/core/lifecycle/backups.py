"""Decides the names of backups, and which ones expire."""

import re
from collections.abc import Collection, Iterable
from datetime import UTC, datetime

SUFFIX = ".tar.gz.age"
_NAME = re.compile(r"(?P<cluster>[^.].*)_(?P<time>\d{8}T\d{6}Z)(?:_(?P<master>[^_]+))?" + re.escape(SUFFIX))


def format_time(time: datetime) -> str:
    return time.astimezone(UTC).strftime("%Y%m%dT%H%M%SZ")


def name_backup(cluster: str, time: datetime, master: str = "") -> str:
    """Returns `CLUSTER_TIME_MASTER.tar.gz.age`. A backup that a user makes has no master, and never expires."""
    return "_".join(filter(None, (cluster, format_time(time), master))) + SUFFIX


def sort_backups(names: Iterable[str], cluster: str) -> list[str]:
    """Returns the names of the cluster's backups, the newest last."""
    matches = filter(None, map(_NAME.fullmatch, names))
    return sorted(match.string for match in matches if match["cluster"] == cluster)


def select_expired(names: Collection[str], latest: str, keep: int) -> list[str]:
    """Returns the files to delete after `latest` was stored: older backups of the same master beyond the newest `keep`,
    and its incomplete files. `latest` remains even if the clock went backwards.
    """

    def find_source(name: str) -> tuple[str, str] | None:
        parts = _NAME.fullmatch(name)
        return (parts["cluster"], parts["master"]) if parts else None

    source = find_source(latest)
    others = sorted((name for name in names if name != latest and find_source(name) == source), reverse=True)
    partial = [name for name in names if name.startswith(".") and find_source(name[1 : -len(".partial")]) == source]
    return sorted([*others[keep - 1 :], *partial])
