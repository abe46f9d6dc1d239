"""Commands are killed after each step of their procedures. Running them again leads to a healthy cluster with its data.

`make soak` does this for all commands and shapes, and also lets each call fail.
"""

from functools import partial

import pytest

from tests.support.fake_machines.interruptions import kill
from tests.support.fake_machines.site import Site
from tests.support.provisioner.on_fakes.fixtures import back_up, build_restore, require_data, use_external_etcd
from tests.support.provisioner.on_fakes.members import move

alone = pytest.mark.parametrize("names", [("master-1",)])


def require_recovery(site: Site) -> None:
    apply = partial(site.apply, prune=True)
    for _ in kill(site, apply):
        apply()
        require_data(site)


@alone
def test_a_master_with_another_address(site: Site) -> None:
    move(site, "master-1", "192.0.2.50")
    require_recovery(site)


@pytest.mark.parametrize("names", [("master-1", "master-2")])
def test_a_leader_that_leaves(site: Site) -> None:
    site.list_machines("master-2")
    require_recovery(site)


@alone
def test_a_move_to_an_external_etcd(site: Site) -> None:
    back_up(site, final=True)
    use_external_etcd(site)
    require_recovery(site)


@alone
def test_a_restore(site: Site) -> None:
    restore = build_restore(site, back_up(site))
    site.store.objects = {}
    for _ in kill(site, restore):
        restore()
        site.apply()
        require_data(site)
