"""How many log entries are kept for slow members."""

import pytest

from k8sfromscratch.components.etcd.engine import log_retention
from k8sfromscratch.components.etcd.engine.log_retention import WHILE_SENDING, LogRetention
from k8sfromscratch.components.etcd.raft.log import RaftLog
from k8sfromscratch.components.etcd.raft.types import ConfState, Entry, Snapshot


def log_of(count: int, size: int = 1) -> RaftLog:
    return RaftLog([Entry(1, index, b"x" * size) for index in range(1, count + 1)], committed=count, applied=count)


def forget(log: RaftLog, kept: LogRetention, filed: int, *, sending: bool = False) -> int:
    index = kept.surplus(filed, sending=sending)
    if index:
        log.compact(index)
    return index


def test_number_of_kept_entries_is_limited() -> None:
    log = log_of(100)
    kept = LogRetention(log, 10)
    assert forget(log, kept, 5) == 0
    assert forget(log, kept, 50) == 40
    assert forget(log, kept, 50) == 0
    assert forget(log, kept, 51) == 41
    assert forget(log, kept, 100, sending=True) == 0
    assert WHILE_SENDING * 10 > 100 - 41
    assert forget(log, kept, 100) == 90 == log.offset


def test_size_of_kept_entries_is_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(log_retention, "BYTES_MAX", 1000)
    log = log_of(10, 300)
    kept = LogRetention(log, 100)
    assert forget(log, kept, 3) == 0
    assert forget(log, kept, 10) == 7
    assert log.last_index - log.offset == 3


def test_size_is_counted_again_after_a_snapshot(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(log_retention, "BYTES_MAX", 1000)
    log = log_of(10, 90)
    kept = LogRetention(log, 100)
    assert forget(log, kept, 10) == 0
    log.restore(Snapshot(20, 2, ConfState((1,))))
    log.saved_snapshot(20)
    log.append([Entry(2, index, b"x" * 90) for index in range(21, 31)])
    log.commit_to(30)
    log.stable_to(30, 2)
    log.applied_to(30)
    assert forget(log, kept, 30) == 0
