"""The command's side of a tunnel to an agent: decides which addresses belong to the cluster, and connects to them."""

import asyncio
import socket
import sys
from collections.abc import Awaitable, Callable, Sequence
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network

from k8sfromscratch.core.network.families import is_ip
from k8sfromscratch.core.protocols.dns import message
from k8sfromscratch.core.protocols.dns.encoded import parse_answer
from k8sfromscratch.core.protocols.dns.names import parse_name
from k8sfromscratch.core.protocols.dns.records import AAAA, IN, A, FormatError
from k8sfromscratch.tools.develop.agent.streams import Stream, dial, splice
from k8sfromscratch.tools.develop.agent.tunnel import VERSION, Channel, Message, Tunnel
from k8sfromscratch.tools.develop.dns_stream import exchange

NAME_TIMEOUT_S = 2.0
"""The cluster's DNS knows its own addresses at once. It forwards other questions, which may never get an answer."""
KNOWN_ADDRESSES_MAX = 4096

Network = IPv4Network | IPv6Network


def report(text: str) -> None:
    """Prints a line between the program's own output."""
    print(f"kfs: {text}", file=sys.stderr, flush=True)


class Session:
    """`ports` maps the agent's intercepted ports to those of the program. The caller runs `tunnel`, then calls `join`.

    `dial_program` connects to a port of the program. It is None until the program runs.
    """

    def __init__(self, ports: dict[int, int], pod_addresses: Sequence[str], networks: Sequence[Network]) -> None:
        self.tunnel = Tunnel(self._serve, is_agent=False)
        self.dial_program: Callable[[int], Awaitable[Stream]] | None = None
        self.can_agent_restore = False
        self.name_server = ""
        self.searches: list[str] = []
        self.variables: dict[str, str] = {}
        """The variables that every pod has for the apiserver."""
        self._ports = ports
        self._networks = [*networks, *map(_surround, pod_addresses)]
        self._has_name: dict[str, bool] = {}
        self._closed_ports: set[int] = set()

    async def join(self, user: str, header: tuple[str, str] | None) -> None:
        """Raises Refusal if another developer has the same route, and OSError."""
        answer = await self.tunnel.ask(action="join", version=VERSION, user=user, header=header, ports=[*self._ports])
        self.can_agent_restore, self.variables = answer["can_restore"], answer["variables"]
        self.name_server, self.searches = answer["name_server"], answer["searches"]
        if services := self.variables.get("KUBERNETES_SERVICE_HOST"):
            self._networks.append(_surround(services))

    def list_ipv6_networks(self) -> list[str]:
        """Returns the IPv6 ranges that may contain addresses of the cluster, and nothing for a cluster with only IPv4."""
        networks = [str(network) for network in self._networks if network.version == 6]
        return [*networks, "fc00::/7"] if networks else []

    async def dial(self, host: str, port: int) -> Stream:
        """Connects to a name or address: through the agent if it is the cluster's, else directly. Raises OSError."""
        if address := await self._find_in_cluster(host):
            return await self.dial_in_cluster(address, port)
        resolved = await self._resolve(host)
        if resolved and await self._find_in_cluster(resolved):
            return await self.dial_in_cluster(resolved, port)
        try:
            return await dial(host, port)
        except socket.gaierror:
            if not resolved:
                raise
            return await dial(resolved, port)

    async def dial_in_cluster(self, address: str, port: int) -> Stream:
        return await self.tunnel.open(action="dial", address=address, port=port)

    async def ask_name_server(self, query: message.Query, timeout_s: float) -> message.Answer:
        """Returns the answer of the cluster's DNS, or SERVFAIL if it sends no valid one in time."""
        packet = message.build_query(query, query.ident)
        try:
            response = await exchange(self.dial_in_cluster(self.name_server, 53), packet, timeout_s)
            return parse_answer(response, query)
        except (OSError, FormatError):
            return message.Answer(message.SERVFAIL, authoritative=False)

    async def _resolve(self, host: str) -> str:
        """Returns the address that the cluster's DNS has for a complete name, such as one of its Corefile, or ""."""
        if host == "localhost" or is_ip(host):
            return ""
        try:
            name = parse_name(host.encode("idna").decode())
        except ValueError:
            return ""
        for record_type in (A, AAAA):
            query = message.Query(0, name, b"", record_type, IN, recursion_desired=True, udp_size_bytes=0, edns=False)
            answer = await self.ask_name_server(query, NAME_TIMEOUT_S)
            if answer.rcode != message.NOERROR:
                break
            for record in answer.records:
                if record.type == record_type:
                    return str(record.data)
        return ""

    async def _find_in_cluster(self, host: str) -> str:
        """Returns the address in the cluster, or an empty string.

        Most users may not read the cluster's ranges. The ranges around the agent and the apiserver's Service replace
        them, and the cluster's DNS decides about other private addresses.
        """
        try:
            address = ip_address(host)
        except ValueError:
            return "" if host == "localhost" else str((await self.tunnel.ask(action="find", name=host))["address"])
        if any(address in network for network in self._networks):
            return host
        if address.is_global or address.is_loopback:
            return ""
        if (has_name := self._has_name.get(host)) is None:
            try:
                async with asyncio.timeout(NAME_TIMEOUT_S):
                    has_name = (await self.tunnel.ask(action="find", address=host))["has_name"]
            except TimeoutError:
                has_name = False
            if len(self._has_name) < KNOWN_ADDRESSES_MAX:
                self._has_name[host] = has_name
        return host if has_name else ""

    async def _serve(self, request: Message, channel: Channel) -> None:
        port = self._ports[request["port"]]
        if self.dial_program is None:
            return channel.refuse("the program has not started")
        try:
            program = await self.dial_program(port)
        except OSError as error:
            if port not in self._closed_ports:
                self._closed_ports.add(port)
                report(f"the program does not listen on port {port}, so the pods answer until it does")
            return channel.refuse(str(error))
        self._closed_ports.discard(port)
        channel.accept()
        await splice(channel, program)


def _surround(address: str) -> Network:
    """Returns the range that most clusters use for all pods or all Services, given one of their addresses."""
    return ip_network((address, 48 if ":" in address else 16), strict=False)
