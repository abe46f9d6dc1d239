"""Follows the first two pages that a newcomer reads, as root on a new machine."""

import shutil
from pathlib import Path

from k8sfromscratch.provisioning.paths import ROOT
from tests.docs.pages import follow
from tests.newcomers.conftest import Machine
from tests.support.programs import clients


def test_readme_leads_to_running_pods(machine: Machine) -> None:
    assert not Path("/sys/class/net/kfs-br0").exists(), "README's lab needs the name of your lab: run `make lab-down`"
    shutil.copy(clients.ensure(), machine.root / "usr/local/bin/kubectl")
    reader = machine.clone("readme")
    try:
        follow(ROOT / "README.md", reader, "tests/newcomers/test_first_steps.py")
    finally:
        reader.run("make lab-down")
    reader.run("test -e k8sfromscratch/cli/console/assets/index.html")  # although the machine has no Node.js


def test_tutorial_leads_to_a_green_operator_test(machine: Machine) -> None:
    follow(ROOT / "docs/tutorials/operator_test.md", machine.clone("tutorial"))
