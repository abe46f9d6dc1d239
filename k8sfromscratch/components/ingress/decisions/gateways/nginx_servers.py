"""Writes the part of nginx's configuration that serves Gateways. `streams.py` writes its ports for other protocols.

A port for HTTP has its certificates, and no rules. `gateway.lua` selects the rule for each request, so that a change of
routes needs no reload. nginx's locations also cannot select among equal paths by headers and query parameters.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from k8sfromscratch.api.objects import Object
from k8sfromscratch.components.ingress.decisions.gateways.filters import MIRRORS_MAX
from k8sfromscratch.components.ingress.decisions.gateways.listeners import HTTPS, Listener
from k8sfromscratch.components.ingress.decisions.gateways.lua_table import encode_lua
from k8sfromscratch.components.ingress.decisions.gateways.routing import GatewayState
from k8sfromscratch.components.ingress.decisions.gateways.services import read_ports
from k8sfromscratch.components.ingress.decisions.gateways.streams import StreamTable, build_streams
from k8sfromscratch.components.ingress.decisions.ingresses.nginx_config import FORWARDED
from k8sfromscratch.components.ingress.decisions.ingresses.routes import Extension

SCHEMES = {"http": "proxy", "grpc": "grpc"}
"""Scheme of backends -> prefix of nginx's directives."""

PASSED = {"Host": "$upstream_host", "Upgrade": "$http_upgrade", "Connection": "$connection_upgrade"}
"""Headers that nginx sets in each request. The others about the client are FORWARDED, unless a filter changes headers."""


@dataclass(frozen=True, slots=True)
class NginxPort:
    """A port of a Gateway. `number` is the one at which nginx listens, and `public_port` that of clients."""

    number: int
    public_port: int
    is_tls: bool = False
    has_only_grpc: bool = False
    """Clients of gRPC use HTTP/2 also without TLS. This version of nginx then accepts no HTTP/1.1 at the port."""
    certificates: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """Hostname -> files. "" stands for all others. Connections to names without a certificate are rejected."""


def build_extension(
    gateways: Iterable[GatewayState], find_service: Callable[[Object], Object | None]
) -> tuple[Extension, dict[str, bytes]]:
    """Returns the Gateways' part of the configuration, and its files with certificates.

    A Gateway without a Service is left out, because the Service determines the ports of nginx.
    """
    ports, streams, tables, files = [], [], {}, dict[str, bytes]()
    for state in gateways:
        numbers = read_ports(find_service(state.gateway))
        for port, table in state.ports.items():
            if port in numbers:
                listeners = [listener for listener in state.listeners if listener.port == port and listener.is_served]
                if isinstance(table, StreamTable):
                    streams.append((numbers[port], table, listeners))
                else:
                    ports.append(_describe_port(numbers[port], port, listeners))
                    tables[f"gateway.{numbers[port]}"] = encode_lua(table.build())
                for listener in listeners:
                    files |= listener.certificates
    stream = tuple(build_streams(streams))
    if not ports:
        return Extension(stream=stream), files
    variables = {name: value.removeprefix("$") for name, value in FORWARDED.items() if name != "Host"}
    lua = f'gateway = require "gateway"; gateway.forwarded = {encode_lua(variables)}'
    public_ports = {port.number: port.public_port for port in ports}
    return Extension(tuple(_build_http(ports)), stream, lua, public_ports, tables), files


def _describe_port(number: int, port: int, listeners: Sequence[Listener]) -> NginxPort:
    kinds = {key.partition("/")[0] for listener in listeners for key in listener.routes}
    is_tls = listeners[0].protocol == HTTPS
    certificates = {listener.hostname: tuple(listener.certificates) for listener in listeners} if is_tls else {}
    return NginxPort(number, port, is_tls, kinds == {"GRPCRoute"}, certificates)


def _build_http(ports: Iterable[NginxPort]) -> Iterator[str]:
    """Yields the directives of the level `http`, with a server for each port and certificate."""
    for scheme in SCHEMES:
        connect = "balancer_by_lua_block { gateway.connect() }"
        yield f"upstream gateway_{scheme} {{ server 0.0.0.1; {connect} keepalive 320; }}"
    for port in ports:
        names = {"": (), **port.certificates} if port.is_tls else {"": ()}
        for hostname, files in names.items():
            yield from _build_server(port, hostname, files)


def _build_server(port: NginxPort, hostname: str, files: Sequence[str]) -> Iterator[str]:
    options = (" ssl http2" if port.is_tls else " http2" if port.has_only_grpc else "") + (
        "" if hostname else " default_server"
    )
    yield from ("server {", f"    listen {port.number}{options};", f"    server_name {hostname or '_'};")
    if port.is_tls and not files:
        yield "    ssl_reject_handshake on;"
    for file in files:
        yield f"    ssl_certificate {file}; ssl_certificate_key {file};"
    yield from (f"    {line}" for line in _build_locations())
    yield "}"


def _build_locations() -> Iterator[str]:
    yield from (
        "client_max_body_size 0;",
        "proxy_buffering off;",
        "proxy_request_buffering off;",
        "proxy_buffer_size 16k; proxy_buffers 4 16k; proxy_busy_buffers_size 16k;",
        *(f"proxy_set_header {name} {value};" for name, value in PASSED.items()),
        "grpc_set_header Host $upstream_host;",
        "proxy_next_upstream error;",
        "grpc_next_upstream error;",
        "location / {",
        "    set $upstream_host $http_host;",
        '    set $mirrors "";',
        "    set_by_lua_block $is_special { return gateway.route_plain() }",
        "    error_page 418 = @special;",
        "    if ($is_special) { return 418; }",
        *(f'    proxy_set_header {name} "{value}";' for name, value in {**FORWARDED, **PASSED}.items()),
        "    proxy_pass http://gateway_http;",
        "}",
        "location @special { set $original_path $uri; rewrite_by_lua_block { gateway.route() } }",
    )
    resume = "rewrite_by_lua_block { gateway.continue() } header_filter_by_lua_block { gateway.modify_response() }"
    copies = " ".join(f"mirror /.mirror/{number};" for number in range(1, MIRRORS_MAX + 1))
    for scheme, directive in SCHEMES.items():
        target = f"{directive}_pass {scheme}://gateway_{scheme};"
        yield f"location @{scheme} {{ {resume} {target} }}"
        yield f"location @{scheme}_mirrored {{ {resume} {copies} {target} }}"
    for number in range(1, MIRRORS_MAX + 1):
        select = f"rewrite_by_lua_block {{ gateway.mirror({number}) }}"
        yield f"location = /.mirror/{number} {{ internal; {select} proxy_pass http://gateway_http$request_uri; }}"
