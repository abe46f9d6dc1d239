"""Controller for HorizontalPodAutoscalers: reads the scale and the metrics of each target once in a sync period."""

import asyncio
from collections.abc import Iterable
from dataclasses import replace
from datetime import datetime

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object, key_of, spec_of
from k8sfromscratch.api.registry import HORIZONTAL_POD_AUTOSCALERS, PODS
from k8sfromscratch.client import TransportError
from k8sfromscratch.components.controller_manager.controller import BY_NAMESPACE, Context, Controller, Trigger
from k8sfromscratch.components.controller_manager.discovery import find_by_kind
from k8sfromscratch.components.controller_manager.metric_reader import read_metric
from k8sfromscratch.core import objects
from k8sfromscratch.core.controllers.autoscaling import horizontal
from k8sfromscratch.core.controllers.autoscaling.behavior import History
from k8sfromscratch.core.controllers.autoscaling.horizontal import Target
from k8sfromscratch.core.controllers.plan import NOTHING, Plan, Step


def horizontal_pod_autoscaler_controller(context: Context) -> Controller:
    autoscalers, pods = context.informer(HORIZONTAL_POD_AUTOSCALERS), context.informer(PODS)
    settings = context.options.autoscaling
    histories: dict[str, History] = {}
    selectors: dict[str, str] = {}
    """The selector of each autoscaler's target. Two autoscalers must not scale the same pods."""

    def keys_of(old: Object | None, new: Object | None) -> Iterable[str]:
        """Ignores changes of the status, which this controller writes."""
        if old is not None and new is not None and spec_of(old) == spec_of(new):
            return ()
        return [key_of(obj) for obj in (new or old,) if obj is not None]

    async def plan(key: str, now: datetime) -> Plan:
        selectors.pop(key, None)
        autoscaler = autoscalers.store.get(key)
        if autoscaler is None:
            histories.pop(key, None)
            return NOTHING
        try:
            target = await _read_target(context, autoscaler)
        except (ApiError, TransportError) as error:
            return horizontal.plan_without_scale(autoscaler, str(error), now, settings)
        selectors[key], namespace = target.selector, objects.namespace(autoscaler)
        metrics = horizontal.list_needed_metrics(autoscaler, target)
        answers = await asyncio.gather(
            *(read_metric(context.client, metric, namespace, target.selector) for metric in metrics)
        )
        rivals = {
            other: text for other, text in selectors.items() if other != key and other.startswith(f"{namespace}/")
        }
        nearby = pods.store.by_index(BY_NAMESPACE, namespace)
        scaling = horizontal.plan(autoscaler, target, nearby, answers, rivals, histories.get(key), settings, now)
        histories[key] = scaling.history

        def conclude(failures: tuple[str, ...]) -> tuple[Step, ...]:
            if not failures:
                histories[key] = scaling.history_if_scaled
            return scaling.plan.conclude(failures) if scaling.plan.conclude is not None else ()

        return replace(scaling.plan, conclude=conclude)

    return Controller(
        "horizontal-pod-autoscaler-controller",
        plan,
        (Trigger(autoscalers, keys_of),),
        reads=(pods,),
        event_source="horizontal-pod-autoscaler",
        retry_after_s=settings.sync_period_s,
    )


async def _read_target(context: Context, autoscaler: Object) -> Target:
    """Reads the scale of the autoscaler's target. Raises ApiError or TransportError."""
    reference = spec_of(autoscaler)["scaleTargetRef"]
    group = reference.get("apiVersion", "").rpartition("/")[0]
    resource = await find_by_kind(context.client, group, reference["kind"])
    if resource is None:
        raise ApiError(f'no matches for kind "{reference["kind"]}" in group "{group}"')
    namespace = objects.namespace(autoscaler)
    return Target(resource, await context.client.get(resource, reference["name"], namespace, subresource="scale"))
