"""The locks agree with pyproject.toml and with each other. `make lock` writes them."""

import re
import tomllib
from itertools import chain
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from k8sfromscratch.provisioning.artifacts.wheelhouse import LOCK
from k8sfromscratch.provisioning.paths import ROOT

DEVELOPMENT = ROOT / "development.lock"
FILE = tomllib.loads((ROOT / "pyproject.toml").read_text())
EXTRAS = FILE["project"]["optional-dependencies"]
OF_NODES = [*FILE["project"]["dependencies"], *EXTRAS["node"], *EXTRAS["docker"]]
OF_DEVELOPERS = [*OF_NODES, *EXTRAS["provisioner"], *chain(*FILE["dependency-groups"].values())]


def read_pins(lock: Path) -> set[tuple[str, str]]:
    return set(re.findall(r"^([\w-]+)==(\S+).*\n +--hash=sha256:", lock.read_text(), re.MULTILINE))


@pytest.mark.parametrize(("lock", "required"), [(LOCK, OF_NODES), (DEVELOPMENT, OF_DEVELOPERS)], ids=["nodes", "all"])
def test_each_requirement_is_pinned_without_a_url(lock: Path, required: list[str]) -> None:
    pins = read_pins(lock)
    for requirement in map(Requirement, required):
        versions = [version for name, version in pins if name == canonicalize_name(requirement.name)]
        assert versions and all(map(requirement.specifier.contains, versions)), f"{requirement}: run `make lock`"
    assert "://" not in lock.read_text()


def test_the_nodes_get_the_releases_with_which_the_tests_run() -> None:
    assert read_pins(LOCK) < read_pins(DEVELOPMENT)
