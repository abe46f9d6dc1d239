"""Follows the first two pages that a newcomer reads, on a new machine: Debian with only what the pages ask for.

The machine is a root directory of its own. It shares the kernel, the processes and the network with the host, and gets
the host's settings for package downloads.
"""

import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.docs.pages import Reader, follow
from tests.support.clean_root import ENTER, PATH, copy_download_settings, make_clean_root
from tests.support.programs import clients

ROOT = Path(__file__).resolve().parents[2]
PACKAGES = "python3,make"
INSTALL_TIMEOUT_S = 1500


@pytest.fixture(scope="module")
def machine(tmp_path_factory: pytest.TempPathFactory, needs: Callable[..., None]) -> Path:
    """Returns the root directory of the machine."""
    needs("mmdebstrap", "unshare", root=True)
    root = tmp_path_factory.mktemp("newcomers") / "machine"
    make_clean_root(root, PACKAGES)
    return root


def clone(machine: Path, name: str, path: str = PATH) -> Reader:
    """Clones the repository into a directory of this name, and returns a reader that starts there."""
    subprocess.run(["git", "clone", "--quiet", "--no-tags", ROOT, machine / "root" / name], check=True)
    settings = copy_download_settings(machine)
    enter = ("unshare", "--mount", "--propagation=private", "sh", "-ec", ENTER, str(machine))
    environment = {"HOME": "/root", "PATH": path, **settings}
    return Reader(Path("/root") / name, environment, machine, enter, INSTALL_TIMEOUT_S)


def test_readme_leads_to_running_pods(machine: Path) -> None:
    (machine / "opt/kubectl").mkdir()
    shutil.copy(clients.ensure(), machine / "opt/kubectl/kubectl")
    follow(ROOT / "README.md", clone(machine, "readme", f"/opt/kubectl:{PATH}"))
    assert (machine / "root/readme/k8sfromscratch/cli/console/assets/index.html").exists(), "the machine has no Node.js"


def test_tutorial_leads_to_a_green_operator_test(machine: Path) -> None:
    follow(ROOT / "docs/tutorials/operator_test.md", clone(machine, "tutorial"))
