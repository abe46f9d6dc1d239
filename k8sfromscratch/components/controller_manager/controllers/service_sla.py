"""Controller for ServiceSLAs: sends requests to the pods of each service, and changes its Deployment if necessary.

It does not read the pods' metrics, because each application names them differently, and many have no metrics.
ServiceSLA is a custom resource. The controller watches its objects only while the CustomResourceDefinition exists.
"""

import asyncio
import logging
from collections.abc import Callable
from datetime import datetime

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, is_deleting, key_of, labels_of, spec_of
from k8sfromscratch.api.registry import (
    CUSTOM_RESOURCE_DEFINITIONS,
    DEPLOYMENTS,
    HORIZONTAL_POD_AUTOSCALERS,
    NODES,
    PODS,
    REPLICA_SETS,
)
from k8sfromscratch.api.selectors.indexes import LabelIndex
from k8sfromscratch.api.selectors.labels import format_selector, parse_object
from k8sfromscratch.client import Informer
from k8sfromscratch.component_base.supervision import Supervisor
from k8sfromscratch.components.controller_manager.controller import (
    BY_CONTROLLER,
    Context,
    Controller,
    find_labeled,
    index_by,
)
from k8sfromscratch.components.controller_manager.decisions.autoscaling.pod_usage import read_requests_m
from k8sfromscratch.components.controller_manager.decisions.autoscaling.samples import read_resource_samples
from k8sfromscratch.components.controller_manager.decisions.autoscaling.types import MetricUnavailable
from k8sfromscratch.components.controller_manager.decisions.sla.assessment import Assessment, assess, with_cpu
from k8sfromscratch.components.controller_manager.decisions.sla.decision import Decision, Nothing, Scale, decide
from k8sfromscratch.components.controller_manager.decisions.sla.plan import build_plan
from k8sfromscratch.components.controller_manager.metric_reader import read_metric
from k8sfromscratch.core import objects
from k8sfromscratch.core.node_failures import read_suspects
from k8sfromscratch.core.plan import NOTHING, Plan
from k8sfromscratch.core.sla.measurements import Result
from k8sfromscratch.core.sla.service import (
    PortUnknown,
    Service,
    Target,
    attribute_failure,
    explain_missing_targets,
    find_service,
    is_down,
    is_serving,
    list_targets,
)
from k8sfromscratch.core.sla.terms import SERVICE_SLAS, Terms, read_terms

log = logging.getLogger(__name__)

CPU = {"type": "Resource", "resource": {"name": "cpu"}}


def service_sla_controller(context: Context) -> Controller:
    definitions = context.informer(CUSTOM_RESOURCE_DEFINITIONS)
    pods, deployments, replica_sets, autoscalers = (
        context.informer(resource) for resource in (PODS, DEPLOYMENTS, REPLICA_SETS, HORIZONTAL_POD_AUTOSCALERS)
    )
    agreements = Informer(context.client, SERVICE_SLAS, context.env)
    settings = context.options.service_sla
    find_autoscalers = index_by(
        autoscalers, "target", lambda each: (f"{objects.namespace(each)}/{each['spec']['scaleTargetRef']['name']}",)
    )
    find_witnesses = index_by(context.informer(NODES), "suspects", read_suspects)
    templates = LabelIndex[str]()
    """Deployments by the labels of their pods."""

    def on_deployment(old: Object | None, new: Object | None) -> None:
        if new is None:
            templates.remove(key_of(old or {}))
        else:
            templates.put(key_of(new), objects.namespace(new), labels_of(spec_of(new)["template"]))

    deployments.add_handler(on_deployment)

    def read_service(terms: Terms, namespace: str) -> Service:
        selector = parse_object(terms.selector)
        keys = templates.find(namespace, selector) if selector is not None else []
        owners = [*filter(None, map(deployments.store.get, keys))]
        return find_service(
            terms,
            find_labeled(pods, namespace, selector),
            owners,
            [each for owner in owners for each in replica_sets.store.by_index(BY_CONTROLLER, objects.uid(owner))],
            [each for key in keys for each in find_autoscalers(key)],
        )

    def is_defined() -> bool:
        definition = definitions.store.get(SERVICE_SLAS.group_resource)
        return definition is not None and is_condition_true(definition, "Established")

    async def measure(terms: Terms, targets: list[Target], now: datetime) -> list[Result]:
        results = await asyncio.gather(*(settings.probe(target, terms.probe) for target in targets))
        return [
            attribute_failure(result, find_witnesses(spec_of(target.pod).get("nodeName", "")))
            for target, result in zip(targets, results, strict=True)
            # A pod that has ended during the request gets no further requests of clients.
            if result.is_success or is_serving(pods.store.get(key_of(target.pod)) or target.pod, now)
        ]

    async def plan(key: str, now: datetime) -> Plan:
        sla = agreements.store.get(key)
        if sla is None or is_deleting(sla) or not is_defined():
            return NOTHING
        terms, namespace = read_terms(sla), objects.namespace(sla)
        service = read_service(terms, namespace)
        problem, results = "", []
        try:
            targets = list_targets(terms, service.pods, now)
        except PortUnknown as error:
            problem = str(error)
        else:
            results = await measure(terms, targets, now)
            if not targets:
                problem = explain_missing_targets(service)
                if is_down(sla, service):
                    results = [Result("", is_success=False, duration_s=0.0)]
        assessment = assess(sla, terms, service, results, settings.prices, now, problem)
        assessment, decision = await _decide(context, assessment, namespace)
        return build_plan(sla, assessment, decision)

    async def follow_definition(enqueue: Callable[[str], None]) -> None:
        """Watches ServiceSLAs while their definition exists."""
        changed = asyncio.Event()

        def on_change(old: Object | None, new: Object | None) -> None:
            """Ignores changes of the status, which this controller writes."""
            if new is not None and (old is None or spec_of(old) != spec_of(new)):
                enqueue(key_of(new))

        agreements.add_handler(on_change)
        definitions.add_handler(lambda old, new: changed.set())
        async with Supervisor(context.env, "service-sla-controller") as tasks:
            watching: asyncio.Task[None] | None = None
            while True:
                changed.clear()
                if is_defined() and watching is None:
                    watching = tasks.start(SERVICE_SLAS.group_resource, agreements.run)
                elif not is_defined() and watching is not None:
                    watching.cancel()
                    watching = None
                await changed.wait()

    return Controller(
        "service-sla-controller",
        plan,
        reads=(definitions, pods, deployments, replica_sets, autoscalers),
        background=follow_definition,
    )


async def _decide(context: Context, assessment: Assessment, namespace: str) -> tuple[Assessment, Decision]:
    """Reads the pods' use of CPU only if the decision depends on it."""
    if assessment.situation is None:
        return assessment, Nothing()
    decision = decide(assessment.situation)
    if not isinstance(decision, Scale) or decision.replicas <= assessment.situation.workload.replicas:
        return assessment, decision
    assessment = with_cpu(assessment, await _read_cpu_percent(context, assessment, namespace))
    assert assessment.situation is not None
    return assessment, decide(assessment.situation)


async def _read_cpu_percent(context: Context, assessment: Assessment, namespace: str) -> int | None:
    """Returns the used share of the requested CPU, or None without metrics or requests."""
    answer = await read_metric(context.client, CPU, namespace, format_selector(assessment.terms.selector))
    try:
        if isinstance(answer, MetricUnavailable):
            raise answer
        samples = read_resource_samples(answer, "cpu")
        pods = [pod for pod in assessment.service.pods if objects.name(pod) in samples]
        requested_m = sum(read_requests_m(pods, "cpu").values())
        return sum(samples[objects.name(pod)].value_m for pod in pods) * 100 // requested_m if requested_m else None
    except MetricUnavailable as error:
        log.info("service-sla-controller: the use of CPU is unknown: %s", error)
        return None
