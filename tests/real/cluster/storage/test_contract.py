"""The contract of the storage interface, with upstream's etcd."""

from collections.abc import Callable

import pytest

from tests.fast.cluster.storage.test_contract import *  # noqa: F403

# This test chooses its own backends.
del test_acknowledged_writes_survive_a_restart  # noqa: F821


@pytest.fixture  # type: ignore[no-redef]
def backend(needs: Callable[..., None]) -> str:
    needs("etcd")
    return "upstream etcd"
