"""What real clusters have from their start: CoreDNS, kube-proxy, the metrics server, the default StorageClass, and
addresses for load balancers.

Their pods are simulated. They show clients the usual objects, but serve nothing. The apiserver answers the metrics API
itself.
"""

import logging
from collections.abc import Iterable, Iterator

from k8sfromscratch.api.errors import ApiError, NotFound
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import (
    API_SERVICES,
    CONFIG_MAPS,
    DAEMON_SETS,
    DEPLOYMENTS,
    SERVICE_ACCOUNTS,
    SERVICES,
    STORAGE_CLASSES,
)
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.volume_fields import DEFAULT_CLASS, LOCAL_PROVISIONER, WAIT_FOR_FIRST_CONSUMER
from k8sfromscratch.client import Client
from k8sfromscratch.components.dns.decisions.default import build_corefile
from k8sfromscratch.core.telemetry.metrics.objects import GROUP, VERSIONS

log = logging.getLogger(__name__)

NAMESPACE = "kube-system"
DNS_ADDRESS = "10.96.0.10"
LOAD_BALANCER_RANGE = "198.51.100.0/24"
"""Addresses of Services of type LoadBalancer. No machine has an address of this range (RFC 5737)."""
ADDON_TOLERATIONS = [
    {"key": "CriticalAddonsOnly", "operator": "Exists"},
    {"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"},
]
"""Those of kubeadm's CoreDNS. A pod that tolerated all taints would return to a drained node, and stay on a lost one."""


async def create_system_workloads(client: Client) -> None:
    """Creates the objects of a cluster with simulated pods."""
    await create_missing(client, (*list_shared_objects(), *_list_simulated_objects()))
    for name in ("coredns", "metrics-server"):
        await _narrow_tolerations(client, name)


async def _narrow_tolerations(client: Client, name: str) -> None:
    """In a data directory of an earlier release, the Deployment tolerates all taints. Other tolerations are a user's."""
    patch = {"spec": {"template": {"spec": {"tolerations": ADDON_TOLERATIONS}}}}
    try:
        deployment = await client.get(DEPLOYMENTS, name, NAMESPACE)
        if deployment["spec"]["template"]["spec"].get("tolerations") == [{"operator": "Exists"}]:
            await client.patch(DEPLOYMENTS, name, patch, NAMESPACE)
    except ApiError as error:  # a user's admission webhook must not stop the cluster
        log.warning(
            "pods of %s can return to a drained node; the next start tries again to prevent it: %s", name, error
        )


async def create_missing(client: Client, objects: Iterable[tuple[Resource, Object]]) -> None:
    """Creates the objects that do not exist, so that a user's changes in a data directory remain.

    Reads each object first: a Service with a fixed address is rejected as invalid if it exists already.
    """
    for resource, obj in objects:
        metadata = obj["metadata"]
        try:
            await client.get(resource, metadata["name"], metadata.get("namespace"))
        except NotFound:
            await client.create(resource, {"apiVersion": resource.api_version, "kind": resource.kind, **obj})


def list_shared_objects() -> Iterator[tuple[Resource, Object]]:
    """Returns the objects that a cluster has with simulated and with real pods."""
    for version, priority in zip(VERSIONS, (200, 100), strict=True):
        api_service = {
            "group": GROUP,
            "version": version,
            "service": {"name": "kubernetes", "namespace": "default"},
            "groupPriorityMinimum": 100,
            "versionPriority": priority,
        }
        labels = {"k8s-app": "metrics-server"}
        yield API_SERVICES, {"metadata": {"name": f"{version}.{GROUP}", "labels": labels}, "spec": api_service}
    yield (
        STORAGE_CLASSES,
        {
            "metadata": {"name": "local-path", "annotations": {DEFAULT_CLASS[0]: "true"}},
            "provisioner": LOCAL_PROVISIONER,
            "volumeBindingMode": WAIT_FOR_FIRST_CONSUMER,
            "allowVolumeExpansion": True,
        },
    )
    yield CONFIG_MAPS, {"metadata": _metadata("coredns", {}), "data": {"Corefile": build_corefile("cluster.local")}}


def _list_simulated_objects() -> Iterator[tuple[Resource, Object]]:
    dns, proxy, metrics = ({"k8s-app": name} for name in ("kube-dns", "kube-proxy", "metrics-server"))
    yield build_service(
        "kube-dns", dns, ("dns", 53, "UDP"), ("dns-tcp", 53, "TCP"), ("metrics", 9153, "TCP"), ip=DNS_ADDRESS
    )
    yield build_service("metrics-server", metrics, ("https", 443, "TCP"))
    for name, labels, replicas, cpu, memory in (
        ("coredns", dns, 2, "100m", "70Mi"),
        ("metrics-server", metrics, 1, "100m", "200Mi"),
    ):
        yield SERVICE_ACCOUNTS, {"metadata": _metadata(name, labels)}
        template = _template(
            name, labels, "system-cluster-critical", {"cpu": cpu, "memory": memory}, tolerations=ADDON_TOLERATIONS
        )
        spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
        yield DEPLOYMENTS, {"metadata": _metadata(name, labels), "spec": spec}
    pools = f"address-pools:\n- name: default\n  protocol: layer2\n  addresses: [{LOAD_BALANCER_RANGE}]\n"
    yield CONFIG_MAPS, {"metadata": _metadata("load-balancer-pools", {}), "data": {"config": pools}}
    yield SERVICE_ACCOUNTS, {"metadata": _metadata("kube-proxy", proxy)}
    template = _template(
        "kube-proxy", proxy, "system-node-critical", {}, hostNetwork=True, tolerations=[{"operator": "Exists"}]
    )
    yield (
        DAEMON_SETS,
        {
            "metadata": _metadata("kube-proxy", proxy),
            "spec": {"selector": {"matchLabels": proxy}, "template": template},
        },
    )


def _metadata(name: str, labels: Object) -> Object:
    return {"name": name, "namespace": NAMESPACE, "labels": labels}


def build_service(
    name: str, labels: Object, *ports: tuple[str, int, str], ip: str | None = None
) -> tuple[Resource, Object]:
    """`ports` contains the name, number and protocol of each port."""
    listed = [{"name": port_name, "port": port, "protocol": protocol} for port_name, port, protocol in ports]
    address = {"clusterIP": ip} if ip else {}
    return SERVICES, {"metadata": _metadata(name, labels), "spec": {"selector": labels, "ports": listed, **address}}


def _template(name: str, labels: Object, priority_class: str, requests: Object, **spec: object) -> Object:
    container = {"name": name, "image": f"simulated/{name}", "resources": {"requests": requests}}
    return {
        "metadata": {"labels": labels},
        "spec": {
            "serviceAccountName": name,
            "priorityClassName": priority_class,
            "containers": [container],
            **spec,
        },
    }
