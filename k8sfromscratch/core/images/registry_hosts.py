"""Reads containerd's settings of a registry: its mirrors and certificates.

    certs.d/docker.io/hosts.toml                 server = "https://registry-1.docker.io"
                                                 [host."https://mirror.example.com"]
                                                   ca = "mirror.crt"
    certs.d/registry.example.com:5000/ca.crt     without hosts.toml, files ending in .crt are the CAs

The mirrors are tried in this order, and then the server itself.
"""

import tomllib
from dataclasses import dataclass
from typing import Any

from k8sfromscratch.api.urls import urlsplit

DEFAULT = "_default"
"""Name of the directory for all registries without one of their own."""
_CAPABILITIES = frozenset({"pull", "resolve", "push"})
_FIELDS = frozenset({"capabilities", "ca", "skip_verify", "override_path"})
_OTHER_FIELDS = frozenset({"header", "dial_timeout"})
"""Fields that only containerd supports."""


class InvalidRegistryHosts(ValueError):
    """The file is not valid, or has a setting that is not supported."""


@dataclass(frozen=True, slots=True)
class RegistryHost:
    """A server that provides the images of a registry.

    `url` is "" for the registry's usual server. `ca_files` are paths, relative to the directory of the settings. With
    `is_complete_path`, the URL already contains the path of the API, which is usually /v2. `other_fields` are names of
    settings that only containerd supports.
    """

    url: str
    ca_files: tuple[str, ...] = ()
    is_verified: bool = True
    is_complete_path: bool = False
    other_fields: tuple[str, ...] = ()


def parse_registry_hosts(text: str) -> tuple[RegistryHost, tuple[RegistryHost, ...]]:
    """Returns the registry itself and its mirrors. Raises InvalidRegistryHosts."""
    try:
        document = tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise InvalidRegistryHosts(str(error)) from error
    server, hosts = document.pop("server", ""), document.pop("host", {})
    if not isinstance(server, str) or not isinstance(hosts, dict):
        raise InvalidRegistryHosts('expected `server` with a URL, and tables `[host."URL"]`')
    found = tuple(_read_host(url, fields) for url, fields in hosts.items() if _provides_images(url, fields))
    return _read_host(server, document), found


def _provides_images(url: str, fields: Any) -> bool:
    """A host without the capability `pull` is only for other purposes."""
    if not isinstance(fields, dict):
        raise InvalidRegistryHosts(f'[host."{url}"] must be a table')
    capabilities = set(fields.get("capabilities", _CAPABILITIES))
    if unknown := sorted(capabilities - _CAPABILITIES):
        raise InvalidRegistryHosts(f"{url}: unknown capability {unknown[0]!r}")
    return {"pull", "resolve"} <= capabilities


def _read_host(url: str, fields: dict[str, Any]) -> RegistryHost:
    if unknown := sorted(fields.keys() - _FIELDS - _OTHER_FIELDS):
        supported = ", ".join(sorted(_FIELDS | _OTHER_FIELDS))
        raise InvalidRegistryHosts(f"{url or 'server'}: {unknown[0]} is not supported (supported: {supported})")
    files, is_complete_path = fields.get("ca", ()), bool(fields.get("override_path", False))
    complete = _check_url(url) if url else ""
    return RegistryHost(
        complete if is_complete_path else complete.removesuffix("/v2"),
        (files,) if isinstance(files, str) else tuple(map(str, files)),
        not fields.get("skip_verify", False),
        is_complete_path,
        tuple(sorted(fields.keys() & _OTHER_FIELDS)),
    )


def _check_url(url: str) -> str:
    complete = url if "://" in url else f"https://{url}"
    if urlsplit(complete).scheme not in ("http", "https") or not urlsplit(complete).netloc:
        raise InvalidRegistryHosts(f"{url!r} is not the URL of a registry")
    return complete.rstrip("/")
