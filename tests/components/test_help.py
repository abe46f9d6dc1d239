"""`--help` of each component: it prints the flags without importing the component."""

import importlib
import re
import subprocess
import sys
from pathlib import Path
from typing import get_type_hints

import pytest

from k8sfromscratch import components
from k8sfromscratch.component_base.clock import Env

COMPONENTS = (
    "apiserver",
    "balancer",
    "controller_manager",
    "dns",
    "etcd",
    "flannel",
    "kubelet",
    "local_volumes",
    "log_collector",
    "proxy",
    "scheduler",
)
PRINT_HELP = """
import runpy, sys
name = sys.argv.pop(1)
try:
    runpy.run_module(name, run_name="__main__", alter_sys=True)
except SystemExit as end:
    print("exit code", end.code)
print("imported", f"{name}.app" in sys.modules)
"""


@pytest.mark.parametrize("component", COMPONENTS)
def test_help_does_not_import_the_component(component: str) -> None:
    module = f"k8sfromscratch.components.{component}"
    done = subprocess.run(
        [sys.executable, "-c", PRINT_HELP, module, "--help"], capture_output=True, text=True, check=True
    )
    assert "Flags:" in done.stdout and done.stderr == ""
    assert done.stdout.endswith("exit code 0\nimported False\n")


def test_each_deferred_import_names_the_program_of_its_component() -> None:
    """mypy cannot check these, because the name of the module is a string."""
    mains = {path.parent.name: path.read_text() for path in Path(components.__file__).parent.glob("*/__main__.py")}
    deferred = {name: found[1] for name, text in mains.items() if (found := re.search(r'defer_import\("(.+)"', text))}
    assert deferred
    for name, module in deferred.items():
        assert module == f"{components.__name__}.{name}.app"
        flags, env, *_ = get_type_hints(importlib.import_module(module).run).values()
        assert (flags.__module__, env) == (f"{components.__name__}.{name}.config", Env)
