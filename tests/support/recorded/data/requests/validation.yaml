# Invalid values and combinations of less common fields of pods, workloads, Services and storage.
at: /api/v1/namespaces/${ns}/pods
objects:
  pod: {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {automountServiceAccountToken: false, containers: [{name: c, image: i}]}}
  service: {apiVersion: v1, kind: Service, metadata: {name: a}, spec: {ports: [{port: 80}]}}
  ingress: {apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: a}, spec: {defaultBackend: {service: {name: a, port: {number: 80}}}}}
  volume: {apiVersion: v1, kind: PersistentVolume, metadata: {name: a}, spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce]}}
  claim: {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: a}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
  storage: {apiVersion: storage.k8s.io/v1, metadata: {name: a}}
  statefulset:
    apiVersion: apps/v1
    kind: StatefulSet
    metadata: {name: a}
    spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: i}]}}}
  job: {apiVersion: batch/v1, kind: Job, metadata: {name: a}, spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: i}]}}}}
scenarios:
  invalid-pod-security:
    unknown system: {POST: , body: pod, set: {spec/os: {name: plan9}}}
    unnamed system: {POST: , body: pod, set: {spec/os: {}}}
    linux: {POST: , body: pod, set: {spec/os: {name: linux}, spec/securityContext: {windowsOptions: {}}, spec/containers/0/securityContext: {windowsOptions: {}}}}
    windows:
      POST:
      body: pod
      set:
        spec/os: {name: windows}
        spec/hostPID: true
        spec/hostUsers: true
        spec/resources: {limits: {cpu: "1"}}
        spec/securityContext: {runAsUser: 0, fsGroup: 1, seLinuxOptions: {}}
        spec/containers/0/securityContext: {privileged: false, capabilities: {}}
    policy of labels: {POST: , body: pod, set: {spec/securityContext: {seLinuxChangePolicy: Never}}}
    profiles:
      POST:
      body: pod
      set: {spec/securityContext: {seccompProfile: {type: Localhost, localhostProfile: ../a}, appArmorProfile: {type: Localhost, localhostProfile: " a"}}}
    sysctls of the node:
      POST:
      body: pod
      set: {spec/hostNetwork: true, spec/hostIPC: true, spec/securityContext: {sysctls: [{name: net/ipv4/ip_forward, value: "1"}, {name: kernel.shmmax, value: "1"}]}}
  invalid-pod-containers:
    long sleep: {POST: , body: pod, set: {spec/containers/0/lifecycle: {preStop: {sleep: {seconds: 31}}, postStart: {sleep: {seconds: -1}}}}}
    environment: {POST: , body: pod, set: {spec/containers/0/envFrom: [{configMapRef: {name: A_b}}, {secretRef: {name: a-}}]}}
    host ports: {POST: , body: pod, set: {spec/initContainers: [{name: i, image: i, ports: [{containerPort: 1, hostPort: 1}, {containerPort: 2, hostPort: 1}]}]}}
    devices:
      POST:
      body: pod
      set:
        spec/volumes: [{name: v, persistentVolumeClaim: {claimName: c}}, {name: w, persistentVolumeClaim: {claimName: d}}]
        spec/containers/0/volumeMounts: [{name: v, mountPath: /d}]
        spec/containers/0/volumeDevices: [{name: v, devicePath: /d}, {name: v, devicePath: /d}, {name: w, devicePath: /d/../e}]
    name of a quota: {POST: , body: pod, set: {spec/containers/0/resources: {limits: {requests.a.b/c: "1"}}}}
    native resource: {POST: , body: pod, set: {spec/containers/0/resources: {requests: {kubernetes.io/c: 500m}}}, keep: [spec/containers/0/resources]}
    storage of the pod: {POST: , body: pod, set: {spec/resources: {limits: {ephemeral-storage: "1"}}}}
    more than the pod:
      POST:
      body: pod
      set: {spec/resources: {requests: {cpu: "1"}, limits: {cpu: "1"}}, spec/containers/0/resources: {limits: {cpu: "2"}}}
    requests of init containers:
      POST:
      body: pod
      set:
        metadata/name: b
        spec/resources: {limits: {cpu: "9"}}
        spec/initContainers: [{name: s, image: i, restartPolicy: Always, resources: {limits: {cpu: "1"}}}, {name: i, image: i, resources: {requests: {cpu: "3"}}}]
        spec/containers/0/resources: {requests: {cpu: "2"}}
      keep: [spec/resources]
    deletion cost: {POST: , body: pod, set: {metadata/annotations: {controller.kubernetes.io/pod-deletion-cost: high}}}
  invalid-pod-placement:
    spread: {POST: , body: pod, set: {spec/topologySpreadConstraints: [{maxSkew: 1, topologyKey: a, whenUnsatisfiable: ScheduleAnyway, minDomains: 2, matchLabelKeys: [a]}]}}
    any topology key: {POST: , body: pod, set: {spec/topologySpreadConstraints: [{maxSkew: 1, topologyKey: a b, whenUnsatisfiable: ScheduleAnyway}]}, keep: [kind]}
    label keys:
      POST:
      body: pod
      set:
        spec/affinity/podAffinity/requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: a, mismatchLabelKeys: [a]}
          - {topologyKey: a, labelSelector: {}, matchLabelKeys: [a, b c], mismatchLabelKeys: [a]}
    name of a node:
      POST:
      body: pod
      set:
        spec/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution:
          nodeSelectorTerms: [{matchFields: [{key: metadata.name, operator: In, values: [A_b]}]}]
  invalid-pod-volumes:
    reserved file: {POST: , body: pod, set: {spec/volumes: [{name: v, configMap: {name: c, items: [{key: a, path: ..data}]}}]}}
    long token: {POST: , body: pod, set: {spec/volumes: [{name: v, projected: {sources: [{serviceAccountToken: {path: a, expirationSeconds: 5000000000}}]}}]}}
    empty projection: {POST: , body: pod, set: {spec/volumes: [{name: v, projected: {sources: [{}]}}]}, keep: [kind]}
    claim template: {POST: , body: pod, set: {spec/volumes: [{name: v, ephemeral: {volumeClaimTemplate: {metadata: {name: a, labels: {a: b c}}, spec: {}}}}]}}
    old drivers:
      POST:
      body: pod
      set:
        spec/volumes:
          - {name: a, gitRepo: {}}
          - {name: b, photonPersistentDisk: {}}
          - {name: c, portworxVolume: {}}
          - {name: d, quobyte: {registry: "a:1"}}
          - {name: e, scaleIO: {}}
          - {name: f, storageos: {}}
          - {name: g, vsphereVolume: {}}
          - {name: h, fc: {targetWWNs: [a], lun: 256}}
  invalid-workloads:
    claim as a device:
      POST: /apis/apps/v1/namespaces/${ns}/statefulsets
      body: statefulset
      set:
        metadata/name: device
        spec/template/spec/containers/0/volumeDevices: [{name: data, devicePath: /dev/data}]
        spec/volumeClaimTemplates: [{metadata: {name: data}, spec: {volumeMode: Block, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]
      keep: [kind]
    name with dots: {POST: "/apis/apps/v1/namespaces/${ns}/statefulsets", body: statefulset, set: {metadata/name: a.b}}
    statefulset:
      POST: /apis/apps/v1/namespaces/${ns}/statefulsets
      body: statefulset
      set: {spec/serviceName: A_b, spec/ordinals: {start: -1}, spec/persistentVolumeClaimRetentionPolicy: {whenScaled: Keep, whenDeleted: Keep}}
    job:
      POST: /apis/batch/v1/namespaces/${ns}/jobs
      body: job
      set: {spec/completionMode: Indexed, spec/completions: 2, spec/parallelism: 100001, spec/managedBy: me, spec/podReplacementPolicy: Never}
    replacement with a failure policy:
      POST: /apis/batch/v1/namespaces/${ns}/jobs
      body: job
      set: {spec/podReplacementPolicy: TerminatingOrFailed, spec/podFailurePolicy: {rules: []}}
  invalid-network:
    no load balancer: {POST: "/api/v1/namespaces/${ns}/services", body: service, set: {spec/loadBalancerClass: a.b/c, spec/allocateLoadBalancerNodePorts: false}}
    names: {POST: "/api/v1/namespaces/${ns}/services", body: service, set: {spec/type: LoadBalancer, spec/loadBalancerClass: a b, spec/ports/0/appProtocol: a b}}
    load balancer: {POST: "/api/v1/namespaces/${ns}/services", body: service, set: {spec/type: LoadBalancer, spec/loadBalancerClass: a.b/c}, keep: [kind]}
    former load balancer:
      PATCH: /api/v1/namespaces/${ns}/services/a
      as: merge
      body: {spec: {type: ClusterIP}}
      keep: [spec/type, spec/loadBalancerClass, spec/allocateLoadBalancerNodePorts]
    endpoints:
      POST: /api/v1/namespaces/${ns}/endpoints
      body: {apiVersion: v1, kind: Endpoints, metadata: {name: a}, subsets: [{addresses: [{ip: 10.1.2.3}], ports: [{port: 80, appProtocol: a b}]}]}
    slice:
      POST: /apis/discovery.k8s.io/v1/namespaces/${ns}/endpointslices
      body: {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: a}, addressType: IPv4, ports: [{port: 80, appProtocol: a b}]}
    ingress:
      POST: /apis/networking.k8s.io/v1/namespaces/${ns}/ingresses
      body: ingress
      set:
        metadata/annotations: {kubernetes.io/ingress.class: b}
        spec/ingressClassName: a
        spec/tls: [{secretName: A_b}]
        spec/defaultBackend: {resource: {apiGroup: A_b, kind: A, name: a}}
    parameters:
      POST: /apis/networking.k8s.io/v1/ingressclasses
      body: {apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: a}, spec: {controller: a.b/c, parameters: {scope: Node}}}
  invalid-storage:
    csi volume:
      POST: /api/v1/persistentvolumes
      body: volume
      set: {spec/csi: {driver: d, nodePublishSecretRef: {name: A_b}}, spec/nodeAffinity: {}, spec/volumeAttributesClassName: ""}
    attributes without csi: {POST: /api/v1/persistentvolumes, body: volume, set: {spec/hostPath: {path: /a}, spec/volumeAttributesClassName: a}}
    claim: {POST: "/api/v1/namespaces/${ns}/persistentvolumeclaims", body: claim, set: {spec/dataSourceRef: {kind: Secret, name: a}, spec/volumeAttributesClassName: A_b}}
    two sources:
      POST: /api/v1/namespaces/${ns}/persistentvolumeclaims
      body: claim
      set: {spec/dataSource: {kind: PersistentVolumeClaim, name: a}, spec/dataSourceRef: {apiGroup: A_b, kind: A, name: a}}
    topologies:
      POST: /apis/storage.k8s.io/v1/storageclasses
      body: storage
      set: {kind: StorageClass, provisioner: p, allowedTopologies: [{matchLabelExpressions: [{key: a, values: [a, a]}, {key: a}, {key: b c, values: [a]}]}]}
    driver:
      POST: /apis/storage.k8s.io/v1/csidrivers
      body: storage
      set: {kind: CSIDriver, spec: {fsGroupPolicy: Always, tokenRequests: [{audience: a, expirationSeconds: 1}, {audience: a}]}}
    node:
      POST: /apis/storage.k8s.io/v1/csinodes
      body: storage
      set: {kind: CSINode, spec: {drivers: [{name: a_b, nodeID: a, topologyKeys: [a b], allocatable: {count: -1}}]}}
    attachment: {POST: /apis/storage.k8s.io/v1/volumeattachments, body: storage, set: {kind: VolumeAttachment, spec: {attacher: a, nodeName: a, source: {persistentVolumeName: A_b}}}}
    capacity: {POST: "/apis/storage.k8s.io/v1/namespaces/${ns}/csistoragecapacities", body: storage, set: {kind: CSIStorageCapacity, storageClassName: A_b}}
    attributes: {POST: /apis/storage.k8s.io/v1/volumeattributesclasses, body: storage, set: {kind: VolumeAttributesClass, parameters: {a: b}}}
  values-that-are-dropped:
    empty data source: {POST: "/api/v1/namespaces/${ns}/persistentvolumeclaims", body: claim, set: {spec/dataSource: {}}}
    unknown data source: {POST: "/api/v1/namespaces/${ns}/persistentvolumeclaims", body: claim, set: {metadata/name: b, spec/dataSource: {kind: VolumeSnapshot, name: x}}}
    range with a mask: {POST: "/api/v1/namespaces/${ns}/services", body: service, set: {spec/type: LoadBalancer, spec/loadBalancerSourceRanges: [10.0.0.0/255.0.0.0]}}
