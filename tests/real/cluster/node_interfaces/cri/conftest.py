"""Separate container runtimes for the tests of this folder."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest

from tests.support.runtimes.private_containerd import PROGRAMS, PrivateContainerd
from tests.support.runtimes.private_docker import PrivateDocker
from tests.support.runtimes.private_native import PrivateNative
from tests.support.runtimes.private_runtimes import make_runtime


@contextmanager
def started(daemon: PrivateContainerd) -> Iterator[PrivateContainerd]:
    try:
        daemon.start()
        yield daemon
    finally:
        daemon.stop()


@pytest.fixture(scope="session")
def containerd(needs: Callable[..., None]) -> Iterator[PrivateContainerd]:
    needs(*PROGRAMS, root=True)
    with started(make_runtime()) as daemon:
        yield daemon


@pytest.fixture(scope="session")
def docker(needs: Callable[..., None]) -> Iterator[PrivateContainerd]:
    needs("dockerd", "docker", *PROGRAMS, root=True)
    with started(PrivateDocker()) as daemon:
        yield daemon


@pytest.fixture(scope="session")
def native(needs: Callable[..., None]) -> Iterator[PrivateContainerd]:
    needs("busybox", root=True)
    with started(PrivateNative()) as daemon:
        yield daemon
