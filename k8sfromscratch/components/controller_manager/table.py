"""Table of all controllers by upstream's names, and the selection with `--controllers`.

Only the last four do not exist upstream.
"""

from collections.abc import Callable, Mapping

from k8sfromscratch.components.controller_manager.controller import Context, Controller
from k8sfromscratch.components.controller_manager.controllers.addon_starter import addon_starter_controller
from k8sfromscratch.components.controller_manager.controllers.attachments import attach_detach_controller
from k8sfromscratch.components.controller_manager.controllers.autoscaling import horizontal_pod_autoscaler_controller
from k8sfromscratch.components.controller_manager.controllers.certificates import (
    csr_approving_controller,
    csr_cleaner_controller,
    csr_signing_controller,
    pod_certificate_request_cleaner_controller,
)
from k8sfromscratch.components.controller_manager.controllers.config_history import config_history_controller
from k8sfromscratch.components.controller_manager.controllers.device_taints import device_taint_eviction_controller
from k8sfromscratch.components.controller_manager.controllers.disruption import disruption_controller
from k8sfromscratch.components.controller_manager.controllers.garbage import garbage_collector_controller
from k8sfromscratch.components.controller_manager.controllers.jobs import (
    cronjob_controller,
    job_controller,
    ttl_after_finished_controller,
)
from k8sfromscratch.components.controller_manager.controllers.migrations import storage_version_migrator_controller
from k8sfromscratch.components.controller_manager.controllers.namespaces import (
    namespace_controller,
    root_ca_controller,
    serviceaccount_controller,
)
from k8sfromscratch.components.controller_manager.controllers.nodes import (
    node_ipam_controller,
    node_lifecycle_controller,
    pod_gc_controller,
    taint_eviction_controller,
    ttl_controller,
)
from k8sfromscratch.components.controller_manager.controllers.policies import policy_status_controller
from k8sfromscratch.components.controller_manager.controllers.quotas import resourcequota_controller
from k8sfromscratch.components.controller_manager.controllers.rbac import clusterrole_aggregation_controller
from k8sfromscratch.components.controller_manager.controllers.resource_claims import resource_claim_controller
from k8sfromscratch.components.controller_manager.controllers.service_cidrs import service_cidr_controller
from k8sfromscratch.components.controller_manager.controllers.service_sla import service_sla_controller
from k8sfromscratch.components.controller_manager.controllers.services import (
    endpoints_controller,
    endpointslice_controller,
    endpointslice_mirroring_controller,
    service_lb_controller,
)
from k8sfromscratch.components.controller_manager.controllers.start_order import start_order_controller
from k8sfromscratch.components.controller_manager.controllers.storage import (
    ephemeral_volume_controller,
    volume_binder_controller,
    volume_expander_controller,
)
from k8sfromscratch.components.controller_manager.controllers.storage_protection import (
    pv_protection_controller,
    pvc_protection_controller,
    vac_protection_controller,
)
from k8sfromscratch.components.controller_manager.controllers.tokens import (
    bootstrap_signer_controller,
    serviceaccount_token_controller,
    token_cleaner_controller,
)
from k8sfromscratch.components.controller_manager.controllers.workloads import (
    daemonset_controller,
    deployment_controller,
    replicaset_controller,
    replicationcontroller_controller,
    statefulset_controller,
)
from k8sfromscratch.components.controller_manager.options import ALL, Options

CONTROLLERS: Mapping[str, Callable[[Context], Controller]] = {
    "namespace-controller": namespace_controller,
    "serviceaccount-controller": serviceaccount_controller,
    "serviceaccount-token-controller": serviceaccount_token_controller,
    "bootstrap-signer-controller": bootstrap_signer_controller,
    "token-cleaner-controller": token_cleaner_controller,
    "root-ca-certificate-publisher-controller": root_ca_controller,
    "clusterrole-aggregation-controller": clusterrole_aggregation_controller,
    "deployment-controller": deployment_controller,
    "replicaset-controller": replicaset_controller,
    "replicationcontroller-controller": replicationcontroller_controller,
    "endpointslice-controller": endpointslice_controller,
    "endpointslice-mirroring-controller": endpointslice_mirroring_controller,
    "endpoints-controller": endpoints_controller,
    "service-lb-controller": service_lb_controller,
    "service-cidr-controller": service_cidr_controller,
    "daemonset-controller": daemonset_controller,
    "statefulset-controller": statefulset_controller,
    "job-controller": job_controller,
    "cronjob-controller": cronjob_controller,
    "resourcequota-controller": resourcequota_controller,
    "disruption-controller": disruption_controller,
    "horizontal-pod-autoscaler-controller": horizontal_pod_autoscaler_controller,
    "persistentvolume-binder-controller": volume_binder_controller,
    "persistentvolume-attach-detach-controller": attach_detach_controller,
    "persistentvolume-expander-controller": volume_expander_controller,
    "ephemeral-volume-controller": ephemeral_volume_controller,
    "persistentvolumeclaim-protection-controller": pvc_protection_controller,
    "persistentvolume-protection-controller": pv_protection_controller,
    "volumeattributesclass-protection-controller": vac_protection_controller,
    "resourceclaim-controller": resource_claim_controller,
    "certificatesigningrequest-approving-controller": csr_approving_controller,
    "certificatesigningrequest-signing-controller": csr_signing_controller,
    "certificatesigningrequest-cleaner-controller": csr_cleaner_controller,
    "podcertificaterequest-cleaner-controller": pod_certificate_request_cleaner_controller,
    "node-ipam-controller": node_ipam_controller,
    "node-lifecycle-controller": node_lifecycle_controller,
    "taint-eviction-controller": taint_eviction_controller,
    "device-taint-eviction-controller": device_taint_eviction_controller,
    "pod-garbage-collector-controller": pod_gc_controller,
    "ttl-after-finished-controller": ttl_after_finished_controller,
    "ttl-controller": ttl_controller,
    "garbage-collector-controller": garbage_collector_controller,
    "storage-version-migrator-controller": storage_version_migrator_controller,
    "validatingadmissionpolicy-status-controller": policy_status_controller,
    "service-sla-controller": service_sla_controller,
    "start-order-controller": start_order_controller,
    "config-history-controller": config_history_controller,
    "addon-starter-controller": addon_starter_controller,
}
OFF_BY_DEFAULT = ("bootstrap-signer-controller", "token-cleaner-controller")
"""Controllers that `*` does not select."""

ALIASES: Mapping[str, str] = {
    "bootstrapsigner": "bootstrap-signer-controller",
    "tokencleaner": "token-cleaner-controller",
    "namespace": "namespace-controller",
    "serviceaccount": "serviceaccount-controller",
    "serviceaccount-token": "serviceaccount-token-controller",
    "root-ca-cert-publisher": "root-ca-certificate-publisher-controller",
    "clusterrole-aggregation": "clusterrole-aggregation-controller",
    "deployment": "deployment-controller",
    "replicaset": "replicaset-controller",
    "replicationcontroller": "replicationcontroller-controller",
    "endpointslice": "endpointslice-controller",
    "endpointslicemirroring": "endpointslice-mirroring-controller",
    "endpoint": "endpoints-controller",
    "daemonset": "daemonset-controller",
    "statefulset": "statefulset-controller",
    "job": "job-controller",
    "cronjob": "cronjob-controller",
    "resourcequota": "resourcequota-controller",
    "disruption": "disruption-controller",
    "horizontalpodautoscaling": "horizontal-pod-autoscaler-controller",
    "persistentvolume-binder": "persistentvolume-binder-controller",
    "attachdetach": "persistentvolume-attach-detach-controller",
    "persistentvolume-expander": "persistentvolume-expander-controller",
    "ephemeral-volume": "ephemeral-volume-controller",
    "pvc-protection": "persistentvolumeclaim-protection-controller",
    "pv-protection": "persistentvolume-protection-controller",
    "resource-claim-controller": "resourceclaim-controller",
    "csrapproving": "certificatesigningrequest-approving-controller",
    "csrsigning": "certificatesigningrequest-signing-controller",
    "csrcleaner": "certificatesigningrequest-cleaner-controller",
    "nodeipam": "node-ipam-controller",
    "nodelifecycle": "node-lifecycle-controller",
    "podgc": "pod-garbage-collector-controller",
    "ttl-after-finished": "ttl-after-finished-controller",
    "ttl": "ttl-controller",
    "garbagecollector": "garbage-collector-controller",
}
"""Names that upstream used before v1.28 and still accepts."""


class UnknownController(ValueError):
    pass


def enabled_controllers(options: Options) -> list[str]:
    """Returns the names of the controllers to run, in the order of the table. Raises UnknownController.

    An explicit name has priority over `*`. Some controllers run only if the options contain what they need.
    """
    enabled: set[str] = set()
    disabled: set[str] = set()
    for selection in options.controllers:
        if selection == ALL:
            continue
        name = ALIASES.get(selection.removeprefix("-"), selection.removeprefix("-"))
        if name not in CONTROLLERS:
            raise UnknownController(f"unknown controller {name!r}; known controllers:  {', '.join(CONTROLLERS)}")
        (disabled if selection.startswith("-") else enabled).add(name)
    if not options.pools:
        disabled.add("node-ipam-controller")
    if not options.root_ca:
        disabled.add("root-ca-certificate-publisher-controller")
    if options.signer is None:
        disabled.add("certificatesigningrequest-signing-controller")
    if ALL in options.controllers:
        enabled |= CONTROLLERS.keys() - OFF_BY_DEFAULT
    return [name for name in CONTROLLERS if name in enabled - disabled]
