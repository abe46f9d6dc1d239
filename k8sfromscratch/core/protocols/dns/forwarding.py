"""Settings of the Corefile's directive `forward`, and the order in which its servers are asked.

forward . tls://9.9.9.9 192.0.2.1:5353 /etc/resolv.conf {
    tls_servername dns.quad9.net
    policy sequential
}
"""

import ipaddress
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import TypeVar

from k8sfromscratch.common.records import record
from k8sfromscratch.core.protocols.dns.corefile import Directive, Line
from k8sfromscratch.core.protocols.dns.message import NOERROR, RCODES
from k8sfromscratch.core.protocols.dns.names import Name, find_zone, is_below, parse_name
from k8sfromscratch.core.protocols.dns.options import (
    parse_integer,
    parse_seconds,
    parse_zone_list,
    take_args,
    unknown_option,
)

SERVERS_MAX = 15
POLICIES = ("random", "round_robin", "sequential")
T = TypeVar("T")


@record
class Upstream:
    """Another name server."""

    address: str
    port: int = 53
    is_tls: bool = False
    server_name: str = ""
    """Name in the server's certificate, if it differs from `ForwardSettings.tls_server_name`."""

    def __str__(self) -> str:
        """Returns the label `to` of CoreDNS's metrics."""
        address = f"[{self.address}]" if ":" in self.address else self.address
        return f"{'tls://' if self.is_tls else ''}{address}:{self.port}"


@record
class ForwardSettings:
    zone: Name
    upstreams: tuple[Upstream, ...]
    excluded: tuple[Name, ...] = ()
    policy: str = "random"
    uses_tcp: bool = False
    prefers_udp: bool = False
    """UDP is tried first for queries that arrived by TCP."""
    max_concurrent: int = 0
    """Maximum number of running queries. Others are refused. 0 means no limit."""
    max_fails: int = 2
    """Failed health checks after which a server is not asked. 0 turns the checks off."""
    health_check_s: float = 0.5
    health_name: Name = ()
    health_recursion: bool = True
    read_timeout_s: float = 2.0
    tls_files: tuple[str, ...] = ()
    """The arguments of `tls`: none, the CA, certificate and key, or all three."""
    tls_server_name: str = ""
    next_codes: frozenset[int] = frozenset()
    """Response codes after which the next `forward` is asked."""
    failover_codes: frozenset[int] = frozenset()
    """Response codes after which the next server is asked."""
    fails_fast: bool = False
    """Queries fail at once if all servers are down. Otherwise, one of them is asked anyway."""

    def accepts(self, name: Name) -> bool:
        return is_below(name, self.zone) and find_zone(name, self.excluded) is None


def order_upstreams(policy: str, upstreams: Sequence[T], turn: int, shuffle: Callable[[list[T]], None]) -> list[T]:
    """Returns the servers in the order in which they are asked. `turn` is the number of earlier queries."""
    ordered = list(upstreams)
    if policy == "random":
        shuffle(ordered)
    elif policy == "round_robin":
        start = turn % len(ordered)
        ordered = ordered[start:] + ordered[:start]
    return ordered


def parse_forward(directive: Directive, read_nameservers: Callable[[str], Sequence[str]]) -> ForwardSettings:
    """Reads the directive. `read_nameservers` returns the name servers in a file such as /etc/resolv.conf, and raises
    OSError. Raises CorefileError.
    """
    line = directive.line
    zone, *targets = take_args(line, 2, 100)
    upstreams: list[Upstream] = []
    for target in targets:
        try:
            upstreams += (
                [parse_upstream(server) for server in read_nameservers(target)]
                if target.startswith("/")
                else [parse_upstream(target)]
            )
        except (OSError, ValueError) as error:
            raise line.error(f"not an IP address or file: '{target}': {error}") from error
    upstreams = list(dict.fromkeys(upstreams))
    if len(upstreams) > SERVERS_MAX:
        raise line.error(f"more than {SERVERS_MAX} TOs configured: {len(upstreams)}")
    settings = ForwardSettings(parse_zone_list(line, [zone])[0], tuple(upstreams))
    for option in directive.options:
        settings = _read_option(settings, option)
    return settings


def parse_upstream(text: str) -> Upstream:
    """Parses `192.0.2.1`, `[2001:db8::1]:5353`, `dns://…` and `tls://9.9.9.9%dns.quad9.net`. Raises ValueError."""
    scheme, separator, rest = text.partition("://")
    scheme, rest = (scheme, rest) if separator else ("dns", text)
    if scheme not in ("dns", "tls"):
        raise ValueError(f"the protocol {scheme} is not supported; dns and tls are")
    port = 853 if scheme == "tls" else 53
    if rest.startswith("["):
        host, _, number = rest[1:].partition("]")
        number = number.removeprefix(":")
    else:
        host, _, number = rest.rpartition(":") if rest.count(":") == 1 else (rest, "", "")
    address, _, name = host.partition("%")
    if number and not 0 < int(number) < 65536:
        raise ValueError(f"{number} is not a port")
    if name and scheme == "dns":
        address = host  # the zone of a link-local address: fe80::1%eth0
    ipaddress.ip_address(address)
    return Upstream(address, int(number or port), scheme == "tls", name if scheme == "tls" else "")


def _read_option(settings: ForwardSettings, option: Line) -> ForwardSettings:
    match option.name:
        case "except":
            take_args(option, 1, 1000)
            return replace(settings, excluded=(*settings.excluded, *parse_zone_list(option, option.args)))
        case "policy":
            (policy,) = take_args(option, 1)
            if policy not in POLICIES:
                raise option.error(f"unknown policy '{policy}'")
            return replace(settings, policy=policy)
        case "force_tcp":
            return replace(settings, uses_tcp=not take_args(option, 0))
        case "prefer_udp":
            return replace(settings, prefers_udp=not take_args(option, 0))
        case "max_concurrent":
            return replace(settings, max_concurrent=parse_integer(option, take_args(option, 1)[0]))
        case "max_fails":
            return replace(settings, max_fails=parse_integer(option, take_args(option, 1)[0]))
        case "health_check":
            return _read_health_check(settings, option)
        case "read_timeout":
            return replace(settings, read_timeout_s=parse_seconds(option, *take_args(option, 1)))
        # These are limits for connections that CoreDNS keeps open. This server closes each one.
        case "expire" | "max_age":
            parse_seconds(option, *take_args(option, 1))
            return settings
        case "max_idle_conns":
            parse_integer(option, take_args(option, 1)[0])
            return settings
        case "tls":
            return replace(settings, tls_files=take_args(option, 0, 3))
        case "tls_servername":
            return replace(settings, tls_server_name=take_args(option, 1)[0])
        case "next":
            return replace(settings, next_codes=_read_codes(option))
        case "failover":
            codes = _read_codes(option)
            if NOERROR in codes:
                raise option.error("NoError cannot be used in failover")
            return replace(settings, failover_codes=codes)
        case "failfast_all_unhealthy_upstreams":
            return replace(settings, fails_fast=not take_args(option, 0))
    raise unknown_option(option)


def _read_health_check(settings: ForwardSettings, option: Line) -> ForwardSettings:
    seconds, *words = take_args(option, 1, 4)
    settings = replace(settings, health_check_s=parse_seconds(option, seconds))
    while words:
        if words[0] == "no_rec":
            settings, words = replace(settings, health_recursion=False), words[1:]
        elif words[0] == "domain" and len(words) > 1:
            try:
                settings, words = replace(settings, health_name=parse_name(words[1])), words[2:]
            except ValueError as error:
                raise option.error(str(error)) from error
        else:
            raise option.error(f"health_check: unknown option {words[0]}")
    return settings


def _read_codes(option: Line) -> frozenset[int]:
    codes = set()
    for text in take_args(option, 1, 20):
        if text.upper() not in RCODES:
            raise option.error(f"{text} is not a valid rcode")
        codes.add(RCODES[text.upper()])
    return frozenset(codes)
