import asyncio
from pathlib import Path

import pytest

from k8sfromscratch.components.kubelet import log_files
from k8sfromscratch.components.kubelet.decisions.logs import LogOptions
from k8sfromscratch.components.kubelet.log_files import list_pod_logs, read_log, rotate
from tests.support.faults.virtual import EPOCH, run_virtual


def record(text: str, second: int = 0) -> bytes:
    return f"2026-01-02T03:04:{second:02}.0Z stdout F {text}\n".encode()


async def whole(path: Path, options: LogOptions) -> bytes:
    return b"".join([chunk async for chunk in read_log(path, options, lambda: False)])


@pytest.mark.parametrize("lines", [0, 1, 3, 10_000, 20_000])
def test_the_last_records_of_a_long_log(tmp_path, lines):
    path = tmp_path / "0.log"
    path.write_bytes(b"".join(record(f"line {i}") for i in range(10_000)))
    out = asyncio.run(whole(path, LogOptions(tail_lines=lines))).splitlines()
    assert len(out) == min(lines, 10_000)
    assert out[-1:] == ([b"line 9999"] if lines else [])


def test_a_followed_log_continues_after_a_rotation_until_the_container_ends(tmp_path):
    path = tmp_path / "0.log"
    path.write_bytes(record("one"))
    ended = asyncio.Event()

    async def main() -> list[bytes]:
        seen = []
        async for chunk in read_log(path, LogOptions(follow=True), lambda: not ended.is_set()):
            seen.append(chunk)
            if len(seen) == 1:
                with path.open("ab") as stream:
                    stream.write(record("two"))
                rotate(path, keep_files=3, stamp="1")
                path.write_bytes(record("three"))
            elif len(seen) == 3:
                with path.open("ab") as stream:
                    stream.write(record("four"))
                ended.set()
        return seen

    assert b"".join(asyncio.run(main())) == b"one\ntwo\nthree\nfour\n"


def test_a_limit_ends_the_reading(tmp_path):
    path = tmp_path / "0.log"
    path.write_bytes(record("abcdef"))
    assert asyncio.run(whole(path, LogOptions(limit_bytes=3))) == b"abc"


def test_rotation_keeps_the_configured_number_of_files(tmp_path):
    path = tmp_path / "0.log"
    for stamp in ("1", "2", "3", "4"):
        path.write_bytes(record(stamp))
        rotate(path, keep_files=3, stamp=stamp)
    assert sorted(p.name for p in tmp_path.iterdir()) == ["0.log.3", "0.log.4"]


@pytest.mark.parametrize(
    "options", [LogOptions(since=EPOCH.replace(year=2999)), LogOptions(tail_lines=10**9, limit_bytes=1)]
)
def test_other_tasks_run_while_a_long_log_is_searched(tmp_path, monkeypatch, options):
    monkeypatch.setattr(log_files, "CHUNK_BYTES", 64)
    path = tmp_path / "0.log"
    path.write_bytes(record("line") * 2000)

    async def count_turns(env) -> int:
        reading, turns = asyncio.create_task(whole(path, options)), 0
        while not reading.done():
            await asyncio.sleep(0)
            turns += 1
        await reading
        return turns

    assert run_virtual(count_turns) > 10


@pytest.mark.parametrize("chunk_bytes", [1, 33, 34, 35, 1000])
def test_the_last_records_do_not_depend_on_the_chunks(tmp_path, monkeypatch, chunk_bytes):
    monkeypatch.setattr(log_files, "CHUNK_BYTES", chunk_bytes)
    path = tmp_path / "0.log"
    path.write_bytes(b"".join(map(record, "abc")) + record("incomplete")[:-1])
    found = [asyncio.run(whole(path, LogOptions(tail_lines=lines))) for lines in range(5)]
    assert found == [b"", b"c\n", b"b\nc\n", b"a\nb\nc\n", b"a\nb\nc\n"]


def test_only_directories_that_are_named_after_a_pod_are_listed(tmp_path: Path) -> None:
    uids = ["0a1b2c3d-0a1b-4c3d-8a1b-0a1b2c3d4e5f", "0a1b2c3d" * 4]
    pods = {tmp_path / f"default_web.1_{uid}": uid for uid in uids}
    for directory in (*pods, tmp_path / "lost+found", tmp_path / f"my_notes_{'-' * 32}"):
        directory.mkdir()
    (tmp_path / f"default_file_{uids[0]}").touch()
    (tmp_path / f"default_link_{uids[0]}").symlink_to("lost+found")
    assert list_pod_logs(tmp_path) == pods
