"""Each module can be imported, also those that only run with root or that a program imports late."""

import importlib
import pkgutil

import pytest

PACKAGES = ("components", "embedded", "linux", "native_runtime", "node_interfaces", "tools")


@pytest.mark.parametrize("name", PACKAGES)
def test_each_module_can_be_imported(name: str) -> None:
    package = importlib.import_module(f"k8sfromscratch.{name}")
    modules = [module.name for module in pkgutil.walk_packages(package.__path__, f"{package.__name__}.")]
    assert modules
    for module in modules:
        if not module.endswith(".__main__"):
            importlib.import_module(module)
