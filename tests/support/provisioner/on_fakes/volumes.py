"""Helpers that several tests share. Subject: on fakes, volumes."""

from pathlib import Path

import pytest

from k8sfromscratch import tasks
from tests.support.fake_machines.site import Site
from tests.support.provisioner.on_fakes.fixtures import RECIPIENT, install, require_data

ROWS = b"17 rows"


@pytest.fixture
def site(empty: Site) -> Site:
    site = install(empty, ("master-1", "worker-1", "worker-2"))
    site.store.volumes["db"], site["worker-1"].volumes["db"] = "worker-1", ROWS
    return site


def require_rows(site: Site, node: str) -> None:
    require_data(site)
    assert (site.store.volumes, site.store.moves, site[node].volumes) == ({"db": node}, {}, {"db": ROWS})


def back_up(site: Site, name: str = "backup", **arguments: bool) -> Path:
    file = site.directory.with_name(name)
    site.run(lambda: tasks.backup(str(file), RECIPIENT, **arguments))
    return file
