"""`--help` of each component: it prints the flags without importing the component."""

import subprocess
import sys

import pytest

from tests.support.cluster.component_names import COMPONENTS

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
