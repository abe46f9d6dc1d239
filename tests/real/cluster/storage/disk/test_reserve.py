"""The log keeps disk space for itself, and continues on a disk that another program has filled."""

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

WRITE = """
import contextlib, sys
from pathlib import Path
from k8sfromscratch.core.etcd.raft.types import Entry, HardState
from k8sfromscratch.storage.disk import wal
from k8sfromscratch.storage.disk.reserve import Reserve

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


@pytest.mark.parametrize(("reserve_bytes", "result"), [(2**20, "60"), (0, "No space left on device")])
def test_a_full_disk(needs: Callable[..., None], tmp_path: Path, reserve_bytes: int, result: str) -> None:
    needs("unshare", root=True)
    mounted = ["unshare", "--mount", "sh", "-c", 'mount -t tmpfs -o size=8M small "$0" && exec "$@"', str(tmp_path)]
    command = [*mounted, sys.executable, "-c", WRITE, str(tmp_path), str(reserve_bytes)]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.stdout or done.stderr).strip().endswith(result)
