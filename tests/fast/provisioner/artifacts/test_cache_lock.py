"""If two processes need the same part of the cache, the second waits and then uses the result."""

import subprocess
import sys
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from k8sfromscratch.machine_tool import waiting
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock

HOLDER = """
import sys
from pathlib import Path
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
with cache_lock("image", Path(sys.argv[1])):
    print("begun", flush=True)
    sys.stdin.readline()
    Path(sys.argv[1], "image").write_text("built")
    if len(sys.argv) > 2:
        import os, signal
        os.kill(os.getpid(), signal.SIGKILL)
"""


def holder(directory: Path, *words: str) -> "subprocess.Popen[str]":
    other = subprocess.Popen(
        [sys.executable, "-c", HOLDER, str(directory), *words], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    )
    assert other.stdout is not None and other.stdout.readline() == "begun\n"
    return other


def test_the_second_process_waits_until_the_part_is_built(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    waited: list[float] = []
    with holder(tmp_path) as first:

        def wait(time_s: float) -> None:
            waited.append(time_s)
            first.communicate("\n")

        monkeypatch.setattr(waiting, "time", SimpleNamespace(monotonic=time.monotonic, sleep=wait))
        with cache_lock("another", tmp_path), cache_lock("image", tmp_path / "elsewhere"):
            assert waited == []
        with cache_lock("image", tmp_path):
            assert (tmp_path / "image").read_text() == "built"
    assert len(waited) == 1


def test_a_killed_process_releases_the_lock(tmp_path: Path) -> None:
    with holder(tmp_path, "killed") as first:
        first.communicate("\n")
    with cache_lock("image", tmp_path):
        assert (tmp_path / "image").exists()
