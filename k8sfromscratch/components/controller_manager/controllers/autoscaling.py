"""Controller for HorizontalPodAutoscalers: reads the scale and the metrics of each target once in a sync period."""

from collections.abc import Iterable
from dataclasses import replace
from datetime import datetime

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object, key_of, labels_of, spec_of
from k8sfromscratch.api.pods.spec import long_running_containers
from k8sfromscratch.api.registry import HORIZONTAL_POD_AUTOSCALERS, PODS
from k8sfromscratch.api.selectors import labels
from k8sfromscratch.api.selectors.indexes import SelectorIndex
from k8sfromscratch.client import TransportError
from k8sfromscratch.component_base.long_work import run_sized
from k8sfromscratch.components.controller_manager.controller import Context, Controller, Trigger, find_labeled
from k8sfromscratch.components.controller_manager.decisions.autoscaling import horizontal
from k8sfromscratch.components.controller_manager.decisions.autoscaling.behavior import History
from k8sfromscratch.components.controller_manager.decisions.autoscaling.horizontal import Target
from k8sfromscratch.components.controller_manager.discovery import find_by_kind
from k8sfromscratch.components.controller_manager.metric_reader import read_metrics
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import NOTHING, Plan, Step

USAGE_BYTES = 80
"""The size of a container's usage in an answer. Each metric reads that of all containers."""


def horizontal_pod_autoscaler_controller(context: Context) -> Controller:
    autoscalers, pods = context.informer(HORIZONTAL_POD_AUTOSCALERS), context.informer(PODS)
    settings = context.options.autoscaling
    histories: dict[str, History] = {}
    selectors: dict[str, str] = {}
    """The selector of each autoscaler's target. Two autoscalers must not scale the same pods."""
    index = SelectorIndex[str]()

    def keys_of(old: Object | None, new: Object | None) -> Iterable[str]:
        """Ignores changes of the status, which this controller writes."""
        if old is not None and new is not None and spec_of(old) == spec_of(new):
            return ()
        return [key_of(obj) for obj in (new or old,) if obj is not None]

    async def plan(key: str, now: datetime) -> Plan:
        selectors.pop(key, None)
        index.remove(key)
        autoscaler = autoscalers.store.get(key)
        if autoscaler is None:
            histories.pop(key, None)
            return NOTHING
        try:
            target = await _read_target(context, autoscaler)
        except (ApiError, TransportError) as error:
            return horizontal.plan_without_scale(autoscaler, str(error), now, settings)
        selectors[key], namespace = target.selector, objects.namespace(autoscaler)
        selector = _parse(target.selector)
        index.put(key, [namespace], [] if selector is None else [selector])
        metrics = horizontal.list_needed_metrics(autoscaler, target)
        answers = await read_metrics(context.client, metrics, namespace, target.selector)
        nearby = find_labeled(pods, namespace, selector)
        rivals = {
            other: selectors[other] for pod in nearby for other in index.find(namespace, labels_of(pod)) if other != key
        }
        containers = sum(len(long_running_containers(pod)) for pod in nearby)
        inputs = (autoscaler, target, nearby, answers, rivals, histories.get(key), settings, now)
        scaling = await run_sized(len(metrics) * (containers + 1) * USAGE_BYTES, horizontal.plan, *inputs)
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


def _parse(selector: str) -> labels.Selector | None:
    """Returns None for an invalid selector. The plan reports it."""
    try:
        return labels.parse(selector)
    except ApiError:
        return None


async def _read_target(context: Context, autoscaler: Object) -> Target:
    """Reads the scale of the autoscaler's target. Raises ApiError or TransportError."""
    reference = spec_of(autoscaler)["scaleTargetRef"]
    group = reference.get("apiVersion", "").rpartition("/")[0]
    resource = await find_by_kind(context.client, group, reference["kind"])
    if resource is None:
        raise ApiError(f'no matches for kind "{reference["kind"]}" in group "{group}"')
    namespace = objects.namespace(autoscaler)
    return Target(resource, await context.client.get(resource, reference["name"], namespace, subresource="scale"))
