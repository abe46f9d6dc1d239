"""Pods with claims:

the scheduler chooses the volume together with the node, with the real apiserver and controllers.
"""

from k8sfromscratch.api.registry import (
    NODES,
    PERSISTENT_VOLUME_CLAIMS,
    PERSISTENT_VOLUMES,
    PODS,
)
from tests.support.cluster.controller_manager.scheduling_with_volumes import (
    CONTROLLERS,
    PROVISIONER,
    SELECTED_NODE,
    apply_class,
    apply_pod,
    claim_spec,
    messages,
    requested,
    running,
    volume_on,
)


def test_each_pod_gets_a_local_volume_and_its_node(play):
    async def story(cluster):
        await apply_class(cluster, "kubernetes.io/no-provisioner")
        for name in ("x", "y", "z"):
            await cluster.apply(PERSISTENT_VOLUME_CLAIMS, name, claim_spec())
            await apply_pod(cluster, name, name)
        await cluster.until(lambda: messages(cluster, "x"))
        assert await messages(cluster, "x") == [
            "0/2 nodes are available: 2 node(s) didn't find available persistent volumes to bind. preemption: 0/2"
            " nodes are available: 2 Preemption is not helpful for scheduling."
        ]
        await cluster.apply(PERSISTENT_VOLUMES, "v1", volume_on("n2-1"))
        await cluster.apply(PERSISTENT_VOLUMES, "v2", volume_on("n2-1"))
        pods = await cluster.until(lambda: two_running(cluster))
        assert {pod["spec"]["nodeName"] for pod in pods} == {"n2-1"}
        claims = [await cluster.get(PERSISTENT_VOLUME_CLAIMS, pod["metadata"]["name"]) for pod in pods]
        assert {claim["spec"]["volumeName"] for claim in claims} == {"v1", "v2"}

    async def two_running(cluster):
        pods = [pod for pod in await cluster.every(PODS) if pod["status"]["phase"] == "Running"]
        return pods if len(pods) == 2 else None

    play(story, options=CONTROLLERS)


def test_another_node_is_selected_after_the_first_one_was_removed(play):
    async def story(cluster):
        await apply_class(cluster, PROVISIONER)
        await cluster.apply(PERSISTENT_VOLUME_CLAIMS, "data", claim_spec())
        await apply_pod(cluster, "web", "data")
        node = (await cluster.until(lambda: requested(cluster, "data")))["metadata"]["annotations"][SELECTED_NODE]
        cluster.power_off(node.removesuffix("-1"))
        await cluster.client.delete(NODES, node)
        await cluster.until(lambda: moved(cluster, node), timeout_s=30)

    async def moved(cluster, node):
        claim = await cluster.get(PERSISTENT_VOLUME_CLAIMS, "data")
        return claim["metadata"]["annotations"][SELECTED_NODE] != node

    play(story, options=CONTROLLERS)


def test_a_deleted_pod_no_longer_waits_for_its_volume(play):
    async def story(cluster):
        await apply_class(cluster, PROVISIONER)
        await cluster.apply(PERSISTENT_VOLUME_CLAIMS, "data", claim_spec())
        await apply_pod(cluster, "first", "data")
        claim = await cluster.until(lambda: requested(cluster, "data"))
        await cluster.client.delete(PODS, "first", "default", grace_period_s=0)
        await apply_pod(cluster, "second", "data")
        node = claim["metadata"]["annotations"][SELECTED_NODE]
        reference = {"namespace": "default", "name": "data", "uid": claim["metadata"]["uid"]}
        await cluster.apply(PERSISTENT_VOLUMES, "new", volume_on(node, claimRef=reference))
        await cluster.until(lambda: running(cluster, "second"))

    play(story, options=CONTROLLERS)
