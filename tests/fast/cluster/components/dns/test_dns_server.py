"""The DNS server with a real apiserver, real sockets, and dnspython as client and as other name server."""

import asyncio
import socket
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from functools import partial
from typing import Any

import dns.asyncquery
import dns.edns
import dns.flags
import dns.message
import dns.rcode
import dns.rrset
import pytest
from prometheus_client import CollectorRegistry

from k8sfromscratch.api.registry import CONFIG_MAPS, ENDPOINT_SLICES, EVENTS, SERVICES
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.dns.app import run_with_client
from k8sfromscratch.components.dns.config import DnsFlags
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.identity.access import LOOPBACK
from tests.support.programs.ports import free_port

KUBERNETES = """
    kubernetes cluster.local in-addr.arpa ip6.arpa {
        pods insecure
        fallthrough in-addr.arpa ip6.arpa
        ttl 30
    }
"""


class NameServer(asyncio.DatagramProtocol):
    """Another name server. It answers A queries with `address`, after `failures` queries without an answer."""

    def __init__(self, address: str) -> None:
        self.address, self.failures, self.asked = address, 0, list[str]()

    def connection_made(self, transport: Any) -> None:
        self._transport = transport
        self.port = transport.get_extra_info("sockname")[1]

    def datagram_received(self, data: bytes, addr: Any) -> None:
        query = dns.message.from_wire(data)
        question = query.question[0]
        self.asked.append(question.to_text())
        if self.failures:
            self.failures -= 1
            return
        answer = dns.message.make_response(query)
        if question.name.to_text().startswith("missing"):
            answer.set_rcode(dns.rcode.NXDOMAIN)
            answer.authority.append(dns.rrset.from_text("example.", 60, "IN", "SOA", "ns. root. 1 2 3 4 60"))
        elif question.rdtype == dns.rdatatype.A:
            answer.answer.append(dns.rrset.from_text(question.name, 300, "IN", "A", self.address))
        self._transport.sendto(answer.to_wire(), addr)


class Cluster:
    def __init__(self, client: Client, port: int, registry: CollectorRegistry, flags: DnsFlags) -> None:
        self.client, self.port, self.registry, self.flags = client, port, registry, flags

    async def ask(self, name: str, kind: str = "A", *, tcp: bool = False, **options: Any) -> dns.message.Message:
        query = dns.message.make_query(name, kind, **options)
        ask = dns.asyncquery.tcp if tcp else dns.asyncquery.udp
        return await ask(query, "127.0.0.1", port=self.port, timeout=60)

    async def texts(self, name: str, kind: str = "A", **options: Any) -> list[str]:
        """Returns the records of the answer, in order."""
        answer = await self.ask(name, kind, **options)
        return [item.to_text() for rrset in answer.answer for item in rrset]

    async def configure(self, corefile: str) -> None:
        """Creates or changes the ConfigMap, as `kubectl edit` does."""
        await self.client.patch(CONFIG_MAPS, "coredns", {"data": {"Corefile": corefile}}, "kube-system")

    async def until(self, name: str, expected: list[str], kind: str = "A") -> None:
        async with asyncio.timeout(60):
            while (found := await self.texts(name, kind)) != expected:
                await asyncio.sleep(0.02)
                assert found != expected

    def metric(self, name: str, **labels: str) -> float | None:
        return self.registry.get_sample_value(name, labels)


async def create_objects(client: Client) -> None:
    async def service(name: str, **spec: Any) -> None:
        ports = {} if spec.get("type") == "ExternalName" else {"ports": [{"name": "http", "port": 80}]}
        await client.create(SERVICES, {"metadata": {"name": name}, "spec": {**ports, **spec}}, namespace="default")

    await service("web", clusterIP="10.96.0.20")
    await service("db", clusterIP="None")
    await service("inside", type="ExternalName", externalName="web.default.svc.cluster.local")
    await service("twice", type="ExternalName", externalName="inside.default.svc.cluster.local.")
    await service("outside", type="ExternalName", externalName="www.example")
    await service("nowhere", type="ExternalName", externalName="missing.example")
    await service("circle", type="ExternalName", externalName="circle.default.svc.cluster.local")
    endpoints = [{"addresses": [f"10.244.{i // 250}.{i % 250 + 1}"], "conditions": {"ready": True}} for i in range(120)]
    endpoints[0]["hostname"] = "db-0"
    made = {
        "metadata": {"name": "db-1", "labels": {"kubernetes.io/service-name": "db"}},
        "addressType": "IPv4",
        "ports": [{"name": "http", "port": 80, "protocol": "TCP"}],
        "endpoints": endpoints,
    }
    await client.create(ENDPOINT_SLICES, made, namespace="default")


@pytest.fixture
def play() -> Any:
    """Returns a function that runs a story with a cluster and two other name servers."""

    @asynccontextmanager
    async def running(corefile: str) -> AsyncIterator[tuple[Cluster, NameServer, NameServer]]:
        env, registry, port = Env(), CollectorRegistry(), free_port()
        server = embedded(LocalStorage.memory(env), env, signing_key=pki.make_key())
        await server.start()
        client = Client(DirectTransport(server.handle, LOOPBACK))
        loop, others, transports = asyncio.get_running_loop(), list[NameServer](), list[asyncio.BaseTransport]()
        for address in ("192.0.2.1", "192.0.2.2"):
            transport, other = await loop.create_datagram_endpoint(
                partial(NameServer, address), local_addr=("127.0.0.1", 0)
            )
            others.append(other)
            transports.append(transport)
        text = corefile.replace("FIRST", f"127.0.0.1:{others[0].port}").replace("SECOND", f"127.0.0.1:{others[1].port}")
        metadata = {"name": "coredns", "namespace": "kube-system"}
        await client.create(CONFIG_MAPS, {"metadata": metadata, "data": {"Corefile": text}}, namespace="kube-system")
        await create_objects(client)
        flags = DnsFlags(bind_address="127.0.0.1", port=port, http_endpoints=False)
        task = asyncio.create_task(run_with_client(client, flags, env, registry))
        cluster = Cluster(client, port, registry, flags)
        try:
            yield cluster, *others
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)
            for transport in transports:
                transport.close()
            await server.stop()

    def run(corefile: str, story: Callable[..., Awaitable[None]]) -> None:
        async def main() -> None:
            async with running(corefile) as (cluster, first, second):
                async with asyncio.timeout(60):
                    while not is_open(cluster.port):
                        await asyncio.sleep(0.02)
                await story(cluster, first, second)

        asyncio.run(main())

    return run


def is_open(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def test_names_of_the_cluster_and_aliases(play: Any) -> None:
    async def story(cluster: Cluster, first: NameServer, second: NameServer) -> None:
        domain = "default.svc.cluster.local"
        assert await cluster.texts(f"web.{domain}") == ["10.96.0.20"]
        assert await cluster.texts(f"inside.{domain}") == [f"web.{domain}.", "10.96.0.20"]
        assert await cluster.texts(f"twice.{domain}") == [f"inside.{domain}.", f"web.{domain}.", "10.96.0.20"]
        assert await cluster.texts(f"outside.{domain}") == ["www.example.", "192.0.2.1"]
        assert await cluster.texts(f"outside.{domain}", "CNAME") == ["www.example."]
        assert (await cluster.ask(f"nowhere.{domain}")).rcode() == dns.rcode.NXDOMAIN
        assert (await cluster.ask(f"circle.{domain}")).rcode() == dns.rcode.SERVFAIL
        assert await cluster.texts("20.0.96.10.in-addr.arpa", "PTR") == [f"web.{domain}."]
        # Large answers: as many records as fit, and all by TCP.
        short = await cluster.ask(f"db.{domain}", use_edns=0, payload=4096)
        assert short.flags & dns.flags.TC and 60 < len(short.answer[0]) < 80
        assert len(short.to_wire()) <= 1232
        assert len(await cluster.texts(f"db.{domain}", tcp=True)) == 120
        assert await cluster.texts(f"db-0.db.{domain}") == ["10.244.0.1"]
        # Changes apply to stored responses.
        await cluster.client.delete(SERVICES, "web", "default")
        await cluster.until(f"web.{domain}", [])
        assert (await cluster.ask(f"web.{domain}")).rcode() == dns.rcode.NXDOMAIN

    play(
        f".:53 {{\n errors\n loadbalance\n cache 30 {{\n disable success cluster.local\n disable denial\n }}\n"
        f" {KUBERNETES}\n forward . FIRST\n}}",
        story,
    )


def test_a_changed_corefile_is_applied_and_an_invalid_one_is_not(play: Any) -> None:
    async def story(cluster: Cluster, first: NameServer, second: NameServer) -> None:
        assert await cluster.texts("www.example") == ["192.0.2.1"]
        config_map = await cluster.client.get(CONFIG_MAPS, "coredns", "kube-system")
        corefile = config_map["data"]["Corefile"]
        await cluster.configure(f"{corefile}\nstub.example:53 {{\n forward . 127.0.0.1:{second.port}\n}}\n")
        await cluster.until("www.stub.example", ["192.0.2.2"])
        assert await cluster.texts("www.example") == ["192.0.2.1"]
        await cluster.configure(f"{corefile}\nstub.example {{\n forwrad . 127.0.0.1\n}}\n")
        async with asyncio.timeout(60):
            while not (events := (await cluster.client.list(EVENTS, "kube-system"))["items"]):
                await asyncio.sleep(0.02)
        line = len(corefile.splitlines()) + 2
        problem = f"/etc/coredns/Corefile:{line} - Error during parsing: Unknown directive 'forwrad'"
        assert events[0]["message"] == f"{problem}; the previous configuration stays in use"
        assert (events[0]["reason"], events[0]["involvedObject"]["name"]) == ("ReloadFailed", "coredns")
        assert cluster.metric("coredns_reload_failed_total") == 1
        assert await cluster.texts("new.stub.example") == ["192.0.2.2"]
        # The ConfigMap `coredns-custom` contains the files of /etc/coredns/custom.
        custom = {
            "metadata": {"name": "coredns-custom"},
            "data": {"a.override": "hosts {\n 192.0.2.3 a.example\n fallthrough\n}"},
        }
        await cluster.client.create(CONFIG_MAPS, custom, namespace="kube-system")
        await cluster.configure(corefile)
        await cluster.until("a.example", ["192.0.2.3"])

    play(".:53 {\n errors\n forward . FIRST\n reload\n import custom/*.override\n}", story)


def test_queries_pass_all_plugins(play: Any) -> None:
    async def story(cluster: Cluster, first: NameServer, second: NameServer) -> None:
        # rewrite: the client sees its own names
        answer = await cluster.ask("web.shop.example")
        assert answer.answer[0].to_text() == "web.shop.example. 30 IN A 10.96.0.20"
        # template and hosts
        assert await cluster.texts("ip-192-0-2-9.dev.example") == ["192.0.2.9"]
        assert await cluster.texts("printer.example") == ["192.0.2.10"]
        assert await cluster.texts("10.2.0.192.in-addr.arpa", "PTR") == ["printer.example."]
        # loadbalance: stored responses begin with each address in turn
        begins = {(await cluster.texts("db.default.svc.cluster.local", tcp=i % 2 == 0))[0] for i in range(20)}
        assert len(begins) > 5
        # forward: the first server does not answer, so the second is asked; `cache` keeps the answer
        first.failures = 1
        answer = await cluster.ask("www.example")
        assert answer.answer[0].to_text() == "www.example. 20 IN A 192.0.2.2"
        assert (await cluster.ask("missing.example")).authority[0].rdtype == dns.rdatatype.SOA
        for tcp in (False, True, False, False):
            assert await cluster.texts("WWW.example", tcp=tcp) == ["192.0.2.2"]
        assert sum("www.example" in question for question in second.asked) == 1
        server = {"server": f"dns://:{cluster.port}", "view": ""}
        asked = {"zone": ".", "proto": "udp", "family": "1", "type": "A", **server}
        assert cluster.metric("coredns_dns_requests_total", **asked) == 2 + 1 + 10 + 2 + 3
        cached = {"zones": ".", "type": "success", **server}
        assert cluster.metric("coredns_cache_hits_total", **cached) == 4
        assert (
            cluster.metric("coredns_dns_responses_total", zone=".", rcode="NXDOMAIN", plugin="forward", **server) == 1
        )
        count = cluster.metric("coredns_dns_request_duration_seconds_count", zone=".", **server)
        assert (
            count == cluster.metric("coredns_dns_request_duration_seconds_bucket", zone=".", le="+Inf", **server) == 30
        )
        labels = {"proxy_name": "forward", "to": f"127.0.0.1:{second.port}", "rcode": "NOERROR"}
        assert cluster.metric("coredns_proxy_request_duration_seconds_count", **labels) == 1

    corefile = """
        .:53 {
            prometheus :0
            rewrite name suffix .shop.example .default.svc.cluster.local answer auto
            template IN A dev.example {
                match "^ip-(?P<a>\\d+)-(?P<b>\\d+)-(?P<c>\\d+)-(?P<d>\\d+)[.]dev[.]example[.]$"
                answer "{{ .Name }} 60 IN A {{ .Group.a }}.{{ .Group.b }}.{{ .Group.c }}.{{ .Group.d }}"
            }
            hosts {
                192.0.2.10 printer.example
                fallthrough
            }
            cache 20 {
                disable success cluster.local
                disable denial cluster.local
            }
            forward . FIRST SECOND {
                policy sequential
                read_timeout 200ms
            }
            loadbalance
            KUBERNETES
        }"""
    play(corefile.replace("KUBERNETES", KUBERNETES), story)
