"""The write-ahead log repairs the effects of a crash and rejects any other damage."""

import errno
import os
from pathlib import Path

import pytest

from k8sfromscratch.components.etcd.disk import frames, wal
from k8sfromscratch.components.etcd.disk.wal import Found, Wal, WalError
from k8sfromscratch.components.etcd.raft.types import Entry, HardState

STATE = HardState(1, 7, 0)


def opened(folder: Path, filed: int = 0, filed_term: int = 0, keep: int = 0) -> tuple[Wal, Found]:
    log = Wal(folder)
    found = log.read(filed, filed_term, keep)
    log.begin(found, found.state or STATE)
    return log, found


def entries(first: int, payloads: list[bytes], term: int = 1) -> list[Entry]:
    return [Entry(term, first + at, payload) for at, payload in enumerate(payloads)]


def write_with_padding(folder: Path, batches: list[list[bytes]]) -> tuple[Path, bytes]:
    """Returns the last segment and its content."""
    log, _ = opened(folder)
    for batch in batches:
        log.append(entries(log.next_index, batch), None)
    log.close()
    segment = max(folder.glob("*.wal"))
    return segment, segment.read_bytes()


def write(folder: Path, batches: list[list[bytes]]) -> None:
    """Leaves a log without padding, like one whose frames are large."""
    segment, padded = write_with_padding(folder, batches)
    segment.write_bytes(padded.rstrip(frames.PADDING))


def read(folder: Path, after: int = 0) -> list[tuple[int, bytes]]:
    log, found = opened(folder, after, 1 if after else 0)
    log.close()
    return [(entry.index, entry.data) for entry in found.entries]


BATCHES = [[b"a"], [b"b", b"c" * 100], [b""], [b"d"]]
ALL = [(1, b"a"), (2, b"b"), (3, b"c" * 100), (4, b""), (5, b"d")]


def test_written_entries_are_read_again(tmp_path: Path) -> None:
    write(tmp_path, BATCHES)
    assert read(tmp_path) == ALL
    assert read(tmp_path, after=3) == ALL[3:]


def test_torn_last_frame_is_cut_off(tmp_path: Path) -> None:
    write(tmp_path, BATCHES)
    (segment,) = tmp_path.glob("*.wal")
    whole = segment.read_bytes()
    last = whole.rindex(frames.MAGIC)
    for cut in range(last, len(whole)):
        segment.write_bytes(whole[:cut])
        assert read(tmp_path) == ALL[:4], cut
        assert segment.read_bytes() == whole[:last]
    for flipped in range(last, len(whole)):
        segment.write_bytes(whole[:flipped] + bytes([whole[flipped] ^ 0xFF]) + whole[flipped + 1 :])
        assert read(tmp_path) == ALL[:4], flipped


def test_damage_before_the_last_frame_is_reported_with_its_position(tmp_path: Path) -> None:
    write(tmp_path, BATCHES)
    (segment,) = tmp_path.glob("*.wal")
    whole = segment.read_bytes()
    last = whole.rindex(frames.MAGIC)
    for flipped in range(last):
        segment.write_bytes(whole[:flipped] + bytes([whole[flipped] ^ 0xFF]) + whole[flipped + 1 :])
        with pytest.raises(WalError, match=str(segment)):
            read(tmp_path)


@pytest.mark.parametrize(("entry_bytes", "sizes_max"), [(100, 1), (1000, 2), (10_000, 20)])
def test_few_small_frames_change_the_size_of_the_file(tmp_path: Path, entry_bytes: int, sizes_max: int) -> None:
    log, _ = opened(tmp_path)
    (segment,) = tmp_path.glob("*.wal")
    sizes = set()
    for _ in range(200):
        log.append(entries(log.next_index, [b"x" * entry_bytes]), None)
        sizes.add(segment.stat().st_size)
    log.close()
    assert len(sizes) <= sizes_max
    assert read(tmp_path) == [(index, b"x" * entry_bytes) for index in range(1, 201)]


def test_frames_of_all_sizes_follow_each_other(tmp_path: Path) -> None:
    sizes = [1, wal.PADDING_BYTES - 200, 500, wal.SMALL_FRAME_BYTES, 2 * wal.PADDING_BYTES, wal.SMALL_FRAME_BYTES, 0, 1]
    segment, padded = write_with_padding(tmp_path, [[b"x" * size] for size in sizes])
    assert padded.endswith(frames.PADDING)
    assert [len(data) for _, data in read(tmp_path)] == sizes
    assert segment.read_bytes() == padded.rstrip(frames.PADDING)


def test_torn_frame_before_the_padding_is_cut_off(tmp_path: Path) -> None:
    """The disk may have written the beginning or the end of the frame."""
    segment, padded = write_with_padding(tmp_path, BATCHES)
    start, end = padded.rindex(frames.MAGIC), len(padded.rstrip(frames.PADDING))
    for cut in range(start + 1, end):
        for first, last in ((start, cut), (cut, end)):
            segment.write_bytes(padded[:first] + frames.PADDING * (last - first) + padded[last:])
            assert read(tmp_path) == ALL[:4], (first, last)
            assert segment.read_bytes() == padded[:start]


def test_torn_padding_is_cut_off(tmp_path: Path) -> None:
    segment, padded = write_with_padding(tmp_path, BATCHES)
    for torn in (padded + bytes(4096), padded.rstrip(frames.PADDING) + bytes(4096) + frames.PADDING):
        segment.write_bytes(torn)
        assert read(tmp_path) == ALL


def test_padding_does_not_hide_damage_before_the_last_frame(tmp_path: Path) -> None:
    segment, padded = write_with_padding(tmp_path, BATCHES)
    start, end = padded.rindex(frames.MAGIC), len(padded.rstrip(frames.PADDING))
    flipped = [padded[:at] + bytes([padded[at] ^ 0xFF]) + padded[at + 1 :] for at in range(start)]
    within = padded.index(b"c" * 100)
    zeroed = padded[:within] + bytes(end - within) + padded[end:]
    for damaged in (*flipped, zeroed):
        segment.write_bytes(damaged)
        with pytest.raises(WalError, match=str(segment)):
            read(tmp_path)


def test_frames_are_written_if_the_padding_does_not_fit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*_: object) -> int:
        raise OSError(errno.EDQUOT, "Disk quota exceeded")

    monkeypatch.setattr(os, "pwrite", refuse)
    write_with_padding(tmp_path, BATCHES)
    assert read(tmp_path) == ALL


def test_append_after_a_repaired_end(tmp_path: Path) -> None:
    write(tmp_path, BATCHES)
    (segment,) = tmp_path.glob("*.wal")
    segment.write_bytes(segment.read_bytes()[:-1])
    log, _ = opened(tmp_path)
    log.append(entries(5, [b"new"]), None)
    log.close()
    assert read(tmp_path) == [*ALL[:4], (5, b"new")]


def test_entries_replace_all_entries_from_their_index_on(tmp_path: Path) -> None:
    write(tmp_path, BATCHES)
    log, _ = opened(tmp_path)
    log.append(entries(3, [b"other"], term=2), HardState(2, 0, 2))
    log.append(entries(4, [b"behind"], term=2), None)
    log.close()
    log, found = opened(tmp_path)
    log.close()
    assert [(e.index, e.term, e.data) for e in found.entries] == [
        (1, 1, b"a"),
        (2, 1, b"b"),
        (3, 2, b"other"),
        (4, 2, b"behind"),
    ]
    assert found.state == HardState(2, 0, 2) and log.next_index == 5


def test_gap_between_entries_is_rejected(tmp_path: Path) -> None:
    write(tmp_path, BATCHES)
    log, _ = opened(tmp_path)
    log.append(entries(7, [b"x"]), None)
    log.close()
    with pytest.raises(WalError, match="entry 7 does not follow"):
        read(tmp_path)


def test_last_hard_state_survives_the_deletion_of_its_segment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(wal, "SEGMENT_BYTES", 10)
    log, _ = opened(tmp_path)
    log.append(entries(1, [b"a"]), HardState(3, 2, 0))
    for index in range(2, 6):
        log.append(entries(index, [b"a"]), None)
    log.drop_below(5)
    log.close()
    assert len(list(tmp_path.glob("*.wal"))) == 1
    log, found = opened(tmp_path, 4, 1)
    log.close()
    assert found.state == HardState(3, 2, 0) and [e.index for e in found.entries] == [5]


def test_log_restarted_after_a_snapshot_has_no_older_entries(tmp_path: Path) -> None:
    write(tmp_path, BATCHES)
    log, _ = opened(tmp_path)
    log.restart(3, 4, entries(4, [b"after"], term=4), HardState(4, 0, 3))
    log.append(entries(5, [b"more"], term=4), None)
    log.close()
    assert len(list(tmp_path.glob("*.wal"))) == 1
    log, found = opened(tmp_path, 3, 4)
    log.close()
    assert (found.offset, found.offset_term, found.state, found.void) == (3, 4, HardState(4, 0, 3), False)
    assert [(e.index, e.data) for e in found.entries] == [(4, b"after"), (5, b"more")]


@pytest.mark.parametrize(
    ("filed", "term"), [(9, 1), (3, 2)], ids=["the log ends before", "the log has another entry there"]
)
def test_log_that_does_not_match_the_database_file_is_discarded(tmp_path: Path, filed: int, term: int) -> None:
    """A crash between a leader's snapshot and the restart of the log."""
    write(tmp_path, BATCHES)
    log, found = opened(tmp_path, filed, term)
    assert found.void and not found.entries and (found.offset, found.offset_term, found.state) == (filed, term, STATE)
    log.append(entries(filed + 1, [b"next"], term), None)
    log.close()
    log, found = opened(tmp_path, filed, term)
    log.close()
    assert not found.void and [(e.index, e.data) for e in found.entries] == [(filed + 1, b"next")]


def test_some_stored_entries_are_kept_for_slow_members(tmp_path: Path) -> None:
    write(tmp_path, [[b"%d" % index for index in range(1, 3001)]])
    log, found = opened(tmp_path, 2500, 1, keep=100)
    log.close()
    assert (found.offset, found.offset_term) == (2400, 1)
    assert [(e.index, e.data) for e in found.entries] == [(index, b"%d" % index) for index in range(2401, 3001)]


def test_old_segments_are_deleted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(wal, "SEGMENT_BYTES", 100)
    write(tmp_path, [[b"x" * 30] for _ in range(10)])
    segments = sorted(tmp_path.glob("*.wal"))
    assert len(segments) > 3
    assert [index for index, _ in read(tmp_path)] == list(range(1, 11))
    log, _ = opened(tmp_path)
    log.drop_below(6)
    log.close()
    assert [index for index, _ in read(tmp_path, after=5)] == [6, 7, 8, 9, 10]
    with pytest.raises(WalError, match="segments are missing"):
        read(tmp_path)


def test_missing_segment_is_detected(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(wal, "SEGMENT_BYTES", 50)
    write(tmp_path, [[b"x" * 30] for _ in range(10)])
    sorted(tmp_path.glob("*.wal"))[1].unlink()
    with pytest.raises(WalError, match="a segment is missing"):
        read(tmp_path)


def test_torn_frame_that_contains_a_copy_of_a_log_is_cut_off(tmp_path: Path) -> None:
    """A client stores a copy of a log in etcd, and the power fails during the write."""
    write(tmp_path, BATCHES)
    (segment,) = tmp_path.glob("*.wal")
    copy = segment.read_bytes()
    before = segment.stat().st_size
    write(tmp_path, [[copy * 2 + b"the end"]])
    whole = segment.read_bytes()
    for torn in (
        whole[:-1],
        whole[:before] + b"\0" * 16 + whole[before + 16 :],
        whole[: before + 5] + bytes([whole[before + 5] ^ 1]) + whole[before + 6 :],
    ):
        segment.write_bytes(torn)
        assert read(tmp_path) == ALL
        assert segment.stat().st_size == before


def test_damaged_frame_followed_by_another_one_is_rejected(tmp_path: Path) -> None:
    """The following frame is torn in its header. It proves that the damaged frame before it was synced."""
    write(tmp_path, BATCHES)
    (segment,) = tmp_path.glob("*.wal")
    whole = segment.read_bytes()
    segment.write_bytes(whole[:-1] + bytes([whole[-1] ^ 1]) + frames.MAGIC[:2])
    with pytest.raises(WalError, match="is damaged"):
        read(tmp_path)


def test_segment_without_a_complete_header_is_recreated(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(wal, "SEGMENT_BYTES", 10)
    write(tmp_path, BATCHES[:2])
    segments = list(tmp_path.glob("*.wal"))
    for left in (b"", b"kfsl", b"\0" * 20):
        (tmp_path / f"{len(segments):016x}-{4:016x}.wal").write_bytes(left)
        assert read(tmp_path) == ALL[:3]
    log, _ = opened(tmp_path)
    log.append(entries(4, [b""]), None)
    log.close()
    assert read(tmp_path) == ALL[:4]


def test_segment_of_an_unknown_format_is_rejected(tmp_path: Path) -> None:
    write(tmp_path, BATCHES)
    (segment,) = tmp_path.glob("*.wal")
    segment.write_bytes(b"kfslog9\n" + segment.read_bytes()[8:])
    with pytest.raises(WalError, match="of a newer version"):
        read(tmp_path)


def test_entries_are_replaced_by_a_later_segment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Uncommitted entries of a follower: the segment with the first of them is deleted, and the next segment contains
    the others, followed by their replacement.
    """
    log, _ = opened(tmp_path)
    log.append(entries(1, [b""] * 3), None)
    monkeypatch.setattr(wal, "SEGMENT_BYTES", 0)
    log.append(entries(4, [b"never"] * 3), None)
    monkeypatch.setattr(wal, "SEGMENT_BYTES", 10_000)
    log.append(entries(3, [b"new"] * 5, term=2), None)
    log.drop_below(5)
    log.close()
    assert len(list(tmp_path.glob("*.wal"))) == 1
    log, found = opened(tmp_path, 5, 2)
    log.close()
    assert not found.void and [(e.index, e.term, e.data) for e in found.entries] == [(6, 2, b"new"), (7, 2, b"new")]


def test_entries_that_were_trimmed_during_reading_are_replaced(tmp_path: Path) -> None:
    log, _ = opened(tmp_path)
    log.append(entries(1, [b"never"] * 3000), None)
    log.append(entries(500, [b"new"] * 3500, term=2), None)
    log.close()
    log, found = opened(tmp_path, 3900, 2, keep=10)
    log.close()
    assert (found.offset, found.offset_term, found.void) == (3890, 2, False)
    assert [(e.index, e.term) for e in found.entries] == [(index, 2) for index in range(3891, 4000)]


def test_entries_in_a_snapshot_cannot_be_replaced(tmp_path: Path) -> None:
    log, _ = opened(tmp_path)
    log.restart(5, 1, entries(6, [b"behind"]), None)
    log.append(entries(5, [b"x"], term=2), None)
    log.close()
    with pytest.raises(WalError, match="entry 5 does not follow"):
        read(tmp_path)


def test_last_frame_is_written_and_synced_again_at_the_start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """After a kill before the sync, or after a failed sync, the frame may exist only in the kernel's cache."""
    write(tmp_path, BATCHES)
    (segment,) = tmp_path.glob("*.wal")
    whole = segment.read_bytes()
    last = whole.rindex(frames.MAGIC)
    synced: list[bytes] = []
    fsync = os.fsync

    def watched(descriptor: int) -> None:
        if Path(f"/proc/self/fd/{descriptor}").readlink() == segment:
            synced.append(segment.read_bytes())
        fsync(descriptor)

    with monkeypatch.context() as patched:
        patched.setattr(os, "fsync", watched)
        before = segment.stat().st_mtime_ns
        assert read(tmp_path) == ALL
        assert synced == [whole] and segment.stat().st_mtime_ns > before
        segment.write_bytes(whole[:-1])
        assert read(tmp_path) == ALL[:4]
        assert synced[1:] == [whole[:last]]

        def broken(descriptor: int) -> None:
            raise OSError(5, "Input/output error")

        patched.setattr(os, "fsync", broken)
        with pytest.raises(OSError, match="Input/output"):
            read(tmp_path)


def test_restart_of_the_log_after_an_empty_segment_leaves_no_gap(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Two crashes: one during the restart of the log after a snapshot, the next before the old segments are deleted."""
    write(tmp_path, BATCHES)
    (tmp_path / f"{1:016x}-{10:016x}.wal").write_bytes(b"")
    unlink = Path.unlink

    def crash(path: Path, missing_ok: bool = False) -> None:
        if path.stat().st_size:
            raise OSError(5, "the power fails")
        unlink(path)

    with monkeypatch.context() as patched, pytest.raises(OSError, match="power"):
        patched.setattr(Path, "unlink", crash)
        opened(tmp_path, 9, 1)
    assert len(list(tmp_path.glob("*.wal"))) == 2
    log, found = opened(tmp_path, 9, 1)
    log.close()
    assert (found.offset, found.void, found.entries) == (9, False, [])


def test_partial_write_of_a_segments_header_is_completed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    real = os.write
    monkeypatch.setattr(os, "write", lambda file, data: real(file, data[:7]))
    write(tmp_path, BATCHES)
    assert read(tmp_path) == ALL
