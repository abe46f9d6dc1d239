# Invalid values in kinds that few clients write: flow control, runtime classes, quota scopes, devices and policies.
at: /apis/flowcontrol.apiserver.k8s.io/v1/flowschemas
objects:
  schema:
    apiVersion: flowcontrol.apiserver.k8s.io/v1
    kind: FlowSchema
    metadata: {name: a}
    spec:
      priorityLevelConfiguration: {name: a}
      rules: [{subjects: [{kind: Group, group: {name: a}}], nonResourceRules: [{verbs: [get], nonResourceURLs: [/a]}]}]
  level:
    apiVersion: flowcontrol.apiserver.k8s.io/v1
    kind: PriorityLevelConfiguration
    metadata: {name: a}
    spec: {type: Limited, limited: {limitResponse: {type: Reject}}}
  class: {apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {name: a}, handler: a}
  quota: {apiVersion: v1, kind: ResourceQuota, metadata: {name: a}, spec: {hard: {cpu: "1"}}}
  claim:
    apiVersion: resource.k8s.io/v1
    kind: ResourceClaim
    metadata: {name: a}
    spec: {devices: {requests: [{name: a, exactly: {deviceClassName: a}}]}}
  slice: {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: a}, addressType: IPv4, endpoints: [{addresses: [10.0.0.1]}]}
  admission: {apiVersion: admissionregistration.k8s.io/v1, metadata: {name: a}}
  policy:
    apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingAdmissionPolicy
    metadata: {name: a}
    spec:
      matchConstraints: {resourceRules: [{apiGroups: [a.example.com], apiVersions: [v1], operations: [CREATE], resources: [things]}]}
      validations: [{expression: "true"}]
  pod: {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {automountServiceAccountToken: false, containers: [{name: c, image: i}]}}
  statefulset:
    apiVersion: apps/v1
    kind: StatefulSet
    metadata: {name: a}
    spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: i}]}}}
scenarios:
  invalid-flow-schemas:
    no level: {POST: , body: schema, set: {spec/priorityLevelConfiguration: {}, spec/matchingPrecedence: -1}}
    late: {POST: , body: schema, set: {spec/priorityLevelConfiguration/name: A_b, spec/matchingPrecedence: 10001}}
    first: {POST: , body: schema, set: {spec/matchingPrecedence: 1}}
    flows: {POST: , body: schema, set: {spec/distinguisherMethod: {type: ByGroup}}}
    empty rule: {POST: , body: schema, set: {spec/rules: [{}]}}
    subjects:
      POST:
      body: schema
      set:
        spec/rules/0/subjects:
          - {kind: Robot}
          - {kind: Group}
          - {kind: Group, group: {}, user: {name: a}}
          - {kind: User, user: {}, serviceAccount: {name: a, namespace: a}}
          - {kind: ServiceAccount, serviceAccount: {}}
          - {kind: ServiceAccount, serviceAccount: {name: A_b, namespace: "*"}, group: {name: a}}
          - {kind: ServiceAccount, serviceAccount: {name: "*", namespace: a}}
    paths:
      POST:
      body: schema
      set:
        spec/rules/0/nonResourceRules:
          - {}
          - {verbs: ["*", get], nonResourceURLs: ["*", /a]}
          - {verbs: [post], nonResourceURLs: ["", a, /a b, /a//b, /a*, /*/a, /a/*, /]}
    resources:
      POST:
      body: schema
      set:
        spec/rules/0/resourceRules:
          - {}
          - {verbs: ["*", get], apiGroups: ["*", a], resources: ["*", a], namespaces: ["*", a]}
          - {verbs: [read], apiGroups: [""], resources: [pods], namespaces: [A_b]}
          - {verbs: [get], apiGroups: [""], resources: [nodes], clusterScope: true}
  invalid-priority-levels:
    type: {POST: /apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations, body: level, set: {spec: {type: Some}}}
    no limits: {POST: /apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations, body: level, set: {spec: {type: Limited, exempt: {}}}}
    exempt:
      POST: /apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations
      body: level
      set: {spec/type: Exempt, spec/exempt: {nominalConcurrencyShares: -1, lendablePercent: 101}}
    shares:
      POST: /apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations
      body: level
      set: {spec/limited: {nominalConcurrencyShares: -1, lendablePercent: 101, borrowingLimitPercent: -1, limitResponse: {type: Drop}}}
    no queues: {POST: /apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations, body: level, set: {spec/limited/limitResponse/type: Queue}}
    unused queues: {POST: /apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations, body: level, set: {spec/limited/limitResponse/queuing: {}}}
    negative:
      POST: /apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations
      body: level
      set: {spec/limited/limitResponse: {type: Queue, queuing: {queues: -1, handSize: -1, queueLengthLimit: -1}}}
    large hand:
      POST: /apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations
      body: level
      set: {spec/limited/limitResponse: {type: Queue, queuing: {queues: 4}}}
    many queues:
      POST: /apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations
      body: level
      set: {spec/limited/limitResponse: {type: Queue, queuing: {queues: 10000001}}}
  invalid-rare-fields:
    runtime class:
      POST: /apis/node.k8s.io/v1/runtimeclasses
      body: class
      set:
        overhead: {podFixed: {cpu: "-1"}}
        scheduling: {nodeSelector: {a: b c}, tolerations: [{key: b c, operator: Some}]}
    quota scopes:
      POST: /api/v1/namespaces/${ns}/resourcequotas
      body: quota
      set:
        spec/scopeSelector:
          matchExpressions:
            - {scopeName: Small, operator: Exists}
            - {scopeName: PriorityClass, operator: Some}
            - {scopeName: PriorityClass, operator: In}
            - {scopeName: PriorityClass, operator: Exists, values: [a]}
            - {scopeName: Terminating, operator: DoesNotExist}
    device tolerations:
      POST: /apis/resource.k8s.io/v1/namespaces/${ns}/resourceclaims
      body: claim
      set:
        spec/devices/requests/0/exactly/tolerations:
          - {key: b c, value: b c}
          - {key: a, operator: Some}
          - {key: a, operator: Exists, value: a}
    device effect:
      POST: /apis/resource.k8s.io/v1/namespaces/${ns}/resourceclaims
      body: claim
      set: {spec/devices/requests/0/exactly/tolerations: [{key: a, effect: Some}]}
    device attributes:
      POST: /apis/resource.k8s.io/v1/namespaces/${ns}/resourceclaims
      body: claim
      set: {spec/devices/constraints: [{matchAttribute: numa}, {matchAttribute: A_b/a-b}, {matchAttribute: a.b/numa}]}
    node of devices:
      POST: /apis/resource.k8s.io/v1/resourceslices
      body: claim
      set: {kind: ResourceSlice, spec: {driver: a, nodeName: A_b, pool: {name: a, resourceSliceCount: 1}}}
    hints:
      POST: /apis/discovery.k8s.io/v1/namespaces/${ns}/endpointslices
      body: slice
      set: {endpoints/0/hints: {forZones: [{name: b c}, {name: a}, {name: a}], forNodes: [{name: A_b}]}}
    kind of parameters:
      POST: /apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies
      body: policy
      set: {spec/paramKind: {apiVersion: A_b/V_1, kind: A_b}}
    name of a policy:
      POST: /apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings
      body: admission
      set: {kind: ValidatingAdmissionPolicyBinding, spec: {policyName: A_b, validationActions: [Deny]}}
    mirror pod: {POST: "/api/v1/namespaces/${ns}/pods", body: pod, set: {metadata/annotations: {kubernetes.io/config.mirror: x}}}
    secret of an inline volume:
      POST: /api/v1/namespaces/${ns}/pods
      body: pod
      set: {spec/volumes: [{name: v, csi: {driver: d, nodePublishSecretRef: {}}}]}
    unlimited history: {POST: "/apis/apps/v1/namespaces/${ns}/statefulsets", body: statefulset, set: {spec/revisionHistoryLimit: -1}}
  fields-without-effect:
    old driver:
      POST: /api/v1/namespaces/${ns}/pods
      body: pod
      set: {spec/volumes: [{name: v, iscsi: {targetPortal: a, iqn: a, lun: 0}}]}
    windows: {POST: "/api/v1/namespaces/${ns}/pods", body: pod, set: {metadata/name: b, spec/securityContext: {windowsOptions: {runAsUserName: ""}}}}
    inline attachment:
      POST: /apis/storage.k8s.io/v1/volumeattachments
      body: admission
      set: {apiVersion: storage.k8s.io/v1, kind: VolumeAttachment, spec: {attacher: a, nodeName: a, source: {inlineVolumeSpec: {accessModes: [Some]}}}}
