"""A command continues without a worker that fails for reasons of its own, and rolls back if the change may be the cause."""

from functools import partial

import pytest

from k8sfromscratch import tasks
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.rollout import KUBELET, Release
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.site import NEXT_RELEASE, RELEASE, Site
from tests.support.provisioner.on_fakes.colleagues import read_history
from tests.support.provisioner.on_fakes.fixtures import install, refuse, require_data
from tests.support.provisioner.on_fakes.fleets import FAULTS, damage, repair, start
from tests.support.provisioner.on_fakes.rollout import upgrade

NAMES = ("master-1", "worker-1", "worker-2", "worker-3")


@pytest.fixture
def site(empty: Site) -> Site:
    return install(empty, NAMES)


def list_running(site: Site, release: Release) -> list[str]:
    return [name for name in NAMES if site[name].code == release]


def dying(site: Site, call: str, *names: str) -> dict:
    return {call: partial(damage, site, "dies", *names)}


@pytest.mark.parametrize("fault", FAULTS)
def test_an_upgrade_continues_without_a_worker_and_the_next_one_completes_it(site: Site, fault: str) -> None:
    start(site, "web", NAMES[1:])
    with pytest.raises(StepFailed, match=naming(Code.WORKER_LEFT_OUT, "worker-1")):
        upgrade(site, after={"master-1 switch": partial(damage, site, fault, "worker-1")})
    assert list_running(site, RELEASE) == ["worker-1"] and site["worker-3"].journal is None
    assert site.store.addons == RELEASE.version and "the add-ons keep their version" in site.notes
    repair(site)
    site.apply()
    assert site.list_calls("switch") == ["worker-1 switch"]
    assert [entry.result for entry in read_history(site)[-2:]] == ["failed", "succeeded"]
    require_data(site)
    site.run(tasks.rollback)
    require_data(site, RELEASE)


def test_an_upgrade_continues_without_a_worker_whose_role_has_failed(site: Site) -> None:
    with pytest.raises(StepFailed, match="worker-2: role base has failed"):
        upgrade(site, failing=("worker-2 role base",))
    assert list_running(site, RELEASE) == ["worker-2"] and site.store.addons == RELEASE.version


def test_an_upgrade_does_not_begin_if_it_has_failed_on_too_many(site: Site) -> None:
    with pytest.raises(StepFailed, match=naming(Code.MACHINES_MISSING, "worker-1, worker-2")):
        upgrade(site, failing=("worker-1 role base", "worker-2 role base"))
    assert site.list_calls("switch") == []


@pytest.mark.parametrize(("setting", "code"), [("10%", Code.ROLLED_BACK), (2, Code.WORKER_LEFT_OUT)])
def test_the_setting_states_how_many_may_fail(site: Site, setting: int | str, code: Code) -> None:
    site.settings["max_failed_workers"] = setting
    with pytest.raises(StepFailed, match=naming(code, "worker-2", "worker-3")):
        upgrade(site, after=dying(site, "worker-1 switch", "worker-2", "worker-3"))
    assert list_running(site, NEXT_RELEASE) == ([] if code is Code.ROLLED_BACK else ["master-1", "worker-1"])


def test_a_change_that_cuts_the_first_worker_off_goes_back(site: Site) -> None:
    with pytest.raises(StepFailed, match=naming(Code.TOO_MANY_FAILED, "worker-1", Code.ROLLED_BACK, "on master-1,")):
        upgrade(site, after=dying(site, "worker-1 switch", "worker-1"))
    assert list_running(site, NEXT_RELEASE) == ["worker-1"] and "worker-2 switch" not in site.list_calls()
    repair(site)
    site.run(tasks.rollback)
    require_data(site, RELEASE)


def test_a_broken_change_goes_back_although_a_worker_dies(site: Site) -> None:
    site["worker-3"].crashes[KUBELET] = NEXT_RELEASE.version
    with pytest.raises(StepFailed, match=naming(Code.SERVICE_UNHEALTHY, Code.ROLLED_BACK, "without worker-2")):
        upgrade(site, after=dying(site, "worker-3 undo", "worker-2"))
    assert list_running(site, NEXT_RELEASE) == ["worker-2"]


def test_the_last_check_goes_back_although_a_worker_is_lost(site: Site) -> None:
    breaking = {"worker-3 switch": lambda: site["worker-1"].crashes.update({KUBELET: NEXT_RELEASE.version})}
    with pytest.raises(StepFailed, match=naming(Code.SERVICE_UNHEALTHY, Code.ROLLED_BACK)):
        upgrade(site, after=breaking | dying(site, "master-1 switch", "worker-2"))
    assert list_running(site, NEXT_RELEASE) == []


def test_a_master_is_never_left_out(three: Site) -> None:
    with pytest.raises(StepFailed, match=naming(Code.UNREACHABLE, "master-2")):
        upgrade(three, after=dying(three, "master-1 switch", "master-2"))
    assert "worker-1 switch" not in three.list_calls()


@pytest.mark.parametrize("is_down_before", [False, True])
def test_a_rollback_continues_without_a_worker_and_the_next_one_completes_it(site: Site, is_down_before: bool) -> None:
    upgrade(site)
    site["worker-2"].is_on = not is_down_before
    with pytest.raises(StepFailed, match=naming(Code.WORKER_LEFT_OUT, "start worker-2", "`kfs cluster rollback`")):
        site.run(tasks.rollback, after=dying(site, "worker-3 undo", "worker-2"))
    assert list_running(site, NEXT_RELEASE) == ["worker-2"]
    repair(site)
    site.run(tasks.rollback)
    require_data(site, RELEASE)


def test_a_rollback_does_not_begin_without_too_many(site: Site) -> None:
    upgrade(site)
    damage(site, "dies", "worker-1", "worker-2")
    refuse(site, naming(Code.MACHINES_MISSING, "start worker-1, worker-2"), partial(site.run, tasks.rollback))


def test_a_rollback_of_only_the_lost_worker_names_the_others(site: Site) -> None:
    with pytest.raises(StepFailed, match=naming(Code.WORKER_LEFT_OUT)):
        upgrade(site, after=dying(site, "worker-2 switch", "worker-2"))
    repair(site)
    site.run(tasks.rollback)
    assert "Repeat the command for master-1, worker-1, worker-3" in site.notes
    site.run(tasks.rollback)
    require_data(site, RELEASE)


def test_a_reboot_leaves_the_last_replica_and_continues_with_the_other_workers(empty: Site) -> None:
    site = install(empty, (*NAMES, "worker-4"))
    start(site, "db", ["worker-2", "worker-3"], has_volume=True)
    with pytest.raises(StepFailed, match=naming(Code.WORKLOAD_AT_RISK, "`kfs cluster reboot worker-2 worker-3`")):
        site.run(tasks.reboot, after=dying(site, "worker-2 reboot", "worker-2"))
    assert [site[name].boots for name in ("worker-3", "worker-4")] == [0, 1]
    repair(site)
    site.apply()
    site.require_applications()


def test_the_plan_of_a_reboot_has_the_problems_that_stop_it(site: Site) -> None:
    damage(site, "dies", "worker-2")
    site.run(tasks.reboot, is_dry=True)
    assert "does not reach worker-2" in site.deployment.report.problems["worker-2"]
    with pytest.raises(StepFailed, match=naming(Code.UNKNOWN_MACHINE, "worker-9")):
        site.run(partial(tasks.reboot, ["worker-9"]), is_dry=True)


def test_a_reboot_stops_if_the_first_worker_does_not_return(site: Site) -> None:
    with pytest.raises(StepFailed, match=naming(Code.REBOOT_FAILED, Code.TOO_MANY_FAILED, "Complete: master-1.")):
        site.run(tasks.reboot, after=dying(site, "worker-1 reboot", "worker-1"))
    assert site["worker-2"].boots == 0


def test_the_next_command_waits_for_a_pod_that_needs_the_lost_worker(site: Site) -> None:
    start(site, "db", ["worker-3"], has_volume=True)
    with pytest.raises(StepFailed, match=naming(Code.WORKER_LEFT_OUT, "worker-3")):
        site.run(tasks.reboot, after=dying(site, "worker-3 reboot", "worker-3"))
    assert "`kfs cluster reboot worker-3`" in site.notes and [*site.store.record] == ["apps/v1 StatefulSet default/db"]
    repair(site)
    site.apply()
    site.require_applications()
