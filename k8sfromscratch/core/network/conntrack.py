"""Finds entries in the kernel's connection table that send packets for a Service to an endpoint that no longer serves.

The kernel selects an endpoint for the first packet of a flow. It sends all later packets of the flow to the same
endpoint, even if that no longer exists:

    udp      17 29 src=10.244.1.5 dst=10.96.0.10 sport=40000 dport=53 src=10.244.2.7 dst=10.244.1.5 sport=53 dport=40000
                                  └── the Service's address and port ──┘   └── the endpoint, which answers

- UDP: a client that keeps its port never reaches another endpoint, because each packet renews the entry.
- TCP: the client repeats its SYN for two minutes, and each SYN goes to the missing endpoint. Only such half-open
  entries (state SYN_SENT) are removed. Established connections stay, since a terminating pod may still serve them.
- A flow that began before its Service existed has no endpoint: the answer is expected from the destination itself.
  The kernel applies no rule to its later packets (Kubernetes issues 48370 and 98305).

After an entry is removed, the next packet starts a new flow, and the packet rules select an endpoint that serves.
"""

import re
from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

from k8sfromscratch.core.network.families import get_version
from k8sfromscratch.core.network.service_ports import ServicePort

PROTOCOLS: Mapping[str, tuple[str, ...]] = {"udp": ("-p", "udp"), "tcp": ("-p", "tcp", "--state", "SYN_SENT")}
"""Protocol → the options of `conntrack` that select the entries that may be removed."""

_ENTRY = re.compile(r"^(\w+) .*? dst=(\S+) sport=\d+ dport=(\d+) .*?src=(\S+) dst=\S+ sport=(\d+)")


class Flow(NamedTuple):
    """The destination to which clients send packets, and the endpoint that receives them."""

    protocol: str
    address: str
    port: int
    endpoint: str
    endpoint_port: int


def list_command(protocol: str, version: int = 4) -> list[str]:
    """Returns the command that lists the flows of IPv4 or IPv6 (`version`)."""
    return ["conntrack", "-L", "-f", f"ipv{version}", *PROTOCOLS[protocol]]


def delete_command(flow: Flow) -> list[str]:
    """Returns the command that removes the flow's entries, for all clients."""
    destination = ["--orig-dst", flow.address, "--orig-port-dst", str(flow.port)]
    endpoint = ["--reply-src", flow.endpoint, "--reply-port-src", str(flow.endpoint_port)]
    family = f"ipv{get_version(flow.address)}"
    return ["conntrack", "-D", "-f", family, *PROTOCOLS[flow.protocol], *destination, *endpoint]


def read_flows(listing: str) -> set[Flow]:
    """Parses the output of `list_command`."""
    found = (_ENTRY.match(line) for line in listing.splitlines())
    return {Flow(entry[1], entry[2], int(entry[3]), entry[4], int(entry[5])) for entry in found if entry}


def find_stale_flows(
    flows: Iterable[Flow],
    ports: Mapping[str, ServicePort],
    removed: Iterable[ServicePort] = (),
    node_ips: Collection[str] = (),
) -> list[Flow]:
    """Returns the flows to a Service whose endpoint does not serve. Ignores flows to other destinations.

    `removed` are ports of deleted Services, which have no endpoints. Traffic policies are ignored: if only the policy
    changes, an endpoint that serves keeps its flows. `node_ips` are the addresses on which node ports are open.
    """
    serving: dict[tuple[str, str, int], frozenset[tuple[str, int]]] = {}
    for port in removed:
        serving |= dict.fromkeys(_destinations(port, node_ips), frozenset())
    for port in ports.values():
        serving |= dict.fromkeys(_destinations(port, node_ips), port.serving)

    def is_stale(flow: Flow) -> bool:
        endpoints = serving.get((flow.protocol, flow.address, flow.port))
        return endpoints is not None and (flow.endpoint, flow.endpoint_port) not in endpoints

    return sorted(filter(is_stale, flows))


def _destinations(port: ServicePort, node_ips: Iterable[str]) -> Iterable[tuple[str, str, int]]:
    """Yields (protocol, address, port) of each destination."""
    for address in (port.cluster_ip, *port.external_ips, *port.balancer_ips):
        yield port.protocol, address, port.port
    for address in node_ips if port.node_port else ():
        yield port.protocol, address, port.node_port
