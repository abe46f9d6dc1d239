"""Mirrors and certificates of registries for the container runtimes: those of the user, and the cluster's own registry.

containerd reads them from a directory whose name depends on its content. A machine therefore never uses a file that the
user has removed. /etc/containerd/certs.d remains for files that others put there.
"""

import hashlib
from functools import cache
from pathlib import Path

from k8sfromscratch.provisioning.cluster.registries import DockerRegistries, convert_for_docker, read_registries
from k8sfromscratch.roles.lib.cluster import get_setting
from k8sfromscratch.roles.lib.commands import File
from k8sfromscratch.roles.pki import authority
from k8sfromscratch.roles.registry import REGISTRY_PORT, has_registry, registry_address

CERTIFICATES = "/etc/containerd/certs.d"
DOCKER_CERTIFICATES = "/etc/docker/certs.d"


def containerd_registries() -> tuple[str, list[File]]:
    """Returns containerd's setting for the directories, and the files."""
    content = _read_files()
    if not content:
        return CERTIFICATES, []
    digest = hashlib.sha256(repr(sorted(content.items())).encode()).hexdigest()[:12]
    directory = f"/etc/containerd/registries-{digest}"
    return f"{directory}:{CERTIFICATES}", [File(f"{directory}/{name}", text) for name, text in content.items()]


def docker_registries() -> tuple[tuple[str, ...], list[File]]:
    """Returns Docker's setting `registry-mirrors`, and the certificates."""
    found: DockerRegistries = convert_for_docker(_read_files())
    return found.mirrors, [File(f"{DOCKER_CERTIFICATES}/{name}", text) for name, text in found.files.items()]


def _read_files() -> dict[str, str]:
    own_registry_files = {f"{registry_address()}:{REGISTRY_PORT}/ca.crt": authority().content} if has_registry() else {}
    return {**_read_users_files(get_setting("registries")), **own_registry_files}


@cache
def _read_users_files(directory: str) -> dict[str, str]:
    """Reads the files once in each run, because all hosts share the process."""
    return read_registries(str(Path(directory))) if directory else {}
