"""The tests of `make test` need only Python: no root, and no other programs."""

import pytest


@pytest.fixture(scope="session")
def needs() -> None:
    """Replaces the fixture of the other tiers, so that a test in the wrong folder fails on every machine."""
    pytest.fail("a test that needs root or a program belongs in tests/real", pytrace=False)
