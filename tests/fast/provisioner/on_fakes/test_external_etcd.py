"""Clusters with the user's own etcd, and the moves of their data to it and back."""

import json

import pytest

from k8sfromscratch.core.lifecycle.keys import EXPOSED
from k8sfromscratch.provisioning.cluster.key_directory import read_key_set
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.rollout import APISERVER, ETCD
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.site import Site
from tests.support.provisioner.on_fakes.fixtures import (
    ONE,
    THREE,
    back_up,
    both_shapes,
    build_restore,
    refuse,
    require_data,
    rotate,
    use_external_etcd,
)


def test_a_new_cluster_uses_only_an_empty_store(empty: Site) -> None:
    empty.list_machines(*ONE)
    use_external_etcd(empty, authority="the CA of another cluster")
    with pytest.raises(StepFailed, match=naming(Code.OTHER_CLUSTER)):
        empty.apply()
    assert APISERVER not in empty["master-1"].units
    use_external_etcd(empty, authority="")
    empty.apply()
    empty.require_health()
    assert ETCD not in empty["master-1"].units
    empty.apply()
    assert empty.list_calls() == ["master-1 apply_objects"]


@both_shapes
def test_the_data_move_to_an_external_etcd_and_back(site: Site) -> None:
    file, data = back_up(site, final=True), site["master-1"].data
    use_external_etcd(site)
    site.apply()
    assert site["master-1"].data_aside == (data,) and ETCD not in site["master-1"].units and not site.store.members
    require_data(site)
    del site.settings["external_etcd"]
    refuse(site, naming(Code.DATA_AT_RISK, "`external_etcd`"))
    build_restore(site, file)()
    site.apply()
    require_data(site)


@pytest.mark.parametrize(
    ("is_final", "fields", "problem"),
    [
        (False, {}, naming(Code.EXTERNAL_ETCD_OUTDATED, "stop them")),
        (True, {"objects": {}, "nodes": {}}, naming(Code.DATA_AT_RISK)),
        (
            True,
            {"objects": {"configmaps/orders": "16 orders"}},
            naming(Code.EXTERNAL_ETCD_OUTDATED, "restore the snapshot"),
        ),
        (True, {"authority": "another"}, naming(Code.OTHER_CLUSTER)),
    ],
)
def test_a_move_that_would_lose_data_is_refused(site: Site, is_final: bool, fields: dict, problem: str) -> None:
    back_up(site, final=is_final)
    use_external_etcd(site, **fields)
    refuse(site, problem)


def test_a_store_that_does_not_respond_is_refused(site: Site) -> None:
    use_external_etcd(site)
    site.world.external.clear()
    refuse(site, naming(Code.EXTERNAL_ETCD_UNUSABLE, "master-1"))


def test_the_masters_own_members_are_no_external_etcd(site: Site) -> None:
    use_external_etcd(site)
    site.world.external = dict.fromkeys(site.world.external, site["master-1"].data.cluster_id)
    refuse(site, naming(Code.EXTERNAL_ETCD_UNUSABLE, "remove the setting"))


def test_a_move_needs_all_masters(three: Site) -> None:
    back_up(three, final=True)
    use_external_etcd(three)
    refuse(three, naming(Code.MACHINES_MISSING, "master-3"), without=["master-3"])


def test_a_plan_checks_the_store_and_names_the_members_end(site: Site) -> None:
    use_external_etcd(site)
    refuse(site, naming(Code.EXTERNAL_ETCD_OUTDATED, "stop them"), is_dry=True)
    back_up(site, final=True)
    site.apply(is_dry=True)
    assert ("delete", ETCD) in [(each.action, each.subject) for each in site.deployment.report.changes["master-1"]]


def install_external(site: Site, names: tuple[str, ...]) -> None:
    site.list_machines(*names)
    use_external_etcd(site)
    site.apply()


@pytest.mark.parametrize("sign", ["pods", "kubeconfig", "members"])
def test_each_sign_of_a_cluster_refuses_an_empty_store(empty: Site, sign: str) -> None:
    empty.list_machines(*ONE)
    if sign != "members":
        use_external_etcd(empty)
    empty.apply()
    for name in ONE:
        empty[name].running.clear()
        empty[name].has_joined = sign == "pods"
    if sign != "kubeconfig":
        (empty.directory / "admin.kubeconfig").unlink()
    empty.world.external.clear()  # the previous store is lost
    use_external_etcd(empty, nodes={})
    refuse(empty, naming(Code.DATA_AT_RISK))


def test_other_endpoints_of_the_same_store_need_neither_all_masters_nor_a_stop(empty: Site) -> None:
    install_external(empty, THREE)
    empty.world.external["http://192.0.2.250:2379"] = empty.store.id
    empty.settings["external_etcd"] = {"endpoints": ["http://192.0.2.250:2379"]}
    empty.apply(without=["master-3"])
    assert empty.list_calls("remove_services", "switch") == ["master-1 switch", "master-2 switch"]


def test_a_master_joins_while_another_one_is_excluded(empty: Site) -> None:
    install_external(empty, ("master-1", "master-2"))
    empty["master-1"].disable(APISERVER)
    empty.list_machines("master-1", "master-2", "master-3")
    empty.apply(without=["master-2"])
    assert empty.list_calls("remove_services") == [] and APISERVER in empty["master-3"].running


def test_no_apiserver_returns_to_the_previous_store_after_a_move(empty: Site) -> None:
    install_external(empty, ONE)
    back_up(empty, final=True)
    use_external_etcd(empty)
    with pytest.raises(StepFailed, match="role control_plane has failed"):
        empty.apply(failing=("master-1 role control_plane",))
    assert APISERVER not in empty["master-1"].units
    empty.apply()
    assert empty.store.id == max(empty.world.stores)


@pytest.mark.parametrize("way", ["is dead", "is reset", "becomes a worker", "is known as a worker"])
def test_a_master_without_a_member_exposes_the_keys_when_it_leaves(empty: Site, way: str) -> None:
    install_external(empty, ("master-1", "master-2"))
    rotate(empty, "encryption")
    if way == "is known as a worker":  # another control host has made it a master
        known = empty.directory / "pki.machines.json"
        known.write_text(json.dumps([each | {"was_master": False} for each in json.loads(known.read_text())]))
    empty["master-2"].is_on = way != "is dead"
    empty.change("master-2", is_master=False) if way == "becomes a worker" else empty.list_machines("master-1")
    empty.apply(prune=True)
    assert EXPOSED in read_key_set(empty.pki_directory).files and "its disk had all keys" in empty.notes
