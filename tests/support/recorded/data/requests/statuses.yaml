# Updates of the status. Most steps are dry runs, so that they do not depend on each other.
objects:
  workload:
    metadata: {name: a}
    spec:
      selector: {matchLabels: {app: a}}
      template: {metadata: {labels: {app: a}}, spec: {containers: [{name: c, image: "nginx:1"}]}}
  job:
    metadata: {name: a}
    spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: "nginx:1"}]}}}
scenarios:
  deployment-status:
    at: /apis/apps/v1/namespaces/${ns}/deployments
    created: {POST: , body: workload, keep: [kind]}
    negative: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {replicas: -1, observedGeneration: -1, readyReplicas: -1, availableReplicas: -1, updatedReplicas: -1, unavailableReplicas: -1, collisionCount: -1}}, keep: [status]}
    too many: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {replicas: 1, readyReplicas: 2, availableReplicas: 3, updatedReplicas: 2}}, keep: [status]}
    all ready: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {replicas: 2, readyReplicas: 2, availableReplicas: 2}}, keep: [status]}
    collided: {PATCH: "./a/status", as: merge, body: {status: {collisionCount: 2}}, keep: [status]}
    fewer collisions: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {collisionCount: 1}}, keep: [status]}
    no collisions: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {collisionCount: null}}, keep: [status]}
  replica-set-status:
    at: /apis/apps/v1/namespaces/${ns}/replicasets
    created: {POST: , body: workload, keep: [kind]}
    negative: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {replicas: -1, observedGeneration: -1, readyReplicas: -1, availableReplicas: -1, fullyLabeledReplicas: -1}}, keep: [status]}
    too many: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {replicas: 1, readyReplicas: 2, availableReplicas: 3, fullyLabeledReplicas: 2}}, keep: [status]}
    all ready: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {replicas: 2, readyReplicas: 2, availableReplicas: 2}}, keep: [status]}
  controller-status:
    at: /api/v1/namespaces/${ns}/replicationcontrollers
    created: {POST: , body: workload, drop: [spec/selector], keep: [kind]}
    negative: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {replicas: -1, observedGeneration: -1, readyReplicas: -1, availableReplicas: -1, fullyLabeledReplicas: -1}}, keep: [status]}
    too many: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {replicas: 1, readyReplicas: 2, availableReplicas: 3, fullyLabeledReplicas: 2}}, keep: [status]}
    all ready: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {replicas: 2, readyReplicas: 2, availableReplicas: 2}}, keep: [status]}
  stateful-set-status:
    at: /apis/apps/v1/namespaces/${ns}/statefulsets
    created: {POST: , body: workload, keep: [kind]}
    negative: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {replicas: -1, observedGeneration: -1, readyReplicas: -1, availableReplicas: -1, updatedReplicas: -1, currentReplicas: -1, collisionCount: -1}}, keep: [status]}
    too many: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {replicas: 1, readyReplicas: 2, availableReplicas: 3, updatedReplicas: 2, currentReplicas: 2}}, keep: [status]}
    all ready: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {replicas: 2, readyReplicas: 2, availableReplicas: 2}}, keep: [status]}
    collided: {PATCH: "./a/status", as: merge, body: {status: {collisionCount: 2}}, keep: [status]}
    fewer collisions: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {collisionCount: 1}}, keep: [status]}
    no collisions: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {collisionCount: null}}, keep: [status]}
  daemon-set-status:
    at: /apis/apps/v1/namespaces/${ns}/daemonsets
    created: {POST: , body: workload, keep: [kind]}
    negative: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {currentNumberScheduled: -1, numberMisscheduled: -1, desiredNumberScheduled: -1, numberReady: -1, observedGeneration: -1, updatedNumberScheduled: -1, numberAvailable: -1, numberUnavailable: -1}}, keep: [status]}
    more ready than desired: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {numberReady: 2}}, keep: [status]}
    collided: {PATCH: "./a/status", as: merge, body: {status: {collisionCount: 2}}, keep: [status]}
    fewer collisions: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {collisionCount: 1}}, keep: [status]}
    no collisions: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {collisionCount: null}}, keep: [status]}
  autoscaler-status:
    at: /apis/autoscaling/v2/namespaces/${ns}/horizontalpodautoscalers
    created: {POST: , body: {metadata: {name: a}, spec: {scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: a}, maxReplicas: 3}}, keep: [kind]}
    negative: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {currentReplicas: -1, desiredReplicas: -1}}, keep: [status]}
  budget-status:
    at: /apis/policy/v1/namespaces/${ns}/poddisruptionbudgets
    created: {POST: , body: {metadata: {name: a}, spec: {minAvailable: 1}}, keep: [kind]}
    negative: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {disruptionsAllowed: -1, currentHealthy: -1, desiredHealthy: -1, expectedPods: -1, observedGeneration: -1}}, keep: [status]}
    bad condition: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {conditions: [{type: "a b", status: Maybe}]}}, keep: [status]}
    condition: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {conditions: [&good {type: A, status: "True", reason: B, lastTransitionTime: "2026-01-01T00:00:00Z"}]}}, keep: [status]}
    condition twice: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {conditions: [*good, *good]}}, keep: [status]}
    bad reason: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {conditions: [{<<: *good, reason: "a b", observedGeneration: -1}]}}, keep: [status]}
  job-status:
    at: /apis/batch/v1/namespaces/${ns}/jobs
    created: {POST: , body: job, keep: [kind]}
    negative: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {active: -1, succeeded: -1, failed: -1, ready: -1, terminating: -1}}, keep: [status]}
    more ready than active: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {ready: 1}}, keep: [status]}
    uncounted twice: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {uncountedTerminatedPods: {succeeded: [a, ""], failed: [a]}}}, keep: [status]}
    indexes: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {completedIndexes: "0", failedIndexes: ""}}, keep: [status]}
    only complete: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {conditions: [{type: Complete, status: "True"}]}}, keep: [status]}
    failed with pods: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {conditions: [{type: Failed, status: "True"}], active: 1, terminating: 1, uncountedTerminatedPods: {failed: [a]}}}, keep: [status]}
    all conditions: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {conditions: [{type: Complete, status: "True"}, {type: Failed, status: "True"}, {type: FailureTarget, status: "True"}, {type: SuccessCriteriaMet, status: "True"}]}}, keep: [status]}
    end before start: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {startTime: "2026-01-02T00:00:00Z", completionTime: "2026-01-01T00:00:00Z"}}, keep: [status]}
    started: {PATCH: "./a/status", as: merge, body: {status: {startTime: "2026-01-01T00:00:00Z", succeeded: 1, failed: 1}}, keep: [status]}
    other start: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {startTime: "2026-01-02T00:00:00Z"}}, keep: [status]}
    reset: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {startTime: null, succeeded: 0, failed: 0}}, keep: [status]}
    completed: {PATCH: "./a/status", as: merge, body: {status: {completionTime: "2026-01-01T00:00:00Z", conditions: [{type: SuccessCriteriaMet, status: "True"}, {type: Complete, status: "True"}]}}, keep: [status]}
    other end: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {completionTime: "2026-01-02T00:00:00Z"}}, keep: [status]}
    reopened: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {completionTime: null, conditions: null}}, keep: [status]}
  indexed-job-status:
    at: /apis/batch/v1/namespaces/${ns}/jobs
    created: {POST: , body: job, set: {spec/completionMode: Indexed, spec/completions: 5, spec/parallelism: 5, spec/backoffLimitPerIndex: 1, spec/suspend: true}, keep: [kind]}
    too large: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {completedIndexes: "5"}}, keep: [status]}
    not sorted: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {failedIndexes: "2,1"}}, keep: [status]}
    overlap: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {completedIndexes: "0-2", failedIndexes: "2,4"}}, keep: [status]}
    counted: {PATCH: "./a/status", as: merge, body: {status: {completedIndexes: "0-2", failedIndexes: "3,4", succeeded: 3, startTime: "2026-01-01T00:00:00Z"}}, keep: [status]}
    reset: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {completedIndexes: "0", succeeded: 1, startTime: null}}, keep: [status]}
    not elastic: {PATCH: ./a, as: merge, body: {spec: {parallelism: 2}}, keep: [kind]}
    fewer successes: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {completedIndexes: "0", succeeded: 1}}, keep: [kind]}
  service-status:
    at: /api/v1/namespaces/${ns}/services
    created: {POST: , body: {metadata: {name: a}, spec: {type: LoadBalancer, allocateLoadBalancerNodePorts: false, ports: [{port: 80}]}}, keep: [kind]}
    bad condition: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {conditions: [{type: "a b", status: Maybe}]}}, keep: [status]}
    bad addresses: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {loadBalancer: {ingress: [{ip: a}, {hostname: A_b}, {hostname: 192.0.2.1}]}}}, keep: [status]}
    assigned: {PATCH: "./a/status", as: merge, body: {status: {loadBalancer: {ingress: [{ip: 192.0.2.1}, {hostname: a.example.com}, {}]}}}, keep: [status]}
    bad modes: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {loadBalancer: {ingress: [{ip: 192.0.2.1, ipMode: Other}, {ipMode: VIP}]}}}, keep: [status]}
    other type: {PATCH: ./a, as: merge, body: {spec: {type: ClusterIP}}, keep: [status]}
    no load balancer: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {loadBalancer: {ingress: [{ip: 192.0.2.1}]}}}, keep: [status]}
  ingress-status:
    at: /apis/networking.k8s.io/v1/namespaces/${ns}/ingresses
    created: {POST: , body: {metadata: {name: a}, spec: {defaultBackend: {service: {name: a, port: {number: 80}}}}}, keep: [kind]}
    bad addresses: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {loadBalancer: {ingress: [{ip: a}, {hostname: A_b}, {hostname: 192.0.2.1}]}}}, keep: [status]}
    assigned: {PATCH: "./a/status", as: merge, body: {status: {loadBalancer: {ingress: [{ip: 192.0.2.1}, {hostname: a.example.com}, {}]}}}, keep: [status]}
  service-cidr-status:
    at: /apis/networking.k8s.io/v1/servicecidrs
    bad condition: {PATCH: "./kubernetes/status?dryRun=All", as: merge, body: {status: {conditions: [{type: "a b", status: Maybe}]}}, keep: [status]}
  namespace-status:
    at: /api/v1/namespaces
    terminating: {PATCH: "./${ns}/status?dryRun=All", as: merge, body: {status: {phase: Terminating}}, keep: [status]}
    no phase: {PATCH: "./${ns}/status?dryRun=All", as: merge, body: {status: {phase: null}}, keep: [status]}
    deleted: {DELETE: "./${ns}", keep: [status]}
    active: {PATCH: "./${ns}/status?dryRun=All", as: merge, body: {status: {phase: Active}}, keep: [status]}
  node-status:
    at: /api/v1/nodes
    created with bad amounts: {POST: , body: {metadata: {name: reporting}, status: {capacity: {cpu: "-1"}, allocatable: {pods: 1500m}}}}
    created: {POST: , body: {metadata: {name: reporting}}, keep: [kind]}
    bad amounts: {PATCH: "./reporting/status?dryRun=All", as: merge, body: {status: {capacity: {cpu: "-1"}, allocatable: {pods: 1500m}}}, keep: [status]}
    address of two types: {PATCH: "./reporting/status?dryRun=All", as: merge, body: {status: {addresses: [{type: InternalIP, address: a}, {type: ExternalIP, address: a}]}}, keep: [status]}
    deleted: {DELETE: ./reporting, keep: [kind]}
  quota-status:
    at: /api/v1/namespaces/${ns}/resourcequotas
    created: {POST: , body: {metadata: {name: a}, spec: {hard: {pods: "1"}}}, keep: [kind]}
    bad amounts: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {hard: {other: "1"}, used: {pods: "-1"}}}, keep: [status]}
    exceeded: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {hard: {pods: "1"}, used: {pods: "2"}}}, keep: [status]}
  claim-status:
    at: /api/v1/namespaces/${ns}/persistentvolumeclaims
    created: {POST: , body: {metadata: {name: a}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}, keep: [kind]}
    negative: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {capacity: {storage: "-1"}, allocatedResources: {storage: "-1"}}}, keep: [status]}
    bad resize: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {allocatedResourceStatuses: {storage: Other}}}, keep: [status]}
    resizing: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {phase: Other, capacity: {storage: "0"}, allocatedResourceStatuses: {storage: NodeResizePending}}}, keep: [status]}
  attachment-status:
    at: /apis/storage.k8s.io/v1/volumeattachments
    created: {POST: , body: {metadata: {name: reporting}, spec: {attacher: a, nodeName: a, source: {persistentVolumeName: a}}}, keep: [kind]}
    long error: {PATCH: "./reporting/status?dryRun=All", as: merge, body: {status: {attachError: {message: xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx}}}, keep: [status]}
  flow-schema-status:
    at: /apis/flowcontrol.apiserver.k8s.io/v1/flowschemas
    bad types: {PATCH: "./catch-all/status?dryRun=All", as: merge, body: {status: {conditions: [{type: A, status: "True"}, {type: A, status: "True"}, {}]}}, keep: [status]}
  api-service-status:
    at: /apis/apiregistration.k8s.io/v1/apiservices
    bad condition: {PATCH: "./v1.apps/status?dryRun=All", as: merge, body: {status: {conditions: [{type: "a b", status: Maybe}]}}, keep: [status]}
  policy-status:
    at: /apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies
    created: {POST: , body: {metadata: {name: reporting}, spec: {matchConstraints: {resourceRules: [{apiGroups: [a], apiVersions: [v1], operations: [CREATE], resources: [a]}]}, validations: [{expression: "true"}]}}, keep: [kind]}
    bad condition: {PATCH: "./reporting/status?dryRun=All", as: merge, body: {status: {conditions: [{type: "a b", status: Maybe}]}}, keep: [status]}
    empty warning: {PATCH: "./reporting/status?dryRun=All", as: merge, body: {status: {typeChecking: {expressionWarnings: [{}]}}}, keep: [kind]}
  device-status:
    at: /apis/resource.k8s.io/v1/namespaces/${ns}/resourceclaims
    created: {POST: , body: {metadata: {name: a}, spec: {devices: {requests: [{name: r, exactly: {deviceClassName: a}}]}}}, keep: [kind]}
    not allocated: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {devices: [{driver: a.example.com, pool: p, device: d}]}}, keep: [kind]}
    addresses: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {allocation: {devices: {results: [{request: r, driver: a.example.com, pool: p, device: d}]}}, devices: [{driver: a.example.com, pool: p, device: d, networkData: {ips: [10.0.0.1/24, "fd00::1/64"]}}]}}, keep: [kind]}
    bad addresses: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {allocation: {devices: {results: [{request: r, driver: a.example.com, pool: p, device: d}]}}, devices: [{driver: a.example.com, pool: p, device: d, networkData: {ips: [10.0.0.1, 10.0.0.1/24, 10.0.0.1/24]}}]}}, keep: [kind]}
  restart-rule-status:
    at: /api/v1/namespaces/${ns}/pods
    created: {POST: , body: {metadata: {name: a}, spec: {restartPolicy: Never, containers: [{name: c, image: "nginx:1"}, {name: d, image: "nginx:1", restartPolicy: Never, restartPolicyRules: [{action: Restart, exitCodes: {operator: In, values: [1]}}]}]}}, keep: [kind]}
    failed: {PATCH: "./a/status", as: merge, body: {status: {containerStatuses: [{name: c, state: {terminated: {exitCode: 1}}}, {name: d, state: {terminated: {exitCode: 1}}}]}}, keep: [kind]}
    both run: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {containerStatuses: [{name: c, state: {running: {}}}, {name: d, state: {running: {}}}]}}, keep: [kind]}
  pod-status:
    at: /api/v1/namespaces/${ns}/pods
    created: {POST: , body: {metadata: {name: a}, spec: {restartPolicy: OnFailure, containers: [{name: c, image: "nginx:1"}]}}, keep: [kind]}
    bad condition: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {conditions: [{type: "a b", status: Maybe}]}}, keep: [status]}
    negative: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {observedGeneration: -1, conditions: [{type: Ready, observedGeneration: -1}]}}, keep: [status]}
    bad node: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {nominatedNodeName: A_b}}, keep: [status]}
    other class: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {qosClass: Guaranteed}}, keep: [status]}
    bad address: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {podIP: a}}, keep: [status]}
    two addresses of a family: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {podIPs: [{ip: 10.0.0.1}, {ip: 10.0.0.2}]}}, keep: [status]}
    bad host addresses: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {hostIP: 10.0.0.3, hostIPs: [{ip: 10.0.0.1}, {ip: 10.0.0.2}]}}, keep: [status]}
    both families: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {hostIP: 10.0.0.1, hostIPs: [{ip: 10.0.0.1}, {ip: "fd00::1"}]}}, keep: [status]}
    unknown claims: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {resourceClaimStatuses: [{name: a}, {name: a}]}}, keep: [status]}
    failed: {PATCH: "./a/status", as: merge, body: {status: {containerStatuses: [{name: c, state: {terminated: {exitCode: 1}}}]}}, keep: [status]}
    runs after a failure: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {containerStatuses: [{name: c, state: {running: {}}}]}}, keep: [status]}
    succeeded: {PATCH: "./a/status", as: merge, body: {status: {containerStatuses: [{name: c, state: {terminated: {exitCode: 0}}}]}}, keep: [status]}
    runs after a success: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {containerStatuses: [{name: c, state: {running: {}}}]}}, keep: [status]}
    next run: {PATCH: "./a/status?dryRun=All", as: merge, body: {status: {containerStatuses: [{name: c, containerID: "a://2", state: {running: {}}}]}}, keep: [status]}
