"""The keys of annotations that several parts of the cluster read or write."""

API_APPROVAL = "api-approved.kubernetes.io"
APP_ARMOR_PREFIX = "container.apparmor.security.beta.kubernetes.io/"
DEFAULT_INGRESS_CLASS = "ingressclass.kubernetes.io/is-default-class"
LAST_CHANGE_TRIGGER = "endpoints.kubernetes.io/last-change-trigger-time"
POD_DELETION_COST = "controller.kubernetes.io/pod-deletion-cost"
SECCOMP_CONTAINER_PREFIX = "container.seccomp.security.alpha.kubernetes.io/"
SECCOMP_POD = "seccomp.security.alpha.kubernetes.io/pod"
