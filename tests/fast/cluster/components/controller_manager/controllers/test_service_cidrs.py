"""ServiceCIDRs of users with the apiserver and the controller manager."""

import asyncio

from k8sfromscratch.api.conditions import condition_of, is_condition_true
from k8sfromscratch.api.registry import SERVICE_CIDRS, SERVICES
from tests.support.cluster.controller_manager.fixtures import select_controllers

CONTROLLERS = select_controllers("service-cidr-controller")


def test_a_range_is_ready_after_its_creation_and_kept_while_it_is_used(play):
    async def story(cluster):
        await cluster.apply(SERVICE_CIDRS, "extra", {"cidrs": ["10.112.0.0/28"]})

        async def is_ready():
            return is_condition_true(await cluster.get(SERVICE_CIDRS, "extra"), "Ready")

        async def is_gone():
            return await cluster.get(SERVICE_CIDRS, "extra") is None

        await cluster.until(is_ready)
        found = await cluster.get(SERVICE_CIDRS, "extra")
        assert found["metadata"]["finalizers"] == ["networking.k8s.io/service-cidr-finalizer"]
        await cluster.apply(SERVICES, "web", {"clusterIP": "10.112.0.5", "ports": [{"port": 80}]})
        await cluster.client.delete(SERVICE_CIDRS, "extra")
        await asyncio.sleep(60)
        condition = condition_of(await cluster.get(SERVICE_CIDRS, "extra"), "Ready")
        assert (condition["status"], condition["reason"]) == ("False", "Terminating")
        await cluster.client.delete(SERVICES, "web", "default")
        await cluster.until(is_gone)
        default = await cluster.get(SERVICE_CIDRS, "kubernetes")
        assert default["metadata"]["finalizers"] == ["networking.k8s.io/service-cidr-finalizer"]

    play(story, options=CONTROLLERS)


def test_one_of_two_equal_ranges_remains_while_it_is_used(play):
    async def story(cluster):
        for name in ("one", "two"):
            await cluster.apply(SERVICE_CIDRS, name, {"cidrs": ["10.112.0.0/28"]})
        await asyncio.sleep(5)
        await cluster.apply(SERVICES, "web", {"clusterIP": "10.112.0.5", "ports": [{"port": 80}]})
        for name in ("one", "two"):
            await cluster.client.delete(SERVICE_CIDRS, name)
        await asyncio.sleep(60)
        remaining = [await cluster.get(SERVICE_CIDRS, name) for name in ("one", "two")]
        assert len([each for each in remaining if each is not None]) == 1

    play(story, options=CONTROLLERS)
