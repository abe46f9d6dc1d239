"""Other versions of the project for tests of upgrades: changed copies of the package."""

import shutil
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import k8sfromscratch
from k8sfromscratch.provisioning.paths import CACHE_DIR

NEXT = {"__init__.py": '__version__ = "0.37.99"\n'}
BROKEN_KUBELET = {"components/kubelet/config.py": 'import os\nassert "KFS_INPUTS" not in os.environ, "it is broken"\n'}
"""It fails only as a service, because the control host imports this module too."""
BROKEN_DNS = {"components/dns/__main__.py": 'raise SystemExit("it is broken")\n'}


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
