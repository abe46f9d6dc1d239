"""The command that locks a machine, run on this one. tests/search/provisioner/clusters/test_plan.py runs it over SSH."""

import os
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.connections import remote
from tests.support.deploys.local_shell import connect_locally


@pytest.fixture
def take(tmp_path: Path, needs: Callable[..., None], monkeypatch: pytest.MonkeyPatch) -> Callable[[str, int], str]:
    needs("flock")
    monkeypatch.setattr(remote, "LOCK_WAIT_S", 0)
    monkeypatch.setattr(remote, "LOCK_FILE", str(tmp_path / "lock"))

    def run(holder: str, process: int) -> str:
        held = connect_locally(process).lock(holder)
        return f"held {held[0]} {held[1]}" if held else "free"

    return run


@pytest.fixture
def other() -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as process:
        yield process


def test_a_lock_names_its_holder_until_it_is_killed(take: Callable[..., str], other: subprocess.Popen[bytes]) -> None:
    assert take("ada (it's $HOME)", other.pid) == "free"
    assert take("ada again", other.pid) == "free"
    assert take("bob", os.getpid()) == take("", os.getpid()) == f"held {other.pid} ada again"
    other.kill()
    os.waitid(os.P_PID, other.pid, os.WEXITED | os.WNOWAIT)  # it remains as a zombie
    assert take("bob", os.getpid()) == "free"


def test_a_dry_run_writes_nothing(take: Callable[..., str], tmp_path: Path) -> None:
    assert take("", os.getpid()) == "free"
    assert list(tmp_path.iterdir()) == []


def test_a_later_process_with_the_same_id_holds_nothing(
    take: Callable[..., str], other: subprocess.Popen[bytes], tmp_path: Path
) -> None:
    (tmp_path / "lock").write_text(f"{other.pid} 1 ada\n")
    assert take("bob", os.getpid()) == "free"
