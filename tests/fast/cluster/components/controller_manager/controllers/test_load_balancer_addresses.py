"""Services of type LoadBalancer get addresses from the ConfigMap with the pools. With the controller's permissions."""

from k8sfromscratch.api.registry import CONFIG_MAPS, EVENTS, SERVICES
from tests.support.cluster.controller_manager.fixtures import select_controllers

CONTROLLERS = select_controllers("service-lb-controller")
BALANCED = {"type": "LoadBalancer", "ports": [{"port": 80}]}


def pools(*ranges):
    return {"config": f"address-pools:\n- {{name: default, protocol: layer2, addresses: [{', '.join(ranges)}]}}\n"}


async def write_pools(cluster, data):
    name, namespace = "load-balancer-pools", "kube-system"
    if await cluster.get(CONFIG_MAPS, name, namespace) is None:
        await cluster.apply(CONFIG_MAPS, name, namespace=namespace, data=data)
    else:
        await cluster.client.patch(CONFIG_MAPS, name, {"data": data}, namespace)


async def addresses(cluster):
    services = await cluster.every(SERVICES)
    return {
        service["metadata"]["name"]: ingress[0]["ip"]
        for service in services
        if (ingress := service["status"]["loadBalancer"].get("ingress"))
    }


def test_services_wait_for_a_free_address(play):
    async def story(cluster):
        await cluster.apply(SERVICES, "a", BALANCED)
        await write_pools(cluster, pools("192.0.2.10/32"))
        await cluster.until(lambda: has(cluster, {"a": "192.0.2.10"}))
        await cluster.apply(SERVICES, "b", BALANCED)
        message = await cluster.until(lambda: failure(cluster, "b"))
        assert message.endswith("no free address in the address pool default")
        await cluster.client.delete(SERVICES, "a", "default")
        await cluster.until(lambda: has(cluster, {"b": "192.0.2.10"}))
        await cluster.apply(SERVICES, "c", BALANCED)
        await write_pools(cluster, pools("192.0.2.10/32", "192.0.2.20/32"))
        await cluster.until(lambda: has(cluster, {"b": "192.0.2.10", "c": "192.0.2.20"}))
        assert {"EnsuringLoadBalancer", "EnsuredLoadBalancer"} <= {*await cluster.reasons("c")}

    play(story, nodes=0, options=CONTROLLERS)


def test_a_service_of_another_type_releases_its_address(play):
    async def story(cluster):
        await write_pools(cluster, pools("192.0.2.10/32"))
        await cluster.apply(SERVICES, "a", BALANCED)
        await cluster.until(lambda: has(cluster, {"a": "192.0.2.10"}))
        await cluster.client.patch(SERVICES, "a", {"spec": {"type": "ClusterIP"}}, "default")
        await cluster.until(lambda: has(cluster, {}))
        await cluster.apply(SERVICES, "b", BALANCED)
        await cluster.until(lambda: has(cluster, {"b": "192.0.2.10"}))

    play(story, nodes=0, options=CONTROLLERS)


async def has(cluster, expected):
    return await addresses(cluster) == expected


async def failure(cluster, name):
    events = await cluster.every(EVENTS)
    found = (e for e in events if e["involvedObject"]["name"] == name and e["reason"] == "SyncLoadBalancerFailed")
    return next((event["message"] for event in found), None)
