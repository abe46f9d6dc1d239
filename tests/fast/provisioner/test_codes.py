"""Error codes are part of messages, so they survive each way on which a text travels."""

import re

import pytest

from k8sfromscratch.provisioning.codes import Code, find_codes
from k8sfromscratch.provisioning.errors import ProvisioningError, StepFailed
from tests.support.checks.error_codes import naming


def test_the_code_ends_the_first_line() -> None:
    error = ProvisioningError("worker-1 is not back\nits log", code=Code.REBOOT_FAILED)
    assert str(error) == "worker-1 is not back [REBOOT_FAILED]\nits log"
    assert error.codes == [Code.REBOOT_FAILED]


def test_an_error_has_the_codes_of_the_errors_and_problems_that_it_quotes() -> None:
    cause = StepFailed("etcd is down", code=Code.NO_QUORUM)
    problem = Code.SWAP_ON.mark("swap is on")
    error = StepFailed(f"stopped\n{cause}\n{problem}\n{problem}", code=Code.ROLLBACK_FAILED)
    assert error.codes == [Code.ROLLBACK_FAILED, Code.NO_QUORUM, Code.SWAP_ON]


def test_other_words_in_brackets_are_no_codes() -> None:
    assert find_codes("[ERROR] NO_QUORUM [Errno 28]") == []


@pytest.mark.parametrize(
    ("parts", "is_found"),
    [
        ((Code.SWAP_ON,), True),
        (("b.c", Code.SWAP_ON, "a"), True),
        ((Code.SWAP_ON, "b.."), False),
        ((Code.LOCKED, "a"), False),
    ],
)
def test_the_helper_of_tests_requires_all_codes_and_facts(parts: tuple[Code | str, ...], is_found: bool) -> None:
    assert bool(re.search(naming(*parts), Code.SWAP_ON.mark("a\nb.c"))) == is_found
