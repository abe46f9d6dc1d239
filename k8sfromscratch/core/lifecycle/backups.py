"""Decides the names of backups, and which ones expire."""

import re
from collections.abc import Collection, Iterable
from datetime import UTC, datetime

SUFFIX = ".tar.gz.age"
DAY_S = 86400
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


def read_time_s(name: str) -> int | None:
    """Returns None if this is no name of a backup."""
    parts = _NAME.fullmatch(name)
    try:
        return int(datetime.fromisoformat(parts["time"]).timestamp()) if parts else None
    except ValueError:
        return None


def list_times(names: Iterable[str], cluster: str) -> list[int]:
    return [time_s for time_s in map(read_time_s, sort_backups(names, cluster)) if time_s is not None]


def select_kept(times_s: Iterable[int], keep: int, keep_daily: int) -> set[int]:
    """Returns the newest `keep` times, and the last one of each of the newest `keep_daily` days before the newest time's.

    Days begin at midnight in UTC. Only days with a backup count, so a cluster that was off keeps its backups.
    """
    ordered_s = sorted(times_s)
    daily_s = [*{time_s // DAY_S: time_s for time_s in ordered_s}.values()][:-1]
    return {*ordered_s[::-1][:keep], *daily_s[::-1][:keep_daily]}


def select_expired(names: Collection[str], latest: str, keep: int, keep_daily: int = 0) -> list[str]:
    """Returns the files to delete after `latest` was stored: the backups of the same master that `select_kept` leaves out,
    and its incomplete files. `latest` remains even if the clock went backwards.
    """

    def find_source(name: str) -> tuple[str, str] | None:
        parts = _NAME.fullmatch(name)
        return (parts["cluster"], parts["master"]) if parts else None

    source = find_source(latest)
    others = {name: read_time_s(name) or 0 for name in names if name != latest and find_source(name) == source}
    latest_s = max([read_time_s(latest) or 0, *(time_s + 1 for time_s in others.values())])
    kept_s = select_kept([*others.values(), latest_s], keep, keep_daily)
    partial = [name for name in names if name.startswith(".") and find_source(name[1 : -len(".partial")]) == source]
    return sorted([*(name for name, time_s in others.items() if time_s not in kept_s), *partial])
