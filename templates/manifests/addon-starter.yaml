# The rights of the controller that starts the ingress controller and the volume provisioner when an object needs them.
# The policy comes first, so that the role never applies without it.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: addon-starter
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [apps]
      apiVersions: [v1]
      resources: [deployments, daemonsets]
      resourceNames: [ingress-nginx-controller, local-path-provisioner, shared-provisioner]
      operations: [UPDATE]
  matchConditions:
  - name: starter
    expression: request.userInfo.username == 'system:serviceaccount:kube-system:addon-starter-controller'
  variables:
  - name: key
    expression: "'k8sfromscratch.io/waits-for-demand'"
  - name: pair
    expression: "[dyn(object), dyn(oldObject)]"
  validations:
  # Upstream's apiserver 1.34.3 itself raises the deprecated annotation when a DaemonSet's template changes.
  - message: the starter may only remove the annotation of a waiting workload
    expression: >-
      variables.key in oldObject.metadata.annotations && !(variables.key in object.metadata.?annotations.orValue({}))
      && variables.pair.all(each,
        each.metadata.all(key, key in ['annotations', 'generation', 'managedFields']
          || variables.pair[0].metadata[key] == variables.pair[1].metadata[key])
        && each.metadata.?annotations.orValue({}).all(key, key in [variables.key, 'deprecated.daemonset.template.generation']
          || object.metadata.annotations[key] == oldObject.metadata.annotations[key]))
  - message: the starter may only set the declared replicas, or remove the selector of a waiting DaemonSet
    expression: >-
      variables.pair.all(each,
        each.spec.all(key, key == 'template' || variables.pair[0].spec[key] == variables.pair[1].spec[key]
          || key == 'replicas' && variables.pair[1].spec.replicas == 0
          && string(variables.pair[0].spec.replicas) == oldObject.metadata.annotations[variables.key])
        && each.spec.template.spec.all(key, key == 'nodeSelector'
          || variables.pair[0].spec.template.spec[key] == variables.pair[1].spec.template.spec[key])
        && each.spec.template.spec.?nodeSelector.orValue({}).all(key, key == variables.key
          || object.spec.template.spec.nodeSelector[key] == oldObject.spec.template.spec.nodeSelector[key]))
      && object.spec.template.metadata == oldObject.spec.template.metadata
      && !(variables.key in object.spec.template.spec.?nodeSelector.orValue({}))
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: addon-starter
spec:
  policyName: addon-starter
  validationActions: [Deny]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:controller:addon-starter-controller
rules:
- apiGroups: [networking.k8s.io]
  resources: [ingresses, ingressclasses]
  verbs: [list, watch]
- apiGroups: [gateway.networking.k8s.io]
  resources: [gateways, gatewayclasses]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: system:controller:addon-starter-controller
  namespace: kube-system
rules:
- apiGroups: [apps]
  resources: [deployments]
  resourceNames: [ingress-nginx-controller]
  verbs: [patch]
- apiGroups: [apps]
  resources: [daemonsets]
  resourceNames: [local-path-provisioner, shared-provisioner]
  verbs: [patch]
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:controller:addon-starter-controller
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:controller:addon-starter-controller
subjects:
- {kind: ServiceAccount, name: addon-starter-controller, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: system:controller:addon-starter-controller
  namespace: kube-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: system:controller:addon-starter-controller
subjects:
- {kind: ServiceAccount, name: addon-starter-controller, namespace: kube-system}
