"""The masters know the cluster's machines, its version and a due rotation, so each administrator sees the same."""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from k8sfromscratch import __version__, tasks
from k8sfromscratch.provisioning.codes import Code
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.site import NEXT_RELEASE, RELEASE, Site
from tests.support.provisioner.on_fakes.fixtures import (
    ONE,
    back_up,
    build_restore,
    refuse,
    require_data,
    rotate_completely,
)


@contextmanager
def second_administrator(site: Site) -> Iterator[None]:
    first = site.directory
    site.directory = first.with_name("second")
    site.directory.mkdir(exist_ok=True)
    site.pki_directory = site.directory / "pki"
    site.run(tasks.take_over)
    yield
    site.directory, site.pki_directory = first, first / "pki"


@pytest.mark.parametrize("without", [(), ONE], ids=["all", "only the new one"])
def test_a_worker_of_another_administrator_is_pruned(site: Site, without: tuple[str, ...]) -> None:
    with second_administrator(site):
        site.list_machines(*ONE, "worker-2")
        site.apply(without=without)
    site.list_machines(*ONE)
    site.apply(allow_outdated=True)
    assert site.deployment.report.removals == ["machine worker-2"]
    site.apply(prune=True)
    require_data(site)
    assert site["worker-2"].code is None


def test_a_worker_that_another_administrator_has_removed_is_forgotten(site: Site) -> None:
    with second_administrator(site):
        site.list_machines("master-1")
        site.apply(prune=True)
    site.apply()
    assert site.deployment.report.removals == []


def test_a_rotation_is_due_until_all_parts_are_replaced(three: Site) -> None:
    with second_administrator(three):
        three.list_machines(*ONE)
        three.apply(prune=True)
    three.apply()
    assert "keys that are still in use (certificates, authorities, service-account, encryption)" in three.notes
    rotate_completely(three, "authorities,encryption")
    three.run(tasks.check)
    assert "still in use (service-account)" in three.notes
    rotate_completely(three, "service-account")
    three.run(tasks.check)
    assert three.notes == ""


def test_no_worker_is_upgraded_before_a_master(site: Site) -> None:
    site.release = NEXT_RELEASE
    refuse(site, naming(Code.VERSION_UNSUPPORTED, "worker-1", "master-1", "--limit"), without=["master-1"])
    site.apply(without=["worker-1"])
    site.apply(without=["master-1"])


def test_an_older_release_needs_the_users_consent(site: Site) -> None:
    file, site.release = back_up(site), NEXT_RELEASE
    site.apply()
    site.release = RELEASE
    for options in ({}, {"is_dry": True}, {"without": ["master-1"]}):
        refuse(site, naming(Code.DOWNGRADE, "--allow-downgrade"), **options)
    refuse(site, naming(Code.DOWNGRADE, "--allow-downgrade"), build_restore(site, file))
    upgraded = site.save()
    site.run(tasks.rollback)
    require_data(site)
    site.load(upgraded)
    site.apply(allow_downgrade=True, without=["master-1"])
    site.apply(allow_downgrade=True)
    require_data(site)


def test_the_file_pins_the_version(site: Site) -> None:
    site.settings["kfs_version"] = NEXT_RELEASE.version
    refuse(site, naming(Code.VERSION_PINNED, NEXT_RELEASE.version, __version__))
    site.settings["kfs_version"] = __version__
    site.apply()
