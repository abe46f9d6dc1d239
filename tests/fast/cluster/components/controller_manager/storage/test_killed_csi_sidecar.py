"""Kills the sidecar of CSI drivers between any two steps. No volume and no snapshot may remain without an object.

The cluster runs on virtual time. The driver is the controller of the example, which the sidecar calls directly.
"""

from k8sfromscratch.api.registry import (
    PERSISTENT_VOLUME_CLAIMS,
)
from k8sfromscratch.components.csi_sidecar.snapshot_kinds import CONTENTS, SNAPSHOTS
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
    storage,
)
from tests.support.fakes.direct_driver import DirectDriver

__all__ = ["storage"]


def test_a_killed_sidecar_leaves_no_snapshot(play, storage):
    async def story(cluster):
        await apply_kinds(cluster)
        driver = DirectDriver(*build_services(storage))
        for steps in range(1, 100):
            name = f"s{steps}"
            sidecar = cluster._tasks.create_task(run_sidecar(cluster.client, cluster.env, driver))
            await cluster.apply(PERSISTENT_VOLUME_CLAIMS, name, claim_spec())
            await cluster.until(lambda name=name: is_bound(cluster, name), timeout_s=900)
            sidecar.cancel()
            was_killed = await run_until_killed(cluster, storage, use_snapshot(cluster, name), steps)
            await delete(cluster, SNAPSHOTS, name)
            for content in await cluster.every(CONTENTS, None):
                await cluster.client.delete(CONTENTS, content["metadata"]["name"])
            await delete(cluster, PERSISTENT_VOLUME_CLAIMS, name)
            sidecar = cluster._tasks.create_task(run_sidecar(cluster.client, cluster.env, driver))
            await cluster.until(lambda: is_empty(cluster, storage), timeout_s=900)
            sidecar.cancel()
            if not was_killed:
                assert steps > 12
                return
        raise AssertionError("the sidecar never finishes")

    async def use_snapshot(cluster, name):
        source = {"persistentVolumeClaimName": name}
        await cluster.apply(SNAPSHOTS, name, {"volumeSnapshotClassName": "files", "source": source})
        await cluster.until(lambda: is_ready(cluster, name), timeout_s=900)
        await delete(cluster, SNAPSHOTS, name)
        await cluster.until(lambda: has_no_snapshot(cluster), timeout_s=900)

    async def is_ready(cluster, name):
        return ((await cluster.get(SNAPSHOTS, name) or {}).get("status") or {}).get("readyToUse")

    async def has_no_snapshot(cluster):
        return not (storage.snapshots() or await cluster.every(SNAPSHOTS) or await cluster.every(CONTENTS, None))

    play(story, options=CONTROLLERS)
