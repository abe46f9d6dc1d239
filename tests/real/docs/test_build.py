"""`make docs` builds without warnings. A link to a missing file or heading is a warning."""

import subprocess
import sys
from pathlib import Path

import pytest

from k8sfromscratch.embedded import python_api as cluster

ROOT = Path(__file__).resolve().parents[3]


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    output = tmp_path_factory.mktemp("site")
    command = [
        sys.executable,
        "-m",
        "sphinx",
        "-W",
        "--keep-going",
        "-q",
        "-c",
        "docs",
        "-d",
        f"{output}/cache",
        ".",
        f"{output}/html",
    ]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return output / "html"


def test_the_reference_lists_flags_metrics_and_settings(site: Path) -> None:
    flags = (site / "docs" / "reference" / "flags.html").read_text()
    assert all(f'id="{component}"' in flags for component in ("apiserver", "etcd", "kubelet", "proxy", "scheduler"))
    assert "--service-cluster-ip-range" in flags
    assert "apiserver_request_total" in (site / "docs" / "reference" / "metrics.html").read_text()
    assert "LAB_MACHINE_CIDR" in (site / "docs" / "reference" / "lab.html").read_text()
    assert "password_file" in (site / "docs" / "reference" / "lab.html").read_text()
    assert "QUORUM_AT_RISK" in (site / "docs" / "reference" / "error_codes.html").read_text()


def test_the_reference_describes_the_python_api(site: Path) -> None:
    page = (site / "docs" / "reference" / "python.html").read_text()
    assert all(f'id="{name.lower()}"' in page for name in cluster.__all__)
    assert "timeout_s: float = 30.0" in page and "kfs_namespace" in page


def test_the_site_begins_with_the_documentation(site: Path) -> None:
    assert "url=docs/index.html" in (site / "index.html").read_text()
    assert (site / "docs" / "index.html").exists()
