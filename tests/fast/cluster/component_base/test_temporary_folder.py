"""Folders of killed processes are deleted by the next process."""

import subprocess
import sys
from pathlib import Path

from tests.support.cluster.component_base.temporary_folder import SCRIPT


def start(parent: Path) -> tuple[subprocess.Popen[str], Path]:
    process = subprocess.Popen(
        [sys.executable, "-c", SCRIPT],
        env={"TMPDIR": str(parent)},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        text=True,
    )
    assert process.stdout is not None
    return process, Path(process.stdout.readline().strip())


def test_the_folder_of_a_killed_process_is_deleted(tmp_path: Path) -> None:
    (tmp_path / "kfs-other").mkdir()
    with start(tmp_path)[0] as killed, start(tmp_path)[0] as running:
        killed.kill()
        killed.wait()
        assert len(list(tmp_path.glob("kfs-*/kubeconfig"))) == 2
        last, folder = start(tmp_path)
        with last:
            assert len(list(tmp_path.glob("kfs-*/kubeconfig"))) == 2
            assert (folder / "kubeconfig").exists()
            last.communicate("\n")
        running.communicate("\n")
    assert [path.name for path in tmp_path.iterdir()] == ["kfs-other"]
