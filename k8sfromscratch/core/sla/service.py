"""Finds the objects of a service: its pods, its Deployment with the releases, and the last action of a ServiceSLA.

The Deployment has an annotation with the last action. The controller writes it in the same request as the action, so
that both happen or neither. A changed Deployment therefore always states the reason.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from decimal import Decimal
from typing import Any

import orjson

from k8sfromscratch.api.conditions import condition_of, is_condition_true
from k8sfromscratch.api.objects import Object, annotations_of, is_deleting, labels_of, metadata_of, spec_of, status_of
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.pods.spec import port_number
from k8sfromscratch.api.selectors.labels import matches
from k8sfromscratch.api.times import parse_time
from k8sfromscratch.common.records import record
from k8sfromscratch.core import objects
from k8sfromscratch.core.deployments import deployment_revisions as revisions
from k8sfromscratch.core.network.service_endpoints import is_proxyable
from k8sfromscratch.core.pods.requests import pod_requests
from k8sfromscratch.core.sla.measurements import Result
from k8sfromscratch.core.sla.terms import Prices, Terms

READY_S = 5
"""A pod counts from this time after it became ready. Without a readiness probe, a pod is ready before its program
listens.
"""


class PortUnknown(ValueError):
    """A pod has no port to which the probe could be sent. The message is a sentence."""


def read_template_hash(obj: Object) -> str:
    """Returns the label pod-template-hash of a pod or a ReplicaSet, or "" without one."""
    return labels_of(obj).get(revisions.TEMPLATE_HASH, "")


@record
class Target:
    """A pod that receives probes. `template` is its label pod-template-hash."""

    pod: Object
    port: int

    @property
    def template(self) -> str:
        return read_template_hash(self.pod)


@record
class Action:
    """An action as the annotation and `status.lastAction` contain it."""

    type: str
    time: datetime
    message: str
    replicas_before: int | None = None
    replicas: int | None = None
    """The Deployment's size before this controller added pods, and the size that it has set."""


@record
class Service:
    """The objects of a service. Without a common Deployment, `problem` is a sentence with the reason."""

    pods: Sequence[Object]
    """Pods that are neither finished nor being deleted."""
    deployment: Object | None = None
    newest: Object | None = None
    """The ReplicaSet with the Deployment's present template."""
    earlier: Sequence[Object] = ()
    """The other ReplicaSets, the latest revision first."""
    autoscaler: str = ""
    problem: str = ""


def find_service(
    terms: Terms,
    pods: Sequence[Object],
    deployments: Sequence[Object],
    replica_sets: Sequence[Object],
    autoscalers: Sequence[Object],
) -> Service:
    """Finds the objects of a service among candidates from its namespace."""
    selected = [pod for pod in pods if matches(terms.selector, labels_of(pod)) and objects.is_pod_active(pod)]
    owners = [
        deployment
        for deployment in deployments
        if not is_deleting(deployment)
        and matches(terms.selector, metadata_of(spec_of(deployment)["template"]).get("labels"))
    ]
    if len(owners) != 1:
        names = " and ".join(sorted(objects.name(owner) for owner in owners))
        owned = f"belong to the Deployments {names}" if owners else "belong to no Deployment"
        return Service(selected, problem=f"The pods {owned}, so the controller only measures them.")
    (deployment,) = owners
    owned_sets = [each for each in replica_sets if objects.is_controlled_by(each, deployment)]
    newest, olds = revisions.split_new_and_old(deployment, owned_sets)
    autoscaler = next((each for each in autoscalers if _scales(each, deployment)), None)
    return Service(
        selected,
        deployment,
        newest,
        sorted(olds, key=revisions.revision, reverse=True),
        objects.name(autoscaler) if autoscaler is not None else "",
        "" if newest is not None else "The deployment controller has not created the pods of the release yet.",
    )


def _scales(autoscaler: Object, deployment: Object) -> bool:
    target = spec_of(autoscaler)["scaleTargetRef"]
    return target["kind"] == "Deployment" and target["name"] == objects.name(deployment)


def list_targets(terms: Terms, pods: Sequence[Object], now: datetime) -> list[Target]:
    """Returns the pods that receive a probe now. Raises PortUnknown."""
    return [Target(pod, _find_port(pod, terms.probe.port)) for pod in pods if is_serving(pod, now)]


def is_serving(pod: Mapping[str, Any], now: datetime) -> bool:
    """Returns whether clients may expect an answer from the pod."""
    ready = condition_of(pod, "Ready")
    if ready is None or ready["status"] != "True" or is_deleting(pod):
        return False
    if not is_proxyable(status_of(pod).get("podIP") or ""):
        return False  # a client that may write a pod's status must not make the controller connect to its own machine
    since = ready.get("lastTransitionTime")
    return not since or parse_time(since) + timedelta(seconds=READY_S) <= now


def attribute_failure(result: Result, witnesses: Sequence[Object]) -> Result:
    """Returns the result without its template if the pod's machine has failed, so that no release is blamed for it.

    `witnesses` are the nodes that suspect this machine (`core.node_failures`). The failure still counts for the agreement.
    """
    if result.is_success or not any(is_condition_true(node, "Ready") for node in witnesses):
        return result
    return Result("", is_success=False, duration_s=result.duration_s)


def explain_missing_targets(service: Service) -> str:
    """Returns a sentence for a service of which no pod receives probes."""
    if any(objects.is_pod_ready(pod) for pod in service.pods):
        return f"The controller waits until a pod has been ready for {READY_S}s."
    return "No pod is ready." if service.pods else "The service has no pods."


def is_down(sla: Object, service: Service) -> bool:
    """Returns whether clients get no answer, because no pod is ready. A service that is starting for the first time, or
    whose Deployment has no replicas, is not down.
    """
    has_answered = bool(status_of(sla).get("requests"))
    has_replicas = service.deployment is not None and spec_of(service.deployment).get("replicas", 1) > 0
    return has_answered and has_replicas and not any(objects.is_pod_ready(pod) for pod in service.pods)


def _find_port(pod: Object, port: int | str | None) -> int:
    if isinstance(port, int):
        return port
    for container in spec.regular_containers(pod):
        if port is None:
            listed = container.get("ports") or ()
            if listed:
                return int(listed[0]["containerPort"])
            continue
        try:
            return port_number(container, port)
        except ValueError:
            continue
    wanted = f"no port named {port}" if port else "no port in its spec; set probe.port"
    raise PortUnknown(f"Pod {objects.name(pod)} has {wanted}.")


def price_pod(pod: Object, prices: Prices) -> Decimal:
    """Returns the price per hour of the pod's requests, or 0 if it has none."""
    requests = pod_requests(spec_of(pod))
    return (
        Decimal(requests.get("cpu", 0)) / 1000 * prices.cpu
        + Decimal(requests.get("memory", 0)) / 10**9 * prices.memory_gb
    )


def read_action(deployment: Object | None) -> Action | None:
    """Returns the last action from the Deployment's annotation. Returns None for an annotation that a user damaged."""
    text = annotations_of(deployment).get(revisions.SLA_ACTION) if deployment is not None else None
    try:
        return parse_action(orjson.loads(text)) if text else None
    except (ValueError, KeyError, TypeError, AttributeError):
        return None


def parse_action(entry: Mapping[str, Any]) -> Action:
    return Action(
        entry["type"],
        parse_time(entry["time"]),
        entry["message"],
        entry.get("replicasBefore"),
        entry.get("replicas"),
    )
