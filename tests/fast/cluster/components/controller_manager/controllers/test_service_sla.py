"""The controller for ServiceSLAs with the real apiserver, simulated pods, and virtual time."""

import asyncio

import pytest

from k8sfromscratch.api.errors import Invalid
from k8sfromscratch.api.registry import (
    DEPLOYMENTS,
    NODES,
    PODS,
    REPLICA_SETS,
)
from k8sfromscratch.core.node_failures import SUSPECTS
from k8sfromscratch.core.sla.terms import SERVICE_SLAS
from tests.support.cluster.controller_manager.service_sla import (
    LATENCY,
    OPTIONS,
    STATUS,
    agree,
    event,
    has_requests,
    install,
    message_contains,
    release,
    service,
)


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


def test_a_failed_machine_does_not_roll_a_good_release_back(play, make_workload):
    async def story(cluster):
        await install(cluster)
        await cluster.apply(DEPLOYMENTS, "web", service(make_workload))
        await agree(cluster)
        await cluster.until(lambda: has_requests(cluster, 20))
        await release(cluster, **{LATENCY: "0.01"})
        cluster.power_on("witness")
        await asyncio.sleep(30)
        pod = next(pod for pod in await cluster.every(PODS) if pod["spec"]["nodeName"] != "witness-1")
        await annotate(cluster, NODES, "witness-1", {SUSPECTS: pod["spec"]["nodeName"]})
        await annotate(cluster, PODS, pod["metadata"]["name"], {LATENCY: "60"}, "default")
        await asyncio.sleep(60)
        assert await event(cluster, "RolledBack") is None
        assert float((await cluster.get(SERVICE_SLAS, "web"))["status"]["success"].rstrip("%")) < 99

        await annotate(cluster, NODES, "witness-1", {SUSPECTS: None})
        await cluster.until(lambda: event(cluster, "RolledBack"))

    async def annotate(cluster, resource, name, annotations, namespace=None):
        await cluster.client.patch(resource, name, {"metadata": {"annotations": annotations}}, namespace)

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
