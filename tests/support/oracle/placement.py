"""Builders and steps for scenarios of the scheduler. Its messages count all nodes, so these scenarios run alone."""

from typing import Any

from k8sfromscratch.api.objects import Object
from tests.support.oracle.objects import HOST, ZONE, container, select
from tests.support.oracle.trial import Trial, scenario

QUIET_S = 0.8
GPU = "example.com/gpu"

alone = scenario(is_alone=True, quiet_s=QUIET_S)


def gpus(count: int) -> list[Object]:
    """Returns the containers of a pod that needs `count` GPUs."""
    return [{**container(), "resources": {"limits": {GPU: str(count)}}}]


def skew(key: str = ZONE, most: int = 1, app: str = "a", is_hard: bool = True, **more: Any) -> Object:
    """Returns a topology spread constraint."""
    action = "DoNotSchedule" if is_hard else "ScheduleAnyway"
    return {"maxSkew": most, "topologyKey": key, "whenUnsatisfiable": action, "labelSelector": select(app), **more}


def term(app: str, key: str = HOST, **more: Any) -> Object:
    return {"labelSelector": select(app), "topologyKey": key, **more}


def near(*terms: Object, kind: str = "podAffinity") -> Object:
    return {kind: {"requiredDuringSchedulingIgnoredDuringExecution": list(terms)}}


def prefer(trial: Trial, *nodes: str) -> Object:
    """Returns a node affinity that prefers the nodes in this order, so that the scheduler has no tie to break."""
    terms = [
        {
            "weight": max(100 - 19 * i, 1),
            "preference": {"matchExpressions": [{"key": HOST, "operator": "In", "values": [trial.own(node)]}]},
        }
        for i, node in enumerate(nodes)
    ]
    return {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": terms}}


def verdict(trial: Trial, name: str) -> str | None:
    """Returns the pod's node, the reason why it has no node, or None if the scheduler has not decided yet."""
    pod = trial.all("pod").get(name, {"spec": {}, "status": {}})
    conditions = (each for each in pod["status"].get("conditions", ()) if each["type"] == "PodScheduled")
    reasons = (f"{each.get('reason')}: {each.get('message')}" for each in conditions)
    return pod["spec"].get("nodeName") or next(reasons, None)


async def place(trial: Trial, name: str, is_kept: bool = True, **more: Any) -> None:
    """Creates a pod and records the scheduler's decision."""
    await trial.pod(name, **more)
    await trial.until(lambda: verdict(trial, name), 5)
    trial.note(name, verdict(trial, name))
    if not is_kept:
        await trial.delete("pod", name, grace_period_s=0)
        await trial.until(lambda: name not in trial.all("pod"))


async def placed_later(trial: Trial, name: str) -> None:
    await trial.until(lambda: trial.all("pod")[name]["spec"].get("nodeName"), 14)
    trial.note(f"{name} later", verdict(trial, name))
