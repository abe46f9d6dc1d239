"""Upgrades and changed settings: one machine at a time, with the quorum check and drains, and back after a failure."""

from functools import partial

import pytest

from k8sfromscratch import tasks
from k8sfromscratch.machine_tool.layout import KUBERNETES, PKI, UNITS
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.rollout import APISERVER, ETCD, KUBELET
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.artifacts import build_release
from tests.support.fake_machines.site import NEXT_RELEASE, RELEASE, Site
from tests.support.provisioner.on_fakes.fixtures import ONE, THREE, both_shapes, refuse, require_data
from tests.support.provisioner.on_fakes.rollout import interrupt_upgrade, upgrade

WAITS = ("switch", "undo", "wait_until_healthy", "drain", "uncordon")


def list_steps(site: Site, first: str) -> list[str]:
    """Returns the restarts, waits and drains, from the first call of this method."""
    calls = site.list_calls(*WAITS)
    return calls[next(place for place, call in enumerate(calls) if call.endswith(first)) :]


@both_shapes
def test_each_machine_is_healthy_before_the_next_one_restarts(site: Site, names: tuple[str, ...]) -> None:
    upgrade(site)
    restarts = [f"{name} {step}" for name in names for step in ("switch", "wait_until_healthy")]
    assert list_steps(site, "switch") == [*restarts, *(f"{name} wait_until_healthy" for name in names)]
    require_data(site)


def test_a_changed_flag_restarts_only_its_service(three: Site) -> None:
    three.flags[APISERVER] = ("--event-ttl=2h",)
    three.apply()
    assert [(call.machine, [*call.arguments[0]]) for call in three.network.calls if call.method == "switch"] == [
        (name, [APISERVER]) for name in THREE[:3]
    ]
    unit_file, change = three.deployment.report.changes["master-2"]
    assert unit_file.subject == f"{UNITS}/{APISERVER}"
    assert (change.action, change.subject) == ("restart", APISERVER) and "other masters serve" in change.detail
    require_data(three)


# The quorum


@pytest.mark.parametrize("damage", [{"is_on": False}, {"crashes": {ETCD: ""}}], ids=["off", "crashes"])
def test_no_member_restarts_while_another_one_is_down(three: Site, damage: dict) -> None:
    vars(three["master-3"]).update(damage)
    with pytest.raises(StepFailed, match=naming(Code.QUORUM_AT_RISK, "master-1", "start master-3")):
        upgrade(three, without=["master-3", "worker-1"])
    assert three.list_calls("switch") == []


def test_other_services_restart_while_a_member_is_down(three: Site) -> None:
    three["master-3"].is_on, three.flags[APISERVER] = False, ("--event-ttl=2h",)
    three.apply(without=["master-3"])
    assert three.list_calls("switch") == ["master-1 switch", "master-2 switch"]


def test_a_member_that_is_starting_is_awaited(three: Site) -> None:
    upgrade(
        three, after={"master-2 role base": lambda: three["master-3"].start(ETCD)}, without=["master-3", "worker-1"]
    )
    assert three["master-1"].code == NEXT_RELEASE


def test_the_broken_member_restarts_first(three: Site) -> None:
    three["master-3"].crashes[ETCD] = RELEASE.version
    upgrade(three)
    assert three.list_calls("switch")[0] == "master-3 switch"
    require_data(three)


@pytest.mark.parametrize("listed", [ONE, ("master-1", "master-2", "worker-1")])
def test_masters_that_have_left_the_file_count_for_the_quorum(three: Site, listed: tuple[str, ...]) -> None:
    three.list_machines(*listed)
    three["master-3"].is_on = False
    with pytest.raises(StepFailed, match=naming(Code.QUORUM_AT_RISK, "192.0.2.13")):
        upgrade(three)
    three["master-3"].is_on = True
    three.apply()
    assert three["master-1"].code == NEXT_RELEASE


def test_a_dead_learner_that_has_left_the_file_does_not_count_for_the_quorum(three: Site) -> None:
    three.list_machines(*THREE, "master-4")
    with pytest.raises(StepFailed, match="promote_member has failed"):
        three.apply(failing=("master-1 promote_member",))
    three["master-4"].is_on = False
    three.list_machines(*THREE)
    upgrade(three)
    assert three["master-1"].code == NEXT_RELEASE


# Machines that fail or take no part


def test_changed_flags_reach_the_others_if_a_machine_has_failed(site: Site) -> None:
    site.flags[KUBELET] = ("--max-pods=20",)
    del site["worker-1"].files[f"{PKI}/ca.crt"]
    with pytest.raises(StepFailed, match="worker-1: role pki has failed"):
        site.apply(failing=("worker-1 role pki",))
    assert site.list_calls("switch") == ["master-1 switch"]


@pytest.mark.parametrize("name", ["master-1", "worker-1"])
def test_an_upgrade_stops_if_a_machine_has_failed(three: Site, name: str) -> None:
    with pytest.raises(StepFailed, match=naming(Code.MACHINES_MISSING, name)):
        upgrade(three, failing=(f"{name} role base",))
    assert three.list_calls("switch") == []


def test_an_upgrade_continues_without_an_excluded_machine(site: Site) -> None:
    upgrade(site, without=["worker-1"])
    assert site.list_calls("switch") == ["master-1 switch"]
    site.apply()
    require_data(site)
    site.run(tasks.rollback)
    require_data(site, RELEASE)


def test_the_addons_wait_for_all_machines(site: Site) -> None:
    for _ in range(2):  # in the second run, the master has the new code already
        upgrade(site, without=["worker-1"])
        assert site.store.addons == RELEASE.version and "the add-ons keep their version" in site.notes
    site.apply()
    site.store.addons = ""
    site.apply(without=["worker-1"])
    assert site.store.addons == NEXT_RELEASE.version


def test_a_limited_upgrade_does_not_go_back_for_its_last_check(site: Site) -> None:
    breaking = {"master-1 switch": lambda: setattr(site.world, "broken_addons", RELEASE.version)}
    with pytest.raises(StepFailed, match=naming(Code.ADDONS_UNAVAILABLE)):
        upgrade(site, without=["worker-1"], after=breaking)
    assert site.list_calls("undo", "commit") == []


# Drains


@both_shapes
def test_a_node_is_drained_if_its_containers_must_restart(site: Site, names: tuple[str, ...]) -> None:
    site.settings["cgroup_driver"] = "systemd"
    site.apply()
    steps = ("master-1 drain", "{} switch", "{} wait_until_healthy", "master-1 uncordon")
    assert list_steps(site, "drain")[: 4 * len(names)] == [step.format(name) for name in names for step in steps]
    assert sum(len(node.pods) for node in site.store.nodes.values()) == len(names)
    require_data(site)


@pytest.mark.parametrize(
    ("pods", "problem"),
    [("unmanaged_pods", naming(Code.UNMANAGED_PODS, "default/db")), ("protected_pods", naming(Code.DRAIN_FAILED))],
)
def test_pods_that_may_not_end_stop_the_rollout(site: Site, pods: str, problem: str) -> None:
    setattr(site.store.nodes["worker-1"], pods, ("default/db",))
    site.settings["cgroup_driver"] = "systemd"
    with pytest.raises(StepFailed, match=problem):
        site.apply()
    assert site.list_calls("switch") == ["master-1 switch"] and not site.store.nodes["worker-1"].cordoned_by


def test_a_drain_needs_a_master(site: Site) -> None:
    site.settings["cgroup_driver"] = "systemd"
    with pytest.raises(StepFailed, match=naming(Code.MACHINES_MISSING, "worker-1", "--limit")):
        site.apply(without=["master-1"])
    assert site.list_calls("switch") == []


def test_going_back_drains_all_nodes_but_the_broken_one(site: Site) -> None:
    site.settings["cgroup_driver"] = "systemd"
    site["worker-1"].crashes[KUBELET] = "--cgroup-driver=systemd"
    with pytest.raises(StepFailed, match=naming(Code.ROLLED_BACK, "on master-1, worker-1")):
        site.apply()
    drained = [call.arguments[0] for call in site.network.calls if call.method == "drain"]
    assert drained == [("master-1",), ("worker-1",), ("master-1",)]
    assert list_steps(site, "undo") == [
        *("worker-1 undo", "worker-1 wait_until_healthy", "master-1 uncordon"),
        *("master-1 drain", "master-1 undo", "master-1 wait_until_healthy", "master-1 uncordon"),
    ]
    require_data(site)


# Rolling back


@pytest.mark.parametrize(
    ("broken", "unit", "order"),
    [
        ("master-1", APISERVER, ["master-1"]),
        ("master-2", ETCD, ["master-2", "master-1"]),
        ("worker-1", KUBELET, ["worker-1", "master-3", "master-2", "master-1"]),
    ],
)
def test_a_broken_upgrade_goes_back(three: Site, broken: str, unit: str, order: list[str]) -> None:
    three[broken].crashes[unit] = NEXT_RELEASE.version
    with pytest.raises(StepFailed, match=naming(Code.SERVICE_UNHEALTHY, unit, Code.ROLLED_BACK, "runs as before")):
        upgrade(three)
    others = [f"{name} undo" for name in THREE if name not in order]
    steps = [f"{name} {step}" for name in order for step in ("undo", "wait_until_healthy")]
    assert list_steps(three, "undo") == [*steps, *others]
    require_data(three, RELEASE)


@both_shapes
def test_broken_addons_take_the_whole_upgrade_back(site: Site) -> None:
    site.world.broken_addons = NEXT_RELEASE.version
    with pytest.raises(StepFailed, match=naming(Code.ADDONS_UNAVAILABLE, Code.ROLLED_BACK)):
        upgrade(site)
    assert site.list_calls("undo")[0] == "master-1 undo"
    require_data(site, RELEASE)


def test_a_service_that_breaks_later_takes_the_upgrade_back(site: Site) -> None:
    with pytest.raises(StepFailed, match=naming(Code.ROLLED_BACK, "on master-1, worker-1")):
        upgrade(
            site, after={"worker-1 switch": lambda: site["master-1"].crashes.update({KUBELET: NEXT_RELEASE.version})}
        )
    require_data(site, RELEASE)


def test_a_failed_switch_goes_back(site: Site) -> None:
    with pytest.raises(StepFailed, match=naming(Code.ROLLED_BACK, "on master-1,")):
        upgrade(site, failing=("worker-1 switch",))
    require_data(site, RELEASE)


def test_going_back_keeps_the_quorum(three: Site) -> None:
    three["master-2"].crashes[APISERVER] = NEXT_RELEASE.version
    with pytest.raises(StepFailed, match=naming(Code.ROLLBACK_FAILED, Code.QUORUM_AT_RISK, "master-2")):
        upgrade(three, after={"master-2 switch": lambda: three["master-3"].stop(ETCD)})
    assert three.list_calls("undo") == []


def test_data_in_a_new_format_prevent_going_back(site: Site) -> None:
    site.release, site["worker-1"].crashes = build_release(1, RELEASE.data_format + 1), {KUBELET: NEXT_RELEASE.version}
    with pytest.raises(StepFailed, match=naming(Code.DATA_FORMAT_NEWER, "master-1")):
        site.apply()
    assert site.list_calls("undo") == []


def test_going_back_names_the_steps_that_remain(site: Site) -> None:
    site.list_machines(*THREE)
    site.flags[KUBELET], site["worker-1"].crashes = ("--max-pods=20",), {KUBELET: "--max-pods=20"}
    with pytest.raises(
        StepFailed, match=naming(Code.ROLLED_BACK, "master-2: add etcd member; master-2: promote")
    ) as raised:
        site.apply()
    assert "runs as before" not in str(raised.value)


def test_only_the_first_master_restores_the_addons(three: Site) -> None:
    three.flags[KUBELET], three["worker-1"].crashes = ("--max-pods=20",), {KUBELET: "--max-pods=20"}
    for without, calls in (([], ["master-1 restore_objects"]), (["master-1"], [])):
        with pytest.raises(StepFailed, match=naming(Code.ROLLED_BACK)):
            three.apply(without=without)
        assert three.list_calls("restore_objects") == calls


def test_the_next_run_checks_what_a_killed_one_has_restarted(site: Site) -> None:
    interrupt_upgrade(site, "worker-1 switch")
    site["worker-1"].crashes[KUBELET] = NEXT_RELEASE.version
    with pytest.raises(StepFailed, match=naming(Code.ROLLED_BACK, "on master-1, worker-1")):
        site.apply()
    require_data(site, RELEASE)


def test_no_other_master_restarts_before_that_of_a_killed_run_is_healthy(three: Site) -> None:
    interrupt_upgrade(three, "master-1 switch")
    three["master-1"].crashes[APISERVER] = NEXT_RELEASE.version
    with pytest.raises(StepFailed, match=naming(Code.ROLLED_BACK, "on master-1,")):
        three.apply()
    assert three.list_calls("switch") == ["master-1 switch"]


def test_the_node_of_a_killed_run_accepts_pods_before_the_next_drain(site: Site) -> None:
    site.settings["cgroup_driver"] = "systemd"
    interrupt_upgrade(site, "master-1 switch")
    site.apply()
    assert site.list_calls("uncordon", "drain")[:2] == ["master-1 uncordon", "master-1 drain"]


# Rollbacks


@both_shapes
def test_a_rollback_begins_with_the_workers_and_works_once(site: Site, names: tuple[str, ...]) -> None:
    upgrade(site)
    site.run(tasks.rollback)
    assert list_steps(site, "undo") == [
        f"{name} {step}" for name in names[::-1] for step in ("undo", "wait_until_healthy")
    ]
    assert f"The cluster runs {RELEASE} again" in site.notes
    assert [change.action for name in names for change in site.deployment.report.changes[name]] == ["restore"] * len(
        names
    )
    require_data(site, RELEASE)
    refuse(site, naming(Code.NO_EARLIER_VERSION), partial(site.run, tasks.rollback))


def test_a_rollback_takes_back_the_files_of_machines_that_have_not_restarted(three: Site) -> None:
    interrupt_upgrade(three, "master-1 switch")
    policy = f"{KUBERNETES}/audit-policy.yaml"
    three["master-2"].files[policy] += "# of the next release"
    three.run(tasks.rollback)
    assert three.list_calls("undo", "commit") == [f"{name} {step}" for step in ("undo", "commit") for name in THREE]
    assert "next release" not in three["master-2"].files[policy]
    require_data(three, RELEASE)


def test_a_rollback_needs_all_machines(site: Site) -> None:
    upgrade(site)
    refuse(
        site, naming(Code.MACHINES_MISSING, "start worker-1"), partial(site.run, tasks.rollback), without=["worker-1"]
    )


def test_a_rollback_loses_no_later_change(site: Site) -> None:
    upgrade(site)
    site.flags[KUBELET] = ("--max-pods=20",)
    site.apply()
    refuse(site, naming(Code.CHANGED_SINCE_UPGRADE), partial(site.run, tasks.rollback))


def test_a_rollback_keeps_data_in_a_new_format_readable(site: Site) -> None:
    site.release = build_release(1, RELEASE.data_format + 1)
    site.apply()
    refuse(site, naming(Code.DATA_FORMAT_NEWER), partial(site.run, tasks.rollback))


def test_a_rollback_keeps_the_quorum(three: Site) -> None:
    upgrade(three)
    three["master-1"].crashes[ETCD] = ""
    with pytest.raises(StepFailed, match=naming(Code.QUORUM_AT_RISK, "master-3")):
        three.run(tasks.rollback)
    assert three.list_calls("undo") == ["worker-1 undo"]
