apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: daskclusters.kubernetes.dask.org}
spec:
  group: kubernetes.dask.org
  scope: Namespaced
  names: {kind: DaskCluster, plural: daskclusters}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: daskworkergroups.kubernetes.dask.org}
spec:
  group: kubernetes.dask.org
  scope: Namespaced
  names: {kind: DaskWorkerGroup, plural: daskworkergroups}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
    subresources: {scale: {specReplicasPath: .spec.worker.replicas, statusReplicasPath: .status.replicas}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: dask}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: application-dask}
rules:
- {apiGroups: [kubernetes.dask.org], resources: ["*"], verbs: ["*"]}
- {apiGroups: ["", apps], resources: [pods, pods/status, services, services/status, deployments, events], verbs: ["*"]}
- {apiGroups: ["", apiextensions.k8s.io], resources: [namespaces, customresourcedefinitions], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: application-dask}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: application-dask}
subjects: [{kind: ServiceAccount, name: dask, namespace: dask}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: operator}
spec:
  selector: {matchLabels: {app: operator}}
  template:
    metadata: {labels: {app: operator}}
    spec:
      serviceAccountName: dask
      containers:
      - name: operator
        image: dask:2026.3.0
        command: [kopf, run, --module=dask_kubernetes.operator.controller, --namespace=dask, --standalone]
