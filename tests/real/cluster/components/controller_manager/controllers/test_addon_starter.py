"""Add-ons that start on demand, with the roles' manifests, the real apiserver, simulated pods and virtual time."""

from k8sfromscratch.api.registry import (
    DEPLOYMENTS,
    INGRESSES,
)
from tests.support.cluster.controller_manager.addon_starter import BACKEND, CONTROLLERS, INGRESS, install, list_running
from tests.support.cluster.controller_manager.fixtures import Cluster


def test_the_users_replicas_remain_before_and_after_the_start(play) -> None:
    async def story(cluster: Cluster) -> None:
        await install(cluster)
        for replicas in (1, 0):
            await cluster.client.patch(DEPLOYMENTS, INGRESS, {"spec": {"replicas": replicas}}, "kube-system")
            await cluster.apply(INGRESSES, f"web-{replicas}", BACKEND)
            assert len(await list_running(cluster)) == replicas

    play(story, options=CONTROLLERS)
