# Valid objects in which as many fields as possible are set.  test_odd_objects.py changes one field at a time.
# A field that is valid only beside others needs them here.

- kind: CustomResourceDefinition
  metadata: &metadata
    name: widgets.example.com
    annotations: {example.com/a: b}
    labels: {example.com/a: b}
    ownerReferences: [{apiVersion: v1, kind: Node, name: a, uid: a, controller: true, blockOwnerDeletion: false}]
    managedFields: [{manager: a, operation: Update, apiVersion: v1, time: "2024-01-01T00:00:00Z", fieldsType: FieldsV1, fieldsV1: {}}]
  spec:
    group: example.com
    scope: Namespaced
    names: &names {plural: widgets, singular: widget, kind: Widget, listKind: WidgetList, shortNames: [wi], categories: [all]}
    conversion:
      strategy: Webhook
      webhook:
        clientConfig: {service: {namespace: default, name: a, path: /a, port: 443}}
        conversionReviewVersions: [v1]
    versions:
      - name: v1
        served: true
        storage: true
        deprecated: true
        deprecationWarning: use another
        additionalPrinterColumns: [{name: Size, type: integer, jsonPath: .spec.size, description: its size, format: int32, priority: 1}]
        selectableFields: [{jsonPath: .spec.color}]
        subresources:
          status: {}
          scale: {specReplicasPath: .spec.size, statusReplicasPath: .status.size, labelSelectorPath: .status.selector}
        schema:
          openAPIV3Schema:
            type: object
            properties:
              spec:
                type: object
                x-kubernetes-validations: [{rule: self.size > 0, message: too small, messageExpression: "'too small'", reason: FieldValueInvalid, fieldPath: .size}]
                properties:
                  size: {type: integer, minimum: 0, maximum: 9, default: 1, nullable: true}
                  color: {type: string, pattern: ^r, enum: [red]}
                  items: {type: array, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [a], items: {type: object, required: [a], properties: {a: {type: string}}}}
                  map: {type: object, x-kubernetes-map-type: atomic, additionalProperties: {type: string}}
                  port: {x-kubernetes-int-or-string: true}
              status:
                type: object
                properties: {size: {type: integer}, selector: {type: string}}
  status:
    acceptedNames: *names
    conditions: [{type: Established, status: "True", reason: A, message: a, lastTransitionTime: "2024-01-01T00:00:00Z"}]
    storedVersions: [v1]

- kind: CustomResourceDefinition
  metadata: {name: widgets.example.com}
  spec:
    group: example.com
    scope: Cluster
    names: {plural: widgets, kind: Widget}
    conversion: {strategy: Webhook, webhook: {clientConfig: {url: "https://localhost:1/"}, conversionReviewVersions: [v1]}}
    versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]

- kind: APIService
  metadata: {<<: *metadata, name: v1.example.org}
  spec:
    group: example.org
    version: v1
    groupPriorityMinimum: 10
    versionPriority: 10
    insecureSkipTLSVerify: true
    service: {namespace: default, name: a, port: 443}
  status:
    conditions: &conditions [{type: Available, status: "True", reason: A, message: a, lastTransitionTime: "2024-01-01T00:00:00Z"}]

- kind: ValidatingWebhookConfiguration
  metadata: {<<: *metadata, name: a}
  webhooks:
    - &called
      # It is called for the config maps that the test creates.  Its service does not exist.
      name: a.example.com
      clientConfig: {service: {namespace: default, name: a, path: /a, port: 443}}
      rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [configmaps], scope: "*"}]
      failurePolicy: Ignore
      matchPolicy: Equivalent
      matchConditions: [{name: a, expression: "true"}]
      namespaceSelector: &selector {matchLabels: {}, matchExpressions: [{key: a, operator: NotIn, values: [b]}]}
      objectSelector: *selector
      sideEffects: None
      timeoutSeconds: 1
      admissionReviewVersions: [v1]
    - &other
      name: b.example.com
      clientConfig: {url: "https://localhost:1/"}
      rules: [{apiGroups: [example.com], apiVersions: [v1], operations: [CREATE], resources: [widgets]}]
      sideEffects: None
      admissionReviewVersions: [v1]

- kind: MutatingWebhookConfiguration
  metadata: {<<: *metadata, name: a}
  webhooks: [{<<: *called, reinvocationPolicy: IfNeeded}, *other]

- kind: Node
  metadata: {<<: *metadata, name: a}
  spec:
    podCIDR: 10.1.0.0/24
    podCIDRs: [10.1.0.0/24]
    providerID: a://b
    taints: [{key: a, value: b, effect: NoSchedule, timeAdded: "2024-01-01T00:00:00Z"}]
  status:
    addresses: [{type: InternalIP, address: 192.0.2.1}]
    allocatable: {cpu: "1"}
    capacity: {cpu: "1"}
    conditions: [{type: Ready, status: "True", reason: A, message: a, lastHeartbeatTime: "2024-01-01T00:00:00Z", lastTransitionTime: "2024-01-01T00:00:00Z"}]

- kind: Service
  metadata: {<<: *metadata, name: a, namespace: default}
  spec:
    type: LoadBalancer
    clusterIP: 10.96.0.77
    clusterIPs: [10.96.0.77]
    selector: {a: b}
    ports: [{name: http, port: 80, protocol: TCP, targetPort: http, nodePort: 30077, appProtocol: http}]
    externalTrafficPolicy: Local
    healthCheckNodePort: 30078
    internalTrafficPolicy: Cluster
    ipFamilies: [IPv4]
    ipFamilyPolicy: SingleStack
    loadBalancerClass: example.com/a
    sessionAffinity: ClientIP
    sessionAffinityConfig: {clientIP: {timeoutSeconds: 9}}
  status:
    conditions: *conditions
    loadBalancer: {ingress: [{ip: 192.0.2.1, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}

- kind: Service
  metadata: {name: a, namespace: default}
  spec: {type: ExternalName, externalName: example.com}
