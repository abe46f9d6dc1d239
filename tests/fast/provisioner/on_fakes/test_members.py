"""Machines that join, leave, move, get another role or name, or are replaced, also if they are dead."""

import json

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.hashes import SHA256

from k8sfromscratch.core.lifecycle.keys import REVOCATIONS, format_key_set
from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.cluster.key_directory import record_changes
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.rollout import APISERVER, ETCD
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.host import Host
from tests.support.fake_machines.site import Site
from tests.support.fake_machines.world import BALANCER
from tests.support.provisioner.on_fakes.fixtures import ONE, THREE, both_shapes, refuse, require_data
from tests.support.provisioner.on_fakes.members import MEMBER_STEPS, move, rename, replace_worker

LEAVING_STEPS = ("drain", "stop_services", "elect_member", "remove_member", "revoke_node", "delete_node", "reset")


def read_revocations(site: Site) -> dict[str, str]:
    return json.loads((site.pki_directory / REVOCATIONS).read_text())


def list_known(site: Site) -> list[str]:
    return [each["name"] for each in json.loads((site.directory / "pki.machines.json").read_text())]


# Masters


def test_masters_join_one_at_a_time_as_learners(site: Site) -> None:
    site.list_machines(*THREE)
    site.apply()
    steps = ("master-1 add_member", "{} start_member", "{} wait_for_member", "master-1 promote_member")
    assert site.list_calls(*MEMBER_STEPS) == [step.format(name) for name in THREE[1:3] for step in steps]
    assert BALANCER in site["worker-1"].running
    require_data(site)


def test_a_member_that_does_not_start_never_votes(site: Site) -> None:
    site.list_machines(*ONE, "master-2")
    site["master-2"].crashes[ETCD] = ""
    with pytest.raises(StepFailed, match="the new member of etcd has ended"):
        site.apply()
    assert len(site.store.voters) == 1 and "master-2" in list_known(site)
    site["master-2"].crashes.clear()
    site.apply()
    require_data(site)


def test_a_member_that_ends_again_and_again_stops_the_run(site: Site) -> None:
    site.list_machines(*ONE, "master-2")
    with pytest.raises(StepFailed, match=naming(Code.MEMBER_CHANGE_FAILED, "master-2")):
        site.apply(after={"master-2 wait_for_member": lambda: site["master-2"].stop(ETCD)})
    assert len(site.store.voters) == 1


def test_nothing_leaves_without_a_confirmation(three: Site) -> None:
    three.list_machines("master-1", "master-2")
    for options in ({}, {"prune": True, "without": ["master-2"]}):
        three.apply(**options)
        assert three.list_calls(*LEAVING_STEPS) == [] and len(three.store.members) == 3
        assert three.deployment.report.removals == ["machine master-3", "machine worker-1"]


def test_the_leader_leaves_after_its_pods_and_its_leadership(three: Site) -> None:
    three.list_machines(*THREE[1:])
    three.apply(prune=True)
    assert three.list_calls(*LEAVING_STEPS) == [
        *("master-2 drain", "master-1 stop_services", "master-3 elect_member"),
        *("master-2 remove_member", "master-2 revoke_node", "master-2 delete_node", "master-1 reset"),
    ]
    assert three["master-1"] == Host("master-1", ("192.0.2.11",)) and "kfs cluster rotate" in three.notes
    require_data(three)


def test_three_masters_become_one(three: Site) -> None:
    three.list_machines(*ONE)
    three.apply(prune=True)
    assert BALANCER not in three["worker-1"].units and sorted(list_known(three)) == [*ONE]
    require_data(three)


def test_a_master_becomes_a_worker_and_a_master_again(three: Site) -> None:
    three.change("master-3", is_master=False)
    three.apply(prune=True)
    assert three["master-3"].data is None and "kfs cluster rotate" in three.notes
    require_data(three)
    three.change("master-3", is_master=True)
    three.apply()
    require_data(three)


def test_a_master_with_an_empty_disk_gets_a_new_member(three: Site) -> None:
    earlier = three["master-2"].data.member_id
    three.reinstall("master-2")
    three.apply()
    assert earlier not in three.store.members and "kfs cluster rotate" in three.notes
    require_data(three)


def test_a_new_master_replaces_a_dead_one(three: Site) -> None:
    three["master-1"].is_on = False
    three.list_machines("master-2", "master-3", "master-4", "worker-1")
    refuse(three, naming(Code.MEMBER_CHANGE_WAITS, "master-4", "master-1"))
    three.apply(prune=True)
    assert "master-1 (192.0.2.11) is no longer in the cluster, but was not cleaned" in three.notes
    assert read_revocations(three).keys() == three.store.revoked.keys() == {"master-1"}
    require_data(three)


def test_a_removed_master_returns_with_its_old_data(three: Site) -> None:
    three["master-3"].is_on, earlier = False, three["master-3"].data
    three.list_machines("master-1", "master-2", "worker-1")
    three.apply(prune=True)
    three["master-3"].is_on = True
    three.list_machines(*THREE)
    three.apply()
    assert three["master-3"].data_aside == (earlier,) and "had the data of a removed member" in three.notes
    require_data(three)


def test_no_master_leaves_if_that_ends_the_quorum(three: Site) -> None:
    three["master-2"].crashes[ETCD] = ""
    three.list_machines("master-1", "master-2", "worker-1")
    refuse(three, naming(Code.QUORUM_AT_RISK, "master-3", "repair master-2"), prune=True)


def test_no_master_leaves_if_another_one_fails_during_the_run(three: Site) -> None:
    three.list_machines("master-1", "master-2", "worker-1")
    with pytest.raises(StepFailed, match=naming(Code.QUORUM_AT_RISK, "master-3")):
        three.apply(prune=True, after={"worker-1 commit": lambda: three["master-2"].stop(ETCD)})
    assert three.list_calls(*LEAVING_STEPS) == []


def test_no_machine_leaves_if_the_quorum_ends_during_the_run(three: Site) -> None:
    three.list_machines(*THREE[:3])
    with pytest.raises(StepFailed, match=naming(Code.NO_QUORUM)):
        three.apply(prune=True, after={"master-3 commit": lambda: [three[name].stop(ETCD) for name in THREE[:2]]})
    assert three.list_calls(*LEAVING_STEPS) == []


def test_no_master_joins_without_a_quorum(three: Site) -> None:
    three["master-2"].is_on = False
    three.reinstall("master-3")
    refuse(three, naming(Code.NO_QUORUM, "master-3"), without=["master-2"])


def test_masters_join_after_the_deployment_has_started_etcd(site: Site) -> None:
    site["master-1"].stop(ETCD)
    site.list_machines(*THREE)
    site.apply()
    require_data(site)


def test_the_preflight_waits_for_a_member_that_is_starting(three: Site) -> None:
    three.list_machines(*THREE, "master-4")
    three.apply(after={"master-1 lock": lambda: three["master-3"].start(ETCD)})
    require_data(three)


@both_shapes
def test_a_master_gets_another_address(site: Site) -> None:
    member = site["master-1"].data
    move(site, "master-1", "192.0.2.50")
    site.apply()
    assert site["master-1"].data == member and site.deployment.masters[0].is_moving
    assert [call.partition(" ")[2] for call in site.list_calls(*MEMBER_STEPS)] == ["start_member", "move_member"]
    assert ETCD not in next(call.arguments[0] for call in site.network.calls if str(call) == "master-1 switch")
    require_data(site)


# Workers


def test_a_worker_leaves_drained_revoked_and_without_its_keys(site: Site) -> None:
    site["worker-1"].volumes["released"] = b"rows"
    site.list_machines("master-1")
    site.apply(prune=True)
    assert site.list_calls(*LEAVING_STEPS) == [
        *("master-1 drain", "master-1 revoke_node", "master-1 delete_node", "worker-1 reset")
    ]
    assert len(site.store.nodes["master-1"].pods) == 2 and read_revocations(site) == site.store.revoked
    assert site["worker-1"].volumes and "worker-1 keeps" in site.notes and "rotate" not in site.notes
    keys = record_changes(site.pki_directory)
    assert "kubelet-worker-1.key" not in keys.files and site["master-1"].files[layout.KEYS] == format_key_set(keys)
    require_data(site)


def test_the_plan_names_the_keys_of_a_machine_that_leaves(site: Site) -> None:
    site.list_machines("master-1")
    site.apply(prune=True, is_dry=True)
    changes = {(each.machine, each.action, each.subject) for each in site.deployment.report.changes["master-1"]}
    files = [f"{name}-worker-1.{kind}" for name in ("kubelet", "kubelet-server") for kind in ("crt", "key")]
    assert changes >= {("worker-1", "forget", "machine"), ("master-1", "update", layout.KEYS)}
    assert {each for each in changes if each[0] == "this host"} == {
        ("this host", "delete", str(site.pki_directory / file)) for file in files
    }


def test_the_lab_deletes_its_machines_without_a_reset(site: Site) -> None:
    site.list_machines("master-1")
    site.apply(prune=True, deletes_machines=True)
    assert site.list_calls("reset") == [] and not site.notes
    require_data(site)


def test_a_dead_worker_leaves_before_the_users_manifests_are_applied(site: Site) -> None:
    site["worker-1"].is_on = False
    site.list_machines("master-1")
    site.apply(prune=True)
    assert site.list_calls("delete_node", "has_object") == ["master-1 delete_node", "master-1 has_object"]
    site["worker-1"].is_on = True
    site.apply()
    require_data(site)


def test_a_removed_worker_returns_with_another_certificate(site: Site) -> None:
    site.list_machines("master-1")
    site.apply(prune=True)
    site.list_machines(*ONE)
    site.apply()
    assert len(read_revocations(site)["worker-1"].split()) == 2
    require_data(site)


@pytest.mark.parametrize(("address", "limit"), [("", ()), ("192.0.2.50", ()), ("", ("worker-1",))])
def test_a_reinstalled_worker_gets_new_keys_and_the_old_ones_are_revoked(site: Site, address: str, limit) -> None:
    files = [site.pki_directory / f"{name}-worker-1.key" for name in ("kubelet", "kubelet-server")]
    old_keys = {file.read_text() for file in files}
    old = x509.load_pem_x509_certificate(files[0].with_suffix(".crt").read_bytes())
    if address:
        move(site, "worker-1", address)
    site.reinstall("worker-1")
    site.apply(is_dry=True)
    assert {file.read_text() for file in files} == old_keys
    site.apply(limit=limit)
    assert old_keys.isdisjoint(file.read_text() for file in files) and "rotate" not in site.notes
    new = x509.load_pem_x509_certificate(files[0].with_suffix(".crt").read_bytes())
    assert (
        site.store.revoked["worker-1"].split()[1] == new.fingerprint(SHA256()).hex() != old.fingerprint(SHA256()).hex()
    )
    assert site["master-1"].files[layout.KEYS] == format_key_set(record_changes(site.pki_directory))
    require_data(site)


def test_the_users_revocations_are_stored_with_the_keys(site: Site) -> None:
    site.store.revoked["stolen"] = "2020-01-01T00:00:00Z"
    site.apply()
    assert read_revocations(site) == site.store.revoked
    require_data(site)


def test_volumes_are_lost_only_with_the_users_agreement(site: Site) -> None:
    site.store.nodes["worker-1"].volumes = ("pv-1",)
    site.list_machines("master-1")
    refuse(site, naming(Code.VOLUME_AT_RISK, "pv-1", "worker-1"), prune=True)
    site.apply(prune=True, discard_volumes=True)
    assert "volume pv-1 has left with worker-1" in site.notes


def test_a_node_that_cannot_be_drained_stays(site: Site) -> None:
    site.store.nodes["worker-1"].protected_pods = ("default/db",)
    site.list_machines("master-1")
    with pytest.raises(StepFailed, match=naming(Code.DRAIN_FAILED, "worker-1")):
        site.apply(prune=True)
    assert site.list_calls(*LEAVING_STEPS) == ["master-1 drain"]


@pytest.mark.parametrize("difference", ["authority", "name"])
def test_another_machine_at_a_former_address_is_not_reset(site: Site, difference: str) -> None:
    stranger = site["worker-1"]
    if difference == "authority":
        stranger.files[f"{layout.PKI}/ca.crt"] = (site.pki_directory / "etcd/ca.crt").read_text()
    else:
        for unit, text in stranger.units.items():
            stranger.install_unit(unit, text.replace("worker-1", "stranger"))
    site.list_machines("master-1")
    site.apply(prune=True)
    assert site.list_calls("reset") == [] and "was not cleaned" in site.notes


@pytest.mark.parametrize("addresses", [("192.0.2.50",), ("192.0.2.101", "192.0.2.50")])
def test_a_worker_with_another_address_stays_the_same_node(site: Site, addresses: tuple[str, ...]) -> None:
    move(site, "worker-1", "192.0.2.50")
    site["worker-1"].addresses = addresses
    site.apply(prune=True)
    assert site.list_calls(*LEAVING_STEPS) == [] and list_known(site) == [*ONE]
    require_data(site)


def test_a_renamed_worker_gets_a_new_node(site: Site) -> None:
    rename(site)
    site["worker-1"].files["/var/lib/kubelet/pki/kubelet-client-current.pem"] = "for the earlier name"
    site.apply()
    assert site.list_calls(*LEAVING_STEPS) == [
        *("master-1 drain", "renamed stop_services", "master-1 revoke_node", "master-1 delete_node")
    ]
    assert "for the earlier name" not in site["worker-1"].files.values()
    require_data(site)


def test_a_running_worker_is_replaced_only_with_a_confirmation(site: Site) -> None:
    replace_worker(site)
    refuse(site, naming(Code.NODE_CONFLICT, "worker-1", "--prune"))
    site.apply(prune=True)
    assert site["worker-1"].code is None
    require_data(site)


def test_the_successor_of_a_dead_worker_locks_it_out(site: Site) -> None:
    site["worker-1"].is_on = False
    replace_worker(site)
    site.apply()
    assert not site.world.is_accepted(site["worker-1"], site.store)
    require_data(site)


def test_a_replacement_is_judged_again_when_the_apiserver_has_started(site: Site) -> None:
    site.store.nodes["worker-1"].volumes = ("pv-1",)
    site["master-1"].stop(APISERVER)
    rename(site)
    with pytest.raises(StepFailed, match=naming(Code.VOLUME_AT_RISK, "pv-1")):
        site.apply()
    assert site.list_calls(*LEAVING_STEPS) == []


def test_only_the_cordon_of_a_deployment_is_lifted(site: Site) -> None:
    site.store.nodes["worker-1"].cordoned_by, site.store.nodes["master-1"].cordoned_by = "deployment", "user"
    site.apply()
    assert [site.store.nodes[name].cordoned_by for name in ONE] == ["user", ""]


def test_a_voter_keeps_its_data_if_it_was_not_read_before_its_removal(three: Site) -> None:
    def fail_reads() -> None:
        three.network.failing = ("master-3 read_master_installation",)

    three.change("master-3", is_master=False)
    with pytest.raises(StepFailed, match=naming(Code.MEMBER_CHANGE_FAILED, "master-3")):
        three.apply(prune=True, after={"master-3 stop_services": fail_reads})
    assert three["master-3"].data.member_id in three.store.voters
