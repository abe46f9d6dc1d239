"""Installs programs from conda-forge that Debian does not have. Only tests of `make soak` need them."""

import shutil
import subprocess
from pathlib import Path

from k8sfromscratch.provisioning.paths import CACHE_DIR


def install(name: str, *packages: str) -> Path:
    """Returns the folder with the programs. `name` is a folder of the cache, and must change with the packages.

    Raises SystemExit if micromamba is missing.
    """
    prefix = CACHE_DIR / name
    if not (prefix / "ready").exists():
        if shutil.which("micromamba") is None:
            raise SystemExit(f"install micromamba, with which the tests download {' and '.join(packages)}")
        command = ["micromamba", "create", "-qy", f"--prefix={prefix}", "--channel=conda-forge", *packages]
        subprocess.run(command, check=True)
        (prefix / "ready").touch()
    return prefix / "bin"
