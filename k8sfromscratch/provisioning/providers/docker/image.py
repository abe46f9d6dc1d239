"""Builds the image of the machines in Docker. It needs Debian's mirror, but no registry and no root on this host.

    Debian's mirror ─► essential packages ─► unpacked, imported ─► a container installs all packages ─► commit
                    └► other packages ──────────────────────────────┘

The content is that of `node_image`, for the processor of the Docker daemon. The tag contains a hash of the recipe.
"""

import hashlib
import logging
from contextlib import suppress
from pathlib import Path

from docker import DockerClient
from docker.errors import NotFound

from k8sfromscratch.provisioning.artifacts import mirror
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.errors import CommandFailed, MissingTool
from k8sfromscratch.provisioning.providers import node_image
from k8sfromscratch.provisioning.providers.docker import daemon

log = logging.getLogger(__name__)

REPOSITORY = "k8sfromscratch/machine"
OFFICIAL = "debian:stable-slim"
"""Only a host that knows no mirror needs this image."""
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
"""Docker's name of a processor → Debian's."""
CHOICES = {"bookworm": ("mawk", "usr-is-merged"), "trixie": ("mawk",)}
"""The smallest alternatives for dependencies of essential packages."""
BOOT_PACKAGES = ("nftables",)
"""`boot` needs them before any deployment."""

INSTALL = """
export DEBIAN_FRONTEND=noninteractive PATH=/usr/sbin:/usr/bin
touch /var/lib/dpkg/status
printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d; chmod 755 /usr/sbin/policy-rc.d
# The scripts of essential packages need each other's files, which the image contains already.
dpkg --force-unsafe-io --force-depends --install /packages/essential/*.deb
apt-get --yes --no-install-recommends -o Dpkg::Options::=--force-unsafe-io install /packages/other/*.deb
rm -rf /packages /usr/sbin/policy-rc.d /var/cache/apt/*.bin
# Docker mounts this file, so it could not be removed.
umount /etc/hostname
set -- /
SETUP
# Docker configures the network, `boot` the cgroups, and the host loads modules.
systemctl --quiet disable systemd-networkd.service lab-writable-cgroups.service
systemctl --quiet mask modprobe@.service systemd-modules-load.service systemd-binfmt.service systemd-networkd.socket
""".replace("SETUP", node_image.SETUP)


def get_name(debian: str, runtime: str) -> str:
    recipe = f"{node_image.recipe_hash(debian, runtime)} {CHOICES[debian]} {BOOT_PACKAGES} {INSTALL}"
    return f"{REPOSITORY}:{debian}-{hashlib.sha256(recipe.encode()).hexdigest()[:16]}"


def ensure(client: DockerClient, debian: str, runtime: str) -> None:
    """Builds the image if Docker does not have it. Raises ProvisioningError."""
    with cache_lock("docker-image"), daemon.explained("build the image of the machines"):
        if not daemon.has_image(client, get_name(debian, runtime)):
            _build(client, debian, runtime)


def read_sources(client: DockerClient) -> str:
    """Returns the files of apt in Debian's official image, which Docker pulls. Warns and returns "" if that fails."""
    try:
        with daemon.explained(f"find Debian's mirror in the image {OFFICIAL}"):
            output = client.containers.run(
                OFFICIAL,
                [mirror.PRINT_SOURCES],
                entrypoint=["/bin/sh", "-c"],
                remove=True,
                network_mode="none",
                log_config={"type": "json-file"},  # with other drivers, the library returns no output
            )
    except CommandFailed as error:
        log.warning("%s. Using %s; %s selects another mirror.", error, mirror.PUBLIC.main, mirror.VARIABLE)
        return ""
    return str(output.decode())


def _build(client: DockerClient, debian: str, runtime: str) -> None:
    from k8sfromscratch.provisioning.artifacts.debian import Archive  # loads slowly, and is rarely needed

    processor = client.info()["Architecture"]
    if processor not in ARCHITECTURES:
        raise MissingTool(f"Docker runs on {processor}, but machines need one of {', '.join(ARCHITECTURES)}")
    archive = Archive(debian, ARCHITECTURES[processor])
    essential = (*CHOICES[debian], *archive.list_essential(), "apt")
    first = archive.download(essential)
    others = set(archive.download((*essential, *BOOT_PACKAGES, *node_image.list_packages(debian, runtime)))) - set(
        first
    )
    files = {name: (0o644, text.encode()) for name, text in node_image.FILES.items()}
    files["/etc/apt/sources.list"] = (0o644, archive.sources.encode())
    for directory, packages in (("essential", first), ("other", sorted(others))):
        files |= {f"/packages/{directory}/{_get_file_name(file)}": (0o644, file.read_bytes()) for file in packages}
    name = get_name(debian, runtime)
    tag = f"{name.partition(':')[2]}-unpacked"
    client.api.import_image_from_data(
        archive.extract(essential).pack(), REPOSITORY, tag, changes=[f"LABEL {daemon.IMAGE_LABEL}=true"]
    )
    try:
        daemon.derive_image(
            client,
            f"{REPOSITORY}:{tag}",
            name,
            INSTALL,
            container_name=f"kfs-{tag}",
            files=files,
            network_mode="none",
            cap_add=["SYS_ADMIN"],
            security_opt=["apparmor=unconfined"],
            use_config_proxy=False,
        )
    finally:
        with suppress(NotFound):
            client.api.remove_image(f"{REPOSITORY}:{tag}")


def _get_file_name(file: Path) -> str:
    """Returns the package's own file name. The cache adds a hash before it, which would decide the order of installation."""
    return file.name.partition("-")[2]
