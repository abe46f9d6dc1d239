"""The log keeps disk space for itself, and continues on a disk that another program has filled."""

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

WRITE = """
import contextlib, sys
from pathlib import Path
from k8sfromscratch.components.etcd.raft.types import Entry, HardState
from k8sfromscratch.components.etcd.disk import wal
from k8sfromscratch.components.etcd.disk.reserve import Reserve

wal.SEGMENT_BYTES, folder = 100_000, Path(sys.argv[1])
log = wal.Wal(folder / "wal")
log.reserve = Reserve(int(sys.argv[2]))
log.begin(log.read(0, 0, 0), HardState())
for index in range(1, 61):
    log.append([Entry(index=index, term=1, data=bytes(20_000))], None)
    if index == 30:
        assert sum(each.stat().st_blocks * 512 for each in log.folder.iterdir()) < 2_000_000
    with contextlib.suppress(OSError), open(folder / "pod", "ab", 0) as other:
        while index >= 30:
            other.write(bytes(4096))
log.close()
print(len(wal.Wal(folder / "wal").read(0, 0, 0).entries))
"""
RESTART = """
import contextlib, os, sys
from pathlib import Path
from k8sfromscratch.components.etcd.raft.types import Entry, HardState
from k8sfromscratch.components.etcd.disk import wal
from k8sfromscratch.components.etcd.disk.reserve import Reserve

folder, reserve_bytes = Path(sys.argv[1]), int(sys.argv[2])
for index in (1, 2):
    log = wal.Wal(folder / "wal")
    log.reserve = Reserve(reserve_bytes)
    log.begin(log.read(0, 0, 0), HardState())
    log.append([Entry(index=index, term=1, data=bytes(5000))], None)
    log.close()
    if index == 1:
        assert sum(each.stat().st_blocks * 512 for each in log.folder.iterdir()) >= reserve_bytes
        with contextlib.suppress(OSError), open(folder / "pod", "ab", 0) as other:
            while other.write(bytes(4096)):
                pass
print(len(wal.Wal(folder / "wal").read(0, 0, 0).entries))
"""


def run_on_disk(folder: Path, size: str, script: str, reserve_bytes: int) -> str:
    """Returns the script's output, or its error."""
    mount = f'mount -t tmpfs -o size={size} small "$0" && exec "$@"'
    command = [sys.executable, "-c", script, str(folder), str(reserve_bytes)]
    done = subprocess.run(
        ["unshare", "--mount", "sh", "-c", mount, str(folder), *command], capture_output=True, text=True, check=False
    )
    return (done.stdout or done.stderr).strip()


@pytest.mark.parametrize(("reserve_bytes", "result"), [(2**20, "60"), (0, "No space left on device")])
def test_a_full_disk(needs: Callable[..., None], tmp_path: Path, reserve_bytes: int, result: str) -> None:
    needs("unshare", root=True)
    assert run_on_disk(tmp_path, "8M", WRITE, reserve_bytes).endswith(result)


@pytest.mark.parametrize("reserve_bytes", [2**20, 0])
def test_a_restart_on_a_full_disk(needs: Callable[..., None], tmp_path: Path, reserve_bytes: int) -> None:
    """Without a reserve, the frame gets the room of the earlier padding."""
    needs("unshare", root=True)
    assert run_on_disk(tmp_path, "32M", RESTART, reserve_bytes) == "2"
