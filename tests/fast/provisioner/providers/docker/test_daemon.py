"""Daemons that cannot run machines are reported with the remedy."""

import os
import subprocess
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.provisioning.providers.docker.daemon import find_problem
from tests.support.programs.lab_commands import UP, build_lab_command

SOCKET = "http+docker://localhost"
INFO = {"OSType": "linux", "ServerVersion": "20.10.24+dfsg1", "SecurityOptions": ["name=seccomp,profile=default"]}


def test_a_missing_daemon_is_explained(tmp_path: Path) -> None:
    variables = {
        "DOCKER_HOST": f"unix://{tmp_path}/none",
        "LAB_PROVIDER": "docker",
        "KFS_STATE_DIR": str(tmp_path / "state"),
        "KFS_LAB_DIR": str(tmp_path / "lab"),
    }
    command = build_lab_command(*UP)
    done = subprocess.run(command, env=os.environ | variables, capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert done.stderr.startswith("kfs: Docker does not respond: install and start it"), done.stderr


@pytest.mark.parametrize("url", [SOCKET, "http://127.0.0.1:2375"])
def test_a_local_daemon_is_accepted(url: str) -> None:
    assert find_problem(url, "1.41", INFO) == ""


@pytest.mark.parametrize(
    ("url", "version", "info", "message"),
    [
        ("https://docker:2376", "1.41", {}, "another host"),
        ("http+docker://ssh", "1.41", {}, "another host"),
        (SOCKET, "1.40", {}, "too old"),
        (SOCKET, "1.41", {"OSType": "windows"}, "switch it to Linux containers"),
        (SOCKET, "1.41", {"SecurityOptions": ["name=rootless"]}, "rootless Docker is not supported"),
    ],
)
def test_other_daemons_are_rejected(url: str, version: str, info: dict[str, Any], message: str) -> None:
    assert message in find_problem(url, version, INFO | info)
