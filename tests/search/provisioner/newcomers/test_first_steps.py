"""Follows the first two pages that a newcomer reads, as root on a new machine."""

from k8sfromscratch.provisioning.paths import ROOT
from tests.real.docs.pages import follow
from tests.search.provisioner.newcomers.conftest import Machine


def test_readme_leads_to_running_pods(machine: Machine) -> None:
    with machine.clone_for_lab() as reader:
        reader.typed = "\n"  # for pyinfra's question
        follow(ROOT / "README.md", reader, "tests/search/provisioner/newcomers/test_first_steps.py")
    reader.run("make console")  # although the machine has no Node.js


def test_tutorial_leads_to_a_green_operator_test(machine: Machine) -> None:
    follow(ROOT / "docs/tutorials/operator_test.md", machine.clone("tutorial"))
