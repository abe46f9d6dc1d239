"""`kfs envtest` writes the programs that test suites for operators start."""

import os
import shlex
import shutil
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


def write_assets(store: Path, *argv: str) -> Path:
    """Runs `kfs envtest` and returns the folder that it prints for envtest."""
    done = run_kfs("--dir", str(store), *argv)
    assert done.returncode == 0, done.stderr
    (assignment,) = shlex.split(done.stdout.splitlines()[0].removeprefix("export "))
    return Path(assignment.removeprefix("KUBEBUILDER_ASSETS="))


def test_programs_can_be_copied_and_run_in_any_folder(tmp_path: Path) -> None:
    """`setup-envtest sideload` copies them. Suites run in folders with files of their own."""
    assets = write_assets(tmp_path / "store with spaces")
    (tmp_path / "logging.py").write_text("raise SystemExit('imported the wrong module')")
    for program in ("etcd", "kube-apiserver"):
        copied = shutil.copy(assets / program, tmp_path / program)
        done = subprocess.run([copied, "--version"], cwd=tmp_path, capture_output=True, text=True, check=False)
        assert done.returncode == 0 and done.stdout.startswith(f"{program} v"), done.stderr


def test_default_folders_of_simple_and_complete_clusters_differ(tmp_path: Path) -> None:
    printed = [run_kfs(*argv, XDG_DATA_HOME=str(tmp_path)).stdout for argv in ([], ["--complete"])]
    assert f"export KUBE_API_TEST_DIR={tmp_path}/kfs/envtest\n" in printed[0]
    assert f"export KUBE_API_TEST_DIR={tmp_path}/kfs/envtest-complete\n" in printed[1]


def test_missing_kubectl_is_reported(tmp_path: Path) -> None:
    done = run_kfs("--dir", str(tmp_path), PATH=str(tmp_path))
    assert done.returncode == 0 and "kubectl is not installed" in done.stderr
    assert sorted(path.name for path in tmp_path.glob("k8s/*/*")) == ["etcd", "kube-apiserver"]


def test_folder_that_cannot_be_written_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    done = run_kfs("--dir", str(tmp_path / "file"))
    assert (done.returncode, done.stdout) == (1, "") and "cannot write to" in done.stderr
    assert done.stderr.count("\n") == 1
