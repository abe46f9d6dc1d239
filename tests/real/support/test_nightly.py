"""The units that start `make nightly` on a host without GitHub's runner."""

import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

from k8sfromscratch.provisioning.paths import ROOT

UNITS = ROOT / "tools" / "nightly"


def test_systemd_accepts_the_units(needs: Callable[..., None], tmp_path: Path) -> None:
    needs("systemd-analyze")
    for file in UNITS.iterdir():
        shutil.copy(file, tmp_path)
    units = sorted(str(file) for file in tmp_path.iterdir())
    done = subprocess.run(
        ["systemd-analyze", "verify", "--recursive-errors=no", *units], capture_output=True, text=True, check=False
    )
    assert (done.returncode, done.stderr) == (0, "")
