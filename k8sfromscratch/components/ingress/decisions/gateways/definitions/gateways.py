"""Schemas of Gateways, GatewayClasses and ReferenceGrants."""

from k8sfromscratch.components.ingress.decisions.gateways.definitions.schemas import (
    CONTROLLER,
    DOMAIN,
    GROUP,
    Schema,
    choice,
    conditions,
    hostname,
    items,
    name,
    namespace,
    number,
    port,
    reference,
    section_name,
    selector,
    table,
    text,
    with_rules,
)

KEY = rf"^({DOMAIN}/)?([A-Za-z0-9][-A-Za-z0-9_.]{{0,61}})?[A-Za-z0-9]$"
"""Keys of labels and annotations."""
ADDRESS_TYPE = rf"^Hostname|IPAddress|NamedAddress|{DOMAIN}\/[A-Za-z0-9\/\-._~%!$&'()*+,;=:]+$"


def listeners() -> Schema:
    allowed = table(
        kinds=items(table("kind", **{k: v for k, v in reference(GROUP).items() if k != "name"}), 8),
        namespaces={
            **table(**{"from": choice("All", "Selector", "Same", default="Same")}, selector=selector()),
            "default": {"from": "Same"},
        },
    )
    options = {"type": "object", "maxProperties": 16, "additionalProperties": text(4096, shortest=0)}
    tls = table(
        "",
        {
            "the mode Terminate needs certificateRefs or options": (
                "self.mode != 'Terminate' || (has(self.certificateRefs) && self.certificateRefs.size() > 0)"
                " || (has(self.options) && self.options.size() > 0)"
            )
        },
        certificateRefs=items(table("name", **reference("", "Secret", namespace=namespace())), 64),
        mode=choice("Terminate", "Passthrough", default="Terminate"),
        options=options,
    )
    protocol = rf"^[a-zA-Z0-9]([-a-zA-Z0-9]*[a-zA-Z0-9])?$|{DOMAIN}\/[A-Za-z0-9]+$"
    listener = table(
        "name port protocol",
        allowedRoutes={**allowed, "default": {"namespaces": {"from": "Same"}}},
        hostname=hostname(),
        name=section_name(),
        port=port(),
        protocol=text(255, protocol, 1),
        tls=tls,
    )
    host = "(has({0}.hostname) ? {0}.hostname : '')"
    same = f"l.port == m.port && l.protocol == m.protocol && {host.format('l')} == {host.format('m')}"
    rules = {
        "HTTP, TCP and UDP have no tls": "self.all(l, !(l.protocol in ['HTTP', 'TCP', 'UDP']) || !has(l.tls))",
        "HTTPS needs the TLS mode Terminate": (
            "self.all(l, l.protocol != 'HTTPS' || !has(l.tls) || l.tls.mode == 'Terminate')"
        ),
        "TLS needs a TLS mode": "self.all(l, l.protocol != 'TLS' || has(l.tls))",
        "TCP and UDP have no hostname": "self.all(l, !(l.protocol in ['TCP', 'UDP']) || !has(l.hostname))",
        "port, protocol and hostname must differ": f"self.all(l, self.exists_one(m, {same}))",
    }
    return with_rules(items(listener, 64, 1, key="name"), rules)


def addresses(*, is_request: bool) -> Schema:
    """`value` can be empty in a request."""
    is_ip = {
        "properties": {"type": {"enum": ["IPAddress"]}, "value": {"anyOf": [{"format": "ipv4"}, {"format": "ipv6"}]}}
    }
    is_other = {"properties": {"type": {"not": {"enum": ["IPAddress"]}}}}
    value = text(253) if is_request else text(253, shortest=1)
    entry = table("" if is_request else "value", type=text(253, ADDRESS_TYPE, 1, default="IPAddress"), value=value)
    same = "a.type == b.type && (has(a.value) ? a.value : '') == (has(b.value) ? b.value : '')"
    unique = {"addresses must differ": f"self.all(a, !has(a.value) || self.exists_one(b, {same}))"}
    return with_rules(items({**entry, "oneOf": [is_ip, is_other]}, 16), unique if is_request else {})


def gateway_spec() -> Schema:
    def texts(longest: int, most: int, pattern: str = "") -> Schema:
        schema = {"type": "object", "maxProperties": most, "additionalProperties": text(longest, pattern, 0)}
        return with_rules(schema, {"a key is invalid": f'self.all(key, key.matches(r"""{KEY}"""))'})

    validation = table(
        "caCertificateRefs",
        caCertificateRefs=items(table("group kind name", **reference(namespace=namespace())), 16, 1),
        mode=choice("AllowValidOnly", "AllowInsecureFallback", default="AllowValidOnly"),
    )
    per_port = table("port tls", port=port(), tls=table(validation=validation))
    client = table("name", **reference("", "Secret", namespace=namespace()))
    choices = choice("All", "Selector", "Same", "None", default="None")
    return table(
        "gatewayClassName listeners",
        addresses=addresses(is_request=True),
        allowedListeners=table(
            namespaces={**table(**{"from": choices}, selector=selector()), "default": {"from": "None"}}
        ),
        gatewayClassName=name(),
        infrastructure=table(
            annotations=texts(4096, 16),
            labels=texts(63, 8, "^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$"),
            parametersRef=table("group kind name", **reference()),
        ),
        listeners=listeners(),
        tls=table(
            backend=table(clientCertificateRef=client),
            frontend=table("default", default=table(validation=validation), perPort=items(per_port, 64, key="port")),
        ),
    )


def gateway_status() -> Schema:
    listener = table(
        "attachedRoutes conditions name",
        attachedRoutes=number(),
        conditions=conditions(),
        name=section_name(),
        supportedKinds=items(table("kind", **{k: v for k, v in reference(GROUP).items() if k != "name"}), 8),
    )
    return table(
        addresses=addresses(is_request=False),
        attachedListenerSets=number(),
        conditions=conditions("Accepted", "Programmed"),
        listeners=items(listener, 64, key="name"),
    )


def grant_spec() -> Schema:
    fields = {key: value for key, value in reference().items() if key != "name"}
    source = table("group kind namespace", **fields, namespace=namespace())
    return table("from to", **{"from": items(source, 16, 1)}, to=items(table("group kind", **reference()), 16, 1))


def class_spec() -> Schema:
    controller = with_rules(text(253, CONTROLLER, 1), {"the controller of a class cannot change": "self == oldSelf"})
    parameters = table("group kind name", **reference(namespace=namespace()))
    return table("controllerName", controllerName=controller, description=text(64), parametersRef=parameters)
