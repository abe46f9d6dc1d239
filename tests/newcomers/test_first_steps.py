"""Follows the first two pages that a newcomer reads, on a new machine: Debian with only what the pages ask for.

The machine is a root directory of its own. It shares the kernel, the processes and the network with the host, and gets
the host's settings for package downloads.
"""

import os
import re
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from k8sfromscratch.provisioning import kubectl
from tests.docs.pages import Reader, follow

ROOT = Path(__file__).resolve().parents[2]
DEBIAN = "bookworm"
PACKAGES = "python3,make"
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
DOWNLOAD_SETTINGS = re.compile(r"PIP_\w+|\w+_proxy|SSL_CERT_FILE", re.IGNORECASE)
DOWNLOAD_FILES = ("/etc/resolv.conf", "/etc/hosts", "/etc/pip.conf", "/etc/ssl/certs/ca-certificates.crt")
INSTALL_TIMEOUT_S = 1500

ENTER = """
mount --rbind /dev "$0/dev"
mount --rbind /proc "$0/proc"
exec chroot "$0" "$@"
"""
"""Runs a program in a root directory. The mounts disappear when it ends."""


@pytest.fixture(scope="module")
def machine(tmp_path_factory: pytest.TempPathFactory, needs: Callable[..., None]) -> Path:
    """Returns the root directory of the machine."""
    needs("mmdebstrap", "unshare", root=True)
    root = tmp_path_factory.mktemp("newcomers") / "machine"
    options = ("--quiet", "--variant=minbase", "--mode=root", '--aptopt=APT::Install-Recommends "false"')
    subprocess.run(["mmdebstrap", *options, f"--include={PACKAGES}", DEBIAN, root], check=True)
    for file in filter(os.path.exists, DOWNLOAD_FILES):
        copy = root / file.lstrip("/")
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.unlink(missing_ok=True)
        shutil.copy(file, copy)
    return root


def copy_settings_file(value: str, machine: Path) -> str:
    """Returns the path of a copy on the machine, if a setting is the path of a file. Otherwise, returns the value.

    The copy has a directory of its own, because Debian's package ca-certificates writes its bundle again when it is
    installed.
    """
    if not Path(value).is_file():
        return value
    copy = Path("/opt/downloads") / Path(value).name
    target = machine / copy.relative_to("/")
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(value, target)
    return str(copy)


def clone(machine: Path, name: str, path: str = PATH) -> Reader:
    """Clones the repository into a directory of this name, and returns a reader that starts there."""
    subprocess.run(["git", "clone", "--quiet", "--no-tags", ROOT, machine / "root" / name], check=True)
    settings = {
        name: copy_settings_file(value, machine)
        for name, value in os.environ.items()
        if DOWNLOAD_SETTINGS.fullmatch(name)
    }
    enter = ("unshare", "--mount", "--propagation=private", "sh", "-ec", ENTER, str(machine))
    environment = {"HOME": "/root", "PATH": path, **settings}
    return Reader(Path("/root") / name, environment, machine, enter, INSTALL_TIMEOUT_S)


def test_readme_leads_to_running_pods(machine: Path) -> None:
    (machine / "opt/kubectl").mkdir()
    shutil.copy(kubectl.ensure(), machine / "opt/kubectl/kubectl")
    follow(ROOT / "README.md", clone(machine, "readme", f"/opt/kubectl:{PATH}"))


def test_tutorial_leads_to_a_green_operator_test(machine: Path) -> None:
    follow(ROOT / "docs/tutorials/operator_test.md", clone(machine, "tutorial"))
