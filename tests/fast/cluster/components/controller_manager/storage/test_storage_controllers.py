"""Controllers that bind claims, with the real apiserver and the permissions of their service accounts."""

from k8sfromscratch.api.registry import (
    EVENTS,
    PERSISTENT_VOLUME_CLAIMS,
    PERSISTENT_VOLUMES,
    PODS,
    STATEFUL_SETS,
    STORAGE_CLASSES,
)
from tests.support.cluster.controller_manager.fixtures import VOLUME_CONTROLLERS, select_controllers
from tests.support.cluster.controller_manager.storage_controllers import claim_spec
from tests.support.effort import choose

DEFAULT = {"annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}


def volume_spec(size="1Gi", **spec):
    return {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": size}, "hostPath": {"path": "/data"}, **spec}


async def phase(cluster, resource, name, wanted):
    found = await cluster.get(resource, name)
    return found if found and found["status"]["phase"] == wanted else None


def test_a_claim_waits_for_its_volume_and_the_volume_outlives_it(play):
    async def story(cluster):
        await cluster.apply(PERSISTENT_VOLUME_CLAIMS, "data", claim_spec())
        await cluster.until(lambda: has_event(cluster, "data", "FailedBinding"))
        await cluster.apply(PERSISTENT_VOLUMES, "v", volume_spec("2Gi"))
        claim = await cluster.until(lambda: phase(cluster, PERSISTENT_VOLUME_CLAIMS, "data", "Bound"))
        assert (claim["spec"]["volumeName"], claim["status"]["capacity"]) == ("v", {"storage": "2Gi"})
        volume = await cluster.until(lambda: phase(cluster, PERSISTENT_VOLUMES, "v", "Bound"))
        assert volume["spec"]["claimRef"]["uid"] == claim["metadata"]["uid"]
        await cluster.client.delete(PERSISTENT_VOLUMES, "v")
        await cluster.client.delete(PERSISTENT_VOLUME_CLAIMS, "data", "default")
        await cluster.until(lambda: gone(cluster, PERSISTENT_VOLUMES, "v"))

    async def has_event(cluster, name, reason):
        return reason in await cluster.reasons(name)

    play(story, options=select_controllers("persistentvolume-binder", "pvc-protection", "pv-protection"))


def test_many_claims_get_different_volumes(play):
    count = choose(12, search=100)

    async def story(cluster):
        for number in range(count):
            await cluster.apply(PERSISTENT_VOLUMES, f"v{number}", volume_spec())
            await cluster.apply(PERSISTENT_VOLUME_CLAIMS, f"c{number}", claim_spec())
        claims = await cluster.until(lambda: all_bound(cluster))
        assert len({claim["spec"]["volumeName"] for claim in claims}) == count

    async def all_bound(cluster):
        claims = await cluster.every(PERSISTENT_VOLUME_CLAIMS)
        return claims if all(claim["status"]["phase"] == "Bound" for claim in claims) else None

    play(story, options=VOLUME_CONTROLLERS)


def test_existing_claims_get_a_new_default_class(play):
    async def story(cluster):
        await cluster.apply(PERSISTENT_VOLUME_CLAIMS, "old", claim_spec())
        await cluster.apply(STORAGE_CLASSES, "fast", provisioner="example.com/disks", metadata=DEFAULT)
        await cluster.until(lambda: is_requested(cluster, "old"))
        await cluster.apply(PERSISTENT_VOLUME_CLAIMS, "new", claim_spec())
        claim = await cluster.until(lambda: is_requested(cluster, "new"))
        assert claim["spec"]["storageClassName"] == "fast"

    async def is_requested(cluster, name):
        claim = await cluster.get(PERSISTENT_VOLUME_CLAIMS, name)
        annotations = claim["metadata"].get("annotations", {})
        return claim if annotations.get("volume.kubernetes.io/storage-provisioner") == "example.com/disks" else None

    play(story, options=VOLUME_CONTROLLERS)


def test_the_claim_of_an_ephemeral_volume_lives_as_long_as_its_pod(play):
    async def story(cluster):
        volume = {"name": "scratch", "ephemeral": {"volumeClaimTemplate": {"spec": claim_spec()}}}
        await cluster.apply(PODS, "job", {"containers": [{"name": "c", "image": "i"}], "volumes": [volume]})
        claim = await cluster.until(lambda: cluster.get(PERSISTENT_VOLUME_CLAIMS, "job-scratch"))
        (owner,) = claim["metadata"]["ownerReferences"]
        assert (owner["kind"], owner["name"], owner["controller"]) == ("Pod", "job", True)
        await cluster.client.delete(PODS, "job", "default", grace_period_s=0)
        await cluster.until(lambda: gone(cluster, PERSISTENT_VOLUME_CLAIMS, "job-scratch"))

    play(
        story,
        options=select_controllers(
            "persistentvolume-binder",
            "pvc-protection",
            "pv-protection",
            "ephemeral-volume",
            "nodelifecycle",
            "garbagecollector",
        ),
    )


def test_a_claim_of_another_owner_is_not_used_for_an_ephemeral_volume(play):
    async def story(cluster):
        await cluster.apply(PERSISTENT_VOLUME_CLAIMS, "job-scratch", claim_spec())
        volume = {"name": "scratch", "ephemeral": {"volumeClaimTemplate": {"spec": claim_spec()}}}
        await cluster.apply(PODS, "job", {"containers": [{"name": "c", "image": "i"}], "volumes": [volume]})
        message = await cluster.until(lambda: binding_problem(cluster))
        assert message == (
            "ephemeral volume scratch: PVC default/job-scratch was not created for pod default/job (pod is not owner)"
        )

    async def binding_problem(cluster):
        events = await cluster.every(EVENTS)
        about = [
            e["message"] for e in events if e["involvedObject"]["name"] == "job" and e["reason"] == "FailedBinding"
        ]
        return about[0] if about else None

    play(
        story,
        options=select_controllers(
            "persistentvolume-binder", "pvc-protection", "pv-protection", "ephemeral-volume", "nodelifecycle"
        ),
    )


def test_scaling_down_deletes_claims_if_the_policy_says_so(play, make_workload):
    async def story(cluster):
        for number in range(2):
            await cluster.apply(PERSISTENT_VOLUMES, f"v{number}", volume_spec())
        template = {"metadata": {"name": "data"}, "spec": claim_spec()}
        policy = {"whenScaled": "Delete", "whenDeleted": "Retain"}
        spec = make_workload(2, serviceName="db", volumeClaimTemplates=[template])
        await cluster.apply(STATEFUL_SETS, "db", {**spec, "persistentVolumeClaimRetentionPolicy": policy})
        await cluster.until(lambda: ready(cluster, 2))
        await cluster.client.patch(STATEFUL_SETS, "db", {"spec": {"replicas": 1}}, "default")
        await cluster.until(lambda: gone(cluster, PERSISTENT_VOLUME_CLAIMS, "data-db-1"))
        await cluster.client.delete(STATEFUL_SETS, "db", "default")
        await cluster.until(lambda: ready(cluster, 0))
        assert await cluster.get(PERSISTENT_VOLUME_CLAIMS, "data-db-0")

    async def ready(cluster, count):
        return len(await cluster.ready_pods()) == count

    play(
        story,
        options=select_controllers(
            "persistentvolume-binder",
            "pvc-protection",
            "pv-protection",
            "statefulset",
            "nodelifecycle",
            "garbagecollector",
        ),
    )


async def gone(cluster, resource, name):
    return await cluster.get(resource, name) is None
