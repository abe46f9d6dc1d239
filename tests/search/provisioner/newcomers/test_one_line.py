"""One line installs `kfs`: with uv from a Git URL, and with pipx in the GitHub Action."""

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from k8sfromscratch.provisioning.paths import ROOT
from scripts import install_packages
from tests.support.docs_pages import Reader, blocks_of
from tests.support.programs import clients

ACTION = ".github/actions/cluster"
TEST = "tests/search/provisioner/newcomers/test_one_line.py"
pytestmark = pytest.mark.timeout(1800)


@pytest.fixture
def reader(tmp_path: Path) -> Iterator[Reader]:
    """A user with uv and pipx, in a clone."""
    subprocess.run(["git", "clone", "--quiet", ROOT, tmp_path / "checkout"], check=True)
    subprocess.run([sys.executable, "-m", "venv", tmp_path / "tools"], check=True)
    subprocess.run([tmp_path / "tools/bin/pip", "install", "--quiet", "pipx", "uv"], check=True)
    settings = install_packages.parse_settings(
        subprocess.check_output([*install_packages.PIP, "config", "list"], text=True)
    )
    programs = (tmp_path / "bin", tmp_path / "tools/bin", clients.ensure().parent, os.environ["PATH"])
    folders = {
        "UV_TOOL_DIR": "uv",
        "UV_TOOL_BIN_DIR": "bin",
        "PIPX_HOME": "pipx",
        "PIPX_BIN_DIR": "bin",
        "KFS_STATE_DIR": "state",
    }
    variables = install_packages.build_variables(settings, os.environ) | {"PATH": os.pathsep.join(map(str, programs))}
    variables |= {name: str(tmp_path / folder) for name, folder in folders.items()}
    reader = Reader(tmp_path / "checkout", variables, timeout_s=1200)
    yield reader
    if (tmp_path / "state/clusters/github").exists():
        reader.run("kfs cluster destroy --name github --yes")


def test_uv_installs_from_a_git_url(reader: Reader) -> None:
    blocks = blocks_of((ROOT / "docs/howto/testing/install.md").read_text())
    (command,) = (block.text for block in blocks if block.value == TEST)
    reader.run(f"REPOSITORY=file://{reader.checkout}; cd ..; {command}")
    assert "Wrote cluster.yaml" in reader.run("kfs cluster init --provider docker")
    reader.run("kfs up --name github --detach")


def test_the_action_starts_a_cluster_for_later_steps(reader: Reader, tmp_path: Path) -> None:
    (step,) = yaml.safe_load((reader.checkout / ACTION / "action.yml").read_text())["runs"]["steps"]
    reader.environment |= {"GITHUB_ACTION_PATH": str(reader.checkout / ACTION), "GITHUB_ENV": str(tmp_path / "env")}
    reader.environment |= {"FILE": "", "FLAGS": "--nodes 3"}
    reader.run(f"cd ..\n{step['run']}")
    assert len(reader.run('export "$(cat env)"; kubectl get nodes --output=name').split()) == 3
