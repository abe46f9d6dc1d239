"""The controller for ServiceSLAs with the real apiserver, simulated pods, and virtual time."""

import asyncio
from pathlib import Path

import pytest
import yaml

from k8sfromscratch.api.errors import Invalid
from k8sfromscratch.api.registry import (
    CLUSTER_ROLE_BINDINGS,
    CLUSTER_ROLES,
    CUSTOM_RESOURCE_DEFINITIONS,
    DEPLOYMENTS,
    EVENTS,
    REPLICA_SETS,
)
from k8sfromscratch.components.controller_manager.options import SlaSettings
from k8sfromscratch.components.kubelet.simulated.http_answers import answer_probe
from k8sfromscratch.core.sla.terms import SERVICE_SLAS
from tests.fast.cluster.components.controller_manager.conftest import select_controllers

MANIFEST = Path(__file__).parents[6] / "templates/manifests/service-sla.yaml"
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


def test_slow_requests_add_pods_until_the_agreed_cost(play, make_workload):
    async def story(cluster):
        await install(cluster)
        await cluster.apply(DEPLOYMENTS, "web", service(make_workload, 2))
        await release(cluster, **{LATENCY: "0.3"})
        await agree(cluster, agreement={"averageLatency": "200ms", "cost": "0.1/h"}, coolDownSeconds=30)
        await cluster.until(lambda: size_is(cluster, 3))
        explained = await cluster.until(lambda: event(cluster, "ScaledOut"))
        assert explained["message"] == (
            "Added 1 pod to Deployment web, which now has 3, because requests take 300ms on average and the agreement"
            " allows 200ms."
        )
        await cluster.until(lambda: message_contains(cluster, "the agreed cost allows only 3 pods"))
        assert (await cluster.get(SERVICE_SLAS, "web"))["status"]["cost"] == "0.0900/h"

    async def size_is(cluster, count):
        return (await cluster.get(DEPLOYMENTS, "web"))["spec"]["replicas"] == count

    play(story, options=OPTIONS)


def test_the_mode_observe_only_reports(play, make_workload):
    async def story(cluster):
        await install(cluster)
        await cluster.apply(DEPLOYMENTS, "web", service(make_workload))
        await agree(cluster, mode="Observe")
        await cluster.until(lambda: has_requests(cluster, 20))
        await release(cluster, **{STATUS: "500"})
        explained = await cluster.until(lambda: event(cluster, "RollbackProposed"))
        assert explained["message"].startswith("In mode Enforce, the controller would roll Deployment web back from")
        await asyncio.sleep(30)
        deployment = await cluster.get(DEPLOYMENTS, "web")
        assert deployment["spec"]["template"]["metadata"]["annotations"] == {STATUS: "500"}
        assert len(await cluster.every(REPLICA_SETS)) == 2

    play(story, options=OPTIONS)


def test_values_that_select_no_pod_or_port_are_rejected(play):
    async def story(cluster):
        await install(cluster)
        await agree(cluster)
        for port in (0, 70000, "HTTP", ""):
            with pytest.raises(Invalid, match="write a number from 1 to 65535"):
                await cluster.client.patch(SERVICE_SLAS, "web", {"spec": {"probe": {"port": port}}}, "default")
        for expression in ({"operator": "In"}, {"operator": "Exists", "values": ["web"]}):
            selector = {"matchExpressions": [{"key": "app", **expression}]}
            with pytest.raises(Invalid, match="In and NotIn need values"):
                await cluster.client.patch(SERVICE_SLAS, "web", {"spec": {"selector": selector}}, "default")
        for port in (65535, "http"):
            await cluster.client.patch(SERVICE_SLAS, "web", {"spec": {"probe": {"port": port}}}, "default")

    play(story, options=OPTIONS)
