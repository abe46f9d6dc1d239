apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: applications.argoproj.io}
spec:
  group: argoproj.io
  scope: Namespaced
  names: {kind: Application, plural: applications}
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: appprojects.argoproj.io}
spec:
  group: argoproj.io
  scope: Namespaced
  names: {kind: AppProject, plural: appprojects}
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: argocd}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: application-argocd}
rules:
- {apiGroups: ["*"], resources: ["*"], verbs: ["*"]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: application-argocd}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: application-argocd}
subjects: [{kind: ServiceAccount, name: argocd, namespace: argocd}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: argocd-cm, labels: {app.kubernetes.io/part-of: argocd}}
---
apiVersion: v1
kind: Secret
metadata: {name: argocd-secret, labels: {app.kubernetes.io/part-of: argocd}}
stringData: {server.secretkey: unused-without-the-web-server}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: argocd}
spec:
  selector: {matchLabels: {app: argocd}}
  template:
    metadata: {labels: {app: argocd}}
    spec:
      serviceAccountName: argocd
      containers:
      - name: controller
        image: argocd:3.4.3
        args: [argocd-application-controller, "--redis=localhost:6379", "--repo-server=localhost:8081"]
        readinessProbe: {httpGet: {path: /healthz, port: 8082}, periodSeconds: 2}
      - name: repositories
        image: argocd:3.4.3
        args: [argocd-repo-server, "--redis=localhost:6379"]
        env: [{name: ARGOCD_GPG_ENABLED, value: "false"}]
        readinessProbe: {tcpSocket: {port: 8081}, periodSeconds: 2}
      - {name: redis, image: "redis:7.0"}
