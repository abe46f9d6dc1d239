"""Jobs: each pod is counted exactly once, until enough have succeeded or too many have failed."""

import hypothesis.strategies as st
import pytest
from hypothesis import given, settings

from k8sfromscratch.api.objects import is_deleting
from k8sfromscratch.components.controller_manager.decisions.jobs import job, job_pods
from k8sfromscratch.components.controller_manager.decisions.jobs.job_backoff import Streak
from k8sfromscratch.components.controller_manager.decisions.jobs.job_indexes import Indexes
from k8sfromscratch.core import objects
from tests.support.cluster.controller_manager.job_plan import World, a_job
from tests.support.effort import choose


def test_a_job_completes_after_its_pod_was_counted(make):
    world = World(make, a_job(make))
    world.step()
    (name,) = world.running
    pod = world.pods[name]
    assert pod["metadata"]["labels"] == world.job["spec"]["template"]["metadata"]["labels"]
    assert pod["metadata"]["finalizers"] == ["batch.kubernetes.io/job-tracking"]
    assert world.job["status"]["startTime"] == make.at(0)
    world.step()
    assert world.job["status"]["active"] == 1
    world.end(name, "Succeeded")
    world.seconds = 5
    world.step()
    assert world.job["status"]["uncountedTerminatedPods"] == {"succeeded": [pod["metadata"]["uid"]]}
    world.settle()
    status = world.job["status"]
    assert status["succeeded"] == 1 and "active" not in status and status["uncountedTerminatedPods"] == {}
    assert world.conditions() == ["SuccessCriteriaMet", "Complete"]
    assert status["completionTime"] == make.at(5)
    assert world.events == ["Completed"]
    assert objects.finalizers(world.pods[name]) == [], "the finished pod stays for its logs, but nothing holds it"


def test_the_number_of_pods_is_limited_by_parallelism_and_completions(make):
    world = World(make, a_job(make, parallelism=3, completions=4))
    world.step()
    assert len(world.running) == 3
    for name in world.running:
        world.end(name, "Succeeded")
    world.settle()
    assert len(world.running) == 1


def test_a_work_queue_completes_after_one_success_and_the_end_of_all_pods(make):
    world = World(make, a_job(make, parallelism=2, completions=None))
    world.step()
    first, second = world.running
    world.end(first, "Succeeded")
    world.settle()
    assert world.running == [second] and world.conditions() == []
    world.end(second, "Succeeded")
    world.settle()
    assert world.conditions()[-1] == "Complete" and world.job["status"]["succeeded"] == 2


def test_failed_pods_are_retried_with_growing_delays_until_the_limit(make):
    world = World(make, a_job(make, backoffLimit=2))
    for pause in (10, 20, None):
        world.settle()
        (name,) = world.running
        world.end(name, "Failed")
        world.settle()
        plan = world.step()
        assert world.running == [] and plan.requeue_after_s == pause
        world.seconds += pause or 0
    assert world.conditions() == ["FailureTarget", "Failed"]
    assert world.job["status"]["failed"] == 3 and world.events == ["BackoffLimitExceeded"]


def test_the_delay_after_more_than_1024_failed_pods_is_the_longest_one(make):
    world = World(make, a_job(make, parallelism=1100, completions=1100, backoffLimit=5000))
    world.settle()
    assert len(world.running) == 1100
    for name in world.running:
        world.end(name, "Failed")
    world.settle()
    assert (world.running, world.step().requeue_after_s) == ([], 600)


def test_running_pods_are_deleted_at_the_deadline(make):
    world = World(make, a_job(make, activeDeadlineSeconds=30))
    world.step()
    assert world.step().requeue_after_s == 30
    world.seconds = 30
    world.settle()
    assert world.running == [] and world.conditions() == ["FailureTarget", "Failed"]
    assert world.job["status"]["conditions"][-1]["reason"] == "DeadlineExceeded"


def test_a_passed_deadline_sets_no_timer(make):
    world = World(make, a_job(make, activeDeadlineSeconds=30))
    world.step()
    world.seconds = 31
    assert world.step().requeue_after_s is None


@pytest.mark.parametrize(
    ("policy", "limit", "phase", "field", "restarts", "has_failed"),
    [
        ("OnFailure", 3, "Running", "containerStatuses", (1, 1), False),
        ("OnFailure", 3, "Running", "containerStatuses", (1, 2), True),
        ("OnFailure", 3, "Pending", "initContainerStatuses", (3, 0), True),
        ("OnFailure", 3, "Succeeded", "containerStatuses", (3, 3), False),
        ("OnFailure", 0, "Running", "containerStatuses", (0, 0), False),
        ("OnFailure", 0, "Running", "containerStatuses", (0, 1), True),
        ("Never", 3, "Running", "initContainerStatuses", (3, 3), False),
    ],
)
def test_restarts_count_against_the_backoff_limit(make, policy, limit, phase, field, restarts, has_failed):
    world = World(make, a_job(make, parallelism=2, completions=4, backoffLimit=limit))
    world.job["spec"]["template"]["spec"]["restartPolicy"] = policy
    world.step()
    for pod, count in zip(world.pods.values(), restarts, strict=True):
        pod["status"] = {"phase": phase, field: [{"restartCount": count}]}
    world.settle()
    assert world.events == (["BackoffLimitExceeded"] if has_failed else [])


def test_suspend_and_resume(make):
    world = World(make, a_job(make, parallelism=2, completions=2))
    world.step()
    world.job["spec"]["suspend"] = True
    world.settle()
    assert world.running == [] and world.conditions() == ["Suspended"] and "startTime" not in world.job["status"]
    assert "failed" not in world.job["status"], "to be stopped is not to fail"
    world.job["spec"]["suspend"] = False
    world.seconds = 60
    world.settle()
    assert len(world.running) == 2 and world.conditions() == [] and world.job["status"]["startTime"] == make.at(60)
    assert world.events == ["Suspended", "Resumed"]


def test_pods_deleted_by_a_lower_parallelism_do_not_count_as_failed(make):
    world = World(make, a_job(make, parallelism=3, completions=3, backoffLimit=0))
    world.step()
    world.job["spec"]["parallelism"] = 1
    world.settle()
    assert len(world.running) == 1 and world.conditions() == [] and "failed" not in world.job["status"]


def test_each_index_gets_one_pod_with_its_number(make):
    world = World(make, a_job(make, parallelism=2, completions=3, completionMode="Indexed"))
    world.step()
    indexes = {job_pods.completion_index(world.pods[name]): name for name in world.running}
    assert set(indexes) == {0, 1}
    pod = world.pods[indexes[1]]
    assert pod["spec"]["hostname"] == "work-1" and pod["metadata"]["generateName"] == "work-1-"
    assert pod["spec"]["containers"][0]["env"][0]["name"] == "JOB_COMPLETION_INDEX"
    world.end(indexes[1], "Succeeded")
    world.settle()
    assert world.job["status"]["completedIndexes"] == "1" and world.job["status"]["succeeded"] == 1
    assert {job_pods.completion_index(world.pods[name]) for name in world.running} == {0, 2}


@pytest.mark.parametrize("text", ["", "0", "0-2", "0,1,3,5-9", "0,2,3"])
def test_lists_of_indexes_round_trip(text):
    assert str(Indexes.parse(text)) == text


def test_finished_jobs_and_jobs_of_other_controllers_are_ignored(make):
    done = a_job(make, status={"conditions": [{"type": "Complete", "status": "True"}]})
    assert job.plan(done, [], [], Streak(), make.now).steps == ()
    assert job.plan(a_job(make, managedBy="example.com/x"), [], [], Streak(), make.now).steps == ()


def test_pods_of_a_deleted_job_lose_their_finalizer(make):
    world = World(make, a_job(make))
    world.step()
    world.job["metadata"]["deletionTimestamp"] = make.at(0)
    world.step()
    assert [objects.finalizers(pod) for pod in world.pods.values()] == [[]]


def test_an_adopted_pod_is_counted(make):
    world = World(make, a_job(make))
    world.step()
    (name,) = world.running
    metadata = world.pods[name]["metadata"]
    metadata["ownerReferences"], metadata["finalizers"] = [], []
    world.end(name, "Succeeded")
    confirm, patch = world.step().steps
    assert (confirm.name, patch.name) == ("work", name)
    assert objects.is_controlled_by(world.pods[name], world.job)
    assert objects.finalizers(world.pods[name]) == [job_pods.FINALIZER]
    world.settle()
    assert world.conditions()[-1] == "Complete" and world.job["status"]["succeeded"] == 1 and len(world.pods) == 1


def test_a_pod_with_changed_labels_is_released_and_replaced(make):
    world = World(make, a_job(make))
    world.step()
    (name,) = world.running
    world.pods[name]["metadata"]["labels"] = {"app": "batch"}
    world.step()
    assert (objects.owner_references(world.pods[name]), objects.finalizers(world.pods[name])) == ([], [])
    world.step()
    assert len(world.running) == 2 and "failed" not in world.job["status"]


def test_pods_of_a_missing_job_lose_their_finalizer(make):
    world = World(make, a_job(make))
    world.step()
    (pod,) = world.pods.values()
    assert job_pods.job_name(pod) == "work"
    (together,) = job.plan(None, [], [pod], Streak(), make.now).steps
    assert [patch.patch["metadata"]["finalizers"] for patch in together.steps] == [[]]
    orphan = {**pod, "metadata": {**pod["metadata"], "ownerReferences": []}}
    assert job_pods.job_name(orphan) == job_pods.NO_JOB and job_pods.job_name(make.pod("other")) is None


@settings(max_examples=choose(15, search=120))
@given(
    parallelism=st.integers(1, 4),
    completions=st.integers(0, 6),
    script=st.lists(
        st.tuples(st.sampled_from(["step", "succeed", "fail", "delete", "delete-done"]), st.integers(0, 5)), max_size=40
    ),
)
def test_each_success_is_counted_once_even_if_pods_are_deleted(make, parallelism, completions, script):
    world = World(make, a_job(make, parallelism=parallelism, completions=completions, backoffLimit=1000))
    succeeded = 0
    world.step()
    for action, index in script:
        world.seconds += 700  # longer than any delay after failures
        names = (
            world.running
            if action != "delete-done"
            else [n for n, p in world.pods.items() if p["status"]["phase"] == "Succeeded" and not is_deleting(p)]
        )
        if action == "step" or not names:
            world.step()
            assert len(world.running) <= parallelism
            continue
        name = names[index % len(names)]
        if action in ("succeed", "fail"):
            world.end(name, "Succeeded" if action == "succeed" else "Failed")
            succeeded += action == "succeed"
        else:
            world.delete(name)
    world.settle()
    counted = world.job["status"].get("succeeded", 0)
    assert counted == succeeded or world.conditions()[-1:] == ["Complete"]
    for _ in range(30):
        if "Complete" in world.conditions():
            break
        world.seconds += 700
        for name in world.running:
            world.end(name, "Succeeded")
        world.settle()
    assert world.job["status"].get("succeeded", 0) >= completions and "Complete" in world.conditions()


def test_a_job_completes_if_an_earlier_leader_had_a_later_clock(make):
    world = World(make, a_job(make, status={"startTime": make.at(60)}))
    world.settle()
    world.end(world.running[0], "Succeeded")
    world.settle()
    assert world.job["status"]["completionTime"] == make.at(60)


@pytest.mark.parametrize("steps", range(4))
@pytest.mark.parametrize("phase", ["Succeeded", "Failed"])
def test_a_pod_that_ends_during_the_suspension_leads_to_a_valid_status(make, steps, phase):
    world = World(make, a_job(make, backoffLimit=0))
    world.settle()
    (name,), world.is_slow, world.job["spec"]["suspend"] = world.running, True, True
    for _ in range(steps):
        world.step()
    world.end(name, phase)
    world.settle()
    assert world.conditions() and "active" not in world.job["status"]
