"""kube-proxy with a real apiserver, the kernel's rules, and a client on the node's network that uses a load balancer."""

import asyncio
import json
import re
import select
import socket
import urllib.error
import urllib.request
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest
from prometheus_client import CollectorRegistry

from k8sfromscratch.api.registry import ENDPOINT_SLICES, EVENTS, NODES, SERVICE_CIDRS, SERVICES
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.components.proxy.app import Proxy
from k8sfromscratch.components.proxy.config import ProxyFlags
from k8sfromscratch.core.identity.access import LOOPBACK, UserInfo
from k8sfromscratch.core.network.load_balancers.addresses import ASSIGNED
from k8sfromscratch.linux import conntrack
from tests.support.runtimes.pod_networks import (
    Attempt,
    Place,
    Servers,
    built,
    entered,
    find_wrong_results,
    open_socket,
    run_in,
)

SERVER = Place("server", 1, 11)
CLIENT, CLIENT_ADDRESS = "node-2", "192.0.2.2"
NODE_ADDRESS, ADDRESS = "192.0.2.1", "192.0.2.200"
FLAGS = ProxyFlags(kubeconfig="", hostname_override="node-1", nftables_min_sync_period=0.0)


class Cluster:
    """An apiserver and the node `node-1`."""

    def __init__(self, client: Client, servers: Servers, proxy: Proxy) -> None:
        self.client, self._servers, self.proxy = client, servers, proxy

    async def wait_for_rules(self) -> None:
        async with asyncio.timeout(120):
            while not self.proxy.health.is_up_to_date:
                await asyncio.sleep(0.05)

    async def create_service(self, protocol: str = "TCP", **spec: Any) -> dict[str, Any]:
        """Creates the Service `web` with one endpoint on the node, and assigns ADDRESS to it."""
        ports = [{"port": 80, "protocol": protocol}]
        made = {"metadata": {"name": "web"}, "spec": {"type": "LoadBalancer", "ports": ports, **spec}}
        await self.client.create(SERVICES, made, namespace="default")
        endpoint = {"addresses": [SERVER.addresses[0]], "conditions": {"ready": True}, "nodeName": "node-1"}
        found = {
            "metadata": {"name": "web-1", "labels": {"kubernetes.io/service-name": "web"}},
            "addressType": "IPv4",
            "ports": [{"name": "", "port": 80, "protocol": protocol}],
            "endpoints": [endpoint],
        }
        await self.client.create(ENDPOINT_SLICES, found, namespace="default")
        assigned = {
            "status": {
                "conditions": [{"type": ASSIGNED, "status": "True"}],
                "loadBalancer": {"ingress": [{"ip": ADDRESS, "ipMode": "VIP"}]},
            },
        }
        return await self.client.patch(SERVICES, "web", assigned, "default", subresource="status")

    async def wait_until(self, *, connects: bool) -> None:
        """Waits until the client can or cannot connect to ADDRESS."""
        async with asyncio.timeout(120):
            while True:
                attempt = Attempt(CLIENT, ADDRESS, "TCP", 80, True)
                wrong = await asyncio.to_thread(find_wrong_results, self._servers, [attempt], timeout_s=0.5)
                if (not wrong) == connects:
                    return
                await asyncio.sleep(0.05)

    def is_answered(self, client: socket.socket) -> bool:
        """Sends a packet to ADDRESS, and returns whether an answer arrives."""
        client.sendto(b"x", (ADDRESS, 80))
        for descriptor in select.select([*self._servers.descriptors()], [], [], 0.2)[0]:
            self._servers.serve(descriptor)
        return bool(select.select([client], [], [], 0.05)[0])

    async def ask_health(self, port: int) -> tuple[int, dict[str, Any]]:
        def ask() -> tuple[int, dict[str, Any]]:
            try:
                with urllib.request.urlopen(f"http://{NODE_ADDRESS}:{port}/") as answer:
                    return answer.status, json.load(answer)
            except urllib.error.HTTPError as error:
                return error.code, json.load(error)

        return await asyncio.to_thread(ask)


@pytest.fixture
def play(needs: Callable[..., None]) -> Any:
    needs("ip", "nft", "conntrack", root=True)

    @asynccontextmanager
    async def running(servers: Servers) -> AsyncIterator[Cluster]:
        env = Env()
        server = embedded(LocalStorage.memory(env), env, signing_key=pki.make_key())
        await server.start()
        client = Client(DirectTransport(server.handle, LOOPBACK))
        addresses = [{"type": "InternalIP", "address": NODE_ADDRESS}]
        await client.create(NODES, {"metadata": {"name": "node-1"}, "status": {"addresses": addresses}})
        user = UserInfo("system:kube-proxy", groups=("system:authenticated",))
        proxy = Proxy(Client(DirectTransport(server.handle, user)), env, FLAGS, CollectorRegistry())
        task = asyncio.create_task(proxy.run())
        try:
            yield Cluster(client, servers, proxy)
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)
            await server.stop()

    def run(story: Callable[[Cluster], Any]) -> None:
        async def main() -> None:
            async with running(servers) as cluster:
                await story(cluster)

        servers = Servers()
        with built([SERVER]):
            servers.listen(SERVER.name, SERVER.addresses[:1], [80])
            try:
                with entered("node-1"):
                    asyncio.run(main())
            finally:
                servers.close()

    return run


def test_the_rules_follow_the_service_cidrs(play: Any) -> None:
    async def wait_for_ranges(*cidrs: str) -> None:
        async with asyncio.timeout(60):
            while re.findall(r"ip daddr (10\S+) drop", run_in("node-1", "nft", "list", "ruleset")) != [*cidrs]:
                await asyncio.sleep(0.05)

    async def story(cluster: Cluster) -> None:
        (default,) = (await cluster.client.get(SERVICE_CIDRS, "kubernetes"))["spec"]["cidrs"]
        await wait_for_ranges(default)
        more = {"metadata": {"name": "more"}, "spec": {"cidrs": ["10.99.0.0/24", "fd00:99::/112"]}}
        await cluster.client.create(SERVICE_CIDRS, more)
        await wait_for_ranges(default, "10.99.0.0/24")
        await cluster.client.delete(SERVICE_CIDRS, "more")
        await wait_for_ranges(default)

    play(story)


def test_a_client_on_the_nodes_network_reaches_the_address(play: Any) -> None:
    async def story(cluster: Cluster) -> None:
        await cluster.create_service()
        await cluster.wait_until(connects=True)
        for ranges, connects in ((["203.0.113.0/24"], False), ([f"{CLIENT_ADDRESS}/32"], True)):
            await cluster.client.patch(SERVICES, "web", {"spec": {"loadBalancerSourceRanges": ranges}}, "default")
            await cluster.wait_until(connects=connects)
        async with asyncio.timeout(60):
            while not (events := (await cluster.client.list(EVENTS, "default"))["items"]):
                await asyncio.sleep(0.05)
        assert (events[0]["reason"], events[0]["involvedObject"]["name"]) == ("nodeAssigned", "web")
        assert events[0]["message"] == 'announcing from node "node-1" with protocol "layer2"'

    play(story)


def test_the_policy_local_needs_an_endpoint_on_the_node(play: Any) -> None:
    async def story(cluster: Cluster) -> None:
        service = await cluster.create_service(externalTrafficPolicy="Local")
        await cluster.wait_until(connects=True)
        port = service["spec"]["healthCheckNodePort"]
        healthy = {
            "service": {"namespace": "default", "name": "web"},
            "localEndpoints": 1,
            "serviceProxyHealthy": True,
        }
        assert await cluster.ask_health(port) == (200, healthy)
        elsewhere = {"addresses": ["10.244.2.9"], "conditions": {"ready": True}, "nodeName": "node-2"}
        await cluster.client.patch(ENDPOINT_SLICES, "web-1", {"endpoints": [elsewhere]}, "default")
        await cluster.wait_until(connects=False)
        async with asyncio.timeout(60):
            while await cluster.ask_health(port) != (503, {**healthy, "localEndpoints": 0}):
                await asyncio.sleep(0.05)

    play(story)


def test_a_udp_client_that_began_before_the_service_gets_answers(play: Any) -> None:
    async def story(cluster: Cluster) -> None:
        await cluster.wait_for_rules()
        # The node sends the packets on, as it would to its default route.
        run_in(CLIENT, "ip", "route", "add", ADDRESS, "via", NODE_ADDRESS)
        run_in("node-1", "ip", "route", "add", ADDRESS, "dev", "cni0")
        with open_socket(CLIENT, ADDRESS, "UDP") as client:
            async with asyncio.timeout(120):
                while f"dst={ADDRESS}" not in run_in("node-1", "conntrack", "-L", "-p", "udp"):
                    assert not await asyncio.to_thread(cluster.is_answered, client)
                await cluster.create_service("UDP")
                while not await asyncio.to_thread(cluster.is_answered, client):
                    pass

    play(story)


def test_the_proxy_sets_the_timeouts_of_tcp_connections(play: Any) -> None:
    async def story(cluster: Cluster) -> None:
        await cluster.wait_for_rules()
        paths = [conntrack.SETTINGS / f"nf_conntrack_tcp_timeout_{state}" for state in ("established", "close_wait")]
        assert [int(path.read_text()) for path in paths] == [86400, 3600]

    play(story)


def test_the_proxy_works_if_it_cannot_set_the_timeouts(
    play: Any, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(conntrack, "SETTINGS", tmp_path)
    play(Cluster.wait_for_rules)
    assert "in the state close_wait keeps the kernel's value" in caplog.text
