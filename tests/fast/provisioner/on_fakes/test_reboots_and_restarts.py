"""Reboots, restarts and rollbacks: their plans, what they wait for, and when they stop."""

from functools import partial

import pytest

from k8sfromscratch import tasks
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.rollout import APISERVER, ETCD, KUBELET
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.site import NEXT_RELEASE, RELEASE, Site
from tests.support.provisioner.on_fakes.fixtures import ONE, refuse
from tests.support.provisioner.on_fakes.rollout import interrupt_upgrade, upgrade
from tests.support.provisioner.on_fakes.unusual_runs import list_planned

# Reboots


@pytest.mark.parametrize(("nodes", "has_update"), [((), False), (("worker-1",), True)])
def test_a_plan_names_the_machines_that_reboot(site: Site, nodes: tuple[str, ...], has_update: bool) -> None:
    task, chosen = partial(tasks.reboot, nodes, has_update), nodes or ONE
    site.run(task, is_dry=True)
    planned = {name: "updates" in each.detail for name in ONE for each in site.deployment.report.changes[name]}
    assert planned == dict.fromkeys(chosen, has_update) and site.list_calls() == []
    site.run(task)
    assert {name: bool(site[name].updates) for name in ONE if site[name].boots} == planned
    assert f"Rebooted: {', '.join(chosen)}" in site.notes


def test_a_wrong_name_stops_all_reboots(site: Site) -> None:
    refuse(
        site, naming(Code.UNKNOWN_MACHINE, "worker-9"), partial(site.run, partial(tasks.reboot, "worker-1,worker-9"))
    )


def test_a_reboot_needs_the_api(site: Site) -> None:
    site["master-1"].stop(APISERVER)
    refuse(site, naming(Code.CLUSTER_UNHEALTHY), partial(site.run, tasks.reboot))


def test_a_machine_that_could_not_start_again_does_not_reboot(site: Site) -> None:
    site["worker-1"].expire_certificates()
    refuse(site, naming(Code.CLUSTER_UNHEALTHY), partial(site.run, tasks.reboot))


def test_no_worker_reboots_if_etcd_cannot_spare_a_master_that_follows(three: Site) -> None:
    three["master-3"].stop(ETCD)
    three["worker-1"].stop(KUBELET)  # a broken machine is first
    refuse(three, naming(Code.QUORUM_AT_RISK), partial(three.run, partial(tasks.reboot, "master-1,worker-1")))


@pytest.mark.parametrize("call", ["master-1 uncordon", "master-2 update_system"])
def test_reboots_stop_as_soon_as_another_member_fails(three: Site, call: str) -> None:
    with pytest.raises(StepFailed, match=naming(Code.QUORUM_AT_RISK, "master-2", "Complete: master-1.")):
        three.run(partial(tasks.reboot, update=True), after={call: lambda: three["master-3"].stop(ETCD)})
    assert [made for made in three.list_calls() if "prepare_update" not in made][-1] == call


def test_a_node_that_is_broken_after_its_reboot_stays_cordoned_and_is_the_last(site: Site) -> None:
    with pytest.raises(StepFailed, match=naming(Code.SERVICE_UNHEALTHY, "kubelet", "Complete: no machine")):
        site.run(tasks.reboot, after={"master-1 reboot": lambda: site["master-1"].crashes.update({KUBELET: ""})})
    assert site.store.nodes["master-1"].cordoned_by and site["worker-1"].boots == 0


def test_a_reboot_waits_for_dns_when_the_node_accepts_pods_again(site: Site) -> None:
    site.run(partial(tasks.reboot, "worker-1"))
    *_, uncordon, wait = (each for each in site.network.calls if each.method in ("uncordon", "wait_until_healthy"))
    assert uncordon.method == "uncordon" and "kubernetes.default.svc" in str(wait.arguments)


@pytest.mark.parametrize("is_excluded", [True, False], ids=["excluded", "same size"])
def test_a_resize_leaves_the_other_machine_running(site: Site, is_excluded: bool) -> None:
    def resize() -> None:
        fields = {"machine_resize": "cpus from 1 to 2", "machine_resize_command": ["true"]}
        for machine in site.deployment.machines if is_excluded else site.deployment.masters:
            machine.data = machine.data.model_copy(update=fields)

    site.apply(without=["worker-1"] * is_excluded, after={"master-1 lock": resize})
    assert site.list_calls("reconnect") == ["master-1 reconnect"]


# Deployments


def test_a_new_machine_gets_a_record_for_the_reset_before_any_change(empty: Site) -> None:
    empty.list_machines("master-1")
    empty.apply()
    assert empty.list_calls()[0] == "master-1 remember_state"


def test_a_first_deployment_fails_if_the_addons_do_not_start(empty: Site) -> None:
    empty.list_machines("master-1")
    empty.world.broken_addons = RELEASE.version
    with pytest.raises(StepFailed, match=naming(Code.ADDONS_UNAVAILABLE)):
        empty.apply()


def test_a_plan_names_restarts_and_deleted_drop_ins(site: Site) -> None:
    site["worker-1"].drop_ins[KUBELET] = (("own.conf", False),)
    site.apply()
    assert {*list_planned(site, "worker-1")} == {("restart", KUBELET), ("delete", "own.conf")}


def test_a_repaired_service_gets_time_to_start_before_the_next_machine_restarts(site: Site) -> None:
    site.flags[KUBELET] = ("--max-pods=70",)
    site.apply()
    site["master-1"].crashes[KUBELET], site.flags = "--max-pods=70", {}
    was_ready: list[bool] = []
    site.apply(after={"worker-1 switch": lambda: was_ready.append(site.world.is_healthy(site["master-1"], KUBELET))})
    assert was_ready == [True]


def test_a_run_with_only_the_checks_of_a_killed_one_uncordons_its_node(site: Site) -> None:
    site.settings["cgroup_driver"] = "systemd"
    interrupt_upgrade(site, "worker-1 switch")
    site.apply()
    assert "check" in dict(list_planned(site, "worker-1"))
    site.require_health()


def test_the_cause_of_going_back_follows_the_log_again(site: Site) -> None:
    site["master-1"].crashes[KUBELET] = NEXT_RELEASE.version
    with pytest.raises(
        StepFailed, match=r"(?s)^master-1: .*Traceback.*ended 3 times \[SERVICE_UNHEALTHY\]\n.*\[ROLLED_BACK\]"
    ):
        upgrade(site)


def test_a_failure_of_the_first_restart_has_changed_no_machine(site: Site) -> None:
    with pytest.raises(StepFailed, match=naming(Code.ROLLED_BACK, "on no machine")):
        upgrade(site, failing=("master-1 switch",))


# Rollbacks


@pytest.mark.parametrize("is_upgrade", [True, False])
def test_a_rollback_names_the_version_to_which_it_returns(site: Site, is_upgrade: bool) -> None:
    site.flags[KUBELET], site.release = ("--max-pods=20",), NEXT_RELEASE if is_upgrade else RELEASE
    with pytest.raises(StepFailed, match=naming(Code.ROLLBACK_FAILED)):
        site.apply(failing=("worker-1 switch", "master-1 undo"))
    site.run(tasks.rollback)
    assert list_planned(site, "master-1") == [("restore", f"k8sfromscratch {RELEASE}")]
    assert f"runs {RELEASE} again" in site.notes


def test_a_rollback_is_refused_if_services_could_not_start(site: Site) -> None:
    upgrade(site)
    site["worker-1"].expire_certificates()
    refuse(site, naming(Code.CLUSTER_UNHEALTHY), partial(site.run, tasks.rollback))


def test_a_rollback_fails_at_the_first_machine_that_breaks(site: Site) -> None:
    upgrade(site)
    site["worker-1"].crashes[KUBELET] = RELEASE.version
    with pytest.raises(StepFailed, match=naming(Code.ROLLBACK_FAILED, "at worker-1")):
        site.run(tasks.rollback)
    assert site["master-1"].code == NEXT_RELEASE
