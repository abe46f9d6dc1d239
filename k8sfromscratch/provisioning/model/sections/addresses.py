"""Settings that contain a DNS name or an IP address, and the HTTP proxy."""

import re
import socket
from functools import cache
from ipaddress import IPv4Address, ip_address
from typing import Annotated
from urllib.parse import urlsplit

from pydantic import AfterValidator, Field

from k8sfromscratch.api.names import check_dns_subdomain
from k8sfromscratch.core.network.families import is_ip
from k8sfromscratch.provisioning.model.sections.credentials import ESCAPE_ADVICE, Url


def check_host(text: str) -> str:
    """Returns an IP address, or a DNS name in lower case without the last dot. Raises ValueError for other texts."""
    if is_ip(text) and "%" not in text:
        return str(ip_address(text))
    name = text.lower().removesuffix(".")
    if check_dns_subdomain(name) or name.rpartition(".")[2].isdigit():
        raise ValueError(f"{text!r} is neither an IP address nor a DNS name")
    return name


def check_ipv4_host(text: str) -> str:
    """Works like `check_host`, but rejects IPv6 addresses."""
    if ":" in (checked := check_host(text)):
        raise ValueError(f"{text} is an IPv6 address: use an IPv4 address or a DNS name")
    return checked


def _check_certificate_name(text: str) -> str:
    if text.startswith("*.") and not is_ip(text[2:]):
        return f"*.{check_host(text[2:])}"
    return check_host(text)


@cache
def resolve_machine(address: str) -> str:
    """Returns the IPv4 address of a machine, whose `address` may be a DNS name. The control host resolves it once in
    each run, so that a running cluster does not depend on DNS. Raises ValueError.
    """
    if is_ip(address):
        return address
    try:
        answers = socket.getaddrinfo(address, None, socket.AF_INET, socket.SOCK_STREAM)
    except OSError as error:
        raise ValueError(
            f"this host cannot resolve {address} ({error.strerror or error}): correct the name, or use the IP address"
        ) from error
    found = sorted({str(answer[4][0]) for answer in answers})
    usable = [entry for entry in found if not IPv4Address(entry).is_loopback]
    if len(usable) != 1:
        raise ValueError(
            f"{address} resolves to {', '.join(found)}, but a machine needs exactly one address that the others can"
            " reach: use the IP address"
        )
    return usable[0]


def _check_proxy(url: str) -> str:
    """The message omits the URL, which may contain a password."""
    try:
        parts = urlsplit(url)
        has_host = re.fullmatch(r"[-\w.:]+", parts.hostname or "")
        is_valid = parts.scheme in ("http", "https") and has_host and parts.port != 0 and parts.path in ("", "/")
    except ValueError:
        is_valid = False
    if url and (not is_valid or not url.isprintable() or set(url) & set(" \"'\\#?")):
        raise ValueError(f"a proxy is a URL such as http://proxy.example.org:3128; {ESCAPE_ADVICE}")
    return url


Host = Annotated[str, AfterValidator(check_ipv4_host)]
OptionalHost = Annotated[str, AfterValidator(lambda text: text and check_ipv4_host(text))]
CertificateName = Annotated[str, AfterValidator(_check_certificate_name)]
ProxyUrl = Annotated[Url, AfterValidator(_check_proxy)]
DirectHost = Annotated[str, Field(pattern=r"^[-\w.*:/\[\]]+$")]
"""An entry of NO_PROXY: a name, a domain, an address or a range."""
