"""Quotas of devices, and objects that change their scope: admission and the controller with the real apiserver."""

import asyncio

import pytest

from k8sfromscratch.api.errors import Forbidden
from k8sfromscratch.api.registry import PERSISTENT_VOLUME_CLAIMS, PODS, RESOURCE_CLAIMS, RESOURCE_QUOTAS
from tests.support.cluster.controller_manager.fixtures import select_controllers

OPTIONS = select_controllers("resourcequota")
GOLD = "gold.deviceclass.resource.k8s.io/devices"


async def read_used(cluster, name="q"):
    """Returns the usage long before the next periodic count."""
    await asyncio.sleep(2)
    return (await cluster.get(RESOURCE_QUOTAS, name))["status"]["used"]


def build_choice(name, device_class="gold", **more):
    return {"name": name, "deviceClassName": device_class, **more}


@pytest.mark.parametrize(
    ("request_fields", "count"),
    [
        ({"exactly": {"deviceClassName": "gold"}}, 1),
        ({"exactly": {"deviceClassName": "gold", "allocationMode": "All"}}, 32),
        ({"firstAvailable": [build_choice("a", count=2), build_choice("b", count=3), build_choice("c", "tin")]}, 3),
    ],
)
def test_a_quota_limits_the_devices_of_a_class(play, request_fields, count):
    async def story(cluster):
        spec = {"devices": {"requests": [{"name": name, **request_fields} for name in ("x", "y")]}}
        await cluster.apply(RESOURCE_QUOTAS, "q", {"hard": {GOLD: str(3 * count)}})
        assert await read_used(cluster) == {GOLD: "0"}
        await cluster.apply(RESOURCE_CLAIMS, "first", spec)
        with pytest.raises(Forbidden, match=f"exceeded quota: q, requested: {GOLD}={2 * count}"):
            await cluster.apply(RESOURCE_CLAIMS, "second", spec)
        await cluster.apply(RESOURCE_QUOTAS, "later", {"hard": {GOLD: "1"}})
        assert await read_used(cluster, "later") == {GOLD: str(2 * count)}
        await cluster.client.delete(RESOURCE_CLAIMS, "first", "default")
        assert await read_used(cluster) == {GOLD: "0"}

    play(story, nodes=0, options=OPTIONS)


def test_a_quota_limits_the_devices_that_pods_request_by_their_class(play):
    async def story(cluster):
        resource = "deviceclass.resource.kubernetes.io/gold"
        await cluster.apply(RESOURCE_QUOTAS, "q", {"hard": {f"requests.{resource}": "1"}})
        await read_used(cluster)
        container = {"name": "c", "image": "i", "resources": {"limits": {resource: "2"}}}
        with pytest.raises(Forbidden, match="exceeded quota: q"):
            await cluster.apply(PODS, "a", {"containers": [container]})

    play(story, nodes=0, options=OPTIONS)


def test_a_pod_that_leaves_a_scope_no_longer_counts(play):
    async def story(cluster):
        await cluster.apply(PODS, "a", {"containers": [{"name": "c", "image": "i"}]})
        await cluster.apply(RESOURCE_QUOTAS, "q", {"hard": {"pods": "1"}, "scopes": ["NotTerminating"]})
        assert await read_used(cluster) == {"pods": "1"}
        await cluster.client.patch(PODS, "a", {"spec": {"activeDeadlineSeconds": 60}}, "default")
        assert await read_used(cluster) == {"pods": "0"}

    play(story, nodes=0, options=OPTIONS)


@pytest.mark.parametrize("operator, values", [("In", ["gold"]), ("NotIn", ["tin"])])
def test_a_claim_counts_for_each_class_of_attributes_that_it_names(play, operator, values):
    async def story(cluster):
        spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        await cluster.apply(PERSISTENT_VOLUME_CLAIMS, "a", {**spec, "volumeAttributesClassName": "tin"})
        scope = {"scopeName": "VolumeAttributesClass", "operator": operator, "values": values}
        limits = {"hard": {"persistentvolumeclaims": "1"}, "scopeSelector": {"matchExpressions": [scope]}}
        await cluster.apply(RESOURCE_QUOTAS, "q", limits)
        assert await read_used(cluster) == {"persistentvolumeclaims": "0"}
        for status, count in (
            ({"modifyVolumeStatus": {"targetVolumeAttributesClassName": "gold", "status": "InProgress"}}, "1"),
            ({"modifyVolumeStatus": None}, "0"),
            ({"currentVolumeAttributesClassName": "gold"}, "1"),
        ):
            patch = {"status": status}
            await cluster.client.patch(PERSISTENT_VOLUME_CLAIMS, "a", patch, "default", subresource="status")
            assert await read_used(cluster) == {"persistentvolumeclaims": count}

    play(story, nodes=0, options=OPTIONS)
