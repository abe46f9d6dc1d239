"""Deployments, ReplicaSets and ReplicationControllers."""

import random

from tests.support.oracle.objects import rolling
from tests.support.oracle.trial import Scenario, Trial, scenario


async def change(trial: Trial, *changes, only="deploy rs"):
    """A text is a new image, a number a new size, a dict a change of the spec."""
    await trial.record("start", only)
    for each in changes:
        if isinstance(each, str):
            await trial.set_image("deploy", "d", each)
        else:
            await trial.set("deploy", "d", **(each if isinstance(each, dict) else {"replicas": each}))
        await trial.record(f"then {each}", only)


@scenario()
async def deploy_create_and_update(trial: Trial):
    await trial.workload("deploy", "d", 3)
    await change(trial, "v2", only=None)


@scenario()
async def deploy_one_by_one(trial: Trial):
    await trial.workload("deploy", "d", 3, strategy=rolling(1, 0))
    await change(trial, "v2")
    trial.record_order()


@scenario()
async def deploy_no_surge(trial: Trial):
    await trial.workload("deploy", "d", 3, strategy=rolling(0, 1))
    await change(trial, "bad2", "v3")


@scenario()
async def deploy_proportional_up(trial: Trial):
    await trial.workload("deploy", "d", 10, strategy=rolling(3, 2))
    await change(trial, "bad2", 15)


@scenario()
async def deploy_proportional_down(trial: Trial):
    await trial.workload("deploy", "d", 10)
    await change(trial, "bad2", 4, 1, 0, 5)


@scenario()
async def deploy_proportional_three_sets(trial: Trial):
    await trial.workload("deploy", "d", 6, strategy=rolling(3, 0))
    await change(trial, "bad2", {"paused": True}, "bad3", {"strategy": rolling(5, 0)}, {"paused": False}, 11, 3)


@scenario()
async def deploy_rollover(trial: Trial):
    await trial.workload("deploy", "d", 5)
    await change(trial, "bad2", "bad3", "v4")


@scenario()
async def deploy_rollback(trial: Trial):
    await trial.workload("deploy", "d", 2)
    await change(trial, "v2", "v1", "v2", "bad3", "v2")


@scenario()
async def deploy_paused(trial: Trial):
    await trial.workload("deploy", "d", 2)
    await change(trial, {"paused": True}, "v2", 4, {"paused": False})


@scenario()
async def deploy_created_paused(trial: Trial):
    await trial.workload("deploy", "d", 2, paused=True)
    await change(trial, 3, {"paused": False})


@scenario()
async def deploy_paused_in_rollout(trial: Trial):
    await trial.workload("deploy", "d", 4)
    await change(trial, "bad2", {"paused": True}, 8, 0, 3)


@scenario()
async def deploy_history_limit(trial: Trial):
    await trial.workload("deploy", "d", 1, revisionHistoryLimit=1)
    await change(trial, "v2", "v3", "bad4", "bad5", "v6", {"revisionHistoryLimit": 0})


@scenario()
async def deploy_zero_replicas(trial: Trial):
    await trial.workload("deploy", "d", 0)
    await change(trial, "v2", 2)


@scenario()
async def deploy_recreate(trial: Trial):
    await trial.workload("deploy", "d", 2, strategy={"type": "Recreate"})
    await trial.settle()
    trial.is_holding = True
    await change(trial, "v2", 3)
    trial.is_holding = False
    await trial.record("old pods gone", "deploy rs", wait_s=1)
    trial.record_order()


@scenario()
async def deploy_change_of_strategy(trial: Trial):
    await trial.workload("deploy", "d", 4)
    await change(trial, "bad2", {"strategy": {"type": "Recreate", "rollingUpdate": None}}, 6)


@scenario()
async def deploy_min_ready(trial: Trial):
    await trial.workload("deploy", "d", 2, minReadySeconds=500)
    await change(trial, "v2", {"minReadySeconds": 0})


@scenario()
async def deploy_deadline(trial: Trial):
    await trial.workload("deploy", "d", 2, progressDeadlineSeconds=8)
    await trial.settle()
    await trial.set_image("deploy", "d", "bad2")
    await trial.settle()
    await trial.record("late", "deploy", wait_s=10)
    await change(trial, {"paused": True})
    await trial.set("deploy", "d", paused=False)
    await trial.record("late again", "deploy", wait_s=12)
    await change(trial, "v1")


@scenario()
async def deploy_unready_after_completion(trial: Trial):
    await trial.workload("deploy", "d", 2, progressDeadlineSeconds=4)
    await trial.settle()
    for name in trial.pods():
        await trial.report(name, ready=False)
    await trial.record("unready", "deploy rs", wait_s=6)


@scenario()
async def deploy_under_quota(trial: Trial):
    await trial.add("quota", "q", {"hard": {"pods": "2"}})
    await trial.settle()
    await trial.workload("deploy", "d", 5)
    await trial.record("two of five", "deploy rs quota", wait_s=3)


@scenario()
async def deploy_hash_collision(trial: Trial):
    await trial.workload("deploy", "d", 1)
    await trial.settle()
    await trial.set_image("rs", next(iter(trial.all("rs"))), "other")
    await trial.record("the set has another template", "deploy rs")


@scenario()
async def deploy_adopts_set(trial: Trial):
    await trial.workload("rs", "old", 2)
    await trial.settle()
    await trial.workload("deploy", "d", 3)
    await change(trial, "v2")


@scenario()
async def deploy_orphan_and_create_again(trial: Trial):
    await trial.workload("deploy", "d", 2)
    await change(trial, "v2")
    trial.changes.clear()
    await trial.delete("deploy", "d", "Orphan")
    await trial.until(lambda: not trial.all("deploy"))
    await trial.workload("deploy", "d", 2, "v2")
    await trial.record("again", "deploy rs")
    trial.record_order()


@scenario()
async def deploy_annotations(trial: Trial):
    await trial.workload("deploy", "d", 1, meta={"annotations": {"kubernetes.io/change-cause": "one", "x": "1"}})
    await trial.settle()
    await trial.patch("deploy", "d", metadata={"annotations": {"kubernetes.io/change-cause": "two", "x": None}})
    await change(trial, "v2")


@scenario()
async def deploy_set_scaled_by_hand(trial: Trial):
    await trial.workload("deploy", "d", 2)
    await change(trial, "v2")
    for name in list(trial.all("rs")):
        await trial.set("rs", name, replicas=4)
    await trial.record("put right", "deploy rs")


@scenario()
async def deploy_scale_and_image_at_once(trial: Trial):
    await trial.workload("deploy", "d", 2, strategy=rolling(1, 0))
    await trial.settle()
    await trial.set("deploy", "d", replicas=5, template=trial.template("bad2"))
    await trial.record("both", "deploy rs")


@scenario()
async def deploy_overlapping_selectors(trial: Trial):
    await trial.workload("deploy", "d", 1)
    await trial.workload("deploy", "e", 2, "v2")
    await trial.record("two", "deploy rs")


def walk(seed):
    async def run(trial: Trial):
        rng = random.Random(seed)
        await trial.workload(
            "deploy",
            "d",
            rng.randint(3, 9),
            strategy=rolling(rng.choice([1, 2, "30%", "100%"]), rng.choice([0, 1, "40%"])),
        )
        changes = [
            rng.choice([f"bad{i}", f"bad{i}", rng.randint(1, 12), rng.randint(1, 12), {"paused": rng.random() < 0.4}])
            for i in range(2, 10)
        ]
        await change(trial, "bad1", *changes, only="rs")

    return Scenario(f"deploy-random-walk-{seed}", run)


SCENARIOS = [walk(seed) for seed in range(4)]


@scenario()
async def rs_adopts_and_releases(trial: Trial):
    await trial.pod("stray")
    await trial.workload("rs", "r", 2)
    await trial.record("adopted")
    await trial.patch("pod", "stray", metadata={"labels": {"app": "b"}})
    await trial.record("released")


@scenario()
async def rs_order_of_deletion(trial: Trial):
    cost = "controller.kubernetes.io/pod-deletion-cost"
    await trial.pod("no-node", nodeSelector={"pool": "none"})
    await trial.pod("pending", "stuck")
    await trial.pod("unready", "bad")
    await trial.pod("cheap", meta={"annotations": {cost: "-5", "age": "90000"}})
    await trial.pod("dear", meta={"annotations": {cost: "5", "age": "10"}})
    await trial.pod("young", meta={"annotations": {"age": "100"}})
    await trial.pod("old", meta={"annotations": {"age": "90000"}})
    await trial.settle()
    await trial.workload("rs", "r", 7)
    await trial.settle()
    trial.changes.clear()
    for size in range(6, 0, -1):
        await trial.set("rs", "r", replicas=size)
        await trial.until(lambda size=size: len(trial.pods()) == size)
    trial.record_order()


@scenario()
async def rs_crowded_node_first(trial: Trial):
    await trial.nodes(2)
    for name, node, age in (("a", "n1", 90000), ("b", "n1", 9000), ("c", "n2", 10)):
        await trial.pod(name, on=node, meta={"annotations": {"age": str(age)}})
    await trial.settle()
    await trial.workload("rs", "r", 2)
    await trial.settle()
    trial.note("left", trial.pods())


@scenario()
async def rs_failed_and_terminating_pods(trial: Trial):
    await trial.workload("rs", "r", 2)
    await trial.settle()
    trial.is_holding = True
    first, second = trial.pods()
    await trial.report(first, code=1)
    await trial.delete("pod", second)
    await trial.record("replaced")


@scenario()
async def rs_pods_are_refused(trial: Trial):
    await trial.workload("rs", "r", 2, pod={"serviceAccountName": "later"})
    await trial.record("no account", wait_s=1)
    await trial.add("sa", "later")
    await trial.until(lambda: len(trial.pods()) == 2, 40)
    await trial.record("account", "rs")


@scenario()
async def rc_scale(trial: Trial):
    await trial.add("rc", "r", {"replicas": 2, "template": trial.template()})
    await trial.record("two")
    await trial.set("rc", "r", replicas=1)
    await trial.record("one")
