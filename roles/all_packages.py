"""The Debian packages that the roles install with any settings. A bundle contains them."""

from k8sfromscratch.roles import base, registry, runtime
from k8sfromscratch.roles.lib.releases import PYTHONS
from k8sfromscratch.roles.runtime import docker


def list_all_packages(release: str) -> list[str]:
    """`release` is a key of `PYTHONS`: `debian 13`."""
    return [
        f"python{PYTHONS[release]}",
        *base.PACKAGES,
        base.WIREGUARD_PACKAGE,
        *runtime.CONTAINERD_PACKAGES,
        *docker.PACKAGES,
        *docker.CLIENT_PACKAGES.get(release, ()),
        registry.USER,
    ]
