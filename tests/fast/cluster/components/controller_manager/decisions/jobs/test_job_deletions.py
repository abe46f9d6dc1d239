"""Jobs whose pods are deleted: by users, after a failure, or because the Job has become smaller."""

import pytest

from k8sfromscratch.components.controller_manager.decisions.jobs import job, job_pods
from k8sfromscratch.components.controller_manager.decisions.jobs.job_backoff import find_end
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import Patch
from tests.support.cluster.controller_manager.job_plan import World, a_job


def start(make, **spec):
    world = World(make, a_job(make, **spec))
    world.step()
    return world


def by_index(world):
    return {job_pods.completion_index(world.pods[name]): name for name in world.running}


def test_a_terminating_pod_fails_the_job_at_once_and_the_job_ends_after_it(make):
    world = start(make, backoffLimit=0)
    world.is_slow = True
    world.pods["p0"]["metadata"]["deletionTimestamp"] = make.at(30)
    world.settle()
    status = world.job["status"]
    assert (world.running, world.conditions(), status["failed"], status["terminating"]) == ([], ["FailureTarget"], 1, 1)
    world.end("p0", "Succeeded")
    world.settle()
    assert world.conditions()[-1] == "Failed" and "succeeded" not in world.job["status"]


def test_the_pods_of_a_failed_job_count_before_they_have_ended(make):
    world = start(make, backoffLimit=0, parallelism=3, completions=3, podReplacementPolicy="Failed")
    world.is_slow = True
    world.end("p0", "Failed")
    world.settle()
    status = world.job["status"]
    assert (world.conditions(), status["failed"], status["terminating"]) == (["FailureTarget"], 3, 2)


def test_the_delay_continues_after_the_failed_pods_were_removed(make):
    world = start(make)
    for delay_s in (10, 20):
        world.delete(world.running[0])
        world.settle()
        assert (world.pods, world.step().requeue_after_s) == ({}, delay_s)
        world.seconds += delay_s
        world.settle()


def test_a_success_ends_the_delay(make):
    world = start(make, parallelism=2, completions=4)
    world.end("p0", "Failed")
    world.settle()
    world.end("p1", "Succeeded")
    world.step()
    assert len(world.running) == 2


def test_suspended_pods_cause_no_delay_while_they_terminate(make):
    world = start(make)
    world.is_slow = True
    for suspend in (True, False):
        world.job["spec"]["suspend"] = suspend
        world.settle()
    assert world.running == ["p1"]


def test_the_end_of_a_pod_is_the_best_known_time(make):
    def ended(name, at_s):
        return {"name": name, "state": {"terminated": {"finishedAt": make.at(at_s)}}}

    pod = make.pod("p", ready=True, deletionTimestamp=make.at(30), deletionGracePeriodSeconds=30)
    assert find_end(pod) == make.now
    pod["spec"]["initContainers"] = [{"name": "side", "restartPolicy": "Always"}]
    pod["status"] = make.pod("p", ready_s=7)["status"] | {"initContainerStatuses": [{"name": "side"}]}
    pod["status"]["containerStatuses"] = [ended("c", 1)]
    assert find_end(pod) == make.later(-7)
    pod["status"]["initContainerStatuses"] = [ended("side", 2)]
    assert find_end(pod) == make.later(2)


def test_a_smaller_indexed_job_loses_its_highest_indexes(make):
    world = start(make, parallelism=3, completions=3, completionMode="Indexed")
    world.end("p0", "Failed")
    world.settle()
    world.seconds = 60
    world.settle()
    world.job["spec"] |= {"parallelism": 2, "completions": 2}
    world.settle()
    assert by_index(world) == {0: "p3", 1: "p1"} and world.job["status"]["failed"] == 1


def test_a_second_pod_of_an_index_is_deleted(make):
    world = start(make, parallelism=2, completions=2, completionMode="Indexed")
    world.pods["p1"]["metadata"]["annotations"][job_pods.COMPLETION_INDEX] = "0"
    world.pods["p1"]["spec"]["nodeName"] = "n1"
    world.settle()
    assert by_index(world) == {0: "p1", 1: "p2"} and "failed" not in world.job["status"]


def test_a_lower_parallelism_deletes_the_pods_that_have_not_started(make):
    world = start(make, parallelism=3, completions=3)
    world.pods["p2"]["spec"]["nodeName"] = "n1"
    world.job["spec"]["parallelism"] = 1
    world.settle()
    assert world.running == ["p2"]


def test_finished_pods_are_released_although_new_ones_are_rejected(make):
    world = start(make, completions=2)
    world.end("p0", "Succeeded")
    world.step()
    plan = job.plan(world.job, [world.pods["p0"]], (), world.streak, make.now)
    *_, releases = plan.conclude(("exceeded quota",))
    assert [(type(step), step.name) for step in releases.steps] == [(Patch, "p0")]


@pytest.mark.parametrize(("length", "prefix"), [(55, "j" * 55), (58, "j" * 55)])
def test_the_name_and_the_hostname_of_a_pod_contain_its_index(make, length, prefix):
    the_job = a_job(make, completionMode="Indexed")
    the_job["metadata"]["name"] = "j" * length
    the_job["spec"]["template"]["spec"]["hostname"] = "own"
    pod = job_pods.build_pod(the_job, 0, {})
    assert (pod["metadata"]["generateName"], pod["spec"]["hostname"]) == (f"{prefix}-0-", f"{objects.name(the_job)}-0")
