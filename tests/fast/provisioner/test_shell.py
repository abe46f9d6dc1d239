"""Input and errors of the programs that the lab runs."""

import sys

import pytest

from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.shell import run


def test_the_error_of_a_long_output_contains_its_beginning_and_its_end() -> None:
    with pytest.raises(CommandFailed, match=r"(?s)ended with 3: cause\n.*\nsummary$") as caught:
        run(["sh", "-c", "(echo cause; seq 10000; echo summary) >&2; exit 3"])
    assert len(str(caught.value)) < 5000


@pytest.mark.parametrize("setup", ["", "from gevent import monkey; monkey.patch_all()"], ids=["kfs", "pyinfra"])
def test_a_program_does_not_consume_the_input_of_the_user(setup: str) -> None:
    """`kfs image load -` runs ssh before it reads the archive."""
    script = f"{setup}\nfrom k8sfromscratch.provisioning.shell import run\nprint([run(['cat']), input()])"
    assert run([sys.executable, "-c", script], stdin="archive") == "['', 'archive']\n"


def test_a_known_cause_replaces_the_other_output() -> None:
    with pytest.raises(CommandFailed, match=r"ended with 1: No space left on device\nWhat to do: free some space"):
        run(["sh", "-c", "cat >&2; exit 1"], stdin="Traceback\nNo space left on device\nmore\n")
