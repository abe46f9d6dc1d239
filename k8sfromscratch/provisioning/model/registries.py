"""The settings of registries on the lab's machines: mirrors, and certificates of private registries.

A directory on this host has the format of containerd's /etc/containerd/certs.d:

    registries/docker.io/hosts.toml                  mirrors of Docker Hub
    registries/registry.example.com:5000/ca.crt      the CA of a private registry

containerd reads these files after `complete_hosts`. `convert_for_docker` converts them, because Docker has other files.
"""

import tomllib
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from k8sfromscratch.core.images.registry_hosts import DEFAULT, InvalidRegistryHosts, parse_registry_hosts
from k8sfromscratch.provisioning import sops
from k8sfromscratch.provisioning.paths import resolve_path

HOSTS = "hosts.toml"
CERTIFICATES = (".crt", ".cert", ".key")


def check_registries(directory: str) -> str:
    """Returns the absolute path, or "" if `directory` is empty. Raises ValueError if a machine could not use a file."""
    if not directory:
        return ""
    path = resolve_path(directory)
    if not path.is_dir():
        raise ValueError(f"{path} is not a directory")
    read_registries(str(path))
    return str(path)


def read_registries(directory: str) -> dict[str, str]:
    """Returns the content of the files by their relative path. Raises ValueError if a file is not valid."""
    if not directory:
        return {}
    root = Path(directory)
    found = {str(path.relative_to(root)): sops.read_text(path) for path in sorted(root.glob("*/*")) if path.is_file()}
    for name, content in found.items():
        registry, _, file = name.partition("/")
        if file != HOSTS and not file.endswith(CERTIFICATES):
            raise ValueError(f"{root / name}: expected {HOSTS} or a file ending in {', '.join(CERTIFICATES)}")
        if file == HOSTS:
            _check_hosts(
                root / name, content, [path.partition("/")[2] for path in found if path.startswith(f"{registry}/")]
            )
    if not found:
        raise ValueError(f"{root} contains no files such as docker.io/{HOSTS}")
    return {name: complete_hosts(text) if name.endswith(f"/{HOSTS}") else text for name, text in found.items()}


def _check_hosts(path: Path, content: str, present: list[str]) -> None:
    try:
        server, mirrors = parse_registry_hosts(content)
    except InvalidRegistryHosts as error:
        raise ValueError(f"{path}: {error}") from error
    for host in (server, *mirrors):
        for file in host.ca_files:
            if file not in present:
                raise ValueError(f"{path}: the machines do not have {file}: put it next to {HOSTS}")


@dataclass(frozen=True, slots=True)
class DockerRegistries:
    """`mirrors` are those of Docker Hub. `files` contains the certificates, relative to /etc/docker/certs.d."""

    mirrors: tuple[str, ...]
    files: Mapping[str, str]


def convert_for_docker(files: Mapping[str, str]) -> DockerRegistries:
    """Converts the result of `read_registries`. Raises ValueError for what Docker does not support."""
    urls: list[str] = []
    converted = {name: content for name, content in files.items() if not name.endswith(f"/{HOSTS}")}
    for name, content in files.items():
        registry, _, file = name.partition("/")
        if file != HOSTS:
            continue
        if registry != "docker.io":
            which = "all registries" if registry == DEFAULT else registry
            raise ValueError(f"Docker supports mirrors only for docker.io, not for {which}: use the runtime containerd")
        for mirror in parse_registry_hosts(content)[1]:
            if not mirror.is_verified or mirror.is_complete_path or mirror.other_fields:
                raise ValueError(f"Docker supports only the URL and the ca of a mirror ({mirror.url})")
            urls.append(mirror.url)
            for number, ca in enumerate(mirror.ca_files):
                converted[f"{urlsplit(mirror.url).netloc}/ca{number}.crt"] = files[f"{registry}/{ca}"]
    return DockerRegistries(tuple(urls), converted)


def complete_hosts(text: str) -> str:
    """Returns a valid hosts.toml with a table `host`.

    containerd 1.7 ignores a file without one, also its `server` and `ca`, and then asks the public registry.
    """
    return text if "host" in tomllib.loads(text) else f"{text}\n[host]\n"
