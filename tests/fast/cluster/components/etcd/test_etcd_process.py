"""The flags of the etcd process."""

import os
import sys
from pathlib import Path

import pytest

from k8sfromscratch.components.etcd.__main__ import main
from k8sfromscratch.components.etcd.disk.wal import Wal
from k8sfromscratch.components.etcd.raft.types import Entry, EntryType, HardState


@pytest.mark.parametrize(
    ("flags", "said"),
    [
        (["--initial-cluster", "a=http://h:1,b=http://h:1"], "has duplicate url"),
        (["--initial-cluster", "http://h:1"], "must have the form name=url"),
        (["--election-timeout", "400"], "should be at least as 5 times as --heartbeat-interval[100ms]"),
        (["--listen-peer-urls", "https://127.0.0.1:1"], "needs --peer-cert-file and --peer-key-file"),
        (["--discovery=x"], "unknown flag: --discovery"),
        (["--listen-client-urls", "localhost:2379"], "must have the form http://host:port"),
        (["--listen-client-urls", "https://127.0.0.1:1"], "needs --cert-file and --key-file"),
        (["--auto-compaction-retention", "soon"], "not 'soon'"),
        (["--auto-compaction-mode", "revision", "--auto-compaction-retention", "5m"], "not '5m'"),
        (["--no-such-flag"], "unknown flag: --no-such-flag"),
    ],
)
def test_invalid_flag_results_in_a_one_line_error(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], flags: list[str], said: str
) -> None:
    monkeypatch.setattr(sys, "argv", ["etcd", *flags])
    assert main() == 2
    (line,) = capsys.readouterr().err.splitlines()
    assert said in line


def test_unsafe_no_fsync_calls_no_sync(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    synced: list[int] = []
    monkeypatch.setattr(os, "fdatasync", synced.append)
    monkeypatch.setattr(os, "fsync", synced.append)

    def write(folder: Path, *, sync: bool) -> int:
        synced.clear()
        log = Wal(folder, sync=sync)
        log.begin(log.read(0, 0, 0), HardState())
        log.append([Entry(1, 1, b"a", EntryType.NORMAL)], None)
        log.close()
        return len(synced)

    assert write(tmp_path / "synced", sync=True) > 0
    assert write(tmp_path / "unsynced", sync=False) == 0
