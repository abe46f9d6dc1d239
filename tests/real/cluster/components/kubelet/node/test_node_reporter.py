"""Registration, status and lease of a node with the real apiserver, on virtual time."""

import asyncio
from dataclasses import replace

from k8sfromscratch.api.registry import NODES
from k8sfromscratch.components.kubelet.node.registration import NodeReporter
from k8sfromscratch.node_interfaces.cri.interface import RuntimeReadiness
from tests.support.cluster.kubelet.node_reporter import NO_NETWORK, SETTINGS, reported


def test_extended_resources_of_the_capacity_become_allocatable(tmp_path):
    async def story(client, runtime, env):
        resource = "example.com/gpu"
        await client.patch(NODES, "n1", {"status": {"capacity": {resource: "3"}}}, subresource="status")
        await asyncio.sleep(12)
        status = (await client.get(NODES, "n1"))["status"]
        assert (status["capacity"][resource], status["allocatable"][resource]) == ("3", "3")
        restarted = asyncio.create_task(
            NodeReporter(client, env, runtime, replace(SETTINGS, max_pods=50), tmp_path).run()
        )
        await asyncio.sleep(400)
        restarted.cancel()
        status = (await client.get(NODES, "n1"))["status"]
        assert (status["capacity"][resource], status["allocatable"][resource]) == ("3", "3"), (
            "after a restart and regular updates"
        )
        await client.patch(NODES, "n1", {"status": {"capacity": {resource: None}}}, subresource="status")
        await asyncio.sleep(12)
        status = (await client.get(NODES, "n1"))["status"]
        assert resource not in {**status["capacity"], **status["allocatable"]}

    reported(story, tmp_path)


def test_a_node_that_stays_unready_is_checked_less_often(tmp_path):
    async def story(client, runtime, env):
        asked = 0

        async def readiness() -> RuntimeReadiness:
            nonlocal asked
            asked += 1
            return NO_NETWORK

        runtime.readiness = readiness
        await asyncio.sleep(10)
        assert asked == 50
        await asyncio.sleep(60)
        asked = 0
        await asyncio.sleep(10)
        assert asked == 10

    reported(story, tmp_path, answer=NO_NETWORK)
