"""Checks names, labels, ports, addresses and similar strings. Each function returns upstream's error messages.

    check_dns_label("Web")        ["a lowercase RFC 1123 label must consist of …"]
    check_qualified_name("a/b")   []

`api.validation.metadata` defines which check applies to the names of a kind. Source: apimachinery's util/validation.
"""

import ipaddress
import re

from k8sfromscratch.common.bounded_cache import cached

DNS_LABEL_LENGTH_MAX = 63
DNS_SUBDOMAIN_LENGTH_MAX = 253
LABEL_LENGTH_MAX = 63
PORT_NAME_LENGTH_MAX = 15

_LABEL = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_SUBDOMAIN = rf"{_LABEL}(\.{_LABEL})*"
_UNDERSCORED_LABEL = "[a-z0-9_]([-_a-z0-9]*[a-z0-9_])?"
_UNDERSCORED_SUBDOMAIN = rf"{_UNDERSCORED_LABEL}(\.{_UNDERSCORED_LABEL})*"
_DNS_1035_LABEL = "[a-z]([-a-z0-9]*[a-z0-9])?"
_QUALIFIED = "([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]"
_LABEL_VALUE = f"({_QUALIFIED})?"
_CONFIG_KEY = "[-._a-zA-Z0-9]+"
_PERCENT = "[0-9]+%"
_HTTP_HEADER = "[-A-Za-z0-9]+"
_C_IDENTIFIER = "[A-Za-z_][A-Za-z0-9_]*"
_PRINTABLE_ASCII = re.compile(r"[ -<>-~]+")


def build_length_message(length: int) -> str:
    return f"must be no more than {length} bytes"


def _build_message(what: str, pattern: str, *examples: str) -> str:
    """Returns the message for a string that does not match `pattern`. Its doubled space is upstream's:

    … (e.g. 'my-name',  or '123-abc', regex used for validation is '…')
    """
    listed = " or ".join(f"'{example}', " for example in examples)
    return f"{what} (e.g. {listed}regex used for validation is '{pattern}')"


_LABEL_MESSAGE = _build_message(
    "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character",
    _LABEL, "my-name", "123-abc",
)  # fmt: skip
_SUBDOMAIN_MESSAGE = _build_message(
    "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', "
    "and must start and end with an alphanumeric character",
    _SUBDOMAIN, "example.com",
)  # fmt: skip
_UNDERSCORED_SUBDOMAIN_MESSAGE = _build_message(
    "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-', '_' or '.', "
    "and must start and end with an alphanumeric character",
    _UNDERSCORED_SUBDOMAIN, "example.com",
)  # fmt: skip
_DNS_1035_MESSAGE = _build_message(
    "a DNS-1035 label must consist of lower case alphanumeric characters or '-', start with an alphabetic character, and end with an alphanumeric character",
    _DNS_1035_LABEL, "my-name", "abc-123",
)  # fmt: skip
_QUALIFIED_MESSAGE = _build_message(
    "must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character",
    _QUALIFIED, "MyName", "my.name", "123-abc",
)  # fmt: skip
_LABEL_VALUE_MESSAGE = _build_message(
    "a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character",
    _LABEL_VALUE, "MyValue", "my_value", "12345",
)  # fmt: skip
_CONFIG_KEY_MESSAGE = _build_message(
    "a valid config key must consist of alphanumeric characters, '-', '_' or '.'",
    _CONFIG_KEY,
    "key.name",
    "KEY_NAME",
    "key-name",
)
_PERCENT_MESSAGE = _build_message(
    "a valid percent string must be a numeric string followed by an ending '%'", _PERCENT, "1%", "93%"
)
_HTTP_HEADER_MESSAGE = _build_message(
    "a valid HTTP header must consist of alphanumeric characters or '-'", _HTTP_HEADER, "X-Header-Name"
)
_IP_MESSAGE = "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)"
_CIDR_MESSAGE = "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)"
_C_IDENTIFIER_MESSAGE = _build_message(
    "a valid C identifier must start with alphabetic character or '_', followed by a string of alphanumeric characters or '_'",
    _C_IDENTIFIER, "my_name", "MY_NAME", "MyName",
)  # fmt: skip


# The cache of the module `re` is slower: a lookup there takes longer than matching most names.
_compile = cached()(re.compile)


def _check(value: str, pattern: str, message: str, length_max: int) -> list[str]:
    size = len(value) if value.isascii() else len(value.encode(errors="surrogatepass"))
    messages = [build_length_message(length_max)] if size > length_max else []
    if _compile(pattern).fullmatch(value) is None:
        messages.append(message)
    return messages


def check_dns_label(value: str) -> list[str]:
    """Checks an RFC 1123 label, for example the name of a container or a namespace."""
    messages = _check(value, _LABEL, _LABEL_MESSAGE, DNS_LABEL_LENGTH_MAX)
    if messages and "." in value and _compile(_SUBDOMAIN).fullmatch(value) is not None:
        messages[-1] = "must not contain dots"
    return messages


def check_dns_subdomain(value: str) -> list[str]:
    """Checks an RFC 1123 subdomain. The names of most objects have this form."""
    return _check(value, _SUBDOMAIN, _SUBDOMAIN_MESSAGE, DNS_SUBDOMAIN_LENGTH_MAX)


def check_dns_subdomain_with_underscores(value: str) -> list[str]:
    """Checks a search domain of a resolver. It can contain service names such as `_tcp`."""
    return _check(value, _UNDERSCORED_SUBDOMAIN, _UNDERSCORED_SUBDOMAIN_MESSAGE, DNS_SUBDOMAIN_LENGTH_MAX)


def check_dns_1035_label(value: str) -> list[str]:
    return _check(value, _DNS_1035_LABEL, _DNS_1035_MESSAGE, DNS_LABEL_LENGTH_MAX)


def check_wildcard_dns_subdomain(value: str) -> list[str]:
    """Checks a host with a wildcard, as in an Ingress rule: `*.example.com`."""
    pattern = r"\*\." + _SUBDOMAIN
    message = _build_message(
        "a wildcard DNS-1123 subdomain must start with '*.', followed by a valid DNS subdomain, which must consist of lower case alphanumeric characters, "
        "'-' or '.' and end with an alphanumeric character",
        pattern, "*.example.com",
    )  # fmt: skip
    return _check(value, pattern, message, DNS_SUBDOMAIN_LENGTH_MAX)


def check_domain_prefixed_path(value: str) -> list[str]:
    domain, _, path = value.partition("/")
    return (
        [] if path and not check_dns_subdomain(domain) else ['must be a domain-prefixed path (such as "acme.io/foo")']
    )


def check_path_segment(value: str) -> list[str]:
    """Checks a name that only has to be valid in a URL path. Names of RBAC objects can contain colons and capitals."""
    if value in (".", ".."):
        return [f"may not be '{value}'"]
    return [f"may not contain '{character}'" for character in "/%" if character in value]


@cached()
def _check_qualified_name(value: str) -> tuple[str, ...]:
    parts = value.split("/")
    messages: list[str] = []
    if len(parts) > 2:
        return (
            (
                f"a qualified name {_QUALIFIED_MESSAGE} with an optional DNS subdomain prefix and '/' (e.g."
                " 'example.com/MyName')"
            ),
        )
    if len(parts) == 2:
        messages += [
            f"prefix part {message}"
            for message in (check_dns_subdomain(parts[0]) if parts[0] else ["must be non-empty"])
        ]
    name = parts[-1]
    if not name:
        messages.append("name part must be non-empty")
    elif len(name) > LABEL_LENGTH_MAX:
        messages.append(f"name part {build_length_message(LABEL_LENGTH_MAX)}")
    if re.fullmatch(_QUALIFIED, name) is None:
        messages.append(f"name part {_QUALIFIED_MESSAGE}")
    return tuple(messages)


def check_qualified_name(value: str) -> list[str]:
    """Checks the key of a label or an annotation, or the name of an extended resource: `[prefix.example.com/]Name`."""
    return list(_check_qualified_name(value))


@cached()
def _check_label_value(value: str) -> tuple[str, ...]:
    return tuple(_check(value, _LABEL_VALUE, _LABEL_VALUE_MESSAGE, LABEL_LENGTH_MAX))


def check_label_value(value: str) -> list[str]:
    return list(_check_label_value(value))


def check_port_number(value: int) -> list[str]:
    return [] if 1 <= value <= 65535 else ["must be between 1 and 65535, inclusive"]


def check_port_name(value: str) -> list[str]:
    """Checks an IANA service name (RFC 6335)."""
    messages: list[str] = []
    if len(value) > PORT_NAME_LENGTH_MAX:
        messages.append(build_length_message(PORT_NAME_LENGTH_MAX))
    if re.fullmatch("[-a-z0-9]+", value) is None:
        messages.append("must contain only alpha-numeric characters (a-z, 0-9), and hyphens (-)")
    if re.search("[a-z]", value) is None:
        messages.append("must contain at least one letter (a-z)")
    if "--" in value:
        messages.append("must not contain consecutive hyphens")
    if value.startswith("-") or value.endswith("-"):
        messages.append("must not begin or end with a hyphen")
    return messages


def check_c_identifier(value: str) -> list[str]:
    return [] if _compile(_C_IDENTIFIER).fullmatch(value) else [_C_IDENTIFIER_MESSAGE]


def check_environment_name(value: str) -> list[str]:
    """Checks the name of an environment variable: all printable ASCII characters except `=` (KEP-4369)."""
    if _PRINTABLE_ASCII.fullmatch(value) is None:
        return ["a valid environment variable name must consist only of printable ASCII characters other than '='"]
    return []


def check_config_key(value: str) -> list[str]:
    """Checks a key of a ConfigMap or Secret. The key can become the name of a file."""
    messages = _check(value, _CONFIG_KEY, _CONFIG_KEY_MESSAGE, DNS_SUBDOMAIN_LENGTH_MAX)
    if value in (".", ".."):
        messages.append(f"must not be '{value}'")
    elif value.startswith(".."):
        messages.append("must not start with '..'")
    return messages


def check_percent(value: str) -> list[str]:
    return [] if re.fullmatch(_PERCENT, value) else [_PERCENT_MESSAGE]


def check_http_header(value: str) -> list[str]:
    return [] if re.fullmatch(_HTTP_HEADER, value) else [_HTTP_HEADER_MESSAGE]


def check_ip_address(value: str) -> list[str]:
    try:
        parsed = ipaddress.ip_address(value)
    except ValueError:
        return [_IP_MESSAGE]
    if isinstance(parsed, ipaddress.IPv6Address):
        if parsed.scope_id is not None:
            return [_IP_MESSAGE]
        if parsed.ipv4_mapped is not None:
            return ["must not be an IPv4-mapped IPv6 address"]
    return []


def check_canonical_ip_address(value: str) -> list[str]:
    """Checks the name of an IPAddress. An address must have only one name, so other spellings are rejected."""
    messages = check_ip_address(value)
    return messages or _check_canonical(value, str(ipaddress.ip_address(value)))


def check_canonical_cidr(value: str) -> list[str]:
    messages = check_cidr_without_host_bits(value)
    return messages or _check_canonical(value, str(ipaddress.ip_network(value)))


def _check_canonical(value: str, canonical: str) -> list[str]:
    return [] if value == canonical else [f'must be in canonical form ("{canonical}")']


def check_cidr_without_host_bits(value: str) -> list[str]:
    """Rejects address ranges such as `192.168.0.5/24`, which can mean the network or only the address."""
    try:
        ipaddress.ip_network(value)
    except ValueError:
        return check_cidr(value) or ["must not have bits set beyond the prefix length"]
    return check_cidr(value)


def check_cidr(value: str) -> list[str]:
    try:
        ipaddress.ip_network(value, strict=False)
    except ValueError:
        return [_CIDR_MESSAGE]
    # Python also accepts a mask instead of the length, and a zone.
    return [] if value.partition("/")[2].isdecimal() and "%" not in value else [_CIDR_MESSAGE]
