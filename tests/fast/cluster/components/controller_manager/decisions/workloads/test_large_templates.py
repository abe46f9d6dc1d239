"""The memory of a plan does not grow with the product of replicas and template size.

A quota may reject the first pod. The plan must not have built the others by then.
"""

import tracemalloc

import pytest

from k8sfromscratch.components.controller_manager.decisions.jobs import job
from k8sfromscratch.components.controller_manager.decisions.jobs.job_backoff import Streak
from k8sfromscratch.components.controller_manager.decisions.workloads import daemonset, replicaset, statefulset
from k8sfromscratch.core.plan import Create, Together
from tests.support.effort import choose

REPLICAS = choose(50, search=200)
NAMES = [f"name-{number}" for number in range(3000)]


def workload(make, kind, **spec):
    container = {"name": "c", "image": "i", "env": [{"name": name, "value": "v"} for name in NAMES]}
    template = {"metadata": {"labels": {"app": "a"}}, "spec": {"containers": [container]}}
    body = {"selector": {"matchLabels": {"app": "a"}}, "template": template, **spec}
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": make.meta("large"), "spec": body, "status": {}}


def plan_stateful_set(make, count):
    claim = {"metadata": {"name": "data", "annotations": dict.fromkeys(NAMES, "v")}, "spec": {}}
    owner = workload(make, "StatefulSet", replicas=count, podManagementPolicy="Parallel", volumeClaimTemplates=[claim])
    return statefulset.plan(owner, [], {}, [], {}, make.now)


def plan_daemon_set(make, count):
    nodes = [make.node(f"n{number}") for number in range(count)]
    return daemonset.plan(workload(make, "DaemonSet"), [], [], {}, nodes, {}, make.now)


def plan_replica_set(make, count):
    return replicaset.plan(workload(make, "ReplicaSet", replicas=count), [], [], make.now)


def plan_job(make, count, mode="NonIndexed"):
    return job.plan(
        workload(make, "Job", parallelism=count, completions=count, completionMode=mode), [], [], Streak(), make.now
    )


def plan_indexed_job(make, count):
    return plan_job(make, count, "Indexed")


@pytest.mark.parametrize("plan_for", [plan_stateful_set, plan_daemon_set, plan_replica_set, plan_job, plan_indexed_job])
def test_a_plan_for_many_pods_needs_little_more_memory_than_one_for_one_pod(make, plan_for):
    def measure_peak_bytes(count):
        tracemalloc.start()
        try:
            plan = plan_for(make, count)
            peak_bytes = tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()
        writes = [write for step in plan.steps for write in (step.steps if isinstance(step, Together) else (step,))]
        assert sum(isinstance(write, Create) and write.resource.kind == "Pod" for write in writes) == count
        return peak_bytes

    assert measure_peak_bytes(REPLICAS) < 2 * measure_peak_bytes(1)
