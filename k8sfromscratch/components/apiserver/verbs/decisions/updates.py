"""Rules for PUT requests that differ between kinds.

Most kinds accept an update without `metadata.resourceVersion`, which replaces any version of the object. The kinds in
VERSION_REQUIRED reject it. An update of a missing object creates it if the kind is in CREATED_BY_UPDATE.

Source: the methods AllowUnconditionalUpdate and AllowCreateOnUpdate of upstream's strategies.
"""

from k8sfromscratch.api import registry

VERSION_REQUIRED = frozenset(
    {
        registry.API_SERVICES,
        registry.CSI_DRIVERS,
        registry.CSI_NODES,
        registry.CSI_STORAGE_CAPACITIES,
        registry.CUSTOM_RESOURCE_DEFINITIONS,
        registry.LEASES,
        registry.MUTATING_ADMISSION_POLICIES,
        registry.MUTATING_ADMISSION_POLICY_BINDINGS,
        registry.MUTATING_WEBHOOK_CONFIGURATIONS,
        registry.POD_DISRUPTION_BUDGETS,
        registry.RUNTIME_CLASSES,
        registry.VALIDATING_ADMISSION_POLICIES,
        registry.VALIDATING_ADMISSION_POLICY_BINDINGS,
        registry.VALIDATING_WEBHOOK_CONFIGURATIONS,
        registry.VOLUME_ATTACHMENTS,
    }
)
"""The kinds whose updates must contain a resourceVersion. Updates of custom resources must contain it, too."""

CREATED_BY_UPDATE = frozenset(
    {
        registry.CLUSTER_ROLE_BINDINGS,
        registry.CLUSTER_ROLES,
        registry.ENDPOINTS,
        registry.EVENTS,
        registry.LEASES,
        registry.LIMIT_RANGES,
        registry.ROLE_BINDINGS,
        registry.ROLES,
        registry.RUNTIME_CLASSES,
        registry.SERVICES,
    }
)
