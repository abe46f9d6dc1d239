"""Helpers that several tests share. Subject: controller manager, service sla."""

from pathlib import Path

import yaml

from k8sfromscratch.api.registry import (
    CLUSTER_ROLE_BINDINGS,
    CLUSTER_ROLES,
    CUSTOM_RESOURCE_DEFINITIONS,
    DEPLOYMENTS,
    EVENTS,
)
from k8sfromscratch.components.controller_manager.options import SlaSettings
from k8sfromscratch.components.kubelet.simulated.http_answers import answer_probe
from k8sfromscratch.core.sla.terms import SERVICE_SLAS
from tests.support.cluster.controller_manager.fixtures import select_controllers

MANIFEST = Path(__file__).parents[4] / "templates/manifests/service-sla.yaml"
OPTIONS = select_controllers(
    "service-sla-controller", "deployment", "replicaset", "nodelifecycle", service_sla=SlaSettings(probe=answer_probe)
)
STATUS, LATENCY = "k8sfromscratch.io/simulated-http-status", "k8sfromscratch.io/simulated-http-latency-s"


async def install(cluster):
    resources = {each.kind: each for each in (CUSTOM_RESOURCE_DEFINITIONS, CLUSTER_ROLES, CLUSTER_ROLE_BINDINGS)}
    for manifest in yaml.safe_load_all(MANIFEST.read_text()):
        await cluster.client.create(resources[manifest["kind"]], manifest)


def service(make_workload, replicas=3, **requests):
    workload = make_workload(replicas)
    (container,) = workload["template"]["spec"]["containers"]
    container["ports"] = [{"containerPort": 8080}]
    container["resources"] = {"requests": {"cpu": "1", **requests}}
    return workload


async def release(cluster, **annotations):
    names = {name: annotations.get(name) for name in (STATUS, LATENCY)}
    template = {"metadata": {"annotations": names}}
    await cluster.client.patch(DEPLOYMENTS, "web", {"spec": {"template": template}}, "default")


async def agree(cluster, **spec):
    agreement = spec.pop("agreement", {"success": "99.9", "averageLatency": "200ms"})
    wanted = {"selector": {"matchLabels": {"app": "web"}}, "agreement": agreement, **spec}

    async def is_served():
        try:
            return await cluster.apply(SERVICE_SLAS, "web", wanted)
        except Exception:  # the definition is not established yet
            return None

    await cluster.until(is_served)


async def event(cluster, reason, about="ServiceSLA"):
    events = await cluster.every(EVENTS)
    return next((e for e in events if e["reason"] == reason and e["involvedObject"]["kind"] == about), None)


async def has_requests(cluster, count):
    return (await cluster.get(SERVICE_SLAS, "web")).get("status", {}).get("requests", 0) >= count


async def message_contains(cluster, text):
    return text in (await cluster.get(SERVICE_SLAS, "web")).get("status", {}).get("message", "")
