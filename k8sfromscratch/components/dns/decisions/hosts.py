"""Answers from a hosts file and from lines of the Corefile: the directive `hosts`.

hosts /etc/coredns/NodeHosts {
    192.0.2.10 printer.example.org printer
    fallthrough
}
"""

import ipaddress
from collections.abc import Iterable
from dataclasses import dataclass, field

from k8sfromscratch.core.protocols.dns.corefile import Directive
from k8sfromscratch.core.protocols.dns.message import SERVFAIL, Answer, Query
from k8sfromscratch.core.protocols.dns.names import Name, find_zone, is_below, parse_name, parse_reverse_name
from k8sfromscratch.core.protocols.dns.options import parse_integer, parse_seconds, parse_zone_list, take_args
from k8sfromscratch.core.protocols.dns.records import AAAA, ANY, PTR, A, ResourceRecord


@dataclass(frozen=True, slots=True)
class HostsSettings:
    file: str = "/etc/hosts"
    zones: tuple[Name, ...] = ((),)
    lines: tuple[str, ...] = ()
    """Lines in the Corefile. They replace the addresses that the file has for the same names."""
    ttl_s: int = 3600
    reload_s: float = 5.0
    """Seconds between checks of the file. 0 turns them off."""
    has_reverse: bool = True
    falls_through: tuple[Name, ...] = ()


@dataclass(slots=True)
class HostsTable:
    """Addresses by name, and names by address."""

    addresses: dict[Name, list[str]] = field(default_factory=dict)
    names: dict[str, list[Name]] = field(default_factory=dict)

    def add(self, lines: Iterable[str]) -> None:
        """Adds the lines of a hosts file. Ignores lines that are not valid, as C libraries do."""
        for line in lines:
            address, *names = line.partition("#")[0].split() or [""]
            try:
                address = str(ipaddress.ip_address(address.partition("%")[0]))
                parsed = [parse_name(name) for name in names]
            except ValueError:
                continue
            for name in parsed:
                self.addresses.setdefault(name, []).append(address)
                self.names.setdefault(address, []).append(name)

    def find(self, name: Name) -> list[str]:
        """Returns the addresses of a name, or of the line `*.example.org` for names directly below it."""
        return self.addresses.get(name) or self.addresses.get(("*", *name[1:])) or []


def build_table(settings: HostsSettings, content: str) -> HostsTable:
    """Combines the hosts file's content with the lines of the Corefile."""
    inline = HostsTable()
    inline.add(settings.lines)
    table = HostsTable()
    table.add(content.splitlines())
    return HostsTable(table.addresses | inline.addresses, table.names | inline.names)


def answer_from_hosts(settings: HostsSettings, table: HostsTable, query: Query) -> Answer | None:
    """Returns None if the next plugin must answer the query."""
    if query.type == PTR and settings.has_reverse:
        names = table.names.get(parse_reverse_name(query.name) or "", ())
        records = [ResourceRecord(query.name, PTR, settings.ttl_s, name) for name in names if name[0] != "*"]
        return Answer(records=records) if records else None
    if find_zone(query.name, settings.zones) is None:
        return None
    addresses = table.find(query.name)
    if not addresses:
        if any(is_below(query.name, zone) for zone in settings.falls_through):
            return None
        return Answer(SERVFAIL)  # NXDOMAIN would need a zone with an SOA record
    records = [ResourceRecord(query.name, AAAA if ":" in text else A, settings.ttl_s, text) for text in addresses]
    return Answer(records=[record for record in records if query.type in (record.type, ANY)])


def parse_hosts(directive: Directive, zones: tuple[Name, ...]) -> HostsSettings:
    """Reads the directive. `zones` are those of the server block. Raises CorefileError."""
    line = directive.line
    file, lines, ttl_s, reload_s, has_reverse, falls = "/etc/hosts", list[str](), 3600, 5.0, True, tuple[Name, ...]()
    if line.args:
        file, zones = line.args[0], parse_zone_list(line, line.args[1:], zones)
    for option in directive.options:
        match option.name:
            case "ttl":
                ttl_s = parse_integer(option, take_args(option, 1)[0], 1, 65535)
            case "reload":
                reload_s = parse_seconds(option, *take_args(option, 1))
            case "no_reverse":
                has_reverse = not take_args(option, 0)
            case "fallthrough":
                falls = parse_zone_list(option, option.args)
            case _:
                try:
                    ipaddress.ip_address(option.name)
                except ValueError:
                    raise option.error(f"'{option.name}' is neither an address nor an option of hosts") from None
                if not option.args:
                    raise option.error(f"the address {option.name} has no name")
                lines.append(" ".join(option.words))
    return HostsSettings(file, zones, tuple(lines), ttl_s, reload_s, has_reverse, falls)
