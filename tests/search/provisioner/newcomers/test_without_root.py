"""Runs README's command for the tests as an ordinary user on a new machine."""

import subprocess

from k8sfromscratch.provisioning.paths import ROOT
from tests.support.docs_pages import blocks_of
from tests.support.provisioner.newcomers.fixtures import Machine

USER_ID = 1000
PREPARE = f"useradd --uid {USER_ID} user && apt-get -qq update && apt-get -qq install --yes python3-venv"


def test_the_tests_pass(machine: Machine) -> None:
    subprocess.run([*machine.enter, "sh", "-c", PREPARE], check=True)
    blocks = blocks_of((ROOT / "README.md").read_text())
    (command,) = (
        block.text for block in blocks if block.value == "tests/search/provisioner/newcomers/test_without_root.py"
    )
    assert " passed" in machine.clone("user", USER_ID).run(command)
