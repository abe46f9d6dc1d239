"""kube-proxy's packet rules: converts ServicePorts to an nftables table (KEP-3866, the nftables mode).

Path of a packet to a Service:

    prerouting, output ─► services ─┬─ map service-ips (address . protocol . port) ─► service-… chain
                                    └─ map service-nodeports (protocol . port) ─────► external-… chain ─► service-…
    service-…  ─► (session affinity) ─► dnat to a random endpoint
    postrouting ─► masquerades packets from outside of the cluster, and from a pod to itself (set hairpins)

A map lookup takes the same time for ten and for ten thousand Services. Traffic to a Service without endpoints is
rejected in the filter hooks, because a nat chain cannot reject. So is traffic to unused ports of a cluster IP.
Traffic to all other addresses of the ServiceCIDRs is dropped, since it would leave the cluster by the default route.
A client that is faster than the rules of a new Service then succeeds with its next packet.

Endpoints have no chains of their own, and small Services have no maps: nft reads the names of all chains, sets and maps
before each transaction. `build_part` returns the rules of one Service, so that `nft_parts` can replace only these.

Each IP family has its own table, since nftables' maps and `dnat` depend on the family.
"""

import base64
import hashlib
from collections import defaultdict
from collections.abc import Iterable, Mapping

from k8sfromscratch.common.records import record
from k8sfromscratch.core.network.families import get_version, select_family
from k8sfromscratch.core.network.nft_table import IPV4, IPV6, Family, Table
from k8sfromscratch.core.network.service_ports import Endpoint, ServicePort

TABLE = "kube-proxy"
NAME_LENGTH_MAX = 120
"""nftables allows 128 bytes. The rest is for prefixes."""
RULES_MAX = 16
"""Up to this number, each endpoint has a rule. More endpoints are in a map, whose lookup takes constant time."""


@record
class ProxySettings:
    """Settings of kube-proxy that affect the rules."""

    cluster_cidr: str
    """The range of the pods. Its family is the one of the rules."""
    node_ips: tuple[str, ...]
    """The addresses on which node ports are open."""
    masquerade_all: bool = False
    masquerade_bit: int = 14
    service_cidrs: tuple[str, ...] = ()
    """The ranges of all ServiceCIDRs in this family. They can overlap."""

    @property
    def mark(self) -> str:
        return f"0x{1 << self.masquerade_bit:x}"

    @property
    def family(self) -> Family:
        return IPV6 if get_version(self.cluster_cidr) == 6 else IPV4


def _declare(family: Family) -> dict[str, str]:
    address_key = f"type {family.address} . inet_proto . inet_service : verdict ;"
    port_key = "type inet_proto . inet_service : verdict ;"
    return {
        "set cluster-ips": f"type {family.address} ;",
        "set nodeport-ips": f"type {family.address} ;",
        "set hairpins": f"type {family.address} . {family.address} ;",
        "map service-ips": address_key,
        "map service-nodeports": port_key,
        "map no-endpoint-services": address_key,
        "map no-endpoint-nodeports": port_key,
        "map firewall-ips": address_key,
    }


DECLARED = {family: _declare(family) for family in (IPV4, IPV6)}

BASE = {
    "filter-prerouting": "type filter hook prerouting priority -110 ; policy accept ;",
    "filter-input": "type filter hook input priority -110 ; policy accept ;",
    "filter-forward": "type filter hook forward priority -110 ; policy accept ;",
    "filter-output": "type filter hook output priority -110 ; policy accept ;",
    "filter-output-post-dnat": "type filter hook output priority -90 ; policy accept ;",
    "nat-prerouting": "type nat hook prerouting priority -100 ; policy accept ;",
    "nat-output": "type nat hook output priority -100 ; policy accept ;",
    "nat-postrouting": "type nat hook postrouting priority 100 ; policy accept ;",
}


_FOREIGN_LOOPBACK = 'iifname != "lo" ip daddr 127.0.0.0/8 drop'
"""The CNI plugin portmap enables the sysctl route_localnet on the pods' bridge. Without this rule, pods could connect to
services on the node's 127.0.0.1 (CVE-2020-8558). The kernel itself drops such packets to ::1.
"""


def build_rules(ports: Mapping[str, ServicePort], settings: ProxySettings) -> Table:
    """Returns the whole table."""
    table = build_part(ports.values(), settings)
    table.base, table.declared = BASE, DECLARED[settings.family]
    node_part = build_node_part(settings)
    table.chains = _fixed_chains(settings) | node_part.chains | table.chains
    table.elements = {declared.split()[1]: {} for declared in table.declared} | table.elements
    table.elements |= node_part.elements
    return table


def build_part(ports: Iterable[ServicePort], settings: ProxySettings) -> Table:
    """Returns the chains, sets and elements that only these ports need."""
    table = Table(TABLE, elements=defaultdict(dict), family=settings.family.keyword)
    for port in ports:
        _add_service(table, port, settings)
    return table


def build_node_part(settings: ProxySettings) -> Table:
    """Returns the rules and elements that depend on the node's addresses and on the ServiceCIDRs."""
    ip = settings.family.keyword
    return Table(
        TABLE,
        chains={"service-cidrs-check": tuple(f"{ip} daddr {cidr} drop" for cidr in settings.service_cidrs)},
        elements={"nodeport-ips": dict.fromkeys(settings.node_ips, "")},
        family=ip,
    )


def _fixed_chains(settings: ProxySettings) -> dict[str, tuple[str, ...]]:
    ip = settings.family.keyword
    address, port = f"{ip} daddr . meta l4proto . th dport", "meta l4proto . th dport"
    loopback_rules = (_FOREIGN_LOOPBACK,) if settings.family is IPV4 else ()
    return {
        "filter-prerouting": (*loopback_rules, "ct state new jump firewall-check"),
        "filter-input": ("ct state new jump nodeport-endpoints-check", "ct state new jump service-endpoints-check"),
        "filter-forward": ("ct state new jump service-endpoints-check", "ct state new jump cluster-ips-check"),
        "filter-output": ("ct state new jump firewall-check",),
        "filter-output-post-dnat": ("ct state new jump service-endpoints-check", "ct state new jump cluster-ips-check"),
        "nat-prerouting": ("jump services",),
        "nat-output": ("jump services",),
        "nat-postrouting": ("jump masquerading",),
        "services": (f"{address} vmap @service-ips", f"{ip} daddr @nodeport-ips {port} vmap @service-nodeports"),
        "service-endpoints-check": (f"{address} vmap @no-endpoint-services",),
        "nodeport-endpoints-check": (f"{ip} daddr @nodeport-ips {port} vmap @no-endpoint-nodeports",),
        "cluster-ips-check": (f"{ip} daddr @cluster-ips reject", "jump service-cidrs-check"),
        "firewall-check": (f"{address} vmap @firewall-ips",),
        "reject-chain": ("reject",),
        "mark-for-masquerade": (f"meta mark set meta mark or {settings.mark}",),
        "masquerading": (
            f"ct status dnat {ip} saddr . {ip} daddr @hairpins jump mark-for-masquerade",
            f"meta mark & {settings.mark} == 0 return",
            f"meta mark set meta mark ^ {settings.mark}",
            "masquerade fully-random",
        ),
    }


def _add_service(table: Table, port: ServicePort, settings: ProxySettings) -> None:
    ident, family = _identifier(port), settings.family
    ip, cluster_key = family.keyword, f"{port.cluster_ip} . {port.protocol} . {port.port}"
    table.elements["cluster-ips"][port.cluster_ip] = ""
    for endpoint in (*port.cluster_endpoints, *port.external_endpoints):
        table.elements["hairpins"][f"{endpoint.ip} . {endpoint.ip}"] = ""
        if port.affinity_timeout_s:
            definition = f"type {family.address} ; flags dynamic,timeout ; timeout {port.affinity_timeout_s}s ;"
            table.sets[_affinity_set(endpoint, port)] = definition
    refusal = "drop" if port.has_endpoints else "goto reject-chain"
    if port.cluster_endpoints:
        clients = "" if settings.masquerade_all else f"{ip} saddr != {settings.cluster_cidr} "
        from_outside = f"{ip} daddr {port.cluster_ip} {clients}jump mark-for-masquerade"
        table.chains[f"service-{ident}"] = (from_outside, *_select_endpoint(port.cluster_endpoints, port, family))
        table.elements["service-ips"][cluster_key] = f"goto service-{ident}"
    else:
        table.elements["no-endpoint-services"][cluster_key] = refusal
    if port.external_ips or port.balancer_ips or port.node_port:
        if rules := _build_external_rules(port, f"service-{ident}", settings):
            table.chains[f"external-{ident}"] = rules
            _set_verdict(table, "service-ips", "service-nodeports", port, f"goto external-{ident}")
        if not port.external_endpoints:
            _set_verdict(table, "no-endpoint-services", "no-endpoint-nodeports", port, refusal)
    if port.source_ranges and port.balancer_ips:
        # If all ranges are of the other family, no client of this one may use the address.
        allowed = select_family(port.source_ranges, family.version)
        others = f"{ip} saddr != {{ {', '.join(allowed)} }} " if allowed else ""
        table.chains[f"firewall-{ident}"] = (f"{others}drop",)
        for address in port.balancer_ips:
            table.elements["firewall-ips"][f"{address} . {port.protocol} . {port.port}"] = f"goto firewall-{ident}"


def _set_verdict(table: Table, addresses: str, node_ports: str, port: ServicePort, verdict: str) -> None:
    """Adds the port's external addresses and its node port to the maps with these names."""
    for address in (*port.external_ips, *port.balancer_ips):
        table.elements[addresses][f"{address} . {port.protocol} . {port.port}"] = verdict
    if port.node_port:
        table.elements[node_ports][f"{port.protocol} . {port.node_port}"] = verdict


def _build_external_rules(port: ServicePort, service_chain: str, settings: ProxySettings) -> tuple[str, ...]:
    """Returns the rules for traffic to node ports and external addresses. They are empty if no client reaches a pod.

    With the policy Local, the pod must see the client's address. So the traffic is not masqueraded, and only endpoints
    on this node are used. Pods and the node itself can still use all endpoints, even if this node has none.
    """
    selection: tuple[str, ...] = ()
    if port.external_endpoints:
        is_same = port.external_endpoints == port.cluster_endpoints
        own = _select_endpoint(port.external_endpoints, port, settings.family)
        selection = (f"goto {service_chain}",) if is_same else own
    if not port.external_local:
        return ("jump mark-for-masquerade", *selection) if selection else ()
    if not port.cluster_endpoints:
        return selection
    return (
        f"{settings.family.keyword} saddr {settings.cluster_cidr} goto {service_chain}",
        "fib saddr type local jump mark-for-masquerade",
        f"fib saddr type local goto {service_chain}",
        *selection,
    )


def _select_endpoint(endpoints: tuple[Endpoint, ...], port: ServicePort, family: Family) -> tuple[str, ...]:
    """Returns the rules that select an endpoint: the client's previous one if there is session affinity, else a random
    one.

    Of three endpoints, the first rule selects its own with the probability 1/3, the second with 1/2, the last always.
    """
    ip, protocol = family.keyword, f"meta l4proto {port.protocol}"
    if len(endpoints) > RULES_MAX and not port.affinity_timeout_s:
        choice = ", ".join(f"{number} : {e.ip} . {e.port}" for number, e in enumerate(endpoints))
        return (f"{protocol} dnat {ip} addr . port to numgen random mod {len(endpoints)} map {{ {choice} }}",)
    previous, random = [], []
    for number, endpoint in enumerate(endpoints):
        action = (
            f"dnat to [{endpoint.ip}]:{endpoint.port}" if family is IPV6 else f"dnat to {endpoint.ip}:{endpoint.port}"
        )
        if port.affinity_timeout_s:
            clients = _affinity_set(endpoint, port)
            action = f"update @{clients} {{ {ip} saddr }} {action}"
            previous.append(f"{protocol} {ip} saddr @{clients} {action}")
        left = len(endpoints) - number
        random.append(f"{protocol} numgen random mod {left} == 0 {action}" if left > 1 else f"{protocol} {action}")
    return (*previous, *random)


def _identifier(port: ServicePort) -> str:
    """Returns `<hash>-ns/name/protocol/port`.

    The readable part is shortened to nftables' limit; the hash keeps it unique.
    """
    name, _, port_name = port.name.partition(":")
    return _add_hash(f"{name}/{port.protocol}/{port_name}")


def _affinity_set(endpoint: Endpoint, port: ServicePort) -> str:
    """Returns the name of the set with the endpoint's clients. It contains the timeout, which a set cannot change."""
    name, _, port_name = port.name.partition(":")
    address = endpoint.ip.replace(":", ".")  # names cannot contain colons
    return "affinity-" + _add_hash(
        f"{name}/{port.protocol}/{port_name}__{address}/{endpoint.port}/{port.affinity_timeout_s}s"
    )


def _add_hash(text: str) -> str:
    digest = base64.b32encode(hashlib.sha256(text.encode()).digest()).decode()[:8]
    return f"{digest}-{text}"[: NAME_LENGTH_MAX - 12]
