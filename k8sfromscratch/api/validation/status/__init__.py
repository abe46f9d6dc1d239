"""Validates the status of built-in kinds. The parent package imports these rules at the first update of a status.

Each rule receives the new and the stored object. The parent package drops the causes that the stored status already has.
A rule must accept all that our earlier controllers and kubelets write, because they still run during an upgrade.
"""

from collections.abc import Callable, Mapping

from k8sfromscratch.api import registry as r
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.validation.devices import validate_resource_claim_status
from k8sfromscratch.api.validation.status import cluster, conditions, devices, jobs, pods
from k8sfromscratch.api.validation.status.counts import Counts

_REPLICAS = ("replicas", "observedGeneration")
_READY = ("readyReplicas", "availableReplicas")
_DAEMONS = (
    "currentNumberScheduled", "numberMisscheduled", "desiredNumberScheduled", "numberReady", "observedGeneration",
    "updatedNumberScheduled", "numberAvailable", "numberUnavailable", "collisionCount",
)  # fmt: skip
_REPLICA_SET = Counts((*_REPLICAS, "terminatingReplicas"), ("fullyLabeledReplicas", *_READY))
_DEPLOYMENT = Counts(
    (*_REPLICAS, "unavailableReplicas", "terminatingReplicas", "collisionCount"), ("updatedReplicas", *_READY)
)
_STATEFUL_SET = Counts(
    (*_REPLICAS, "collisionCount"), ("currentReplicas", "updatedReplicas", *_READY), "status.readyReplicas"
)
_BUDGET = Counts(("disruptionsAllowed", "currentHealthy", "desiredHealthy", "expectedPods"))

RULES: Mapping[Resource, tuple[Callable[[Object, Object], list[Cause]], ...]] = {
    r.PODS: (pods.validate_pod,),
    r.REPLICATION_CONTROLLERS: (_REPLICA_SET.validate,),
    r.REPLICA_SETS: (_REPLICA_SET.validate,),
    r.DEPLOYMENTS: (_DEPLOYMENT.validate,),
    r.STATEFUL_SETS: (_STATEFUL_SET.validate,),
    r.DAEMON_SETS: (Counts(_DAEMONS).validate,),
    r.JOBS: (Counts(("active", "succeeded", "failed", "ready", "terminating")).validate, jobs.validate_job),
    r.HORIZONTAL_POD_AUTOSCALERS: (Counts(("currentReplicas", "desiredReplicas")).validate,),
    r.POD_DISRUPTION_BUDGETS: (conditions.validate_conditions, _BUDGET.validate),
    r.SERVICES: (cluster.validate_service,),
    r.INGRESSES: (cluster.validate_load_balancer,),
    r.NAMESPACES: (cluster.validate_namespace,),
    r.NODES: (cluster.validate_node_resources, cluster.validate_node_addresses),
    r.RESOURCE_QUOTAS: (cluster.validate_resource_quota,),
    r.PERSISTENT_VOLUME_CLAIMS: (cluster.validate_volume_claim,),
    r.VOLUME_ATTACHMENTS: (cluster.validate_volume_attachment,),
    r.RESOURCE_CLAIMS: (
        validate_resource_claim_status,
        conditions.validate_device_conditions,
        devices.validate_devices,
    ),
    r.DEVICE_TAINT_RULES: (conditions.validate_conditions,),
    r.STORAGE_VERSION_MIGRATIONS: (conditions.validate_conditions,),
    r.VALIDATING_ADMISSION_POLICIES: (conditions.validate_conditions, cluster.validate_type_checking),
}
