"""Fixtures for the tests of roles."""

from collections.abc import Iterator
from types import SimpleNamespace

import pytest
from pyinfra.context import ctx_host

from tests.roles.shipping import shipping


@pytest.fixture
def in_a_role() -> Iterator[None]:
    """Lets a test call the functions that render units."""
    with shipping(), ctx_host.use(SimpleNamespace(data=SimpleNamespace(os_release="debian 12"))):
        yield
