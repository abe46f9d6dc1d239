"""Commands are judged by the user's applications. The fake machines also check after each call that no acknowledged row
is lost, and that one of two replicas serves. `make soak` kills each command at each step.
"""

from collections.abc import Callable
from functools import partial

import pytest

from k8sfromscratch import tasks
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.model.decisions.rollout import KUBELET
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.applications import Replica
from tests.support.fake_machines.site import NEXT_RELEASE, RELEASE, Site
from tests.support.provisioner.on_fakes.applications import (
    COMMANDS,
    Command,
    prepare_backup,
    prepare_drain,
    prepare_move,
    prepare_reboot,
    prepare_removal,
    prepare_upgrade,
    site,
)
from tests.support.provisioner.on_fakes.fixtures import back_up, build_restore

__all__ = ["site"]


def find(site: Site, name: str) -> Replica:
    replica = site.world.applications.find(name)
    assert replica is not None
    return replica


@pytest.mark.parametrize("prepare", COMMANDS)
def test_a_command_ends_when_all_replicas_serve(site: Site, prepare: Callable[[Site], Command]) -> None:
    prepare(site)()
    site.require_applications()
    assert site.store.record == {}


@pytest.mark.parametrize("prepare", [prepare_reboot, prepare_drain, prepare_removal, prepare_move, prepare_backup])
def test_a_command_names_a_workload_that_does_not_return(site: Site, prepare: Callable[[Site], Command]) -> None:
    find(site, "db-0").is_broken = True
    with pytest.raises(StepFailed, match=naming(Code.WORKLOADS_MISSING, "StatefulSet default/db has 1 of 2", "db-0")):
        prepare(site)()
    assert "worker-1" in site.store.nodes and not site.store.nodes["worker-1"].cordoned_by


def test_no_command_succeeds_while_the_pods_of_an_earlier_one_are_down(site: Site) -> None:
    find(site, "db-0").is_broken = True
    for command in (prepare_reboot(site), site.apply):
        with pytest.raises(StepFailed, match=naming(Code.WORKLOADS_MISSING)):
            command()
    with pytest.raises(StepFailed, match=naming(Code.CLUSTER_UNHEALTHY, "has not returned", "default/db")):
        site.run(tasks.check)
    with pytest.raises(StepFailed, match=naming(Code.WORKLOAD_AT_RISK, "worker-2", "default/db")):
        site.run(partial(tasks.reboot, "worker-2"))
    find(site, "db-0").is_broken = False
    site.apply()
    assert site.store.record == {}


def test_a_workload_that_was_down_before_fails_no_command(site: Site) -> None:
    site.world.applications.create("broken", 1, has_volume=False)
    find(site, "broken-0").is_broken = True
    site.run(tasks.reboot)
    assert {f"{name} reboot" for name in site.listed} <= {*site.list_calls()}
    serving = site.world.applications.list_serving(site.world)
    assert [replica.name for replica in site.world.applications.replicas if replica not in serving] == ["broken-0"]


def test_an_upgrade_that_breaks_a_pod_goes_back(site: Site) -> None:
    def set_broken(is_broken: bool) -> None:
        find(site, "web-0").is_broken = is_broken
        find(site, "web-0").starting_s = 1

    hooks = {"worker-1 switch": partial(set_broken, True), "worker-1 undo": partial(set_broken, False)}
    with pytest.raises(StepFailed, match=naming(Code.WORKLOADS_MISSING, Code.ROLLED_BACK, "runs as before")):
        prepare_upgrade(site)(after=hooks)
    assert "worker-2 switch" not in site.list_calls()
    site.require_health(RELEASE)


def test_a_failure_to_go_back_names_what_is_left(site: Site) -> None:
    site["worker-2"].crashes[KUBELET] = NEXT_RELEASE.version
    state = "Rolled back: worker-2. Unfinished, and perhaps cordoned: worker-1. Not begun: master-1."
    with pytest.raises(StepFailed, match=naming(Code.ROLLBACK_FAILED, state)):
        prepare_upgrade(site)(failing=("worker-1 undo",))


def test_a_plan_names_the_workloads_that_a_step_interrupts(site: Site) -> None:
    site.world.applications.create("single", 1, has_volume=False)
    for prepare in (prepare_reboot, prepare_removal):
        prepare(site)(is_dry=True)
        (note,) = {note for note in site.deployment.report.notes if "interrupts" in note}
        assert note.startswith("worker-1: ") and "interrupts StatefulSet default/single," in note


def test_a_restore_waits_for_the_workloads_of_the_backup(site: Site) -> None:
    file = back_up(site)
    find(site, "web-0").is_broken = True
    find(site, "web-0").starting_s = 1
    build_restore(site, file)()
    with pytest.raises(StepFailed, match=naming(Code.WORKLOADS_MISSING, "default/web")):
        site.apply()


def test_a_discarded_volume_is_no_reason_to_wait(site: Site) -> None:
    site["worker-3"].free_bytes = site["worker-2"].free_bytes = 2**32
    site.list_machines("master-1", "worker-2", "worker-3")
    site.apply(prune=True, discard_volumes=True)
    assert "worker-1" not in site.store.nodes and "new claim" in site.notes


def test_a_leaving_node_whose_kubelet_crashes_gets_advice_that_repairs_it(site: Site) -> None:
    site["worker-1"].crashes[KUBELET] = ""
    site["worker-1"].start(KUBELET)
    with pytest.raises(StepFailed, match=naming("worker-1 is not ready", "list worker-1 again", Code.VOLUME_IN_USE)):
        prepare_removal(site)()


def test_a_dry_run_of_a_reboot_refuses_what_the_reboot_refuses(site: Site) -> None:
    site.store.nodes["worker-1"].unmanaged_pods = ("default/alone",)
    with pytest.raises(StepFailed, match=naming(Code.UNMANAGED_PODS, "default/alone")):
        prepare_reboot(site)(is_dry=True)
