# Audit policy of the apiservers. The first matching rule applies.
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
omitManagedFields: true
rules:
# Objects with credentials: log the request without its content.
- level: Metadata
  resources:
  - group: ""
    resources: [secrets, configmaps, serviceaccounts/token]
  - group: authentication.k8s.io
    resources: [tokenreviews]
# Health checks, metrics, discovery and documentation.
- level: None
  nonResourceURLs: ["/healthz*", "/livez*", "/readyz*", "/metrics", "/version", "/api*", "/openapi*"]
# Objects that components renew frequently.
- level: None
  resources:
  - group: coordination.k8s.io
    resources: [leases]
  - group: ""
    resources: [events]
  - group: events.k8s.io
    resources: [events]
- level: None
  userGroups: [system:nodes]
  resources:
  - group: ""
    resources: [nodes/status, pods/status]
# Reads of our add-ons. They are rare, and workers hold most of these credentials.
- level: Metadata
  users:
  - system:kube-proxy
  - system:serviceaccount:kube-system:addon-starter-controller
  - system:serviceaccount:kube-system:coredns
  - system:serviceaccount:kube-system:ingress-nginx
  - system:serviceaccount:kube-system:local-path-provisioner
  - system:serviceaccount:kube-system:metrics-api
  - system:serviceaccount:kube-system:service-sla-controller
  verbs: [get, list, watch]
# Reads of the cluster's other components.
- level: None
  userGroups: [system:nodes]
  verbs: [get, list, watch]
- level: None
  users: [system:apiserver, system:kube-controller-manager, system:kube-scheduler]
  verbs: [get, list, watch]
- level: None
  userGroups: [system:serviceaccounts:kube-system]
  verbs: [get, list, watch]
# All other reads.
- level: Metadata
  verbs: [get, list, watch]
# All changes, with the object that was sent.
- level: Request
