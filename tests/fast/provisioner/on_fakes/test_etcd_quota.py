"""Deployments on an etcd that has more data than its quota allows."""

import pytest

from k8sfromscratch.core.heavy_writer import HeavyWriter
from k8sfromscratch.provisioning.check.diagnosis import diagnose
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.rollout import ETCD, KUBELET
from k8sfromscratch.provisioning.model.decisions.topology import QUOTA_BYTES
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.site import Site
from tests.support.provisioner.on_fakes.fixtures import THREE, back_up, build_restore, refuse, require_data


def fill(site: Site, *, needs_larger_quota: bool = False) -> None:
    site.store.history_bytes = QUOTA_BYTES
    site.world.settle()
    if needs_larger_quota:
        site.store.objects_bytes = QUOTA_BYTES
        site.settings["etcd_flags"] = f"--quota-backend-bytes={3 * QUOTA_BYTES}"


@pytest.mark.parametrize("is_full", [False, True])
def test_the_plan_names_a_compaction_only_for_a_full_etcd(site: Site, is_full: bool) -> None:
    if is_full:
        fill(site)
    site.apply(is_dry=True)
    assert [each.action for each in site.deployment.report.changes["master-1"]] == ["compact"] * is_full
    assert site.list_calls() == []


def test_a_stopped_full_etcd_is_repaired_even_if_its_file_cannot_shrink(site: Site) -> None:
    fill(site)
    site["master-1"].stop(ETCD)
    site.apply(failing=("master-1 defragment_member",))
    assert "etcd's file keeps its size" in site.notes and "accepts writes again" in site.notes
    require_data(site)


def test_an_etcd_that_is_full_of_objects_keeps_its_alarm_and_its_members(site: Site) -> None:
    site.store.objects_bytes = QUOTA_BYTES
    fill(site)
    with pytest.raises(StepFailed, match="--quota-backend-bytes="):
        site.apply()
    assert site.list_calls("start_member", "clear_space_alarm") == []


def test_an_etcd_with_room_keeps_its_history(site: Site) -> None:
    site.store.history_bytes = 1000
    site.apply()
    assert site.store.history_bytes == 1000


def test_the_check_names_the_user_and_the_object_that_write_most(site: Site) -> None:
    site.apply()
    writer = HeavyWriter("operator", "configmaps", "shop/state", 10**9, 10**9, QUOTA_BYTES)
    site.store.heavy_writers = [writer.build_event(site.deployment.clock.now())]
    (finding,) = diagnose(site.deployment, with_pods=False).findings
    assert (finding.cause, finding.is_warning) == (writer.describe(), True)


def test_only_a_restore_accepts_a_quota_below_the_present_data(site: Site) -> None:
    file, site.store.objects_bytes = back_up(site), QUOTA_BYTES // 2
    site.settings["etcd_flags"] = f"--quota-backend-bytes={QUOTA_BYTES // 4}"
    refuse(site, naming(Code.ETCD_FULL, "master-1"))
    build_restore(site, file)()
    site.apply()
    require_data(site)


@pytest.mark.parametrize(("names", "advice"), [(THREE, "start master-3"), (THREE[:2], "add a third master")])
def test_no_member_restarts_for_a_larger_quota_if_that_ends_the_quorum(site: Site, advice: str) -> None:
    fill(site, needs_larger_quota=True)
    with pytest.raises(StepFailed, match=naming(Code.QUORUM_AT_RISK, "master-1", advice)):
        site.apply(after={"master-3 defragment_member": lambda: site["master-3"].stop(ETCD)})
    assert site.list_calls("start_member", "clear_space_alarm") == []


@pytest.mark.parametrize("names", [THREE[:2]])
def test_a_third_master_lets_two_get_the_larger_quota(site: Site) -> None:
    fill(site, needs_larger_quota=True)
    site.list_machines(*THREE)
    site.apply()
    assert len(site.store.voters) == 3 and not site.store.has_alarm
    require_data(site)


def test_a_member_that_fails_with_the_larger_quota_is_the_last_to_restart(three: Site) -> None:
    fill(three, needs_larger_quota=True)
    with pytest.raises(StepFailed, match=naming(Code.NO_QUORUM, "master-1")):
        three.apply(after={"master-1 start_member": lambda: three["master-1"].stop(ETCD)})
    assert three.list_calls("start_member", "clear_space_alarm") == ["master-1 start_member"]


def test_a_repair_needs_a_working_member_in_the_run(three: Site) -> None:
    fill(three)
    three["master-1"].crashes[ETCD] = ""
    with pytest.raises(StepFailed, match=naming(Code.NO_QUORUM, "`kfs cluster check`")):
        three.apply(without=THREE[1:])


def test_a_deployment_that_goes_back_reports_that_the_repair_remains(site: Site) -> None:
    fill(site, needs_larger_quota=True)
    site.flags[KUBELET], site["worker-1"].crashes[KUBELET] = ("--max-pods=70",), "--max-pods=70"
    with pytest.raises(StepFailed, match=naming(Code.ROLLED_BACK, f"master-1: restart {ETCD}; compact etcd")):
        site.apply()
    assert site.list_calls("start_member") == ["master-1 start_member"] and not site.store.has_alarm
