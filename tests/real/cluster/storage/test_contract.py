"""The contract of the storage interface, with upstream's etcd."""

from collections.abc import Callable

import pytest

from tests.fast.cluster.storage.test_contract import *  # noqa: F403

# These tests choose their own backends.
del test_acknowledged_writes_survive_a_restart, test_acknowledged_writes_survive_sigkill  # noqa: F821


@pytest.fixture  # type: ignore[no-redef]
def backend(needs: Callable[..., None]) -> str:
    needs("etcd")
    return "upstream etcd"
