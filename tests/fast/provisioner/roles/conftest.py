"""The tests of the roles share their keys and their rendered templates."""

from collections.abc import Iterator

import pytest

from tests.support.fake_machines.caches import use_caches


@pytest.fixture(autouse=True, scope="module")
def _caches() -> Iterator[None]:
    with use_caches():
        yield
