"""Priorities and preemption in the scheduler."""

import random

from tests.support.oracle.objects import select
from tests.support.oracle.placement import (
    GPU,
    QUIET_S,
    alone,
    gpus,
    near,
    place,
    placed_later,
    term,
    verdict,
)
from tests.support.oracle.trial import Scenario, Trial


async def priorities(trial: Trial, *values):
    for value in values:
        await trial.add("prio", f"p{value}", value=value)
    await trial.settle()


def rank(trial: Trial, value, age=0):
    return {"priorityClassName": trial.own(f"p{value}"), "meta": {"annotations": {"age": str(age)}}}


async def preempt(trial: Trial, name="high", **more):
    await trial.settle()
    trial.changes.clear()
    await trial.pod(name, **more)
    await trial.until(lambda: trial.all("pod").get(name, {}).get("spec", {}).get("nodeName"), 5)
    trial.note(name, verdict(trial, name))
    trial.record_order("victims", sort=True)


@alone
async def sched_preempts_fewest(trial: Trial):
    await trial.nodes(2, **{GPU: "4"})
    await priorities(trial, 1, 2, 9)
    for name, node, value, count in (
        ("a", "n1", 1, 1),
        ("b", "n1", 1, 1),
        ("c", "n1", 2, 2),
        ("d", "n2", 1, 2),
        ("e", "n2", 2, 2),
    ):
        await trial.pod(name, on=node, containers=gpus(count), **rank(trial, value))
    await trial.settle()
    trial.is_holding = True
    await trial.pod("high", containers=gpus(2), **rank(trial, 9))
    await trial.record("nominated", "pod", wait_s=1)
    trial.is_holding = False
    await placed_later(trial, "high")


@alone
async def sched_preemption_and_budget(trial: Trial):
    await trial.nodes(2, **{GPU: "1"})
    await priorities(trial, 1, 2, 9)
    await trial.pod("guarded", app="g", on="n1", containers=gpus(1), **rank(trial, 1))
    await trial.pod("plain", on="n2", containers=gpus(1), **rank(trial, 2))
    await trial.add("pdb", "b", {"selector": select("g"), "minAvailable": 1})
    await preempt(trial, containers=gpus(1), **rank(trial, 9))
    await preempt(trial, "next", containers=gpus(1), **rank(trial, 9))


@alone
async def sched_preemption_cannot_help(trial: Trial):
    await trial.nodes(1, **{GPU: "2"})
    await priorities(trial, 1, 9)
    await trial.add("prio", "never", value=9, preemptionPolicy="Never")
    await trial.pod("low", on="n1", containers=gpus(2), **rank(trial, 1))
    await trial.settle()
    await place(trial, "polite", False, containers=gpus(1), priorityClassName=trial.own("never"))
    await place(trial, "equal", False, containers=gpus(1), **rank(trial, 1))
    await place(trial, "huge", False, containers=gpus(3), **rank(trial, 9))
    await place(trial, "needs-victim", False, containers=gpus(1), affinity=near(term("a")), app="b", **rank(trial, 9))
    trial.note("pods", trial.pods())


@alone
async def sched_preemption_for_anti_affinity(trial: Trial):
    await trial.nodes(2)
    await priorities(trial, 1, 9)
    await trial.pod("old", on="n1", **rank(trial, 1, 900))
    await trial.pod("young", on="n2", **rank(trial, 1, 90))
    await trial.pod("bystander", app="b", on="n2", **rank(trial, 1))
    await preempt(trial, affinity=near(term("a"), kind="podAntiAffinity"), **rank(trial, 9))


@alone
async def sched_queue_by_priority(trial: Trial):
    await trial.nodes(1, **{GPU: "1"})
    await trial.taint("n1", "k:NoSchedule")
    for value in (1, 5, 3):
        await trial.add("prio", f"p{value}", value=value, preemptionPolicy="Never")
    await trial.settle()
    for value in (1, 5, 3):
        await trial.pod(f"p{value}", containers=gpus(1), **rank(trial, value))
    await trial.settle(3)
    await trial.taint("n1")
    await trial.settle(1)
    trial.note("placed", trial.pods(node="n1"))


def random_preemptions(seed):
    async def run(trial: Trial):
        rng, number = random.Random(seed), 0
        await trial.nodes(4, **{GPU: "6"})
        await priorities(trial, 1, 2, 3, 9)
        for node in range(1, 5):
            for count in rng.choice([(1, 2, 3), (2, 2, 2), (1, 1, 1, 3), (3, 3), (1, 1, 2, 2)]):
                number += 1
                await trial.pod(
                    f"low{number}",
                    on=f"n{node}",
                    containers=gpus(count),
                    **rank(trial, rng.randint(1, 3), 1000 * rng.randint(1, 50) + 20 * number),
                )
        for index in range(3):
            await preempt(trial, f"high{index}", containers=gpus(rng.randint(2, 5)), **rank(trial, 9))

    return Scenario(f"sched-random-preemptions-{seed}", run, QUIET_S, is_alone=True)


SCENARIOS = [random_preemptions(seed) for seed in range(3)]
