"""The steps of `differences` make any copy equal to any source, and change nothing outside of it."""

import os
import random
import shutil
import stat
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from k8sfromscratch.machine_tool import layout, volume_patch, volumes
from k8sfromscratch.machine_tool.errors import ToolError
from k8sfromscratch.provisioning.connections.remote import Remote
from k8sfromscratch.provisioning.volumes import copies

BLOCK_BYTES = 64
NAMES = ("a", "b", "c", "a/a", "a/b", "b/a", "a/a/a", os.fsdecode(b"\xff\n"))


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(layout, "VOLUMES", os.fspath(tmp_path))
    monkeypatch.setattr(volume_patch, "BLOCK_BYTES", BLOCK_BYTES)
    monkeypatch.setattr(copies, "BLOCKS_PER_CALL", 3)
    monkeypatch.setattr(os, "sync", lambda: None)
    (tmp_path / "db").mkdir()
    (tmp_path / ".incoming/db").mkdir(parents=True)
    return tmp_path


def connect(calls: list[dict[str, Any]]) -> Remote:
    def call(command: str, _limit_s: float, /, **arguments: Any) -> Any:
        calls.extend(arguments.get("steps", ()))
        return getattr(volume_patch, command.partition(".")[2])(**arguments)

    return Remote(SimpleNamespace(call=call, timeout_factor=1))


def send_changes() -> list[dict[str, Any]]:
    steps: list[dict[str, Any]] = []
    copies._send_changes("db", connect([]), connect(steps), "db")
    return steps


def change(root: Path, rng: random.Random) -> None:
    path = root / rng.choice(NAMES)
    if path.parent.resolve() != path.parent:
        return

    def write() -> None:
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW | os.O_NONBLOCK)
        data = rng.choice((rng.randbytes, bytes))(rng.randrange(3 * BLOCK_BYTES))
        os.pwrite(descriptor, data, rng.randrange(4 * BLOCK_BYTES))
        os.close(descriptor)

    actions = (
        *[write] * 4,
        *[path.mkdir] * 2,
        path.unlink,
        lambda: path.is_dir() and shutil.rmtree(path),
        lambda: os.truncate(path, rng.randrange(6 * BLOCK_BYTES)),
        lambda: path.rename(root / rng.choice(NAMES)),
        lambda: path.symlink_to(rng.choice(("missing", "other"))),
        lambda: os.link(root / rng.choice(NAMES), path, follow_symlinks=False),
        lambda: os.mkfifo(path),
        lambda: path.chmod(0o700 | rng.randrange(0o100)),
        lambda: os.utime(path, (1, rng.randrange(9)), follow_symlinks=False),
        lambda: os.setxattr(path, rng.choice(("user.a", "user.b")), rng.randbytes(2)),
    )
    with suppress(OSError):
        rng.choice(actions)()


@pytest.mark.parametrize("seed", range(10))
def test_a_copy_follows_generated_changes(folder: Path, seed: int) -> None:
    rng = random.Random(seed)
    for _ in range(12):
        for _ in range(rng.randrange(12)):
            change(folder / "db", rng)
        send_changes()
        assert volumes.digest(".incoming/db") == volumes.digest("db")
    assert send_changes() == []


def test_only_the_changed_block_is_sent(folder: Path) -> None:
    (folder / "db/rows").write_bytes(b"x" * 10 * BLOCK_BYTES)
    send_changes()
    before = volume_patch.stamp("db")
    (folder / "db/rows").write_bytes(b"x" * 10 * BLOCK_BYTES + b"y")
    assert [step["offset"] for step in send_changes() if step["action"] == "write"] == [10 * BLOCK_BYTES]
    assert volume_patch.stamp("db") != before


def test_a_copy_counts_as_missing_until_its_last_change(folder: Path) -> None:
    volume_patch.apply("db", [], is_last=False)
    assert not (folder / ".incoming/db").exists()
    volume_patch.apply("db", [], is_last=True)
    assert (folder / ".incoming/db").exists()


@pytest.mark.parametrize("name", ["../../outside/file", "link/file", "file-link", "{folder}/outside/file"])
def test_no_step_leaves_the_volume(folder: Path, name: str) -> None:
    (folder / "outside").mkdir()
    (folder / "outside/file").write_text("unchanged")
    for root in (folder / "db", folder / ".incoming/db"):
        (root / "link").symlink_to(folder / "outside")
        (root / "file-link").symlink_to(folder / "outside/file")
    name = name.format(folder=folder)
    with pytest.raises(ToolError):
        volume_patch.apply("db", [{"action": "resize", "name": name, "size_bytes": 0}], is_last=False)
    with suppress(ToolError):
        link = {"action": "create", "name": "hard", "first_name": name, "kind": stat.S_IFREG}
        volume_patch.apply("db", [link], is_last=False)
    with suppress(ToolError):
        assert volume_patch.read_blocks("db", [(name, 0)]) == volume_patch.read_blocks("db", [("missing", 0)])
    assert (folder / "outside/file").read_text() == "unchanged" and (folder / "outside/file").stat().st_nlink == 1
