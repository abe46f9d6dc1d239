"""Metrics about the state of objects, which the default alerts read (`templates/alert-rules.yml.j2`).

They are computed from the controllers' caches when a client reads them, so a cluster without Prometheus pays nothing.
Workloads and Jobs have a series only while they fail. kube-state-metrics has series for all objects.
"""

from collections.abc import Iterable, Iterator, Mapping
from datetime import UTC, datetime

from prometheus_client import CollectorRegistry
from prometheus_client.core import GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.objects import Object, is_deleting, spec_of, status_of
from k8sfromscratch.api.registry import CONFIG_MAPS, DAEMON_SETS, DEPLOYMENTS, JOBS, NODES, STATEFUL_SETS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.times import format_time, parse_time
from k8sfromscratch.client import Informer, Informers
from k8sfromscratch.core import objects, watch_actions
from k8sfromscratch.core.lifecycle.renewal import read_expiries

LABEL_MAX = 300
"""Limits the texts that other clients choose."""
TIME_MAX_S = 2**33
"""Python cannot format each larger time."""


class ObjectMetrics(Collector):
    """`caches` are those of the controllers, by group resource. A kind without a controller has no series."""

    def __init__(self, registry: CollectorRegistry, informers: Informers, caches: Mapping[str, Informer]) -> None:
        self._informers = informers
        self._caches = caches
        registry.register(self)

    def collect(self) -> Iterator[Metric]:
        yield from describe_nodes(self._list(NODES))
        workloads = (DEPLOYMENTS, STATEFUL_SETS, DAEMON_SETS)
        yield describe_workloads({resource.kind: self._list(resource) for resource in workloads})
        yield describe_jobs(self._list(JOBS))
        # The first client starts this watch.
        selector = f"metadata.name={watch_actions.CONFIG_MAP}"
        record = self._informers.get(CONFIG_MAPS, namespace=watch_actions.NAMESPACE, field_selector=selector)
        yield describe_actions(record.store.get(f"{watch_actions.NAMESPACE}/{watch_actions.CONFIG_MAP}"))

    def _list(self, resource: Resource) -> list[Object]:
        cache = self._caches.get(resource.group_resource)
        return cache.store.list() if cache else []


def describe_nodes(nodes: Iterable[Object]) -> Iterator[Metric]:
    """Skips a node that a deployment has created before its kubelet has started."""
    ready = GaugeMetricFamily(
        "kfs_node_ready",
        "1 with the status and the reason of a node's condition Ready",
        labels=("node", "status", "reason"),
    )
    cordoned = GaugeMetricFamily("kfs_node_unschedulable", "1 if a node is cordoned", labels=("node",))
    expiry = GaugeMetricFamily(
        "kfs_certificate_expiration_timestamp_seconds", "End of a machine's first certificate", labels=("node", "file")
    )
    for node in nodes:
        name = objects.name(node)
        if (condition := condition_of(node, "Ready")) and status_of(node).get("addresses"):
            ready.add_metric(
                [name, condition.get("status", "")[:LABEL_MAX], condition.get("reason", "")[:LABEL_MAX]], 1
            )
        cordoned.add_metric([name], bool(spec_of(node).get("unschedulable")))
        if ends_s := read_expiries(node):
            file = min(ends_s, key=ends_s.__getitem__)
            expiry.add_metric([name, file[:LABEL_MAX]], ends_s[file])
    yield from (ready, cordoned, expiry)


def describe_workloads(workloads: Mapping[str, Iterable[Object]]) -> Metric:
    """The keys are the kinds."""
    family = GaugeMetricFamily(
        "kfs_workload_down",
        "The wanted pods of a Deployment, StatefulSet or DaemonSet that has no ready pod",
        labels=("kind", "namespace", "name"),
    )
    for kind, found in workloads.items():
        for workload in found:
            status = status_of(workload)
            if kind == DAEMON_SETS.kind:
                wanted, ready = status.get("desiredNumberScheduled"), status.get("numberReady")
            else:
                wanted, ready = spec_of(workload).get("replicas"), status.get("readyReplicas")
            if wanted and not ready and not is_deleting(workload):
                family.add_metric([kind.lower(), objects.namespace(workload), objects.name(workload)], wanted)
    return family


def describe_jobs(jobs: Iterable[Object]) -> Metric:
    family = GaugeMetricFamily(
        "kfs_job_failed_timestamp_seconds", "Time at which a Job has failed", labels=("namespace", "name", "reason")
    )
    for job in jobs:
        failed = condition_of(job, "Failed") or {}
        if failed.get("status") == "True" and failed.get("lastTransitionTime"):
            labels = [objects.namespace(job), objects.name(job), failed.get("reason", "")[:LABEL_MAX]]
            family.add_metric(labels, parse_time(failed["lastTransitionTime"]).timestamp())
    return family


def describe_actions(config_map: Object | None) -> Metric:
    """The label `time` makes a repeated action a new alert."""
    family = GaugeMetricFamily(
        "kfs_watch_action_timestamp_seconds",
        "Time of a recent action of `kfs cluster watch`",
        labels=("node", "action", "cause", "time"),
    )
    for action in dict.fromkeys(watch_actions.read_actions(config_map)[-watch_actions.ACTIONS_MAX :]):
        if 0 <= action.time_s < TIME_MAX_S:
            texts = (text[:LABEL_MAX] for text in (action.machine, action.name, action.cause))
            family.add_metric([*texts, format_time(datetime.fromtimestamp(action.time_s, UTC))], action.time_s)
    return family
