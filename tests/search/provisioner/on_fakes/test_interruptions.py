"""Each command that changes something is killed after each change, and fails at each call. Running it again must lead to
a healthy cluster with its data and keys.

Each command runs on the shape in which it has its most dangerous steps. KFS_INTERRUPTIONS=all adds the other shape.
"""

import os
from collections.abc import Callable
from functools import partial

import pytest

from k8sfromscratch import tasks
from k8sfromscratch.provisioning.cluster.key_directory import read_key_set
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from tests.support.fake_machines.interruptions import interrupt
from tests.support.fake_machines.site import NEXT_RELEASE, RELEASE, Site
from tests.support.provisioner.on_fakes.fixtures import (
    ONE,
    THREE,
    back_up,
    build_restore,
    require_data,
    rotate,
    use_external_etcd,
)
from tests.support.provisioner.on_fakes.members import move, rename, replace_worker

TWO = ("master-1", "master-2", "worker-1")


def shapes(usual: tuple[str, ...], *others: tuple[str, ...]) -> pytest.MarkDecorator:
    chosen = [usual, *(others if os.environ.get("KFS_INTERRUPTIONS") == "all" else ())]
    return pytest.mark.parametrize("names", chosen, ids=lambda names: f"{len(names)} machines")


def require_recovery(site: Site, command: Callable[..., None], recover: Callable[[], None] | None = None) -> None:
    """By default, `recover` runs the command again and checks the cluster."""
    keys = read_key_set(site.pki_directory)
    for cause in interrupt(site, command):
        try:
            if recover:
                recover()
            else:
                command()
                require_data(site)
            assert keys is None or keys.files["ca.key"] in read_key_set(site.pki_directory).files.values()
        except Exception as error:
            error.add_note(f"The first run has {cause}")
            raise


@shapes(ONE, THREE)
def test_a_first_deployment(empty: Site, names: tuple[str, ...]) -> None:
    def recover() -> None:
        empty.apply()
        empty.require_health()
        assert len(empty.world.stores) == 1

    empty.list_machines(*names)
    require_recovery(empty, empty.apply, recover)


@shapes(THREE, ONE)
def test_an_upgrade(site: Site) -> None:
    site.release = NEXT_RELEASE
    require_recovery(site, site.apply)


@shapes(ONE, THREE)
def test_a_change_with_drains(site: Site) -> None:
    site.settings["cgroup_driver"] = "systemd"
    require_recovery(site, site.apply)


@shapes(THREE, ONE)
def test_a_rollback(site: Site) -> None:
    def recover() -> None:
        try:
            site.run(tasks.rollback)
        except StepFailed as error:
            assert error.codes == [Code.NO_EARLIER_VERSION]
        require_data(site, RELEASE)

    site.release = NEXT_RELEASE
    site.apply()
    require_recovery(site, partial(site.run, tasks.rollback), recover)


@shapes(("master-1",), ONE, TWO)
def test_a_new_master(site: Site, names: tuple[str, ...]) -> None:
    site.list_machines(*names, "master-3")
    require_recovery(site, site.apply)


@shapes(TWO[:2], THREE)
def test_a_leader_that_leaves(site: Site, names: tuple[str, ...]) -> None:
    site.list_machines(*names[1:])
    require_recovery(site, partial(site.apply, prune=True))


@shapes(TWO[:2], THREE)
def test_a_master_that_becomes_a_worker(site: Site) -> None:
    site.change("master-2", is_master=False)
    require_recovery(site, partial(site.apply, prune=True))


@shapes(THREE[:3], THREE)
def test_a_master_with_an_empty_disk(site: Site) -> None:
    site.reinstall("master-1")
    require_recovery(site, site.apply)


@shapes(("master-1",), ONE, THREE)
def test_a_master_with_another_address(site: Site) -> None:
    move(site, "master-1", "192.0.2.50")
    require_recovery(site, site.apply)


@shapes(ONE, THREE)
@pytest.mark.parametrize("change", [rename, replace_worker])
def test_a_replaced_node(site: Site, change: Callable[[Site], None]) -> None:
    change(site)
    require_recovery(site, partial(site.apply, prune=True))


@shapes(TWO[:2], ONE, THREE)
def test_a_restore(site: Site) -> None:
    def recover() -> None:
        restore()
        site.apply()
        require_data(site)

    restore = build_restore(site, back_up(site))
    site.store.objects = {}
    require_recovery(site, restore, recover)


@shapes(("master-1",))
def test_etcd_gets_another_flag_while_a_restored_cluster_starts(site: Site) -> None:
    build_restore(site, back_up(site))()
    for _ in interrupt(site, site.apply):
        site.flags = {"etcd.service": ("--snapshot-count=2000",)}
        site.apply()
        require_data(site)
        site.flags = {}


@shapes(("master-1",), THREE)
@pytest.mark.parametrize("stages_done", range(4))
def test_a_stage_of_a_rotation(site: Site, stages_done: int) -> None:
    for _ in range(stages_done):
        rotate(site)
    require_recovery(site, partial(rotate, site))


@shapes(THREE, ONE)
def test_a_final_backup(site: Site) -> None:
    def run(**options) -> None:
        site.directory.with_name("backup").unlink(missing_ok=True)
        back_up(site, final=True, **options)

    def recover() -> None:
        run()
        site.apply()
        require_data(site)

    require_recovery(site, run, recover)


@shapes(TWO[:2], ONE, THREE)
def test_a_move_to_an_external_etcd(site: Site) -> None:
    back_up(site, final=True)
    use_external_etcd(site)
    require_recovery(site, site.apply)


@shapes(THREE, ONE)
def test_a_reset(site: Site, names: tuple[str, ...]) -> None:
    def recover() -> None:
        site.run(tasks.reset)
        assert not any(site[name].code or site[name].files for name in names)

    require_recovery(site, partial(site.run, tasks.reset), recover)
