"""The files of `examples/shop` that no test runs are valid. `tests/release/shop` runs the others."""

import argparse
import re
import shlex

from k8sfromscratch.provisioning.commands.subcommands import add_arguments
from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.providers import loader

SHOP = ROOT / "examples" / "shop"


def test_production_has_the_users_of_the_base() -> None:
    spec = loader.parse_file(loader.load_file(SHOP / "production.yaml", {}))
    assert {"ci-plan", "ci-apply"} <= {user.name for user in spec.users}


def test_the_commands_of_the_workflows_exist() -> None:
    parser = argparse.ArgumentParser()
    add_arguments(parser)
    text = "".join(file.read_text() for file in SHOP.glob(".github/workflows/*.yml"))
    commands = re.findall(r"kfs cluster (.*)", text)
    assert len(commands) == 5
    for command in commands:
        assert (SHOP / parser.parse_args(shlex.split(command)).file).exists()
