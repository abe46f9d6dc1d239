"""The HorizontalPodAutoscaler controller with the real apiserver, its default role, and simulated pods and metrics."""

import asyncio
from typing import Any

from k8sfromscratch.api.registry import DEPLOYMENTS, HORIZONTAL_POD_AUTOSCALERS
from tests.support.cluster.controller_manager.autoscaling import LOAD, OPTIONS, WEB, busy, reasons, serve_metrics


def test_two_autoscalers_do_not_fight_for_the_same_pods(play: Any, make_workload: Any) -> None:
    async def story(cluster: Any) -> None:
        await serve_metrics(cluster)
        await cluster.apply(DEPLOYMENTS, "web", busy(make_workload), metadata={"annotations": {LOAD: "50m"}})
        for name in ("web", "other"):
            await cluster.apply(HORIZONTAL_POD_AUTOSCALERS, name, {"maxReplicas": 5, "scaleTargetRef": WEB})
        await cluster.until(lambda: has_rivals(cluster, True))
        await cluster.client.delete(HORIZONTAL_POD_AUTOSCALERS, "other", "default")
        await cluster.until(lambda: has_rivals(cluster, False))

    async def has_rivals(cluster: Any, expected: bool) -> bool:
        reason = (await reasons(cluster)).get("ScalingActive", "")
        return reason == ("AmbiguousSelector" if expected else "ValidMetricFound")

    play(story, options=OPTIONS)


def test_without_metrics_the_size_stays_until_there_are_some(play: Any, make_workload: Any) -> None:
    async def story(cluster: Any) -> None:
        await cluster.apply(HORIZONTAL_POD_AUTOSCALERS, "web", {"maxReplicas": 2, "scaleTargetRef": WEB})
        await cluster.until(lambda: has_reason(cluster, "AbleToScale", "FailedGetScale"))
        await cluster.apply(DEPLOYMENTS, "web", busy(make_workload), metadata={"annotations": {LOAD: "1"}})
        await cluster.until(lambda: has_reason(cluster, "ScalingActive", "FailedGetResourceMetric"))
        await asyncio.sleep(600)
        assert (await cluster.get(DEPLOYMENTS, "web"))["spec"]["replicas"] == 1
        await serve_metrics(cluster)
        await cluster.until(lambda: has_reason(cluster, "ScalingActive", "ValidMetricFound"))
        await cluster.until(lambda: has_replicas(cluster, 2))
        events = await cluster.reasons("web")
        assert {"FailedGetScale", "FailedGetResourceMetric", "FailedComputeMetricsReplicas"} <= set(events)
        assert events.count("SuccessfulRescale") == 1

    async def has_reason(cluster: Any, condition: str, reason: str) -> bool:
        return (await reasons(cluster)).get(condition) == reason

    async def has_replicas(cluster: Any, count: int) -> bool:
        return (await cluster.get(DEPLOYMENTS, "web"))["status"].get("readyReplicas") == count

    play(story, options=OPTIONS)
