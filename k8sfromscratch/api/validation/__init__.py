"""Validates objects of built-in kinds. Returns a cause for each invalid field, with upstream's message.

    validate_create(PODS, pod)                       causes of a 422 response, or an empty list
    validate_update(PODS, new, old, subresource)     also checks which fields have changed

The objects have been decoded, completed with defaults and admitted before. The metadata of all kinds is validated.
Kinds that are not in the tables have no other rules. The package `status` has the rules for updates of the status.
"""

from collections.abc import Callable, Mapping
from functools import partial

from k8sfromscratch.api import registry as r
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.validation import (
    autoscaling,
    certificates,
    cluster,
    csi,
    devices,
    events,
    jobs,
    network,
    pod_certificates,
    pods,
    policies,
    quotas,
    volumes,
    webhooks,
    workloads,
)
from k8sfromscratch.api.validation.field import check_spec_immutable, drop_stored_causes
from k8sfromscratch.api.validation.metadata import validate_metadata, validate_metadata_update


def _validate_range(resource: Resource, new: Object, old: Object | None = None) -> list[Cause]:
    """Validates a ServiceCIDR or an IPAddress. Imports the rules at the first use, since few clients write them."""
    from k8sfromscratch.api.validation import service_cidrs as rules

    if resource == r.IP_ADDRESSES:
        return rules.validate_ip_address(new) if old is None else rules.validate_ip_address_update(new, old)
    return rules.validate_service_cidr(new) if old is None else rules.validate_service_cidr_update(new, old)


def _validate_flow_control(resource: Resource, obj: Object) -> list[Cause]:
    """Validates a FlowSchema or a priority level. Imports the rules at the first use, like `_validate_range`."""
    from k8sfromscratch.api.validation import flow_control as rules

    return rules.validate_flow_schema(obj) if resource == r.FLOW_SCHEMAS else rules.validate_priority_level(obj)


_CREATE: Mapping[Resource, Callable[[Object], list[Cause]]] = {
    r.PODS: pods.validate_pod,
    r.POD_TEMPLATES: workloads.validate_pod_template_object,
    r.REPLICATION_CONTROLLERS: workloads.validate_replication_controller,
    r.DEPLOYMENTS: workloads.validate_deployment,
    r.REPLICA_SETS: workloads.validate_replica_set,
    r.STATEFUL_SETS: workloads.validate_stateful_set,
    r.DAEMON_SETS: workloads.validate_daemon_set,
    r.JOBS: jobs.validate_job,
    r.CRON_JOBS: jobs.validate_cron_job,
    r.CONTROLLER_REVISIONS: workloads.validate_controller_revision,
    r.HORIZONTAL_POD_AUTOSCALERS: autoscaling.validate_horizontal_pod_autoscaler,
    r.POD_DISRUPTION_BUDGETS: workloads.validate_pod_disruption_budget,
    r.SERVICES: network.validate_service,
    r.ENDPOINTS: network.validate_endpoints,
    r.ENDPOINT_SLICES: network.validate_endpoint_slice,
    r.INGRESSES: network.validate_ingress,
    r.NETWORK_POLICIES: network.validate_network_policy,
    r.PERSISTENT_VOLUMES: volumes.validate_persistent_volume,
    r.PERSISTENT_VOLUME_CLAIMS: volumes.validate_persistent_volume_claim,
    r.STORAGE_CLASSES: volumes.validate_storage_class,
    r.VOLUME_ATTACHMENTS: csi.validate_volume_attachment,
    r.CSI_DRIVERS: csi.validate_csi_driver,
    r.CSI_STORAGE_CAPACITIES: csi.validate_storage_capacity,
    r.VOLUME_ATTRIBUTES_CLASSES: csi.validate_volume_attributes_class,
    r.CSI_NODES: csi.validate_csi_node,
    r.INGRESS_CLASSES: network.validate_ingress_class,
    r.IP_ADDRESSES: partial(_validate_range, r.IP_ADDRESSES),
    r.SERVICE_CIDRS: partial(_validate_range, r.SERVICE_CIDRS),
    r.CONFIG_MAPS: cluster.validate_config_map,
    r.SECRETS: cluster.validate_secret,
    r.NAMESPACES: cluster.validate_namespace,
    r.NODES: cluster.validate_new_node,
    r.LEASES: cluster.validate_lease,
    r.EVENTS: events.validate_event,
    r.EVENTS_V1: events.validate_new_event,
    r.ROLES: cluster.validate_role,
    r.CLUSTER_ROLES: cluster.validate_cluster_role,
    r.ROLE_BINDINGS: cluster.validate_role_binding,
    r.CLUSTER_ROLE_BINDINGS: cluster.validate_cluster_role_binding,
    r.PRIORITY_CLASSES: cluster.validate_priority_class,
    r.RESOURCE_QUOTAS: quotas.validate_resource_quota,
    r.LIMIT_RANGES: quotas.validate_limit_range,
    r.CERTIFICATE_SIGNING_REQUESTS: certificates.validate_certificate_signing_request,
    r.CLUSTER_TRUST_BUNDLES: pod_certificates.validate_cluster_trust_bundle,
    r.POD_CERTIFICATE_REQUESTS: pod_certificates.validate_pod_certificate_request,
    r.STORAGE_VERSION_MIGRATIONS: cluster.validate_storage_version_migration,
    r.DEVICE_TAINT_RULES: cluster.validate_device_taint_rule,
    r.DEVICE_CLASSES: devices.validate_device_class,
    r.RESOURCE_CLAIMS: devices.validate_resource_claim,
    r.RESOURCE_CLAIM_TEMPLATES: devices.validate_resource_claim_template,
    r.RESOURCE_SLICES: devices.validate_resource_slice,
    r.RUNTIME_CLASSES: cluster.validate_runtime_class,
    r.FLOW_SCHEMAS: partial(_validate_flow_control, r.FLOW_SCHEMAS),
    r.PRIORITY_LEVEL_CONFIGURATIONS: partial(_validate_flow_control, r.PRIORITY_LEVEL_CONFIGURATIONS),
    r.API_SERVICES: cluster.validate_api_service,
    r.MUTATING_WEBHOOK_CONFIGURATIONS: webhooks.validate_webhook_configuration,
    r.VALIDATING_WEBHOOK_CONFIGURATIONS: webhooks.validate_webhook_configuration,
    r.MUTATING_ADMISSION_POLICIES: policies.validate_mutating_admission_policy,
    r.MUTATING_ADMISSION_POLICY_BINDINGS: policies.validate_mutating_admission_policy_binding,
    r.VALIDATING_ADMISSION_POLICIES: policies.validate_validating_admission_policy,
    r.VALIDATING_ADMISSION_POLICY_BINDINGS: policies.validate_validating_admission_policy_binding,
}

_UPDATE: Mapping[Resource, Callable[[Object, Object], list[Cause]]] = {
    r.DEPLOYMENTS: workloads.validate_deployment_update,
    r.REPLICA_SETS: workloads.validate_replica_set_update,
    r.STATEFUL_SETS: workloads.validate_stateful_set_update,
    r.DAEMON_SETS: workloads.validate_daemon_set_update,
    r.JOBS: jobs.validate_job_update,
    r.CONTROLLER_REVISIONS: workloads.validate_controller_revision_update,
    r.HORIZONTAL_POD_AUTOSCALERS: autoscaling.validate_horizontal_pod_autoscaler_update,
    r.SERVICES: network.validate_service_update,
    r.NETWORK_POLICIES: network.validate_network_policy_update,
    r.ENDPOINT_SLICES: network.validate_endpoint_slice_update,
    r.INGRESSES: network.validate_ingress_update,
    r.INGRESS_CLASSES: network.validate_ingress_class_update,
    r.IP_ADDRESSES: partial(_validate_range, r.IP_ADDRESSES),
    r.SERVICE_CIDRS: partial(_validate_range, r.SERVICE_CIDRS),
    r.PERSISTENT_VOLUMES: volumes.validate_persistent_volume_update,
    r.PERSISTENT_VOLUME_CLAIMS: volumes.validate_persistent_volume_claim_update,
    r.STORAGE_CLASSES: volumes.validate_storage_class_update,
    r.CSI_DRIVERS: csi.validate_csi_driver_update,
    r.VOLUME_ATTACHMENTS: csi.validate_volume_attachment_update,
    r.RESOURCE_QUOTAS: quotas.validate_resource_quota_update,
    r.CONFIG_MAPS: cluster.validate_config_map_update,
    r.SECRETS: cluster.validate_secret_update,
    r.NODES: cluster.validate_node_update,
    r.ROLE_BINDINGS: cluster.validate_role_binding_update,
    r.CLUSTER_ROLE_BINDINGS: cluster.validate_cluster_role_binding_update,
    r.PRIORITY_CLASSES: cluster.validate_priority_class_update,
    r.CERTIFICATE_SIGNING_REQUESTS: check_spec_immutable,
    r.CLUSTER_TRUST_BUNDLES: pod_certificates.validate_cluster_trust_bundle_update,
    r.POD_CERTIFICATE_REQUESTS: check_spec_immutable,
    r.STORAGE_VERSION_MIGRATIONS: check_spec_immutable,
    r.RUNTIME_CLASSES: cluster.validate_runtime_class_update,
    r.RESOURCE_CLAIMS: check_spec_immutable,
    r.RESOURCE_CLAIM_TEMPLATES: check_spec_immutable,
    r.RESOURCE_SLICES: devices.validate_resource_slice_update,
    r.EVENTS_V1: events.validate_new_event_update,
}
"""The functions that validate updates. Updates of other kinds are validated like new objects."""

_OWN_STATUS: Mapping[Resource, Callable[[Object], list[Cause]]] = {
    r.API_SERVICES: cluster.validate_condition_statuses,
    r.FLOW_SCHEMAS: cluster.validate_condition_types,
    r.PRIORITY_LEVEL_CONFIGURATIONS: cluster.validate_condition_types,
    r.SERVICE_CIDRS: lambda _: [],
}
"""The rules for statuses that the apiserver writes itself. Its start must not import the package `status`."""

_MAY_KEEP_INVALID = frozenset(
    {
        r.PODS, r.POD_TEMPLATES, r.REPLICATION_CONTROLLERS, r.DEPLOYMENTS, r.REPLICA_SETS, r.STATEFUL_SETS, r.DAEMON_SETS,
        r.JOBS, r.CRON_JOBS, r.SERVICES, r.ENDPOINTS, r.ENDPOINT_SLICES, r.INGRESSES, r.INGRESS_CLASSES,
        r.PERSISTENT_VOLUMES, r.PERSISTENT_VOLUME_CLAIMS, r.STORAGE_CLASSES, r.CSI_DRIVERS, r.CSI_NODES,
        r.CSI_STORAGE_CAPACITIES, r.VOLUME_ATTACHMENTS, r.VOLUME_ATTRIBUTES_CLASSES, r.FLOW_SCHEMAS,
        r.PRIORITY_LEVEL_CONFIGURATIONS, r.RESOURCE_QUOTAS, r.RESOURCE_SLICES, r.MUTATING_ADMISSION_POLICIES,
        r.MUTATING_ADMISSION_POLICY_BINDINGS, r.VALIDATING_ADMISSION_POLICIES, r.VALIDATING_ADMISSION_POLICY_BINDINGS,
        r.RUNTIME_CLASSES, r.DEVICE_CLASSES, r.API_SERVICES,
    }
)  # fmt: skip
"""The kinds that earlier releases validated with fewer rules."""


def validate_create(resource: Resource, obj: Object, version: Resource | None = None) -> list[Cause]:
    """Validates a new object of the stored version.

    `version` is the client's version. It can have stricter rules than the stored one.
    """
    check = _CREATE.get(version or resource) or _CREATE.get(resource)
    return validate_metadata(resource, obj) + (check(obj) if check else [])


def validate_update(
    resource: Resource, new: Object, old: Object, subresource: str = "", version: Resource | None = None
) -> list[Cause]:
    """Validates an update. Objects of some kinds can keep invalid values that an earlier release has stored.

    Otherwise, a new rule for an immutable field would prevent the removal of the object's finalizers.
    """
    causes = _validate_changed_object(resource, new, old, subresource, version)
    if causes and resource in _MAY_KEEP_INVALID:
        stored = set(_CREATE[resource](old))
        causes = [cause for cause in causes if cause not in stored]
    if subresource == "status" and (found := _validate_status(resource, new, old)):
        causes = causes + drop_stored_causes(found, _validate_status(resource, old, old))
    return validate_metadata_update(resource, new, old) + causes


def _validate_status(resource: Resource, new: Object, old: Object) -> list[Cause]:
    if (own := _OWN_STATUS.get(resource)) is not None:
        return own(new)
    from k8sfromscratch.api.validation.status import RULES

    return [cause for rule in RULES.get(resource, ()) for cause in rule(new, old)]


def _validate_changed_object(
    resource: Resource, new: Object, old: Object, subresource: str, version: Resource | None
) -> list[Cause]:
    if resource == r.PODS:
        return pods.validate_pod_update(new, old, subresource)
    if subresource:
        return []
    update, create = _UPDATE.get(version or resource) or _UPDATE.get(resource), _CREATE.get(resource)
    if update is not None:
        return update(new, old)
    return create(new) if create else []
