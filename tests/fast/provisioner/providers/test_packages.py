"""libvirt's bindings come from PyPI, or else from the distribution."""

import shutil
import subprocess
from pathlib import Path

from k8sfromscratch.provisioning.paths import ROOT

PYTHON = """#!/bin/sh
# An environment's Python: it has the bindings as soon as they are in its site-packages.
case "$*" in
    "-c import libvirt") [ -e {site}/libvirt.py ] && [ -e {site}/libvirtmod.{built_for}.so ] ;;
    "-c import sysconfig"*) echo {site} ;;
    "-m pip install"*) echo pip >>{said}; exit {pip} ;;
    *) exit 9 ;;
esac
"""


class Host:
    def __init__(self, directory: Path) -> None:
        self.site, self.distribution, self.said = directory / "site", directory / "dist-packages", directory / "said"
        self.tools = directory / "tools"
        for each in (self.site, self.distribution, self.tools):
            each.mkdir()
        for name in ("libvirt.py", "libvirtmod.cpython-311-x86_64-linux-gnu.so"):
            (self.distribution / name).write_text("")
        shutil.copy(ROOT / "scripts" / "libvirt-python", self.tools)
        self._program(self.tools / "system-packages", f"#!/bin/sh\necho packages $1 >>{self.said}\n")
        self.said.write_text("")

    def _program(self, file: Path, text: str) -> None:
        file.write_text(text)
        file.chmod(0o755)

    def run(self, *, pip: int = 0, built_for: str = "cpython-311-x86_64-linux-gnu") -> subprocess.CompletedProcess[str]:
        python = self.tools / "python"
        self._program(python, PYTHON.format(site=self.site, said=self.said, pip=pip, built_for=built_for))
        environment = {"PATH": "/usr/bin:/bin", "DIST_PACKAGES": str(self.distribution)}
        return subprocess.run(
            [str(self.tools / "libvirt-python"), str(python)],
            cwd=ROOT,
            env=environment,
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )


def test_the_bindings_come_from_pypi(tmp_path: Path) -> None:
    host = Host(tmp_path)
    assert host.run().returncode == 0
    assert host.said.read_text().splitlines() == ["packages libvirt-dev", "pip"]


def test_if_pypi_fails_the_distributions_bindings_are_used(tmp_path: Path) -> None:
    host = Host(tmp_path)
    assert host.run(pip=1).returncode == 0
    assert host.said.read_text().splitlines() == ["packages libvirt-dev", "pip", "packages python3-libvirt"]
    assert (host.site / "libvirt.py").resolve() == host.distribution / "libvirt.py"
    host.said.write_text("")
    assert host.run(pip=1).returncode == 0
    assert host.said.read_text() == "", "a second run asks for nothing"


def test_bindings_for_another_python_are_reported(tmp_path: Path) -> None:
    done = Host(tmp_path).run(pip=1, built_for="cpython-313-x86_64-linux-gnu")
    assert done.returncode == 1 and "create the environment with PYTHON=/usr/bin/python3" in done.stderr
