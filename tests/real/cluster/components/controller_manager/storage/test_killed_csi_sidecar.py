"""Kills the sidecar of CSI drivers between any two steps. No volume and no snapshot may remain without an object.

The cluster runs on virtual time. The driver is the controller of the example, which the sidecar calls directly.
"""

from k8sfromscratch.api.registry import (
    PERSISTENT_VOLUME_CLAIMS,
)
from tests.support.cluster.controller_manager import killed_csi_sidecar
from tests.support.cluster.controller_manager.killed_csi_sidecar import (
    CONTROLLERS,
    apply_kinds,
    build_services,
    claim_spec,
    delete,
    is_bound,
    is_empty,
    run_sidecar,
    run_until_killed,
)
from tests.support.fakes.direct_driver import DirectDriver

storage = killed_csi_sidecar.storage


def test_a_killed_sidecar_leaves_no_volume(play, storage):
    """The claim is deleted before the next process starts."""

    async def story(cluster):
        await apply_kinds(cluster)
        for steps in range(1, 100):
            name = f"c{steps}"
            was_killed = await run_until_killed(cluster, storage, use_claim(cluster, name), steps)
            await delete(cluster, PERSISTENT_VOLUME_CLAIMS, name)
            driver = DirectDriver(*build_services(storage))
            sidecar = cluster._tasks.create_task(run_sidecar(cluster.client, cluster.env, driver))
            await cluster.until(lambda: is_empty(cluster, storage), timeout_s=900)
            sidecar.cancel()
            if not was_killed:
                assert steps > 12
                return
        raise AssertionError("the sidecar never finishes")

    async def use_claim(cluster, name):
        await cluster.apply(PERSISTENT_VOLUME_CLAIMS, name, claim_spec())
        await cluster.until(lambda: is_bound(cluster, name), timeout_s=900)
        await delete(cluster, PERSISTENT_VOLUME_CLAIMS, name)
        await cluster.until(lambda: is_empty(cluster, storage), timeout_s=900)

    play(story, options=CONTROLLERS)
