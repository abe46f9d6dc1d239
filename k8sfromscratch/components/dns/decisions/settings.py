"""Checks a Corefile and returns the settings of its servers. CoreDNS's documentation describes the directives.

    Corefile ── dns_corefile ──► directives ── this module ──► Configuration ── components.dns ──► servers

A directive that CoreDNS knows but this server does not is an error, like one that is misspelled.
"""

import ipaddress
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.api.selectors.labels import parse as parse_selector
from k8sfromscratch.common.records import record
from k8sfromscratch.components.dns.decisions.cache import CacheSettings, parse_cache
from k8sfromscratch.components.dns.decisions.hosts import HostsSettings, parse_hosts
from k8sfromscratch.components.dns.decisions.rewrite import RewriteRule, parse_rewrite
from k8sfromscratch.components.dns.decisions.template import TemplateSettings, parse_template
from k8sfromscratch.components.dns.decisions.zone import ZoneSettings
from k8sfromscratch.core.protocols.dns.corefile import (
    CorefileError,
    Directive,
    Line,
    Position,
    ReadFiles,
    ServerBlock,
    parse_corefile,
)
from k8sfromscratch.core.protocols.dns.forwarding import ForwardSettings, parse_forward
from k8sfromscratch.core.protocols.dns.names import Name, format_name, parse_zones
from k8sfromscratch.core.protocols.dns.options import (
    parse_integer,
    parse_pattern,
    parse_seconds,
    parse_zone_list,
    take_args,
    unknown_option,
)

PORT = 53
COMMON_FORMAT = '{remote}:{port} - {>id} "{type} {class} {name} {proto} {size} {>do} {>bufsize}" {rcode} {>rflags} {rsize} {duration}'
LOG_FORMATS = {"{common}": COMMON_FORMAT, "{combined}": COMMON_FORMAT.replace("{type}", "{>opcode} {type}")}
LOG_CLASSES = frozenset(("success", "denial", "error", "all"))
RELOAD_LEAST_S = 2.0

UNSUPPORTED = frozenset(
    (
        *("acl", "any", "auto", "autopath", "azure", "bufsize", "cancel", "chaos", "clouddns", "debug", "dns64"),
        *("dnssec", "dnstap", "erratic", "etcd", "file", "geoip", "grpc", "grpc_server", "header", "https", "https3"),
        *("k8s_external", "local", "metadata", "minimal", "multisocket", "nomad", "nsid", "on", "pprof", "proxyproto"),
        *("quic", "root", "route53", "secondary", "shed", "sign", "timeouts", "tls", "trace", "transfer", "tsig"),
        *("view", "whoami"),
    )
)
"""Plugins that CoreDNS has and this server does not."""


@record
class LogRule:
    """Queries for these zones with an answer of these classes are logged."""

    zones: tuple[Name, ...]
    format: str = COMMON_FORMAT
    classes: frozenset[str] = frozenset(("all",))


@record
class Consolidation:
    """Errors whose text matches are counted for some time, and then logged in one line."""

    seconds: float
    pattern: object
    level: str = "error"


@record
class Address:
    """Address of an HTTP endpoint. An empty host means all addresses."""

    host: str
    port: int


@record
class Server:
    """One server block: zones, and what answers their queries. The fields have the order in which queries pass them."""

    listeners: tuple[tuple[Name, int], ...]
    """Zones with their ports."""
    addresses: tuple[str, ...] = ()
    """Addresses of `bind`. All addresses, if empty."""
    plugins: tuple[str, ...] = ()
    """Names of the directives."""
    has_metrics: bool = False
    has_errors: bool = False
    consolidations: tuple[Consolidation, ...] = ()
    logs: tuple[LogRule, ...] = ()
    has_loadbalance: bool = False
    rewrites: tuple[RewriteRule, ...] = ()
    cache: CacheSettings | None = None
    templates: tuple[TemplateSettings, ...] = ()
    hosts: HostsSettings | None = None
    kubernetes: ZoneSettings | None = None
    has_loop: bool = False
    forwards: tuple[ForwardSettings, ...] = ()

    @property
    def zones(self) -> tuple[Name, ...]:
        return tuple(dict.fromkeys(zone for zone, _ in self.listeners))


@record
class Configuration:
    """All servers of a Corefile, and the settings of the process."""

    servers: tuple[Server, ...] = ()
    health: Address | None = None
    lameduck_s: float = 0.0
    """Time for which the process still answers after it was asked to end."""
    ready: Address | None = None
    metrics: Address | None = None
    reload_s: float | None = None
    """Seconds between two checks for a new Corefile. None, if it is read only at the start."""
    jitter_s: float = 0.0


@dataclass(slots=True)
class _Reader:
    """Reads the directives of one server block."""

    server: Server
    configuration: Configuration
    read_nameservers: Callable[[str], Sequence[str]]
    names: set[str] = field(default_factory=set)
    """The directives that were read."""

    def read(self, directive: Directive) -> None:
        name = directive.line.name
        if name in ONCE and name in self.names:
            raise directive.line.error(f"{name}: this plugin can only be used once per Server Block")
        self.names.add(name)
        if name in SINGLE_LINE and directive.options:
            raise directive.options[0].error(f"'{name}' has no options")
        DIRECTIVES[name](self, directive)

    def set(self, **values: object) -> None:
        self.server = replace(self.server, **values)  # type: ignore[arg-type]

    def set_process(self, **values: object) -> None:
        self.configuration = replace(self.configuration, **values)  # type: ignore[arg-type]

    def read_bind(self, directive: Directive) -> None:
        addresses = take_args(directive.line, 1, 100)
        for address in addresses:
            try:
                ipaddress.ip_address(address)
            except ValueError as error:
                raise directive.line.error(f"bind needs addresses: {error}") from error
        self.set(addresses=(*self.server.addresses, *addresses))

    def read_reload(self, directive: Directive) -> None:
        line = directive.line
        times = [parse_seconds(line, text) for text in take_args(line, 0, 2)]
        interval_s = max(times[0], RELOAD_LEAST_S) if times else RELOAD_LEAST_S
        jitter_s = min(times[1] if len(times) > 1 else interval_s / 2, interval_s / 2)
        self.set_process(reload_s=interval_s, jitter_s=jitter_s)

    def read_health(self, directive: Directive) -> None:
        lameduck_s = 0.0
        for option in directive.options:
            if option.name != "lameduck":
                raise unknown_option(option)
            lameduck_s = parse_seconds(option, *take_args(option, 1))
        self.set_process(health=_parse_address(directive.line, "", 8080), lameduck_s=lameduck_s)

    def read_ready(self, directive: Directive) -> None:
        for option in directive.options:
            if option.name != "monitor" or option.args not in (("until-ready",), ("continuously",)):
                raise unknown_option(option)
        self.set_process(ready=_parse_address(directive.line, "", 8181))

    def read_prometheus(self, directive: Directive) -> None:
        self.set_process(metrics=_parse_address(directive.line, "localhost", 9153))
        self.set(has_metrics=True)

    def read_errors(self, directive: Directive) -> None:
        found = []
        if take_args(directive.line, 0, 1) not in ((), ("stdout",)):
            raise directive.line.error(f"invalid log file: {directive.line.args[0]}")
        for option in directive.options:
            if option.name == "stacktrace":
                continue  # logs always contain the traceback of an unexpected error
            if option.name != "consolidate":
                raise unknown_option(option)
            seconds, pattern, *more = take_args(option, 2, 3)
            level = more[0] if more else "error"
            if level not in ("warning", "error", "info", "debug"):
                raise option.error(f"unknown log level {level}")
            found.append(Consolidation(parse_seconds(option, seconds), parse_pattern(option, pattern), level))
        self.set(has_errors=True, consolidations=(*self.server.consolidations, *found))

    def read_log(self, directive: Directive) -> None:
        line, args, text, classes = directive.line, list(directive.line.args), COMMON_FORMAT, frozenset(("all",))
        if args and "{" in args[-1]:
            text = args.pop()
        for option in directive.options:
            if option.name != "class" or not option.args or not LOG_CLASSES.issuperset(option.args):
                raise option.error(f"a log has only the option class with {', '.join(sorted(LOG_CLASSES))}")
            classes = frozenset(option.args)
        for short, long in LOG_FORMATS.items():
            text = text.replace(short, long)
        rule = LogRule(parse_zone_list(line, args), text, classes)
        self.set(logs=(*self.server.logs, rule))

    def read_loadbalance(self, directive: Directive) -> None:
        if take_args(directive.line, 0, 1) not in ((), ("round_robin",)):
            raise directive.line.error("only the policy round_robin is supported")
        self.set(has_loadbalance=True)

    def read_rewrite(self, directive: Directive) -> None:
        self.set(rewrites=(*self.server.rewrites, parse_rewrite(directive)))

    def read_cache(self, directive: Directive) -> None:
        self.set(cache=parse_cache(directive, self.server.zones))

    def read_template(self, directive: Directive) -> None:
        self.set(templates=(*self.server.templates, parse_template(directive, self.server.zones)))

    def read_hosts(self, directive: Directive) -> None:
        self.set(hosts=parse_hosts(directive, self.server.zones))

    def read_kubernetes(self, directive: Directive) -> None:
        self.set(kubernetes=_parse_kubernetes(directive, self.server.zones))

    def read_loop(self, directive: Directive) -> None:
        take_args(directive.line, 0)
        self.set(has_loop=True)

    def read_forward(self, directive: Directive) -> None:
        self.set(forwards=(*self.server.forwards, parse_forward(directive, self.read_nameservers)))


DIRECTIVES: Mapping[str, Callable[[_Reader, Directive], None]] = {
    "bind": _Reader.read_bind,
    "reload": _Reader.read_reload,
    "ready": _Reader.read_ready,
    "health": _Reader.read_health,
    "prometheus": _Reader.read_prometheus,
    "errors": _Reader.read_errors,
    "log": _Reader.read_log,
    "loadbalance": _Reader.read_loadbalance,
    "rewrite": _Reader.read_rewrite,
    "cache": _Reader.read_cache,
    "template": _Reader.read_template,
    "hosts": _Reader.read_hosts,
    "kubernetes": _Reader.read_kubernetes,
    "loop": _Reader.read_loop,
    "forward": _Reader.read_forward,
}
"""All supported directives, in the order in which a query passes them."""
SINGLE_LINE = frozenset(("bind", "reload", "prometheus", "loadbalance", "loop"))
ONCE = frozenset(("cache", "errors", "hosts", "kubernetes", "loop", "prometheus", "ready"))
"""Directives that a server block can contain only once. A second one, perhaps in an imported file, is an error."""


def read_configuration(
    content: str,
    path: str,
    *,
    read_files: ReadFiles,
    read_nameservers: Callable[[str], Sequence[str]],
    environment: Mapping[str, str] | None = None,
) -> Configuration:
    """Reads the Corefile at `path`. Raises CorefileError, which names the file and the line.

    `read_files` returns the files of an `import`. `read_nameservers` returns the name servers in a file such as
    /etc/resolv.conf.
    """
    configuration = Configuration()
    known: dict[tuple[Name, int, tuple[str, ...]], ServerBlock] = {}
    blocks = parse_corefile(
        content, path, read_files, lambda name: name in DIRECTIVES or name in UNSUPPORTED, environment
    )
    for block in blocks:
        reader = _Reader(Server(_parse_keys(block)), configuration, read_nameservers)
        for directive in block.directives:
            if directive.line.name in UNSUPPORTED:
                raise directive.line.error(f"the plugin '{directive.line.name}' is not supported")
            reader.read(directive)
        reader.set(plugins=tuple(name for name in DIRECTIVES if name in reader.names))
        for zone, port in reader.server.listeners:
            key = (zone, port, reader.server.addresses)
            if key in known:
                raise Line(block.keys, block.position).error(
                    f"cannot serve dns://{format_name(zone)}:{port} - it is already defined"
                )
            known[key] = block
        configuration = replace(reader.configuration, servers=(*configuration.servers, reader.server))
    if not configuration.servers:
        raise CorefileError(Position(path, 1), "the file defines no server")
    return configuration


def _parse_keys(block: ServerBlock) -> tuple[tuple[Name, int], ...]:
    """Parses keys such as `example.org:5353`, `.` and `10.0.0.0/8`."""
    line, listeners = Line(block.keys, block.position), list[tuple[Name, int]]()
    for key in block.keys:
        scheme, separator, rest = key.partition("://")
        if separator and scheme != "dns":
            raise line.error(f"the protocol {scheme} is not supported for servers; dns is")
        host, colon, number = (rest if separator else key).rpartition(":")
        if not colon or not number.isdecimal():
            host, number = rest if separator else key, str(PORT)
        port = parse_integer(line, number, 1, 65535)
        try:
            listeners += [(zone, port) for zone in parse_zones(host or ".")]
        except ValueError as error:
            raise line.error(str(error)) from error
    return tuple(dict.fromkeys(listeners))


def _parse_address(line: Line, host: str, port: int) -> Address:
    """Parses the optional argument `HOST:PORT` or `:PORT`."""
    args = take_args(line, 0, 1)
    if not args:
        return Address(host, port)
    host, colon, number = args[0].rpartition(":")
    if not colon:
        raise line.error(f"address {args[0]}: missing port in address")
    return Address(host.strip("[]"), parse_integer(line, number, 0, 65535))


def _parse_kubernetes(directive: Directive, zones: tuple[Name, ...]) -> ZoneSettings:
    line = directive.line
    settings = ZoneSettings(parse_zone_list(line, line.args, zones))
    if all(zone[-1:] == ("arpa",) for zone in settings.zones):
        raise line.error("non-reverse zone name must be used")
    for option in directive.options:
        settings = _read_kubernetes_option(settings, option)
    if settings.namespaces and not settings.namespace_labels.is_empty:
        raise line.error("namespaces and namespace_labels cannot both be set")
    return settings


def _read_kubernetes_option(settings: ZoneSettings, option: Line) -> ZoneSettings:
    match option.name:
        case "pods":
            (mode,) = take_args(option, 1)
            if mode not in ("disabled", "insecure", "verified"):
                raise option.error(f"wrong value for pods: {mode}, must be one of: disabled, verified, insecure")
            return replace(settings, pods=mode)
        case "ttl":
            return replace(settings, ttl_s=parse_integer(option, take_args(option, 1)[0], 0, 3600))
        case "fallthrough":
            return replace(settings, falls_through=parse_zone_list(option, option.args))
        case "endpoint_pod_names":
            return replace(settings, has_pod_names=not take_args(option, 0))
        case "namespaces":
            return replace(settings, namespaces=settings.namespaces | set(take_args(option, 1, 1000)))
        case "labels" | "namespace_labels" as name:
            try:
                selector = parse_selector(" ".join(take_args(option, 1, 1000)))
            except BadRequest as error:
                raise option.error(str(error)) from error
            return (
                replace(settings, labels=selector) if name == "labels" else replace(settings, namespace_labels=selector)
            )
        case "noendpoints":
            return replace(settings, has_endpoints=bool(take_args(option, 0)))
        case "ignore":
            if take_args(option, 1) != ("empty_service",):
                raise option.error(f"unable to parse ignore value: '{option.args[0]}'")
            return replace(settings, hides_empty_services=True)
        # This server does not need these limits of CoreDNS's client.
        case "startup_timeout":
            parse_seconds(option, *take_args(option, 1))
            return settings
        case "apiserver_qps" | "apiserver_burst" | "apiserver_max_inflight":
            parse_integer(option, take_args(option, 1)[0])
            return settings
        case "endpoint" | "tls" | "kubeconfig" | "multicluster" | "zonal":
            raise option.error(f"the option '{option.name}' is not supported")
    raise unknown_option(option)
