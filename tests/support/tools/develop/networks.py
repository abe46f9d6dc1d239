"""Helpers that several tests share. Subject: develop, networks."""

import os

import dns.message
import dns.query
import dns.rcode
import dns.rdatatype
import dns.rrset
import pytest

from k8sfromscratch.tools.develop.agent.streams import Stream, Tcp
from k8sfromscratch.tools.develop.session import Session
from tests.support.tools.develop.local_agent import HOST, LocalAgent

CLUSTER_NAMES = {"web.shop.svc.cluster.local.": "172.31.0.9", "shop.test.": "172.31.0.9", "printer.test.": HOST}
"""The last two are names of the Corefile."""


async def answer_query(client: Tcp) -> None:
    query = dns.message.from_wire((await client.read())[2:])
    response, question = dns.message.make_response(query), query.question[0]
    address = CLUSTER_NAMES.get(question.name.to_text())
    if address is None:
        response.set_rcode(dns.rcode.NXDOMAIN)
    elif question.rdtype == dns.rdatatype.A:
        response.answer.append(dns.rrset.from_text(question.name, 5, "IN", "A", address))
    await client.write(response.to_wire(prepend_length=True))


async def join_cluster(local: LocalAgent) -> Session:
    """Returns a session in whose cluster one Service and one pod exist. The Service is outside of the usual ranges."""
    ports = {("172.31.0.9", 80): local.pods_port, ("10.244.7.7", 81): local.pods_port}
    ports["2001:db8:0:7::7", 81] = local.pods_port
    ports["10.96.0.10", 53] = await local.listen(answer_query)

    class Rerouted(Session):
        async def dial_in_cluster(self, address: str, port: int) -> Stream:
            return await super().dial_in_cluster(HOST, ports.get((address, port), port))

    return await local.join("ann", kind=Rerouted)


@pytest.fixture(autouse=True)
def no_proxies(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
