"""A new machine proves that it starts containers, and old pods can still start theirs after a change of the runtime."""

from copy import deepcopy

import pytest

from k8sfromscratch import tasks
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.disruption.decisions.workloads import Pod, Workload, Workloads
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.rollout.decisions.sandboxes import plan_rounds
from tests.fast.provisioner.on_fakes.conftest import install
from tests.support.checks.error_codes import naming
from tests.support.fake_machines.site import NEXT_RELEASE


def test_a_machine_that_starts_no_container_does_not_join_and_keeps_nothing(empty):
    site = install(empty, ("master-1", "worker-1"))
    site.list_machines("master-1", "worker-1", "worker-2")
    site["worker-2"].container_problem = "failed to mount: invalid argument"
    before = deepcopy(site["worker-2"])
    with pytest.raises(StepFailed, match=naming(Code.CONTAINER_TRIAL_FAILED, "/var/lib/containerd", "failed to mount")):
        site.apply()
    assert site["worker-2"] == before


@pytest.fixture
def site(empty):
    """All replicas have sandboxes in which no container starts."""
    site = install(empty, ("master-1", "worker-1"))
    site.start_applications()
    for replica in site.world.applications.replicas:
        site[replica.node].stale_pods |= {f"default/{replica.name}"}
    site["worker-1"].stale_pods |= {"default/bare", "default/job"}
    site["worker-1"].finishing_pods = ("default/job",)
    return site


@pytest.mark.parametrize("command", ["apply", "upgrade", "rollback"])
def test_pods_with_a_stale_sandbox_restart_one_replica_at_a_time(site, command, monkeypatch):
    applications = site.world.applications
    if command != "apply":
        site.release = NEXT_RELEASE
    if command == "rollback":
        stale = {name: host.stale_pods for name, host in site.world.hosts.items()}
        site.apply()
        for name, pods in stale.items():
            site[name].stale_pods = pods
    restart = applications.restart
    served = []

    def observe(pods):
        restart(pods)
        served.append(any(replica.application == "web" for replica in applications.list_serving(site.world)))

    monkeypatch.setattr(applications, "restart", observe)
    site.run(tasks.rollback) if command == "rollback" else site.apply()
    assert {pod for host in site.world.hosts.values() for pod in host.stale_pods} == {"default/job"}
    assert len(served) > 1 and all(served)
    assert applications.list_serving(site.world) == applications.replicas


def test_the_plan_names_these_pods_and_restarts_none(site):
    before = site["worker-1"].stale_pods
    site.apply(is_dry=True)
    planned = {change.subject for change in site.deployment.report.changes["worker-1"] if change.action == "restart"}
    assert planned == {f"pod {pod}" for pod in before - {"default/job"}} and site["worker-1"].stale_pods == before


def test_replicas_on_one_node_take_turns_after_the_pods_that_are_not_ready():
    web = Workload((Pod("a/web-0", "n"), Pod("a/web-1", "n", "it waits"), Pod("a/web-2", "n"), Pod("a/web-3", "other")))
    found = Workloads({"web": web, "db": Workload((Pod("a/db", "n"),))}, {})
    rounds = plan_rounds(["a/web-0", "a/web-1", "a/web-2", "a/db", "a/bare"], found)
    assert rounds == [["a/bare", "a/web-1"], ["a/db", "a/web-0"], ["a/web-2"]]
