"""Controllers and the kubelet work even if a stored condition has no type or no status."""

from k8sfromscratch.components.controller_manager.decisions.jobs import job
from k8sfromscratch.components.controller_manager.decisions.jobs.job_backoff import Streak
from k8sfromscratch.components.controller_manager.decisions.nodes import node_lifecycle, taints
from k8sfromscratch.components.controller_manager.decisions.nodes.node_lifecycle import Health, Monitoring
from k8sfromscratch.components.kubelet.pods.decisions.status_patch import build_status_patch
from k8sfromscratch.core import objects
from tests.support.fakes.pod_machine import PodMachine, make_pod

ODD = [{}, {"status": "True"}, {"type": "Ready"}]


def test_the_kubelet_reports_the_status_of_a_pod():
    machine = PodMachine(make_pod("app"))
    machine.settle()
    machine.pod["status"] = {"conditions": ODD}
    status = machine.status()
    assert {c["type"]: c["status"] for c in status["conditions"]}["Ready"] == "True"
    assert build_status_patch(machine.pod, status) is not None


def test_the_job_controller_completes_a_job(make):
    spec = {"parallelism": 1, "completions": 1, "template": {"spec": {"containers": []}}}
    status = {"conditions": [*ODD, {"type": "FailureTarget", "status": "True"}]}
    made = {"apiVersion": "batch/v1", "kind": "Job", "metadata": make.meta("work"), "spec": spec, "status": status}
    result = job.plan(made, [], (), Streak(), make.now)
    assert result.conclude is not None
    (update,) = result.conclude(())
    assert update.object["status"]["conditions"][-1]["type"] == "Failed"


def test_the_node_lifecycle_controller_marks_a_silent_node_as_unknown(make):
    node, pod = (
        make.changed(make.node(), conditions=ODD),
        make.changed(make.pod("a"), conditions=[{}, {"type": "Ready", "status": "True"}]),
    )
    (update,) = node_lifecycle.plan(
        node, Health("", "", make.later(-60), make.now), [pod], node_lifecycle.Zones([node]), make.now, Monitoring()
    ).steps
    assert {c.get("type"): c.get("status") for c in update.object["status"]["conditions"]}["Ready"] == "Unknown"
    marked = node_lifecycle.plan(
        update.object,
        Health("", "", make.later(-60), make.now),
        [pod],
        node_lifecycle.Zones([node]),
        make.now,
        Monitoring(),
    )
    assert len(marked.steps) == 2
    assert taints.desired_taints(node, evict=None, now=make.now) == []
    assert not objects.is_pod_ready({**pod, "status": {"conditions": ODD}})
