"""What the roles leave to the procedures, and what they must not touch before these have run."""

import pytest

from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.rollout import KUBELET
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.artifacts import parse_release
from tests.support.fake_machines.site import NEXT_RELEASE, RELEASE, Site
from tests.support.fake_machines.world import BALANCER
from tests.support.provisioner.on_fakes.fixtures import ONE, RECIPIENT, require_data
from tests.support.provisioner.on_fakes.members import move

OTHER_DEPENDENCIES = parse_release("d2", "p1")
"""It has the same version and images as `RELEASE`."""


def test_a_stopped_service_does_not_start_with_new_flags_and_old_code(site: Site) -> None:
    site["worker-1"].stop(KUBELET)
    site.release = NEXT_RELEASE
    site.apply()
    assert "worker-1 role node" not in site.list_calls()
    require_data(site)


def test_the_addons_also_wait_if_only_the_code_is_new(site: Site) -> None:
    site.release = OTHER_DEPENDENCIES
    site.apply(without=["worker-1"])
    assert site.list_calls("apply_objects") == []


def test_a_new_machine_that_takes_no_part_gets_no_node(site: Site) -> None:
    site.list_machines(*ONE, "worker-2")
    site.apply(without=["worker-2"])
    assert site.store.nodes.keys() == {*ONE}


def test_settings_go_back_also_after_an_interrupted_first_deployment(site: Site) -> None:
    worker = site["worker-1"]
    before = worker.list_settings()
    worker.good = None
    worker.crashes[KUBELET] = "--cgroup-driver=systemd"
    site.settings["cgroup_driver"] = "systemd"
    with pytest.raises(StepFailed, match=naming(Code.ROLLED_BACK)):
        site.apply()
    assert worker.list_settings() == before
    require_data(site, RELEASE)


def test_a_member_gets_the_certificates_for_its_new_address_only_with_its_restart(site: Site) -> None:
    master = site["master-1"]
    path = f"{layout.PKI}/etcd/peer.crt"
    move(site, "master-1", "192.0.2.50")
    before = master.files[path]
    writers = []

    def record_writer() -> None:
        if master.files[path] != before:
            writers.append(site.network.calls[-1].method)

    site.apply(after={"*": record_writer})
    assert writers[:1] == ["start_member"]


@pytest.mark.parametrize("names", [("master-1", "master-2")])
def test_a_master_keeps_the_packages_of_its_member_during_the_upgrade_that_demotes_it(site: Site) -> None:
    site.change("master-2", is_master=False)
    site.release = OTHER_DEPENDENCIES
    site.apply(prune=True)
    assert site["master-2"].files[f"{layout.MASTER_PACKAGES}.stamp"] == "d2"


@pytest.mark.parametrize("names", [("master-1", "master-2")])
def test_a_kubelet_starts_only_when_its_balancer_works(site: Site) -> None:
    site.list_machines(*site.listed, "worker-1")
    site["worker-1"].crashes[BALANCER] = ""
    with pytest.raises(StepFailed, match=BALANCER):
        site.apply()
    assert KUBELET not in site["worker-1"].running


def test_the_end_of_scheduled_backups_deletes_their_inputs_and_no_backup(site: Site) -> None:
    master = site["master-1"]
    master.files["/var/backups/k8sfromscratch/shop.tar.gz.age"] = "a backup"
    before = dict(master.files)
    site.settings["backups"] = {"recipients": [RECIPIENT]}
    site.apply()
    del site.settings["backups"]
    site.apply()
    assert master.files | {layout.KEYS: ""} == before | {layout.KEYS: ""}, "only the history has grown"
