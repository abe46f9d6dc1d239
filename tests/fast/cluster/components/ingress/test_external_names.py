"""External names are resolved by a real DNS server, and again when their TTL ends."""

import asyncio
from typing import Any

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.ingress.external_names import ExternalNames
from k8sfromscratch.core.protocols.dns.encoded import build_answer
from k8sfromscratch.core.protocols.dns.forwarding import Upstream
from k8sfromscratch.core.protocols.dns.message import NXDOMAIN, SERVFAIL, Answer, parse_query
from k8sfromscratch.core.protocols.dns.names import format_name
from k8sfromscratch.core.protocols.dns.records import CNAME, A, ResourceRecord


class DnsServer(asyncio.DatagramProtocol):
    """Answers with the addresses in `zone`, as targets of an alias. Does not answer for the name `silent.test`."""

    def __init__(self) -> None:
        self.zone = {"a.test": ["192.0.2.1"]}
        self.is_broken = False
        self.count = 0

    def connection_made(self, transport: Any) -> None:
        self.transport = transport

    def datagram_received(self, data: bytes, addr: Any) -> None:
        query = parse_query(data)
        name = format_name(query.name).rstrip(".")
        self.count += 1
        if name == "silent.test":
            return
        alias = ResourceRecord(query.name, CNAME, 3600, ("alias", "test"))
        found = [ResourceRecord(("alias", "test"), A, 1, text) for text in self.zone.get(name, ()) if query.type == A]
        answer = Answer(records=[alias, *found]) if name in self.zone else Answer(NXDOMAIN)
        self.transport.sendto(build_answer(query, Answer(SERVFAIL) if self.is_broken else answer, 512), addr)


def test_names_are_resolved_again() -> None:
    async def main() -> None:
        loop, changed = asyncio.get_running_loop(), asyncio.Event()
        transport, server = await loop.create_datagram_endpoint(DnsServer, local_addr=("127.0.0.1", 0))
        names = {"a.test", "missing.test", "192.0.2.9"}
        upstream = Upstream("127.0.0.1", transport.get_extra_info("sockname")[1])
        found = ExternalNames(Env(), lambda: names, changed.set, [upstream])

        async def until(name: str, wanted: tuple[str, ...] | None) -> None:
            async with asyncio.timeout(60):
                while found.find(name) != wanted:
                    changed.clear()
                    await changed.wait()

        running = asyncio.create_task(found.run())
        await found.wait_resolved()
        assert [found.find(name) for name in sorted(names)] == [("192.0.2.9",), ("192.0.2.1",), ()]
        server.zone["a.test"] = ["192.0.2.3", "192.0.2.2"]
        await until("a.test", ("192.0.2.2", "192.0.2.3"))
        # A server that fails changes nothing, and a name without an answer does not delay others.
        server.is_broken, count = True, server.count
        async with asyncio.timeout(60):
            while server.count == count:
                await asyncio.sleep(0.01)
        assert found.find("a.test") == ("192.0.2.2", "192.0.2.3")
        server.is_broken = False
        server.zone["new.test"] = ["192.0.2.4"]
        names |= {"silent.test", "new.test"}
        names.remove("a.test")
        found.refresh()
        await until("new.test", ("192.0.2.4",))
        assert found.find("silent.test") is found.find("a.test") is None
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)
        transport.close()

    asyncio.run(main())
