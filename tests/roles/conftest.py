"""Fixtures for the tests of roles."""

from collections.abc import Iterator
from types import SimpleNamespace

import pytest
from pyinfra.context import ctx_host

from k8sfromscratch.roles import etcd
from tests.roles.shipping import shipping


@pytest.fixture
def in_a_role() -> Iterator[None]:
    """Lets a test call the functions that render units."""
    with (
        shipping(),
        ctx_host.use(SimpleNamespace(data=SimpleNamespace(os_release="debian 12", machine_architecture="x86_64"))),
    ):
        yield


@pytest.fixture(autouse=True, scope="module")
def without_other_members() -> Iterator[None]:
    """These steps of the role `etcd` involve several machines. The folder `members` tests them."""
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setattr(etcd, "is_moving", lambda: False)
        monkeypatch.setattr(etcd, "join_members", lambda files: None)
        yield
