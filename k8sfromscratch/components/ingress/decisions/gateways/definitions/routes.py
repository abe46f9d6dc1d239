"""Schemas of routes."""

from collections.abc import Mapping, Sequence

from k8sfromscratch.components.ingress.decisions.gateways.definitions.schemas import (
    CONTROLLER,
    DOMAIN,
    Schema,
    choice,
    conditions,
    hostname,
    items,
    namespace,
    number,
    parent_ref,
    port,
    reference,
    section_name,
    table,
    text,
    with_rules,
)

HEADER_NAME = r"^[A-Za-z0-9!#$%&'*+\-.^_\x60|~]+$"
PATH = r"^(?:[-A-Za-z0-9/._~!$&'()*+,;=:@]|[%][0-9a-fA-F]{2})+$"
METHODS = ("GET", "HEAD", "POST", "PUT", "DELETE", "CONNECT", "OPTIONS", "TRACE", "PATCH")
MATCHES_MAX = 128
PORT_OF_SERVICE = {
    "a reference to a Service needs a port": "self.group != '' || self.kind != 'Service' || has(self.port)"
}


def parent_refs() -> Schema:
    same = (
        "p.group == q.group && p.kind == q.kind && p.name == q.name && "
        "(has(p.__namespace__) ? p.__namespace__ : '') == (has(q.__namespace__) ? q.__namespace__ : '')"
    )
    section = "(has({0}.sectionName) ? {0}.sectionName : '')"
    first, second = section.format("p"), section.format("q")
    rules = {
        "references to the same parent must all have a sectionName, or none": (
            f"self.all(p, self.all(q, !({same}) || ({first} == '') == ({second} == '')))"
        ),
        "references to the same parent must have different sectionNames": (
            f"self.all(p, self.exists_one(q, {same} && {first} == {second}))"
        ),
    }
    return with_rules(items(parent_ref(), 32), rules)


def route_status() -> Schema:
    parent = table(
        "conditions controllerName parentRef",
        conditions=conditions(least=1),
        controllerName=text(253, CONTROLLER, 1),
        parentRef=parent_ref(),
    )
    return table("parents", parents=items(parent, 32))


def backend_refs(least: int | None = None, **more: Schema) -> Schema:
    """`more` are further fields of a reference."""
    fields = {"namespace": namespace(), "port": port(), "weight": number(0, 1000000, default=1), **more}
    return items(table("name", PORT_OF_SERVICE, **reference("", "Service", **fields)), 16, least)


def stream_rules() -> Schema:
    """Returns the only rule of a route for connections."""
    return items(table("backendRefs", backendRefs=backend_refs(1), name=section_name()), 1, 1)


def tls_hostnames() -> Schema:
    return with_rules(items(hostname(), 1024, 1), {"a hostname must not be an IP address": "self.all(h, !isIP(h))"})


def filters(kinds: Mapping[str, Schema], unique: Sequence[str], rules: Mapping[str, str] | None = None) -> Schema:
    """`kinds` are the types of filters with their settings. Those in `unique` may occur only once."""
    fields = {kind: FIELDS.get(kind) or kind[0].lower() + kind[1:] for kind in kinds}
    matching = {
        f"{field} belongs to {kind}": f"has(self.{field}) == (self.type == '{kind}')" for kind, field in fields.items()
    }
    properties = {fields[kind]: schema for kind, schema in kinds.items()}
    once = {f"{kind} may occur only once": f"self.filter(f, f.type == '{kind}').size() <= 1" for kind in unique}
    entry = table("type", matching, type=choice(*kinds), **properties)
    return with_rules(items(entry, 16), {**once, **(rules or {})})


FIELDS = {"URLRewrite": "urlRewrite", "CORS": "cors"}


def common_filters() -> dict[str, Schema]:
    """Filters that HTTPRoutes and GRPCRoutes have."""
    header = table("name value", name=text(256, HEADER_NAME, 1), value=text(4096, shortest=1))
    changes = table(
        add=items(header, 16, key="name"), remove=items(text(), 16, kind="set"), set=items(header, 16, key="name")
    )
    fraction = table(
        "numerator",
        {"numerator must not be higher than denominator": "self.numerator <= self.denominator"},
        denominator=number(1, default=100),
        numerator=number(0),
    )
    mirror = table(
        "backendRef",
        {"percent and fraction exclude each other": "!(has(self.percent) && has(self.fraction))"},
        backendRef=table("name", PORT_OF_SERVICE, **reference("", "Service", namespace=namespace(), port=port())),
        fraction=fraction,
        percent=number(0, 100),
    )
    return {
        "RequestHeaderModifier": changes,
        "ResponseHeaderModifier": changes,
        "RequestMirror": mirror,
        "ExtensionRef": table("group kind name", **reference()),
    }


def http_filters() -> Schema:
    path = table(
        "type",
        {
            f"{field} belongs to {kind}": f"has(self.{field}) == (self.type == '{kind}')"
            for kind, field in (("ReplaceFullPath", "replaceFullPath"), ("ReplacePrefixMatch", "replacePrefixMatch"))
        },
        replaceFullPath=text(1024),
        replacePrefixMatch=text(1024),
        type=choice("ReplaceFullPath", "ReplacePrefixMatch"),
    )
    exact_hostname = text(253, f"^{DOMAIN}$", 1)
    redirect = table(
        hostname=exact_hostname,
        path=path,
        port=port(),
        scheme=choice("http", "https"),
        statusCode={"type": "integer", "enum": [301, 302, 303, 307, 308], "default": 302},
    )
    alone = {"`*` must be the only entry": "!('*' in self && self.size() > 1)"}
    header_names = items(text(256, HEADER_NAME, 1), 64, kind="set")
    origin = r"(^\*$)|(^(http(s)?):\/\/(((\*\.)?([a-zA-Z0-9\-]+\.)*[a-zA-Z0-9-]+|\*)(:([0-9]{1,5}))?)$)"
    cors = table(
        allowCredentials={"type": "boolean"},
        allowHeaders=with_rules(header_names, alone),
        allowMethods=with_rules(items(choice(*METHODS, "*"), 9, kind="set"), alone),
        allowOrigins=with_rules(items(text(253, origin, 1), 64, kind="set"), alone),
        exposeHeaders=header_names,
        maxAge=number(1, default=5),
    )
    rewrite = table(hostname=exact_hostname, path=path)
    return filters(
        {**common_filters(), "RequestRedirect": redirect, "URLRewrite": rewrite, "CORS": cors},
        ("RequestHeaderModifier", "ResponseHeaderModifier", "RequestRedirect", "URLRewrite", "CORS"),
        {
            "a redirect and a rewrite exclude each other": (
                "!(self.exists(f, f.type == 'RequestRedirect') && self.exists(f, f.type == 'URLRewrite'))"
            )
        },
    )


def match_values(longest: int) -> Schema:
    """Returns conditions for headers or query parameters."""
    kind = choice("Exact", "RegularExpression", default="Exact")
    entry = table("name value", name=text(256, HEADER_NAME, 1), type=kind, value=text(longest, shortest=1))
    return items(entry, 16, key="name")


def limit_matches(rules: Schema) -> Schema:
    count = "self.map(r, has(r.matches) ? r.matches.size() : 0).sum()"
    return with_rules(rules, {f"a route can have at most {MATCHES_MAX} matches": f"{count} <= {MATCHES_MAX}"})


def http_rules() -> Schema:
    everything = {"path": {"type": "PathPrefix", "value": "/"}}
    is_plain = "self.type == 'RegularExpression' ||"
    parts = ("//", "/./", "/../", "%2f", "%2F", "#")
    ends = ("/..", "/.")
    path = table(
        "",
        {
            "the path must begin with /": f"{is_plain} self.value.startsWith('/')",
            **{f"the path must not contain {part}": f"{is_plain} !self.value.contains('{part}')" for part in parts},
            **{f"the path must not end with {end}": f"{is_plain} !self.value.endsWith('{end}')" for end in ends},
            "the path contains invalid characters": f'{is_plain} self.value.matches(r"""{PATH}""")',
        },
        type=choice("Exact", "PathPrefix", "RegularExpression", default="PathPrefix"),
        value=text(1024, default="/"),
    )
    match = table(
        headers=match_values(4096),
        method=choice(*METHODS),
        path={**path, "default": everything["path"]},
        queryParams=match_values(1024),
    )
    found = http_filters()
    prefix = "f.{0}.path.type == 'ReplacePrefixMatch'"
    replaced = " || ".join(
        f"(has(f.{field}) && has(f.{field}.path) && {prefix.format(field)})"
        for field in ("requestRedirect", "urlRewrite")
    )
    only_prefix = "(self.matches.size() == 1 && self.matches[0].path.type == 'PathPrefix')"
    rule = table(
        "",
        {
            "a redirect and backendRefs exclude each other": (
                "!has(self.backendRefs) || self.backendRefs.size() == 0 || !has(self.filters)"
                " || self.filters.all(f, !has(f.requestRedirect))"
            ),
            "replacePrefixMatch needs exactly one match, of the type PathPrefix": (
                f"!has(self.filters) || !self.filters.exists(f, {replaced}) || {only_prefix}"
            ),
            "replacePrefixMatch of a backend needs exactly one match, of the type PathPrefix": (
                f"!has(self.backendRefs) || !self.backendRefs.exists(b, has(b.filters) && b.filters.exists(f, {replaced}))"
                f" || {only_prefix}"
            ),
        },
        backendRefs=backend_refs(filters=found),
        filters=found,
        matches=items(match, 64, default=[everything]),
        name=section_name(),
        timeouts=timeouts(),
    )
    return limit_matches(items(rule, 16, 1, default=[{"matches": [everything]}]))


def timeouts() -> Schema:
    duration = text(None, "^([0-9]{1,5}(h|m|s|ms)){1,4}$")
    rule = (
        "!has(self.request) || !has(self.backendRequest) || duration(self.request) == duration('0s')"
        " || duration(self.backendRequest) <= duration(self.request)"
    )
    return table(
        "", {"backendRequest must not be longer than request": rule}, backendRequest=duration, request=duration
    )


def grpc_rules() -> Schema:
    is_plain = "self.type == 'RegularExpression' ||"
    service, method = r"^(?i)\.?[a-z_][a-z_0-9]*(\.[a-z_][a-z_0-9]*)*$", "^[A-Za-z_][A-Za-z_0-9]*$"
    called = table(
        "",
        {
            "service or method must be set": "has(self.service) || has(self.method)",
            "the service has invalid characters": (
                f'{is_plain} !has(self.service) || self.service.matches(r"""{service}""")'
            ),
            "the method has invalid characters": f'{is_plain} !has(self.method) || self.method.matches(r"""{method}""")',
        },
        method=text(1024),
        service=text(1024),
        type=choice("Exact", "RegularExpression", default="Exact"),
    )
    found = filters(common_filters(), ("RequestHeaderModifier", "ResponseHeaderModifier"))
    match = table(headers=match_values(4096), method=called)
    rule = table(backendRefs=backend_refs(filters=found), filters=found, matches=items(match, 64), name=section_name())
    return limit_matches(items(rule, 16))
