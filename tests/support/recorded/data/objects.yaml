# Objects for `scripts/record_objects.py`. `apiVersion`, `kind`, the name `a` and the namespace are added.
prepared: # exist before all others
  ServiceAccount: [{metadata: {name: default}}]
  RuntimeClass: [{handler: a}]
  PriorityClass: [{value: 1}]
# The generator adds one field at a time. A kind has several seeds if some fields exclude others. The last one must be
# complete: the generator updates its subresources.
seeds:
  ConfigMap: [{}]
  Endpoints: [{}, {subsets: [{addresses: [{ip: 10.0.0.1}]}]}]
  Event: [{involvedObject: {namespace: default}}]
  LimitRange: [{spec: {limits: [{type: Container}]}}]
  Namespace: [{}]
  Node: [{}]
  PersistentVolumeClaim: [{spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}, {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}, dataSourceRef: {apiGroup: a.example.com, kind: A, name: a}}}, {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}, dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: a}}}]
  PersistentVolume:
    - {spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}}}
    - {spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, hostPath: {path: /a}}}
  Pod:
    - {spec: &pod {containers: [{name: c, image: i}]}}
    - {spec: {resourceClaims: [{name: r, resourceClaimName: a}], volumes: [{name: v}, {name: w, persistentVolumeClaim: {claimName: a}}], containers: [{name: c, image: i}]}}
  PodTemplate: [{template: {spec: *pod}}]
  ReplicationController: [{spec: {selector: {a: b}, template: &template {metadata: {labels: {a: b}}, spec: *pod}}}]
  ResourceQuota: [{}]
  Secret: [{}]
  ServiceAccount: [{}]
  Service:
    - {spec: {ports: [{port: 80}]}}
    - {spec: {type: ExternalName, externalName: a.example.com}}
    - {spec: {type: LoadBalancer, ports: [{port: 80}]}}
  MutatingWebhookConfiguration: [{webhooks: [&webhook {name: a.example.com, clientConfig: {url: "https://a.example.com/b"}, sideEffects: None, admissionReviewVersions: [v1]}]}]
  ValidatingWebhookConfiguration: [{webhooks: [*webhook]}]
  ValidatingAdmissionPolicy: [{spec: {matchConstraints: &match {resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]}, validations: [{expression: "true"}]}}]
  ValidatingAdmissionPolicyBinding: [{spec: {policyName: a, validationActions: [Deny]}}]
  CustomResourceDefinition:
    - metadata: {name: widgets.example.com}
      spec: &definition {group: example.com, scope: Namespaced, names: {plural: widgets, kind: Widget}, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}
    - metadata: {name: widgets.example.com}
      spec: {group: example.com, scope: Namespaced, names: {plural: widgets, kind: Widget}, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {a: {type: string}}}}}]}
  APIService: [{metadata: {name: v1.example.org}, spec: {group: example.org, version: v1, groupPriorityMinimum: 1, versionPriority: 1, insecureSkipTLSVerify: true, service: {name: a, namespace: a}}}]
  ControllerRevision: [{data: {a: b}}]
  DaemonSet: [{spec: &workload {selector: {matchLabels: {a: b}}, template: *template}}]
  Deployment: [{spec: *workload}]
  ReplicaSet: [{spec: *workload}]
  StatefulSet: [{spec: *workload}]
  HorizontalPodAutoscaler: [{spec: {maxReplicas: 3, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: a}}}]
  CronJob: [{spec: {schedule: "0 0 * * *", jobTemplate: {spec: &job {template: {spec: {restartPolicy: Never, containers: [{name: c, image: i}]}}}}}}]
  Job: [{spec: *job}]
  CertificateSigningRequest: [{spec: {signerName: a.example.com/b, usages: [client auth], request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlIR01HNENBUUF3RERFS01BZ0dBMVVFQXd3QllUQlpNQk1HQnlxR1NNNDlBZ0VHQ0NxR1NNNDlBd0VIQTBJQQpCQVVtL2tVUWJ1Q3hLMzlCWTBFU1h4Zlg5MTZOZzZvWENyWU43NVFYaWNGSmxvM1UvbDh4U0dZV1E1c2tjaGFtCi9jRW8yclJIY0VaVFpvS1pBaW9NYmVxZ0FEQUtCZ2dxaGtqT1BRUURBZ05JQURCRkFpQm90QnhPSWpZUWdBbFAKM1Q3VFNBLzN4RWM2MDVubm5aR0JnR2s2NVY1RS9BSWhBS04zNjlxeWdOdm5lNkhGakNvendEQnNGNEJ5MkFlZgpwQ3FqelhBKy9QVjUKLS0tLS1FTkQgQ0VSVElGSUNBVEUgUkVRVUVTVC0tLS0tCg==}}]
  Lease: [{}]
  EndpointSlice: [{addressType: IPv4}]
  FlowSchema: [{spec: {priorityLevelConfiguration: {name: a}}}]
  PriorityLevelConfiguration:
    - {spec: {type: Limited, limited: {limitResponse: {type: Reject}}}}
    - {spec: {type: Limited, limited: {limitResponse: {type: Queue, queuing: {queues: 1, handSize: 1, queueLengthLimit: 1}}}}}
  IngressClass: [{spec: {controller: a.example.com/b}}]
  Ingress: [{spec: {defaultBackend: {service: {name: a, port: {number: 80}}}}}, {spec: {rules: [{host: a.example.com}]}}]
  IPAddress: [{metadata: {name: 10.0.0.1}, spec: {parentRef: {resource: services, name: a, namespace: a}}}]
  NetworkPolicy: [{}]
  ServiceCIDR: [{spec: {cidrs: [10.0.0.0/24]}}]
  RuntimeClass: [{metadata: {name: b}, handler: a}]
  PodDisruptionBudget: [{}]
  ClusterRoleBinding: [{roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: a}}]
  ClusterRole: [{}]
  RoleBinding: [{roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: a}}]
  Role: [{}]
  DeviceClass: [{}]
  ResourceClaim: [{spec: &claim {devices: {requests: [{name: r, exactly: {deviceClassName: a}}]}}}]
  ResourceClaimTemplate: [{spec: {spec: *claim}}]
  ResourceSlice: [{spec: &slice {driver: a.example.com, nodeName: n, pool: {name: p, generation: 1, resourceSliceCount: 1}}}]
  PriorityClass: [{metadata: {name: b}, value: 1}]
  CSIDriver: [{}]
  CSINode: [{}]
  CSIStorageCapacity: [{storageClassName: a}]
  StorageClass: [{provisioner: a.example.com/b}]
  VolumeAttachment: [{spec: {attacher: a.example.com, nodeName: n, source: {persistentVolumeName: a}}}]
  VolumeAttributesClass: [{driverName: a.example.com, parameters: {a: b}}]
more: # contain fields that the generator cannot find
  Namespace: [{spec: {finalizers: [kubernetes, a.example.com/b]}}]
  Node:
    - spec:
        podCIDR: 10.0.0.0/24
        taints: [{key: a, value: b, effect: NoExecute, timeAdded: "2020-01-02T03:04:05Z"}]
  Pod:
    - spec:
        os: {name: linux}
        hostNetwork: true
        hostPID: true
        initContainers: [{name: i, image: i, restartPolicy: Always, startupProbe: &probe {tcpSocket: {port: 80}}}]
        containers:
          - name: c
            image: i
            resizePolicy: [{resourceName: cpu, restartPolicy: NotRequired}]
            readinessProbe: *probe
            startupProbe: *probe
            livenessProbe: {grpc: {port: 80, service: a}, failureThreshold: 1, initialDelaySeconds: 1, periodSeconds: 1, successThreshold: 1, terminationGracePeriodSeconds: 1, timeoutSeconds: 1}
            lifecycle: {preStop: {sleep: {seconds: 1}}, postStart: {httpGet: {port: 80, path: /a, host: a, scheme: HTTPS, httpHeaders: [{name: a, value: b}]}}}
            env:
              - {name: A, valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}}
              - {name: B, valueFrom: {resourceFieldRef: {containerName: c, resource: limits.cpu, divisor: 1m}}}
            envFrom: [{prefix: P, configMapRef: {name: a, optional: true}}, {secretRef: {name: a, optional: true}}]
            volumeDevices: [{name: claim, devicePath: /dev/a}]
            volumeMounts:
              - {name: files, mountPath: /a, readOnly: true, recursiveReadOnly: Disabled, subPath: a, mountPropagation: HostToContainer}
              - {name: files, mountPath: /b, subPathExpr: $(A)}
            resources: {claims: [{name: r, request: q}], limits: {cpu: 1, hugepages-2Mi: 4Mi}, requests: {cpu: 500m}}
        resourceClaims: [{name: r, resourceClaimName: a}]
        dnsConfig: {nameservers: [10.0.0.1], searches: [a.example.com], options: [{name: ndots, value: "2"}, {name: debug}]}
        tolerations: [{key: a, operator: Equal, value: b, effect: NoExecute, tolerationSeconds: 1}, {operator: Exists}]
        topologySpreadConstraints:
          - {maxSkew: 1, topologyKey: a, whenUnsatisfiable: DoNotSchedule, minDomains: 1, nodeAffinityPolicy: Honor, nodeTaintsPolicy: Honor, matchLabelKeys: [b], labelSelector: {matchExpressions: [{key: a, operator: In, values: [b]}]}}
        affinity:
          nodeAffinity:
            preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, preference: {matchExpressions: [{key: a, operator: In, values: [b]}]}}]
            requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchFields: [{key: metadata.name, operator: In, values: [n]}]}]}
          podAffinity:
            requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: a, labelSelector: {matchLabels: {a: b}}, matchLabelKeys: [c], mismatchLabelKeys: [d], namespaces: [default], namespaceSelector: {}}]
        volumes:
          - {name: claim, ephemeral: {volumeClaimTemplate: {metadata: {labels: {a: b}}, spec: {accessModes: [ReadWriteOnce], volumeMode: Block, resources: {requests: {storage: 1Gi}}}}}}
          - {name: files, downwardAPI: {items: [{path: a, mode: 256, fieldRef: {fieldPath: metadata.name}}, {path: b, resourceFieldRef: {containerName: c, resource: limits.cpu}}]}}
          - {name: flocker, flocker: {datasetName: a}}
          - {name: flocker2, flocker: {datasetUUID: a}}
          - {name: iscsi, iscsi: {targetPortal: a, iqn: "iqn.2001-04.com.example:a", lun: 0, initiatorName: "iqn.2001-04.com.example:b"}}
          - {name: projected, projected: {sources: [{downwardAPI: {items: [{path: a, fieldRef: {fieldPath: metadata.name}}]}}, {serviceAccountToken: {path: a, audience: b, expirationSeconds: 600}}]}}
  ResourceQuota:
    - {spec: {scopes: [BestEffort], hard: {pods: 1}}}
    - {spec: {scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: In, values: [a]}]}, hard: {pods: 1}}}
  Service: [{spec: {clusterIP: None, clusterIPs: [None], ports: [{port: 80}]}}]
  MutatingWebhookConfiguration:
    - webhooks: [{name: a.example.com, sideEffects: None, admissionReviewVersions: [v1], clientConfig: {service: {name: a, namespace: a, path: /a, port: 80}}}]
  ValidatingAdmissionPolicy:
    - spec:
        matchConstraints: *match
        paramKind: {apiVersion: v1, kind: ConfigMap}
        variables: [{name: a, expression: "1"}]
        matchConditions: [{name: a, expression: "true"}]
        validations: [{expression: "true", message: a, messageExpression: "'a'", reason: Invalid}]
        auditAnnotations: [{key: a, valueExpression: "'a'"}]
  ValidatingAdmissionPolicyBinding: [{spec: {policyName: a, validationActions: [Deny], paramRef: {name: a, namespace: a, parameterNotFoundAction: Deny}}}]
  CustomResourceDefinition:
    - metadata: {name: widgets.example.com}
      spec:
        group: example.com
        scope: Namespaced
        names: {plural: widgets, kind: Widget}
        conversion:
          strategy: Webhook
          webhook: {conversionReviewVersions: [v1], clientConfig: {service: {name: a, namespace: a, path: /a, port: 80}}}
        versions:
          - name: v1
            served: true
            storage: true
            deprecated: true
            deprecationWarning: a
            selectableFields: [{jsonPath: .spec.a}]
            additionalPrinterColumns: [{name: a, type: string, format: byte, description: a, priority: 1, jsonPath: .spec.a}]
            subresources: {status: {}, scale: {specReplicasPath: .spec.n, statusReplicasPath: .status.n, labelSelectorPath: .status.a}}
            schema:
              openAPIV3Schema:
                type: object
                properties:
                  spec:
                    type: object
                    x-kubernetes-validations: [{rule: "oldSelf.hasValue() || self.a == 'a'", message: a, messageExpression: "'a'", reason: FieldValueInvalid, fieldPath: .a, optionalOldSelf: true}]
                    properties:
                      a: {type: string, default: a, nullable: false}
                      n: {type: integer}
                      list: {type: array, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [k], items: {type: object, required: [k], properties: {k: {type: string}}}}
                      map: {type: object, x-kubernetes-map-type: atomic, additionalProperties: {type: string, nullable: true}}
                  status: {type: object, properties: {n: {type: integer}, a: {type: string}}}
    - metadata: {name: widgets.example.com}
      spec: {group: example.com, scope: Cluster, names: {plural: widgets, kind: Widget}, conversion: {strategy: Webhook, webhook: {conversionReviewVersions: [v1], clientConfig: {url: "https://a.example.com/b", caBundle: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0tCk1JSUJHakNCd3FBREFnRUNBZ0VCTUFvR0NDcUdTTTQ5QkFNQ01Bd3hDakFJQmdOVkJBTU1BV0V3SUJjTk1qQXcKTVRBeE1EQXdNREF3V2hnUE1qRXdNREF4TURFd01EQXdNREJhTUF3eENqQUlCZ05WQkFNTUFXRXdXVEFUQmdjcQpoa2pPUFFJQkJnZ3Foa2pPUFFNQkJ3TkNBQVJUd2xsb0tuVG5yV2l0K0Y0d1JKbEhvb1NyNnZzb25la3Y4K3V5CmJPTUhhci83WmJpcXF5MTlsVElDV3lPVzhDbUd2djIraHdRL1R3ZTQ0L2VKSlZFeW94TXdFVEFQQmdOVkhSTUIKQWY4RUJUQURBUUgvTUFvR0NDcUdTTTQ5QkFNQ0EwY0FNRVFDSUFnSXdRVHlRYkxuKzlnWTVKZ1pkNk9ZMG16NApCUktqSmJmVEl1R3pZS1M3QWlBQ0xKdmYyRHZTbmxLMGVjUG9tVTQrVUt2RE5FaVlmSjhXOGxEZTQvbS9UUT09Ci0tLS0tRU5EIENFUlRJRklDQVRFLS0tLS0K}}}, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}
  DaemonSet:
    - {spec: {selector: {matchLabels: {a: b}}, template: *template, updateStrategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}}}
    - {spec: {selector: {matchLabels: {a: b}}, template: *template, updateStrategy: {type: OnDelete}}}
  Deployment: [{spec: {selector: {matchLabels: {a: b}}, template: *template, strategy: {type: Recreate}}}]
  StatefulSet: [{spec: {selector: {matchLabels: {a: b}}, template: *template, volumeClaimTemplates: [{metadata: {name: a}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]}}]
  HorizontalPodAutoscaler:
    - spec:
        maxReplicas: 3
        scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: a}
        behavior: {scaleDown: {policies: [{type: Pods, value: 1, periodSeconds: 1}], selectPolicy: Max, stabilizationWindowSeconds: 1}}
        metrics:
          - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 50}}}
          - {type: ContainerResource, containerResource: {name: cpu, container: c, target: {type: Utilization, averageUtilization: 50}}}
          - {type: Pods, pods: {metric: {name: a, selector: {matchLabels: {a: b}}}, target: {type: AverageValue, averageValue: 1}}}
          - {type: Object, object: {metric: {name: a}, describedObject: {apiVersion: v1, kind: Service, name: a}, target: {type: Value, value: 1}}}
          - {type: External, external: {metric: {name: a}, target: {type: Value, value: 1}}}
  Job:
    - spec:
        completionMode: Indexed
        completions: 2
        backoffLimitPerIndex: 1
        maxFailedIndexes: 1
        successPolicy: {rules: [{succeededIndexes: "0", succeededCount: 1}]}
        podFailurePolicy: {rules: [{action: Ignore, onExitCodes: {containerName: c, operator: In, values: [1]}}]}
        template: {spec: {restartPolicy: Never, containers: [{name: c, image: i}]}}
  FlowSchema:
    - spec:
        priorityLevelConfiguration: {name: a}
        rules:
          - resourceRules: [{verbs: [get], apiGroups: [""], resources: [pods], namespaces: [default]}]
            subjects: [{kind: ServiceAccount, serviceAccount: {name: a, namespace: a}}, {kind: User, user: {name: a}}, {kind: Group, group: {name: a}}]
          - {nonResourceRules: [{verbs: [get], nonResourceURLs: [/a]}], subjects: [{kind: User, user: {name: a}}]}
  IngressClass: [{spec: {controller: a.example.com/b, parameters: {scope: Namespace, namespace: a, apiGroup: a.example.com, kind: A, name: a}}}]
  Ingress:
    - spec:
        ingressClassName: a
        tls: [{hosts: [a.example.com], secretName: a}]
        rules:
          - host: a.example.com
            http:
              paths:
                - {path: /a, pathType: Prefix, backend: {service: {name: a, port: {name: b}}}}
                - {path: /b, pathType: Exact, backend: {resource: {apiGroup: a.example.com, kind: A, name: a}}}
  NetworkPolicy:
    - spec:
        podSelector: {}
        ingress: [{from: [{ipBlock: {cidr: 10.0.0.0/16, except: [10.0.0.0/24]}}, {podSelector: {}, namespaceSelector: {}}], ports: [{port: 80, endPort: 90, protocol: TCP}]}]
        egress: [{to: [{ipBlock: {cidr: 10.0.0.0/16}}]}]
  RuntimeClass: [{metadata: {name: b}, handler: a, scheduling: {nodeSelector: {a: b}, tolerations: [{key: a, operator: Exists}]}, overhead: {podFixed: {cpu: 1}}}]
  ResourceClaim:
    - spec:
        devices:
          requests:
            - {name: r, exactly: {deviceClassName: a, allocationMode: ExactCount, count: 1, selectors: [{cel: {expression: "true"}}], tolerations: [{key: a, operator: Exists}]}}
            - {name: s, firstAvailable: [{name: t, deviceClassName: a, allocationMode: All}]}
          constraints: [{requests: [r], matchAttribute: a.example.com/b}]
          config: [{requests: [r], opaque: {driver: a.example.com, parameters: {a: b}}}]
  ResourceSlice:
    - spec:
        driver: a.example.com
        nodeName: n
        pool: {name: p, generation: 1, resourceSliceCount: 1}
        devices: [{name: d, attributes: {a: {string: b}, b: {bool: true}, c: {int: 1}, d: {version: 1.0.0}}, capacity: {e: {value: 1}}}]
  PriorityLevelConfiguration: [{spec: {type: Limited, limited: {nominalConcurrencyShares: 0, lendablePercent: 0, borrowingLimitPercent: 1, limitResponse: {type: Reject}}}}]
  VolumeAttachment:
    - {spec: {attacher: a.example.com, nodeName: n, source: {inlineVolumeSpec: {accessModes: [ReadWriteOnce], csi: {driver: a.example.com, volumeHandle: a}}}}}
  PersistentVolume:
    - {spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, iscsi: {targetPortal: a, iqn: "iqn.2001-04.com.example:a", lun: 0, initiatorName: "iqn.2001-04.com.example:b", chapAuthDiscovery: true, chapAuthSession: true, secretRef: {name: a}}}}
    - {spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, volumeAttributesClassName: a, csi: {driver: a.example.com, volumeHandle: a}}}
status: # contain fields of subresources that the generator cannot find
  CertificateSigningRequest: [{status: {certificate: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0tCk1JSUJHakNCd3FBREFnRUNBZ0VCTUFvR0NDcUdTTTQ5QkFNQ01Bd3hDakFJQmdOVkJBTU1BV0V3SUJjTk1qQXcKTVRBeE1EQXdNREF3V2hnUE1qRXdNREF4TURFd01EQXdNREJhTUF3eENqQUlCZ05WQkFNTUFXRXdXVEFUQmdjcQpoa2pPUFFJQkJnZ3Foa2pPUFFNQkJ3TkNBQVJUd2xsb0tuVG5yV2l0K0Y0d1JKbEhvb1NyNnZzb25la3Y4K3V5CmJPTUhhci83WmJpcXF5MTlsVElDV3lPVzhDbUd2djIraHdRL1R3ZTQ0L2VKSlZFeW94TXdFVEFQQmdOVkhSTUIKQWY4RUJUQURBUUgvTUFvR0NDcUdTTTQ5QkFNQ0EwY0FNRVFDSUFnSXdRVHlRYkxuKzlnWTVKZ1pkNk9ZMG16NApCUktqSmJmVEl1R3pZS1M3QWlBQ0xKdmYyRHZTbmxLMGVjUG9tVTQrVUt2RE5FaVlmSjhXOGxEZTQvbS9UUT09Ci0tLS0tRU5EIENFUlRJRklDQVRFLS0tLS0K}}]
  Pod:
    - {spec: {ephemeralContainers: [{name: e, image: i, targetContainerName: c, envFrom: [{configMapRef: {name: a}}], volumeMounts: [{name: v, mountPath: /a}], volumeDevices: [{name: w, devicePath: /b}]}]}}
    - {status: {hostIP: 10.0.0.1, hostIPs: [{ip: 10.0.0.1}], podIP: 10.0.0.2, podIPs: [{ip: 10.0.0.2}], resourceClaimStatuses: [{name: r, resourceClaimName: b}]}}
    - {status: {podIP: 10.0.0.2}}
  Service: [{status: {loadBalancer: {ingress: [{ip: 10.0.0.1, ipMode: VIP, ports: [{port: 80, protocol: TCP, error: A}]}, {hostname: a.example.com}]}}}]
  PersistentVolumeClaim: [{status: {allocatedResources: {storage: 1Gi}, allocatedResourceStatuses: {storage: ControllerResizeInProgress}}}]
  Job:
    - status:
        completionTime: "2020-01-02T03:04:05Z"
        startTime: "2020-01-02T03:04:05Z"
        succeeded: 1
        conditions: [{type: SuccessCriteriaMet, status: "True"}, {type: Complete, status: "True"}]
  ResourceClaim:
    - status:
        allocation:
          allocationTimestamp: "2020-01-02T03:04:05Z"
          nodeSelector: {nodeSelectorTerms: [{matchFields: [{key: metadata.name, operator: In, values: [n]}]}]}
          devices: {results: [{request: r, driver: a.example.com, pool: p, device: d, tolerations: [{key: a, operator: Exists}]}]}
        reservedFor: [{apiGroup: a.example.com, resource: pods, name: a, uid: a}]
        devices:
          - driver: a.example.com
            pool: p
            device: d
            conditions: [{type: Ready, status: "True", reason: A, message: a, observedGeneration: 1, lastTransitionTime: "2020-01-02T03:04:05Z"}]
            data: {a: b}
            networkData: {interfaceName: a, hardwareAddress: a, ips: [10.0.0.1/24]}
later: # contain fields that upstream's release drops or does not know
  MutatingAdmissionPolicy:
    - spec:
        failurePolicy: Ignore
        reinvocationPolicy: Never
        matchConstraints: {matchPolicy: Exact, namespaceSelector: {}, objectSelector: {matchLabels: {a: b}}, resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods], resourceNames: [a], scope: Namespaced}], excludeResourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]}
        matchConditions: [{name: a, expression: "true"}]
        variables: [{name: a, expression: "1"}]
        mutations:
          - {patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'add', path: '/metadata/labels/a', value: 'b'}]"}}
          - {patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{metadata: Object.metadata{labels: {'a': 'b'}}}"}}
    - spec: {reinvocationPolicy: Never, paramKind: {apiVersion: v1, kind: ConfigMap}, matchConstraints: *match, mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[]"}}]}
  MutatingAdmissionPolicyBinding: [{spec: {policyName: a, paramRef: {name: a, namespace: a, parameterNotFoundAction: Deny}, matchResources: {namespaceSelector: {}}}}, {spec: {policyName: a, paramRef: {selector: {matchLabels: {a: b}}, parameterNotFoundAction: Allow}}}]
  ClusterTrustBundle: [{metadata: {name: "a.example.com:b:c"}, spec: {signerName: a.example.com/b, trustBundle: "-----BEGIN CERTIFICATE-----\nMIIBGjCBwqADAgECAgEBMAoGCCqGSM49BAMCMAwxCjAIBgNVBAMMAWEwIBcNMjAw\nMTAxMDAwMDAwWhgPMjEwMDAxMDEwMDAwMDBaMAwxCjAIBgNVBAMMAWEwWTATBgcq\nhkjOPQIBBggqhkjOPQMBBwNCAARTwlloKnTnrWit+F4wRJlHooSr6vsonekv8+uy\nbOMHar/7Zbiqqy19lTICWyOW8CmGvv2+hwQ/Twe44/eJJVEyoxMwETAPBgNVHRMB\nAf8EBTADAQH/MAoGCCqGSM49BAMCA0cAMEQCIAgIwQTyQbLn+9gY5JgZd6OY0mz4\nBRKjJbfTIuGzYKS7AiACLJvf2DvSnlK0ecPomU4+UKvDNEiYfJ8W8lDe4/m/TQ==\n-----END CERTIFICATE-----\n"}}]
  PodCertificateRequest:
    - spec: {signerName: a.example.com/b, podName: a, podUID: a, serviceAccountName: a, serviceAccountUID: a, nodeName: n, nodeUID: a, maxExpirationSeconds: 3600, unverifiedUserAnnotations: {a.example.com/b: c}, stubPKCS10Request: MIHGMG4CAQAwDDEKMAgGA1UEAwwBYTBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABAUm/kUQbuCxK39BY0ESXxfX916Ng6oXCrYN75QXicFJlo3U/l8xSGYWQ5skcham/cEo2rRHcEZTZoKZAioMbeqgADAKBggqhkjOPQQDAgNIADBFAiBotBxOIjYQgAlP3T7TSA/3xEc605nnnZGBgGk65V5E/AIhAKN369qygNvne6HFjCozwDBsF4By2AefpCqjzXA+/PV5}
  StorageVersionMigration: [{spec: {resource: {group: apps, resource: deployments}}}]
  DeviceTaintRule: [{spec: {deviceSelector: {driver: a.example.com, pool: p, device: d}, taint: {key: a, value: b, effect: NoExecute, timeAdded: "2020-01-02T03:04:05Z"}}}]
  Pod:
    - spec:
        hostnameOverride: a
        restartPolicy: Never
        containers:
          - name: c
            image: i
            restartPolicy: Never
            restartPolicyRules: [{action: Restart, exitCodes: {operator: In, values: [42]}}]
            env: [{name: A, valueFrom: {fileKeyRef: {volumeName: files, path: a.env, key: K, optional: true}}}]
        volumes:
          - {name: files, emptyDir: {}}
          - {name: image, image: {reference: a, pullPolicy: Never}}
          - name: projected
            projected:
              sources:
                - {clusterTrustBundle: {signerName: a.example.com/b, labelSelector: {matchLabels: {a: b}}, path: a, optional: true}}
                - {clusterTrustBundle: {name: a, path: b}}
                - {podCertificate: {signerName: a.example.com/b, keyType: ED25519, credentialBundlePath: c, maxExpirationSeconds: 3600, userAnnotations: {a.example.com/b: c}}}
                - {podCertificate: {signerName: a.example.com/b, keyType: ED25519, keyPath: d, certificateChainPath: e}}
          - {name: claim, ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}, dataSourceRef: {apiGroup: a.example.com, kind: A, name: a}}}}}
          - {name: azure, azureDisk: {diskName: a, diskURI: "https://a.example.com/b", kind: Dedicated}}
  CSIDriver: [{spec: {nodeAllocatableUpdatePeriodSeconds: 10, preventPodSchedulingIfMissing: true, serviceAccountTokenInSecrets: true, tokenRequests: [{audience: a}]}}]
  ClusterRoleBinding: [{roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: a}, subjects: [{kind: User, apiGroup: rbac.authorization.k8s.io, name: a}]}]
  DeviceClass: [{spec: {extendedResourceName: a.example.com/b}}]
  EndpointSlice: [{addressType: IPv4, endpoints: [{addresses: [10.0.0.1], deprecatedTopology: {a: b}}]}]
  HorizontalPodAutoscaler: [{spec: {maxReplicas: 3, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: a}, behavior: {scaleDown: {tolerance: 100m}}}}]
  PriorityLevelConfiguration: [{metadata: {name: exempt}, spec: {type: Exempt, exempt: {nominalConcurrencyShares: 1, lendablePercent: 1}}}]
  ResourceClaim:
    - spec:
        devices:
          requests:
            - {name: r, exactly: {deviceClassName: a, capacity: {requests: {a.example.com/b: 1}}}}
            - {name: s, firstAvailable: [{name: t, deviceClassName: a, count: 1, selectors: [{cel: {expression: "true"}}], capacity: {requests: {a.example.com/b: 1}}}]}
          constraints: [{requests: [r], distinctAttribute: a.example.com/b}]
  ResourceSlice:
    - spec: {driver: a.example.com, allNodes: true, pool: {name: p, generation: 1, resourceSliceCount: 1}, sharedCounters: [{name: s, counters: {a: {value: 1}}}]}
    - {spec: {driver: a.example.com, nodeSelector: &selector {nodeSelectorTerms: [{matchFields: [{key: metadata.name, operator: In, values: [n]}]}]}, pool: {name: p, generation: 1, resourceSliceCount: 1}}}
    - spec:
        driver: a.example.com
        perDeviceNodeSelection: true
        pool: {name: p, generation: 1, resourceSliceCount: 1}
        devices:
          - {name: d, nodeName: n, bindsToNode: true, bindingConditions: [a], bindingFailureConditions: [b], taints: [{key: a, value: b, effect: NoExecute, timeAdded: "2020-01-02T03:04:05Z"}]}
          - {name: e, allNodes: true, allowMultipleAllocations: true, consumesCounters: [{counterSet: s, counters: {a: {value: 1}}}], capacity: {a: {value: 4, requestPolicy: {default: 1, validRange: {min: 1, max: 4, step: 1}}}, b: {value: 4, requestPolicy: {default: 1, validValues: [1, 2]}}}}
          - {name: f, nodeSelector: *selector}
  Secret: [{stringData: {a: b}}]
  Service: [{spec: {type: LoadBalancer, externalTrafficPolicy: Local, healthCheckNodePort: 32000, sessionAffinity: ClientIP, sessionAffinityConfig: {clientIP: {timeoutSeconds: 1}}, ports: [{port: 80}]}}]
  StatefulSet: [{spec: {selector: {matchLabels: {a: b}}, template: *template, updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 1}}}}]
later_status:
  PodCertificateRequest: [{status: {certificateChain: "-----BEGIN CERTIFICATE-----\nMIIBGjCBwqADAgECAgEBMAoGCCqGSM49BAMCMAwxCjAIBgNVBAMMAWEwIBcNMjAw\nMTAxMDAwMDAwWhgPMjEwMDAxMDEwMDAwMDBaMAwxCjAIBgNVBAMMAWEwWTATBgcq\nhkjOPQIBBggqhkjOPQMBBwNCAARTwlloKnTnrWit+F4wRJlHooSr6vsonekv8+uy\nbOMHar/7Zbiqqy19lTICWyOW8CmGvv2+hwQ/Twe44/eJJVEyoxMwETAPBgNVHRMB\nAf8EBTADAQH/MAoGCCqGSM49BAMCA0cAMEQCIAgIwQTyQbLn+9gY5JgZd6OY0mz4\nBRKjJbfTIuGzYKS7AiACLJvf2DvSnlK0ecPomU4+UKvDNEiYfJ8W8lDe4/m/TQ==\n-----END CERTIFICATE-----\n", notBefore: "2020-01-02T03:04:05Z", notAfter: "2020-01-03T03:04:05Z", beginRefreshAt: "2020-01-02T04:04:05Z", conditions: &conditions [{type: Issued, status: "True", reason: A, message: a, observedGeneration: 1, lastTransitionTime: "2020-01-02T03:04:05Z"}]}}]
  StorageVersionMigration: [{status: {resourceVersion: "1", conditions: [{type: Succeeded, status: "True", reason: A, message: a, observedGeneration: 1, lastTransitionTime: "2020-01-02T03:04:05Z"}]}}]
  DeviceTaintRule: [{status: {conditions: *conditions}}]
  CronJob: [{status: {active: [{apiVersion: batch/v1, kind: Job, name: a, namespace: default, uid: a}]}}]
  CustomResourceDefinition: [{status: {observedGeneration: 1, storedVersions: [v1], acceptedNames: {plural: widgets, kind: Widget}, conditions: [{type: Established, status: "True", observedGeneration: 1}]}}]
  Deployment: [{status: {replicas: 2, updatedReplicas: 2, readyReplicas: 2, availableReplicas: 1, unavailableReplicas: 1, terminatingReplicas: 1}}]
  ReplicaSet: [{status: {replicas: 2, readyReplicas: 2, availableReplicas: 1, terminatingReplicas: 1}}]
  ReplicationController: [{status: {replicas: 2, readyReplicas: 2, availableReplicas: 1}}]
  HorizontalPodAutoscaler: [{status: {conditions: [{type: AbleToScale, status: "True", observedGeneration: 1}]}}]
  Job:
    - spec: {<<: *job, completionMode: Indexed, completions: 2, backoffLimitPerIndex: 1}
      status: {completedIndexes: "0", failedIndexes: "1", startTime: "2020-01-02T03:04:05Z"}
  Node: [{status: {declaredFeatures: [A], nodeInfo: {runningInUserNamespace: true}}}]
  Pod:
    - status:
        allocatedResources: {cpu: 1}
        resources: {requests: {cpu: 1}}
        extendedResourceClaimStatus: {resourceClaimName: a, requestMappings: [{containerName: c, resourceName: a.example.com/b, requestName: r}]}
        containerStatuses: [{name: c, allocatedResourcesStatus: [{name: "claim:r", resources: [{resourceID: a, health: Healthy, message: a}]}]}]
  ResourceClaim:
    - status:
        allocation:
          devices:
            results: [{request: r, driver: a.example.com, pool: p, device: d, adminAccess: false, bindingConditions: [a], bindingFailureConditions: [b], consumedCapacity: {a.example.com/b: 1}, shareID: 10b2c3d4-0000-4000-8000-000000000000}]
            config: [{source: FromClass, requests: [r], opaque: {driver: a.example.com, parameters: {a: b}}}]
        devices: [{driver: a.example.com, pool: p, device: d, shareID: 10b2c3d4-0000-4000-8000-000000000000}]
  VolumeAttachment: [{status: {attached: false, attachError: {errorCode: 1, message: a, time: "2020-01-02T03:04:05Z"}}}]
