"""Add-ons that start on demand, with the roles' manifests, the real apiserver, simulated pods and virtual time."""

import asyncio

import pytest

from k8sfromscratch.api.errors import Forbidden, Invalid
from k8sfromscratch.api.registry import (
    CUSTOM_RESOURCE_DEFINITIONS,
    DAEMON_SETS,
    DEPLOYMENTS,
    INGRESSES,
    PERSISTENT_VOLUME_CLAIMS,
    PERSISTENT_VOLUMES,
)
from k8sfromscratch.api.volume_fields import LOCAL_PROVISIONER, PROVISIONED_BY
from k8sfromscratch.components.ingress.decisions.gateways.definitions import build_definitions
from k8sfromscratch.core.network.ingress.references import CONTROLLER, GATEWAY_CLASSES, GATEWAYS
from k8sfromscratch.core.on_demand import WAITING, build_start
from k8sfromscratch.roles.addons import build_gateway_class
from tests.support.cluster.controller_manager.addon_starter import (
    BACKEND,
    CONTROLLERS,
    INGRESS,
    PROVISIONER,
    SETTLED_S,
    install,
    list_running,
)
from tests.support.cluster.controller_manager.fixtures import Cluster, controller
from tests.support.cluster.controller_manager.local_path_provisioner import apply_pod, claim_spec
from tests.support.effort import choose


async def define_gateways(cluster: Cluster) -> None:
    for definition in build_definitions():
        if definition["spec"]["names"]["kind"] in ("Gateway", "GatewayClass"):
            await cluster.client.create(CUSTOM_RESOURCE_DEFINITIONS, definition)
    await asyncio.sleep(1)


async def install_with_class(cluster: Cluster) -> None:
    await define_gateways(cluster)
    created = await cluster.client.create(GATEWAY_CLASSES, manifest := build_gateway_class())
    await cluster.client.update(GATEWAY_CLASSES, created | {"status": manifest["status"]}, subresource="status")
    await install(cluster)


async def create_gateway(cluster: Cluster, class_name: str) -> None:
    listeners = [{"name": "http", "port": 80, "protocol": "HTTP"}]
    await cluster.apply(GATEWAYS, class_name, {"gatewayClassName": class_name, "listeners": listeners})


async def create_claim(cluster: Cluster) -> None:
    await cluster.apply(PERSISTENT_VOLUME_CLAIMS, "data", claim_spec())
    await apply_pod(cluster, "data")


async def create_volume(cluster: Cluster) -> None:
    spec = {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "hostPath": {"path": "/a"}}
    await cluster.apply(PERSISTENT_VOLUMES, "old", spec, metadata={"annotations": {PROVISIONED_BY: LOCAL_PROVISIONER}})


DEMANDS = {
    "an Ingress": (lambda cluster: cluster.apply(INGRESSES, "web", BACKEND), INGRESS),
    "a Gateway": (lambda cluster: create_gateway(cluster, "nginx"), INGRESS),
    "a GatewayClass": (lambda cluster: cluster.apply(GATEWAY_CLASSES, "own", {"controllerName": CONTROLLER}), INGRESS),
    "a claim": (create_claim, PROVISIONER),
    "a volume": (create_volume, PROVISIONER),
}


@pytest.mark.parametrize("demand", choose(["a Gateway", "a claim"], search=list(DEMANDS)))
def test_only_the_needed_addon_starts_and_its_replicas_spread(play, demand: str) -> None:
    create, name = DEMANDS[demand]

    async def story(cluster: Cluster) -> None:
        await install_with_class(cluster)
        await cluster.apply(INGRESSES, "foreign", BACKEND | {"ingressClassName": "traefik"})
        await cluster.apply(PERSISTENT_VOLUME_CLAIMS, "foreign", claim_spec(storageClassName="ceph"))
        await create_gateway(cluster, "istio")
        assert await list_running(cluster) == []
        await create(cluster)
        assert await list_running(cluster, name) == await list_running(cluster) == ["n1-1", "n2-1"]
        assert "StartedOnDemand" in await cluster.reasons(name, "kube-system")

    play(story, options=CONTROLLERS)


def test_the_users_own_definitions_start_the_controller_which_creates_the_class(play) -> None:
    async def story(cluster: Cluster) -> None:
        await install(cluster)
        assert await list_running(cluster) == []
        await define_gateways(cluster)
        assert len(await list_running(cluster, INGRESS)) == 2

    play(story, options=CONTROLLERS)


def test_the_starter_can_only_start_these_workloads(play) -> None:
    pod = {"hostPID": True, "nodeSelector": {WAITING: None}}
    changes = [
        (DEPLOYMENTS, INGRESS, {"spec": {"replicas": 9}}),
        (DEPLOYMENTS, INGRESS, {"spec": {"replicas": 2, "paused": True}}),
        (DEPLOYMENTS, INGRESS, {"metadata": {"annotations": {WAITING: "2"}}}),
        (DEPLOYMENTS, INGRESS, {"metadata": {"annotations": {WAITING: None, "a": "b"}}}),
        (DEPLOYMENTS, INGRESS, {"metadata": {"annotations": {WAITING: None}, "finalizers": ["a/b"]}}),
        (DAEMON_SETS, PROVISIONER, {"spec": {"template": {"spec": pod}}}),
        (DAEMON_SETS, PROVISIONER, {"spec": {"template": {"spec": {"nodeSelector": {WAITING: None, "a": "b"}}}}}),
    ]

    async def story(cluster: Cluster) -> None:
        await install(cluster)
        await asyncio.sleep(SETTLED_S)
        starter = cluster.acting_as(controller("addon-starter-controller"))
        for resource, name, change in changes:
            start = build_start(await cluster.get(resource, name, "kube-system"))
            with pytest.raises(Invalid, match="addon-starter"):
                await starter.patch(resource, name, start | change, "kube-system")
        with pytest.raises(Forbidden):
            await starter.patch(DEPLOYMENTS, "coredns", {}, "kube-system")
        await starter.patch(DAEMON_SETS, PROVISIONER, start, "kube-system")
        with pytest.raises(Invalid, match="addon-starter"):
            await starter.patch(DAEMON_SETS, PROVISIONER, start, "kube-system")

    play(story, options=CONTROLLERS)
