"""Builds the image of the machines in Docker. It needs Debian's mirror, but no registry and no root on this host.

    `debian_root` ─► imported ─► a container installs all packages ─► commit

The content is that of `node_image`, for the processor of the Docker daemon. The tag contains a hash of the recipe.
"""

import hashlib
from contextlib import suppress

from docker import DockerClient
from docker.errors import NotFound

from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.long_steps import track
from k8sfromscratch.provisioning.providers import debian_root, node_image
from k8sfromscratch.provisioning.providers.docker import daemon

REPOSITORY = "k8sfromscratch/machine"
BOOT_PACKAGES = ("nftables",)
"""`boot` needs them before any deployment."""

INSTALL = f"""
# Docker mounts this file, so it could not be removed.
umount /etc/hostname
{node_image.INSTALL}
# Docker configures the network, and `boot` the cgroups.
systemctl --quiet disable systemd-networkd.service lab-writable-cgroups.service
systemctl --quiet mask systemd-binfmt.service systemd-networkd.socket
"""


def get_name(debian: str, runtime: str) -> str:
    recipe = f"{node_image.recipe_hash(debian, runtime)} {BOOT_PACKAGES} {INSTALL}"
    return f"{REPOSITORY}:{debian}-{hashlib.sha256(recipe.encode()).hexdigest()[:16]}"


def ensure(client: DockerClient, debian: str, runtime: str) -> None:
    """Builds the image if Docker does not have it. Raises ProvisioningError."""
    with cache_lock("docker-image"), daemon.explained("build the image of the machines"):
        if not daemon.has_image(client, get_name(debian, runtime)):
            with track(node_image.BUILDING):
                _build(client, debian, runtime)


def _build(client: DockerClient, debian: str, runtime: str) -> None:
    architecture = node_image.name_architecture(client.info()["Architecture"])
    packages = (*BOOT_PACKAGES, *node_image.list_packages(debian, runtime))
    bootstrap = debian_root.download(debian, architecture, packages, node_image.CONTAINER_FILES)
    name = get_name(debian, runtime)
    tag = f"{name.partition(':')[2]}-unpacked"
    # Podman 4.3 ignores the parameter `tag`.
    client.api.import_image_from_data(
        bootstrap.unpacked.pack(), f"{REPOSITORY}:{tag}", changes=[f"LABEL {daemon.IMAGE_LABEL}=true"]
    )
    try:
        daemon.derive_image(
            client,
            f"{REPOSITORY}:{tag}",
            name,
            INSTALL,
            container_name=f"kfs-{tag}",
            files=bootstrap.files,
            network_mode="none",
            cap_add=["SYS_ADMIN"],
            security_opt=["apparmor=unconfined"],
            use_config_proxy=False,
        )
    finally:
        with suppress(NotFound):
            client.api.remove_image(f"{REPOSITORY}:{tag}")
