"""CEL functions for URLs, IP addresses and CIDRs.

    url('https://example.com:80/a?b=1').getHost() == 'example.com:80'
    cidr('10.0.0.0/8').containsIP('10.1.2.3')

IPv4 addresses that are mapped to IPv6, addresses with a zone, and addresses with leading zeros are invalid.
"""

import ipaddress
from dataclasses import dataclass
from urllib.parse import parse_qs, unquote

from k8sfromscratch.api.urls import urlsplit
from k8sfromscratch.core.cel.errors import CelEvaluationError
from k8sfromscratch.core.cel.library.regexes import compile_regex
from k8sfromscratch.core.cel.overload import Overload, count_units
from k8sfromscratch.core.cel.types import BOOL, CIDR, INT, IP, STRING, URL, CelType, list_of, map_of
from k8sfromscratch.core.cel.values import Opaque

Address = ipaddress.IPv4Address | ipaddress.IPv6Address
Network = ipaddress.IPv4Network | ipaddress.IPv6Network
_URL_FORM = r"^[^\x00-\x20\x7f]+$"


@dataclass(frozen=True, slots=True)
class Url(Opaque):
    text: str
    scheme: str
    host: str
    hostname: str
    port: str
    path: str
    query: str
    cel_type = URL

    def __str__(self) -> str:
        return self.text


@dataclass(frozen=True, slots=True)
class Ip(Opaque):
    address: Address
    cel_type = IP

    def __str__(self) -> str:
        return str(self.address)


@dataclass(frozen=True, slots=True)
class Cidr(Opaque):
    address: Address
    network: Network
    cel_type = CIDR

    def __str__(self) -> str:
        return f"{self.address}/{self.network.prefixlen}"


def parse_url(text: str) -> Url:
    """Parses an absolute URL, or an absolute path as in the first line of a request."""
    if compile_regex(_URL_FORM).search(text.encode("utf-8", "replace").decode()) is None or text.startswith(
        ("//", ":")
    ):
        raise CelEvaluationError(
            f'URL parse error during conversion from string: parse "{text}": invalid URI for request'
        )
    try:
        parts = urlsplit(text)
        port = parts.netloc.rpartition("@")[2].rpartition(":")[2] if parts.port is not None else ""
    except ValueError:
        raise CelEvaluationError(
            f'URL parse error during conversion from string: parse "{text}": invalid URI for request'
        ) from None
    if not parts.scheme and not text.startswith("/"):
        raise CelEvaluationError(
            f'URL parse error during conversion from string: parse "{text}": invalid URI for request'
        )
    host = parts.netloc.rpartition("@")[2]
    name = host[: -len(port) - 1] if port else host.removesuffix(":")
    return Url(
        text, parts.scheme, host, name.removeprefix("[").removesuffix("]"), port, unquote(parts.path), parts.query
    )


def _parse_query(url: Url) -> dict[str, list[str]]:
    try:
        return parse_qs(url.query, keep_blank_values=True, max_num_fields=10_000)
    except ValueError:
        raise CelEvaluationError("the query of the URL has too many fields") from None


def _parse_address(text: str) -> Address:
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        raise CelEvaluationError(
            f'IP Address "{text}" parse error during conversion from string: unable to parse IP'
        ) from None
    if isinstance(address, ipaddress.IPv6Address):
        if address.scope_id is not None:
            raise CelEvaluationError(
                f'IP Address "{text}" parse error during conversion from string: IP address with zone value is not'
                " allowed"
            )
        if address.ipv4_mapped is not None:
            raise CelEvaluationError(
                f'IP Address "{text}" parse error during conversion from string: IPv4-mapped IPv6 address is not'
                " allowed"
            )
    return address


def _parse_cidr(text: str) -> Cidr:
    address, slash, bits = text.partition("/")
    if not slash or not (bits.isascii() and bits.isdigit()) or (len(bits) > 1 and bits[0] == "0"):
        raise CelEvaluationError(
            f'CIDR address parse error during conversion from string: netip.ParsePrefix("{text}"): no "/" or a bad'
            " length"
        )
    ip_address = _parse_address(address)
    if len(bits) > 3 or int(bits) > ip_address.max_prefixlen:
        raise CelEvaluationError(
            f'CIDR address parse error during conversion from string: netip.ParsePrefix("{text}"): prefix length out of'
            " range"
        )
    return Cidr(ip_address, ipaddress.ip_network((ip_address, int(bits)), strict=False))


def is_parseable(parse: object, text: str) -> bool:
    assert callable(parse)
    try:
        parse(text)
    except CelEvaluationError:
        return False
    return True


def _contains_ip(cidr: Cidr, ip: Ip) -> bool:
    return ip.address in cidr.network


def _contains_cidr(outer: Cidr, inner: Cidr) -> bool:
    if outer.network.version != inner.network.version:
        return False
    return inner.network.prefixlen >= outer.network.prefixlen and inner.network.network_address in outer.network


def _build_getter(name: str, owner: CelType, result: CelType, call: object) -> Overload:
    assert callable(call)
    return Overload(name, (owner,), result, call, member=True)


OVERLOADS: tuple[Overload, ...] = (
    Overload("url", (STRING,), URL, parse_url, cost=count_units),
    Overload("isURL", (STRING,), BOOL, lambda text: is_parseable(parse_url, text), cost=count_units),
    _build_getter("getScheme", URL, STRING, lambda url: url.scheme),
    _build_getter("getHost", URL, STRING, lambda url: url.host),
    _build_getter("getHostname", URL, STRING, lambda url: url.hostname),
    _build_getter("getPort", URL, STRING, lambda url: url.port),
    _build_getter("getEscapedPath", URL, STRING, lambda url: urlsplit(url.text).path),
    _build_getter("getQuery", URL, map_of(STRING, list_of(STRING)), _parse_query),
    Overload("ip", (STRING,), IP, lambda text: Ip(_parse_address(text)), cost=count_units),
    Overload("isIP", (STRING,), BOOL, lambda text: is_parseable(_parse_address, text), cost=count_units),
    Overload("ip.isCanonical", (STRING,), BOOL, lambda text: str(_parse_address(text)) == text, cost=count_units),
    Overload("string", (IP,), STRING, str),
    _build_getter("family", IP, INT, lambda ip: ip.address.version),
    _build_getter("isUnspecified", IP, BOOL, lambda ip: ip.address.is_unspecified),
    _build_getter("isLoopback", IP, BOOL, lambda ip: ip.address.is_loopback),
    _build_getter("isLinkLocalMulticast", IP, BOOL, lambda ip: _is_link_local_multicast(ip.address)),
    _build_getter("isLinkLocalUnicast", IP, BOOL, lambda ip: ip.address.is_link_local),
    _build_getter("isGlobalUnicast", IP, BOOL, lambda ip: _is_global_unicast(ip.address)),
    Overload("cidr", (STRING,), CIDR, _parse_cidr, cost=count_units),
    Overload("isCIDR", (STRING,), BOOL, lambda text: is_parseable(_parse_cidr, text), cost=count_units),
    Overload("string", (CIDR,), STRING, str),
    Overload("containsIP", (CIDR, IP), BOOL, _contains_ip, member=True),
    Overload(
        "containsIP", (CIDR, STRING), BOOL, lambda cidr, text: _contains_ip(cidr, Ip(_parse_address(text))), member=True
    ),
    Overload("containsCIDR", (CIDR, CIDR), BOOL, _contains_cidr, member=True),
    Overload(
        "containsCIDR", (CIDR, STRING), BOOL, lambda cidr, text: _contains_cidr(cidr, _parse_cidr(text)), member=True
    ),
    _build_getter("ip", CIDR, IP, lambda cidr: Ip(cidr.address)),
    _build_getter("masked", CIDR, CIDR, lambda cidr: Cidr(cidr.network.network_address, cidr.network)),
    _build_getter("prefixLength", CIDR, INT, lambda cidr: cidr.network.prefixlen),
)


def _is_link_local_multicast(address: Address) -> bool:
    return (
        address in ipaddress.ip_network("224.0.0.0/24")
        if address.version == 4
        else address in ipaddress.ip_network("ff02::/16")
    )


def _is_global_unicast(address: Address) -> bool:
    """Returns the result of Go's IsGlobalUnicast, which includes private addresses."""
    broadcast = address == ipaddress.IPv4Address("255.255.255.255")
    return not (
        broadcast or address.is_unspecified or address.is_loopback or address.is_multicast or address.is_link_local
    )
