"""The garbage collector finds an owner by kind, name and namespace, and then compares the uid."""

import asyncio

import pytest

from k8sfromscratch.api.registry import CONFIG_MAPS, PERSISTENT_VOLUMES, PRIORITY_CLASSES
from tests.support.cluster.controller_manager.fixtures import select_controllers

CONTROLLERS = select_controllers("garbagecollector", "pv-protection")
SETTLE_S = 10
VOLUME = {"capacity": {"storage": "1"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/srv/data"}}


def owned_by(owner, *changes):
    """Returns metadata with one reference to the owner for each change."""
    reference = {
        "apiVersion": owner["apiVersion"],
        "kind": owner["kind"],
        "name": owner["metadata"]["name"],
        "uid": owner["metadata"]["uid"],
        "blockOwnerDeletion": True,
    }
    return {"ownerReferences": [reference | change for change in changes or ({},)]}


@pytest.mark.parametrize("policy", ["Background", "Foreground"])
def test_a_volume_outlives_its_namespaced_owner(play, policy):
    async def story(cluster):
        owner = await cluster.apply(CONFIG_MAPS, "owner")
        await cluster.apply(PERSISTENT_VOLUMES, "volume", VOLUME, metadata=owned_by(owner))
        await asyncio.sleep(SETTLE_S)
        await cluster.client.delete(CONFIG_MAPS, "owner", "default", propagation_policy=policy)
        await asyncio.sleep(SETTLE_S)
        volume = await cluster.get(PERSISTENT_VOLUMES, "volume")
        assert volume is not None and "deletionTimestamp" not in volume["metadata"]
        assert await cluster.get(CONFIG_MAPS, "owner") is None
        assert "OwnerRefInvalidNamespace" in await cluster.reasons("volume")

    play(story, nodes=0, options=CONTROLLERS)


def test_only_dependents_with_a_wrong_reference_are_collected_while_the_owner_exists(play):
    changes = {
        "wrong-name": [{"name": "other"}],
        "wrong-kind": [{"kind": "Secret"}],
        "wrong-uid": [{"uid": "other"}],
        "right": [{}],
        "lowercase-kind": [{"kind": "configmap"}],
        "right-and-wrong": [{}, {"name": "other"}],
        "unknown-kind": [{"apiVersion": "example.com/v1", "kind": "Unknown"}],
    }

    async def story(cluster):
        async def list_names():
            return {obj["metadata"]["name"] for obj in await cluster.every(CONFIG_MAPS)} & changes.keys()

        owner = await cluster.apply(CONFIG_MAPS, "owner")
        await asyncio.sleep(SETTLE_S)
        await cluster.apply(CONFIG_MAPS, "elsewhere", namespace="kube-system", metadata=owned_by(owner))
        for name, change in changes.items():
            await cluster.apply(CONFIG_MAPS, name, metadata=owned_by(owner, *change))
        await asyncio.sleep(SETTLE_S)
        assert await list_names() == {"right", "lowercase-kind", "right-and-wrong", "unknown-kind"}
        assert await cluster.get(CONFIG_MAPS, "elsewhere", "kube-system") is None
        assert await cluster.reasons("elsewhere", "kube-system") == ["OwnerRefInvalidNamespace"]
        await cluster.client.delete(CONFIG_MAPS, "owner", "default")
        await asyncio.sleep(SETTLE_S)
        assert await list_names() == {"unknown-kind"}

    play(story, nodes=0, options=CONTROLLERS)


def test_a_cluster_scoped_owner_has_dependents_of_both_scopes(play):
    async def story(cluster):
        owner = await cluster.apply(PRIORITY_CLASSES, "owner", value=1)
        await cluster.apply(PERSISTENT_VOLUMES, "child", VOLUME, metadata=owned_by(owner))
        await cluster.apply(CONFIG_MAPS, "child", metadata=owned_by(owner))
        await asyncio.sleep(SETTLE_S)
        assert await cluster.get(PERSISTENT_VOLUMES, "child") and await cluster.get(CONFIG_MAPS, "child")
        await cluster.client.delete(PRIORITY_CLASSES, "owner")
        await asyncio.sleep(SETTLE_S)
        assert not await cluster.get(PERSISTENT_VOLUMES, "child") and not await cluster.get(CONFIG_MAPS, "child")
        assert await cluster.reasons("child") == []

    play(story, nodes=0, options=CONTROLLERS)
