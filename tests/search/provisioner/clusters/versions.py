"""Other versions of the project for tests of upgrades: an earlier release, and changed copies of the package."""

import shutil
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import k8sfromscratch
from k8sfromscratch.provisioning.paths import CACHE_DIR, ROOT
from k8sfromscratch.provisioning.rollout.decisions.rollout import OLDEST_COMMIT
from tests.search.provisioner.clusters.conftest import run

NEXT = {"__init__.py": '__version__ = "0.37.99"\n'}
BROKEN_KUBELET = {"components/kubelet/config.py": 'import os\nassert "KFS_INPUTS" not in os.environ, "it is broken"\n'}
"""It fails only as a service, because the control host imports this module too."""
BROKEN_DNS = {"components/dns/__main__.py": 'raise SystemExit("it is broken")\n'}


def create_with_earlier_release(cluster: Any) -> None:
    """Creates the lab of a cluster file with `make lab` of OLDEST_COMMIT, from this repository's history."""
    checkout = CACHE_DIR / OLDEST_COMMIT
    metadata = checkout / ".installed"
    if not metadata.exists():
        checkout.mkdir(parents=True, exist_ok=True)
        run(["sh", "-c", f'git archive {OLDEST_COMMIT} | tar -x -C "$0"', str(checkout)], cwd=ROOT)
        # pyinfra finds the connectors of that release in its metadata.
        run([sys.executable, "-m", "pip", "install", "--quiet", "--no-deps", f"--target={metadata}", str(checkout)])
    variables = {f"LAB_{name.upper()}": str(value) for name, value in cluster.values.items()}
    variables |= {"KFS_LAB_DIR": str(cluster.directory), "KFS_CACHE_DIR": str(checkout / ".cache")}
    environment = cluster.environment | variables | {"PYTHONPATH": f"{checkout}:{metadata}"}
    run([sys.executable, "-m", "k8sfromscratch.provisioning.providers", "up"], cwd=checkout, env=environment)


def use_wheel(cluster: Any, directory: Path, extras: str) -> None:
    """Lets `kfs cluster` run from a new environment that has only the wheel and these extras."""
    pip = [sys.executable, "-m", "pip", "--quiet"]
    run([*pip, "wheel", "--no-deps", f"--wheel-dir={directory}", str(ROOT)])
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
