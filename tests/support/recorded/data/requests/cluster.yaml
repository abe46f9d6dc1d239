# Configuration, storage, quotas, nodes, certificates and the API's own objects.
at: /api/v1/namespaces/${ns}/configmaps
objects:
  map: {apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {k: v}}
  secret: {apiVersion: v1, kind: Secret, metadata: {name: a}, data: {k: dg==}}
  quota: {apiVersion: v1, kind: ResourceQuota, metadata: {name: a}, spec: {hard: {pods: "5"}}}
  limits: {apiVersion: v1, kind: LimitRange, metadata: {name: a}, spec: {limits: [{type: Container, max: {cpu: 1}, default: {cpu: 500m}}]}}
  claim: {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: a}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
  volume: {apiVersion: v1, kind: PersistentVolume, metadata: {name: storage-a}, spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], hostPath: {path: /x}}}
  class: {apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: storage-a}, provisioner: example.com/a}
  attachment: {apiVersion: storage.k8s.io/v1, kind: VolumeAttachment, metadata: {name: storage-a}, spec: {attacher: a, nodeName: n, source: {persistentVolumeName: x}}}
  priority: {apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: priorities-a}, value: 5}
  lease: {apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {name: a}, spec: {holderIdentity: x, leaseDurationSeconds: 10, renewTime: "2026-01-01T00:00:00.000000Z"}}
  event: {apiVersion: v1, kind: Event, metadata: {name: a}, involvedObject: {kind: Pod, name: x, namespace: "${ns}"}, reason: R, message: M, type: Normal}
  newevent: {apiVersion: events.k8s.io/v1, kind: Event, metadata: {name: b}, eventTime: "2026-01-01T00:00:00.000000Z", regarding: {kind: Pod, name: x, namespace: "${ns}"}, reason: R, action: A, note: M, type: Normal, reportingController: example.com/c, reportingInstance: i}
  node: {apiVersion: v1, kind: Node, metadata: {name: nodes-a}}
  request: {apiVersion: certificates.k8s.io/v1, kind: CertificateSigningRequest, metadata: {name: requests-a}, spec: {request: bm9uc2Vuc2U=, signerName: example.com/a, usages: [client auth]}}
  runtime: {apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {name: runtimes-a}, handler: runc}
  hook:
    apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingWebhookConfiguration
    metadata: {name: hooks-a}
    webhooks:
      - name: a.example.com
        sideEffects: None
        admissionReviewVersions: [v1]
        clientConfig: {service: {name: a, namespace: b}}
        rules: [{apiGroups: [nothing.example.com], apiVersions: [v1], operations: [CREATE], resources: [things]}]
  apiservice: {apiVersion: apiregistration.k8s.io/v1, kind: APIService, metadata: {name: v1.aggregated.example.com}, spec: {group: aggregated.example.com, version: v1, groupPriorityMinimum: 100, versionPriority: 100, service: {name: a, namespace: b}, insecureSkipTLSVerify: true}}
  driver: {apiVersion: storage.k8s.io/v1, kind: CSIDriver, metadata: {name: drivers.example.com}, spec: {}}
scenarios:
  config-maps:
    created: {POST: , body: map}
    binary: {POST: , body: {metadata: {name: binary}, binaryData: {k: AAE=}}}
    key: {POST: , body: map, set: {metadata/name: x, data: {"a b": c}}}
    key of dots: {POST: , body: map, set: {metadata/name: x, data: {"..": c}}}
    long key: {POST: , body: map, set: {metadata/name: x, data: {aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa: c}}}
    key in both: {POST: , body: map, set: {metadata/name: x, binaryData: {k: AAE=}}}
    not base64: {POST: , body: map, set: {metadata/name: x, binaryData: {j: "???"}}}
    data of numbers: {POST: , body: map, set: {metadata/name: x, data: {k: 1}}}
    data is a list: {POST: , body: map, set: {metadata/name: x, data: [a]}}
    immutable: {POST: , body: map, set: {metadata/name: fixed, immutable: true}}
    changed immutable: {PATCH: ./fixed, as: merge, body: {data: {k: w}}}
    immutable no more: {PATCH: ./fixed, as: merge, body: {immutable: false}}
    label of immutable: {PATCH: ./fixed, as: merge, body: {metadata: {labels: {a: b}}}}

  secrets:
    at: /api/v1/namespaces/${ns}/secrets
    created: {POST: , body: secret}
    string data: {POST: , body: secret, set: {metadata/name: text, stringData: {k: replaced, l: added}}}
    key: {POST: , body: secret, set: {metadata/name: x, data: {"a b": dg==}}}
    not base64: {POST: , body: secret, set: {metadata/name: x, data: {k: "???"}}}
    tls without keys: {POST: , body: secret, set: {metadata/name: x, type: kubernetes.io/tls}}
    docker without key: {POST: , body: secret, set: {metadata/name: x, type: kubernetes.io/dockerconfigjson}}
    docker not JSON: {POST: , body: secret, set: {metadata/name: x, type: kubernetes.io/dockerconfigjson, data: {.dockerconfigjson: dg==}}}
    basic auth: {POST: , body: secret, set: {metadata/name: x, type: kubernetes.io/basic-auth}}
    ssh auth: {POST: , body: secret, set: {metadata/name: x, type: kubernetes.io/ssh-auth}}
    token without account: {POST: , body: secret, set: {metadata/name: x, type: kubernetes.io/service-account-token}}
    token of absent account: {POST: , body: secret, set: {metadata/name: token, metadata/annotations: {kubernetes.io/service-account.name: nobody}, type: kubernetes.io/service-account-token}}
    changed type: {PATCH: ./a, as: merge, body: {type: other}}
    immutable: {PATCH: ./a, as: merge, body: {immutable: true}}
    changed immutable: {PATCH: ./a, as: merge, body: {data: {k: dw==}}}

  namespaces:
    at: /api/v1/namespaces
    created: {POST: , body: {metadata: {name: namespaces-a}}}
    again: {POST: , body: {metadata: {name: namespaces-a}}}
    dotted name: {POST: , body: {metadata: {name: a.b}}}
    long name: {POST: , body: {metadata: {name: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa}}}
    finalizer: {POST: , body: {metadata: {name: namespaces-b}, spec: {finalizers: [nonsense]}}}
    of a namespace: {POST: , body: {metadata: {name: namespaces-c, namespace: x}}}
    updated: {PUT: ./namespaces-a, body: {apiVersion: v1, kind: Namespace, metadata: {name: namespaces-a, labels: {a: b}}}, keep: [spec, status]}
    map inside: {POST: ./namespaces-a/configmaps, body: map, set: {metadata/finalizers: [example.com/keep]}}
    deletecollection: {DELETE: }
    deleted: {DELETE: ./namespaces-a}
    terminating: {GET: ./namespaces-a, keep: [spec, status/phase]}
    map in terminating: {POST: ./namespaces-a/configmaps, body: map, set: {metadata/name: late}}
    map in terminating is changed: {PATCH: ./namespaces-a/configmaps/a, as: merge, body: {data: {k: w}}, keep: [data]}
    deleted again: {DELETE: ./namespaces-a, keep: [status/phase]}
    finalized with other name: {PUT: ./namespaces-a/finalize, body: {apiVersion: v1, kind: Namespace, metadata: {name: other}, spec: {finalizers: []}}}
    finalized: {PUT: ./namespaces-a/finalize, body: {apiVersion: v1, kind: Namespace, metadata: {name: namespaces-a}, spec: {finalizers: []}}, keep: [spec]}
    gone: {GET: ./namespaces-a}
    default: {DELETE: ./default}
    system: {DELETE: ./kube-system}
    map in absent: {POST: ./absent/configmaps, body: map}
    list in absent: {GET: ./absent/configmaps, keep: [items]}
    watch in absent: {GET: "./absent/configmaps?watch=1&timeoutSeconds=1"}

  quotas:
    at: /api/v1/namespaces/${ns}/resourcequotas
    name: {POST: , body: quota, set: {spec/hard: {"a b": "1"}}}
    unknown: {POST: , body: quota, set: {spec/hard: {things: "1"}}}
    negative: {POST: , body: quota, set: {spec/hard: {pods: "-1"}}}
    fraction: {POST: , body: quota, set: {spec/hard: {pods: 500m}}}
    scope: {POST: , body: quota, set: {spec/scopes: [Wild]}}
    contradicting scopes: {POST: , body: quota, set: {spec/scopes: [BestEffort, NotBestEffort]}}
    scope of other: {POST: , body: quota, set: {spec/hard: {services: "1"}, spec/scopes: [BestEffort]}}
    created: {POST: , body: quota, set: {spec/hard: {pods: "0", requests.cpu: "1", count/configmaps: "1"}}}
    changed scope: {PATCH: ./a, as: merge, body: {spec: {scopes: [Terminating]}}}

  limit-ranges:
    at: /api/v1/namespaces/${ns}/limitranges
    minimum above maximum: {POST: , body: limits, set: {spec/limits/0/min: {cpu: 2}}}
    default above maximum: {POST: , body: limits, set: {spec/limits/0/default: {cpu: 2}}}
    default of pods: {POST: , body: limits, set: {spec/limits/0/type: Pod}}
    same type twice: {POST: , body: limits, set: {spec/limits: [{type: Container, max: {cpu: 1}}, {type: Container, max: {cpu: 2}}]}}
    ratio: {POST: , body: limits, set: {spec/limits/0/maxLimitRequestRatio: {cpu: 500m}}}
    no type: {POST: , body: limits, drop: [spec/limits/0/type]}
    unknown resource: {POST: , body: limits, set: {spec/limits/0/max: {things: 1}}}
    created: {POST: , body: limits}

  accounts:
    at: /api/v1/namespaces/${ns}/serviceaccounts
    created: {POST: , body: {metadata: {name: a}}}
    name: {POST: , body: {metadata: {name: A}}}
    token: {POST: ./a/token, body: {spec: {audiences: [x], expirationSeconds: 3600}}, keep: [kind, spec/audiences, spec/expirationSeconds]}
    short token: {POST: ./a/token, body: {spec: {expirationSeconds: 60}}}
    long token: {POST: ./a/token, body: {spec: {expirationSeconds: 99999999999}}}
    token of absent: {POST: ./absent/token, body: {spec: {}}}
    token bound to absent: {POST: ./a/token, body: {spec: {boundObjectRef: {kind: Pod, apiVersion: v1, name: x}}}}
    token bound to a map: {POST: ./a/token, body: {spec: {boundObjectRef: {kind: ConfigMap, apiVersion: v1, name: x}}}}
    token read: {GET: ./a/token}
    token of other kind: {POST: ./a/token, body: {apiVersion: v1, kind: Pod, metadata: {name: a}}}

  claims:
    at: /api/v1/namespaces/${ns}/persistentvolumeclaims
    created: {POST: , body: claim}
    no modes: {POST: , body: claim, set: {metadata/name: x, spec/accessModes: []}}
    mode: {POST: , body: claim, set: {metadata/name: x, spec/accessModes: [Wild]}}
    no size: {POST: , body: claim, set: {metadata/name: x, spec/resources: {}}}
    negative size: {POST: , body: claim, set: {metadata/name: x, spec/resources/requests/storage: "-1"}}
    zero size: {POST: , body: claim, set: {metadata/name: x, spec/resources/requests/storage: "0"}}
    volume mode: {POST: , body: claim, set: {metadata/name: x, spec/volumeMode: Wild}}
    class: {POST: , body: claim, set: {metadata/name: x, spec/storageClassName: "A b"}}
    selector: {POST: , body: claim, set: {metadata/name: x, spec/selector: {matchExpressions: [{key: a, operator: Like}]}}}
    data source: {POST: , body: claim, set: {metadata/name: x, spec/dataSource: {kind: PersistentVolumeClaim}}}
    smaller: {PATCH: ./a, as: merge, body: {spec: {resources: {requests: {storage: 1Mi}}}}}
    larger: {PATCH: ./a, as: merge, body: {spec: {resources: {requests: {storage: 2Gi}}}}}
    other mode: {PATCH: ./a, as: merge, body: {spec: {accessModes: [ReadWriteMany]}}}
    status: {PATCH: ./a/status, as: merge, body: {status: {phase: Lost}}, keep: [status]}
    deleted waits: {DELETE: ./a, keep: [kind, metadata/finalizers, metadata/deletionGracePeriodSeconds]}

  storage:
    at: /api/v1/persistentvolumes
    created: {POST: , body: volume}
    no source: {POST: , body: volume, set: {metadata/name: x}, drop: [spec/hostPath]}
    two sources: {POST: , body: volume, set: {metadata/name: x, spec/nfs: {server: a, path: /b}}}
    no capacity: {POST: , body: volume, set: {metadata/name: x}, drop: [spec/capacity]}
    capacity of cpu: {POST: , body: volume, set: {metadata/name: x, spec/capacity: {cpu: 1}}}
    no modes: {POST: , body: volume, set: {metadata/name: x}, drop: [spec/accessModes]}
    reclaim: {POST: , body: volume, set: {metadata/name: x, spec/persistentVolumeReclaimPolicy: Wild}}
    recycled root: {POST: , body: volume, set: {metadata/name: x, spec/hostPath/path: /, spec/persistentVolumeReclaimPolicy: Recycle}}
    upwards: {POST: , body: volume, set: {metadata/name: x, spec/hostPath/path: /a/../b}}
    class: {POST: , body: volume, set: {metadata/name: x, spec/storageClassName: "A b"}}
    local without affinity: {POST: , body: volume, set: {metadata/name: x, spec/local: {path: /a}}, drop: [spec/hostPath]}
    affinity: {POST: , body: volume, set: {metadata/name: x, spec/nodeAffinity: {required: {nodeSelectorTerms: []}}}}
    changed source: {PATCH: ./storage-a, as: merge, body: {spec: {hostPath: {path: /y}}}}
    changed volume mode: {PATCH: ./storage-a, as: merge, body: {spec: {volumeMode: Block}}}
    class object: {POST: /apis/storage.k8s.io/v1/storageclasses, body: class}
    class without provisioner: {POST: /apis/storage.k8s.io/v1/storageclasses, body: class, set: {metadata/name: x}, drop: [provisioner]}
    class provisioner: {POST: /apis/storage.k8s.io/v1/storageclasses, body: class, set: {metadata/name: x, provisioner: "a b"}}
    class reclaim: {POST: /apis/storage.k8s.io/v1/storageclasses, body: class, set: {metadata/name: x, reclaimPolicy: Wild}}
    class binding: {POST: /apis/storage.k8s.io/v1/storageclasses, body: class, set: {metadata/name: x, volumeBindingMode: Wild}}
    class parameter: {POST: /apis/storage.k8s.io/v1/storageclasses, body: class, set: {metadata/name: x, parameters: {"": a}}}
    class changed: {PATCH: /apis/storage.k8s.io/v1/storageclasses/storage-a, as: merge, body: {provisioner: b, parameters: {a: b}, reclaimPolicy: Retain, volumeBindingMode: WaitForFirstConsumer}}
    class deleted: {DELETE: /apis/storage.k8s.io/v1/storageclasses/storage-a}
    attachment: {POST: /apis/storage.k8s.io/v1/volumeattachments, body: attachment}
    attachment of nothing: {POST: /apis/storage.k8s.io/v1/volumeattachments, body: attachment, set: {metadata/name: x, spec: {}}}
    attachment changed: {PATCH: /apis/storage.k8s.io/v1/volumeattachments/storage-a, as: merge, body: {spec: {nodeName: m}}}
    driver: {POST: /apis/storage.k8s.io/v1/csidrivers, body: driver}
    driver changed: {PATCH: /apis/storage.k8s.io/v1/csidrivers/drivers.example.com, as: merge, body: {spec: {attachRequired: false}}}
    driver mode: {POST: /apis/storage.k8s.io/v1/csidrivers, body: driver, set: {metadata/name: x, spec/volumeLifecycleModes: [Wild]}}
    csi node: {POST: /apis/storage.k8s.io/v1/csinodes, body: {metadata: {name: n}, spec: {drivers: [{name: a, nodeID: b}]}}}
    csi node without id: {POST: /apis/storage.k8s.io/v1/csinodes, body: {metadata: {name: m}, spec: {drivers: [{name: a, nodeID: ""}]}}}
    csi node twice: {POST: /apis/storage.k8s.io/v1/csinodes, body: {metadata: {name: m}, spec: {drivers: [{name: a, nodeID: b}, {name: a, nodeID: c}]}}}

  priorities:
    at: /apis/scheduling.k8s.io/v1/priorityclasses
    created: {POST: , body: priority}
    too high: {POST: , body: priority, set: {metadata/name: x, value: 1000000001}}
    system name: {POST: , body: priority, set: {metadata/name: system-x}}
    preemption: {POST: , body: priority, set: {metadata/name: x, preemptionPolicy: Wild}}
    changed: {PATCH: ./priorities-a, as: merge, body: {value: 6}}
    changed preemption: {PATCH: ./priorities-a, as: merge, body: {preemptionPolicy: Never}}
    described: {PATCH: ./priorities-a, as: merge, body: {description: text}}
    default: {POST: , body: priority, set: {metadata/name: priorities-b, globalDefault: true}}
    second default: {POST: , body: priority, set: {metadata/name: priorities-c, globalDefault: true}}
    pod: {POST: "/api/v1/namespaces/${ns}/pods", body: {metadata: {name: p}, spec: {containers: [{name: c, image: x}]}}, keep: [spec/priority, spec/priorityClassName, spec/preemptionPolicy]}
    deleted: {DELETE: ./priorities-b}

  leases:
    at: /apis/coordination.k8s.io/v1/namespaces/${ns}/leases
    created: {POST: , body: lease}
    zero duration: {POST: , body: lease, set: {metadata/name: x, spec/leaseDurationSeconds: 0}}
    negative transitions: {POST: , body: lease, set: {metadata/name: x, spec/leaseTransitions: -1}}
    bad time: {POST: , body: lease, set: {metadata/name: x, spec/renewTime: yesterday}}
    time in seconds: {POST: , body: lease, set: {metadata/name: seconds, spec/renewTime: "2026-01-01T00:00:00Z"}}

  events:
    at: /api/v1/namespaces/${ns}/events
    created: {POST: , body: event}
    other namespace: {POST: , body: event, set: {metadata/name: x, involvedObject/namespace: other}}
    no object: {POST: , body: event, set: {metadata/name: x}, drop: [involvedObject]}
    new: {POST: "/apis/events.k8s.io/v1/namespaces/${ns}/events", body: newevent}
    new seen as old: {GET: ./b, keep: [reason, message, involvedObject, reportingComponent]}
    new without time: {POST: "/apis/events.k8s.io/v1/namespaces/${ns}/events", body: newevent, set: {metadata/name: x}, drop: [eventTime]}
    new without controller: {POST: "/apis/events.k8s.io/v1/namespaces/${ns}/events", body: newevent, set: {metadata/name: x}, drop: [reportingController]}
    new type: {POST: "/apis/events.k8s.io/v1/namespaces/${ns}/events", body: newevent, set: {metadata/name: x, type: Wild}}

  nodes:
    at: /api/v1/nodes
    created: {POST: , body: node}
    taint effect: {POST: , body: node, set: {metadata/name: x, spec: {taints: [{key: a, effect: Wild}]}}}
    taint without effect: {POST: , body: node, set: {metadata/name: x, spec: {taints: [{key: a}]}}}
    same taints: {POST: , body: node, set: {metadata/name: x, spec: {taints: [{key: a, effect: NoSchedule}, {key: a, effect: NoSchedule, value: b}]}}}
    address range: {POST: , body: node, set: {metadata/name: x, spec: {podCIDR: nonsense}}}
    gets a range: {PATCH: ./nodes-a, as: merge, body: {spec: {podCIDR: 10.1.0.0/24, podCIDRs: [10.1.0.0/24]}}, keep: [spec]}
    other range: {PATCH: ./nodes-a, as: merge, body: {spec: {podCIDR: 10.2.0.0/24, podCIDRs: [10.2.0.0/24]}}}
    provider: {PATCH: ./nodes-a, as: merge, body: {spec: {providerID: a}}, keep: [spec/providerID]}
    other provider: {PATCH: ./nodes-a, as: merge, body: {spec: {providerID: b}}}
    cordoned: {PATCH: ./nodes-a, as: strategic, body: {spec: {unschedulable: true}}, keep: [spec/unschedulable]}
    status: {PATCH: ./nodes-a/status, as: strategic, body: {status: {capacity: {cpu: 4}, conditions: [{type: Ready, status: "True"}]}}, keep: [status/capacity, status/allocatable]}
    address twice: {PATCH: ./nodes-a/status, as: merge, body: {status: {addresses: [{type: InternalIP, address: 1.2.3.4}, {type: InternalIP, address: 1.2.3.4}]}}}

  certificates:
    at: /apis/certificates.k8s.io/v1/certificatesigningrequests
    nonsense: {POST: , body: request}
    no request: {POST: , body: request, drop: [spec/request]}
    no signer: {POST: , body: request, drop: [spec/signerName]}
    signer: {POST: , body: request, set: {spec/signerName: a}}
    no usages: {POST: , body: request, drop: [spec/usages]}

  runtimes:
    at: /apis/node.k8s.io/v1/runtimeclasses
    created: {POST: , body: runtime}
    handler: {POST: , body: runtime, set: {metadata/name: x, handler: A b}}
    no handler: {POST: , body: runtime, set: {metadata/name: x}, drop: [handler]}
    changed: {PATCH: ./runtimes-a, as: merge, body: {handler: other}}
    overhead: {POST: , body: runtime, set: {metadata/name: runtimes-b, overhead: {podFixed: {cpu: 100m}}}}
    pod: {POST: "/api/v1/namespaces/${ns}/pods", body: {metadata: {name: p}, spec: {runtimeClassName: runtimes-b, containers: [{name: c, image: x}]}}, keep: [spec/overhead, spec/runtimeClassName]}
    pod with other overhead: {POST: "/api/v1/namespaces/${ns}/pods", body: {metadata: {name: q}, spec: {runtimeClassName: runtimes-b, overhead: {cpu: 1}, containers: [{name: c, image: x}]}}}

  webhooks:
    at: /apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations
    created: {POST: , body: hook}
    name: {POST: , body: hook, set: {metadata/name: x, webhooks/0/name: short}}
    same names: {POST: , body: hook, set: {metadata/name: x, webhooks/-: {name: a.example.com, sideEffects: None, admissionReviewVersions: [v1], clientConfig: {service: {name: a, namespace: b}}}}}
    no side effects: {POST: , body: hook, set: {metadata/name: x}, drop: [webhooks/0/sideEffects]}
    side effects: {POST: , body: hook, set: {metadata/name: x, webhooks/0/sideEffects: Some}}
    no versions: {POST: , body: hook, set: {metadata/name: x}, drop: [webhooks/0/admissionReviewVersions]}
    versions: {POST: , body: hook, set: {metadata/name: x, webhooks/0/admissionReviewVersions: [v9]}}
    no client: {POST: , body: hook, set: {metadata/name: x, webhooks/0/clientConfig: {}}}
    both clients: {POST: , body: hook, set: {metadata/name: x, webhooks/0/clientConfig/url: "https://a.b"}}
    plain url: {POST: , body: hook, set: {metadata/name: x, webhooks/0/clientConfig: {url: "http://a.b"}}}
    policy: {POST: , body: hook, set: {metadata/name: x, webhooks/0/failurePolicy: Wild}}
    timeout: {POST: , body: hook, set: {metadata/name: x, webhooks/0/timeoutSeconds: 31}}
    operation: {POST: , body: hook, set: {metadata/name: x, webhooks/0/rules/0/operations: [READ]}}
    no operations: {POST: , body: hook, set: {metadata/name: x}, drop: [webhooks/0/rules/0/operations]}
    match policy: {POST: , body: hook, set: {metadata/name: x, webhooks/0/matchPolicy: Wild}}
    deleted: {DELETE: ./hooks-a}

  api-services:
    at: /apis/apiregistration.k8s.io/v1/apiservices
    name: {POST: , body: apiservice, set: {metadata/name: other}}
    no priority: {POST: , body: apiservice, drop: [spec/groupPriorityMinimum]}
    version priority: {POST: , body: apiservice, set: {spec/versionPriority: 0}}
    bundle and insecure: {POST: , body: apiservice, set: {spec/caBundle: dg==}}
    no service name: {POST: , body: apiservice, set: {spec/service/name: ""}}
    local with bundle: {POST: , body: apiservice, drop: [spec/service]}

  component-statuses:
    at: /api/v1/componentstatuses
    store: {GET: ./etcd-0}
    table: {GET: ./etcd-0, headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}}
    by name: {GET: ".?fieldSelector=metadata.name=etcd-0"}
    by label: {GET: ".?labelSelector=a=b", keep: [items]}
    absent: {GET: ./absent}
    watch: {GET: ".?watch=1&timeoutSeconds=1"}
