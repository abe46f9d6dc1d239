"""Errors of the programs that the lab runs."""

import pytest

from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.shell import run


def test_the_error_of_a_long_output_contains_its_beginning_and_its_end() -> None:
    with pytest.raises(CommandFailed, match=r"(?s)ended with 3: cause\n.*\nsummary$") as caught:
        run(["sh", "-c", "(echo cause; seq 10000; echo summary) >&2; exit 3"])
    assert len(str(caught.value)) < 5000
