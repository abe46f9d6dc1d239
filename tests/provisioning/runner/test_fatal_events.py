"""The end of pyinfra's output names the error that ended a deployment."""

import subprocess
import sys

from k8sfromscratch.provisioning.runner.events import build_fatal_event

DESTRUCTOR = """
class Connection:
    def __del__(self):
        None()

connection = Connection()
print("--> pyinfra error: No hosts remaining!", flush=True)
"""


def read_cause(program: str) -> str:
    ended = subprocess.run([sys.executable, "-c", program], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert "TypeError" in ended.stdout
    return build_fatal_event(ended.stdout).cause


def test_an_exception_of_a_destructor_hides_no_error() -> None:
    assert read_cause(DESTRUCTOR) == "No hosts remaining!"
    assert read_cause(DESTRUCTOR + "1 / 0").startswith("ZeroDivisionError")
