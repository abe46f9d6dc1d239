"""Each role documents its interface: a docstring, and `data_defaults` with the settings that it reads."""

import importlib
import inspect
import re
from pathlib import Path

import pytest

from k8sfromscratch import roles
from k8sfromscratch.roles import cluster
from k8sfromscratch.roles.lib.host_data import DEFAULTS

FOLDER = Path(roles.__path__[0])
ROLES = {name: role for name, role in vars(cluster).items() if hasattr(role, "deploy_name")}


@pytest.mark.parametrize("name", ROLES)
def test_a_role_of_the_cluster_is_documented_and_takes_no_arguments(name: str) -> None:
    assert inspect.getdoc(ROLES[name])
    assert not inspect.signature(ROLES[name]).parameters


@pytest.mark.parametrize("package", sorted({".".join(role.__module__.split(".")[:3]) for role in ROLES.values()}))
def test_the_settings_that_a_role_reads_are_in_its_defaults(package: str) -> None:
    module = importlib.import_module(package)
    source = "".join(file.read_text() for file in (FOLDER / package.split(".")[2]).rglob("*.py"))
    read = set(re.findall(r'(?:_setting\("|host\.data\.get\("|host\.data\.|host\.data, ")(\w+)', source))
    declared = {name for role in vars(module).values() for name in getattr(role, "__dict__", {}).get("deploy_data", ())}
    assert sorted((read & DEFAULTS.keys()) - declared - {"node_name", "node_address"}) == []
