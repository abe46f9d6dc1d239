"""Sets the default values of fields that a manifest does not contain.

`set_defaults(resource, obj)` changes a decoded object, before admission and validation. The published schemas contain
no defaults, so a table of inputs and outputs compares these functions with upstream (tests/fast/cluster/api/defaults.yaml).

Other code sets the values that depend on the cluster. Admission plugins set service accounts and tolerations,
allocators set IP addresses and node ports, and the apiserver sets most initial statuses.

Source: the defaults.go of each group in pkg/apis.
"""

from collections.abc import Callable, Mapping

from k8sfromscratch.api import registry as r
from k8sfromscratch.api.defaults import cluster, network, pods, volumes, workloads
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.resource import Resource

DEFAULTS: Mapping[tuple[str, str], Callable[[Object], None]] = {
    (resource.api_version, resource.kind): function
    for resource, function in {
        r.PODS: pods.set_pod_defaults,
        r.POD_TEMPLATES: workloads.set_pod_template_defaults,
        r.REPLICATION_CONTROLLERS: workloads.set_replication_controller_defaults,
        r.DEPLOYMENTS: workloads.set_deployment_defaults,
        r.REPLICA_SETS: workloads.set_replica_set_defaults,
        r.STATEFUL_SETS: workloads.set_stateful_set_defaults,
        r.DAEMON_SETS: workloads.set_daemon_set_defaults,
        r.JOBS: workloads.set_job_defaults,
        r.CRON_JOBS: workloads.set_cron_job_defaults,
        r.HORIZONTAL_POD_AUTOSCALERS: workloads.set_horizontal_pod_autoscaler_defaults,
        r.HORIZONTAL_POD_AUTOSCALERS_V1: workloads.set_horizontal_pod_autoscaler_v1_defaults,
        r.SERVICES: network.set_service_defaults,
        r.ENDPOINTS: network.set_endpoints_defaults,
        r.ENDPOINT_SLICES: network.set_endpoint_slice_defaults,
        r.INGRESS_CLASSES: network.set_ingress_class_defaults,
        r.NETWORK_POLICIES: network.set_network_policy_defaults,
        r.PERSISTENT_VOLUMES: volumes.set_persistent_volume_defaults,
        r.PERSISTENT_VOLUME_CLAIMS: volumes.set_persistent_volume_claim_defaults,
        r.STORAGE_CLASSES: volumes.set_storage_class_defaults,
        r.CSI_DRIVERS: volumes.set_csi_driver_defaults,
        r.NAMESPACES: cluster.set_namespace_defaults,
        r.NODES: cluster.set_node_defaults,
        r.SECRETS: cluster.set_secret_defaults,
        r.LIMIT_RANGES: cluster.set_limit_range_defaults,
        r.ROLE_BINDINGS: cluster.set_role_binding_defaults,
        r.CLUSTER_ROLE_BINDINGS: cluster.set_role_binding_defaults,
        r.PRIORITY_CLASSES: cluster.set_priority_class_defaults,
        r.VALIDATING_WEBHOOK_CONFIGURATIONS: cluster.set_validating_webhook_defaults,
        r.MUTATING_WEBHOOK_CONFIGURATIONS: cluster.set_mutating_webhook_defaults,
        r.MUTATING_ADMISSION_POLICIES: cluster.set_admission_policy_defaults,
        r.MUTATING_ADMISSION_POLICY_BINDINGS: cluster.set_admission_policy_binding_defaults,
        r.VALIDATING_ADMISSION_POLICIES: cluster.set_admission_policy_defaults,
        r.VALIDATING_ADMISSION_POLICY_BINDINGS: cluster.set_admission_policy_binding_defaults,
        r.CUSTOM_RESOURCE_DEFINITIONS: cluster.set_custom_resource_definition_defaults,
        r.API_SERVICES: cluster.set_api_service_defaults,
        r.FLOW_SCHEMAS: cluster.set_flow_schema_defaults,
        r.PRIORITY_LEVEL_CONFIGURATIONS: cluster.set_priority_level_configuration_defaults,
        r.POD_CERTIFICATE_REQUESTS: cluster.set_pod_certificate_request_defaults,
        r.RESOURCE_CLAIMS: cluster.set_resource_claim_defaults,
        r.RESOURCE_CLAIM_TEMPLATES: cluster.set_resource_claim_template_defaults,
    }.items()
} | {("authentication.k8s.io/v1", "TokenRequest"): cluster.set_token_request_defaults}
"""Functions by (apiVersion, kind). Other kinds have no defaults in upstream either."""


def set_defaults(kind: Resource | tuple[str, str], obj: Object) -> None:
    """Sets the defaults of an object. `kind` is a resource or (apiVersion, kind), as in `api.schema.decode`."""
    function = DEFAULTS.get((kind.api_version, kind.kind) if isinstance(kind, Resource) else kind)
    if function is not None:
        function(obj)
