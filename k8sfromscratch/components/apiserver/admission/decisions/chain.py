"""Defines the order of the admission plugins, and builds the chain that the flags enable.

A mutating plugin receives the changes of the previous ones. All validating plugins receive the final object.
--enable-admission-plugins and --disable-admission-plugins use upstream's names.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from types import MappingProxyType

from k8sfromscratch.api.resource import Resource
from k8sfromscratch.common.bounded_cache import BoundedCache
from k8sfromscratch.common.records import record
from k8sfromscratch.components.apiserver.admission.decisions.plugins.always_pull_images import AlwaysPullImages
from k8sfromscratch.components.apiserver.admission.decisions.plugins.certificates import (
    Authorize,
    CertificateApproval,
    CertificateSigning,
    CertificateSubjectRestriction,
    ClusterTrustBundleAttest,
)
from k8sfromscratch.components.apiserver.admission.decisions.plugins.default_ingress_class import DefaultIngressClass
from k8sfromscratch.components.apiserver.admission.decisions.plugins.default_storage_class import DefaultStorageClass
from k8sfromscratch.components.apiserver.admission.decisions.plugins.default_toleration_seconds import (
    DefaultTolerationSeconds,
)
from k8sfromscratch.components.apiserver.admission.decisions.plugins.deny_service_external_ips import (
    DenyServiceExternalIPs,
)
from k8sfromscratch.components.apiserver.admission.decisions.plugins.extended_resource_toleration import (
    ExtendedResourceToleration,
)
from k8sfromscratch.components.apiserver.admission.decisions.plugins.limit_ranger import LimitRanger
from k8sfromscratch.components.apiserver.admission.decisions.plugins.namespace_lifecycle import NamespaceLifecycle
from k8sfromscratch.components.apiserver.admission.decisions.plugins.noderestriction import NodeRestriction
from k8sfromscratch.components.apiserver.admission.decisions.plugins.nodes import (
    PodTopologyLabels,
    TaintNodesByCondition,
)
from k8sfromscratch.components.apiserver.admission.decisions.plugins.owner_references import (
    OwnerReferencesPermissionEnforcement,
)
from k8sfromscratch.components.apiserver.admission.decisions.plugins.pod_resize import PodResizeValidator
from k8sfromscratch.components.apiserver.admission.decisions.plugins.priority import Priority
from k8sfromscratch.components.apiserver.admission.decisions.plugins.pvc_resize import PersistentVolumeClaimResize
from k8sfromscratch.components.apiserver.admission.decisions.plugins.runtime_class import RuntimeClass
from k8sfromscratch.components.apiserver.admission.decisions.plugins.serviceaccount import ServiceAccount
from k8sfromscratch.components.apiserver.admission.decisions.plugins.storage_object_in_use import (
    StorageObjectInUseProtection,
)
from k8sfromscratch.components.apiserver.admission.decisions.pod_security.plugin import PodSecurity
from k8sfromscratch.core.admission.types import AdmissionRequest, Monotonic, Plugin
from k8sfromscratch.core.configuration import ConfigurationError
from k8sfromscratch.core.identity.access import Decision
from k8sfromscratch.core.view import View

RandomSuffix = Callable[[], str]
"""Returns five random characters."""


@record
class PluginArguments:
    """What the constructors of admission plugins need from the apiserver."""

    random_suffix: RandomSuffix
    authorize: Authorize
    monotonic: Monotonic
    configurations: Mapping[str, object]
    """The decoded documents of the AdmissionConfiguration, by the name of the plugin."""


@record
class Entry:
    create: Callable[[PluginArguments], Plugin]
    is_default: bool = True
    """If false, only --enable-admission-plugins enables the plugin."""


def _create_event_rate_limit(needs: PluginArguments) -> Plugin:
    from k8sfromscratch.components.apiserver.admission.decisions.plugins.event_rate_limit import (
        EventRateLimit,
        EventRateLimitConfiguration,
    )

    return EventRateLimit(EventRateLimitConfiguration.parse(needs.configurations["EventRateLimit"]), needs.monotonic)


PLUGINS: Mapping[str, Entry] = {
    "NamespaceLifecycle": Entry(lambda needs: NamespaceLifecycle()),
    "LimitRanger": Entry(lambda needs: LimitRanger()),
    "ServiceAccount": Entry(lambda needs: ServiceAccount(needs.random_suffix)),
    "NodeRestriction": Entry(lambda needs: NodeRestriction()),
    "TaintNodesByCondition": Entry(lambda needs: TaintNodesByCondition()),
    "AlwaysPullImages": Entry(lambda needs: AlwaysPullImages(), is_default=False),
    "PodSecurity": Entry(lambda needs: PodSecurity()),
    "Priority": Entry(lambda needs: Priority()),
    "DefaultTolerationSeconds": Entry(lambda needs: DefaultTolerationSeconds()),
    "EventRateLimit": Entry(_create_event_rate_limit, is_default=False),
    "ExtendedResourceToleration": Entry(lambda needs: ExtendedResourceToleration(), is_default=False),
    "DefaultStorageClass": Entry(lambda needs: DefaultStorageClass()),
    "StorageObjectInUseProtection": Entry(lambda needs: StorageObjectInUseProtection()),
    "OwnerReferencesPermissionEnforcement": Entry(
        lambda needs: OwnerReferencesPermissionEnforcement(needs.authorize), is_default=False
    ),
    "PersistentVolumeClaimResize": Entry(lambda needs: PersistentVolumeClaimResize()),
    "RuntimeClass": Entry(lambda needs: RuntimeClass()),
    "CertificateApproval": Entry(lambda needs: CertificateApproval(needs.authorize)),
    "CertificateSigning": Entry(lambda needs: CertificateSigning(needs.authorize)),
    "ClusterTrustBundleAttest": Entry(lambda needs: ClusterTrustBundleAttest(needs.authorize)),
    "CertificateSubjectRestriction": Entry(lambda needs: CertificateSubjectRestriction()),
    "DefaultIngressClass": Entry(lambda needs: DefaultIngressClass()),
    "PodTopologyLabels": Entry(lambda needs: PodTopologyLabels()),
    "PodResizeValidator": Entry(lambda needs: PodResizeValidator()),
    "DenyServiceExternalIPs": Entry(lambda needs: DenyServiceExternalIPs(), is_default=False),
}
"""The plugins in upstream's order. Upstream disables NodeRestriction by default, but every cluster needs it."""

OFF_BY_DEFAULT = frozenset(name for name, entry in PLUGINS.items() if not entry.is_default)

NOT_SUPPORTED = frozenset({
    "AlwaysAdmit", "AlwaysDeny", "ImagePolicyWebhook",
    "LimitPodHardAntiAffinityTopology", "NamespaceAutoProvision", "NamespaceExists", "NodeDeclaredFeatureValidator",
    "PodNodeSelector", "PodTolerationRestriction",
})  # fmt: skip
"""Upstream's plugins that are not supported. They can be disabled, but not enabled."""


MUTATING_ADMISSION_POLICY, MUTATING_ADMISSION_WEBHOOK = "MutatingAdmissionPolicy", "MutatingAdmissionWebhook"
VALIDATING_ADMISSION_POLICY, VALIDATING_ADMISSION_WEBHOOK = "ValidatingAdmissionPolicy", "ValidatingAdmissionWebhook"
RESOURCE_QUOTA = "ResourceQuota"
WAITING_PLUGINS = (
    MUTATING_ADMISSION_POLICY,
    MUTATING_ADMISSION_WEBHOOK,
    VALIDATING_ADMISSION_POLICY,
    VALIDATING_ADMISSION_WEBHOOK,
    RESOURCE_QUOTA,
)
"""The plugins that wait for caches, webhooks or the store. `components.apiserver.admission` runs them after the chain."""


class UnknownPlugin(ValueError):
    """A flag contains an unknown plugin. The message contains its name, and the names of the available plugins."""


class Chain:
    def __init__(self, plugins: Sequence[Plugin]) -> None:
        self._plugins = tuple(plugins)
        self.names = tuple(plugin.name for plugin in self._plugins)
        self._by_kind = BoundedCache[tuple[str, str], tuple[Plugin, ...]]()
        """The plugins that process a resource, by its group and plural."""

    def mutate(self, request: AdmissionRequest, view: View) -> None:
        for plugin in self.find_plugins(request.resource):
            plugin.mutate(request, view)

    def validate(self, request: AdmissionRequest, view: View) -> None:
        for plugin in self.find_plugins(request.resource):
            plugin.validate(request, view)

    def find_plugins(self, resource: Resource) -> tuple[Plugin, ...]:
        """Returns the plugins that process a resource, in their order."""
        key = resource.group, resource.plural
        plugins = self._by_kind.get(key)
        if plugins is None:
            plugins = tuple(plugin for plugin in self._plugins if not plugin.resources or resource in plugin.resources)
            self._by_kind.put(key, plugins)
        return plugins


def _allow(*_: object) -> Decision:
    return Decision(True)


def build_chain(
    random_suffix: RandomSuffix,
    *,
    authorize: Authorize = _allow,
    enable: Collection[str] = (),
    disable: Collection[str] = (),
    always: Sequence[Plugin] = (),
    monotonic: Monotonic = lambda: 0.0,
    configurations: Mapping[str, object] = MappingProxyType({}),
) -> Chain:
    """Builds the chain: the default plugins and those of `enable`, without those of `disable`, then `always`. Of
    these, `disable` can name only StartOrderGate.

    Raises UnknownPlugin, and ConfigurationError if the configuration of a plugin is missing or invalid.
    """
    known = (*PLUGINS, *WAITING_PLUGINS, "StartOrderGate")
    for name in (*enable, *disable):
        if name in NOT_SUPPORTED and name in enable:
            raise UnknownPlugin(f'admission plugin "{name}" is not supported: use {", ".join(known)}')
        if name not in known and name not in NOT_SUPPORTED:
            raise UnknownPlugin(f'admission plugin "{name}" is unknown: use {", ".join(known)}')
    if "EventRateLimit" in enable and "EventRateLimit" not in configurations:
        raise ConfigurationError(
            "admission plugin EventRateLimit needs a configuration: add it to --admission-control-config-file"
        )
    needs = PluginArguments(random_suffix, authorize, monotonic, configurations)
    enabled = [name for name in PLUGINS if (name not in OFF_BY_DEFAULT or name in enable) and name not in disable]
    return Chain(
        [*(PLUGINS[name].create(needs) for name in enabled), *(each for each in always if each.name not in disable)]
    )
