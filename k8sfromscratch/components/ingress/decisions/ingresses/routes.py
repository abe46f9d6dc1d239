"""Determines the hosts, paths and backends that Ingresses define.

If two Ingresses define the same host and path, the older one keeps it. A canary Ingress adds an alternative backend to
the same host and path of another Ingress.

Routes contain only the names of backends. Endpoints are separate, because they change often and nginx gets them without
a reload. A path whose Service is missing has a backend without endpoints and answers 503: another path must not serve
its requests.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from k8sfromscratch.api.objects import Object, annotations_of, key_of, spec_of
from k8sfromscratch.components.ingress.decisions.ingresses.cluster import Backends, MissingPort, ObjectLookup, name_file
from k8sfromscratch.core.network.ingress.annotations import Invalid, Options, read_options

EXACT, PREFIX, REGEX = "Exact", "Prefix", "Regex"
HOST = re.compile(r"(\*\.)?[a-z0-9]([a-z0-9.-]*[a-z0-9])?")
REJECTED = "Rejected"
"""Reason of problems because of which an Ingress is not served."""
UNSUPPORTED = "unsupported"
"""Backend without endpoints, for references to other objects than Services."""
NAMES_SHOWN_MAX = 50
"""An event's message has no room for more host names."""
RANGE_USES_MAX = 50_000
"""nginx's configuration repeats the allowed networks of an Ingress for each of its hosts and paths."""
TEXT_USES_BYTES_MAX = 8 * 1024**2
"""The same applies to the texts in its annotations."""


@dataclass(frozen=True, slots=True)
class Route:
    """A path of a host. `canary` receives a part of the requests, as its Ingress's `canary_options` define.

    Names of backends are `NAMESPACE.SERVICE.PORT`.
    """

    path: str
    kind: str
    backend: str
    options: Options
    owner: str
    """`NAMESPACE/NAME` of the Ingress that defines the path."""
    users_file: str = ""
    canary: str = ""
    canary_options: Options | None = None


@dataclass(slots=True)
class Host:
    """A host name, or "" for all others. `certificate` is the name of its file, or "" without TLS."""

    name: str
    certificate: str = ""
    has_tls: bool = False
    """True if an Ingress lists the host for TLS, also if the certificate is missing."""
    routes: dict[tuple[str, str], Route] = field(default_factory=dict)
    fallback: Route | None = None
    """For paths without a route: the default backend of the host's Ingress."""


@dataclass(frozen=True, slots=True)
class Problem:
    """A problem of an Ingress, for a Warning event."""

    reason: str
    message: str


@dataclass(frozen=True, slots=True)
class Extension:
    """What nginx serves besides Ingresses."""

    http: tuple[str, ...] = ()
    """Directives of the level `http`."""
    stream: tuple[str, ...] = ()
    """Directives of the level `stream`, for connections that are not HTTP. nginx loads its module only for them."""
    lua: str = ""
    """Code that runs when nginx loads its configuration."""
    public_ports: Mapping[int, int] = field(default_factory=dict)
    """Port at which nginx listens -> the one that clients use, if they differ."""
    tables: Mapping[str, str] = field(default_factory=dict)
    """Name -> table for the Lua code. nginx gets new ones without a reload."""


@dataclass(slots=True)
class Routing:
    """Everything that nginx must serve."""

    hosts: dict[str, Host] = field(default_factory=dict)
    backends: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """Name of a backend -> its endpoints, as `ADDRESS:PORT`."""
    files: dict[str, bytes] = field(default_factory=dict)
    """File name -> certificates with their keys, or users with their passwords."""
    problems: dict[str, list[Problem]] = field(default_factory=dict)
    """`NAMESPACE/NAME` of the Ingress -> its problems."""
    extension: Extension = field(default_factory=Extension)


def build_routing(ingresses: Iterable[Object], cluster: ObjectLookup) -> Routing:
    """Returns the routing for these Ingresses."""
    routing = Routing(hosts={"": Host("")})
    ordered = sorted(
        ingresses,
        key=lambda i: (i["metadata"].get("creationTimestamp") or "", i["metadata"]["namespace"], i["metadata"]["name"]),
    )
    canaries, backends = [], Backends(cluster)
    for ingress in ordered:
        key = key_of(ingress)
        reader = _Reader(ingress, cluster, backends, routing, routing.problems.setdefault(key, []))
        try:
            reader.check_rules()
            options, ignored = read_options(annotations_of(ingress))
            if ignored:
                reader.report(
                    "UnsupportedAnnotation", f"these annotations have no effect: {', '.join(sorted(ignored))}"
                )
            reader.check_repetitions(options)
            if options.canary:  # its main Ingress can be younger
                canaries.append((reader, options))
            else:
                reader.add(options)
        except Invalid as error:
            reader.report(REJECTED, str(error))
    for reader, options in canaries:
        reader.add_canary(options)
    return routing


class _Reader:
    """Adds one Ingress to the routing."""

    def __init__(
        self, ingress: Object, cluster: ObjectLookup, backends: Backends, routing: Routing, problems: list[Problem]
    ) -> None:
        self._namespace, self._spec = ingress["metadata"]["namespace"], spec_of(ingress)
        self._owner = f"{self._namespace}/{ingress['metadata']['name']}"
        self._cluster, self._backends, self._routing, self._problems = cluster, backends, routing, problems

    def report(self, reason: str, message: str) -> None:
        self._problems.append(Problem(reason, message))

    def check_rules(self) -> None:
        """Raises Invalid if a host or a path would have another meaning in nginx's configuration. The apiserver rejects
        such rules too.
        """
        for rule in self._spec.get("rules") or ():
            if rule.get("host") and not HOST.fullmatch(rule["host"]):
                raise Invalid(f"the host {rule['host']!r} is not a DNS name")
            for item in (rule.get("http") or {}).get("paths") or ():
                if not (item.get("path") or "/").startswith("/"):
                    raise Invalid(f"the path {item['path']!r} does not begin with /")

    def check_repetitions(self, options: Options) -> None:
        """Raises Invalid if the options, repeated for each host and path, would make nginx's configuration too large."""
        places = sum(1 + len((rule.get("http") or {}).get("paths") or ()) for rule in self._spec.get("rules") or ())
        if not options.canary and places * len(options.whitelist_source_range) > RANGE_USES_MAX:
            raise Invalid(f"the number of allowed networks times that of hosts and paths is above {RANGE_USES_MAX}")
        texts = (options.rewrite_target, options.auth_realm, options.canary_by_header_value)
        if places * sum(map(len, (*texts, options.canary_by_header_pattern))) > TEXT_USES_BYTES_MAX:
            raise Invalid(f"the length of the annotations times the number of paths is above {TEXT_USES_BYTES_MAX}")

    def add(self, options: Options) -> None:
        """Raises Invalid before it changes the routing."""
        users_file = self._add_users(options)
        fallback = None
        if self._spec.get("defaultBackend"):
            backend = self._add_backend(self._spec["defaultBackend"])
            options_of_all = replace(options, rewrite_target="", use_regex=False)
            fallback = Route("/", PREFIX, backend, options_of_all, self._owner, users_file)
        hosts = [rule.get("host") or "" for rule in self._spec.get("rules") or ()]
        for name in hosts or [""]:
            host = self._routing.hosts.setdefault(name, Host(name))
            if fallback and host.fallback:
                owner = host.fallback.owner
                self.report(
                    "Conflict", f'the Ingress {owner} already has a default backend for the host "{name or "*"}"'
                )
            host.fallback = host.fallback or fallback
        for host, path, kind, backend in self._paths(options):
            if (path, kind) in host.routes:
                owner = host.routes[path, kind].owner
                self.report(
                    "Conflict", f'the Ingress {owner} already serves the path "{path}" of the host "{host.name or "*"}"'
                )
            else:
                host.routes[path, kind] = Route(path, kind, backend, options, self._owner, users_file)
        self._add_certificates()

    def add_canary(self, options: Options) -> None:
        for host, path, kind, backend in self._paths(options):
            kinds = [kind, REGEX] if kind == PREFIX else [kind]
            found = next((k for k in kinds if (path, k) in host.routes), None)
            if found is None:
                self.report(REJECTED, f'the canary has no other Ingress with the host "{host.name}" and path "{path}"')
            elif host.routes[path, found].canary:
                self.report("Conflict", f'the path "{path}" of the host "{host.name}" has another canary')
            else:
                host.routes[path, found] = replace(host.routes[path, found], canary=backend, canary_options=options)

    def _paths(self, options: Options) -> Iterable[tuple[Host, str, str, str]]:
        for rule in self._spec.get("rules") or ():
            host = self._routing.hosts.setdefault(rule.get("host") or "", Host(rule.get("host") or ""))
            for item in (rule.get("http") or {}).get("paths") or ():
                path, kind = item.get("path") or "/", item.get("pathType") or "ImplementationSpecific"
                if kind != EXACT:
                    kind = REGEX if options.has_regex else PREFIX
                if kind == PREFIX:
                    path = path.rstrip("/") or "/"
                yield host, path, kind, self._add_backend(item["backend"])

    def _add_backend(self, backend: Mapping[str, Any]) -> str:
        """Returns the name of the backend. Reports a problem if it is not a port of an existing Service."""
        if not backend.get("service"):
            self._routing.backends[UNSUPPORTED] = ()
            self.report("UnsupportedBackend", "backends of the type `resource` are not supported and answer 503")
            return UNSUPPORTED
        service_name, stated = backend["service"]["name"], backend["service"].get("port") or {}
        wanted: str | int = stated.get("name") or stated.get("number") or 0
        name = f"{self._namespace}.{service_name}.{wanted}"
        try:
            self._routing.backends[name] = self._backends.find(self._namespace, service_name, wanted)
        except MissingPort as error:
            self._routing.backends[name] = ()
            self.report("ServiceNotFound", f"{error}; its requests are answered with 503")
        return name

    def _add_certificates(self) -> None:
        """Sets the certificates of the hosts in the Ingress's own rules, so that it cannot change those of others."""
        hosts = [rule.get("host") or "" for rule in self._spec.get("rules") or ()] or [""]
        matching: dict[str, list[str]] = {}
        for name in hosts:
            for pattern in (name, f"*.{name.partition('.')[2]}"):
                matching.setdefault(pattern, []).append(name)
        # The first entry with a certificate decides. Later ones cannot change its hosts, and need not read them again.
        handled: set[tuple[str | None, bool]] = set()
        for entry in self._spec.get("tls") or ():
            file = self._add_certificate(entry.get("secretName") or "", entry.get("hosts") or hosts)
            for stated in entry.get("hosts") or (None,):
                if (stated, bool(file)) not in handled:
                    handled.add((stated, bool(file)))
                    for name in hosts if stated is None else matching.get(stated, ()):
                        host = self._routing.hosts[name]
                        host.has_tls, host.certificate = True, host.certificate or file

    def _add_certificate(self, secret_name: str, names: Sequence[str]) -> str:
        """Returns the name of the file, or "" for the default certificate."""
        if not secret_name:
            return ""
        data = (self._cluster.secret(self._namespace, secret_name) or {}).get("data") or {}
        if not data.get("tls.crt") or not data.get("tls.key"):
            missing = f'there is no Secret "{secret_name}" with a valid certificate and its key'
            self.report(
                "CertificateNotFound", f"{missing}; {', '.join(names[:NAMES_SHOWN_MAX])} has the default certificate"
            )
            return ""
        file = name_file(self._namespace, secret_name, "pem")
        self._routing.files[file] = data["tls.crt"].rstrip() + b"\n" + data["tls.key"]
        return file

    def _add_users(self, options: Options) -> str:
        """Returns the name of the file with users and passwords, or "". Raises Invalid."""
        if not options.auth_secret:
            return ""
        namespace, _, name = options.auth_secret.rpartition("/")
        if namespace not in ("", self._namespace):
            raise Invalid(f'the Secret "{options.auth_secret}" with the users is in another namespace')
        data = (self._cluster.secret(self._namespace, name) or {}).get("data") or {}
        if options.auth_secret_type == "auth-map":
            text = b"".join(user.encode() + b":" + password.strip() + b"\n" for user, password in sorted(data.items()))
        else:
            text = data.get("auth") or b""
        if not text:
            raise Invalid(f'the Secret "{name}" with the users does not exist or is empty')
        file = name_file(self._namespace, name, options.auth_secret_type)
        self._routing.files[file] = text
        return file
