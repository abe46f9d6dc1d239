"""Pods with claims:

the scheduler chooses the volume together with the node, with the real apiserver and controllers.
"""

import asyncio

from k8sfromscratch.api.registry import (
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


def test_a_pod_waits_for_its_new_volume_and_others_do_not(play):
    async def story(cluster):
        await apply_class(cluster, PROVISIONER)
        for number in range(40):
            await cluster.apply(PERSISTENT_VOLUME_CLAIMS, f"slow{number}", claim_spec())
            await apply_pod(cluster, f"slow{number}", f"slow{number}")
        claim = await cluster.until(lambda: requested(cluster, "slow0"))
        await cluster.apply(PODS, "plain", {"containers": [{"name": "c", "image": "i"}]})
        await cluster.until(lambda: running(cluster, "plain"), timeout_s=10)
        assert not (await cluster.get(PODS, "slow0"))["spec"].get("nodeName")
        node = claim["metadata"]["annotations"][SELECTED_NODE]
        reference = {"namespace": "default", "name": "slow0", "uid": claim["metadata"]["uid"]}
        await cluster.apply(PERSISTENT_VOLUMES, "new", volume_on(node, claimRef=reference))
        assert (await cluster.until(lambda: running(cluster, "slow0")))["spec"]["nodeName"] == node

    play(story, options=CONTROLLERS)


def test_another_node_is_selected_after_the_provisioner_has_failed(play):
    async def story(cluster):
        await apply_class(cluster, PROVISIONER)
        await cluster.apply(PERSISTENT_VOLUME_CLAIMS, "data", claim_spec())
        await apply_pod(cluster, "web", "data")
        nodes = set()
        while len(nodes) < 2:
            claim = await cluster.until(lambda: requested(cluster, "data"))
            nodes.add(claim["metadata"]["annotations"][SELECTED_NODE])
            without_node = {"metadata": {"annotations": {SELECTED_NODE: None}}}
            await cluster.client.patch(PERSISTENT_VOLUME_CLAIMS, "data", without_node, "default")
            await asyncio.sleep(1)
        assert (await messages(cluster, "web"))[0] == (
            'running PreBind plugin "VolumeBinding": binding volumes: provisioning failed for PVC "data"'
        )

    play(story, options=CONTROLLERS)
