"""The tests of the roles share their keys, their rendered templates, and one deployment of each configuration."""

from collections.abc import Iterator
from copy import deepcopy
from functools import cache
from pathlib import Path

import pytest

from tests.fast.provisioner.roles.configurations import Deploy, configure
from tests.support.deploys.run import run_cluster
from tests.support.deploys.simulated_host import SimulatedHost
from tests.support.fake_machines.caches import use_caches


@pytest.fixture(autouse=True, scope="module")
def _caches() -> Iterator[None]:
    with use_caches():
        yield


@pytest.fixture(scope="session")
def deploy(tmp_path_factory: pytest.TempPathFactory) -> Deploy:
    @cache
    def deploy_once(name: str) -> tuple[Path, list[SimulatedHost]]:
        folder = tmp_path_factory.mktemp(name)
        hosts = configure(name, folder)
        assert run_cluster(hosts).has_changed
        return folder, hosts

    return lambda name: deepcopy(deploy_once(name))
