# One application: an object of each kind that a component watches, in the order of creation. The objects of two
# applications have nothing to do with each other, although they share the namespace `default` and a label.
# $name is the application's name, and $number its number. Each object gets this name and the labels `common` and `id`.
- {kind: Namespace}
- {kind: ResourceQuota, metadata: {namespace: $name}, spec: {hard: {pods: "10"}}}
- kind: CustomResourceDefinition
  metadata: {name: things.$name.example.com}
  spec:
    group: $name.example.com
    scope: Namespaced
    names: {plural: things, kind: Thing}
    versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
- {kind: StorageVersionMigration, spec: {resource: {group: $name.example.com, resource: things}}}
- kind: Node
  metadata:
    labels: {kubernetes.io/hostname: $name, topology.kubernetes.io/zone: $name, example.com/$name: "yes"}
    annotations:
      volumes.kubernetes.io/controller-managed-attach-detach: "true"
      flannel.alpha.coreos.com/backend-type: host-gw
      flannel.alpha.coreos.com/public-ip: 192.0.2.$number
  spec: {taints: [{key: example.com/$name, effect: PreferNoSchedule}]}
  status:
    conditions: [{type: Ready, status: "True"}]
    capacity: {cpu: "8", memory: 8Gi, pods: "110", example.com/$name: "8"}
    images: [{names: [$name], sizeBytes: 1}]
- {kind: Lease, metadata: {namespace: kube-node-lease}, spec: {renewTime: "2026-01-01T00:00:00.000000Z"}}
- {kind: ServiceAccount}
- {kind: Secret, metadata: {annotations: {kubernetes.io/service-account.name: $name}}, type: kubernetes.io/service-account-token}
- {kind: ConfigMap}
- {kind: ClusterRole, aggregationRule: {clusterRoleSelectors: [{matchLabels: {common: shop, id: $name}}]}}
- kind: ValidatingAdmissionPolicy
  spec:
    matchConstraints: {resourceRules: [{apiGroups: [example.org], apiVersions: [v1], operations: [CREATE], resources: [$name]}]}
    validations: [{expression: "true"}]
- {kind: CertificateSigningRequest, spec: {signerName: example.com/$name, usages: [client auth], request: $request}}
- {kind: CSIDriver}
- {kind: CSINode, spec: {drivers: [{name: $name, nodeID: $name}]}}
- {kind: StorageClass, provisioner: $name}
- {kind: CSIStorageCapacity, storageClassName: $name}
- {kind: VolumeAttributesClass, driverName: $name, parameters: {speed: low}}
- kind: PersistentVolume
  spec: {storageClassName: $name, accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, csi: {driver: $name, volumeHandle: $name}}
- {kind: PersistentVolumeClaim, spec: {storageClassName: $name, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
- {kind: VolumeAttachment, spec: {attacher: $name, nodeName: $name, source: {persistentVolumeName: $name-other}}}
- {kind: DeviceClass, spec: {selectors: [{cel: {expression: "device.driver != ''"}}]}}
- kind: ResourceSlice
  spec: {driver: example.com, nodeName: $name, pool: {name: $name, generation: 1, resourceSliceCount: 1}, devices: [{name: gpu}]}
- {kind: DeviceTaintRule, spec: {deviceSelector: {pool: $name-other}, taint: {key: broken, effect: NoSchedule}}}
- {kind: ResourceClaim, spec: &claim {devices: {requests: [{name: gpu, exactly: {deviceClassName: $name}}]}}}
- {kind: ResourceClaimTemplate, spec: {spec: *claim}}
- {kind: ServiceCIDR, spec: {cidrs: [172.20.$number.0/24]}}
- {kind: IPAddress, metadata: {name: 172.21.0.$number}, spec: {parentRef: {resource: services, namespace: default, name: $name}}}
- {kind: Service, spec: {selector: &labels {common: shop, id: $name}, ports: [{port: 80}]}}
- {kind: Service, metadata: {name: $name-public}, spec: {type: LoadBalancer, ports: [{port: 80}]}}
- {kind: Endpoints, metadata: {name: $name-public}, subsets: [{addresses: [{ip: 198.51.100.$number}], ports: [{port: 80}]}]}
- {kind: EndpointSlice, addressType: IPv4, endpoints: [{addresses: [203.0.113.$number]}]}
- {kind: NetworkPolicy, spec: {podSelector: {matchLabels: *labels}, ingress: [{from: [{podSelector: {matchLabels: *labels}}]}]}}
- {kind: PodDisruptionBudget, spec: {minAvailable: 1, selector: {matchExpressions: [{key: id, operator: In, values: [$name, $name-canary]}]}}}
- kind: Pod
  spec:
    nodeSelector: *labels
    terminationGracePeriodSeconds: 0
    affinity:
      podAntiAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {common: shop, id: $name-canary}}}
    resourceClaims: [{name: gpu, resourceClaimName: $name}]
    volumes: [{name: data, persistentVolumeClaim: {claimName: $name}}]
    containers:
      - {name: main, image: $name, ports: [{containerPort: 80, hostPort: 8$number}], resources: {limits: {example.com/$name: "1"}}}
  status: {phase: Running, podIP: 10.244.$number.2, conditions: [{type: Ready, status: "True"}]}
- {kind: ControllerRevision, data: {}, revision: 1}
- kind: Deployment
  spec: &workload
    selector: {matchLabels: &own {common: shop, workload: $name-$kind}}
    template:
      metadata: {labels: *own}
      spec: &pod {nodeSelector: *labels, terminationGracePeriodSeconds: 0, containers: [{name: main, image: $name}]}
- {kind: HorizontalPodAutoscaler, spec: {maxReplicas: 2, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: $name}}}
- {kind: ReplicaSet, spec: {<<: *workload, replicas: 0}}
- {kind: ReplicationController, spec: {<<: *workload, replicas: 0, selector: *own}}
- {kind: StatefulSet, spec: *workload}
- {kind: DaemonSet, spec: *workload}
- {kind: Job, spec: &job {activeDeadlineSeconds: 86400, template: {spec: {<<: *pod, restartPolicy: Never}}}}
- {kind: CronJob, spec: {schedule: "0 0 31 12 *", jobTemplate: {spec: *job}}}
