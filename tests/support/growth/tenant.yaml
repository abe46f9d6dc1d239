# One tenant of the churn: workloads that run on the simulated nodes, and what administrators add for the tenant.
# $name is new in each round. It is the name of the namespace, and the default name of each object.
- {kind: Namespace, metadata: {labels: {pod-security.kubernetes.io/enforce: baseline}}}
- {kind: ResourceQuota, spec: {hard: {pods: "30", configmaps: "2"}}}
- {kind: LimitRange, spec: {limits: [{type: Container, defaultRequest: {cpu: 10m}}]}}
- {kind: ServiceAccount}
- {kind: Role, rules: [{apiGroups: ["", $name.example.org], resources: [pods, configmaps, widgets], verbs: ["*"]}]}
- kind: RoleBinding
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: $name}
  subjects: &subjects [{kind: ServiceAccount, name: $name, namespace: $name}]
- {kind: ClusterRoleBinding, roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}, subjects: *subjects}
- {kind: PriorityLevelConfiguration, spec: {type: Limited, limited: {limitResponse: {type: Reject}}}}
- kind: FlowSchema
  spec:
    priorityLevelConfiguration: {name: $name}
    rules:
      - subjects: [{kind: ServiceAccount, serviceAccount: {name: $name, namespace: $name}}]
        resourceRules: [{verbs: ["*"], apiGroups: ["*"], resources: ["*"], namespaces: ["*"]}]
- kind: CustomResourceDefinition
  metadata: {name: widgets.$name.example.org}
  spec:
    group: $name.example.org
    scope: Namespaced
    names: {plural: widgets, kind: Widget}
    versions:
      - name: v1
        served: true
        storage: true
        subresources: {status: {}}
        schema:
          openAPIV3Schema:
            type: object
            properties:
              spec:
                type: object
                properties: {owner: {type: string, maxLength: 63, pattern: ^$name}}
                x-kubernetes-validations: [{rule: "self.owner == '$name'"}]
- kind: ValidatingAdmissionPolicy
  spec:
    matchConstraints:
      namespaceSelector: &own {matchLabels: {kubernetes.io/metadata.name: $name}}
      resourceRules: &rules [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [configmaps]}]
    validations: [{expression: "object.metadata.name != '$name-denied'"}]
- {kind: ValidatingAdmissionPolicyBinding, spec: {policyName: $name, validationActions: [Deny]}}
- kind: ValidatingWebhookConfiguration
  webhooks:
    - name: $name.example.org
      clientConfig: {url: "https://127.0.0.1:8$number/$name"}  # no server listens there
      namespaceSelector: *own
      rules: *rules
      failurePolicy: Ignore
      sideEffects: None
      admissionReviewVersions: [v1]
- {kind: PriorityClass, value: 1, preemptionPolicy: Never}
- {kind: StorageClass, provisioner: k8sfromscratch.io/local-path, volumeBindingMode: WaitForFirstConsumer}
- kind: Deployment
  spec:
    replicas: 2
    selector: &web {matchLabels: &web-labels {$name: web}}
    template:
      metadata: {labels: *web-labels}
      spec:
        serviceAccountName: $name
        priorityClassName: $name
        topologySpreadConstraints:
          - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: *web}
        containers: &containers [{name: main, image: $name}]
- {kind: Service, spec: {type: NodePort, selector: *web-labels, ports: [{port: 80}]}}
- kind: Ingress
  spec: {rules: [{host: $name.example.org, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: $name, port: {number: 80}}}}]}}]}
- {kind: NetworkPolicy, spec: {podSelector: *web, ingress: [{from: [{namespaceSelector: *own}]}]}}
- {kind: PodDisruptionBudget, spec: {maxUnavailable: 1, selector: *web}}
- {kind: HorizontalPodAutoscaler, spec: {minReplicas: 2, maxReplicas: 3, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: $name}}}
- kind: StatefulSet
  spec:
    selector: {matchLabels: {$name: database}}
    template: {metadata: {labels: {$name: database}}, spec: {containers: *containers}}
    volumeClaimTemplates:
      - {metadata: {name: data}, spec: {storageClassName: $name, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
- kind: Job
  spec:
    ttlSecondsAfterFinished: 86400
    template:
      metadata: {annotations: {k8sfromscratch.io/simulated-failures: "1"}}
      spec: &once {restartPolicy: Never, containers: *containers}
- {kind: CronJob, spec: {schedule: "* * * * *", jobTemplate: {spec: {template: {spec: *once}}}}}
# This pod is never scheduled.
- kind: Pod
  spec:
    serviceAccountName: $name
    nodeSelector: {$name: missing}
    containers: [{name: main, image: $name, resources: {limits: {example.org/$name: "1"}}}]
# Pod Security rejects the pods of this ReplicaSet, so its controller retries until the end.
- kind: ReplicaSet
  spec:
    selector: {matchLabels: {$name: rejected}}
    template: {metadata: {labels: {$name: rejected}}, spec: {hostPID: true, containers: *containers}}
