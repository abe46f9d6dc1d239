"""A StatefulSet or DaemonSet that is deleted with `--cascade=orphan` and created again keeps its pods."""

import asyncio

import pytest

from k8sfromscratch.api.registry import CONTROLLER_REVISIONS, DAEMON_SETS, PODS, STATEFUL_SETS
from k8sfromscratch.core import objects
from tests.support.cluster.controller_manager.fixtures import select_controllers
from tests.support.effort import choose

CONTROLLERS = select_controllers("statefulset", "daemonset", "nodelifecycle", "garbagecollector")
SETTLE_S = 30


async def list_uids(cluster, resource):
    return {objects.uid(obj) for obj in await cluster.every(resource)}


@pytest.mark.parametrize("collisions", choose([1], search=[0, 1]))
@pytest.mark.parametrize("resource", [STATEFUL_SETS, DAEMON_SETS], ids=lambda resource: resource.kind)
def test_pods_and_revisions_are_adopted(play, make_workload, resource, collisions):
    """After a collision, the name of the revision is not the one that the new owner computes."""
    replicas = 2 if resource is STATEFUL_SETS else None

    async def story(cluster):
        await cluster.apply(resource, "web", make_workload(replicas))
        await asyncio.sleep(SETTLE_S)
        status = {"status": {"collisionCount": collisions}}
        await cluster.client.patch(resource, "web", status, "default", subresource="status")
        second = make_workload(replicas, image="i:2")
        await cluster.client.patch(resource, "web", {"spec": second}, "default")
        await asyncio.sleep(SETTLE_S)
        pods, revisions = await list_uids(cluster, PODS), await list_uids(cluster, CONTROLLER_REVISIONS)
        assert (len(pods), len(revisions)) == (2, 2)

        await cluster.client.delete(resource, "web", "default", propagation_policy="Orphan")
        await asyncio.sleep(SETTLE_S)
        owner = await cluster.apply(resource, "web", second)
        await asyncio.sleep(SETTLE_S)

        assert await list_uids(cluster, PODS) == pods
        assert await list_uids(cluster, CONTROLLER_REVISIONS) == revisions
        for dependent in [*await cluster.every(PODS), *await cluster.every(CONTROLLER_REVISIONS)]:
            assert objects.is_controlled_by(dependent, owner)
        assert not (await cluster.get(resource, "web"))["status"].get("collisionCount")

    play(story, options=CONTROLLERS)
