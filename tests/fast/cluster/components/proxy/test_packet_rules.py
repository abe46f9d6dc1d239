"""kube-proxy writes only the rules of changed Services."""

import asyncio
from pathlib import Path

import pytest

from k8sfromscratch.api.objects import Object
from k8sfromscratch.components.proxy import packet_rules
from k8sfromscratch.components.proxy.packet_rules import PacketRules
from k8sfromscratch.core.network.conntrack import Flow, find_stale_flows
from k8sfromscratch.core.network.service_ports import build_service_ports
from k8sfromscratch.linux.command import CommandError
from tests.support.cluster.proxy.packet_rules import FLAGS, NODE_IPS, Objects, build_service, build_slice


def test_no_service_is_omitted_if_nft_rejects_everything(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    services = Objects()
    services.set(build_service(0))
    rules = PacketRules("10.244.0.0/16", FLAGS, services, Objects())
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(CommandError, match="nft is not installed"):
        asyncio.run(rules.update(NODE_IPS, ""))
    assert ([*rules.ports], rules.rejected) == (["default/web-0"], set())


def test_a_change_costs_the_same_with_many_services(monkeypatch: pytest.MonkeyPatch) -> None:
    transactions, computed = [], []

    async def write(transaction: str) -> None:
        transactions.append(transaction)

    def build_ports(services: list[Object], *more: object) -> dict:
        computed.extend(services)
        return build_service_ports(services, *more)

    monkeypatch.setattr(packet_rules, "_write", write)
    monkeypatch.setattr(packet_rules, "build_service_ports", build_ports)

    async def change(count: int) -> str:
        services, slices = Objects(), Objects()
        rules = PacketRules("10.244.0.0/16", FLAGS, services, slices)
        for number in range(count):
            services.set(build_service(number))
            slices.set(build_slice(f"web-{number}", number, [1, 2]))
        await rules.update(NODE_IPS, "")
        computed.clear()
        slices.set(build_slice("web-0", 0, [1, 3]))
        await rules.update(NODE_IPS, "")
        assert computed == [build_service(0)]
        return transactions[-1]

    assert asyncio.run(change(2)) == asyncio.run(change(200))


@pytest.mark.parametrize("is_deleted", [False, True], ids=["address removed", "Service deleted"])
@pytest.mark.parametrize("failures", [0, 1])
def test_flows_to_a_former_address_are_removed(
    monkeypatch: pytest.MonkeyPatch, is_deleted: bool, failures: int
) -> None:
    flow, found, errors = Flow("tcp", "198.51.100.7", 80, "10.244.0.2", 8080), [], []

    async def write(*_: str) -> None:
        pass

    async def remove_flows(ports, removed, version, node_ips) -> list[Flow]:
        if errors:
            raise errors.pop()
        found.extend(find_stale_flows([flow], ports, removed, node_ips))
        return []

    async def main() -> None:
        async def sync() -> None:
            await rules.update(NODE_IPS, "")
            await rules.remove_stale_flows(NODE_IPS, is_complete=False)

        services, slices = Objects(), Objects()
        rules = PacketRules("10.244.0.0/16", FLAGS, services, slices)
        services.set(build_service(0, externalIPs=[flow.address]))
        slices.set(build_slice("a", 0, [2]))
        await sync()
        assert found == []
        services.set(build_service(0), is_deleted=is_deleted)
        errors.extend([CommandError("conntrack has failed")] * failures)
        for _ in range(3):
            await sync()

    monkeypatch.setattr(packet_rules, "_write", write)
    monkeypatch.setattr(packet_rules, "remove_stale_flows", remove_flows)
    asyncio.run(main())
    assert found == [flow]
