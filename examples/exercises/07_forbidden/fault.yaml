apiVersion: v1
kind: Namespace
metadata: {name: forbidden}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: reporter, namespace: forbidden}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: reporter, namespace: forbidden}
rules: [{apiGroups: [""], resources: [deployments], verbs: [list]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: reporter, namespace: forbidden}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: reporter}
subjects: [{kind: ServiceAccount, name: reporter, namespace: forbidden}]
