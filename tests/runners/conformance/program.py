"""Starts `e2e.test`."""

import re
import subprocess
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

import yaml

from tests.runners.conformance import suite
from tests.runners.conformance.junit import read_junit

REPORT = "junit_01.xml"
LISTING_S = 300.0
STORAGE_DRIVERS = [Path(__file__).with_name(name) for name in ("local_path.yaml", "shared.yaml", "csi_example.yaml")]


@dataclass(frozen=True)
class Program:
    """An `e2e.test` with the flags for a cluster."""

    file: Path
    flags: tuple[str, ...]

    @classmethod
    def find(cls, folder: Path, kubeconfig: Path, more: Sequence[str] = ()) -> "Program":
        server = yaml.safe_load(kubeconfig.read_text())["clusters"][0]["cluster"]["server"]
        flags = (
            "--provider=skeleton",
            f"--kubeconfig={kubeconfig}",
            f"--host={server}",
            f"--kubectl-path={folder / 'kubectl'}",
            *(f"--storage.testdriver={file}" for file in STORAGE_DRIVERS),
            "--minStartupPods=0",
            "--disable-log-dump",
            "--ginkgo.no-color",
            "--ginkgo.silence-skips",
        )
        return cls(folder / "e2e.test", (*flags, *more))

    def _run(self, *flags: str) -> str:
        command = [str(self.file), *self.flags, *flags]
        return subprocess.run(command, capture_output=True, text=True, timeout=LISTING_S, check=True).stdout

    def read_release(self) -> str:
        return self._run("--version").split()[-1]

    def list_registries(self) -> list[str]:
        """Returns the hosts from which the specs pull images."""
        return sorted({*re.findall(r"(?m)^([\w.-]+)/", self._run("--list-images"))})

    def list_specs(self) -> list[str]:
        """Returns the names of all specs. The program needs no cluster for this."""
        with tempfile.TemporaryDirectory() as reports:
            self._run("--ginkgo.dry-run", f"--report-dir={reports}")
            return sorted(suite.index_specs(read_junit(Path(reports) / REPORT)))
