"""Simulated nodes with the real apiserver, on virtual time."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable
from ipaddress import IPv4Network

import orjson
import pytest

from k8sfromscratch.api.registry import LEASES, NODES, PODS
from k8sfromscratch.api.times import parse_time
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Response
from k8sfromscratch.components.apiserver.bootstrap import hooks as bootstrap
from k8sfromscratch.components.apiserver.server import ApiServer, ApiServerOptions
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.components.kubelet.simulated.decisions.addresses import find_pod_network, list_pod_ranges
from k8sfromscratch.components.kubelet.simulated.decisions.behavior import PREFIX
from k8sfromscratch.components.kubelet.simulated.kubelet import run_simulated_nodes
from k8sfromscratch.core.identity.access import LOOPBACK
from tests.support.effort import choose
from tests.support.faults.cache_guard import guard_cached_objects
from tests.support.faults.virtual import run_virtual

Story = Callable[[Client, Env], Awaitable[object]]


def simulate(story: Story, *, count: int = 2) -> object:
    async def main(env: Env) -> object:
        server = ApiServer(LocalStorage.memory(env), env, ApiServerOptions(hooks=bootstrap.HOOKS))
        await server.start()
        client = Client(DirectTransport(server.handle, LOOPBACK))
        nodes = asyncio.create_task(run_simulated_nodes(client, env, count=count))
        await asyncio.sleep(1)
        told = await story(client, env)
        nodes.cancel()
        await asyncio.gather(nodes, return_exceptions=True)
        await server.stop()
        return told

    with guard_cached_objects():
        return run_virtual(main)


def pod(name: str, node: str = "node-1", *, annotations: dict | None = None, **spec) -> dict:
    meta = {"name": name, "namespace": "default", "annotations": annotations or {}}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": meta,
        "spec": {"nodeName": node, "containers": [{"name": "a", "image": "x:1"}], **spec},
    }


async def phases(client: Client) -> dict[str, str]:
    return {p["metadata"]["name"]: p["status"]["phase"] for p in (await client.list(PODS))["items"]}


def ready(obj: dict) -> str:
    return next(c["status"] for c in obj["status"]["conditions"] if c["type"] == "Ready")


def test_nodes_register_with_a_range_and_renew_their_leases():
    async def story(client, env):
        await asyncio.sleep(100)
        nodes = (await client.list(NODES))["items"]
        assert [(n["metadata"]["name"], n["spec"]["podCIDR"], ready(n)) for n in nodes] == [
            ("node-1", "10.244.0.0/24", "True"),
            ("node-2", "10.244.1.0/24", "True"),
        ]
        for lease in (await client.list(LEASES, "kube-node-lease"))["items"]:
            assert (env.clock.now() - parse_time(lease["spec"]["renewTime"])).total_seconds() <= 10

    simulate(story)


def test_extended_resources_of_the_capacity_are_allocatable():
    async def story(client, env):
        for amount in ("2", "1", None):
            patch = {"status": {"capacity": {"example.com/gpu": amount}}}
            await client.patch(NODES, "node-1", patch, subresource="status")
            await asyncio.sleep(1)
            assert (await client.get(NODES, "node-1"))["status"]["allocatable"].get("example.com/gpu") == amount

    simulate(story)


def test_a_bound_pod_runs_and_gets_an_address_of_its_node():
    async def story(client, env):
        probed = {"name": "app", "image": "x:1", "readinessProbe": {"httpGet": {"port": 80}}}
        await client.create(PODS, pod("a", initContainers=[{"name": "i", "image": "x:1"}], containers=[probed]))
        await client.create(PODS, pod("b", "node-2"))
        await client.create(PODS, pod("host", "node-2", hostNetwork=True))
        await client.create(PODS, pod("elsewhere", "a-real-node"))
        await asyncio.sleep(1)
        found = {p["metadata"]["name"]: p for p in (await client.list(PODS))["items"]}
        assert await phases(client) == {"a": "Running", "b": "Running", "host": "Running", "elsewhere": "Pending"}
        assert [found[n]["status"]["podIP"] for n in ("a", "b", "host")] == ["10.244.0.2", "10.244.1.2", "172.18.0.3"]
        assert ready(found["a"]) == "True"
        assert found["a"]["status"]["initContainerStatuses"][0]["state"]["terminated"]["exitCode"] == 0

    simulate(story)


def test_a_deleted_pod_disappears_at_once_and_its_address_is_used_again():
    async def story(client, env):
        for name in ("a", "b"):
            await client.create(PODS, pod(name))
            await asyncio.sleep(1)
        await client.delete(PODS, "a", "default")
        await asyncio.sleep(1)
        assert await phases(client) == {"b": "Running"}
        await client.create(PODS, pod("c"))
        await asyncio.sleep(1)
        assert (await client.get(PODS, "c", "default"))["status"]["podIP"] == "10.244.0.2"

    simulate(story)


def test_a_deleted_pod_with_finalizers_gets_a_final_phase():
    async def story(client, env):
        held = pod("a", restartPolicy="Never", annotations={f"{PREFIX}run-s": "never"})
        held["metadata"]["finalizers"] = ["example.com/hold"]
        await client.create(PODS, held)
        await asyncio.sleep(1)
        await client.delete(PODS, "a", "default")
        await asyncio.sleep(60)
        found = await client.get(PODS, "a", "default")
        assert found["status"]["phase"] == "Failed", "a pod that was stopped has not succeeded, and no Job may think so"
        assert found["status"]["containerStatuses"][0]["state"]["terminated"]["exitCode"] == 143
        await client.patch(PODS, "a", {"metadata": {"finalizers": None}}, "default")
        await asyncio.sleep(1)
        assert await phases(client) == {}

    simulate(story)


@pytest.mark.parametrize(
    ("policy", "code", "phase"),
    [
        ("Never", "0", "Succeeded"),
        ("OnFailure", "0", "Succeeded"),
        ("Never", "7", "Failed"),
        ("OnFailure", "7", "Running"),
    ],
)
def test_an_annotation_ends_a_pod(policy, code, phase):
    async def story(client, env):
        await client.create(
            PODS, pod("job", restartPolicy=policy, annotations={f"{PREFIX}run-s": "30", f"{PREFIX}exit-code": code})
        )
        await asyncio.sleep(29)
        assert await phases(client) == {"job": "Running"}
        await asyncio.sleep(3)
        assert await phases(client) == {"job": phase}

    simulate(story)


def test_a_pod_starts_after_the_time_of_its_annotation():
    async def story(client, env):
        await client.create(PODS, pod("a", annotations={f"{PREFIX}start-s": "5"}))
        await asyncio.sleep(4)
        assert await phases(client) == {"a": "Pending"}
        await asyncio.sleep(2)
        assert await phases(client) == {"a": "Running"}

    simulate(story)


def test_a_node_marked_as_lost_becomes_ready_again():
    async def story(client, env):
        lost = {"type": "Ready", "status": "Unknown", "reason": "NodeStatusUnknown"}
        await client.patch(
            NODES, "node-1", {"status": {"conditions": [lost]}}, patch_type="strategic", subresource="status"
        )
        await asyncio.sleep(1)
        assert ready(await client.get(NODES, "node-1")) == "True"

    simulate(story)


def test_many_nodes_behave_the_same_in_each_run():
    count = choose(10, search=300)

    async def story(client, env):
        for i in range(count):
            await client.create(PODS, pod(f"p{i}", f"node-{i + 1}"))
        await asyncio.sleep(20)
        found = (await client.list(PODS))["items"]
        assert {p["status"]["phase"] for p in found} == {"Running"}
        assert len({p["status"]["podIP"] for p in found}) == count
        return [(p["metadata"]["name"], p["metadata"]["resourceVersion"], p["status"]["podIP"]) for p in found]

    def run():
        return simulate(story, count=count)

    assert run() == run()


def test_the_leases_of_many_nodes_stay_fresh_if_each_request_is_slow():
    async def main(env):
        renewals = Counter()

        async def handle(request):
            if "/leases" not in request.path:
                await asyncio.sleep(3600)
            await asyncio.sleep(0.15)
            renewals[orjson.loads(request.body)["metadata"]["name"]] += 1
            return Response(200, request.body)

        nodes = asyncio.create_task(run_simulated_nodes(Client(DirectTransport(handle, LOOPBACK)), env, count=300))
        await asyncio.sleep(35)
        nodes.cancel()
        await asyncio.gather(nodes, return_exceptions=True)
        assert len(renewals) == 300 and min(renewals.values()) >= 3

    run_virtual(main)


def test_5000_nodes_have_separate_ranges_and_keep_those_of_a_smaller_cluster():
    ranges, network = list_pod_ranges(5000), find_pod_network(5000)
    assert len(set(ranges)) == 5000 and all(each.subnet_of(network) for each in ranges)
    assert ranges[:1024] == list_pod_ranges(1024) == list(IPv4Network("10.244.0.0/14").subnets(new_prefix=24))
    assert find_pod_network(1024) == IPv4Network("10.244.0.0/14")


def test_a_range_that_is_too_small_is_rejected():
    with pytest.raises(ValueError, match="too few for 3 nodes"):
        run_virtual(lambda env: run_simulated_nodes(None, env, count=3, pod_cidr="10.0.0.0/23"))


def test_zero_nodes():
    async def story(client, env):
        await asyncio.sleep(30)
        assert (await client.list(NODES))["items"] == []

    simulate(story, count=0)
