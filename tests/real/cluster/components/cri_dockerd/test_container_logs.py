"""Copies of Docker's logs: the format, the rotation of both files, and restarts."""

import asyncio
import json
from pathlib import Path

import pytest

from k8sfromscratch.components.cri_dockerd import container_logs
from k8sfromscratch.components.cri_dockerd.container_logs import copy_log, open_target
from k8sfromscratch.components.kubelet.decisions.logs import LogFilter


def write(path: Path, *texts: str) -> None:
    with path.open("a") as stream:
        for text in texts:
            stream.write(json.dumps({"log": text, "stream": "stdout", "time": "2026-01-02T03:04:05.6Z"}) + "\n")


@pytest.fixture
def logs(tmp_path: Path, needs) -> tuple[Path, Path]:
    needs(root=True)  # to write the extended attribute
    return tmp_path / "id-json.log", tmp_path / "0.log"


def read(target: Path) -> str:
    return LogFilter().feed(target.read_bytes()).decode()


def test_each_record_is_copied_once(logs: tuple[Path, Path]) -> None:
    source, target = logs
    write(source, "one\n", "a long ", "line\n")
    copy_log(source, target)
    copy_log(source, target)
    assert target.read_text().splitlines() == [
        "2026-01-02T03:04:05.6Z stdout F one",
        "2026-01-02T03:04:05.6Z stdout P a long ",
        "2026-01-02T03:04:05.6Z stdout F line",
    ]
    write(source, "two\n")
    with source.open("a") as stream:
        stream.write('{"log":"incomp')  # Docker is still writing
    copy_log(source, target)
    assert read(target) == "one\na long line\ntwo\n"


def test_nothing_is_lost_when_docker_rotates_its_file(logs: tuple[Path, Path]) -> None:
    source, target = logs
    write(source, "one\n")
    copy_log(source, target)
    write(source, "two\n")
    source.rename(f"{source}.1")
    write(source, "three\n")
    copy_log(source, target)
    assert read(target) == "one\ntwo\nthree\n"


def test_the_kubelet_can_rename_the_copy(logs: tuple[Path, Path]) -> None:
    source, target = logs
    write(source, "one\n")
    copy_log(source, target)
    target.rename(f"{target}.old")
    open_target(target)
    assert target.read_bytes() == b""
    write(source, "two\n")
    copy_log(source, target)
    assert read(target) == "two\n"


def test_a_container_cannot_redirect_its_log(logs: tuple[Path, Path], tmp_path: Path) -> None:
    """A log collector can replace the file by a link."""
    source, target = logs
    write(source, "one\n")
    (tmp_path / "secret").write_text("")
    target.symlink_to(tmp_path / "secret")
    with pytest.raises(OSError, match="symbolic link"):
        copy_log(source, target)
    assert (tmp_path / "secret").read_text() == ""


def test_a_long_log_is_copied_in_steps_despite_a_damaged_record(logs: tuple[Path, Path], monkeypatch) -> None:
    monkeypatch.setattr(container_logs, "CHUNK_BYTES", 50)
    source, target = logs
    source.write_text('{"log":"half\n')
    write(source, "one\n", "two\n")
    source.rename(f"{source}.1")
    write(source, "three\n")
    assert [copy_log(source, target, 50) for _ in range(5)] == [False] * 4 + [True]
    assert read(target) == "one\ntwo\nthree\n"


def test_other_requests_run_while_the_rest_of_a_log_is_copied(logs: tuple[Path, Path], monkeypatch) -> None:
    monkeypatch.setattr(container_logs, "CHUNK_BYTES", 100)
    source, target = logs
    write(source, "one\n", "two\n", "three\n")

    async def main() -> None:
        copies = container_logs.ContainerLogs()
        copies.follow("1", str(source), str(target))
        finishing = asyncio.create_task(copies.finish("1"))
        await asyncio.sleep(0)
        assert read(target) == "one\n"
        await finishing

    asyncio.run(main())
    assert read(target) == "one\ntwo\nthree\n"
