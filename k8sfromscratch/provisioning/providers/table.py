"""Creates the provider that `provisioning.providers.traits` lists for a configuration."""

from pkgutil import resolve_name

from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.base import Provider
from k8sfromscratch.provisioning.providers.spec import ClusterSpec


def load_provider_class(spec: ClusterSpec) -> type[Provider]:
    provider_class: type[Provider] = resolve_name(f"{__package__}.{spec.traits.provider_class}")
    return provider_class


def provider_for(spec: ClusterSpec, state_directory: StateDirectory) -> Provider:
    return load_provider_class(spec)(spec, state_directory)
