# Each pair is a test case of test_defaults.py. `given` is decoded and completed with default values. `expected` is the
# result without apiVersion and kind, as `kubectl get -o yaml` shows it.
---
name: a pod with few fields
given:
  apiVersion: v1
  kind: Pod
  spec: {containers: [{name: a, image: nginx}]}
expected:
  spec:
    containers:
      - {name: a, image: nginx, imagePullPolicy: Always, resources: {}, terminationMessagePath: /dev/termination-log, terminationMessagePolicy: File}
    dnsPolicy: ClusterFirst
    enableServiceLinks: true
    restartPolicy: Always
    schedulerName: default-scheduler
    securityContext: {}
    terminationGracePeriodSeconds: 30
---
name: a pod with many fields
given:
  apiVersion: v1
  kind: Pod
  spec:
    hostNetwork: true
    serviceAccount: old
    terminationGracePeriodSeconds: 0
    enableServiceLinks: false
    initContainers: [{name: i, image: "r:5000/a", imagePullPolicy: Never}]
    containers:
      - name: a
        image: r:5000/a/b:1
        ports: [{containerPort: 80}, {containerPort: 53, protocol: UDP, hostPort: 53}]
        env:
          - {name: A, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
          - {name: B, valueFrom: {resourceFieldRef: {resource: limits.cpu}}}
        resources: {limits: {cpu: 0.5, memory: 1Gi}, requests: {memory: 0.5Gi}}
        livenessProbe: {httpGet: {port: 80}}
        readinessProbe: {grpc: {port: 1}, periodSeconds: 3}
        lifecycle: {preStop: {httpGet: {port: x, path: /stop, scheme: HTTPS}}}
      - name: b
        image: a@sha256:0123
        resources: {requests: {cpu: 0.0001}}
    volumes:
      - {name: nothing}
      - {name: s, secret: {secretName: s}}
      - {name: c, configMap: {name: c, defaultMode: 0}}
      - {name: d, downwardAPI: {items: [{path: p, fieldRef: {fieldPath: metadata.name}}]}}
      - {name: p, projected: {sources: [{serviceAccountToken: {path: t}}, {configMap: {name: c}}]}}
      - {name: h, hostPath: {path: /h}}
      - {name: e, ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOnce]}}}}
expected:
  spec:
    hostNetwork: true
    serviceAccount: old
    serviceAccountName: old
    terminationGracePeriodSeconds: 0
    enableServiceLinks: false
    dnsPolicy: ClusterFirst
    restartPolicy: Always
    schedulerName: default-scheduler
    securityContext: {}
    initContainers:
      - {name: i, image: "r:5000/a", imagePullPolicy: Never, resources: {}, terminationMessagePath: /dev/termination-log, terminationMessagePolicy: File}
    containers:
      - name: a
        image: r:5000/a/b:1
        imagePullPolicy: IfNotPresent
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        ports: [{containerPort: 80, hostPort: 80, protocol: TCP}, {containerPort: 53, protocol: UDP, hostPort: 53}]
        env:
          - {name: A, valueFrom: {fieldRef: {fieldPath: status.podIP, apiVersion: v1}}}
          - {name: B, valueFrom: {resourceFieldRef: {resource: limits.cpu, divisor: "0"}}}
        resources: {limits: {cpu: 500m, memory: 1Gi}, requests: {cpu: 500m, memory: 512Mi}}
        livenessProbe: {httpGet: {port: 80, path: /, scheme: HTTP}, timeoutSeconds: 1, periodSeconds: 10, successThreshold: 1, failureThreshold: 3}
        readinessProbe: {grpc: {port: 1, service: ""}, timeoutSeconds: 1, periodSeconds: 3, successThreshold: 1, failureThreshold: 3}
        lifecycle: {preStop: {httpGet: {port: x, path: /stop, scheme: HTTPS}}}
      - name: b
        image: a@sha256:0123
        imagePullPolicy: IfNotPresent
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        resources: {requests: {cpu: 1m}}
    volumes:
      - {name: nothing, emptyDir: {}}
      - {name: s, secret: {secretName: s, defaultMode: 420}}
      - {name: c, configMap: {name: c, defaultMode: 0}}
      - {name: d, downwardAPI: {defaultMode: 420, items: [{path: p, fieldRef: {fieldPath: metadata.name, apiVersion: v1}}]}}
      - {name: p, projected: {defaultMode: 420, sources: [{serviceAccountToken: {path: t, expirationSeconds: 3600}}, {configMap: {name: c}}]}}
      - {name: h, hostPath: {path: /h, type: ""}}
      - {name: e, ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOnce], volumeMode: Filesystem}}}}
---
name: requests at the level of the pod
given:
  apiVersion: v1
  kind: Pod
  spec:
    resources: {limits: {cpu: 2, memory: 1Gi}}
    containers:
      - {name: a, image: "a:1", resources: {requests: {memory: 100Mi}}}
      - {name: b, image: "a:1", resources: {requests: {memory: 156Mi}}}
expected:
  spec:
    resources: {limits: {cpu: "2", memory: 1Gi}, requests: {cpu: "2", memory: 256Mi}}
    containers:
      - {name: a, image: "a:1", imagePullPolicy: IfNotPresent, resources: {requests: {memory: 100Mi}}, terminationMessagePath: /dev/termination-log, terminationMessagePolicy: File}
      - {name: b, image: "a:1", imagePullPolicy: IfNotPresent, resources: {requests: {memory: 156Mi}}, terminationMessagePath: /dev/termination-log, terminationMessagePolicy: File}
    dnsPolicy: ClusterFirst
    enableServiceLinks: true
    restartPolicy: Always
    schedulerName: default-scheduler
    securityContext: {}
    terminationGracePeriodSeconds: 30
---
name: a deployment
given:
  apiVersion: apps/v1
  kind: Deployment
  spec:
    selector: {matchLabels: {app: a}}
    template:
      metadata: {labels: {app: a}}
      spec: {containers: [{name: a, image: "a:1", resources: {limits: {cpu: 1}}}]}
expected:
  spec:
    progressDeadlineSeconds: 600
    replicas: 1
    revisionHistoryLimit: 10
    selector: {matchLabels: {app: a}}
    strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 25%, maxUnavailable: 25%}}
    template:
      metadata: {labels: {app: a}}
      spec:
        containers:
          - {name: a, image: "a:1", imagePullPolicy: IfNotPresent, resources: {limits: {cpu: "1"}}, terminationMessagePath: /dev/termination-log, terminationMessagePolicy: File}
        dnsPolicy: ClusterFirst
        restartPolicy: Always
        schedulerName: default-scheduler
        securityContext: {}
        terminationGracePeriodSeconds: 30
---
name: a deployment with 0 replicas and the strategy Recreate
given:
  apiVersion: apps/v1
  kind: Deployment
  spec: {replicas: 0, strategy: {type: Recreate}, revisionHistoryLimit: 0, template: {spec: {restartPolicy: Never}}}
expected:
  spec:
    progressDeadlineSeconds: 600
    replicas: 0
    revisionHistoryLimit: 0
    strategy: {type: Recreate}
    template: {spec: {dnsPolicy: ClusterFirst, restartPolicy: Never, schedulerName: default-scheduler, securityContext: {}, terminationGracePeriodSeconds: 30}}
---
name: a daemon set
given: {apiVersion: apps/v1, kind: DaemonSet, spec: {template: {spec: {hostNetwork: true, containers: [{name: a, image: "a:1", ports: [{containerPort: 1}]}]}}}}
expected:
  spec:
    revisionHistoryLimit: 10
    updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 1, maxSurge: 0}}
    template:
      spec:
        hostNetwork: true
        containers:
          - {name: a, image: "a:1", imagePullPolicy: IfNotPresent, resources: {}, ports: [{containerPort: 1, protocol: TCP}], terminationMessagePath: /dev/termination-log, terminationMessagePolicy: File}
        dnsPolicy: ClusterFirst
        restartPolicy: Always
        schedulerName: default-scheduler
        securityContext: {}
        terminationGracePeriodSeconds: 30
---
name: a stateful set
given:
  apiVersion: apps/v1
  kind: StatefulSet
  spec: {serviceName: s, volumeClaimTemplates: [{metadata: {name: d}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]}
expected:
  spec:
    serviceName: s
    persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
    podManagementPolicy: OrderedReady
    replicas: 1
    revisionHistoryLimit: 10
    updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0, maxUnavailable: 1}}
    template: {spec: {dnsPolicy: ClusterFirst, restartPolicy: Always, schedulerName: default-scheduler, securityContext: {}, terminationGracePeriodSeconds: 30}}
    volumeClaimTemplates:
      - apiVersion: v1
        kind: PersistentVolumeClaim
        metadata: {name: d}
        spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}, volumeMode: Filesystem}
        status: {phase: Pending}
---
name: a stateful set with an explicit type has no parameters
given: {apiVersion: apps/v1, kind: StatefulSet, spec: {updateStrategy: {type: RollingUpdate}}}
expected:
  spec:
    persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
    podManagementPolicy: OrderedReady
    replicas: 1
    revisionHistoryLimit: 10
    updateStrategy: {type: RollingUpdate}
    template: {spec: {dnsPolicy: ClusterFirst, restartPolicy: Always, schedulerName: default-scheduler, securityContext: {}, terminationGracePeriodSeconds: 30}}
---
name: a job gets its labels later, with the generated ones of its pods
given: {apiVersion: batch/v1, kind: Job, spec: {template: {metadata: {labels: {a: b}}, spec: {restartPolicy: Never}}}}
expected:
  spec:
    backoffLimit: 6
    completionMode: NonIndexed
    completions: 1
    manualSelector: false
    parallelism: 1
    podReplacementPolicy: TerminatingOrFailed
    suspend: false
    template: {metadata: {labels: {a: b}}, spec: {dnsPolicy: ClusterFirst, restartPolicy: Never, schedulerName: default-scheduler, securityContext: {}, terminationGracePeriodSeconds: 30}}
---
name: a work queue job has no completions
given: {apiVersion: batch/v1, kind: Job, spec: {parallelism: 3, backoffLimitPerIndex: 1, podFailurePolicy: {rules: [{action: Ignore, onPodConditions: [{type: DisruptionTarget}]}]}, template: {spec: {restartPolicy: Never}}}}
expected:
  spec:
    backoffLimit: 2147483647
    backoffLimitPerIndex: 1
    completionMode: NonIndexed
    manualSelector: false
    parallelism: 3
    podFailurePolicy: {rules: [{action: Ignore, onPodConditions: [{type: DisruptionTarget, status: "True"}]}]}
    podReplacementPolicy: Failed
    suspend: false
    template: {spec: {dnsPolicy: ClusterFirst, restartPolicy: Never, schedulerName: default-scheduler, securityContext: {}, terminationGracePeriodSeconds: 30}}
---
name: a cron job does not set the defaults of its jobs
given: {apiVersion: batch/v1, kind: CronJob, spec: {schedule: "* * * * *", jobTemplate: {spec: {template: {spec: {restartPolicy: Never}}}}}}
expected:
  spec:
    schedule: "* * * * *"
    concurrencyPolicy: Allow
    failedJobsHistoryLimit: 1
    successfulJobsHistoryLimit: 3
    suspend: false
    jobTemplate: {spec: {template: {spec: {dnsPolicy: ClusterFirst, restartPolicy: Never, schedulerName: default-scheduler, securityContext: {}, terminationGracePeriodSeconds: 30}}}}
---
name: a replication controller gets selector and labels from its template
given: {apiVersion: v1, kind: ReplicationController, spec: {template: {metadata: {labels: {a: b}}}}}
expected:
  metadata: {labels: {a: b}}
  spec:
    replicas: 1
    selector: {a: b}
    template: {metadata: {labels: {a: b}}, spec: {dnsPolicy: ClusterFirst, restartPolicy: Always, schedulerName: default-scheduler, securityContext: {}, terminationGracePeriodSeconds: 30}}
---
name: a service
given: {apiVersion: v1, kind: Service, spec: {ports: [{port: 80}, {port: 81, targetPort: web, protocol: UDP}]}}
expected:
  spec: {internalTrafficPolicy: Cluster, ports: [{port: 80, protocol: TCP, targetPort: 80}, {port: 81, protocol: UDP, targetPort: web}], sessionAffinity: None, type: ClusterIP}
---
name: a load balancer service
given: {apiVersion: v1, kind: Service, spec: {type: LoadBalancer, sessionAffinity: ClientIP, ports: [{port: 80}]}}
expected:
  spec:
    allocateLoadBalancerNodePorts: true
    externalTrafficPolicy: Cluster
    internalTrafficPolicy: Cluster
    ports: [{port: 80, protocol: TCP, targetPort: 80}]
    sessionAffinity: ClientIP
    sessionAffinityConfig: {clientIP: {timeoutSeconds: 10800}}
    type: LoadBalancer
---
name: an ExternalName service
given: {apiVersion: v1, kind: Service, spec: {type: ExternalName, externalName: a.b}}
expected:
  spec: {externalName: a.b, sessionAffinity: None, type: ExternalName}
---
name: endpoints
given: {apiVersion: v1, kind: Endpoints, subsets: [{addresses: [{ip: 10.0.0.1}], ports: [{port: 80}]}]}
expected: {subsets: [{addresses: [{ip: 10.0.0.1}], ports: [{port: 80, protocol: TCP}]}]}
---
name: an endpoint slice
given: {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, addressType: IPv4, endpoints: [], ports: [{port: 80}]}
expected: {addressType: IPv4, endpoints: [], ports: [{port: 80, name: "", protocol: TCP}]}
---
name: a network policy without egress rules applies to ingress
given: {apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, spec: {podSelector: {}, ingress: [{ports: [{port: 80}]}]}}
expected: {spec: {podSelector: {}, ingress: [{ports: [{port: 80, protocol: TCP}]}], policyTypes: [Ingress]}}
---
name: a namespace gets a label with its name
given: {apiVersion: v1, kind: Namespace, metadata: {name: n}}
expected: {metadata: {name: n, labels: {kubernetes.io/metadata.name: n}}, status: {phase: Active}}
---
name: stringData of a secret moves to its data
given: {apiVersion: v1, kind: Secret, data: {a: YQ==, b: YQ==}, stringData: {b: b, c: ü}}
expected: {data: {a: YQ==, b: Yg==, c: w7w=}, type: Opaque}
---
name: a role binding
given: {apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, roleRef: {kind: Role, name: r}, subjects: [{kind: User, name: u}, {kind: ServiceAccount, name: s, namespace: n}]}
expected:
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: r}
  subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: u}, {kind: ServiceAccount, name: s, namespace: n}]
---
name: a claim
given: {apiVersion: v1, kind: PersistentVolumeClaim, spec: {storageClassName: ""}}
expected: {spec: {storageClassName: "", volumeMode: Filesystem}, status: {phase: Pending}}
---
name: a volume
given: {apiVersion: v1, kind: PersistentVolume, spec: {capacity: {storage: 1024Mi}, hostPath: {path: /d}}}
expected:
  spec: {capacity: {storage: 1Gi}, hostPath: {path: /d, type: ""}, persistentVolumeReclaimPolicy: Retain, volumeMode: Filesystem}
  status: {phase: Pending}
---
name: a storage class
given: {apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: p}
expected: {provisioner: p, reclaimPolicy: Delete, volumeBindingMode: Immediate}
---
name: a limit range
given: {apiVersion: v1, kind: LimitRange, spec: {limits: [{type: Container, max: {cpu: 2}, min: {memory: 1Mi}}, {type: Pod, max: {cpu: 2}}]}}
expected: {spec: {limits: [{type: Container, max: {cpu: "2"}, min: {memory: 1Mi}, default: {cpu: "2"}, defaultRequest: {cpu: "2", memory: 1Mi}}, {type: Pod, max: {cpu: "2"}}]}}
---
name: a node's allocatable is its capacity
given: {apiVersion: v1, kind: Node, status: {capacity: {cpu: 2}}}
expected: {status: {capacity: {cpu: "2"}, allocatable: {cpu: "2"}}}
---
name: an autoscaler
given: {apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, spec: {maxReplicas: 3, scaleTargetRef: {kind: Deployment, name: d}, behavior: {scaleDown: {stabilizationWindowSeconds: 5}}}}
expected:
  spec:
    maxReplicas: 3
    minReplicas: 1
    scaleTargetRef: {kind: Deployment, name: d}
    metrics: [{type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 80}}}]
    behavior:
      scaleDown: {stabilizationWindowSeconds: 5, selectPolicy: Max, policies: [{type: Percent, value: 100, periodSeconds: 15}]}
      scaleUp: {stabilizationWindowSeconds: 0, selectPolicy: Max, policies: [{type: Pods, value: 4, periodSeconds: 15}, {type: Percent, value: 100, periodSeconds: 15}]}
---
name: a priority class
given: {apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, value: 5}
expected: {value: 5, preemptionPolicy: PreemptLowerPriority}
---
name: a mutating webhook
given:
  apiVersion: admissionregistration.k8s.io/v1
  kind: MutatingWebhookConfiguration
  webhooks: [{name: a.b.c, clientConfig: {service: {name: s, namespace: n}}, rules: [{operations: [CREATE]}]}]
expected:
  webhooks:
    - name: a.b.c
      clientConfig: {service: {name: s, namespace: n, port: 443}}
      failurePolicy: Fail
      matchPolicy: Equivalent
      namespaceSelector: {}
      objectSelector: {}
      reinvocationPolicy: Never
      rules: [{operations: [CREATE], scope: "*"}]
      timeoutSeconds: 10
---
name: a custom resource definition
given: {apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, spec: {names: {kind: Thing, plural: things}}}
expected: {spec: {names: {kind: Thing, plural: things, singular: thing, listKind: ThingList}, conversion: {strategy: None}}}
---
name: a config map has no default values
given: {apiVersion: v1, kind: ConfigMap, data: {a: b}}
expected: {data: {a: b}}
