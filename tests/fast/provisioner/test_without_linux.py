"""`kfs up`, the fixtures and the provisioner need nothing that only Linux has."""

import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.support import without_linux

Python = Callable[..., subprocess.CompletedProcess[str]]
KFS = ("-m", "k8sfromscratch.cli")
USERS_TEST = """
def test_a_pod_runs(kfs_cluster):
    spec = {"containers": [{"name": "web", "image": "nginx"}]}
    kfs_cluster.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": spec})
    kfs_cluster.wait_for("pod/web", "Ready")
"""
IMPORT_PROVISIONER = """
import importlib, pkgutil
from k8sfromscratch import deploy, provisioning
for module in pkgutil.walk_packages(provisioning.__path__, f"{provisioning.__name__}."):
    if ".files." not in module.name:
        importlib.import_module(module.name)
"""


@pytest.fixture
def python(tmp_path: Path) -> Iterator[Python]:
    with tempfile.TemporaryDirectory(dir="/tmp") as short:
        kept = {name: value for name, value in os.environ.items() if not name.startswith(("LAB_", "KFS_", "PYTEST_"))}
        variables = kept | without_linux.build_variables(Path(short)) | {"KFS_STATE_DIR": f"{short}/state"}

        def run(*words: str, status: int = 0, **more: str) -> subprocess.CompletedProcess[str]:
            command = [sys.executable, *words]
            done = subprocess.run(command, cwd=tmp_path, env=variables | more, capture_output=True, text=True)
            assert done.returncode == status, done.stdout + done.stderr
            return done

        yield run


@pytest.mark.parametrize(
    "code", ["import os; os.pipe2", "open('/proc/self/stat')", "import socket; socket.create_server(('127.0.0.2', 0))"]
)
def test_linux_is_hidden(python: Python, code: str) -> None:
    python("-c", code, status=1)


def test_a_cluster_runs_in_the_background(python: Python) -> None:
    python(*KFS, "up", "--name=mac", "--detach")
    try:
        python(*KFS, "cluster", "stop", "--name=mac")
        python(*KFS, "cluster", "start", "--name=mac")
    finally:
        python(*KFS, "cluster", "destroy", "--name=mac", "--yes")


def test_the_fixtures_run_a_pod(python: Python, tmp_path: Path) -> None:
    (tmp_path / "test_pod.py").write_text(USERS_TEST)
    python("-m", "pytest", "--disable-plugin-autoload", "-p", "k8sfromscratch.tools.testing.plugin")


def test_all_modules_of_the_provisioner_load(python: Python) -> None:
    python("-c", IMPORT_PROVISIONER)


def test_a_lab_gets_docker_or_advice_for_macos(python: Python, tmp_path: Path) -> None:
    (tmp_path / "cluster.yaml").write_text("name: mac\n")
    refused = python(*KFS, "cluster", "apply", status=1, PATH=str(tmp_path), DOCKER_HOST="")
    assert "brew install" in refused.stderr
    refused = python(*KFS, "cluster", "apply", status=1, DOCKER_HOST=f"unix://{tmp_path}/none")
    assert "Docker does not respond" in refused.stderr
