"""Clusters on fake machines. Each shape is installed once, and each test gets a copy with a user's object and pods."""

from collections.abc import Callable, Iterator
from copy import deepcopy
from dataclasses import replace
from functools import cache, partial
from pathlib import Path

import pytest

from k8sfromscratch import tasks
from k8sfromscratch.components.backup import archive
from k8sfromscratch.provisioning.errors import ProvisioningError
from tests.support.fake_machines.caches import use_caches
from tests.support.fake_machines.site import Saved, Site
from tests.support.fake_machines.store import Store

ONE, THREE = ("master-1", "worker-1"), ("master-1", "master-2", "master-3", "worker-1")
OBJECTS = {"configmaps/orders": "17 orders"}
IDENTITY, RECIPIENT = archive.create_identity()
both_shapes = pytest.mark.parametrize("names", [ONE, THREE], ids=["one master", "three masters"])


_INSTALLED: dict[tuple[str, ...], Saved] = {}


@pytest.fixture(autouse=True)
def _caches() -> Iterator[None]:
    with use_caches():
        yield


@pytest.fixture
def empty(tmp_path: Path) -> Site:
    """A control host without a cluster."""
    (tmp_path / "home").mkdir()
    return Site(tmp_path / "home")


@pytest.fixture
def names() -> tuple[str, ...]:
    return ONE


@pytest.fixture
def site(empty: Site, names: tuple[str, ...]) -> Site:
    return install(empty, names)


@pytest.fixture
def three(empty: Site) -> Site:
    return install(empty, THREE)


def install(site: Site, names: tuple[str, ...]) -> Site:
    if names not in _INSTALLED:
        site.list_machines(*names)
        site.apply()
        site.store.objects |= OBJECTS
        for name, node in site.store.nodes.items():
            node.pods = (f"default/web-on-{name}",)
        _INSTALLED[names] = site.save()
    site.load(_INSTALLED[names])
    return site


def require_data(site: Site, *release) -> None:
    site.require_health(*release)
    assert site.store.objects == OBJECTS


def refuse(site: Site, problem: str, command: Callable[..., None] | None = None, **options) -> str:
    """Requires that the command, by default a deployment, fails and changes nothing. Returns its message."""
    site.world.finish_starts()
    site.world.settle()
    before = site.save()
    with pytest.raises(ProvisioningError, match=problem) as raised:
        (command or site.apply)(**options)
    assert site.list_calls() == [] and site.save() == before
    return str(raised.value)


def back_up(site: Site, name: str = "backup", *, final: bool = False, **options) -> Path:
    file = site.directory.with_name(name)
    site.run(lambda: tasks.backup(str(file), RECIPIENT, final), **options)
    return file


def build_restore(site: Site, file: Path, **arguments) -> Callable[..., None]:
    """Returns the command that restores the file."""
    return partial(site.run, lambda: tasks.restore(str(file), write_identity(file.parent), **arguments))


@cache
def write_identity(directory: Path) -> str:
    (directory / "identity").write_text(IDENTITY)
    return str(directory / "identity")


def rotate(site: Site, parts: str = "", **options) -> None:
    """Runs one stage."""
    site.run(lambda: tasks.rotate(parts), **options)


def rotate_completely(site: Site, parts: str = "") -> list[str]:
    """Returns the stages that were stored."""
    stages = []
    rotate(site, parts)
    while rotation := site.deployment.key_store.read().rotation:
        stages.append(rotation.stage)
        assert len(stages) < 8, "the rotation does not end"
        rotate(site)
    return stages


def use_external_etcd(site: Site, **fields) -> None:
    """Names an etcd of the user in the cluster file, which has a copy of the cluster's objects, or these fields."""
    number = site.world.create_id()
    source = deepcopy(next(iter(site.world.stores.values()), Store(0)))
    site.world.stores[number] = replace(source, id=number, members={}, **fields)
    site.world.external[url := f"http://192.0.2.{200 + len(site.world.external)}:2379"] = number
    site.settings["external_etcd"] = {"endpoints": [url]}
