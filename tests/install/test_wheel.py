"""Releases the checkout's version in a copy, and uses the wheel on a machine without the repository."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from k8sfromscratch import __version__

ROOT = Path(__file__).resolve().parents[2]

SUITE = """
def test_a_deployment_becomes_available(kfs_cluster, kfs_namespace):
    kfs_cluster.apply("web.yaml", namespace=kfs_namespace)
    kfs_cluster.wait_for("deployment/web", "Available", namespace=kfs_namespace, timeout_s=120)
"""
MANIFEST = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: nginx}]}
"""
IDENTITY = {f"GIT_{role}_{part}": "test" for role in ("AUTHOR", "COMMITTER") for part in ("NAME", "EMAIL")}


def run(*command: str | Path, folder: Path, **environment: str) -> str:
    done = subprocess.run(command, cwd=folder, env={**os.environ, **environment}, capture_output=True, text=True)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout


@pytest.mark.timeout(900)  # it builds and installs beside other tests
def test_a_released_wheel_works_without_the_repository(tmp_path: Path) -> None:
    copy, machine, suite = tmp_path / "copy", tmp_path / "machine", tmp_path / "suite"
    run("git", "clone", "--quiet", "--no-tags", ROOT, copy, folder=tmp_path)
    # The build creates the console's page. tests/newcomers also lets it download Node.js and the packages of npm.
    assert (ROOT / "console/node_modules/.package-lock.json").exists(), "run `make console` first"
    (copy / "console/node_modules").symlink_to(ROOT / "console/node_modules")
    os.utime(copy / "console/package-lock.json", (0, 0))  # older than the packages, which therefore stay
    printed = run(sys.executable, "tools/release.py", folder=copy, PYTHONPATH="", **IDENTITY)
    assert f"v{__version__} is ready" in printed
    assert "Kubernetes v1." in run("git", "tag", "--list", "--format=%(contents)", f"v{__version__}", folder=copy)

    (wheel,) = (copy / "dist").glob("*.whl")
    run(sys.executable, "-m", "venv", machine, folder=tmp_path)
    python = machine / "bin" / "python"
    run(python, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", wheel, "pytest", folder=tmp_path)
    suite.mkdir()
    (suite / "test_web.py").write_text(SUITE)
    (suite / "web.yaml").write_text(MANIFEST)
    assert "1 passed" in run(python, "-m", "pytest", folder=suite, PYTHONPATH="")
    assert __version__ in run(machine / "bin" / "kfs", "--version", folder=suite, PYTHONPATH="")
    listed = run(machine / "bin" / "kfs", "cluster", "list", folder=suite, PYTHONPATH="", KFS_STATE_DIR=str(suite))
    assert "There are no clusters" in listed, "the clusters of `kfs up` do not need the extra `provisioner`"
    page = "from k8sfromscratch.cli.console.assets import load_assets; print(load_assets()['/'].status)"
    assert run(python, "-c", page, folder=suite, PYTHONPATH="") == "200\n"
