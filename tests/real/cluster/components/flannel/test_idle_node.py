"""flanneld on a node of the real kernel: it starts no program while nothing changes, and repairs what others remove."""

import asyncio
import os
import shlex
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from prometheus_client import CollectorRegistry

from k8sfromscratch.api.registry import NODES
from k8sfromscratch.client import Client, DirectTransport, Informers
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.components.flannel.app import Flannel
from k8sfromscratch.components.flannel.config import FlannelFlags
from k8sfromscratch.components.flannel.policies import PolicyEnforcer, PolicyMetrics
from k8sfromscratch.core.identity.access import LOOPBACK
from k8sfromscratch.core.network.overlay_entries import IPV4, build_annotations
from k8sfromscratch.linux import network_namespaces

NAMESPACE = f"kfs-test-idle-{os.getpid()}"
CHECK_S = 0.02
MAC = "aa:00:00:00:00:02"
PEER = build_annotations("vxlan", "192.0.2.2", {"VNI": 1, "VtepMAC": MAC}, IPV4)
DAMAGE = {
    "nft flush ruleset": "nft list table ip network-policies && nft list ruleset | grep masquerade",
    "nft flush table ip flannel-ipv4": "nft list ruleset | grep masquerade",
    "iptables --flush FORWARD": "iptables -S FORWARD | grep flanneld",
    "ip route delete 10.244.2.0/24": "ip route | grep 10.244.2.0/24",
    "ip neighbor delete 10.244.2.0 dev flannel.1": f"ip neighbor | grep {MAC}",
    f"bridge fdb delete {MAC} dev flannel.1": f"bridge fdb | grep {MAC}",
    "ip link set flannel.1 down": "ip route | grep 10.244.2.0/24",
    "ip link set uplink mtu 1400": "grep 1350 subnet.env",
    "ip link delete flannel.1": "ip route | grep 10.244.2.0/24",
    "echo >conflist": "grep bridge conflist",
    "rm subnet.env": "test -e subnet.env",
}
"""A change by another program → the command that succeeds after its repair."""


def succeeds(command: str) -> bool:
    return subprocess.run(command, shell=True, capture_output=True, check=False).returncode == 0


@pytest.fixture
def node(needs: Callable[..., None], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    needs("ip", "nft", "iptables", root=True)
    monkeypatch.chdir(tmp_path)
    subprocess.run(["ip", "netns", "add", NAMESPACE], check=True)
    try:
        with network_namespaces.entered(f"/run/netns/{NAMESPACE}"):
            assert succeeds("ip link add uplink up type veth peer other && ip address add 192.0.2.1/24 dev uplink")
            yield
    finally:
        subprocess.run(["ip", "netns", "delete", NAMESPACE], check=True)


@pytest.mark.usefixtures("node")
def test_only_a_change_starts_programs_and_each_is_repaired(monkeypatch: pytest.MonkeyPatch) -> None:
    started, start = list[str](), asyncio.create_subprocess_exec

    async def record(*argv: str, **options: Any) -> Any:
        started.append(shlex.join(argv))
        return await start(*argv, **options)

    async def wait_until_idle() -> None:
        """Each pause ends after a timer of flanneld that began with it, so the machine's speed does not matter."""
        while started:
            started.clear()
            for _ in range(25):
                await asyncio.sleep(2 * CHECK_S)

    async def main(env: Env) -> None:
        server = embedded(LocalStorage.memory(env), env, signing_key=pki.make_key())
        await server.start()
        client = Client(DirectTransport(server.handle, LOOPBACK))
        await client.create(NODES, {"metadata": {"name": "own"}, "spec": {"podCIDR": "10.244.1.0/24"}})
        peer = {"metadata": {"name": "peer", "annotations": PEER}, "spec": {"podCIDR": "10.244.2.0/24"}}
        await client.create(NODES, peer)
        files = {"cni_conf_file": "conflist", "subnet_file": "subnet.env"}
        flags = FlannelFlags(
            kubeconfig_file="", node_name="own", public_ip="192.0.2.1", iptables_resync=CHECK_S, **files
        )
        informers, metrics = Informers(client, env), PolicyMetrics(CollectorRegistry())
        flannel = Flannel(informers, client, flags)
        policies = PolicyEnforcer(informers, env, metrics, node_name="own", resync_s=CHECK_S, results=Path("results"))
        async with asyncio.timeout(240), asyncio.TaskGroup() as group:
            tasks = [group.create_task(each.run()) for each in (informers, flannel, policies)]
            while not flannel.is_joined or policies.problem:
                await asyncio.sleep(CHECK_S)
            for damage, check in DAMAGE.items():
                await wait_until_idle()
                assert succeeds(damage) and not succeeds(check), damage
                while not succeeds(check):
                    await asyncio.sleep(CHECK_S)
            await wait_until_idle()
            own = await client.get(NODES, "own")
            flannel._on_node(own, own | {"status": {"images": [{"names": ["new"]}]}})
            assert not flannel._wake.is_set(), "the kubelet's reports do not concern the overlay"
            for task in tasks:
                task.cancel()
        await server.stop()

    monkeypatch.setattr(asyncio, "create_subprocess_exec", record)
    asyncio.run(main(Env()))
