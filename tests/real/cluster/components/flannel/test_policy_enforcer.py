"""The component that enforces NetworkPolicies, with a real apiserver, the kernel's rules and packets.

The apiserver is in the same process. Only the results of the CNI plugin are written by the tests.
"""

import asyncio
import json
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest
import yaml
from prometheus_client import CollectorRegistry

from k8sfromscratch.api.registry import (
    CLUSTER_ROLE_BINDINGS,
    CLUSTER_ROLES,
    NAMESPACES,
    NETWORK_POLICIES,
    NODES,
    PODS,
    SERVICE_ACCOUNTS,
)
from k8sfromscratch.client import Client, DirectTransport, Informers
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.components.flannel.policies import PolicyEnforcer, PolicyMetrics
from k8sfromscratch.core.identity.access import LOOPBACK, UserInfo
from k8sfromscratch.provisioning.files import render
from tests.support.runtimes.pod_networks import Attempt, Place, Servers, built, entered, find_wrong_results, run_in

CLIENT, SERVER = Place("client", 1, 10), Place("server", 1, 11)
GROUPS = ("system:authenticated",)
RESOURCES = {"ClusterRole": CLUSTER_ROLES, "ClusterRoleBinding": CLUSTER_ROLE_BINDINGS}
DENY_ALL = {"metadata": {"name": "deny-all"}, "spec": {"podSelector": {"matchLabels": {"app": "server"}}}}


class Node:
    """A machine with two pods."""

    def __init__(self, client: Client, flanneld: Client, servers: Servers, results: Path) -> None:
        """`flanneld` has only the rights of flanneld."""
        self.client, self._flanneld, self._servers, self._results = client, flanneld, servers, results
        self.registry = CollectorRegistry()

    async def start_pod(self, place: Place) -> dict[str, Any]:
        spec = {"nodeName": "node-1", "containers": [{"name": "c", "image": "i"}]}
        made = {"metadata": {"name": place.name, "labels": {"app": place.name}}, "spec": spec}
        return await self.client.create(PODS, made, namespace="default")

    def assign_address(self, pod: dict[str, Any]) -> None:
        """Writes the result of the CNI plugin."""
        place = CLIENT if pod["metadata"]["name"] == CLIENT.name else SERVER
        stored = {
            "cniArgs": [["K8S_POD_UID", pod["metadata"]["uid"]]],
            "result": {"ips": [{"address": f"{place.addresses[0]}/24"}]},
        }
        (self._results / f"cbr0-{place.name}-eth0").write_text(json.dumps(stored))

    def release_address(self, place: Place) -> None:
        (self._results / f"cbr0-{place.name}-eth0").unlink()

    async def wait_until(self, *, connects: bool) -> None:
        """Waits until the client pod can or cannot connect to the server pod. The node itself always can."""
        attempts = [
            Attempt(CLIENT.name, SERVER.addresses[0], "TCP", 80, connects),
            Attempt("node-1", SERVER.addresses[0], "TCP", 80, True),
        ]
        async with asyncio.timeout(60):
            while await asyncio.to_thread(find_wrong_results, self._servers, attempts, timeout_s=0.5):
                await asyncio.sleep(0.05)

    @asynccontextmanager
    async def enforcer(self) -> AsyncIterator[PolicyEnforcer]:
        env, self.registry = Env(), CollectorRegistry()
        informers = Informers(self._flanneld, env)
        made = PolicyEnforcer(
            informers, env, PolicyMetrics(self.registry), node_name="node-1", resync_s=0.2, results=self._results
        )
        tasks = [asyncio.create_task(informers.run()), asyncio.create_task(made.run())]
        try:
            yield made
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)


@pytest.fixture
def play(needs: Callable[..., None], tmp_path: Path) -> Any:
    needs("ip", "nft", root=True)

    def run(story: Callable[[Node], Any]) -> None:
        async def main() -> None:
            env = Env()
            server = embedded(LocalStorage.memory(env), env, signing_key=pki.make_key())
            await server.start()
            try:
                client = Client(DirectTransport(server.handle, LOOPBACK))
                await client.create(NODES, {"metadata": {"name": "node-1"}, "spec": {"podCIDR": "10.244.1.0/24"}})
                await client.create(SERVICE_ACCOUNTS, {"metadata": {"name": "default"}}, namespace="default")
                for manifest in yaml.safe_load_all(render("manifests/masters.yaml.j2", nodes=[])):
                    await client.create(RESOURCES[manifest["kind"]], manifest)
                flanneld = Client(DirectTransport(server.handle, UserInfo("system:kube-proxy", groups=GROUPS)))
                await story(Node(client, flanneld, servers, tmp_path))
            finally:
                await server.stop()

        servers = Servers()
        with built([CLIENT, SERVER]):
            servers.listen(SERVER.name, SERVER.addresses[:1], [80])
            try:
                with entered("node-1"):
                    asyncio.run(main())
            finally:
                servers.close()

    return run


def test_policies_apply_when_they_change(play: Any) -> None:
    async def story(node: Node) -> None:
        for place in (CLIENT, SERVER):
            node.assign_address(await node.start_pod(place))
        async with node.enforcer():
            await node.wait_until(connects=True)
            await node.client.create(NETWORK_POLICIES, DENY_ALL, namespace="default")
            await node.wait_until(connects=False)
            allowed = {"from": [{"namespaceSelector": {"matchLabels": {"team": "a"}}}]}
            await node.client.patch(NETWORK_POLICIES, "deny-all", {"spec": {"ingress": [allowed]}}, "default")
            await node.wait_until(connects=False)
            await node.client.patch(NAMESPACES, "default", {"metadata": {"labels": {"team": "a"}}})
            await node.wait_until(connects=True)
            await node.client.delete(NETWORK_POLICIES, "deny-all", "default")
            await node.wait_until(connects=True)

    play(story)


def test_a_pod_cannot_pose_as_the_mirror_of_another_one(play: Any) -> None:
    async def story(node: Node) -> None:
        client, server = await node.start_pod(CLIENT), await node.start_pod(SERVER)
        node.assign_address(client)
        node.assign_address(server)
        async with node.enforcer():
            await node.wait_until(connects=True)
            metadata = {"name": "other", "annotations": {"kubernetes.io/config.mirror": server["metadata"]["uid"]}}
            spec = {"nodeName": "node-1", "containers": [{"name": "c", "image": "i"}]}
            await node.client.create(PODS, {"metadata": metadata, "spec": spec}, namespace="default")
            await node.client.create(NETWORK_POLICIES, DENY_ALL, namespace="default")
            await node.wait_until(connects=False)
            await node.client.delete(PODS, "other", "default", grace_period_s=0)
            await node.client.delete(NETWORK_POLICIES, "deny-all", "default")
            await node.wait_until(connects=True)

    play(story)


def test_a_pod_cannot_communicate_before_its_policies_apply(play: Any) -> None:
    async def story(node: Node) -> None:
        await node.client.create(NETWORK_POLICIES, DENY_ALL, namespace="default")
        node.assign_address(await node.start_pod(SERVER))
        client = await node.start_pod(CLIENT)
        allowed = {"from": [{"podSelector": {"matchLabels": {"app": "client"}}}]}
        await node.client.patch(NETWORK_POLICIES, "deny-all", {"spec": {"ingress": [allowed]}}, "default")
        async with node.enforcer():
            await node.wait_until(connects=False)
            node.assign_address(client)
            await node.wait_until(connects=True)
            # The runtime deletes the result of a pod that has ended. Its address can then belong to a new pod.
            node.release_address(CLIENT)
            await node.wait_until(connects=False)

    play(story)


async def wait_for_health(enforcer: PolicyEnforcer) -> None:
    async with asyncio.timeout(60):
        while enforcer.problem is not None:
            await asyncio.sleep(0.05)


def test_the_rules_outlive_the_process_and_return_after_another_program_removed_them(play: Any) -> None:
    async def story(node: Node) -> None:
        for place in (CLIENT, SERVER):
            node.assign_address(await node.start_pod(place))
        await node.client.create(NETWORK_POLICIES, DENY_ALL, namespace="default")
        async with node.enforcer():
            await node.wait_until(connects=False)
        await node.wait_until(connects=False)
        async with node.enforcer() as enforcer:
            await node.wait_until(connects=False)
            await wait_for_health(enforcer)  # until then, the rules are those of the first enforcer
            run_in("node-1", "nft", "flush", "ruleset")
            await node.wait_until(connects=False)
            await wait_for_health(enforcer)
            async with asyncio.timeout(60):
                while not node.registry.get_sample_value(
                    "network_policy_dropped_packets_total", {"reason": "ingress-denied"}
                ):
                    await asyncio.sleep(0.05)

    play(story)


@pytest.mark.parametrize("part", ["ruleset", "table ip network-policies", "chain ip network-policies forward"])
def test_flushed_rules_return_while_the_cluster_keeps_changing(
    play: Any, monkeypatch: pytest.MonkeyPatch, part: str
) -> None:
    async def story(node: Node) -> None:
        for place in (CLIENT, SERVER):
            node.assign_address(await node.start_pod(place))
        await node.client.create(NETWORK_POLICIES, DENY_ALL, namespace="default")
        async with node.enforcer() as enforcer:
            # A change is always pending. With real events, a pause of this process would start a check.
            monkeypatch.setattr(enforcer._changed, "clear", enforcer._changed.set)
            await node.wait_until(connects=False)
            await wait_for_health(enforcer)
            run_in("node-1", "nft", "flush", *part.split())
            await node.wait_until(connects=False)

    play(story)
