"""Routes TLS connections by the host name that the client requests (SNI). Writes the level `stream` of nginx's
configuration for them.

                    ┌──► listener with the mode Passthrough ──────────────────────────► route ──► backend
    connection ──► port
                    └──► listener with the mode Terminate ──► Unix socket, decrypts ──► route ──► backend

nginx has no Lua for connections, so that each change of a route needs a reload. A change of pods needs none: nginx connects
to the cluster IP of a Service. Only for headless Services, the configuration contains the endpoints.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from k8sfromscratch.components.ingress.decisions.gateways.filters import Table
from k8sfromscratch.components.ingress.decisions.gateways.listeners import Listener
from k8sfromscratch.components.ingress.decisions.gateways.rules import Compiled

REJECTED = "rejected"
"""Name of the backend that closes connections. Other names contain dots."""
IDLE_S = 3600
"""Time after which nginx closes a connection without data."""
CONNECT_S = 5
HASH_BUCKET = 512
"""Bytes for the longest host name of a map."""
PERCENT_MIN = 0.01
"""Smallest share that nginx accepts."""


@dataclass(slots=True)
class StreamTable:
    """All routes for the connections of one port."""

    port: int
    hosts: dict[str, dict[str, Table]] = field(default_factory=dict)
    """Hostname of a listener -> hostname of a route -> its weighted backends."""
    servers: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """Name of a backend -> its addresses, as `ADDRESS:PORT`."""

    def add(self, listener: Listener, hostnames: Iterable[str], compiled: Compiled) -> None:
        """A TLSRoute has one rule. The oldest route keeps a hostname."""
        self.servers |= compiled.backends
        for hostname in hostnames:
            self.hosts[listener.hostname].setdefault(hostname, compiled.rules[0].action)


def build_streams(ports: Iterable[tuple[int, StreamTable, Sequence[Listener]]]) -> Iterator[str]:
    """Yields the directives of the level `stream`. Each port has the number at which nginx listens, its routes and its
    listeners. Yields nothing without ports.
    """
    ports = list(ports)
    if not ports:
        return
    yield from (
        f"proxy_connect_timeout {CONNECT_S}s;",
        f"proxy_timeout {IDLE_S}s;",
        "proxy_socket_keepalive on;",
        f"map_hash_bucket_size {HASH_BUCKET};",
        "map_hash_max_size 4096;",
        "variables_hash_max_size 4096;",
        "ssl_protocols TLSv1.2 TLSv1.3;",
        "ssl_session_cache shared:streams:10m;",
        f"upstream {REJECTED} {{ server 0.0.0.1:1 down; }}",
    )
    servers = {name: found for _, table, _ in ports for name, found in table.servers.items() if found}
    for name, addresses in sorted(servers.items()):
        yield f"upstream {name} {{ {' '.join(f'server {address};' for address in addresses)} }}"
    for number, table, listeners in ports:
        yield from _build_port(number, table, listeners, servers.keys())


def _build_port(number: int, table: StreamTable, listeners: Sequence[Listener], known: Iterable[str]) -> Iterator[str]:
    """`known` are the names of backends with an address."""
    targets = {}
    for index, listener in enumerate(listeners):
        name = f"tls_{number}_{index}"
        routes, variables = {}, dict[tuple[tuple[str, str], ...], str]()
        for hostname, action in table.hosts[listener.hostname].items():
            shares = list_shares(action, known)
            if len(shares) > 1 and shares not in variables:
                variables[shares] = f"${name}_{len(variables)}"
                text = " ".join(f"{share} {backend};" for share, backend in shares)
                yield f'split_clients "$connection $remote_port" {variables[shares]} {{ {text} }}'
            routes[hostname] = variables.get(shares, shares[0][1])
        if listener.is_passthrough:
            yield from _build_map("$ssl_preread_server_name", name, routes)
            targets[listener.hostname] = f"${name}"
        else:
            yield from _build_map("$ssl_server_name", name, routes)
            yield from _build_decryption(name, listener.certificates)
            targets[listener.hostname] = name
    yield from _build_map("$ssl_preread_server_name", f"tls_{number}", targets)
    yield from ("server {", f"    listen {number} so_keepalive=on;", "    ssl_preread on;")
    yield from (f"    proxy_pass $tls_{number};", "}")


def _build_decryption(name: str, certificates: Iterable[str]) -> Iterator[str]:
    """Defines the backend `name`: a socket at which nginx decrypts connections. The variable `name` has their target."""
    yield f"upstream {name} {{ server unix:{name}.sock; }}"
    yield from ("server {", f"    listen unix:{name}.sock ssl;")
    yield from (f"    ssl_certificate {file}; ssl_certificate_key {file};" for file in certificates)
    yield from (f"    proxy_pass ${name};", "}")


def _build_map(source: str, variable: str, values: Mapping[str, str]) -> Iterator[str]:
    """Defines a variable by the most specific hostname that includes the one in `source`."""
    yield f"map {source} ${variable} {{"
    yield from ("    hostnames;", f"    default {values.get('', REJECTED)};")
    # Without the backslash, hostnames such as `include` would be keywords.
    yield from (f"    \\\\{hostname} {value};" for hostname, value in values.items() if hostname)
    yield "}"


def list_shares(action: Table, known: Iterable[str]) -> tuple[tuple[str, str], ...]:
    """Returns the parts of the connections for `split_clients`, with their backends. The last part is `*`, the rest.

    Backends without an address keep their share, which is rejected.
    """
    found = [(item["name"], item["weight"]) for item in action["backends"] if item["weight"]] or [(REJECTED, 1)]
    *others, last = [(name if name in known else REJECTED, weight) for name, weight in found]
    percents = [(name, 100 * weight / action["weight"]) for name, weight in others]
    shares = [(f"{int(percent * 100) / 100:.2f}%", name) for name, percent in percents if percent >= PERCENT_MIN]
    return (*shares, ("*", last[0]))
