"""Jobs: rules and limits decide what the failure of a pod means, and when an indexed Job has succeeded."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.api.objects import annotations_of
from k8sfromscratch.components.controller_manager.decisions.jobs import job_pods, job_policies
from k8sfromscratch.components.controller_manager.decisions.jobs.job_indexes import Indexes
from k8sfromscratch.core import objects
from tests.support.checks.instructions import count_instructions
from tests.support.cluster.controller_manager.job_plan import World, a_job

FAILURES = "batch.kubernetes.io/job-index-failure-count"


def indexed(make, **spec):
    return World(make, a_job(make, completionMode="Indexed", backoffLimit=2147483647, **spec))


def fail(world, name, code=1, **condition):
    world.end(name, "Failed")
    status = world.pods[name]["status"]
    status["containerStatuses"] = [
        {"name": "c", "state": {"terminated": {"exitCode": code, "finishedAt": world.make.at(world.seconds)}}}
    ]
    status["conditions"] = [condition] if condition else []


def run(world, outcome, minutes=60):
    """Ends each pod as `outcome(index)` says, and lets time pass, until the Job has ended."""
    for _ in range(minutes):
        world.settle()
        for name in world.running:
            index = job_pods.completion_index(world.pods[name])
            world.end(name, "Succeeded") if outcome(index) == 0 else fail(world, name, outcome(index))
        world.seconds += 60
    world.settle()


def last_condition(world):
    return world.job["status"]["conditions"][-1]


def test_a_rule_for_an_exit_code_ends_the_job(make):
    rule = {"action": "FailJob", "onExitCodes": {"containerName": "c", "operator": "In", "values": [42]}}
    world = World(make, a_job(make, parallelism=2, completions=2, podFailurePolicy={"rules": [rule]}))
    world.step()
    fail(world, world.running[0], 42)
    world.settle()
    assert last_condition(world)["reason"] == "PodFailurePolicy"
    assert "failed with exit code 42 matching FailJob rule at index 0" in last_condition(world)["message"]
    assert world.conditions() == ["FailureTarget", "Failed"] and world.running == []


def test_ignored_failures_do_not_count(make):
    """A pod with the condition DisruptionTarget was evicted, and did not fail by itself."""
    rule = {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]}
    world = World(make, a_job(make, backoffLimit=0, podFailurePolicy={"rules": [rule]}))
    world.step()
    first = world.running[0]
    fail(world, first, 137, type="DisruptionTarget", status="True")
    world.settle()
    assert objects.finalizers(world.pods[first]) == [], "it can be deleted"
    world.seconds = 600
    world.settle()
    assert len(world.running) == 1 and "failed" not in world.job["status"]
    fail(world, world.running[0])
    world.settle()
    assert last_condition(world)["reason"] == "BackoffLimitExceeded"


@pytest.mark.parametrize(
    ("operator", "values", "container", "code", "matches"),
    [
        ("In", [1, 2], None, 2, True),
        ("In", [1, 2], None, 3, False),
        ("NotIn", [1, 2], None, 3, True),
        ("NotIn", [1], None, 0, False),
        ("In", [1], "other", 1, False),
    ],
)
def test_exit_codes(make, operator, values, container, code, matches):
    codes = {"operator": operator, "values": values, **({"containerName": container} if container else {})}
    world = World(make, a_job(make, podFailurePolicy={"rules": [{"action": "Count", "onExitCodes": codes}]}))
    world.step()
    (name,) = world.running
    fail(world, name, code)
    assert (job_policies.match_failure(world.job, world.pods[name]) is not None) == matches


def test_each_index_has_its_own_limit(make):
    """Odd indexes fail twice each, and all others succeed."""
    world = indexed(make, parallelism=2, completions=4, backoffLimitPerIndex=1)
    run(world, lambda index: index % 2)
    status = world.job["status"]
    assert (status["completedIndexes"], status["failedIndexes"]) == ("0,2", "1,3")
    assert (status["succeeded"], status["failed"]) == (2, 4)
    assert last_condition(world)["type"] == "Failed" and last_condition(world)["reason"] == "FailedIndexes"


def test_the_number_of_failures_survives_the_deletion_of_pods(make):
    world = indexed(make, parallelism=1, completions=1, backoffLimitPerIndex=2)
    for failures in range(3):
        world.settle()
        (name,) = world.running
        assert annotations_of(world.pods[name])[FAILURES] == str(failures)
        fail(world, name)
        world.settle()
        if failures < 2:
            assert objects.finalizers(world.pods[name]), "it contains the number until its successor exists"
        for finished in [name for name, pod in world.pods.items() if not objects.finalizers(pod)]:
            del world.pods[finished]
        world.seconds += 600
    assert world.job["status"]["failedIndexes"] == "0"


def test_too_many_failed_indexes_end_the_job(make):
    world = indexed(make, parallelism=4, completions=4, backoffLimitPerIndex=0, maxFailedIndexes=1)
    world.step()
    for name in world.running[:2]:
        fail(world, name)
    world.settle()
    assert last_condition(world)["reason"] == "MaxFailedIndexesExceeded" and world.running == []


def test_a_rule_can_end_an_index(make):
    rule = {"action": "FailIndex", "onExitCodes": {"operator": "In", "values": [42]}}
    world = indexed(make, parallelism=2, completions=2, backoffLimitPerIndex=5, podFailurePolicy={"rules": [rule]})
    run(world, lambda index: 42 if index else 0, minutes=2)
    status = world.job["status"]
    assert (status["completedIndexes"], status["failedIndexes"], status["failed"]) == ("0", "1", 1)


@pytest.mark.parametrize(
    ("rule", "succeeded"),
    [({"succeededIndexes": "0"}, [0]), ({"succeededCount": 1}, [2]), ({"succeededIndexes": "0-2"}, [0, 1, 2])],
)
def test_a_success_policy_ends_the_job_early(make, rule, succeeded):
    world = indexed(make, parallelism=3, completions=3, successPolicy={"rules": [rule]})
    world.step()
    for name in world.running:
        if job_pods.completion_index(world.pods[name]) in succeeded:
            world.end(name, "Succeeded")
    world.settle()
    assert world.conditions() == ["SuccessCriteriaMet", "Complete"] and world.running == []
    assert last_condition(world)["reason"] == "SuccessPolicy"
    assert last_condition(world)["message"] == "Matched rules at index 0"
    assert world.job["status"]["completedIndexes"] == str(Indexes.of(succeeded))
    assert "failed" not in world.job["status"], "the other pods were stopped"


def test_a_pod_is_replaced_after_its_end_if_the_policy_says_so(make):
    for policy, replaced in (("Failed", 0), ("TerminatingOrFailed", 1)):
        world = World(make, a_job(make, podReplacementPolicy=policy))
        world.step()
        (name,) = world.running
        world.pods[name]["metadata"]["deletionTimestamp"] = make.at(-60)  # the kubelet has not stopped it yet
        world.settle()
        assert len(world.running) == replaced


def test_the_work_does_not_grow_with_the_number_of_indexes(make):
    rules = [{"succeededIndexes": "1-2147483646", "succeededCount": 2}]
    world = indexed(make, completions=2**31 - 1, parallelism=1, successPolicy={"rules": rules})
    run(world, lambda index: 0, minutes=5)
    assert (world.job["status"]["completedIndexes"], last_condition(world)["type"]) == ("0-2", "Complete")


def test_failed_indexes_have_priority_over_the_success_policy(make):
    rules = [{"succeededCount": 1}]
    world = indexed(make, parallelism=2, completions=2, backoffLimitPerIndex=0, successPolicy={"rules": rules})
    run(world, lambda index: 1 - index, minutes=1)
    assert (last_condition(world)["type"], last_condition(world)["reason"]) == ("Failed", "FailedIndexes")


def test_an_index_that_waits_keeps_its_place_and_its_failure_counts_later(make):
    world = indexed(make, parallelism=1, completions=3, backoffLimitPerIndex=2)
    world.step()
    fail(world, world.running[0])
    world.settle()
    assert (world.running, world.step().requeue_after_s, world.job["status"].get("failed")) == ([], 10, None)
    world.seconds = 10
    world.settle()
    assert [job_pods.completion_index(world.pods[name]) for name in world.running] == [0]
    assert world.job["status"]["failed"] == 1


def test_a_plan_does_not_expand_the_ranges_of_the_status(make):
    def count(size):
        world = indexed(make, parallelism=2, completions=3 * size, backoffLimitPerIndex=0)
        world.job["status"] = {"completedIndexes": f"0-{size - 1}", "failedIndexes": f"{size + 1}-{2 * size}"}
        instructions = count_instructions(world.step)
        assert {job_pods.completion_index(pod) for pod in world.pods.values()} == {size, 2 * size + 1}
        return instructions

    few = count(10)
    assert count(10_000) < 1.25 * few


@given(*[st.sets(st.integers(0, 12))] * 2, st.integers(0, 14))
def test_ranges_of_indexes_behave_like_sets(first, second, end):
    left, right = Indexes.parse(str(Indexes.of(first))), Indexes.of(second)
    assert (list(left | right), list(left - right)) == (sorted(first | second), sorted(first - second))
    assert list(left.find_missing(end)) == sorted(set(range(end)) - first)
    assert list(left.keep_below(end)) == sorted(set(range(end)) & first)
    assert (len(left), end in left, None in left) == (len(first), end in first, False)
