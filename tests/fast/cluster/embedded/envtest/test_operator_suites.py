"""`kfs envtest` writes the programs that test suites for operators start."""

import os
import subprocess
import sys
from pathlib import Path


def run_kfs(*argv: str, **environment: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-m", "k8sfromscratch.cli", "envtest", *argv],
        env={**os.environ, **environment},
        capture_output=True,
        text=True,
        check=False,
    )


def test_missing_kubectl_is_reported(tmp_path: Path) -> None:
    done = run_kfs("--dir", str(tmp_path), PATH=str(tmp_path))
    assert done.returncode == 0 and "kubectl is not installed" in done.stderr
    assert sorted(path.name for path in tmp_path.glob("k8s/*/*")) == ["etcd", "kube-apiserver"]


def test_folder_that_cannot_be_written_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    done = run_kfs("--dir", str(tmp_path / "file"))
    assert (done.returncode, done.stdout) == (1, "") and "cannot write to" in done.stderr
    assert done.stderr.count("\n") == 1
