"""Other versions of the project for tests of upgrades: the last release, and changed copies of the package."""

import os
import shutil
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import k8sfromscratch
from k8sfromscratch.provisioning.paths import CACHE_DIR, ROOT
from scripts.release import clone_commit, find_last_release
from tests.support.provisioner.clusters.fixtures import run

NEXT = {"__init__.py": '__version__ = "0.37.99"\n'}
BROKEN_KUBELET = {"components/kubelet/config.py": 'import os\nassert "KFS_INPUTS" not in os.environ, "it is broken"\n'}
"""It fails only as a service, because the control host imports this module too."""
BROKEN_DNS = {"components/dns/__main__.py": 'raise SystemExit("it is broken")\n'}


def create_with_last_release(cluster: Any, directory: Path) -> None:
    """Creates the lab of a cluster file with the wheel of the last release, from this repository's history.

    The variable KFS_UPGRADE_FROM names another commit.
    """
    with using_commit(cluster, directory, os.environ.get("KFS_UPGRADE_FROM") or find_last_release(ROOT)):
        cluster.apply()


@contextmanager
def using_commit(cluster: Any, directory: Path, commit: str) -> Iterator[None]:
    """Lets `kfs cluster` run from the wheel of a commit of this repository."""
    checkout = directory / "earlier"
    clone_commit(ROOT, commit, checkout)
    own_program = cluster.program
    use_wheel(cluster, directory / "earlier-venv", "provisioner", checkout)
    try:
        yield
    finally:
        cluster.program = own_program


def use_wheel(cluster: Any, directory: Path, extras: str, checkout: Path = ROOT) -> None:
    """Lets `kfs cluster` run from a new environment that has only the checkout's wheel and these extras."""
    pip = [sys.executable, "-m", "pip", "--quiet"]
    run([*pip, "wheel", "--no-deps", f"--wheel-dir={directory}", str(checkout)])
    run([sys.executable, "-m", "venv", "--without-pip", str(directory)])
    (wheel,) = directory.glob("*.whl")
    run([*pip, f"--python={directory}", "install", "--no-compile", f"{wheel}[{extras}]"])
    cluster.program = [str(directory / "bin/kfs")]
    cluster.environment["KFS_CACHE_DIR"] = str(CACHE_DIR)


@contextmanager
def using_version(cluster: Any, directory: Path, *changes: Mapping[str, str]) -> Iterator[None]:
    """Lets `kfs cluster` run a copy of the package, in which files (relative path → text) have other lines.

    A line `NAME = …` replaces that constant, and a text for `__main__.py` the whole file. Others are appended.
    """
    package = directory / "k8sfromscratch"
    shutil.rmtree(package, ignore_errors=True)
    shutil.copytree(Path(k8sfromscratch.__file__).parent, package)
    for name, text in (pair for change in changes for pair in change.items()):
        lines = [] if name.endswith("__main__.py") else (package / name).read_text().splitlines(keepends=True)
        constant = text.partition(" = ")[0] + " = "
        changed = [text if line.startswith(constant) else line for line in lines]
        (package / name).write_text("".join(changed if changed != lines else [*lines, text]))
    cluster.environment |= {"PYTHONPATH": str(directory), "KFS_CACHE_DIR": str(CACHE_DIR)}
    try:
        yield
    finally:
        del cluster.environment["PYTHONPATH"]
