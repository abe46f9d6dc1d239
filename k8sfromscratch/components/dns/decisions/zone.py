"""DNS records of Services and pods (Kubernetes DNS-based service discovery, schema 1.1.0).

    web.default.svc.cluster.local                    A      the cluster IP; headless: the address of each endpoint
    db-0.db.default.svc.cluster.local                A      an endpoint with a hostname
    _http._tcp.web.default.svc.cluster.local         SRV    port 80, target web.default.svc.cluster.local
    10.0.96.10.in-addr.arpa                          PTR    the Service or endpoint with this address
    ext.default.svc.cluster.local                    CNAME  an ExternalName Service
    10-244-1-2.default.pod.cluster.local             A      10.244.1.2, if the namespace exists
    dns-version.cluster.local                        TXT    "1.1.0"

IPv6 addresses have AAAA records and names in ip6.arpa. If a name exists but has no record of the requested type, the
answer is NOERROR without records. If a name does not exist, the answer is NXDOMAIN. Both contain the SOA record, whose
minimum defines how long clients may cache the answer (RFC 2308).

The answer for an ExternalName Service contains only its CNAME record. The server adds the records of the target.
"""

import functools
import ipaddress
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from k8sfromscratch.api.selectors.labels import EVERYTHING, Selector
from k8sfromscratch.core.network.service_endpoints import (
    avoid_suspects,
    is_ready,
    list_endpoints,
    list_slice_ports,
    service_name_of,
)
from k8sfromscratch.core.protocols.dns.message import NOERROR, NXDOMAIN, Answer, Query
from k8sfromscratch.core.protocols.dns.names import (
    IPv4_REVERSE,
    IPv6_REVERSE,
    Name,
    find_zone,
    is_below,
    parse_name,
    parse_reverse_name,
)
from k8sfromscratch.core.protocols.dns.records import AAAA, ANY, CNAME, NS, PTR, SOA, SRV, TXT, A, ResourceRecord

Object = Mapping[str, Any]

SCHEMA_VERSION = b"1.1.0"
DNS_SERVICE = ("kube-system", "kube-dns")
"""The Service whose addresses the zone's name server has."""
SRV_RECORDS_MAX = 4096
"""More do not fit into a message of 64 KiB. The response is marked as truncated in both cases."""
_NO_PORT = ("", "", 0)
"""A headless Service without ports has addresses, but no SRV records."""


@dataclass(frozen=True, slots=True)
class ZoneSettings:
    """Options of the Corefile's directive `kubernetes`."""

    zones: tuple[Name, ...]
    """Reverse zones, such as in-addr.arpa, are included only if the directive or the server block names them."""
    pods: str = "disabled"
    """`insecure` answers for any address, `verified` only for those of pods, `disabled` never."""
    ttl_s: int = 5
    falls_through: tuple[Name, ...] = ()
    """Missing names in these zones are left to the next plugin."""
    has_pod_names: bool = False
    """An endpoint without hostname has the name of its pod instead of its address."""
    namespaces: frozenset[str] = frozenset()
    """Visible namespaces. All, if empty."""
    labels: Selector = EVERYTHING
    namespace_labels: Selector = EVERYTHING
    has_endpoints: bool = True
    hides_empty_services: bool = False


@dataclass(frozen=True, slots=True)
class Host:
    """One endpoint of a Service. Its DNS label is its hostname, or its address with dashes."""

    label: str
    address: str
    ports: tuple[tuple[str, str, int], ...]
    """(name, protocol, number)"""


@dataclass(frozen=True, slots=True)
class ClusterObjects:
    """Reads the objects of the cluster from the caller's caches."""

    service: Callable[[str, str], Object | None]
    """Receives the Service's namespace and name."""
    slices: Callable[[str, str], Sequence[Object]]
    """Returns the EndpointSlices of a Service. Receives its namespace and name."""
    namespace: Callable[[str], Object | None]
    services_of_address: Callable[[str], Sequence[Object]]
    """Returns the Services with this cluster IP."""
    slices_of_address: Callable[[str], Sequence[Object]]
    """Returns the EndpointSlices that contain this address."""
    pods_of_address: Callable[[str], Sequence[Object]] = lambda address: ()
    """Only used for `pods verified`."""
    suspects: Callable[[], Collection[str]] = lambda: ()
    """Returns the names and addresses of the nodes that do not answer."""


@dataclass(frozen=True, slots=True)
class Zone:
    """The cluster's DNS zones."""

    settings: ZoneSettings
    objects: ClusterObjects
    serial: int = 1

    def answer(self, query: Query) -> Answer | None:
        """Answers a query. Returns None if the next plugin must answer it: the name is outside of the zones, or does not
        exist in a zone that falls through.
        """
        zone = find_zone(query.name, self.settings.zones)
        if zone is None:
            return None
        is_reverse = is_below(zone, IPv4_REVERSE) or is_below(zone, IPv6_REVERSE)
        found = self._list_pointers(query.name) if is_reverse else self._lookup(query.name[: -len(zone)], zone)
        if found is None:
            if any(is_below(query.name, other) for other in self.settings.falls_through):
                return None
            return Answer(NXDOMAIN, authority=(self._soa(zone),))
        wanted = [record for record in found if query.type in (record.type, ANY) or record.type == CNAME]
        if not wanted:
            return Answer(NOERROR, authority=(self._soa(zone),))
        return Answer(NOERROR, wanted, additional=self._list_targets(wanted, zone))

    # Lookups. `relative` is the name without the zone. The result is None if the name does not exist.

    def _list_pointers(self, name: Name) -> list[ResourceRecord] | None:
        address = parse_reverse_name(name)
        if address is None:
            return None
        primary = next(zone for zone in self.settings.zones if zone[-1:] != ("arpa",))
        targets: list[Name] = []
        for service in self.objects.services_of_address(address):
            namespace = service["metadata"]["namespace"]
            if self._is_visible(namespace):
                targets.append((service["metadata"]["name"], namespace, "svc", *primary))
        if not targets:
            for item in self.objects.slices_of_address(address):
                namespace, owner = item["metadata"]["namespace"], service_name_of(item)
                found = self._find_service(namespace, owner) if owner else None
                if owner and found is not None:
                    hosts = self._list_hosts([item], found)
                    targets += [(h.label, owner, namespace, "svc", *primary) for h in hosts if h.address == address]
        return [ResourceRecord(name, PTR, self.settings.ttl_s, target) for target in dict.fromkeys(targets)] or None

    def _lookup(self, relative: Name, zone: Name) -> list[ResourceRecord] | None:
        ttl_s = self.settings.ttl_s
        if not relative:
            return [self._soa(zone), ResourceRecord(zone, NS, ttl_s, ("ns", "dns", *zone))]
        if relative == ("dns-version",):
            return [ResourceRecord((*relative, *zone), TXT, ttl_s, (SCHEMA_VERSION,))]
        if relative == ("ns", "dns"):
            service = self.objects.service(*DNS_SERVICE)
            return self._list_addresses((*relative, *zone), list_cluster_ips(service) if service else ())
        if relative[-1] not in ("svc", "pod"):
            return None
        if len(relative) == 1:
            return []
        namespace = relative[-2]
        if not self._is_visible(namespace):
            return None
        if len(relative) == 2:
            return []
        find = self._lookup_service if relative[-1] == "svc" else self._lookup_pod
        return find(relative[:-2], namespace, zone)

    def _lookup_service(self, parts: Name, namespace: str, zone: Name) -> list[ResourceRecord] | None:
        name, rest = parts[-1], parts[:-1]
        service = self._find_service(namespace, name)
        if service is None:
            return None
        owner = (name, namespace, "svc", *zone)
        if service["spec"].get("type") == "ExternalName":
            target = _external_name(service)
            return [ResourceRecord(owner, CNAME, self.settings.ttl_s, target)] if target and not rest else None
        is_headless, hosts = service["spec"].get("clusterIP") == "None", list[Host]()
        if rest or is_headless or self.settings.hides_empty_services:
            suspects = () if len(rest) == 1 else self.objects.suspects()  # no other pod can replace a named one
            hosts = self._list_hosts(self.objects.slices(namespace, name), service, suspects)
            if not hosts and (is_headless or self.settings.hides_empty_services):
                return None
        if len(rest) > 2:
            return None
        if len(rest) == 1:
            hosts = [host for host in hosts if host.label == rest[0]]
        if is_headless or len(rest) == 1:
            found = [((host.label, *owner), host.address, port) for host in hosts for port in host.ports or (_NO_PORT,)]
        else:
            ports = [
                (port.get("name") or "", port.get("protocol") or "TCP", int(port["port"]))
                for port in service["spec"].get("ports") or ()
            ]
            found = [(owner, address, port) for port in ports or (_NO_PORT,) for address in list_cluster_ips(service)]
        if len(rest) == 2:
            wanted = rest[0].removeprefix("_"), rest[1].removeprefix("_")
            found = [entry for entry in found if (entry[2][0], entry[2][1].lower()) == wanted]
        if rest and not found:
            return None
        queried = (*rest, *owner)
        addresses = self._list_addresses(queried, (address for _, address, _ in found))
        return addresses + self._list_ports(
            queried, [(target, port[2]) for target, _, port in found if port != _NO_PORT]
        )

    def _lookup_pod(self, parts: Name, namespace: str, zone: Name) -> list[ResourceRecord] | None:
        if self.settings.pods == "disabled" or len(parts) != 1:
            return None
        is_ipv4 = parts[0].count("-") == 3 and "--" not in parts[0]
        try:
            address = str(ipaddress.ip_address(parts[0].replace("-", "." if is_ipv4 else ":")))
        except ValueError:
            return None
        if self.settings.pods == "verified" and not any(
            pod["metadata"]["namespace"] == namespace for pod in self.objects.pods_of_address(address)
        ):
            return None
        return self._list_addresses((*parts, namespace, "pod", *zone), [address])

    def _is_visible(self, namespace: str) -> bool:
        if self.settings.namespaces and namespace not in self.settings.namespaces:
            return False
        found = self.objects.namespace(namespace)
        return found is not None and self.settings.namespace_labels.matches(found["metadata"].get("labels"))

    def _find_service(self, namespace: str, name: str) -> Object | None:
        service = self.objects.service(namespace, name)
        if service is None or not self._is_visible(namespace):
            return None
        return service if self.settings.labels.matches(service["metadata"].get("labels")) else None

    # Records

    def _list_ports(self, name: Name, targets: Iterable[tuple[Name, int]]) -> list[ResourceRecord]:
        """`targets` contains names with a port each."""
        unique = list(dict.fromkeys(targets))[:SRV_RECORDS_MAX]
        weight = max(100 // len(unique), 1) if unique else 0
        return [
            ResourceRecord(name, SRV, self.settings.ttl_s, (0, weight, number, target)) for target, number in unique
        ]

    def _list_targets(self, records: Iterable[ResourceRecord], zone: Name) -> list[ResourceRecord]:
        """Returns the addresses of SRV and NS targets, so that the client needs no second query."""
        extra: dict[tuple[Name, object], ResourceRecord] = {}
        list_hosts = functools.cache(self._list_addresses_by_label)
        seen: set[object] = set()  # all ports of a Service have the same target
        for record in records:
            if record.type in (SRV, NS):
                assert isinstance(record.data, tuple)
                target = record.data[3] if record.type == SRV else record.data
                if target in seen:
                    continue
                seen.add(target)
                match target[: -len(zone)]:
                    case (label, name, namespace, "svc"):
                        addresses = self._list_addresses(target, list_hosts(namespace, name).get(label, ()))
                    case relative:
                        addresses = self._lookup(relative, zone) or []
                extra |= {(found.name, found.data): found for found in addresses if found.type in (A, AAAA)}
        return list(extra.values())

    def _list_addresses_by_label(self, namespace: str, name: str) -> dict[str, list[str]]:
        service, addresses = self._find_service(namespace, name), dict[str, list[str]]()
        for host in self._list_hosts(self.objects.slices(namespace, name), service) if service else ():
            addresses.setdefault(host.label, []).append(host.address)
        return addresses

    def _list_addresses(self, name: Name, addresses: Iterable[str]) -> list[ResourceRecord]:
        ttl_s = self.settings.ttl_s
        return [
            ResourceRecord(name, AAAA if ":" in address else A, ttl_s, address) for address in dict.fromkeys(addresses)
        ]

    def _soa(self, zone: Name) -> ResourceRecord:
        ttl_s = self.settings.ttl_s
        data = (("ns", "dns", *zone), ("hostmaster", *zone), self.serial, 7200, 1800, 86400, ttl_s)
        return ResourceRecord(zone, SOA, ttl_s, data)

    def _list_hosts(self, slices: Iterable[Object], service: Object, suspects: Collection[str] = ()) -> list[Host]:
        """Returns one host for each address of a ready endpoint.

        Includes endpoints that are not ready or on silent nodes if the Service sets publishNotReadyAddresses.
        """
        if not self.settings.has_endpoints:
            return []
        publish_all = bool(service["spec"].get("publishNotReadyAddresses"))
        listed: list[tuple[dict[str, Any], tuple[tuple[str, str, int], ...]]] = []
        for item in slices:
            ports = tuple(
                (port.get("name") or "", port.get("protocol") or "TCP", int(port["port"]))
                for port in list_slice_ports(item)
            )
            listed += [(endpoint, ports) for endpoint in list_endpoints(item) if publish_all or is_ready(endpoint)]
        hosts: dict[tuple[str, str], Host] = {}
        for endpoint, ports in avoid_suspects(listed, () if publish_all else suspects):
            for address in endpoint.get("addresses") or ():
                label = self._host_label(endpoint, address)
                known = hosts.get((label, address))  # slices with other ports can repeat an address
                all_ports = tuple(dict.fromkeys((*known.ports, *ports))) if known else ports
                hosts[label, address] = Host(label, address, all_ports)
        return list(hosts.values())

    def _host_label(self, endpoint: Object, address: str) -> str:
        pod = (endpoint.get("targetRef") or {}).get("name") or ""
        label = endpoint.get("hostname") or (pod if self.settings.has_pod_names and len(pod) < 64 else "")
        if not label:
            label = address.replace(".", "-").replace(":", "-")
            label += "0" if label.endswith("-") else ""  # a label cannot end with a dash
        return str(label).lower()


def list_cluster_ips(service: Object) -> list[str]:
    spec = service["spec"]
    return [ip for ip in spec.get("clusterIPs") or [spec.get("clusterIP")] if ip and ip != "None"]


def _external_name(service: Object) -> Name | None:
    """Returns None if the value is an address: a CNAME record cannot refer to one."""
    text = str(service["spec"].get("externalName") or "")
    try:
        ipaddress.ip_address(text)
        return None
    except ValueError:
        pass
    try:
        return parse_name(text) or None
    except ValueError:
        return None
