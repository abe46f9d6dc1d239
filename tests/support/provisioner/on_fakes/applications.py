"""Helpers that several tests share. Subject: on fakes, applications."""

from collections.abc import Callable
from functools import partial

import pytest

from k8sfromscratch import tasks
from tests.support.fake_machines.site import NEXT_RELEASE, Site
from tests.support.provisioner.on_fakes.fixtures import RECIPIENT, install

Command = Callable[..., None]


@pytest.fixture
def site(empty: Site) -> Site:
    site = install(empty, ("master-1", "worker-1", "worker-2", "worker-3"))
    site.start_applications()
    return site


def prepare_reboot(site: Site) -> Command:
    return partial(site.run, tasks.reboot)


def prepare_upgrade(site: Site) -> Command:
    site.release = NEXT_RELEASE
    return site.apply


def prepare_drain(site: Site) -> Command:
    site.settings["cgroup_driver"] = "systemd"
    return site.apply


def prepare_removal(site: Site) -> Command:
    site.list_machines("master-1", "worker-3")
    return partial(site.apply, prune=True)


def prepare_move(site: Site) -> Command:
    return partial(site.run, partial(tasks.move_volume, "db-0", "worker-3"))


def prepare_backup(site: Site) -> Command:
    def run(**options: object) -> None:
        file = site.directory.with_name("backup")
        file.unlink(missing_ok=True)
        site.run(partial(tasks.backup, str(file), RECIPIENT, volumes=True, stop_pods=True), **options)

    return run


COMMANDS = (prepare_reboot, prepare_upgrade, prepare_drain, prepare_removal, prepare_move, prepare_backup)
