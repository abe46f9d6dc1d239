"""This computer resolves the names that the cluster does not know."""

import asyncio
import socket

import dns.message
import dns.query
import dns.rcode
import dns.rdatatype
import dns.rrset
import pytest
import uvloop

from k8sfromscratch.tools.develop import name_server
from tests.support.tools.develop.local_agent import HOST, run_agent
from tests.support.tools.develop.networks import join_cluster, no_proxies

__all__ = ["no_proxies"]


@pytest.mark.parametrize(
    ("name", "addresses"), [("shop.test", ["172.31.0.9"]), ("office.test", ["192.0.2.1"]), ("a.cluster.local", [])]
)
def test_this_computer_answers_for_foreign_names_that_the_cluster_lacks(name: str, addresses, monkeypatch) -> None:
    async def answer_locally(server: object, packet: bytes, timeout_s: float) -> bytes:
        response = dns.message.make_response(dns.message.from_wire(packet))
        response.answer.append(dns.rrset.from_text(f"{name}.", 5, "IN", "A", "192.0.2.1"))
        return response.to_wire()

    monkeypatch.setattr(name_server, "exchange_by_udp", answer_locally)

    async def ask() -> dns.message.Message:
        async with run_agent() as local:
            server = name_server.NameServer(await join_cluster(local), local.tasks)
            udp = socket.socket(type=socket.SOCK_DGRAM)
            udp.bind((HOST, 0))
            await server.listen(local.stack, udp, socket.create_server((HOST, 0)))
            query = dns.message.make_query(name, "A")
            return await asyncio.to_thread(dns.query.udp, query, HOST, timeout=60, port=udp.getsockname()[1])

    assert [record.address for records in uvloop.run(ask()).answer for record in records] == addresses
