"""The table of all providers. To add one, write a subclass of `base.Provider` in a new folder, and list it here.

The configuration accepts the names in this table, and the providers import the configuration. The table therefore
contains the paths of the classes, and a provider is imported when it is first used.
"""

import os
import shutil
from pkgutil import resolve_name
from typing import TYPE_CHECKING

from k8sfromscratch.provisioning.cluster.home import ClusterHome

if TYPE_CHECKING:
    from k8sfromscratch.lab.providers.base import Provider
    from k8sfromscratch.lab.spec import ClusterSpec

PROVIDERS = {
    "nspawn": "k8sfromscratch.lab.providers.nspawn.provider:NspawnProvider",
    "docker": "k8sfromscratch.lab.providers.docker.provider:DockerProvider",
    "libvirt": "k8sfromscratch.lab.providers.libvirt.provider:LibvirtProvider",
    "vagrant": "k8sfromscratch.lab.providers.vagrant.provider:VagrantProvider",
}
DEFAULT_PROVIDER = "nspawn"


def load_provider_class(name: str) -> "type[Provider]":
    provider_class: type[Provider] = resolve_name(PROVIDERS[name])
    return provider_class


def provider_for(spec: "ClusterSpec", home: ClusterHome) -> "Provider":
    return spec.provider_class(spec, home)


def select_provider() -> str:
    """Returns the provider for a new cluster file: nspawn if this host can run it at once, otherwise Docker."""
    return "nspawn" if os.geteuid() == 0 and shutil.which("systemd-nspawn") else "docker"
