"""Generates cases for Jobs and CronJobs."""

from random import Random

from k8sfromscratch.api.objects import Object
from tests.support.oracle.generated.case import Action, Case
from tests.support.oracle.generated.verbs import LONG_AGO_S
from tests.support.oracle.generated.workloads import BOUND, STEPS, choose_fields

_POLICIES = ("Allow", "Forbid", "Replace")


def generate_job(rng: Random) -> Case:
    is_indexed, is_restarted = rng.random() < 0.6, rng.random() < 0.15
    size = rng.randint(1, 4)
    pod = {**BOUND, "meta": {"annotations": {"age": str(LONG_AGO_S)}}}
    spec: Object = {"pod": pod | ({"restartPolicy": "OnFailure"} if is_restarted else {})}
    spec |= {"parallelism": rng.choice([size, size, 1, 2])}
    spec |= choose_fields(rng, backoffLimit=[None, 0, 1, 2], suspend=[None] * 7 + [True])
    if is_indexed:
        rules = [{"succeededCount": 1}, {"succeededIndexes": f"{size - 1}"}, {"succeededCount": min(size, 2)}]
        spec |= {"completionMode": "Indexed", "completions": size}
        spec |= choose_fields(rng, successPolicy=[None, None, {"rules": [rng.choice(rules)]}])
        if not is_restarted and rng.random() < 0.45:
            spec |= choose_fields(rng, backoffLimitPerIndex=[0, 1], maxFailedIndexes=[None, None, 0, 1])
    else:
        spec |= choose_fields(rng, completions=[None, size, size])
    if not is_restarted and rng.random() < 0.3:
        spec["podFailurePolicy"] = {"rules": _choose_failure_rules(rng, "backoffLimitPerIndex" in spec)}
    else:
        spec |= choose_fields(rng, podReplacementPolicy=[None, None, "Failed"])
    name = "j" * 58 if is_indexed and rng.random() < 0.1 else "j"
    actions: list[Action] = [["job", name, spec], *([["hold", True]] if rng.random() < 0.3 else [])]
    for _ in range(STEPS):
        nth, size = rng.randrange(4), rng.randint(0, 4)
        failure = ["end_pod", nth, rng.choice([1, 1, 3, 42])]
        choices: list[Action] = [
            *[["end_pod", nth, 0]] * 3,
            *[["report_pod", nth, {"restarts": rng.randint(1, 2)}] if is_restarted else failure] * 3,
            ["delete_job_pod", nth, rng.random() < 0.4],
            ["set", "job", name, {"parallelism": size} | ({"completions": size} if is_indexed else {})],
            ["set", "job", name, {"suspend": rng.random() < 0.5}],
            rng.choice([["hold", rng.random() < 0.4], ["end_pod", nth, 1, -LONG_AGO_S, rng.random() < 0.5]]),
        ]
        actions.append(rng.choice(choices))
        if "backoffLimitPerIndex" in spec and -LONG_AGO_S in actions[-1]:
            break  # other indexes could become ready during the back-off, see `end_pod`
    return Case("job", actions)


def _choose_failure_rules(rng: Random, has_limit_per_index: bool) -> list[Object]:
    actions = ["Ignore", "Count", "FailJob", *(["FailIndex"] if has_limit_per_index else [])]
    conditions: list[Object] = [
        {"onExitCodes": {"operator": "In", "values": [3]}},
        {"onExitCodes": {"operator": "NotIn", "values": [1, 143]}},
        {"onPodConditions": [{"type": "DisruptionTarget"}]},
    ]
    return [{"action": rng.choice(actions), **condition} for condition in rng.sample(conditions, 2)]


def generate_cron_job(rng: Random) -> Case:
    limits = [None, 0, 1]
    spec = choose_fields(
        rng, concurrencyPolicy=_POLICIES, successfulJobsHistoryLimit=limits, failedJobsHistoryLimit=limits
    )
    actions: list[Action] = [["add_cron", spec]]
    for minute in range(1, STEPS + 1):
        choices: list[Action] = [
            *[["make_due", minute]] * 3,
            *[["end_pod", rng.randrange(3), rng.choice([0, 1])]] * 3,
            ["delete_nth", "job", rng.randrange(3)],
            [
                "set",
                "cron",
                "c",
                rng.choice([{"suspend": rng.random() < 0.5}, {"concurrencyPolicy": rng.choice(_POLICIES)}]),
            ],
        ]
        actions.append(rng.choice(choices))
    return Case("cron job", actions)
