"""Finds the servers from which the images of a registry are downloaded: its mirrors, and then the registry itself.

The settings are those of containerd, in /etc/containerd/certs.d (`core.images.registry_hosts`).
"""

import ssl
from dataclasses import dataclass, replace
from pathlib import Path

from k8sfromscratch.component_base.tls.lenient import create_default_context
from k8sfromscratch.core.images.registry_hosts import DEFAULT, InvalidRegistryHosts, RegistryHost, parse_registry_hosts
from k8sfromscratch.native_runtime.images import ImageError

DIRECTORY = Path("/etc/containerd/certs.d")
_DOCKER_HUB = "registry-1.docker.io"


@dataclass(frozen=True, slots=True)
class RegistryServer:
    """`url` contains the path of the API, such as `https://mirror.example.com/v2`.

    `context` verifies the certificate with other CAs, or is None for those of the machine. A mirror receives no
    credentials, because they belong to the registry.
    """

    url: str
    context: ssl.SSLContext | None
    is_mirror: bool = False


def find_servers(host: str, directory: Path = DIRECTORY) -> list[RegistryServer]:
    """Returns the servers for a registry such as `docker.io`, in the order in which to try them. Raises ImageError."""
    name, _, port = host.rpartition(":")
    names = (f"{name}_{port}_" if name else host, host, DEFAULT)
    settings = next((directory / name for name in names if (directory / name).is_dir()), None)
    if settings is None:
        return [_build_server(RegistryHost(_find_url(host)), Path())]
    try:
        return _read_servers(host, settings)
    except (InvalidRegistryHosts, OSError) as error:
        raise ImageError(f"{settings}: {error}") from error


def _read_servers(host: str, settings: Path) -> list[RegistryServer]:
    file, own_ca = settings / "hosts.toml", tuple(sorted(path.name for path in settings.glob("*.crt")))
    if not file.exists():
        return [_build_server(RegistryHost(_find_url(host), own_ca), settings)]
    server, mirrors = parse_registry_hosts(file.read_text())
    itself = replace(server, url=server.url or _find_url(host))
    # A table for the registry itself contains its certificate.
    hosts = [*mirrors, *([] if itself.url in [mirror.url for mirror in mirrors] else [itself])]
    return [_build_server(each, settings, is_mirror=each.url not in (itself.url, _find_url(host))) for each in hosts]


def _find_url(host: str) -> str:
    """As in Docker and containerd, only registries on this machine may lack a certificate."""
    is_local = host.rpartition(":")[0] in ("localhost", "127.0.0.1", "[::1]") or host == "localhost"
    return f"{'http' if is_local else 'https'}://{_DOCKER_HUB if host == 'docker.io' else host}"


def _build_server(host: RegistryHost, settings: Path, *, is_mirror: bool = False) -> RegistryServer:
    if host.other_fields:
        raise InvalidRegistryHosts(f"{host.url}: only containerd supports {', '.join(host.other_fields)}")
    context = None
    if host.ca_files or not host.is_verified:
        context = create_default_context()
        for file in host.ca_files:
            context.load_verify_locations(settings / file)
        if not host.is_verified:
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return RegistryServer(host.url if host.is_complete_path else f"{host.url}/v2", context, is_mirror)
