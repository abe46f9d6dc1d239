"""kube-proxy writes only the rules of changed Services, and the kernel then has the same table as after a new start."""

import asyncio
import json
import random
from collections.abc import Callable, Iterator

import pytest

from k8sfromscratch.components.proxy.packet_rules import PacketRules
from tests.support.cluster.proxy.packet_rules import FLAGS, NODE_IPS, Objects, build_service, build_slice
from tests.support.runtimes.nft_listing import normalize_listing
from tests.support.runtimes.pod_networks import built, entered, run_in


@pytest.fixture
def node(needs: Callable[..., None]) -> Iterator[None]:
    needs("ip", "nft", root=True)
    with built([]), entered("node-1"):
        yield


def read_table() -> list[str]:
    return normalize_listing(run_in("node-1", "nft", "-j", "list", "ruleset"))


@pytest.mark.parametrize("seed", range(3))
def test_random_changes_lead_to_the_table_of_a_new_start(node: None, seed: int) -> None:
    """Services share pods and an external address, slices move between Services, and the node changes too."""
    rng, services, slices = random.Random(seed), Objects(), Objects()

    def change() -> None:
        spec = {
            "externalIPs": rng.choice([[], ["198.51.100.7"]]),
            "sessionAffinity": rng.choice(["None", "ClientIP"]),
            "externalTrafficPolicy": rng.choice(["Cluster", "Local"]),
        }
        pods = rng.sample(range(1, 60), rng.choice([0, 1, 3, 40]))
        if rng.random() < 0.5:
            services.set(build_service(rng.randrange(3), **spec), is_deleted=rng.random() < 0.2)
        else:
            slices.set(build_slice(rng.choice("abcd"), rng.randrange(3), pods), is_deleted=rng.random() < 0.2)

    async def compare() -> None:
        rules = PacketRules("10.244.0.0/16", FLAGS, services, slices)
        assert await rules.update(NODE_IPS, "")
        for step in range(20):
            for _ in range(3):
                change()
            node_ips, zone = rng.choice([NODE_IPS, ["192.0.2.9"]]), "y" if step % 8 > 4 else ""
            cidrs = rng.sample(["10.96.0.0/12", "10.96.0.0/24", "10.200.0.0/24"], rng.randrange(4))
            assert not await rules.update(node_ips, zone, cidrs), "nft rejected the changes"
            updated, new = read_table(), PacketRules("10.244.0.0/16", FLAGS, services, slices)
            await new.update(node_ips, zone, cidrs)
            assert (updated, rules.ports) == (read_table(), new.ports)

    asyncio.run(compare())


def test_unusual_spellings_of_addresses_do_not_prevent_the_rules(node: None) -> None:
    services, slices = Objects(), Objects()
    rules = PacketRules("fd00:244::/32", FLAGS, services, slices)
    asyncio.run(rules.update([], ""))
    ranges = ["2001:DB8::5/32", " 2001:db8:1::/48", "2001:db8::/032", "10.0.0.0/255.0.0.0"]
    for number, external in enumerate(["2001:db8::1", "2001:DB8:0::1"]):
        spec = {"clusterIP": f"fd00:96::{number + 1}", "externalIPs": [external], "loadBalancerSourceRanges": ranges}
        status = {"loadBalancer": {"ingress": [{"ip": "fe80::1%eth0"}, {"ip": "text"}, {"ip": "2001:db8::02"}]}}
        services.set({**build_service(number, type="LoadBalancer", **spec), "status": status})
        endpoints = [{"addresses": [address]} for address in ("fd00:244::2", "fd00:244:0::2")]
        slices.set({**build_slice(f"web-{number}", number, []), "addressType": "IPv6", "endpoints": endpoints})
    assert not asyncio.run(rules.update([], ""))
    port = rules.ports["default/web-1"]
    assert (port.external_ips, port.balancer_ips) == (("2001:db8::1",), ("2001:db8::2",))
    assert port.serving == {("fd00:244::2", 8080)}
    services.set(build_service(0), is_deleted=True)
    assert not asyncio.run(rules.update([], ""))


@pytest.mark.parametrize("number", [-1, 65536, None])
def test_endpoints_without_a_usable_port_are_ignored(node: None, number: int | None) -> None:
    services, slices = Objects(), Objects()
    services.set(build_service(0))
    slices.set(build_slice("usable", 0, [1]))
    slices.set({**build_slice("other", 0, [2]), "ports": [{"port": number}]})
    rules = PacketRules("10.244.0.0/16", FLAGS, services, slices)
    asyncio.run(rules.update(NODE_IPS, ""))
    assert rules.ports["default/web-0"].serving == {("10.244.0.1", 8080)}


def list_cluster_ips() -> list[str]:
    listed = json.loads(run_in("node-1", "nft", "-j", "list", "set", "ip", "kube-proxy", "cluster-ips"))
    return sorted(listed["nftables"][1]["set"].get("elem", ()))


def test_a_service_that_nft_rejects_does_not_stop_the_others(node: None, caplog: pytest.LogCaptureFixture) -> None:
    """The API rejects this protocol. It represents any value that the API accepts and nft does not."""
    services, slices, unknown = Objects(), Objects(), [{"port": 80, "protocol": "unknown"}]
    for number in range(5):
        services.set(build_service(number, ports=unknown) if number in (1, 4) else build_service(number))
    rules = PacketRules("10.244.0.0/16", FLAGS, services, slices)
    asyncio.run(rules.update(NODE_IPS, ""))
    assert rules.rejected == {"default/web-1", "default/web-4"}
    assert list_cluster_ips() == ["10.96.0.1", "10.96.0.3", "10.96.0.4"]

    services.set(build_service(0), is_deleted=True)
    assert not asyncio.run(rules.update(NODE_IPS, "")), "known Services need no new table"
    assert caplog.text.count("Service default/web-1 is not served") == 1

    services.set(build_service(1))
    services.set(build_service(2, ports=unknown))
    services.set(build_service(4), is_deleted=True)
    asyncio.run(rules.update(NODE_IPS, ""))
    assert rules.rejected == {"default/web-2"}
    assert list_cluster_ips() == ["10.96.0.2", "10.96.0.4"]


def test_an_emptied_table_is_written_again(node: None) -> None:
    rules = PacketRules("10.244.0.0/16", FLAGS, Objects(), Objects())
    asyncio.run(rules.update(NODE_IPS, ""))
    before = read_table()
    run_in("node-1", "nft", "flush", "table", "ip", "kube-proxy")
    assert asyncio.run(rules.update(NODE_IPS, "")) and read_table() == before


def test_changes_do_not_hide_an_emptied_table(node: None) -> None:
    rules = PacketRules("10.244.0.0/16", FLAGS, services := Objects(), Objects())
    asyncio.run(rules.update(NODE_IPS, ""))
    run_in("node-1", "nft", "flush", "table", "ip", "kube-proxy")
    services.set(build_service(0))
    assert asyncio.run(rules.update(NODE_IPS, "", is_complete=True))


@pytest.mark.parametrize("has_change", [False, True])
def test_a_removed_table_is_written_again(node: None, has_change: bool) -> None:
    services, slices = Objects(), Objects()
    services.set(build_service(0))
    rules = PacketRules("10.244.0.0/16", FLAGS, services, slices)
    asyncio.run(rules.update(NODE_IPS, ""))
    assert not asyncio.run(rules.update(NODE_IPS, ""))
    run_in("node-1", "nft", "flush", "ruleset")
    if has_change:
        services.set(build_service(1))
    assert asyncio.run(rules.update(NODE_IPS, ""))
    assert len(list_cluster_ips()) == 1 + has_change
