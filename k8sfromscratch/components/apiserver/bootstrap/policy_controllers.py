"""The default RBAC role of each controller, `system:controller:NAME`.

Each role is bound to the service account NAME in kube-system. The controller uses this account with
--use-service-account-credentials. Without the flag, the user of the controller manager needs all these rights.

The rules are those of upstream. They include the roles of controllers that only upstream's controller manager has.
Upstream has no controllers for start order and configuration history.
"""

from collections.abc import Mapping

from k8sfromscratch.api.objects import Object
from k8sfromscratch.components.apiserver.bootstrap.policy import (
    READ,
    Item,
    account,
    cluster_binding,
    cluster_role,
    events,
    rule,
)

_STORAGE, _DISCOVERY, _CERTIFICATES = "storage.k8s.io", "discovery.k8s.io", "certificates.k8s.io"
_DEVICES = "resource.k8s.io"
_MANAGED_PODS = "list watch create delete patch"

RULES: Mapping[str, tuple[Object, ...]] = {
    "attachdetach-controller": (
        rule("list watch", "", "persistentvolumes persistentvolumeclaims pods"),
        rule(READ, "", "nodes"),
        rule("patch update", "", "nodes/status"),
        rule("get create delete list watch", _STORAGE, "volumeattachments"),
        rule(READ, _STORAGE, "csidrivers csinodes"),
        events(),
    ),
    "certificate-controller": (
        rule(f"{READ} delete", _CERTIFICATES, "certificatesigningrequests"),
        rule("update", _CERTIFICATES, "certificatesigningrequests/status certificatesigningrequests/approval"),
        rule("approve", _CERTIFICATES, "signers", "kubernetes.io/kube-apiserver-client-kubelet"),
        rule(
            "sign",
            _CERTIFICATES,
            "signers",
            "kubernetes.io/legacy-unknown kubernetes.io/kube-apiserver-client"
            " kubernetes.io/kube-apiserver-client-kubelet kubernetes.io/kubelet-serving",
        ),
        rule("create", "authorization.k8s.io", "subjectaccessreviews"),
        events(),
    ),
    "clusterrole-aggregation-controller": (
        rule(f"escalate {READ} update patch", "rbac.authorization.k8s.io", "clusterroles"),
    ),
    "config-history-controller": (
        rule(f"{READ} create patch delete", "", "configmaps secrets"),
        rule("patch", "apps", "daemonsets deployments statefulsets"),
        rule("list", "apps", "controllerrevisions replicasets"),
        events(),
    ),
    "cronjob-controller": (
        rule(f"{READ} update", "batch", "cronjobs"),
        rule(f"{READ} create update delete patch", "batch", "jobs"),
        rule("update", "batch", "cronjobs/status cronjobs/finalizers"),
        rule("list watch delete", "", "pods"),
        events(),
    ),
    "daemon-set-controller": (
        rule(READ, "apps extensions", "daemonsets"),
        rule("update", "apps extensions", "daemonsets/status daemonsets/finalizers"),
        rule("list watch", "", "nodes"),
        rule(_MANAGED_PODS, "", "pods"),
        rule("create", "", "pods/binding"),
        rule(f"{READ} create delete update patch", "apps", "controllerrevisions"),
        events(),
    ),
    "deployment-controller": (
        rule(f"{READ} update", "apps extensions", "deployments"),
        rule("update", "apps extensions", "deployments/status deployments/finalizers"),
        rule(f"{READ} create update patch delete", "apps extensions", "replicasets"),
        rule(f"{READ} update", "", "pods"),
        events(),
    ),
    "device-taint-eviction-controller": (
        rule(f"{READ} delete", "", "pods"),
        rule("update patch", "", "pods/status"),
        rule(READ, _DEVICES, "resourceclaims resourceslices deviceclasses devicetaintrules"),
        rule("update patch", _DEVICES, "devicetaintrules/status"),
        events(),
    ),
    "disruption-controller": (
        rule(READ, "apps extensions", "deployments replicasets"),
        rule(READ, "apps", "statefulsets"),
        rule(READ, "", "replicationcontrollers"),
        rule(READ, "policy", "poddisruptionbudgets"),
        rule("update", "policy", "poddisruptionbudgets/status"),
        rule("patch update", "", "pods/status"),
        rule("get", "*", "*/scale"),
        events(),
    ),
    "endpoint-controller": (
        rule(READ, "", "services pods"),
        rule(f"{READ} create update delete", "", "endpoints"),
        rule("create", "", "endpoints/restricted"),
        events(),
    ),
    "endpointslice-controller": (
        rule(READ, "", "services pods nodes"),
        rule("update", "", "services/finalizers"),
        rule(f"{READ} create update delete", _DISCOVERY, "endpointslices"),
        events(),
    ),
    "endpointslicemirroring-controller": (
        rule(READ, "", "services endpoints"),
        rule("update", "", "services/finalizers endpoints/finalizers"),
        rule(f"{READ} create update delete", _DISCOVERY, "endpointslices"),
        events(),
    ),
    "ephemeral-volume-controller": (
        rule(READ, "", "pods"),
        rule("update", "", "pods/finalizers"),
        rule(f"{READ} create", "", "persistentvolumeclaims"),
        events(),
    ),
    "expand-controller": (
        rule(f"{READ} update patch", "", "persistentvolumes"),
        rule("update patch", "", "persistentvolumeclaims/status"),
        rule(READ, "", "persistentvolumeclaims"),
        rule("get", "", "services"),
        events(),
    ),
    "generic-garbage-collector": (rule(f"{READ} patch update delete", "*", "*"), events()),
    "horizontal-pod-autoscaler": (
        rule(READ, "autoscaling", "horizontalpodautoscalers"),
        rule("update", "autoscaling", "horizontalpodautoscalers/status"),
        rule("get update", "*", "*/scale"),
        rule("list watch", "", "pods"),
        rule("list watch", "metrics.k8s.io", "pods"),
        rule(READ, "custom.metrics.k8s.io", "*"),
        rule(READ, "external.metrics.k8s.io", "*"),
        events(),
    ),
    "job-controller": (
        rule(f"{READ} update patch", "batch", "jobs"),
        rule("update", "batch", "jobs/status jobs/finalizers"),
        rule(_MANAGED_PODS, "", "pods"),
        events(),
    ),
    "legacy-service-account-token-cleaner": (
        rule("get", "", "configmaps", "kube-apiserver-legacy-service-account-token-tracking"),
        rule("delete patch", "", "secrets"),
    ),
    "namespace-controller": (
        rule(f"{READ} delete", "", "namespaces"),
        rule("update", "", "namespaces/finalize namespaces/status"),
        rule(f"{READ} delete deletecollection", "*", "*"),
    ),
    "node-controller": (
        rule(f"{READ} update delete patch", "", "nodes"),
        rule("patch update", "", "nodes/status pods/status"),
        rule(f"{READ} delete", "", "pods"),
        events(),
    ),
    "persistent-volume-binder": (
        rule(f"{READ} update create delete", "", "persistentvolumes"),
        rule("update", "", "persistentvolumes/status persistentvolumeclaims/status"),
        rule(f"{READ} update", "", "persistentvolumeclaims"),
        rule(f"{READ} create delete", "", "pods"),
        rule(READ, _STORAGE, "storageclasses"),
        rule("list watch", "", "nodes"),
        rule("get", "", "services"),
        rule("watch", "", "events"),
        events(),
    ),
    "podcertificaterequestcleaner": (rule(f"{READ} delete", _CERTIFICATES, "podcertificaterequests"),),
    "pod-garbage-collector": (
        rule("list watch delete", "", "pods"),
        rule(READ, "", "nodes"),
        rule("patch", "", "pods/status"),
    ),
    "pv-protection-controller": (rule(f"{READ} update", "", "persistentvolumes"), events()),
    "pvc-protection-controller": (
        rule(f"{READ} update", "", "persistentvolumeclaims"),
        rule("update", "", "persistentvolumeclaims/status"),
        rule(READ, "", "pods"),
        events(),
    ),
    "replicaset-controller": (
        rule(f"{READ} update", "apps extensions", "replicasets"),
        rule("update", "apps extensions", "replicasets/status replicasets/finalizers"),
        rule(_MANAGED_PODS, "", "pods"),
        events(),
    ),
    "replication-controller": (
        rule(f"{READ} update", "", "replicationcontrollers"),
        rule("update", "", "replicationcontrollers/status replicationcontrollers/finalizers"),
        rule(_MANAGED_PODS, "", "pods"),
        events(),
    ),
    "resource-claim-controller": (
        rule(READ, "", "pods"),
        rule("update", "", "pods/finalizers"),
        rule("patch update", "", "pods/status"),
        rule(f"{READ} create update patch delete", _DEVICES, "resourceclaims"),
        rule("patch update", _DEVICES, "resourceclaims/status resourceclaims/binding"),
        events(),
    ),
    "resourcequota-controller": (rule("list watch", "*", "*"), rule("update", "", "resourcequotas/status"), events()),
    "root-ca-cert-publisher": (rule("create update", "", "configmaps"), events()),
    "route-controller": (rule("list watch", "", "nodes"), rule("patch", "", "nodes/status"), events()),
    "selinux-warning-controller": (
        rule(READ, "", "persistentvolumeclaims persistentvolumes pods"),
        rule(READ, _STORAGE, "csidrivers"),
        events(),
    ),
    "service-account-controller": (rule("create", "", "serviceaccounts"), events()),
    "service-cidrs-controller": (
        rule(f"{READ} patch update", "networking.k8s.io", "servicecidrs"),
        rule("patch update", "networking.k8s.io", "servicecidrs/finalizers servicecidrs/status"),
        rule(READ, "networking.k8s.io", "ipaddresses"),
        events(),
    ),
    "service-controller": (
        rule(READ, "", "services"),
        rule("patch update", "", "services/status"),
        rule("list watch", "", "nodes"),
        events(),
    ),
    "start-order-controller": (rule("list watch", "*", "*"), rule("patch", "", "pods"), events()),
    "statefulset-controller": (
        rule(READ, "apps", "statefulsets"),
        rule("update", "apps", "statefulsets/status statefulsets/finalizers"),
        rule(f"{READ} create delete update patch", "", "pods"),
        rule("update", "", "pods/finalizers"),
        rule(f"{READ} create delete update patch", "apps", "controllerrevisions"),
        rule(f"{READ} create update delete", "", "persistentvolumeclaims"),
        events(),
    ),
    "storage-version-migrator-controller": (
        rule("list patch", "*", "*"),
        rule(READ, "storagemigration.k8s.io", "storageversionmigrations"),
        rule("update", "storagemigration.k8s.io", "storageversionmigrations/status"),
        events(),
    ),
    "ttl-after-finished-controller": (rule(f"{READ} delete", "batch", "jobs"), events()),
    "ttl-controller": (rule("update patch list watch", "", "nodes"), events()),
    "volumeattributesclass-protection-controller": (
        rule(f"{READ} update", _STORAGE, "volumeattributesclasses"),
        rule(READ, "", "persistentvolumeclaims persistentvolumes"),
        events(),
    ),
    "validatingadmissionpolicy-status-controller": (
        rule(READ, "admissionregistration.k8s.io", "validatingadmissionpolicies"),
        rule("get patch update", "admissionregistration.k8s.io", "validatingadmissionpolicies/status"),
        events(),
    ),
}


def _items(name: str, rules: tuple[Object, ...]) -> tuple[Item, Item]:
    role_name = f"system:controller:{name}"
    return cluster_role(role_name, *rules), cluster_binding(role_name, account("kube-system", name))


CONTROLLERS: tuple[Item, ...] = tuple(item for name, rules in RULES.items() for item in _items(name, rules))
