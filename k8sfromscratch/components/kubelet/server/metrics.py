"""Metrics of the kubelet's present state at /metrics, with upstream's names. `measurements` counts its work."""

import math
from collections.abc import Iterator, Sequence

from prometheus_client import CollectorRegistry, Gauge
from prometheus_client.core import GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from k8sfromscratch.api.pods.static_pods import is_static_pod
from k8sfromscratch.components.kubelet.node.certificates import Rotation
from k8sfromscratch.components.kubelet.pods.node_workers import Pods
from k8sfromscratch.components.kubelet.volumes.pod_volumes import Volumes


def register_state(
    registry: CollectorRegistry, node_name: str, pods: Pods, volumes: Volumes, rotations: Sequence[Rotation]
) -> None:
    Gauge("kubelet_node_name", "1 with the name of the node.", ["node"], registry=registry).labels(node_name).set(1)
    Gauge("kubelet_running_pods", "Pods that have a worker.", registry=registry).set_function(pods.count)
    registry.register(StateMetrics(pods, volumes))
    # Counters would append _total to the names of the errors. Upstream's metrics do not have it.
    certificates = {
        "client": (
            Gauge(
                "kubelet_certificate_manager_client_ttl_seconds",
                "Time to live of the client certificate. Infinite if the kubelet does not renew it.",
                registry=registry,
            ),
            Gauge(
                "kubelet_certificate_manager_client_expiration_renew_errors",
                "Failed renewals of the client certificate.",
                registry=registry,
            ),
        ),
        "server": (
            Gauge(
                "kubelet_certificate_manager_server_ttl_seconds",
                "Time to live of the server certificate. Infinite if the kubelet does not renew it.",
                registry=registry,
            ),
            Gauge(
                "kubelet_server_expiration_renew_errors",
                "Failed renewals of the server certificate.",
                registry=registry,
            ),
        ),
    }
    for ttl, _ in certificates.values():
        ttl.set(math.inf)
    for rotation in rotations:
        ttl, errors = certificates[rotation.use]
        ttl.set_function(rotation.ttl_s)
        errors.set_function(rotation.failure_count)


class StateMetrics(Collector):
    """Counts pods, containers and volumes when a client reads the metrics."""

    def __init__(self, pods: Pods, volumes: Volumes) -> None:
        self._pods, self._volumes = pods, volumes

    def collect(self) -> Iterator[Metric]:
        containers = GaugeMetricFamily(
            "kubelet_running_containers", "Containers by their state.", labels=["container_state"]
        )
        for state, count in self._pods.count_containers().items():
            containers.add_metric([state], count)
        yield containers
        desired = GaugeMetricFamily("kubelet_desired_pods", "Pods that the node must run.", labels=["static"])
        active = GaugeMetricFamily("kubelet_active_pods", "Pods that have not ended.", labels=["static"])
        for family, pods in ((desired, self._pods.objects()), (active, self._pods.active().values())):
            static = [is_static_pod(pod) for pod in pods]
            family.add_metric(["true"], static.count(True))
            family.add_metric([""], static.count(False))
            yield family
        volumes = GaugeMetricFamily(
            "volume_manager_total_volumes", "Volumes by their state.", labels=["plugin_name", "state"]
        )
        for labels, count in self._volumes.count().items():
            volumes.add_metric(labels, count)
        yield volumes
