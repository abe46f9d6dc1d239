"""Writes nginx's configuration for a routing.

    each host            server on both ports. SNI selects its certificate; without one, it has the default certificate.
    other names          the default backend, or 404

nginx selects the location by the path: an exact one first, then the longest prefix. If a host has regular expressions,
all its paths become expressions, the longest first, because nginx prefers any expression to a prefix.

The text does not contain endpoints. `endpoints.lua` selects one for each request, by the name of the backend.

File names are relative to nginx's prefix, so that a draft can be checked in another directory.
"""

import json
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from k8sfromscratch.components.ingress.decisions.ingresses.routes import EXACT, PREFIX, REGEX, Host, Route, Routing
from k8sfromscratch.core.network.ingress.annotations import Options

SOCKET = "endpoints.sock"
"""Unix socket that receives new endpoints."""
CERTIFICATE = "default.pem"
"""Certificate and key for hosts without their own."""
UNAVAILABLE = "@unavailable"
"""Location for requests without an endpoint."""
EMPTY = '""'
CONNECTIONS_MAX = 4096
"""For each worker. A request needs two, and nginx reserves 400 bytes for each in advance."""
ACCESS_LOG = "access.log"
MODULES = ("ndk_http_module", "ngx_http_lua_module")
STREAM_MODULE = "ngx_stream_module"
PROTOCOLS = {"HTTP": "http", "HTTPS": "https", "GRPC": "grpc", "GRPCS": "grpcs"}
"""Value of the annotation `backend-protocol` -> scheme. Each has its own pool of idle connections."""

FORWARDED = {
    "Host": "$http_host",
    "X-Request-ID": "$request_id",
    "X-Real-IP": "$remote_addr",
    "X-Forwarded-For": "$remote_addr",
    "X-Forwarded-Host": "$http_host",
    "X-Forwarded-Port": "$public_port",
    "X-Forwarded-Proto": "$scheme",
    "X-Forwarded-Scheme": "$scheme",
    "X-Scheme": "$scheme",
    "Proxy": "",
}
"""Headers of requests to the application. The values that clients send are replaced, since they could be false."""


@dataclass(frozen=True, slots=True)
class NginxSettings:
    """Settings of the process. `user` runs the workers if nginx is started by root."""

    http_port: int = 80
    https_port: int = 443
    workers: str = "auto"
    user: str = ""
    has_ipv6: bool = False
    """Whether nginx also listens on IPv6 addresses. It does not start with them if the kernel has no IPv6."""


def build_config(routing: Routing, settings: NginxSettings) -> str:
    """Returns the text of nginx.conf."""
    levels = {"http": _build_http(routing, settings)}
    modules: tuple[str, ...] = MODULES
    if routing.extension.stream:
        levels["stream"], modules = iter(routing.extension.stream), (*MODULES, STREAM_MODULE)
    lines = [f"load_module /usr/lib/nginx/modules/{name}.so;" for name in modules]
    lines += _build_head(settings)
    for level, directives in levels.items():
        found = _listen_with_ipv6(directives) if settings.has_ipv6 else directives
        lines += [f"{level} {{", *_indent(found), "}"]
    return "\n".join([*lines, ""])


def _listen_with_ipv6(lines: Iterable[str]) -> Iterator[str]:
    """Adds the IPv6 addresses to each port. A socket for both families would report IPv4 clients as IPv6 ones."""
    for line in lines:
        yield line
        if re.match(r" *listen \d", line):
            yield line.replace("listen ", "listen [::]:")


def _build_head(settings: NginxSettings) -> Iterator[str]:
    if settings.user:
        yield f"user {settings.user};"
    yield from (
        f"worker_processes {settings.workers};",
        "worker_shutdown_timeout 240s;",
        "daemon off;",
        "pid nginx.pid;",
        "error_log stderr warn;",
        f"events {{ worker_connections {CONNECTIONS_MAX}; multi_accept on; }}",
    )


def _build_http(routing: Routing, settings: NginxSettings) -> Iterator[str]:
    for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"):
        yield f"{kind}_temp_path {kind};"
    yield from (
        f"access_log {ACCESS_LOG} combined buffer=32k flush=1s;",
        "server_tokens off;",
        "server_names_hash_bucket_size 512;",
        "server_names_hash_max_size 4096;",
        "map_hash_bucket_size 256;",
        "variables_hash_max_size 4096;",
        "client_header_buffer_size 1k;",
        "large_client_header_buffers 4 8k;",
        "keepalive_timeout 75s;",
        "keepalive_requests 1000;",
        "ssl_protocols TLSv1.2 TLSv1.3;",
        "ssl_session_cache shared:tls:10m;",
        "ssl_session_timeout 10m;",
        "proxy_http_version 1.1;",
        "proxy_redirect off;",
        "map $http_upgrade $connection_upgrade { default upgrade; '' ''; }",
        "proxy_set_header Upgrade $http_upgrade;",
        "proxy_set_header Connection $connection_upgrade;",
    )
    ports = "".join(f" {number} {public};" for number, public in routing.extension.public_ports.items())
    yield f"map $server_port $public_port {{ default $server_port;{ports} }}"
    for header, value in FORWARDED.items():
        yield f'proxy_set_header {header} "{value}";'
        yield f'grpc_set_header {header} "{value}";'
    yield from _build_balancer(routing.extension.lua)
    yield from routing.extension.http
    variables: dict[int, str] = {}
    routes = [route for host in routing.hosts.values() for route in (*host.routes.values(), host.fallback) if route]
    for number, route in enumerate(routes):
        if route.canary and route.canary_options:
            variables[id(route)] = f"$canary_{number}"
            yield from _select_canary(f"canary_{number}", route.canary, route.canary_options)
    everywhere = routing.hosts[""].fallback
    for host in sorted(routing.hosts.values(), key=lambda host: host.name):
        yield from _build_server(host, host.fallback or everywhere, variables, settings)


def _build_balancer(more_lua: str) -> Iterator[str]:
    """Loads `endpoints.lua`, and lets it select the endpoints of all backends."""
    yield from (
        'lua_package_path "$prefix/?.lua;;";',
        "lua_shared_dict endpoints 16m;",
        f'init_by_lua_block {{ endpoints = require "endpoints"; {more_lua} }}',
        "init_worker_by_lua_block { math.randomseed(ngx.now() * 1000 + ngx.worker.pid()) }",
    )
    for scheme in PROTOCOLS.values():
        connect = "balancer_by_lua_block { endpoints.connect() }"
        yield f"upstream {scheme}_endpoints {{ server 0.0.0.1; {connect} keepalive 320; }}"
    yield from (
        "server {",
        f"    listen unix:{SOCKET};",
        "    access_log off;",
        "    client_max_body_size 16m;",
        "    client_body_buffer_size 16m;",
        "    location = /endpoints { content_by_lua_block { endpoints.replace() } }",
        "}",
    )


def _select_canary(variable: str, canary: str, options: Options) -> Iterator[str]:
    """Defines the variable: the name of the canary's backend, or "". A header precedes a cookie, and that the weight."""
    percent = f"{100 * options.canary_weight / options.canary_weight_total:.2f}"
    if percent == "100.00":
        weighted = f"* {canary};"
    else:
        weighted = (f"{percent}% {canary}; " if percent != "0.00" else "") + '* "";'
    yield f'split_clients "$request_id" ${variable}_weight {{ {weighted} }}'
    default = f"${variable}_weight"
    switch = f'always {canary}; never "";'
    if options.canary_by_cookie:
        yield f"map $cookie_{options.canary_by_cookie} ${variable}_cookie {{ default {default}; {switch} }}"
        default = f"${variable}_cookie"
    if options.canary_by_header:
        header = options.canary_by_header.lower().replace("-", "_")
        if options.canary_by_header_value:
            # A plain value could be a keyword of `map`, such as `include`.
            switch = f"{_quote(f'~^{re.escape(options.canary_by_header_value)}$')} {canary};"
        elif options.canary_by_header_pattern:
            switch = f"{_quote('~' + options.canary_by_header_pattern)} {canary};"
        yield f"map $http_{header} ${variable}_header {{ default {default}; {switch} }}"
        default = f"${variable}_header"
    yield f'map "" ${variable} {{ default {default}; }}'


def _build_server(
    host: Host, fallback: Route | None, variables: dict[int, str], settings: NginxSettings
) -> Iterator[str]:
    default = "" if host.name else " default_server"
    certificate = host.certificate or CERTIFICATE
    yield from (
        "server {",
        f"    listen {settings.http_port}{default};",
        f"    listen {settings.https_port} ssl http2{default};",
        f"    ssl_certificate {certificate};",
        f"    ssl_certificate_key {certificate};",
        f"    server_name {_server_name(host.name)};",
    )
    routes = [*host.routes.values()]
    if fallback is not None and ("/", PREFIX) not in host.routes:
        routes.append(fallback)
    for location, route in _find_locations(routes):
        yield f"    location {location} {{"
        yield from _indent(_indent(_build_location(host, route, variables.get(id(route), ""))))
        yield "    }"
    if not any(route.path == "/" and route.kind == PREFIX for route in routes):
        yield "    location / { return 404; }"
    yield f"    location {UNAVAILABLE} {{ return 503; }}"
    yield "}"


def _server_name(name: str) -> str:
    """A wildcard stands for exactly one label."""
    if name.startswith("*."):
        return f'"~^[^.]+{re.escape(name[1:])}$"'
    return name or "_"


def _find_locations(routes: Sequence[Route]) -> Iterator[tuple[str, Route]]:
    """Yields nginx's location for each route. A prefix `/a` matches `/a` and `/a/b`, but not `/ab`."""
    exact = {route.path for route in routes if route.kind == EXACT}
    has_regex = any(route.kind == REGEX for route in routes)
    for route in sorted(routes, key=lambda route: (-len(route.path), route.path, route.kind)):
        if route.kind == EXACT:
            yield f"= {_quote(route.path)}", route
        elif route.kind == REGEX:
            yield f"~* {_quote('^' + route.path)}", route
        elif route.path == "/":
            yield "/", route
        elif has_regex:
            yield f"~ {_quote('^' + re.escape(route.path) + '(/|$)')}", route
        else:
            if route.path not in exact:
                yield f"= {_quote(route.path)}", route
            yield _quote(f"{route.path}/"), route


def _build_location(host: Host, route: Route, canary: str) -> Iterator[str]:
    """`canary` is the variable with the canary's backend, or ""."""
    options = route.options
    if options.force_ssl_redirect or (options.ssl_redirect and host.has_tls):
        yield "if ($scheme = http) { return 308 https://$host$request_uri; }"
    if options.whitelist_source_range:
        yield from (f"allow {network};" for network in options.whitelist_source_range)
        yield "deny all;"
    if route.users_file:
        yield f'auth_basic "{options.auth_realm}";'
        yield f"auth_basic_user_file {route.users_file};"
    yield f"client_max_body_size {options.proxy_body_size};"
    yield f'set $backend "{route.backend}";'
    yield f"set $canary {canary or EMPTY};"
    yield f"error_page 500 = {UNAVAILABLE};"
    if options.rewrite_target:
        path = route.path if route.kind == REGEX else re.escape(route.path)
        yield f'rewrite {_quote("(?i)" + path)} "{options.rewrite_target}" break;'
    scheme = PROTOCOLS[options.backend_protocol]
    directive = "grpc" if scheme.startswith("grpc") else "proxy"
    for name in ("connect", "read", "send"):
        yield f"{directive}_{name}_timeout {getattr(options, f'proxy_{name}_timeout')}s;"
    if directive == "proxy":
        size = options.proxy_buffer_size
        yield f"proxy_buffering {options.proxy_buffering};"
        yield f"proxy_request_buffering {options.proxy_request_buffering};"
        # nginx rejects a single buffer that is larger than the others.
        yield f"proxy_buffer_size {size}; proxy_buffers 4 {size}; proxy_busy_buffers_size {size};"
    yield f"{directive}_pass {scheme}://{scheme}_endpoints;"


def _quote(text: str) -> str:
    """Returns a string of nginx's configuration. Without escapes for `$`, because locations have no variables."""
    return json.dumps(text, ensure_ascii=False)


def _indent(lines: Iterable[str]) -> Iterator[str]:
    return (f"    {line}" for line in lines)
