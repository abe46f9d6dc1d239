"""Changes of a cluster that has a failure already, and reboots. `test_damage.py` tests that the advice repairs it."""

from functools import partial

import pytest

from k8sfromscratch import tasks
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.rollout import APISERVER, KUBELET
from k8sfromscratch.provisioning.model.decisions.topology import QUOTA_BYTES
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.site import PAUSE_S, Site
from tests.support.provisioner.on_fakes.fixtures import ONE, THREE, both_shapes, refuse, require_data


def test_an_earlier_failure_takes_no_change_back(three: Site) -> None:
    three["worker-1"].crashes[KUBELET], three.flags = "", {APISERVER: ("--event-ttl=2h",), KUBELET: ("--max-pods=30",)}
    with pytest.raises(StepFailed, match=naming(Code.EARLIER_FAILURES, "Cause: kubelet.service on worker-1")):
        three.apply()
    assert three.list_calls("undo") == [] and len(three.list_calls("commit")) == len(THREE)


def test_a_new_failure_beside_an_earlier_one_does(three: Site) -> None:
    three["master-1"].crashes[KUBELET], three["worker-1"].crashes[KUBELET] = "", "--max-pods=30"
    three.flags = {KUBELET: ("--max-pods=30",)}
    with pytest.raises(StepFailed, match=naming(Code.ROLLED_BACK, "master-1, master-2, master-3, worker-1")):
        three.apply()


def test_machines_join_and_leave_while_the_first_master_is_off(three: Site) -> None:
    three["master-1"].is_on, three.store.addons = False, ""
    three.list_machines(*THREE[:3], "master-4", "master-5", "worker-2")
    three.apply(prune=True, skip_unreachable=True)
    assert len(three.store.voters) == 5 and three.store.nodes.keys() == three.listed.keys() and three.store.addons
    three["master-1"].is_on = True
    three.run(tasks.check)
    assert "master-1 has missed a deployment" in three.notes
    three.apply()
    require_data(three)
    three.run(tasks.check)
    assert three.notes == ""


@pytest.mark.parametrize(("name", "limit_s"), [("master-3", 15), ("worker-1", 45)])
def test_a_machine_that_hangs_after_the_login_adds_little_time(three: Site, name: str, limit_s: int) -> None:
    """A worker's first command also reads it, so it has a longer limit."""

    def measure_s(**damage: bool) -> float:
        three.load(start)
        vars(three[name]).update(damage)
        three.apply(skip_unreachable=True)
        return three.elapsed_s

    start = three.save()
    assert measure_s(hangs=True) <= measure_s(is_on=False) + limit_s


def test_masters_that_die_during_a_run_end_its_wait(three: Site) -> None:
    def lose_quorum() -> None:
        three["master-2"].is_on = three["master-3"].is_on = False

    before_s = three.elapsed_s
    three.store.addons = ""  # a run without changes would use its first test of the health
    with pytest.raises(StepFailed, match=naming(Code.SERVICE_UNHEALTHY, "Cause: master-2")) as raised:
        three.apply(without=THREE[1:], after={"master-1 apply_objects": lose_quorum})
    assert "end of its log" not in str(raised.value) and three.elapsed_s - before_s < PAUSE_S + 30


def test_a_full_etcd_is_defragmented_one_member_at_a_time_without_a_restart(three: Site) -> None:
    three.store.history_bytes = QUOTA_BYTES
    three.apply()
    defragmented = [f"{name} defragment_member" for name in THREE[:3]]
    assert three.list_calls()[:-8] == ["master-1 compact_store", *defragmented, "master-1 clear_space_alarm"]


def test_a_quota_below_the_data_is_refused(site: Site) -> None:
    site.settings["etcd_flags"] = "--quota-backend-bytes=1000"
    refuse(site, naming(Code.ETCD_FULL, "master-1"))


@both_shapes
def test_each_machine_reboots_after_its_drain(site: Site, names: tuple[str, ...]) -> None:
    site.run(lambda: tasks.reboot(update=True))
    steps = ("{} prepare_update", "master-1 drain", "{} update_system", "{} reboot", "master-1 uncordon")
    assert site.list_calls() == [step.format(name) for name in names for step in steps]
    require_data(site)


def test_a_reboot_keeps_the_quorum_and_pods_without_a_controller(three: Site) -> None:
    three["master-3"].is_on, three.store.nodes["worker-1"].unmanaged_pods = False, ("default/alone",)
    for nodes, problem in (
        ("", naming(Code.MACHINES_MISSING, "master-3")),
        ("master-1", naming(Code.QUORUM_AT_RISK)),
        ("worker-1", naming(Code.UNMANAGED_PODS, "default/alone")),
    ):
        refuse(three, problem, partial(three.run, partial(tasks.reboot, nodes)))


def test_a_reboot_stops_at_a_machine_that_does_not_return(site: Site) -> None:
    with pytest.raises(
        StepFailed, match=naming(Code.REBOOT_FAILED, "master-1", f"`kfs cluster reboot {' '.join(ONE)}`")
    ):
        site.run(tasks.reboot, after={"master-1 reboot": lambda: setattr(site["master-1"], "is_on", False)})
    assert site["worker-1"].boots == 0


@both_shapes
def test_machines_get_a_new_size_one_at_a_time(site: Site, names: tuple[str, ...]) -> None:
    site.apply(machine_resize="cpus from 1 to 2", machine_resize_command=["true"])
    steps = [call.split()[1] for call in site.list_calls() if call.endswith(("drain", "uncordon"))]
    assert steps == ["drain", "uncordon"] * len(names)


def test_a_failed_resize_stops_before_the_next_machine(three: Site) -> None:
    with pytest.raises(StepFailed, match=naming(Code.REBOOT_FAILED, "size of master-1")):
        three.apply(machine_resize="cpus from 1 to 2", machine_resize_command=["false"])
    assert len(three.list_calls("drain")) == 1
    three.apply()
    assert len(three.list_calls("uncordon")) == 1
