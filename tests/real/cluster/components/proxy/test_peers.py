"""kube-proxy pings a real kernel in another network namespace, and publishes its silence."""

import asyncio
import json

import pytest
from prometheus_client import CollectorRegistry

from k8sfromscratch.api.objects import annotations_of
from k8sfromscratch.api.registry import ENDPOINT_SLICES, NODES, SERVICES
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.client.suspects import Suspects
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.components.proxy.app import Proxy
from k8sfromscratch.components.proxy.config import ProxyFlags
from k8sfromscratch.core.identity.access import LOOPBACK, UserInfo
from k8sfromscratch.core.node_failures import SUSPECTS
from tests.support.runtimes.pod_networks import built, entered, run_in

FLAGS = ProxyFlags(kubeconfig="", hostname_override="node-1", nftables_min_sync_period=0.0)
PROXY = UserInfo("system:kube-proxy", groups=("system:authenticated",))
KUBELET = UserInfo("system:node:node-1", groups=("system:nodes", "system:authenticated"))
FIREWALL = """
table inet test {
    counter replies {}
    chain output { type filter hook output priority 0; icmp type echo-reply counter name replies; icmpv6 type echo-reply counter name replies; }
    chain input { type filter hook input priority 0; }
}
"""


async def until(check) -> None:
    async with asyncio.timeout(120):
        while not await check():
            await asyncio.sleep(0.1)


async def create_objects(client: Client, prefix: str) -> None:
    for number in (1, 2):
        metadata = {"name": f"node-{number}", "annotations": {SUSPECTS: "of-an-earlier-process"}}
        addresses = [{"type": "InternalIP", "address": f"{prefix}{number}"}]
        await client.create(NODES, {"metadata": metadata, "status": {"addresses": addresses}})
    await client.create(SERVICES, {"metadata": {"name": "web"}, "spec": {"ports": [{"port": 80}]}}, namespace="default")
    endpoint_slice = {
        "metadata": {"name": "web", "labels": {"kubernetes.io/service-name": "web"}},
        "addressType": "IPv4",
        "ports": [{"name": "", "port": 80}],
        "endpoints": [{"addresses": [f"10.244.{number}.9"], "nodeName": f"node-{number}"} for number in (1, 2)],
    }
    await client.create(ENDPOINT_SLICES, endpoint_slice, namespace="default")


@pytest.mark.parametrize("prefix", ["192.0.2.", "fd00:2::"])
def test_a_silent_node_leaves_the_rules_and_returns(needs, prefix: str) -> None:
    needs("ip", "nft", "conntrack", root=True)

    async def main() -> None:
        env = Env()
        server = embedded(LocalStorage.memory(env), env, signing_key=pki.make_key())
        await server.start()
        client, reader, writer = (Client(DirectTransport(server.handle, user)) for user in (LOOPBACK, PROXY, KUBELET))
        await create_objects(client, prefix)
        proxy = Proxy(reader, env, FLAGS, CollectorRegistry(), writer)
        health = await serve(proxy.handle, host="0.0.0.0", port=10256)
        pod = Suspects(f"{prefix}1", lambda: None)
        tasks = [asyncio.create_task(part.run()) for part in (proxy, pod)]

        async def has_answered() -> bool:
            printed = json.loads(run_in("node-2", "nft", "--json", "list", "counter", "inet", "test", "replies"))
            return printed["nftables"][-1]["counter"]["packets"] >= 2

        async def shows(*, is_silent: bool) -> bool:
            rules = run_in("node-1", "nft", "list", "ruleset")
            report = annotations_of(await client.get(NODES, "node-1")).get(SUSPECTS)
            wanted = (False, "node-2", {"node-2", f"{prefix}2"}) if is_silent else (True, None, set())
            return "10.244.1.9" in rules and ("10.244.2.9" in rules, report, pod.found) == wanted

        try:
            await until(has_answered)
            await until(lambda: shows(is_silent=False))
            run_in("node-2", "nft", "add rule inet test input drop")
            await until(lambda: shows(is_silent=True))
            run_in("node-2", "nft", "flush chain inet test input")
            await until(lambda: shows(is_silent=False))
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
            await health.close(1.0)
            await server.stop()

    with built([]), entered("node-1"):
        run_in("node-2", "nft", "-f", "-", stdin=FIREWALL)
        asyncio.run(main())
