"""Clusters with the user's own etcd, and the moves of their data to it and back."""

import pytest

from k8sfromscratch.core.lifecycle.rollout import APISERVER, ETCD
from k8sfromscratch.provisioning.errors import StepFailed
from tests.provisioning.procedures.on_fakes.conftest import (
    ONE,
    back_up,
    both_shapes,
    build_restore,
    refuse,
    require_data,
    use_external_etcd,
)
from tests.support.fake_machines.site import Site


def test_a_new_cluster_uses_only_an_empty_store(empty: Site) -> None:
    empty.list_machines(*ONE)
    use_external_etcd(empty, authority="the CA of another cluster")
    with pytest.raises(StepFailed, match="the data of a cluster with another CA"):
        empty.apply()
    assert APISERVER not in empty["master-1"].config
    use_external_etcd(empty, authority="")
    empty.apply()
    empty.require_health()
    assert ETCD not in empty["master-1"].config
    empty.apply()
    assert empty.list_calls() == ["master-1 apply_objects"]


@both_shapes
def test_the_data_move_to_an_external_etcd_and_back(site: Site) -> None:
    file, data = back_up(site, final=True), site["master-1"].data
    use_external_etcd(site)
    site.apply()
    assert site["master-1"].data_aside == (data,) and ETCD not in site["master-1"].config and not site.store.members
    require_data(site)
    del site.settings["external_etcd"]
    refuse(site, "the cluster's data are in an external etcd, and ours would be empty")
    build_restore(site, file)()
    site.apply()
    require_data(site)


@pytest.mark.parametrize(
    ("is_final", "fields", "problem"),
    [
        (False, {}, "the apiservers still write to the previous etcd"),
        (True, {"objects": {}, "nodes": {}}, "it is empty, but the cluster exists"),
        (True, {"objects": {"configmaps/orders": "16 orders"}}, "its content differs"),
        (True, {"authority": "another"}, "the data of a cluster with another CA"),
    ],
)
def test_a_move_that_would_lose_data_is_refused(site: Site, is_final: bool, fields: dict, problem: str) -> None:
    back_up(site, final=is_final)
    use_external_etcd(site, **fields)
    refuse(site, problem)


def test_a_store_that_does_not_respond_is_refused(site: Site) -> None:
    use_external_etcd(site)
    site.world.external.clear()
    refuse(site, "cannot be used: master-1: no member of etcd responds")


def test_the_masters_own_members_are_no_external_etcd(site: Site) -> None:
    use_external_etcd(site)
    site.world.external = dict.fromkeys(site.world.external, site["master-1"].data.cluster_id)
    refuse(site, "these are the masters' own members")


def test_a_move_needs_all_masters(three: Site) -> None:
    back_up(three, final=True)
    use_external_etcd(three)
    refuse(three, "a move needs all masters, but master-3 is not reached", without=["master-3"])


def test_an_emptied_store_is_refused(empty: Site) -> None:
    empty.list_machines(*ONE)
    use_external_etcd(empty)
    empty.apply()
    for name in ONE:
        empty[name].running.clear()
    next(iter(empty.world.stores.values())).nodes.clear()
    refuse(empty, "it is empty, but the cluster exists")
