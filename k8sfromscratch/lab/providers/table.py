"""The table of all providers, by the name that the lab's configuration uses."""

from k8sfromscratch.lab.providers.base import Provider
from k8sfromscratch.lab.providers.libvirt.provider import LibvirtProvider
from k8sfromscratch.lab.providers.nspawn.provider import NspawnProvider
from k8sfromscratch.lab.providers.vagrant.provider import VagrantProvider
from k8sfromscratch.lab.spec import ClusterSpec

PROVIDERS: dict[str, type[Provider]] = {
    "nspawn": NspawnProvider,
    "libvirt": LibvirtProvider,
    "vagrant": VagrantProvider,
}


def provider_for(spec: ClusterSpec) -> Provider:
    return PROVIDERS[spec.provider](spec)
