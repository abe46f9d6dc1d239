"""Generates cases for Deployments, ReplicaSets, StatefulSets, DaemonSets, disruption budgets and autoscalers."""

from collections.abc import Sequence
from random import Random
from typing import Any

from k8sfromscratch.api.objects import Object
from tests.support.oracle.generated.case import Action, Case
from tests.support.oracle.objects import container, rolling, select

STEPS = 6
"""Number of actions after the creation. More cases find more than longer ones, which end at their first difference."""
BOUND = {"nodeName": "shared"}
"""Pods with this spec need no scheduler."""
_IMAGES = ("v1", "v2", "v3", "bad4", "bad5", "stuck6")
_NEVER_AVAILABLE_S = 500


def choose_fields(rng: Random, **choices: Sequence[Any]) -> Object:
    """Returns one of the values for each field, and leaves out the fields whose value is None."""
    return {field: value for field, values in choices.items() if (value := rng.choice(values)) is not None}


def disturb_pod(rng: Random) -> Action:
    nth = rng.randrange(6)
    actions: list[Action] = [
        ["report_pod", nth, {"ready": False}],
        ["report_pod", nth, {"ready": True}],
        ["end_pod", nth, rng.choice([0, 1])],
        ["delete_pod", nth],
        ["delete_pod", nth],
        ["hold", rng.random() < 0.7],
    ]
    return rng.choice(actions)


def _change_workload(rng: Random, kind: str, *others: Action) -> Action:
    """Returns an action for the workload `w`: a new image, a failure of a pod, a new limit, or one of `others`."""
    limits = [{"minReadySeconds": rng.choice([0, _NEVER_AVAILABLE_S])}, {"revisionHistoryLimit": rng.randrange(3)}]
    image = ["set_image", kind, "w", rng.choice(_IMAGES)]
    actions: list[Action] = [
        image,
        image,
        image,
        disturb_pod(rng),
        disturb_pod(rng),
        ["set", kind, "w", rng.choice(limits)],
    ]
    return rng.choice([*actions, *others])


def _scale(rng: Random, kind: str, most: int) -> Action:
    return ["set", kind, "w", {"replicas": rng.randint(0, most)}]


def generate_deployment(rng: Random) -> Case:
    def choose_strategy() -> Object:
        if rng.random() < 0.2:
            return {"type": "Recreate", "rollingUpdate": None}
        limits = choose_fields(rng, surge=[1, 2, "30%", "100%"], unavailable=[0, 1, "40%"])
        return rng.choice([rolling(**limits), rolling(0, 1)])

    actions: list[Action] = [
        ["workload", "deploy", "w", rng.randint(0, 4), {"pod": BOUND, "strategy": choose_strategy()}]
    ]
    for step in range(STEPS):
        others: list[Action] = [
            _scale(rng, "deploy", 5),
            _scale(rng, "deploy", 5),
            ["set", "deploy", "w", {"paused": rng.random() < 0.6}],
            ["set", "deploy", "w", {"strategy": choose_strategy()}],
            ["patch", "deploy", "w", {"metadata": {"annotations": {"note": rng.choice([str(step), None])}}}],
        ]
        actions.append(_change_workload(rng, "deploy", *others))
    return Case("deploy rs", actions)


def generate_replica_set(rng: Random) -> Case:
    kind = rng.choice(["rs", "rc"])
    spec = {"pod": BOUND} | ({"selector": {"app": "a"}} if kind == "rc" else {})
    actions: list[Action] = [["workload", kind, "w", rng.randint(1, 3), spec]]
    for step in range(STEPS):
        choices: list[Action] = [
            _scale(rng, kind, 4),
            _scale(rng, kind, 4),
            disturb_pod(rng),
            disturb_pod(rng),
            ["label_pod", rng.randrange(4), "app", "b"],
            ["pod", f"stray{step}", rng.choice(["bad2", "stuck3"]), BOUND],
            ["set", kind, "w", {"minReadySeconds": rng.choice([0, _NEVER_AVAILABLE_S])}],
        ]
        actions.append(rng.choice(choices))
    actions.append(["delete", kind, "w", rng.choice(["Background", "Foreground", "Orphan"])])
    return Case("rs rc", actions)


def generate_stateful_set(rng: Random) -> Case:
    """Leaves out updates of Parallel sets and the strategy OnDelete, whose rules have changed after 1.34."""

    def choose_strategy() -> Object:
        partition = rng.choice([0, 0, 1, 2])
        return {"type": "RollingUpdate", "rollingUpdate": {"partition": partition if rng.random() < 0.8 else 9}}

    def choose_retention() -> Object:
        return choose_fields(rng, whenScaled=["Retain", "Delete"], whenDeleted=["Retain", "Delete"])

    claim = {"accessModes": ["ReadWriteOnce"], "storageClassName": "", "resources": {"requests": {"storage": "1Gi"}}}
    spec: Object = {"pod": BOUND, "updateStrategy": choose_strategy()}
    spec |= choose_fields(rng, podManagementPolicy=[None, "Parallel"], ordinals=[None, None, None, {"start": 1}])
    has_claims = rng.random() < 0.3
    if has_claims:
        spec |= {"volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}]}
        spec |= {"persistentVolumeClaimRetentionPolicy": choose_retention()}
    actions: list[Action] = [["workload", "sts", "w", rng.randint(1, 3), spec]]
    for _ in range(STEPS):
        rare: list[Action] = [
            ["set", "sts", "w", {"ordinals": {"start": rng.randrange(3)}}],
            ["label_pod", rng.randrange(4), "statefulset.kubernetes.io/pod-name", None],
        ]
        others = [_scale(rng, "sts", 4), _scale(rng, "sts", 4), rng.choice(rare)]
        others.append(["set", "sts", "w", {"updateStrategy": choose_strategy()}])
        if has_claims:
            others.append(["set_retention", choose_retention()])
        actions.append(_change_workload(rng, "sts", *others))
    is_parallel = "podManagementPolicy" in spec
    return Case("sts rev pvc", [action for action in actions if not (is_parallel and action[0] == "set_image")])


def generate_daemon_set(rng: Random) -> Case:
    def choose_strategy() -> Object:
        on_delete = {"type": "OnDelete", "rollingUpdate": None}
        return rng.choice(
            [rolling(0, 1), rolling(0, "50%"), rolling(1, 0), rolling(1, 0), rolling("60%", 0), on_delete]
        )

    unreachable = {"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute"}
    tolerations: list[list[Object] | None] = [None, None, [{"key": "k", "operator": "Exists", "effect": "NoExecute"}]]
    tolerations.append([{**unreachable, "tolerationSeconds": 30}])
    pod = choose_fields(rng, tolerations=tolerations, hostNetwork=[None, None, True])
    actions: list[Action] = [["nodes", rng.randint(1, 3)]]
    actions.append(["workload", "ds", "w", {"pod": pod, "updateStrategy": choose_strategy()}])
    for step in range(STEPS):
        others: list[Action] = [
            ["change_node", rng.randrange(4), rng.choice([[], ["k:NoSchedule"], ["k:NoSchedule"], ["k:NoExecute"]])],
            rng.choice([["change_node", rng.randrange(4), [], True], ["node", f"new{step}"]]),
            ["set", "ds", "w", {"updateStrategy": choose_strategy()}],
        ]
        actions.append(_change_workload(rng, "ds", *others))
    return Case("ds rev", actions)


def generate_budget(rng: Random) -> Case:
    def choose_limit() -> Object:
        limit = {rng.choice(["minAvailable", "maxUnavailable"]): rng.choice([0, 1, 2, 5, "34%", "50%", "100%", None])}
        return {"minAvailable": None, "maxUnavailable": None} | limit

    kind = rng.choice(["deploy", "rs", "sts"])
    policy = choose_fields(rng, unhealthyPodEvictionPolicy=[None, "AlwaysAllow"])
    actions: list[Action] = [["workload", kind, "w", rng.randint(1, 4), {"pod": BOUND}]]
    actions.append(["add", "pdb", "b", {"spec": {"selector": select(), **choose_limit(), **policy}}])
    for step in range(STEPS):
        choices: list[Action] = [
            ["delete_pod", rng.randrange(4), True],
            ["delete_pod", rng.randrange(4), True],
            disturb_pod(rng),
            disturb_pod(rng),
            _scale(rng, kind, 4),
            ["set", "pdb", "b", choose_limit()],
            ["pod", f"bare{step}", BOUND],
        ]
        actions.append(rng.choice(choices))
    return Case("pdb", actions)


def generate_autoscaler(rng: Random) -> Case:
    def choose_metrics() -> Action:
        return ["set_metrics", rng.choice(["10m", "47m", "54m", "60m", "200m"]), [str(rng.randint(1, 50))]]

    def choose_rules() -> Object:
        policy = rng.choice([{"type": "Pods", "value": rng.randint(1, 2)}, {"type": "Percent", "value": 50}])
        return {"stabilizationWindowSeconds": 0, "policies": [{**policy, "periodSeconds": 900}]}

    cpu = {"type": "Resource", "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 50}}}
    target = {"type": "AverageValue", "averageValue": "10"}
    queue = {"type": "External", "external": {"metric": {"name": "queue"}, "target": target}}
    spec = {"scaleTargetRef": {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "w"}, "maxReplicas": 5}
    behavior = {"scaleUp": choose_rules(), "scaleDown": choose_rules()}
    spec |= choose_fields(rng, metrics=[[cpu], [queue], [cpu, queue]], behavior=[None, behavior])
    pod = {**BOUND, "containers": [container(cpu="100m")], "meta": {"annotations": {"age": "3000"}}}
    actions: list[Action] = [choose_metrics(), ["workload", "rs", "w", rng.randint(1, 4), {"pod": pod}]]
    actions.append(["add", "hpa", "h", {"spec": spec}])
    for _ in range(STEPS // 2):
        bounds = ["set", "hpa", "h", {"minReplicas": rng.randint(1, 3), "maxReplicas": rng.randint(3, 6)}]
        actions.append(rng.choice([choose_metrics(), choose_metrics(), bounds, _scale(rng, "rs", 6)]))
    return Case("hpa", actions)
